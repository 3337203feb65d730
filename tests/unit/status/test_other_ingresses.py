"""An ingress controller that takes its backends from EndpointSlices is reported until it reaches peers."""

import msgspec
import pytest

from peerd.model.changes import ObjectChange
from peerd.model.kube.kinds import INGRESS
from tests.support.builders.attached import attached, labelled, route
from tests.support.builders.kube_objects import kube_object, pod
from tests.support.rigs.addon import mesh_of, ours
from tests.support.rigs.clusters import gone, put
from tests.support.rigs.routing import SERVICE, pods

NGINX = {"nginx.ingress.kubernetes.io/service-upstream": "true"}
TRAEFIK = {"traefik.ingress.kubernetes.io/service.nativelb": "true"}
UPSTREAM = "peering.peerd.io/ingress-upstream"
BACKEND = {"service": {"name": "reviews", "port": {"number": 80}}}
FAILS, STAYS = "IngressHasNoBackend", "IngressStaysLocal"


def ingress(class_name="nginx", annotations=None, namespace="shop", **spec):
    meta = {"name": "door", "namespace": namespace, "annotations": annotations or {}}
    spec = {"ingressClassName": class_name} | (
        spec or {"rules": [{}, {"http": {"paths": [{"backend": BACKEND}]}}]}
    )
    made = msgspec.convert({"metadata": meta, "spec": spec}, INGRESS.type)
    return ObjectChange(INGRESS.name, made.key, made)


def changed(change, **fields):
    """Return the *change* of an object with other `annotations`, or other fields of its spec."""
    obj = change.object
    meta = msgspec.structs.replace(obj.metadata, annotations=fields.pop("annotations", {}))
    made = msgspec.structs.replace(obj, metadata=meta, spec=msgspec.structs.replace(obj.spec, **fields))
    return ObjectChange(change.kind, change.key, made)


def controller(name="ingress-nginx", *, ambient=True):
    tree = pod("edge", "edge", "10.8.0.1", namespace="edge", ambient=ambient)
    return put("Pod", labelled(tree, {"app.kubernetes.io/name": name}))


def gateway_class(controller_name):
    return put(
        "GatewayClass", kube_object("GatewayClass", "web", "", spec={"controllerName": controller_name})
    )


def routed(**backend):
    tree = route(parents=[{"name": "public", "namespace": "edge"}])
    tree["spec"]["rules"] = [{"backendRefs": [{"name": "reviews", "port": 80} | backend]}]
    return put("Gateway", attached("Gateway", "public", "edge", gatewayClassName="web")), put(
        "HTTPRoute", tree
    )


def reported(mesh):
    found = (each for each in mesh.east.diagnostics.values() if each.object == SERVICE)
    return {each.code: each for each in found if each.code in {FAILS, STAYS}}


@pytest.mark.provokes("IngressHasNoBackend", "IngressStaysLocal")
def test_an_ingress_is_a_warning_while_local_pods_answer_and_then_an_error():
    mesh = mesh_of(ours(), ingress(), controller())
    assert list(reported(mesh)) == [FAILS]
    assert "Ingress shop/door" in reported(mesh)[FAILS].message
    mesh.east.apply(pods("east"))
    assert list(reported(mesh)) == [STAYS]
    mesh.east.apply([gone("Ingress", "shop", "door")])
    assert not reported(mesh)


@pytest.mark.parametrize(
    ("objects", "fix", "applied"),
    [
        ([ingress(), controller()], "service-upstream=true", ingress(annotations=NGINX)),
        ([ingress(defaultBackend=BACKEND)], "service-upstream=true", ingress(annotations=NGINX)),
        ([ingress("", {"kubernetes.io/ingress.class": "nginx"})], "service-upstream", ingress("", NGINX)),
        ([ingress(annotations=dict.fromkeys(NGINX, "yes"))], "service-upstream", ingress(annotations=NGINX)),
        ([ingress(annotations=NGINX), controller(ambient=False)], "edge/edge", controller()),
        ([ingress("public", NGINX), controller(ambient=False)], "edge/edge", controller()),
        ([ingress("traefik", NGINX)], "kubernetes.io/service.nativelb", changed(ours(), annotations=TRAEFIK)),
        ([ingress("alb", NGINX)], "Istio ingress gateway", ingress("istio")),
        ([ingress("gce")], "Istio ingress gateway", ingress("gce", {UPSTREAM: "local"})),
        ([ingress("haproxy")], f"{UPSTREAM}=service", ingress("haproxy", {UPSTREAM: "service"})),
        ([ingress(annotations=NGINX), changed(ours(), cluster_ip="None")], "cluster IP", ours()),
        (
            [gateway_class("traefik.io/gateway-controller"), *routed()],
            "traefik.io/service.nativelb=true",
            changed(ours(), annotations={"traefik.io/service.nativelb": "true"}),
        ),
        (
            [envoy := gateway_class("gateway.envoyproxy.io/gatewayclass-controller"), *routed()],
            "routingType",
            changed(envoy, annotations={UPSTREAM: "service"}),
        ),
        (routed(), f"{UPSTREAM}=service", changed(ours(), annotations={UPSTREAM: "local"})),
    ],
)
def test_each_controller_gets_its_own_fix_and_is_silent_after_it(objects, fix, applied):
    mesh = mesh_of(ours())
    mesh.east.apply(objects)
    assert fix in reported(mesh)[FAILS].fix
    mesh.east.apply([applied])
    assert not reported(mesh)
    assert "KeyOnWrongKind" not in {each.code for each in mesh.east.diagnostics.values()}


@pytest.mark.parametrize(
    "objects",
    [
        [ingress(namespace="web")],
        [ingress(), ours({})],
        [gateway_class("istio.io/gateway-controller"), *routed()],
        routed(weight=0),
        routed(kind="ServiceImport", group="multicluster.x-k8s.io"),
        routed()[1:],
    ],
)
def test_nothing_is_reported_if_no_such_controller_calls_a_shared_service(objects):
    mesh = mesh_of(ours())
    mesh.east.apply(objects)
    assert not reported(mesh)


def test_istios_agentgateway_is_reported_like_another_ingress():
    mesh = mesh_of(ours(), *routed(), gateway_class("istio.io/agentgateway-controller"))
    assert "use the class istio " in reported(mesh)[FAILS].fix
    mesh.east.apply([gateway_class("istio.io/gateway-controller")])
    assert not reported(mesh)
