"""A peer's gateway or endpoint never takes an address that something else has, and odd ones stay usable."""

import pytest
from msgspec.structs import replace

from peerd.model.address import Port, TunnelProtocol, ip_text
from peerd.model.changes import PeerChange
from peerd.model.federation import DataPlaneAddress, Freshness, PeerInfo, PeerView
from peerd.model.kube.meta import ObjectKey
from tests.support.builders import kube_objects
from tests.support.rigs.announcements import announce_pod
from tests.support.rigs.clusters import Cluster, pod, put_all, remote_gateway, service, system
from tests.support.rigs.routing import HOST, NAME, Mesh, change
from tests.support.rigs.versions import Versions
from tests.unit.derive.builders import GLOBAL

WEST = "istio-system/west"


def east_with(*objects):
    links = remote_gateway("west", "flat"), remote_gateway("north", "flat", created="2026-02-01T00:00:00Z")
    return Cluster("east", [system("flat"), *links, *objects])


def announce_gateway(east, name, address):
    key, kind = ObjectKey("istio-system", name), "Hostname" if address[-1].isalpha() else "IPAddress"
    info = PeerInfo(name, "flat", "cluster.local", name, addresses=(DataPlaneAddress(kind, address, 15008),))
    east.apply([PeerChange(key, PeerView(key, info, Freshness.FRESH))])


def gateways(east):
    """Return the address of each gateway that ztunnels know."""
    found = (each for name, each in east.addresses.items() if name.startswith("NetworkGateway/"))
    return sorted(each.hostname or ip_text(each.addresses[0]) for each in found)


@pytest.mark.parametrize("ready", [True, False])
def test_a_gateway_cannot_have_the_address_of_our_pod(ready):
    east = east_with(pod("own", "own", "10.1.0.1", ready=ready))
    announce_gateway(east, "west", "10.1.0.1")
    assert gateways(east) == []


def test_nor_that_of_a_global_name():
    east = east_with(service("reviews", GLOBAL))
    announce_gateway(east, "west", ip_text(east.service(NAME).addresses[0].address))
    assert gateways(east) == []


def test_two_peers_that_announce_one_address_give_it_to_one_gateway():
    east = east_with()
    for name in ("north", "west"):
        announce_gateway(east, name, "10.2.0.1")
    assert gateways(east) == ["10.2.0.1"]


def test_a_peer_may_move_its_gateway_between_hostnames_and_addresses():
    east = east_with(pod("own", "own", "10.1.0.1"))
    for address in ("a.example.com", "10.2.0.1", "b.example.com"):
        announce_gateway(east, "west", address)
        assert gateways(east) == [address]


@pytest.mark.parametrize(("host_network", "called"), [(False, 2), (True, 1)])
def test_our_unready_pod_yields_its_address_to_a_peers_unless_it_is_that_of_a_node(host_network, called):
    own = kube_objects.pod("own", "own", "10.4.119.1", ready=False)
    own["spec"]["hostNetwork"] = host_network
    mesh = Mesh(put_all(own), flat=True)
    assert len([to for to in mesh.targets() if to.workload.cluster_id == "west"]) == called


def without_target_port(mesh, uid):
    (entry,) = mesh.peers["west"].flat_exports[uid].services
    announce_pod(mesh, "west", uid, services=(replace(entry, ports=(Port(80, 0),)),))


def test_an_endpoint_without_a_target_port_is_called_on_the_services_port():
    mesh = Mesh(flat=True)
    without_target_port(mesh, "west//Pod/shop/west-0")
    (own,) = (each for each in mesh.east.workloads_of(NAME) if ".west-0." in each.uid)
    assert own.services[0].ports == (Port(80, 80),)


def test_so_is_one_in_a_subset_of_a_global_name():
    mesh = Versions("", "v2", host=HOST, flat=True)
    without_target_port(mesh, "west//Pod/shop/v2-0")
    assert list(mesh.endpoints(version="v2")) == ["10.2.2.1:80"]


def test_an_endpoint_without_an_address_is_in_no_subset():
    mesh = Versions("v1", "v2 v2", flat=True)
    announce_pod(mesh, "west", "west//Pod/shop/v2-0", addresses=())
    assert list(mesh.endpoints(version="v2")) == ["10.2.2.2:8080"]


def test_an_endpoint_keeps_its_own_weight():
    mesh = Mesh(flat=True)
    announce_pod(mesh, "west", "west//Pod/shop/west-0", capacity=5)
    assert sorted(each.weight for each in mesh.east.workloads_of(NAME)) == [1, 1, 1, 5]


def test_only_endpoints_with_a_tunnel_are_probed():
    mesh, uid = Mesh(flat=True), "west//Pod/shop/west-0"
    announce_pod(mesh, "west", uid, tunnel_protocol=TunnelProtocol.NONE)
    assert [each.name for key, each in mesh.east.probed_endpoints.items() if key[0] == WEST] == ["west-1"]


def test_only_tcp_ports_are_probed():
    mesh, dns = Mesh(), {"name": "dns", "port": 53, "protocol": "UDP"}
    change(mesh, "west", service("reviews", GLOBAL, ports=[dns, {"name": "http", "port": 80}]))
    assert mesh.east.probed_services[WEST, "shop/reviews"].ports == (80,)
