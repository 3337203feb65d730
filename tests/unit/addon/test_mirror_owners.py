"""A mirror holds only what its own link has said, in the namespaces and at the addresses that it may have."""

import pytest
from msgspec.structs import replace

from peerd.model.changes import ImportChange
from peerd.model.federation import Freshness
from peerd.model.keys import CLUSTER
from peerd.model.kube.meta import ObjectKey
from tests.support.rigs.addon import BY_RULE, mesh_of, ours
from tests.support.rigs.clusters import Cluster, gone, pod, remote_gateway, system
from tests.support.rigs.routing import ADDRESSES, FAILING, change, notes, reviews
from tests.unit.derive.builders import gateway, manifest

WEST, NEW = "Gateway/istio-system/west", "Gateway/istio-system/a-new"
HALVES, ADDRESS = {"west": 50, "north": 50}, "192.0.2.66"
PORTS = [{"name": "http", "number": 80, "protocol": "HTTP"}]
ENTRIES = {
    "WorkloadEntry": {"address": ADDRESS},
    "ServiceEntry": {"hosts": ["bank.example.com"], "addresses": [ADDRESS], "ports": PORTS},
}


def mirror(mesh, cluster):
    return {key[1:]: record for key, record in mesh.east.mirrored.items() if key[0] == cluster}


def new_link(mesh, network, **options):
    mesh.east.apply([remote_gateway("a-new", network, ADDRESS, created="2026-06-01T00:00:00Z", **options)])


def west_says(mesh, **fields):
    offer = replace(mesh.peers["west"].exports["shop/reviews"], **fields)
    mesh.east.apply([ImportChange(ObjectKey("istio-system", "west"), "shop/reviews", offer)])


def accounts(mesh):
    return {f"{key[1]}/{each.account}" for key, each in mirror(mesh, "west").items() if key[0] == "pods"}


@pytest.mark.parametrize("kind", ENTRIES)
def test_istiod_gets_no_pod_of_a_peer_at_the_address_of_our_older_entry(kind):
    mesh = mesh_of(ours(), flat=True)
    change(mesh, "west", pod("thief", "reviews", ADDRESS))
    assert ADDRESS in str(mirror(mesh, "west"))
    assert ADDRESS in str(mesh.east.generated)
    mesh.east.apply([manifest(kind, "old", ENTRIES[kind], namespace="bank", created="2020-01-01T00:00:00Z")])
    assert ADDRESS not in str((mesh.east.mirrored, mesh.east.generated))
    assert (mesh.percent(), mesh.east.codes(WEST)) == (HALVES, ["PodAddressesOverlap"])


@pytest.mark.provokes("AccountNotImported")
@pytest.mark.parametrize(
    ("space", "limits"), [("istio-system", {}), ("bank", notes(import_namespaces="shop"))]
)
@pytest.mark.parametrize("fix", ["list the namespace", "run the waypoint"])
def test_an_account_of_a_namespace_that_we_do_not_import_needs_our_consent(space, limits, fix):
    mesh = mesh_of(ours())
    mesh.link("west", ADDRESSES["west"], annotations=limits)
    west_says(mesh, identities=(f"spiffe://cluster.local/ns/{space}/sa/wp",), waypoint=f"{space}/wp")
    assert (accounts(mesh), mesh.percent()) == (set(), {"north": 100})
    assert mesh.east.codes(WEST) == ["AccountNotImported"]
    if fix == "list the namespace":
        mesh.link("west", ADDRESSES["west"], annotations=notes(import_namespaces=f"shop,{space}"))
    else:
        mesh.east.apply([gateway("istio-waypoint", name="wp", namespace=space)])
    assert (accounts(mesh), mesh.east.codes(WEST)) == ({f"{space}/wp"}, [])


def test_a_bridge_brings_only_the_account_that_the_link_names():
    mesh = mesh_of(ours())
    before = accounts(mesh)
    west_says(
        mesh, bridge=tuple(f"spiffe://cluster.local/ns/istio-system/sa/{x}" for x in ("eastwest", "istiod"))
    )
    assert accounts(mesh) - before == {"istio-system/eastwest"}


@pytest.mark.provokes("NetworkIsPrivate")
def test_a_link_into_the_private_network_of_a_mirror_is_refused():
    mesh = mesh_of(ours())
    before = dict(mesh.east.mirrored)
    new_link(mesh, "peerd.north", labels={CLUSTER: "south"})
    assert (mesh.east.mirrored, mesh.east.codes(NEW)) == (before, ["NetworkIsPrivate"])


def test_a_link_whose_peer_is_not_accepted_gives_no_gateway_to_the_cluster_that_it_names():
    mesh = mesh_of(ours())
    mesh.probed("west", FAILING)
    before = mirror(mesh, "west")
    new_link(mesh, "other", labels={CLUSTER: "west"})
    assert mirror(mesh, "west") == before


def test_a_peer_without_a_gateway_does_not_get_that_of_another_link():
    mesh = mesh_of(ours())
    new_link(mesh, "west", labels={CLUSTER: "south"})
    mesh.link("west")
    assert ADDRESS not in str(mirror(mesh, "west"))
    assert mesh.percent() == {"north": 100}


@pytest.mark.parametrize(("pin", "takes_over"), [("a" * 64, True), ("b" * 64, False)])
def test_a_peer_that_claims_the_id_of_a_failed_one_needs_the_same_pin(pin, takes_over):
    mesh = mesh_of(ours())
    mesh.link("west", ADDRESSES["west"], annotations=notes(issuer_sha256="a" * 64))
    mesh.east.pull("west", mesh.peers["west"], Freshness.STALE)
    mesh.probed("west", FAILING)
    new_link(mesh, "other", annotations=notes(issuer_sha256=pin))
    mesh.east.pull("a-new", Cluster("west", [system("other"), *reviews("west", BY_RULE)]))
    assert (ADDRESS in str(mirror(mesh, "west")), bool(accounts(mesh))) == (takes_over, takes_over)
    assert "ClusterLinkedTwice" in mesh.east.codes(NEW)


def test_a_second_link_to_the_same_cluster_takes_over_only_when_the_first_is_gone():
    mesh = mesh_of(ours())
    new_link(mesh, mesh.network("west"))
    mesh.east.pull("a-new", mesh.peers["west"])
    assert ADDRESS not in str(mirror(mesh, "west"))
    mesh.east.apply([gone("Gateway", "istio-system", "west")])
    assert ADDRESS in str(mirror(mesh, "west"))
