"""While real processes of the last release run, today's `peerd check` lists what the upgrade will change."""

import asyncio
import json

import yaml

from peerd.status.conditions import CONNECTED
from tests.support.apiserver import crds
from tests.support.builders.kube_objects import HTTP, SYSTEM, kube_object, namespace, pod, service
from tests.support.rigs.checked_pair import gateway_pod, own_gateway
from tests.support.rigs.clusters import AMBIENT_PROFILE
from tests.support.rigs.istiod_cluster import linked
from tests.support.rigs.last_release import unpack
from tests.support.rigs.operated import peerd, write_kubeconfig

SHARED, NAME = {"istio.io/global": "true"}, "kubernetes.io/metadata.name"
GRPC = {"name": "grpc", "port": 9000, "targetPort": 9000}
FROM_LAB = {"from": [{"source": {"namespaces": ["lab"]}}]}
SERVICES = "plain", "equal", "denied", "fenced", "admin", "routed", "called", "ported", "smaller"
CAUSES = {
    ("east", "Service denied"): "AuthorizationPolicy shop/denied",
    ("west", "Service denied"): "DENY",
    ("east", "Service fenced"): "NetworkPolicy shop/fenced",
    ("west", "Service fenced"): "NetworkPolicy shop/fenced",
    ("west", "AuthorizationPolicy admin"): "cannot see paths",
    ("east", "Service routed"): "gateway door/ingress",
    ("east", "Service called"): "NetworkPolicy web/front",
    ("east", "Service ported"): "lacks port 9000",
}


def deny(app, rule=FROM_LAB):
    spec = {"selector": {"matchLabels": {"app": app}}, "action": "DENY", "rules": [rule]}
    return kube_object("AuthorizationPolicy", app, "shop", spec=spec)


def network_policy(app, where="shop", **rules):
    kinds = [kind.title() for kind in rules]
    spec = {"podSelector": {"matchLabels": {"app": app}}, "policyTypes": kinds, **rules}
    return kube_object("NetworkPolicy", app, where, spec=spec)


def in_both(cluster):
    """East's `ported` and `smaller` have a further port. Only of `ported` has west more Pods."""
    is_east = cluster.name == "east"
    yield kube_object("ConfigMap", "istio", SYSTEM, data={"mesh": yaml.safe_dump(AMBIENT_PROFILE)})
    for number, name in enumerate(SERVICES, 20):
        ports = (HTTP, GRPC) if is_east and name in {"ported", "smaller"} else (HTTP,)
        yield service(name, SHARED, ports=ports, clusterIP=f"10.96.0.{number}")
        for each in range(1, 4 if name == "ported" and not is_east else 2):
            yield pod(f"{name}-{each}", name, f"10.244.{number}.{each}")
    yield from (own_gateway(cluster), gateway_pod(), deny("equal"))
    sources = [{"podSelector": {}}, {"namespaceSelector": {"matchLabels": {NAME: SYSTEM}}}]
    yield network_policy("fenced", ingress=[{"from": sources}])


def in_east():
    yield from (namespace("shop"), namespace("web"), namespace("door"), deny("denied"))
    yield pod("front-1", "front", "10.244.1.1", namespace="web")
    to = {
        "namespaceSelector": {"matchLabels": {NAME: "shop"}},
        "podSelector": {"matchLabels": {"app": "called"}},
    }
    yield network_policy("front", "web", egress=[{"to": [to]}])

    proxy = pod("ingress-1", "ingress", "10.244.2.1", namespace="door", ambient=False)
    proxy["spec"]["containers"][0]["ports"] = [{"name": "http-envoy-prom", "containerPort": 15090}]
    proxy["metadata"]["labels"]["istio"] = "ingress"
    yield from (proxy, service("ingress", namespace="door", ports=(HTTP,), clusterIP="10.96.0.99"))
    listener = {
        "name": "http",
        "port": 80,
        "protocol": "HTTP",
        "allowedRoutes": {"namespaces": {"from": "All"}},
    }
    address = {"type": "Hostname", "value": "ingress.door.svc.cluster.local"}
    door = {"gatewayClassName": "istio", "addresses": [address], "listeners": [listener]}
    yield kube_object("Gateway", "door", "door", spec=door)
    rules = [{"backendRefs": [{"name": "routed", "port": 80}]}]
    route = {"parentRefs": [{"name": "door", "namespace": "door"}], "rules": rules}
    yield kube_object("HTTPRoute", "routed", "shop", spec=route)


async def test_check_lists_each_service_that_will_close_or_come_home(two_api_servers, tmp_path):
    """East has an istiod, and west is standalone. The calls of `smaller` stay at home already."""
    old, api = unpack(tmp_path / "released"), two_api_servers[0]
    crds.install(api.admin, crds.wanted(api.binaries.crds, {("gateway.networking.k8s.io", "HTTPRoute")}))
    async with linked(two_api_servers, tmp_path) as (east, west):
        east.set_mode("addon")
        admin = deny("admin", FROM_LAB | {"to": [{"operation": {"paths": ["/admin"]}}]})
        for cluster, trees in ((east, [*in_east(), admin]), (west, [admin])):
            cluster.gateway_port = 15008
            cluster.flags += ("--steering=off",)  # no gateway runs, so probes would take all calls home
            for tree in (*trees, *in_both(cluster)):
                cluster.api.admin.create(tree)
        config = write_kubeconfig(tmp_path / "config", {"east": east.api, "west": west.api})
        await asyncio.gather(*(each.start(f"{each.name}-0", code=old) for each in (east, west)))
        for here, there in (east, west), (west, east):
            await here.start_kubelet()
            await here.until_condition(here.gateway(there), CONNECTED, status="True")

        async def has_west():
            names = (await east.replicas["east-0"].debug("names"))["names"]
            return sum(len(row["clusters"]) == 2 and ".svc." in row["host"] for row in names) == len(SERVICES)

        await east.until(has_west, 30, "all Services of west")
        words = "check", "--contexts=east,west", "--only=policy", "-ojson"
        report = json.loads((await peerd(*words, config=config, code=None)).stdout)
    listed = {
        (cluster["categoryName"], each["object"].replace("/shop/", " ")): each["error"]
        for cluster in report["categories"]
        for each in cluster["checks"]
        if each["code"].startswith("Upgrade")
    }
    assert listed.keys() == CAUSES.keys(), listed
    assert [key for key, cause in CAUSES.items() if cause not in listed[key]] == [], listed
