"""ServiceEntries: addresses, visibility, endpoints, and one winner for each host."""

import pytest

from peerd.limits import ENTRY_PORTS
from peerd.model import keys
from peerd.model.address import HealthPolicy, Mode, NetworkAddress, Visibility, Workload
from peerd.model.changes import AllocationChange
from peerd.model.federation import Allocation
from peerd.model.mesh import Settings
from tests.support.reported import Reported
from tests.support.rigs.derived import derive, diagnostics, service

ENTRY = """
    apiVersion: networking.istio.io/v1
    kind: ServiceEntry
    metadata: {namespace: %s, name: %s, creationTimestamp: '%s', labels: {%s}}
    spec: {hosts: [h.example.org], %s}
"""
YOUNG, OLD = "2026-02-02T00:00:00Z", "2026-01-01T00:00:00Z"
ALLOCATED = AllocationChange("h.example.org", Allocation(b"\xf0\xf0\x00\x09", bytes(15) + b"\x09"))
KEY = "shop/h.example.org"


def entry(spec, labels="", namespace="shop", name="e", created=OLD):
    text = ENTRY % (namespace, name, created, labels, spec)
    return text.replace("hosts: [h.example.org], ", "") if "hosts:" in spec else text


def workloads(seen):
    return [record for record in seen.parts["addresses"].values() if isinstance(record, Workload)]


@pytest.mark.parametrize(
    ("spec", "labels", "wanted"),
    [
        ("resolution: STATIC", "", True),
        ("resolution: DNS", "", True),
        ("resolution: DNS, addresses: [240.1.1.1]", "", False),
        ("resolution: NONE", "", False),
        ("location: MESH_EXTERNAL", "", False),
        ("resolution: DNS", "networking.istio.io/enable-autoallocate-ip: 'FALSE'", False),
    ],
)
def test_a_host_gets_an_address_unless_it_has_one_or_opts_out(spec, labels, wanted):
    """With the default resolution NONE, a host needs no address."""
    seen = derive(entry(spec, labels), ALLOCATED)
    assert seen.parts["wanted_hosts"] == ({"h.example.org": "service-entry"} if wanted else {})
    allocated = (NetworkAddress("", b"\xf0\xf0\x00\x09"), NetworkAddress("", bytes(15) + b"\x09"))
    if "addresses" not in spec:
        assert service(seen, KEY).addresses == (allocated if wanted else ())


@pytest.mark.parametrize(("resolution", "wanted"), [("STATIC", False), ("DYNAMIC_DNS", True)])
def test_a_wildcard_gets_an_address_only_if_it_is_resolved(resolution, wanted):
    seen = derive(entry(f"hosts: ['*.example.org'], resolution: {resolution}"))
    assert bool(seen.parts["wanted_hosts"]) is wanted


def test_addresses_in_the_status_win_over_an_allocation():
    """peerd keeps the addresses that istiod has recorded (decision D28)."""
    text = entry("hosts: [h.example.org, i.example.org], resolution: STATIC").rstrip()
    text += """
    status: {addresses: [{host: h.example.org, value: 240.240.7.7}, {host: i.example.org, value: nonsense}]}
"""
    seen = derive(text, ALLOCATED)
    assert service(seen, KEY).addresses == (NetworkAddress("", b"\xf0\xf0\x07\x07"),)
    assert service(seen, "shop/i.example.org").addresses == ()
    assert seen.parts["wanted_hosts"] == {"i.example.org": "service-entry"}


def test_blocks_are_masked_and_blocks_of_one_address_have_no_length():
    blocks = "[10.1.2.3/16, 10.9.9.9/32, 'fd00::1/128', 'fd00::/8']"
    assert service(derive(entry(f"resolution: STATIC, addresses: {blocks}")), KEY).addresses == (
        NetworkAddress("", b"\x0a\x01\x00\x00", 16),
        NetworkAddress("", b"\x0a\x09\x09\x09"),
        NetworkAddress("", b"\xfd" + bytes(14) + b"\x01"),
        NetworkAddress("", b"\xfd" + bytes(15), 8),
    )


def test_requests_pass_through_without_resolution():
    balancing = service(derive(entry("resolution: NONE")), KEY).load_balancing
    assert (balancing.mode, balancing.health_policy) == (Mode.PASSTHROUGH, HealthPolicy.ALLOW_ALL)
    assert balancing.routing_preference == ()


VISIBLE = """
    apiVersion: v1
    kind: Namespace
    metadata: {name: shop, labels: {trusted: '%s'}}
    ---
    apiVersion: v1
    kind: ConfigMap
    metadata: {namespace: istio-system, name: istio}
    data:
      mesh: |
        serviceEntryVisibility:
          defaultVisibility: NAMESPACE
          policies:
          - {visibility: PUBLIC, matchingRules: [{hostnameSuffix: example.org}]}  # a rule of a later version
          - {visibility: PUBLIC, matchingRules: [{namespaceSelector: {matchLabels: {trusted: 'yes'}}}]}
          - {visibility: NONE, matchingRules: [{namespaceSelector: {matchLabels: {trusted: 'no'}}}]}
    ---
"""


@pytest.mark.parametrize(
    ("trusted", "expected"),
    [("yes", (Visibility.PUBLIC, True)), ("maybe", (Visibility.NAMESPACE, False)), ("no", None)],
)
def test_visibility_is_that_of_the_first_policy_that_matches(trusted, expected):
    """An unknown rule matches nothing, and does not affect other policies."""
    seen = derive(VISIBLE % trusted + entry("resolution: STATIC, endpoints: [{address: 192.0.2.1}]"))
    if expected is None:
        assert seen.parts["addresses"] == {}
    else:
        assert (service(seen, KEY).visibility, service(seen, KEY).canonical) == expected


@pytest.mark.provokes("WaypointBypassed")
@pytest.mark.parametrize(
    ("trusted", "home", "bound"),
    [("yes", "infra", True), ("maybe", "infra", False), ("maybe", "shop", True)],
)
def test_an_entry_that_others_cannot_see_has_no_waypoint_in_another_namespace(trusted, home, bound):
    """Such a waypoint would make the entry visible in that namespace (wire-contract §4.4, §4.5)."""
    gateway = f"""
    ---
    apiVersion: gateway.networking.k8s.io/v1
    kind: Gateway
    metadata: {{namespace: {home}, name: wp}}
    spec: {{listeners: [{{port: 15008, protocol: HBONE, allowedRoutes: {{namespaces: {{from: All}}}}}}]}}
    status: {{addresses: [{{type: IPAddress, value: 10.0.1.1}}]}}
    """
    label = f"istio.io/use-waypoint: wp, istio.io/use-waypoint-namespace: {home}"
    seen = derive(VISIBLE % trusted + entry("resolution: STATIC", label) + gateway)
    assert (service(seen, KEY).waypoint is not None) is bound
    assert (Reported("WaypointBypassed", "another namespace") in diagnostics(seen)) is not bound
    main = gateway.replace(f"{home}, name: wp", "shop, name: main").replace("10.0.1.1", "10.0.1.2")
    label = f"istio.io/use-waypoint: main, {keys.CANARY}: wp, {keys.CANARY_NAMESPACE}: {home}"
    seen = derive(VISIBLE % trusted + entry("resolution: STATIC", label) + gateway + main)
    assert bool(service(seen, KEY).weighted_waypoints) is bound
    assert any("another namespace" in each.message for each in diagnostics(seen)) is not bound


@pytest.mark.provokes("HostDefinedTwice")
def test_the_oldest_entry_of_a_host_wins_in_its_namespace_and_is_canonical():
    spec = "resolution: STATIC, addresses: [240.0.0.%d], endpoints: [{address: 192.0.2.%d}]"
    entries = (
        entry(spec % (1, 1), name="young", created=YOUNG),
        entry(spec % (2, 2), name="old"),
        entry(spec % (3, 3), name="far", namespace="other", created=YOUNG),
    )
    seen = derive("---".join(entries))
    assert service(seen, KEY).name == "old"
    assert (service(seen, KEY).canonical, service(seen, "other/h.example.org").canonical) == (True, False)
    assert sorted(record.name for record in workloads(seen)) == ["far", "old"]
    (problem,) = diagnostics(seen)
    assert (problem.object, problem.field) == ("ServiceEntry/shop/young", "spec.hosts[h.example.org]")


@pytest.mark.parametrize(
    ("more", "hosts"),
    [
        ("resolution: DNS", ["a.example.org", "b.example.org"]),
        ("resolution: DNS_ROUND_ROBIN", ["a.example.org", "b.example.org"]),
        ("resolution: DYNAMIC_DNS", ["a.example.org", "b.example.org"]),
        ("resolution: STATIC", []),
        ("resolution: NONE", []),
        ("resolution: DNS, workloadSelector: {labels: {app: x}}", []),
        ("resolution: DNS, endpoints: [{address: real.example.net}]", ["real.example.net"]),
    ],
)
def test_entries_with_dns_and_without_endpoints_have_one_for_each_host(more, hosts):
    seen = derive(entry(f"hosts: [a.example.org, b.example.org], ports: [{{number: 80, name: x}}], {more}"))
    services = {record.hostname: len(record.services) for record in workloads(seen)}
    assert services == {host: 2 if host == "real.example.net" else 1 for host in hosts}


def test_an_entry_of_another_revision_is_ignored():
    """If peerd has no revision, every entry counts."""
    ours = Settings(revision="stable")
    for label, settings, served in (("canary", ours, False), ("stable", ours, True), ("canary", None, True)):
        seen = derive(entry("resolution: STATIC", f"istio.io/rev: {label}"), settings=settings)
        assert bool(seen.parts["addresses"]) is served


@pytest.mark.provokes("TooManyEndpoints")
def test_an_entry_with_too_many_hosts_ports_and_endpoints_is_cut_and_reported(monkeypatch):
    """Each endpoint lists all ports of all hosts, so an entry within Istio's limits can need gigabytes."""
    small = ENTRY_PORTS._replace(value=6)
    monkeypatch.setattr("peerd.derive.local.service_entries.ENTRY_PORTS", small)
    endpoints = ", ".join(f"{{address: 10.9.0.{number}}}" for number in range(4))
    ports = "[{number: 80, name: http, protocol: HTTP}]"
    spec = f"hosts: [a.example, b.example], resolution: STATIC, ports: {ports}, endpoints: [{endpoints}]"
    seen = derive(entry(spec))
    assert len(workloads(seen)) == 3
    (problem,) = diagnostics(seen)
    assert (problem.field, problem) == ("spec.endpoints", Reported("TooManyEndpoints", "first 3"))
