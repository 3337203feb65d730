"""A peer cannot take what is ours or cause excessive work by claiming any age, address or locality."""

import pytest

from peerd.limits import PEER_RESOURCE_BYTES, PLACES, TOLD_GATEWAYS, TOLD_NODES
from peerd.model.address import Locality
from peerd.model.changes import ImportChange, ImportedWorkloadChange, PeerChange
from peerd.model.federation import Capacity, DataPlaneAddress, Freshness, PeerInfo, PeerView
from peerd.model.kube.meta import ObjectKey
from peerd.peering.core.resources import encode_federated_service, encode_peer_info
from tests.support.reported import Reported
from tests.support.rigs.clusters import Cluster, pod, put, remote_gateway, service, system
from tests.support.rigs.peering import service as exported
from tests.support.rigs.peering import workload
from tests.unit.derive.builders import GLOBAL, MEMBER, NAME, gateway, manifest, segment

WEST = ObjectKey("istio-system", "west")
ALIASES = segment("{labels['public']}.acme.example")
PUBLIC = {**GLOBAL, "public": "www"}
ALIAS = "shop/www.acme.example"


def member(name, *objects, created="2026-01-01T00:00:00Z"):
    """Return a cluster of the segment. Its Service is named after the cluster, and claims ALIAS."""
    own = [service(name, PUBLIC, created=created), pod(f"{name}-1", name, "10.0.0.1")]
    return Cluster(name, [system(name, MEMBER), ALIASES, *own, *objects])


def peer_info(network, *addresses):
    info = PeerInfo("west", network, "cluster.local", "lineage", addresses=addresses)
    return PeerChange(WEST, PeerView(WEST, info, Freshness.FRESH))


def a_node(name, *addresses):
    kinds = ("InternalIP", "ExternalIP")
    listed = [{"type": kind, "address": address} for kind, address in zip(kinds, addresses, strict=False)]
    return put("Node", {"metadata": {"name": name}, "status": {"addresses": listed}})


@pytest.mark.provokes("AliasDiffers")
def test_a_peer_with_an_older_service_gets_no_alias_of_ours():
    east = member("east", remote_gateway("west", "west", "198.51.100.20"))
    east.pull("west", member("west", created="1970-01-01T00:00:00Z"))
    assert [workload.name for workload in east.workloads_of(ALIAS)] == ["east-1"]
    assert Reported("AliasDiffers", "www.acme.example", "shop/east") in east.problems("Service/shop/east")


def test_of_two_peers_the_one_with_the_older_link_gets_the_alias():
    links = [
        remote_gateway("west", "west", "198.51.100.20", created="2026-01-01T00:00:00Z"),
        remote_gateway("north", "north", "198.51.100.30", created="2026-02-01T00:00:00Z"),
    ]
    east = Cluster("east", [system("east", MEMBER), ALIASES, *links])
    east.pull("west", member("west", created="2026-02-01T00:00:00Z"))
    east.pull("north", member("north", created="1970-01-01T00:00:00Z"))
    assert {workload.network for workload in east.workloads_of(ALIAS)} == {"west"}


@pytest.mark.parametrize("address", ["10.9.0.1", "192.0.2.9", "10.0.0.1", "10.96.0.7"])
def test_a_peers_workload_cannot_have_an_address_of_this_cluster(address):
    own = [
        a_node("n1", "10.9.0.1", "192.0.2.9"),
        service("db", clusterIP="10.96.0.7"),
        pod("d", "db", "10.0.0.1"),
    ]
    east = Cluster("east", [system("flat"), remote_gateway("west", "flat", "198.51.100.20"), *own])
    east.apply([peer_info("flat"), ImportChange(WEST, "shop/reviews", exported("reviews", 0))])
    names = set(east.addresses)
    packed = bytes(map(int, address.split(".")))
    stolen = workload("west", 1, network="flat", addresses=(packed,))
    east.apply([ImportedWorkloadChange(WEST, stolen.uid, stolen)])
    assert set(east.addresses) == names
    honest = workload("west", 1, network="flat")
    east.apply([ImportedWorkloadChange(WEST, honest.uid, honest)])
    assert len(set(east.addresses) - names) == 1


def linked_by_node_port():
    annotations = {"peering.solo.io/preferred-data-plane-service-type": "NodePort"}
    link = remote_gateway("west", "west", "198.51.100.20", annotations=annotations)
    return Cluster("east", [system("east"), link])


def test_a_peer_with_many_localities_and_addresses_has_few_workloads():
    """Without a limit, less than 100 KB of records could make two million workloads."""
    nodes = tuple(DataPlaneAddress("IPAddress", f"203.0.{n >> 8}.{n & 255}", 31008) for n in range(1_500))
    places = tuple(Capacity("west", Locality("r", f"z{n % 3}", str(n)), 1) for n in range(1_500))
    reviews = exported("reviews", capacity=places)
    info = peer_info("west", *nodes)
    frames = encode_peer_info(info.view.info).frame, encode_federated_service(reviews).frame
    assert sum(map(len, frames)) < 100_000
    east = linked_by_node_port()
    east.apply([info, ImportChange(WEST, "shop/reviews", reviews)])
    workloads = east.workloads_of(NAME)
    assert len(workloads) == 3 * TOLD_GATEWAYS.value <= PLACES.value * TOLD_GATEWAYS.value
    assert sum(each.capacity for each in workloads) == 1_500
    assert {each.locality.zone for each in workloads} == {"z0", "z1", "z2"}


def test_if_one_node_disappears_the_others_stay_in_use():
    nodes = [DataPlaneAddress("IPAddress", f"203.0.113.{n}", 31008) for n in range(1, 100)]
    east = linked_by_node_port()

    def used():
        return {name.split("/")[2] for name in east.addresses if name.startswith("NetworkGateway/west/203")}

    east.apply([peer_info("west", *nodes)])
    before = used()
    assert len(before) == TOLD_GATEWAYS.value
    deleted = min(before)
    east.apply([peer_info("west", *(node for node in nodes if node.value != deleted))])
    assert before - used() == {deleted}
    assert len(used()) == TOLD_GATEWAYS.value


def test_only_a_few_of_many_nodes_are_announced():
    by_node_port = {"peering.solo.io/data-plane-service-type": "NodePort"}
    labels = {"gateway.networking.k8s.io/gateway-name": "eastwest"}
    spec = {"ports": [{"port": 15008, "nodePort": 31008}]}
    objects = [
        system("east"),
        gateway("istio-eastwest", annotations=by_node_port),
        manifest("Service", "eastwest", spec, namespace="istio-system", labels=labels),
        *(a_node(f"n{n}", f"10.0.{n >> 8}.{n & 255}") for n in range(1_000)),
    ]
    info = Cluster("east", objects).info
    assert len(info.addresses) == TOLD_NODES.value
    assert len(encode_peer_info(info).frame) < PEER_RESOURCE_BYTES.value


def test_endpoints_that_share_an_address_cost_the_same_each():
    east = Cluster("east", [system("flat"), remote_gateway("west", "flat", "198.51.100.20")])
    east.apply([peer_info("flat"), ImportChange(WEST, "shop/reviews", exported("reviews", 0))])

    def runs(numbers):
        before = east.world.transformations
        for start in numbers[::32]:
            same = b"\x0a\x01\x00\x01"
            batch = [workload("west", start + n, network="flat", addresses=(same,)) for n in range(32)]
            east.world.apply([ImportedWorkloadChange(WEST, each.uid, each) for each in batch])
            assert east.world.work()
            east.world.commit()
        return east.world.transformations - before

    first = runs(range(320))
    assert runs(range(320, 640)) <= first
