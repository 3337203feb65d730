"""In mode addon, ztunnels call only the working nodes of a peer whose gateway has a node port."""

from msgspec.structs import replace

from peerd.model.changes import MirrorSyncChange
from peerd.model.federation import DataPlaneAddress
from peerd.model.mirror import WEIGHTED
from peerd.model.routing import Probed, ProbedAddress
from tests.support.oracles.ztunnel_choice import Client, Ztunnel
from tests.support.rigs.addon import ORDINARY, for_ztunnels, mesh_of, ours
from tests.support.rigs.routing import FAILING, GOOD

NODES = "198.51.100.20", "198.51.100.21", "198.51.100.22"
PREFERS_NODES = {"peering.solo.io/preferred-data-plane-service-type": "nodeport"}


def over_nodes():
    mesh = mesh_of(ours())
    mesh.link("west", *NODES, data=31008, annotations=PREFERS_NODES)
    return mesh


def taken(*clusters):
    return MirrorSyncChange(dict.fromkeys(clusters, True))


def probed(mesh, **healths):
    addresses = (ProbedAddress(f"{node}:31008", healths.get(f"n{node[-1]}", GOOD)) for node in NODES)
    mesh.results("west", Probed(tuple(addresses)))


def nodes(mesh):
    """Return the addresses at which ztunnels enter west. They must expect its gateway there."""
    ztunnel, client = Ztunnel(for_ztunnels(mesh.east).values()), Client("east", cluster="east")
    (target,) = (to for to in ztunnel.request(client, ORDINARY, 80) if "west" in to.workload.network)
    assert target.outer == ("spiffe://cluster.local/ns/istio-system/sa/eastwest",)
    assert {port for _, port in ztunnel.gateway_addresses(client, target.workload)} == {31008}
    return {host for host, _ in ztunnel.gateway_addresses(client, target.workload)}


def test_calls_leave_a_node_that_fails_its_probes():
    probed(mesh := over_nodes())
    assert nodes(mesh) == {*NODES}
    probed(mesh, n0=FAILING)
    assert nodes(mesh) == {*NODES[1:]}
    assert mesh.east.codes("Gateway/istio-system/west") == []


def test_calls_follow_the_nodes_that_the_peer_announces():
    mesh = over_nodes()
    west = mesh.peers["west"]
    west.info = replace(west.info, addresses=(DataPlaneAddress("IPAddress", "198.51.100.29", 31008),))
    mesh.east.pull("west", west)
    assert nodes(mesh) == {"198.51.100.29"}


def test_the_link_carries_the_calls_until_istiod_has_the_nodes():
    probed(mesh := over_nodes())
    mesh.east.apply([taken("west", "north")])
    assert nodes(mesh) == {NODES[0]}
    mesh.east.apply([taken("west", "north", WEIGHTED)])
    assert nodes(mesh) == {*NODES}


def test_no_mirrored_pod_owns_the_address_of_a_node():
    probed(mesh := over_nodes())
    assert Ztunnel(for_ztunnels(mesh.east).values()).at("east", bytes([198, 51, 100, 21])) is None
