"""Turns one cluster of a set-up into its Kubernetes objects."""

from collections.abc import Iterator
from functools import cache
from itertools import groupby
from random import Random
from typing import Any

from tests.conformance.no_harm.setups import NODE_PORT, PORTS, Egress, Place, Rule, Setup
from tests.support.builders import kube_objects
from tests.support.builders.drafts import BY_RULE, EAST, Draft, Member, Site, running_gateway
from tests.support.builders.kube_objects import GLOBAL, SYSTEM, kube_object

Tree = dict[str, Any]
HOST, GLOBAL_NAME = "app.shop.svc.cluster.local", "app.shop.mesh.internal"
NAME = "kubernetes.io/metadata.name"
CALLERS = {"shop": "10.1.10.1", "web": "10.1.11.1", "lab": "10.1.12.1"}
"""East has a Pod `client` in each of these namespaces."""

_GATEWAY_NAME = "gateway.networking.k8s.io/gateway-name"
_MANAGED = {"gateway.istio.io/managed": "istio.io-gateway-controller"}
GATEWAYS = {
    "managed": _MANAGED | {_GATEWAY_NAME: "door"},
    "chart": {"istio": "ingress"},
    "chart with the label": {"istio": "ingress"} | _MANAGED,
    "istio-ingressgateway": {"istio": "ingressgateway"},
}
"""The labels of the Pod `client` in the namespace edge, which is an ingress gateway."""

RULES: dict[str, tuple[Tree, Tree]] = {
    **{name: ({"namespaces": [name]}, {}) for name in ("shop", "web", "lab", "edge")},
    "lab and web": ({"namespaces": ["lab", "web"]}, {}),
    "all but shop": ({"notNamespaces": ["shop"]}, {}),
    "lab's account": ({"principals": ["cluster.local/ns/lab/sa/client"]}, {}),
    "lab on 9000": ({"namespaces": ["lab"]}, {"ports": ["9000"]}),
    "shop on 8080": ({"namespaces": ["shop"]}, {"ports": ["8080"]}),
    "lab's address": ({"ipBlocks": ["10.1.12.0/24"]}, {}),
    "shop's address": ({"ipBlocks": ["10.1.10.0/24"]}, {}),
    "a path": ({}, {"paths": ["/admin"]}),
}
"""The source and the operation of each. `nobody` is a policy without rules."""


def _namespace(name: str, **labels: str) -> Tree:
    pods = {"podSelector": {"matchLabels": labels}} if labels else {}
    return {"namespaceSelector": {"matchLabels": {NAME: name}}, **pods}


_HBONE = [{"port": 15008, "protocol": "TCP"}]
_OUR_GATEWAY = _namespace(SYSTEM, **{_GATEWAY_NAME: "eastwest"})
INGRESS: dict[str, list[Tree]] = {
    "nobody": [],
    "shop": [{"from": [{"podSelector": {}}]}],
    "shop and web": [{"from": [{"podSelector": {}}, _namespace("web")]}],
    "shop and istio-system": [{"from": [{"podSelector": {}}, _namespace(SYSTEM)]}],
    "all namespaces": [{"from": [{"namespaceSelector": {}}]}],
    # The manual gives these two.
    "the gateway": [{"from": [_OUR_GATEWAY], "ports": _HBONE}],
    "Pods of peers": [],  # they depend on the cluster
}
EGRESS: dict[str, list[Tree]] = {
    "DNS": [],
    "these Pods": [{"to": [_namespace("shop", app="app")]}],
    "shop": [{"to": [_namespace("shop")]}],
    "the cluster": [{"to": [{"namespaceSelector": {}}]}],
    "the internet": [{"to": [{"ipBlock": {"cidr": "0.0.0.0/0", "except": ["10.0.0.0/8"]}}]}],
}


def pod_address(site: Site, position: int) -> str:
    return f"10.{site.number}.0.{position + 1}"


def objects_of(setup: Setup, name: str, *, is_labelled: bool) -> list[Tree]:
    """Return all objects of the cluster *name*."""
    place, site = setup.clusters[name], setup.site(name)
    others = [setup.site(peer) for peer in setup.peers] if name == EAST.name else [EAST]
    trees = [
        *_installation(site, tuple(others)),
        *_service(setup, name, is_labelled=is_labelled),
        *_authorization_policies(place.rules, place.spelling),
        *_ingress_policies(place.admits, site),
    ]
    if name == EAST.name:
        trees += [tree for egress in setup.egress for tree in _egress_policies(egress)]
        trees += _ingress_gateway(setup.ingress, setup.route) if setup.ingress else []
    return trees


@cache
def _installation(site: Site, others: tuple[Site, ...]) -> list[Tree]:
    system, node, *_ = site.base()
    system["metadata"]["labels"][NAME] = SYSTEM
    gateway, *behind = running_gateway(address=f"10.{site.number}.255.2")
    gateway["status"] = {"addresses": [{"type": "IPAddress", "value": site.gateway}]}
    trees = [system, node, gateway, *behind, *(other.link() for other in others)]
    for name, address in CALLERS.items():
        trees.append(kube_objects.namespace(name, {NAME: name, "istio.io/dataplane-mode": "ambient"}))
        if site == EAST:
            trees.append(kube_objects.pod("client", "client", address, namespace=name, node="east-a"))
    return [*trees, kube_objects.namespace("edge", {NAME: "edge"})]


def _service(setup: Setup, name: str, *, is_labelled: bool) -> list[Tree]:
    place, site, shop = setup.clusters[name], setup.site(name), Draft("shop", 1)
    labels = {"istio.io/use-waypoint": "waypoint"} if setup.waypoint else {}
    wishes = {
        "may-differ": "all" * setup.may_differ,
        "weights": ",".join(f"{each}=1" for each in setup.clusters if setup.weights),
    }
    shop.service(
        site,
        labels=labels | (BY_RULE | (GLOBAL if setup.global_name else {}) if is_labelled else {}),
        annotations={f"peering.peerd.io/{key}": value for key, value in wishes.items() if value},
        ports=[PORTS[port] for port in place.ports],
        created=f"2026-01-0{site.number}T00:00:00Z",
    )
    if setup.waypoint:
        shop.waypoint(site)
    shop.members[site] += _members(place, site)
    return shop.trees(site)[1:]  # without the Namespace


def _members(place: Place, site: Site) -> Iterator[Member]:
    for at, pod in enumerate(place.pods):
        labels = {"app": "app", "version": pod.version}
        yield Member(f"app-{at}", pod_address(site, at), labels, "app", pod.ready, ports=pod.ports)


def _authorization_policies(rules: tuple[Rule, ...], spelling: int) -> Iterator[Tree]:
    """The *spelling* chooses names, order, grouping, scope and words. It changes no answer."""
    chance = Random(spelling)

    def otherwise() -> bool:
        return bool(spelling) and chance.random() < 0.4

    ordered = chance.sample(rules, len(rules)) if spelling else rules
    groups = [[*group] for _, group in groupby(ordered, lambda rule: (rule.action, rule.version))]
    for number, group in enumerate([[rule] for rule in ordered] if otherwise() else groups):
        (action, _, version), namespace = group[0], "shop"
        written = [
            _written(*RULES[callers], as_when=otherwise(), backwards=otherwise())
            for rule in group
            if rule.callers != "nobody"
            for callers in (rule.callers.split(" and ") if otherwise() else [rule.callers])
        ]
        spec: Tree = {"rules": written * (1 + otherwise())}
        if action == "DENY" or not otherwise():
            spec["action"] = action
        if version or not otherwise():
            spec["selector"] = {"matchLabels": {"app": "app"} | ({"version": version} if version else {})}
        if otherwise():
            namespace = SYSTEM  # the root namespace
        yield kube_object("AuthorizationPolicy", f"policy-{number}-{spelling % 3}", namespace, spec=spec)


def _written(source: Tree, operation: Tree, *, as_when: bool, backwards: bool) -> Tree:
    source = {field: values[::-1] if backwards else values for field, values in source.items()}
    rule: Tree = {"to": [{"operation": operation}]} if operation else {}
    if as_when and "namespaces" in source:
        return rule | {"when": [{"key": "source.namespace", "values": source["namespaces"]}]}
    return rule | ({"from": [{"source": source}]} if source else {})


def _network_policy(name: str, namespace: str, pods: Tree, direction: str, rules: list[Tree]) -> Tree:
    spec = {"podSelector": pods, "policyTypes": [direction.title()], direction: rules}
    return kube_object("NetworkPolicy", name, namespace, spec=spec)


def _ingress_policies(admits: tuple[str, ...], site: Site) -> Iterator[Tree]:
    ranges = [{"ipBlock": {"cidr": f"10.{number}.0.0/16"}} for number in (1, 2, 3) if number != site.number]
    for number, key in enumerate(admits):
        rules = [{"from": ranges, "ports": _HBONE}] if key == "Pods of peers" else INGRESS[key]
        yield _network_policy(f"ingress-{number}", "shop", {}, "ingress", rules)


def _egress_policies(egress: Egress) -> Iterator[Tree]:
    namespace = egress.caller.removeprefix("all of ")
    pods = {"matchLabels": {"app": "client"}} if namespace == egress.caller else {}
    dns = {"ports": [{"port": 53, "protocol": "UDP"}]}
    yield _network_policy("egress", namespace, pods, "egress", [dns, *EGRESS[egress.to]])
    if egress.to_peers:
        rules = [{"ports": [*_HBONE, {"port": NODE_PORT, "protocol": "TCP"}]}, {"to": [_OUR_GATEWAY]}]
        yield _network_policy("to-other-clusters", namespace, pods, "egress", rules)


@cache
def _ingress_gateway(kind: str, route: str) -> list[Tree]:
    """The gateway has a Gateway of both APIs, and its route leads to the Service's port 80."""
    labels = {"app": "client"} | GATEWAYS[kind]
    pod = kube_objects.pod(
        "client", "client", "10.1.13.1", namespace="edge", ambient=False, node="east-a",
        ports={"http-envoy-prom": 15090},
    )  # fmt: skip
    pod["metadata"]["labels"] = labels
    listener = {"name": "http", "port": 80, "protocol": "HTTP"}
    door: Tree = {
        "gatewayClassName": "istio",
        "listeners": [listener | {"allowedRoutes": {"namespaces": {"from": "All"}}}],
    }
    if kind != "managed":
        door["addresses"] = [{"type": "Hostname", "value": "client.edge.svc.cluster.local"}]
    server = {"port": {"name": "http", "number": 80, "protocol": "HTTP"}, "hosts": ["*"]}
    of_istio = kube_object("Gateway", "door", "edge", spec={"selector": GATEWAYS[kind], "servers": [server]})
    specs = {
        "HTTPRoute": {
            "parentRefs": [{"name": "door", "namespace": "edge"}],
            "rules": [{"backendRefs": [{"name": "app", "port": 80}]}],
        },
        "VirtualService": {
            "hosts": ["shop.example"],
            "gateways": ["edge/door"],
            "http": [{"route": [{"destination": {"host": HOST, "port": {"number": 80}}}]}],
        },
    }
    api, _, namespace = route.partition(" ")
    return [
        pod,
        kube_objects.service("client", namespace="edge"),
        kube_object("Gateway", "door", "edge", spec=door),
        of_istio | {"apiVersion": "networking.istio.io/v1"},
        *([kube_object(api, "public", namespace, spec=specs[api])] if route else []),
    ]
