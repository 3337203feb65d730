"""Whatever a tenant writes into its namespace, nothing changes for other namespaces, in any cluster.

`exceptions` has what SECURITY.md lists as not protected. test_hostile_peer.py does the same for a peer.
"""

from functools import cache

import msgspec
import pytest
from hypothesis import Phase, given, settings

from peerd.derive.names.generated_names import synthetic_waypoint_name
from peerd.model.address import NetworkMode, Workload, ip_text
from peerd.model.changes import ObjectChange
from peerd.model.generated import GeneratedServiceEntry
from peerd.model.mode import RunMode
from tests.support.builders import random_tenants
from tests.support.rigs.addon import routed
from tests.support.rigs.tenants import ADDRESSES, TENANT, Neighbours, seen_by_clients

REPORTS = {"diagnostics", "federation", "probed_links", "wanted_hosts"}  # no proxy or peer gets these


def exceptions(record):
    """An older entry gets the calls to the bare address of a peer's Pod."""
    if isinstance(record, Workload) and record.uid.startswith("autogenflat."):
        return msgspec.structs.replace(record, network_mode=NetworkMode.STANDARD)
    return record


def served(mesh):
    """Return all that the clusters derive for ztunnels, gateways, peers and istiod."""
    records = {(name, "info", ""): cluster.info for name, cluster in mesh.clusters.items()}
    for name, cluster in mesh.clusters.items():
        for part in cluster.parts.keys() - REPORTS:
            records |= {(name, part, key): exceptions(each) for key, each in cluster.parts[part].items()}
    # The first PeerAuthentication adds this policy. It applies only to the workloads that list it.
    return {
        key: each for key, each in records.items() if key[2] != "istio-system/istio_converted_static_strict"
    }


@cache
def untouched(mode):
    mesh = Neighbours(mode=mode)
    if mode is RunMode.ADDON:  # anybody's first route to a global name brings its entries
        mesh.east.apply([routed(name.host) for name in mesh.east.federation.values()])
    parts = ("hop_routes", "hop_replicas") if not mode.has_istiod else ()
    assert all(mesh.east.parts[part] for part in (*parts, "gateway_bridges", "generated"))
    assert any(key[1] == "pods" for key in mesh.east.mirrored) == (mode is RunMode.ADDON)
    return mesh, served(mesh), seen_by_clients(mesh.east)


@pytest.mark.parametrize(
    ("mode", "home"),
    [
        (RunMode.STANDALONE, "east"),
        (RunMode.STANDALONE, "elder"),
        *((RunMode.ADDON, home) for home in ("east", "far", "elder")),
    ],
)
@settings(max_examples=settings().max_examples // 2, phases=[Phase.generate])  # shrinking takes minutes
@given(objects=random_tenants.objects)
def test_nothing_that_a_tenant_writes_changes_what_others_have(mode, home, objects):
    check(mode, home, objects)


@pytest.mark.parametrize("mode", [RunMode.STANDALONE, RunMode.ADDON])
@pytest.mark.parametrize("way", random_tenants.WAYS)
def test_no_way_to_export_an_address_of_others_changes_what_they_have(mode, way):
    """Random examples would miss some of these pairs."""
    # With an istiod, an older entry removes the peer's Pod that has its address (SECURITY.md).
    for address in ADDRESSES if mode.has_istiod else (*ADDRESSES, "10.2.0.1"):
        check(mode, "east", random_tenants.exported(way, address, created=random_tenants.OLD))
    check(mode, "elder", random_tenants.exported(way, "10.2.0.1"))


def check(mode, home, objects):
    mesh, before, calls = untouched(mode)
    try:
        mesh.apply(home, objects)
        after, calls_after = served(mesh), seen_by_clients(mesh.east)
    finally:
        mesh.apply(home, [ObjectChange(each.kind, each.key, None) for each in objects])

    assert {key: after.get(key) for key in before if after.get(key) != before[key]} == {}
    assert {key: calls_after.get(key) for key in calls if calls_after.get(key) != calls[key]} == {}
    added = {key: each for key, each in after.items() if key not in before}
    # A synthetic waypoint in the system namespace has only a hash of the tenant's host in its name.
    hosts = (
        host for entry in added.values() if isinstance(entry, GeneratedServiceEntry) for host in entry.hosts
    )
    own = (TENANT, *map(synthetic_waypoint_name, hosts))
    assert [key for key, record in added.items() if not any(name in f"{key} {record}" for name in own)] == []
    # A Service selects the entries of its own namespace, whatever their names are.
    assert {each.namespace for (_, part, _), each in added.items() if part == "generated"} <= {
        TENANT,
        "istio-system",
    }
    behind_gateway = {
        ip_text(endpoint.address)
        for (cluster, part, _), each in added.items()
        if (cluster, part) == ("east", "gateway_endpoints")
        for place in each.places
        for endpoint in place.endpoints
    }
    assert behind_gateway <= {random_tenants.OWN_POD}
    assert served(mesh) == before
