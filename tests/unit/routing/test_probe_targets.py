"""What is probed behind a peer's gateway, and what the result for one service does."""

import pytest
from msgspec.structs import replace

from peerd.model.changes import FailedTunnelsChange, GatewayReading
from peerd.model.mode import RunMode
from peerd.model.routing import Probed, ProbedAddress, ProbedLink
from peerd.peering.core.resources import decode_peer_info, peer_info_payload
from peerd.status.service_conditions import ROUTED
from tests.support.builders import kube_objects
from tests.support.rigs.addon import Addon
from tests.support.rigs.clusters import pod, put, service
from tests.support.rigs.routing import (
    ADDRESSES,
    FAILING,
    GOOD,
    HALVES,
    HOST,
    Mesh,
    behind_waypoint,
    change,
    pods,
    reviews,
)
from tests.unit.derive import sidecars
from tests.unit.derive.builders import GLOBAL

WEST = "istio-system/west"
LOCAL_HOST = "reviews.shop.svc.cluster.local"


def two_services(name):
    return [*reviews(name), service("cart", GLOBAL), pod(f"cart-{name}", "cart", f"10.8.{len(name)}.1")]


def fail(mesh, name):
    address = ProbedAddress(f"{ADDRESSES[name]}:15008", GOOD)
    mesh.results(name, Probed((address,), GOOD if mesh.flat else None, {"shop/reviews": FAILING}))


def probed(mesh, table="services"):
    values = getattr(mesh.east, f"probed_{table}")
    return {key[1]: each for key, each in values.items() if key[0] == WEST}


@pytest.mark.parametrize("flat", [False, True])
def test_a_failing_service_loses_its_calls_but_not_its_probes_or_its_last_path(flat):
    mesh = Mesh(flat=flat, objects=two_services, mode=RunMode.STANDALONE)
    before = probed(mesh), probed(mesh, "endpoints")
    fail(mesh, "west")
    assert (mesh.shares(), mesh.shares("cart.shop.mesh.internal")) == ({"north": 1}, HALVES)
    assert (probed(mesh), probed(mesh, "endpoints")) == before
    assert ("behind its gateway" in mesh.conditions()[ROUTED][1]) is not flat
    fail(mesh, "north")
    assert (mesh.shares(), mesh.conditions()[ROUTED][0]) == (HALVES, "False, NoWay")


def test_istiod_gets_no_endpoints_of_a_failing_service():
    mesh = Addon()
    assert probed(mesh)["shop/reviews"].host == LOCAL_HOST
    fail(mesh, "west")
    assert set(mesh.percent(HOST)) == set(mesh.of_envoys(HOST)) == {"north"}


@pytest.mark.parametrize("host", ["reviews_shop_svc_cluster_local", "reviews_shop_mesh_internal"])
def test_a_failed_tunnel_makes_one_service_suspect_and_moves_no_call(host):
    mesh = Mesh(objects=two_services)
    before = probed(mesh)
    change(mesh, "west", FailedTunnelsChange(frozenset({host}), GatewayReading.COMPLETE))
    assert [name for name, target in probed(mesh).items() if target.is_suspect] == ["shop/reviews"]
    assert (mesh.east.probed_links, mesh.shares()) == ({WEST: ProbedLink(names_suspects=True)}, HALVES)
    change(mesh, "west", FailedTunnelsChange(frozenset(), GatewayReading.NO_PODS))
    assert (mesh.east.probed_links, probed(mesh)) == ({}, before)


def test_a_peer_that_cannot_read_a_gateway_says_so():
    mesh = Mesh(objects=two_services)
    change(mesh, "west", FailedTunnelsChange(frozenset(), GatewayReading.INCOMPLETE))
    assert mesh.east.probed_links == {WEST: ProbedLink(is_unread=True)}


@pytest.mark.parametrize(("spokes", "told"), [(1, 1), (7, 7), (9, 10), (30, 32)])
def test_a_hub_tells_its_spokes_about_how_many_they_are(spokes, told):
    mesh = Mesh(objects=two_services)
    links = (
        kube_objects.remote_gateway(f"s{n}", f"s{n}", f"198.51.100.{n + 1}", control=15012)
        for n in range(spokes)
    )
    change(mesh, "west", *(put("Gateway", tree) for tree in links))
    info = decode_peer_info(peer_info_payload(replace(mesh.peers["west"].info, lineage="a")))
    assert mesh.east.probed_links[WEST].callers == info.links == told


def test_gateway_pods_are_read_only_if_no_call_can_enter_unseen():
    def gateway(name, kind):
        spec = {"gatewayClassName": kind, "listeners": [{"name": "a", "port": 15008, "protocol": "HBONE"}]}
        return put("Gateway", kube_objects.kube_object("Gateway", name, "istio-system", spec=spec))

    def replica(name, ip, namespace="istio-system"):
        tree = kube_objects.pod(name, name, ip, namespace=namespace, ambient=False, ports={"metrics": 15020})
        tree["metadata"]["labels"]["gateway.networking.k8s.io/gateway-name"] = name
        tree["spec"]["serviceAccountName"] = name
        return put("Pod", tree)

    east = Mesh(mode=RunMode.STANDALONE).east
    ours = [
        gateway("ours", "istio-eastwest"),
        replica("ours", "10.0.0.8"),
        replica("ours", "10.0.0.9", "shop"),
    ]
    east.apply(ours)
    assert list(east.gateway_pods.values()) == [("10.0.0.8",)]
    istios = [gateway("istios", "istio-east-west"), replica("istios", "10.0.0.7")]
    east.apply(istios)
    assert not east.gateway_pods


def test_a_name_is_shared_if_a_second_cluster_has_it():
    mesh = Mesh(objects=lambda name: two_services(name) if name == "west" else reviews(name))
    assert {name: each.is_shared for name, each in probed(mesh).items()} == {
        "shop/reviews": True,
        "shop/cart": False,
    }
    mesh.east.apply(two_services("east"))
    assert probed(mesh)["shop/cart"].is_shared


@pytest.mark.parametrize(("flat", "table"), [(False, "services"), (True, "endpoints")])
@pytest.mark.parametrize("change", [{"ready": False}, {"ambient": False}])
def test_pods_that_cannot_answer_are_not_probed(flat, table, change):
    mesh = Mesh(flat=flat)
    assert probed(mesh, table)
    mesh.peers["west"].apply(pods("west", **change))
    mesh.east.pull("west", mesh.peers["west"])
    assert not probed(mesh, table)


def test_a_service_with_a_bridge_is_probed_unless_ztunnels_cross_it():
    for endpoint, count in ((sidecars.AMBIENT, 1), (sidecars.SIDECAR, 0)):
        importer = sidecars.east(sidecars.west(endpoint))
        assert len(importer.probed_services) == count


def test_a_waypoint_on_our_network_is_probed_through_the_gateway():
    mesh = Mesh(flat=True, objects=behind_waypoint)
    target = probed(mesh)["shop/reviews"]
    assert (target.host, target.has_waypoint) == (LOCAL_HOST, True)
    assert "spiffe://cluster.local/ns/shop/sa/wp-west" in target.identities
    assert mesh.east.probed_links[WEST] == ProbedLink(needs_gateway=True)
    assert not Mesh(flat=True).east.probed_links
