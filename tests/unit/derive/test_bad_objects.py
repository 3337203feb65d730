"""A bad object is always reported. It causes neither an exception nor a record that ztunnel refuses."""

import random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from peerd.model.changes import ObjectChange
from peerd.xds.core.address import encode_address
from peerd.xds.core.authorization import encode_policy
from tests.support.builders.random_objects import TREES
from tests.support.oracles.ztunnel_rules import violations
from tests.support.reported import Reported
from tests.support.rigs.clusters import namespace, put
from tests.support.rigs.worlds import from_scratch
from tests.unit.derive.builders import manifest

GOOD = [
    namespace("shop"),
    manifest("Pod", "good", labels={"app": "web"}, status={"phase": "Running", "podIP": "10.0.0.9"}),
    manifest(
        "Service", "good", {"clusterIPs": ["10.96.0.1"], "ports": [{"port": 80}], "selector": {"app": "web"}}
    ),
]


def service(**spec):
    return manifest("Service", "bad", spec)


def entry(**spec):
    return manifest("ServiceEntry", "bad", {"hosts": ["h.example.org"], **spec})


def gateway(namespace="shop", class_name="", **status):
    return manifest("Gateway", "bad", {"gatewayClassName": class_name}, namespace=namespace, status=status)


def pod(*ips):
    return manifest("Pod", "bad", status={"phase": "Running", "podIPs": [{"ip": ip} for ip in ips]})


TWINS = [{"address": "192.0.2.1"}, {"address": "192.0.2.1"}]
RULE = {"from": [{"source": {"ipBlocks": ["1.2.3.4/99"]}}]}
SLICE = {
    "metadata": {"namespace": "shop", "name": "bad", "labels": {"kubernetes.io/service-name": "good"}},
    "addressType": "IPv4",
    "endpoints": [{"addresses": ["nowhere"]}],
}

# Each case has a bad object, the field that is reported, and the problem.
BAD = [
    (pod("10.0.0.999"), "status.podIPs", Reported("AddressInvalid", "'10.0.0.999'")),
    (pod("10.0.0.1", "::x"), "status.podIPs", Reported("AddressInvalid", "'::x'")),
    (
        service(clusterIPs=["ten"], ports=[{"port": 80}]),
        "spec.clusterIPs",
        Reported("AddressInvalid", "'ten'"),
    ),
    (
        service(clusterIPs=["10.96.0.2"], ports=[{"port": 70000}]),
        "spec.ports[0]",
        Reported("ServicePortInvalid", "70000"),
    ),
    (service(ports=[{"port": 80, "targetPort": -1}]), "spec.ports[0]", Reported("ServicePortInvalid", "-1")),
    (entry(hosts=[], ports=[{"number": 80}]), "spec.hosts", Reported("NoHosts")),
    (entry(hosts=["a/b"], resolution="STATIC"), "spec.hosts[0]", Reported("HostInvalid", "'a/b'")),
    (entry(addresses=["10.0.0.0/33"]), "spec.addresses[0]", Reported("EntryAddressInvalid", "/33'")),
    (entry(addresses=["10.0.0.0/255.0.0.0"]), "spec.addresses[0]", Reported("EntryAddressInvalid")),
    (entry(ports=[{"number": 0}]), "spec.ports[0]", Reported("ServicePortInvalid", "0")),
    (
        entry(resolution="STATIC", endpoints=TWINS),
        "spec.endpoints[1].address",
        Reported("EndpointListedTwice"),
    ),
    (
        entry(resolution="STATIC", endpoints=[{"network": "a"}, {"network": "b"}]),
        "spec.endpoints[1].address",
        Reported("EndpointsWithoutAddress"),
    ),
    (
        manifest("WorkloadEntry", "bad", {"address": "192.0.2.1", "weight": 1 << 40}),
        "spec.weight",
        Reported("WeightInvalid", str(1 << 40)),
    ),
    (
        manifest("WorkloadEntry", "bad", {"address": "192.0.2.1", "ports": {"http": 99999}}),
        "spec.ports[http]",
        Reported("PortInvalid", "99999"),
    ),
    (put("EndpointSlice", SLICE), "endpoints[0].addresses", Reported("AddressInvalid", "'nowhere'")),
    (
        gateway(addresses=[{"type": "IPAddress", "value": "x"}]),
        "status.addresses",
        Reported("WaypointWithoutAddress"),
    ),
    (gateway("istio-system", "istio-remote"), "spec.addresses", Reported("LinkWithoutAddress")),
    (
        manifest("AuthorizationPolicy", "bad", {"rules": [RULE]}),
        "spec.rules[0].from[0].source.ipBlocks",
        Reported("RuleBlockInvalid", "1.2.3.4/99"),
    ),
    (
        manifest("PeerAuthentication", "bad", {"mtls": {"mode": "SOMETIMES"}}),
        "spec.mtls.mode",
        Reported("MtlsModeUnknown", "SOMETIMES"),
    ),
]


@pytest.mark.provokes("AddressInvalid", "PortInvalid", "ServicePortInvalid", "EndpointsWithoutAddress")
@pytest.mark.provokes("EndpointListedTwice", "WeightInvalid", "NoHosts", "HostInvalid")
@pytest.mark.provokes("EntryAddressInvalid", "WaypointWithoutAddress")
@pytest.mark.parametrize(("bad", "field", "expected"), BAD, ids=[str(each[2]) for each in BAD])
def test_a_bad_object_is_reported_and_harms_nothing_else(bad, field, expected):
    seen = from_scratch([*GOOD, bad])
    (problem,) = [each for each in seen.parts["diagnostics"].values() if each.field == field]
    assert problem.object == f"{bad.kind}/{bad.key}"
    assert problem == expected
    assert_accepted(seen)
    if bad.kind not in {"AuthorizationPolicy", "PeerAuthentication"}:
        assert seen.parts["addresses"].items() >= from_scratch(GOOD).parts["addresses"].items()
    deleted = ObjectChange(bad.kind, bad.key, None)
    assert from_scratch([bad, deleted]).everything() == from_scratch([]).everything()


@pytest.mark.provokes("ObjectNameInvalid")
@pytest.mark.parametrize(
    ("kind", "metadata", "field"),
    [
        ("Pod", {"name": "", "namespace": "shop"}, "metadata.name"),
        ("Service", {"name": "a/b", "namespace": "shop"}, "metadata.name"),
        ("AuthorizationPolicy", {"name": "p"}, "metadata.namespace"),
        ("Gateway", {"name": "g", "namespace": "a/b"}, "metadata.namespace"),
    ],
)
def test_an_object_with_invalid_names_is_reported_and_ignored(kind, metadata, field):
    seen = from_scratch([put(kind, {"metadata": metadata})])
    assert [each.field for each in seen.parts["diagnostics"].values()] == [field]
    assert not seen.parts["addresses"]
    assert not seen.parts["policies"]


def assert_accepted(seen):
    addresses, policies = seen.parts["addresses"].values(), seen.parts["policies"].values()
    for record in addresses:
        encode_address(record)
    for record in policies:
        encode_policy(record)
    broken = [text for record in (*addresses, *policies) for text in violations(record)]
    assert [text for text in broken if "nobody can reach it" not in text] == []


# values of the right type that make no sense
JUNK_TEXTS = ["", " ", "*", "/", "a/b/c", "10.0.0", "10.0.0.0/99", "::g", "x" * 300, "ü", "\x00"]
JUNK_NUMBERS = [-1, 0, 65_536, 1 << 31, 1 << 40]


def _spoil(tree, random):
    """Return *tree* with some fields set to random values and some fields removed."""
    if isinstance(tree, dict):
        kept = {key: value for key, value in tree.items() if key == "metadata" or random.randrange(10)}
        return {key: _spoil(value, random) for key, value in kept.items()}
    if isinstance(tree, list):
        return [_spoil(value, random) for value in tree]
    if isinstance(tree, bool) or random.randrange(3):
        return tree
    return random.choice(JUNK_NUMBERS if isinstance(tree, int) else JUNK_TEXTS)


@st.composite
def spoiled(draw):
    """Return a random object of any kind. It has wrong values, but it can still be decoded."""
    kind = draw(st.sampled_from(sorted(TREES)))
    return put(kind, _spoil(draw(TREES[kind]), random.Random(draw(st.integers(0, 1 << 32)))))


@settings(max_examples=150)
@given(st.lists(spoiled(), min_size=5, max_size=30))
def test_no_junk_makes_derivation_fail_or_send_what_ztunnel_refuses(objects):
    assert_accepted(from_scratch(objects))
