"""What the policies of one cluster let pass, by the manuals of Kubernetes and Istio. It reads manifests."""

from functools import cache
from ipaddress import ip_address, ip_network
from typing import Any, NamedTuple

from tests.support.builders.kube_objects import SYSTEM

Tree = dict[str, Any]
_HBONE = 15008


class End(NamedTuple):
    """One end of a connection: a Pod, or without a *cluster* only an address."""

    address: str
    cluster: str = ""
    namespace: str = ""
    labels: dict[str, str] = {}
    account: str = ""


class Policies:
    """The policies among the *trees* of a *cluster*."""

    def __init__(self, cluster: str, trees: list[Tree]) -> None:
        self._cluster = cluster
        self._network = [tree for tree in trees if tree["kind"] == "NetworkPolicy"]
        self._authorization = [tree for tree in trees if tree["kind"] == "AuthorizationPolicy"]

    def lets_out(self, pod: End, to: End, port: int = _HBONE) -> bool:
        return self._connects(pod, "egress", "to", to, port)

    def lets_in(self, source: End, pod: End) -> bool:
        return self._connects(pod, "ingress", "from", source, _HBONE)

    def _connects(self, pod: End, direction: str, side: str, other: End, port: int) -> bool:
        policies = [
            tree["spec"][direction]
            for tree in self._network
            if tree["metadata"]["namespace"] == pod.namespace and direction in tree["spec"]
            if _selects(tree["spec"]["podSelector"], pod.labels)
        ]
        return not policies or any(
            ("ports" not in rule or {"port": port, "protocol": "TCP"} in rule["ports"])
            and (side not in rule or any(self._is(peer, other, pod.namespace) for peer in rule[side]))
            for rules in policies
            for rule in rules
        )

    def _is(self, peer: Tree, end: End, home: str) -> bool:
        """Selectors match only the Pods of their own cluster."""
        if block := peer.get("ipBlock"):
            return _within(end.address, block["cidr"]) and not any(
                _within(end.address, each) for each in block.get("except", ())
            )
        key = "kubernetes.io/metadata.name"
        return (
            end.cluster == self._cluster
            and _selects(peer.get("namespaceSelector", {"matchLabels": {key: home}}), {key: end.namespace})
            and _selects(peer.get("podSelector", {}), end.labels)
        )

    def refusal(self, caller: End, pod: End, port: int) -> str:
        """Return the action by which istiod's ztunnel refuses a connection to a *port* of the Pod, if any."""
        matches: dict[str, list[bool]] = {"ALLOW": [], "DENY": []}
        for tree in self._authorization:
            spec, namespace = tree["spec"], tree["metadata"]["namespace"]
            if namespace in {SYSTEM, pod.namespace} and _selects(spec.get("selector", {}), pod.labels):
                found = any(_matches(rule, caller, port) for rule in spec["rules"])
                matches[spec.get("action", "ALLOW")].append(found)
        if any(matches["DENY"]):
            return "DENY"
        return "ALLOW" if matches["ALLOW"] and not any(matches["ALLOW"]) else ""


def _matches(rule: Tree, caller: End, port: int) -> bool:
    tests = {
        "namespaces": lambda values: caller.namespace in values,
        "source.namespace": lambda values: caller.namespace in values,
        "notNamespaces": lambda values: caller.namespace not in values,
        "principals": lambda values: f"cluster.local/ns/{caller.namespace}/sa/{caller.account}" in values,
        "ipBlocks": lambda values: any(_within(caller.address, block) for block in values),
        "ports": lambda values: str(port) in values,
        "paths": lambda _values: False,  # istiod leaves an empty match of it, which no connection meets
    }
    conditions = [
        *(item for each in rule.get("from", ()) for item in each["source"].items()),
        *(item for each in rule.get("to", ()) for item in each["operation"].items()),
        *((each["key"], each["values"]) for each in rule.get("when", ())),
    ]
    return all(tests[field](values) for field, values in conditions)


def _selects(selector: Tree, labels: dict[str, str]) -> bool:
    return selector.get("matchLabels", {}).items() <= labels.items()


@cache
def _within(address: str, block: str) -> bool:
    return ip_address(address) in ip_network(block)
