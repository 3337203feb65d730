"""An ingress gateway that cannot call peers is reported on exactly the Services that it routes to."""

import msgspec
import pytest

from peerd.model.changes import ObjectChange
from peerd.model.kube.attached import ISTIO_GATEWAY
from tests.support.builders.attached import attached, labelled, route, waypoint
from tests.support.builders.drafts import BY_RULE, EAST, WEST, Draft
from tests.support.builders.kube_objects import pod, service
from tests.support.rigs.addon import GUARDED, ORDINARY, for_envoys, istiods_of, mesh_of, ours
from tests.support.rigs.clusters import put, put_all
from tests.support.rigs.drafted import Drafted
from tests.support.rigs.routing import HOST, SERVICE, change, notes
from tests.support.rigs.tenants import gateway_with_hop

MANAGED = "gateway.istio.io/managed"
FIX = {MANAGED: "istio.io-gateway-controller"}
BOUND = {"istio.io/use-waypoint": "waypoint"}
THROUGH_WAYPOINT = BOUND | {"istio.io/ingress-use-waypoint": "true"}
BOTH = {"IngressLacksLabel", "IngressMissesPeers"}


def proxy(labels=None):
    tree = pod("edge", "edge", "10.8.0.1", namespace="edge", ambient=False, ports={"http-envoy-prom": 15090})
    return put("Pod", labelled(tree, {"istio": "ingress"} | (labels or {})))


def gateway(**selector):
    made = msgspec.convert(attached("Gateway", "public", selector=selector), ISTIO_GATEWAY.type)
    return ObjectChange(ISTIO_GATEWAY.name, made.key, made)


def virtual(*gateways, host="reviews", namespace="shop"):
    rules = [{"route": [{"destination": {"host": host}}]}]
    spec = {"hosts": ["*"], "gateways": list(gateways)} if gateways else {}
    return attached("VirtualService", namespace=namespace, http=rules, **spec)


def reported(mesh):
    codes = *mesh.east.codes(SERVICE), *mesh.east.codes("Namespace/edge")
    return {*BOTH, "IngressTakesBridge"}.intersection(codes)


DELEGATING = attached(
    "VirtualService", "root", hosts=["*"], gateways=["public"], http=[{"delegate": {"name": "rule"}}]
)
BY_HAND = attached(
    "Gateway", "public", "edge", addresses=[{"type": "Hostname", "value": "edge.edge.svc.cluster.local"}]
)


@pytest.mark.provokes("IngressLacksLabel", "IngressMissesPeers")
@pytest.mark.parametrize(
    "routes",
    [
        [virtual("public")],
        [virtual("mesh", "./public", host=HOST)],
        [virtual("shop/public", host=ORDINARY, namespace="web")],
        [virtual("public.shop.svc.cluster.local", host=ORDINARY, namespace="web")],
        [DELEGATING, virtual()],
        [
            BY_HAND,
            service("edge", namespace="edge"),
            route(parents=[{"name": "public", "namespace": "edge"}]),
        ],
    ],
)
def test_each_form_of_route_is_reported_in_a_fail_over_until_the_label_is_set(routes):
    mesh = mesh_of(ours(), proxy(), gateway(istio="ingress"))
    assert reported(mesh) == {"IngressLacksLabel"}
    mesh.east.apply(put_all(*routes))
    assert reported(mesh) == BOTH
    mesh.east.apply([proxy(FIX)])
    assert not reported(mesh)


def test_only_a_gateway_that_would_call_the_peers_gateway_counts():
    objects = ours(), proxy(), gateway(), *put_all(virtual("public"), *waypoint())
    assert reported(mesh_of(*objects, flat=True)) == {"IngressLacksLabel"}
    mesh = mesh_of(*objects, istiods_of((1, 31, 6)))
    for step, codes in (
        (gateway(istio="other"), {"IngressLacksLabel"}),
        (put("VirtualService", virtual("mesh")), {"IngressLacksLabel"}),
        (ours({}), {"IngressLacksLabel"}),
        (ours(GUARDED), BOTH),
        (ours(GUARDED | {"istio.io/ingress-use-waypoint": "true"}), {"IngressLacksLabel"}),
        (proxy({"istio": "egressgateway"}), {"IngressMissesPeers"}),
        (proxy({"istio": "ingressgateway"}), set()),
        (proxy({"security.istio.io/tlsMode": "istio"}), set()),
        (proxy({MANAGED: "istio.io-mesh-controller"}), set()),
    ):
        mesh.east.apply(objects)
        mesh.east.apply([step])
        assert reported(mesh) == codes, step


@pytest.mark.provokes("IngressTakesBridge")
def test_an_ingress_that_istiod_sends_over_the_bridge_is_reported():
    own = proxy(FIX | {"gateway.networking.k8s.io/gateway-name": "public"})
    routes = attached("Gateway", "public", "edge"), route(parents=[{"name": "public", "namespace": "edge"}])
    mesh = mesh_of(ours(), own, *put_all(*routes), istiods_of((1, 32, 0)))
    assert not reported(mesh)
    change(mesh, "west", *gateway_with_hop(), ours(annotations=notes(bridge="web/*")))
    assert reported(mesh) == {"IngressTakesBridge"}
    mesh.east.apply([istiods_of((1, 31, 6))])
    assert not reported(mesh)


def behind_shared_waypoint(**options):
    """Both clusters share their waypoint, and a Service whose ingress gateways use it."""
    draft, clusters = Draft("shop", 0), Drafted([WEST])
    for site in (EAST, WEST):
        draft.waypoint(site, BY_RULE)
        draft.service(site, "reviews", BY_RULE | THROUGH_WAYPOINT, **options)
        draft.pods(site)
    clusters.show([draft])
    return draft, clusters


def stand_ins(clusters):
    return for_envoys(clusters.east, "waypoint.shop.svc.cluster.local", 15008)


@pytest.mark.parametrize("options", [{}, {"clusterIP": "None"}], ids=["with an address", "headless"])
def test_a_gateway_without_the_label_gets_no_waypoint_of_a_peer_while_ours_is_ready(options):
    draft, clusters = behind_shared_waypoint(**options)
    clusters.east.apply([proxy(), gateway(istio="ingress")])
    assert stand_ins(clusters)
    clusters.east.apply(put_all(virtual("public")))
    assert (stand_ins(clusters), reported(clusters)) == ({}, {"IngressLacksLabel"})
    clusters.east.apply([proxy(FIX)])
    assert stand_ins(clusters)

    clusters.east.apply([proxy()])
    draft.members[EAST].remove(*draft.selected(EAST, "waypoint"))
    clusters.show([draft])
    assert stand_ins(clusters), "the other callers still fail over"
    assert reported(clusters) == BOTH
    draft.service(EAST, "unshared", BOUND)
    clusters.show([draft])
    assert reported(clusters) == {"IngressLacksLabel"}


def test_no_peer_stands_in_for_a_waypoint_by_which_a_gateway_calls_an_unshared_headless_service():
    draft, clusters = behind_shared_waypoint()
    draft.service(EAST, "unshared", THROUGH_WAYPOINT, clusterIP="None")
    clusters.show([draft])
    clusters.east.apply([proxy(FIX), gateway(istio="ingress")])
    assert stand_ins(clusters), "without a route, all callers dial the Pods"
    clusters.east.apply(put_all(virtual("public", host="unshared")))
    assert not stand_ins(clusters)
    assert "WaypointHasNoStandIn" in clusters.east.codes("Service/shop/waypoint")
