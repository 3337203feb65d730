"""A global name gets WorkloadEntries only if an Envoy can call it, and little else that grows with peers."""

import pytest
from msgspec.structs import replace

from peerd.derive.istiod_flags import installed_flags
from peerd.model.changes import IstiodChange, ObjectChange
from peerd.model.kube.attached import ALL_UNREADABLE, Attached
from tests.support.builders import attached
from tests.support.builders.istiod import deployment, read
from tests.support.builders.kube_objects import GLOBAL, SYSTEM, kube_object
from tests.support.rigs.addon import GUARDED, mesh_of, ours
from tests.support.rigs.clusters import Cluster, put, put_all, remote_gateway, system
from tests.support.rigs.routing import HOST, change, pods, reviews, scale

HALVES = {"west": 50, "north": 50}
BACKEND = {"group": "networking.istio.io", "kind": "Hostname", "name": HOST, "port": 80}


def rule(kind, **spec):
    return put(kind, attached.attached(kind, namespace="elsewhere", **spec))


def route(kind, **fields):
    return rule(kind, parentRefs=[{"name": "ingress"}], rules=[fields])


def patch(**value):
    return rule("EnvoyFilter", configPatches=[{"patch": {"value": value}}])


def provider(config_map):
    text = f"extensionProviders:\n- name: authz\n  envoyExtAuthzHttp: {{service: shop/{HOST}, port: 80}}"
    return put("ConfigMap", kube_object("ConfigMap", config_map, SYSTEM, data={"mesh": text}))


CALLERS = {
    **{
        kind: route(kind, backendRefs=[BACKEND])
        for kind in ("HTTPRoute", "GRPCRoute", "TCPRoute", "TLSRoute")
    },
    "weight 0": route("HTTPRoute", backendRefs=[BACKEND | {"weight": 0}]),
    "mirror": route("HTTPRoute", filters=[{"requestMirror": {"backendRef": BACKEND}}]),
    "egress": rule("VirtualService", gateways=["out"], tls=[{"route": [{"destination": {"host": HOST}}]}]),
    "delegate's mirror": rule("VirtualService", http=[{"mirrors": [{"destination": {"host": HOST}}]}]),
    "rule": rule("DestinationRule", host=HOST),
    "keys": rule("RequestAuthentication", jwtRules=[{"jwksUri": f"http://{HOST.upper()}:80/keys"}]),
    "script": patch(inline_code=f'handle:httpCall("outbound|80||{HOST}", headers)'),
    "computed host": patch(inline_code='handle:httpCall("outbound|80||" .. host, headers)'),
    "header": patch(route={"clusterHeader": "x-to"}),
    "compiled code": rule("WasmPlugin", url="oci://registry.example.com/plugin"),
    "provider": provider("istio"),
    "provider of a revision": provider("istio-canary"),
    "alias": put(
        "Service",
        kube_object("Service", "alias", "shop", spec={"type": "ExternalName", "externalName": f"{HOST}."}),
    ),
    "unreadable kind": ObjectChange("GRPCRoute", ALL_UNREADABLE, Attached()),
}


def entries(mesh):
    return sorted(to.cluster for key, to in mesh.east.generated.items() if key.startswith("WorkloadEntry/"))


@pytest.mark.parametrize("caller", CALLERS.values(), ids=CALLERS)
def test_entries_come_and_go_with_what_names_the_host(caller):
    mesh = mesh_of()
    mesh.east.apply([caller])
    assert entries(mesh) == ["north", "west"]
    mesh.east.apply([replace(caller, object=None)])
    assert (entries(mesh), mesh.percent(HOST)) == ([], HALVES)


def test_other_hosts_cause_no_entry():
    other = route("HTTPRoute", backendRefs=[BACKEND | {"name": f"old-{HOST}"}])
    script = patch(cluster_name="outbound|80||authz.shop.svc.cluster.local")
    assert not entries(mesh_of(other, script, rule("DestinationRule", host="*.mesh.internal")))


def test_a_mesh_configuration_that_peerd_does_not_read_may_name_any_host():
    variables = installed_flags() | {"SHARED_MESH_CONFIG": "common"}
    istiod = deployment(*({"name": name, "value": value} for name, value in variables.items()))
    mesh = mesh_of()
    mesh.east.apply([IstiodChange(read(istiod))])
    assert entries(mesh) == ["north", "west"]


def test_our_waypoint_needs_no_route():
    waypoint = put_all(*attached.waypoint())
    assert entries(mesh_of(ours(GUARDED), *waypoint)) == ["north", "west"]


def test_sidecars_need_no_route_to_a_peer_with_a_bridge():
    mesh = mesh_of()
    exports, gateway = mesh.peers["west"].exports, "spiffe://cluster.local/ns/istio-system/sa/eastwest"
    exports["shop/reviews"] = replace(exports["shop/reviews"], bridge=(gateway,))
    change(mesh, "west")
    assert "west" in entries(mesh)


def test_a_route_may_name_a_service_import():
    export = put("ServiceExport", kube_object("ServiceExport", "reviews", "shop"))
    backend = {"kind": "ServiceImport", "name": "reviews", "namespace": "shop"}
    mesh = mesh_of(route("HTTPRoute", backendRefs=[backend]), objects=lambda name: [*reviews(name), export])
    assert entries(mesh) == ["north", "west"]


def test_an_unused_synthetic_waypoint_is_in_few_mirrors_but_always_leads_somewhere():
    mesh = mesh_of(ours(GLOBAL), *pods("east"), objects=reviews)
    for number, name in enumerate(("a", "b")):
        mesh.peers[name] = Cluster(name, [system(name), *reviews(name)])
        mesh.east.apply([remote_gateway(name, name, f"203.0.113.{number + 1}")])
        change(mesh, name)

    def mirrors_with(plural):
        return {key[0] for key in mesh.east.mirrored if key[1] == plural} & mesh.peers.keys()

    assert mirrors_with("services") == mirrors_with("pods") == {"a", "b"}
    for name in ("a", "b"):
        scale(mesh, name, 0)
    assert (mirrors_with("services"), mirrors_with("pods")) == ({"a", "b", "north"}, {"north"})
    scale(mesh, "east", 0)
    assert mesh.percent(HOST) == HALVES
