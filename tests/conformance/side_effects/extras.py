"""What a cluster can have beside the Service `shop/app` and its Pods. `lab` is another team's namespace."""

from collections.abc import Callable
from typing import Any

from tests.conformance.side_effects.setups import NUMBERS
from tests.support.builders.drafts import BY_RULE, PLAIN, Draft, Site
from tests.support.builders.kube_objects import GLOBAL, SYSTEM, kube_object
from tests.support.builders.network_policies import (
    IN_CLUSTER,
    IN_NAMESPACE,
    network_policy,
    to_namespace,
    to_ranges,
)
from tests.support.rigs.routing import notes

Tree = dict[str, Any]
Extra = Callable[[dict[str, Draft], Site], None]

HOSTS = "app.shop.svc.cluster.local", "app.shop.mesh.internal", "app.shop.svc.clusterset.local"
ORDINARY, GLOBAL_NAME, ALIAS = HOSTS
BOUND = {"istio.io/use-waypoint": "waypoint"}
SUBSETS = [{"name": version, "labels": {"version": version}} for version in ("v1", "v2")]
_TO_APP = [{"backendRefs": [{"name": "app", "namespace": "shop", "port": 80}]}]
_POLICIES = {
    "path": {"action": "DENY", "rules": [{"to": [{"operation": {"paths": ["/admin"]}}]}]},
    "caller": {"action": "ALLOW", "rules": [{"from": [{"source": {"namespaces": ["shop"]}}]}]},
    "port": {"action": "DENY", "rules": [{"to": [{"operation": {"ports": ["81"]}}]}]},
}
_TRAFFIC = {
    "outliers": {"outlierDetection": {}},
    "hash": {"loadBalancer": {"consistentHash": {"useSourceIp": True}}},
}
_EGRESS = {
    "namespace": IN_NAMESPACE,
    "cluster": IN_CLUSTER,
    "range": to_ranges("203.0.113.7/32"),
    "shop": to_namespace("shop"),
    "system": to_namespace(SYSTEM),
}


def _of(service: str) -> list[Tree]:
    return [{"group": "", "kind": "Service", "name": service}]


def _object(team: str, kind: str, name: str, spec: Tree, **parts: Any) -> Extra:
    return lambda drafts, site: drafts[team].add(site, kind, name, spec, **parts)


def _policy(team: str, name: str, service: str, spec: Tree, **parts: Any) -> Extra:
    return _object(team, "AuthorizationPolicy", name, spec | {"targetRefs": _of(service)}, **parts)


def _route(team: str, name: str, service: str, **rule: Any) -> Extra:
    return _object(team, "HTTPRoute", name, {"parentRefs": _of(service), "rules": [_TO_APP[0] | rule]})


def _foreign_route_to(host: str, spec: Tree, **destination: str) -> Extra:
    http = [{"route": [{"destination": {"host": host, **destination}}]}]
    return _object("lab", "VirtualService", "new", spec | {"http": http})


def _foreign_rule(**spec: Any) -> Extra:
    return _object("lab", "DestinationRule", "new", {"host": ORDINARY, **spec})


def _network_policy(team: str, app: str, **rules: list[Tree]) -> Extra:
    return lambda drafts, site: drafts[team].others[site].append(network_policy(app, team, **rules))


def _pod(team: str, app: str, labels: dict[str, str] | None = None) -> Extra:
    return lambda drafts, site: drafts[team].pods(site, 1, app, labels)


def _ingress(team: str, more: dict[str, str]) -> Extra:
    def add(drafts: dict[str, Draft], site: Site) -> None:
        labels, draft = {"gateway.networking.k8s.io/gateway-name": "door"} | more, drafts[team]
        draft.pods(site, 1, "door", labels, kind=PLAIN, ports={"http-envoy-prom": 15090})
        draft.add(site, "Gateway", "door", {"gatewayClassName": "istio"})
        draft.add(site, "HTTPRoute", "door", {"parentRefs": [{"name": "door"}], "rules": _TO_APP})

    return add


def _neighbour(policy: Tree) -> Extra:
    def add(drafts: dict[str, Draft], site: Site) -> None:
        labels = BOUND if "waypoint" in drafts["shop"].services[site] else {}
        drafts["shop"].service(site, "other", labels, selector={"app": "other"})
        _policy("shop", "other", "other", policy)(drafts, site)

    return add


def _shared_in_lab(drafts: dict[str, Draft], site: Site) -> None:
    drafts["lab"].service(site, "other", BY_RULE, selector={"app": "other"}, annotations=notes(min_ready="3"))


def _second_service(labels: dict[str, str]) -> Extra:
    port = {"name": "http", "port": 7000, "targetPort": 7000}
    return lambda drafts, site: drafts["shop"].service(site, "second", labels, ports=[port])


def _annotation(drafts: dict[str, Draft], site: Site) -> None:
    if service := drafts["shop"].services[site].get("app"):
        service["metadata"].setdefault("annotations", {})["example.com/owner"] = "shop"


def _node(drafts: dict[str, Draft], site: Site) -> None:
    labels = {"topology.kubernetes.io/region": site.region, "topology.kubernetes.io/zone": "d"}
    drafts["shop"].others[site].append(kube_object("Node", f"{site.name}-d", labels=labels))


def _way_to(*peers: str) -> list[Tree]:
    numbers = (NUMBERS[peer] for peer in peers)
    return [
        IN_CLUSTER,
        *(to_ranges(f"10.{n}.0.0/16", *(f"198.51.100.{n + m}/32" for m in (0, 10, 20))) for n in numbers),
    ]


EXTRAS: dict[str, Extra] = {
    # The rules of the Service's owner
    **{f"policy: {key}": _policy("shop", "app", "app", spec) for key, spec in _POLICIES.items()},
    **{f"new policy: {key}": _policy("shop", "new", "app", spec) for key, spec in _POLICIES.items()},
    **{
        f"rule: {key}": _object("shop", "DestinationRule", "app", {"host": "app", "trafficPolicy": traffic})
        for key, traffic in _TRAFFIC.items()
    },
    "route": _route("shop", "app", "app"),
    "new route": _route("shop", "new", "app", timeouts={"request": "5s"}),
    "alias": _object("shop", "ServiceExport", "app", {}),
    # Callers, and NetworkPolicies on their way
    "client": _pod("shop", "client"),
    "ingress": _ingress("shop", {"gateway.istio.io/managed": "istio.io-gateway-controller"}),
    **{
        f"egress policy: {app or 'all'} to {' '.join(peers) or 'no peer'}": _network_policy(
            "shop", app, egress=_way_to(*peers)
        )
        for app in ("", "client", "waypoint")
        for peers in ((), ("west",), ("north",), ("west", "north", "south"))
    },
    "ingress policy": _network_policy("shop", "app", ingress=[{"from": [{"podSelector": {}}]}]),
    "closed namespace": _network_policy(
        "shop", "", ingress=[{"from": IN_NAMESPACE["to"]}], egress=[IN_CLUSTER]
    ),
    # What no call uses
    "annotation": _annotation,
    "empty node": _node,
    "second Service: local": _second_service({}),
    "second Service: shared": _second_service(BY_RULE | GLOBAL),
    "unused subsets": _object("shop", "DestinationRule", "unused", {"host": "app", "subsets": SUBSETS}),
    "backup Pod": _pod("shop", "backup"),
    "backup Job": _pod("shop", "backup", {"job-name": "backup-1"}),
    **{
        f"backup policy: {key}": _network_policy("shop", "backup", egress=[_EGRESS[key]])
        for key in ("namespace", "cluster", "range")
    },
    **{f"Job in {team}": _pod(team, "nightly", {"job-name": "nightly-1"}) for team in ("shop", "lab")},
    **{
        f"policy for Jobs in {team}: {key}": _network_policy(team, "nightly", egress=[_EGRESS[key]])
        for team in ("shop", "lab")
        for key in ("namespace", "shop", "system")
    },
    **{f"neighbour: {key}": _neighbour(spec) for key, spec in _POLICIES.items()},
    **{
        f"dry run: {key}": _policy("shop", "trial", "app", spec, annotations={"istio.io/dry-run": "true"})
        for key, spec in _POLICIES.items()
    },
    # The other team
    "lab's old route": _route("lab", "old", "try"),
    "lab's route": _route("lab", "new", "try"),
    "lab's route to the alias": _foreign_route_to(ALIAS, {"hosts": ["try"]}),
    "lab's route to a similar host": _foreign_route_to("app.shop.example.com", {"hosts": ["try"]}),
    "lab's route to a subset": _foreign_route_to(
        ORDINARY, {"hosts": ["*"], "gateways": ["none"]}, subset="v2"
    ),
    "lab's ingress": _ingress("lab", {}),  # it cannot call other networks
    "lab's shared Service": _shared_in_lab,
    "lab's Pod": _pod("lab", "other"),
    **{f"lab is closed: {way}": _network_policy("lab", "", **{way: []}) for way in ("ingress", "egress")},
    **{f"lab's policy: {key}": _policy("lab", "new", "try", spec) for key, spec in _POLICIES.items()},
    **{f"lab's rule: {key}": _foreign_rule(trafficPolicy=traffic) for key, traffic in _TRAFFIC.items()},
    "lab's subset: sticky": _foreign_rule(
        subsets=[{"name": "v1", "labels": {"app": "app"}, "trafficPolicy": _TRAFFIC["hash"]}]
    ),
    "lab's subset: network": _foreign_rule(
        subsets=[{"name": "far", "labels": {"topology.istio.io/network": "west"}}]
    ),
}


def kinds_of(family: str) -> list[str]:
    """Return the extras `family: …`."""
    return [key for key in EXTRAS if key.startswith(f"{family}:")]
