"""Finds the egress NetworkPolicies that keep Pods from a Service here, but not from a peer's gateway.

A rule for the internet also allows a public gateway, and so every Service behind it. Only the policies of the
Service's own namespace count: istiod gives all ztunnels the same endpoints, so any tenant could close them.
"""

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.inputs import Inputs
from peerd.derive.labels import contains
from peerd.derive.local.services import ServiceInfo
from peerd.derive.network.ends import Ends
from peerd.derive.network.naming_policies import labels_of
from peerd.derive.network.rules import Direction, End, is_peer, is_port, restricts
from peerd.model.kube.networking import NetworkPolicy, NetworkPolicyPeer


class InternetRules:
    """A policy stands for its Pods, whether they run or not, so a Job's start closes nothing."""

    def __init__(self, engine: Engine, inputs: Inputs, ends: Ends) -> None:
        self._ends = ends
        self._policies = engine.index("egress policies for the internet", inputs.network_policies, _home)

    def kept_out(self, ctx: Context, info: ServiceInfo) -> tuple[End, ...]:
        """Return the neighbours of a Service that may reach the internet, but none of its Pods."""
        ends, namespace = self._ends, info.object.namespace
        if info.service.has_waypoint or not (policies := ctx.find(self._policies, namespace)):
            return ()  # the callers of a waypoint dial no peer
        # Equal Pods have no addresses. Those of our gateway show whether the rule leaves out this cluster.
        ranges = tuple(each for gateway, _ in ends.gateways(ctx) for each in gateway.ranges)
        servers = [replace(ends.of_group(ctx, to), ranges=ranges) for to in ends.of_service(ctx, info.key)]
        callers = {
            ends.of_pods(ctx, namespace, "*", labels)
            for policy in policies
            for labels in labels_of(policy.spec.pod_selector)
            if not contains(dict(labels), info.selector)
        }
        return tuple(
            caller
            for caller in sorted(callers, key=lambda end: end.labels)
            if servers and all(ends.drops(ctx, caller, server) for server in servers)
        )

    def letting_out(self, ctx: Context, callers: Sequence[End], link: str) -> set[str]:
        """Return the policies that let some *callers* reach a peer's gateway, although no rule means it."""
        peer, found = ctx.get(self._ends.peers, link) if callers else None, set[str]()
        for gateway, port in peer.gateways if peer else ():
            for caller in callers:
                rules = list(_allowing(self._ends.policies_of(ctx, caller), gateway, port))
                if all(is_by_accident for _, is_by_accident in rules):
                    found.update(name for name, _ in rules)
        return found


def _allowing(policies: Sequence[NetworkPolicy], gateway: End, port: int) -> Iterator[tuple[str, bool]]:
    """Yield the policy of each rule that surely allows a gateway, and whether it is one for the internet."""
    for policy in policies:
        for rule in policy.spec.egress if restricts(policy, Direction.EGRESS) else ():
            if not rule.ports or any(is_port(entry, port, gateway) for entry in rule.ports):
                peers = [to for to in rule.peers for at in gateway.ranges if is_peer(to, "", gateway, at)]
                if peers or not rule.peers:
                    yield str(policy.key), bool(peers) and not rule.ports and all(map(_is_internet, peers))


def _is_internet(peer: NetworkPolicyPeer) -> bool:
    return peer.ip_block is not None and peer.ip_block.cidr.endswith("/0") and bool(peer.ip_block.excepted)


def _home(_key: str, policy: NetworkPolicy) -> list[str]:
    peers = (peer for rule in policy.spec.egress if not rule.ports for peer in rule.peers)
    is_one = restricts(policy, Direction.EGRESS) and any(map(_is_internet, peers))
    return [policy.metadata.namespace] if is_one else []
