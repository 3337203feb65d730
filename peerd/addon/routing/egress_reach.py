"""Finds the mixed names whose local Pods a set of egress policies lets its Pods call.

Nothing here reads a caller. Each entry of a rule's `to` is judged once, for all policies that have it, and
only against the namespaces that it selects. So the work does not grow with callers times names.
"""

from collections import Counter
from collections.abc import Iterable

import msgspec

from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import ServiceInfo
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.network.ends import Ends
from peerd.derive.network.rules import End, is_peer, is_port
from peerd.model.kube.meta import LabelSelector
from peerd.model.kube.networking import EgressRule, NetworkPolicy, NetworkPolicyPeer
from peerd.model.record import Record

_ANY_POD = End("any Pod")
_ALL = LabelSelector()


class Reach(Record, frozen=True):
    """What egress rules allow on the HBONE port. Hostnames are given as `<namespace>/<host>`."""

    gateways: frozenset[int] = frozenset()  # positions in `Ends.gateways`
    names: frozenset[str] | None = frozenset()  # those of which it allows all Pods; None: all Pods everywhere
    # The allowed Pods of other hostnames: the hostname, its number of groups of equal Pods, and one group.
    parts: frozenset[tuple[str, int, int]] = frozenset()


class EgressReach:
    """Judges egress policies. *services* has the local Service of each hostname that matters."""

    def __init__(self, engine: Engine, ends: Ends, services: Collection[str, ServiceInfo]) -> None:
        self._ends = ends
        servers = engine.derive("Pods of mixed names", services, self._pods)
        self._servers = engine.index("these Pods by namespace", servers, lambda _k, to: [to[1][0].namespace])
        namespaces = engine.distinct(
            "namespaces of mixed names", (services,), lambda to: [to.object.namespace]
        )
        self._namespaces = engine.index("all namespaces of mixed names", namespaces, lambda _k, _n: [ONLY])
        self._selected = engine.memo("mixed names that selectors allow", self._find_selected)

    def of(self, ctx: Context, policy: NetworkPolicy) -> Reach:
        """Return what one policy allows. What depends on the network plugin counts as allowed."""
        home, found = policy.metadata.namespace, []
        gateways = [gateway for gateway, _ in self._ends.gateways(ctx)]
        for rule in policy.spec.egress:
            reached = (at for at, to in enumerate(gateways) if _allows(rule, home, to))
            found.append(Reach(frozenset(reached)))
            if not _has_port(rule, _ANY_POD):
                continue
            if not rule.peers or any(_has_all_pods(peer, gateways) for peer in rule.peers):
                found.append(Reach(names=None))
                continue
            found += (
                ctx.ask(self._selected, (msgspec.json.encode(peer), "" if peer.namespace_selector else home))
                for peer in rule.peers
                if peer.ip_block is None
            )
        return combined(found)

    def _pods(self, ctx: Context, key: str, info: ServiceInfo) -> tuple[str, tuple[End, ...]]:
        """Return a hostname with its Pods. While it has none, its selector stands for them."""
        ends = self._ends
        pods = tuple(ends.of_group(ctx, group) for group in ends.of_service(ctx, info.key))
        return key, pods or (ends.of_pods(ctx, info.object.namespace, "", info.selector),)

    def _find_selected(self, ctx: Context, entry: tuple[bytes, str]) -> Reach:
        """Return what the selectors of one entry allow. It comes as JSON, with its policy's namespace."""
        peer, home = msgspec.json.decode(entry[0], type=NetworkPolicyPeer), entry[1]
        names, parts = set(), set[tuple[str, int, int]]()
        for namespace in [home] if home else ctx.find(self._namespaces, ONLY):
            anybody = msgspec.structs.replace(
                self._ends.of_pods(ctx, namespace, "", ()), has_more_labels=True
            )
            if is_peer(peer, home, anybody, "") is False:
                continue
            for name, pods in ctx.find(self._servers, namespace):
                allowed = [at for at, each in enumerate(pods) if is_peer(peer, home, each, "") is not False]
                if len(allowed) == len(pods):
                    names.add(name)
                else:
                    parts.update((name, len(pods), at) for at in allowed)
        return Reach(names=frozenset(names), parts=frozenset(parts))


def combined(reaches: Iterable[Reach]) -> Reach:
    """Return what several rules or policies allow together."""
    every = list(reaches)
    gateways = frozenset(at for each in every for at in each.gateways)
    if any(each.names is None for each in every):
        return Reach(gateways, None)
    parts = {part for each in every for part in each.parts}
    complete = (
        name for (name, groups), count in Counter(part[:2] for part in parts).items() if count == groups
    )
    names = frozenset(complete).union(*(each.names or () for each in every))
    return Reach(gateways, names, frozenset(part for part in parts if part[0] not in names))


def _has_port(rule: EgressRule, destination: End) -> bool:
    return not rule.ports or any(is_port(entry, HBONE_PORT, destination) for entry in rule.ports)


def _allows(rule: EgressRule, home: str, gateway: End) -> bool:
    return _has_port(rule, gateway) and (
        not rule.peers or any(_may_be(to, home, gateway) for to in rule.peers)
    )


def _may_be(peer: NetworkPolicyPeer, home: str, gateway: End) -> bool:
    return any(is_peer(peer, home, gateway, where) is not False for where in gateway.ranges or ("",))


def _has_all_pods(peer: NetworkPolicyPeer, gateways: list[End]) -> bool:
    """Return whether an entry of a rule's `to` selects all Pods of the cluster.

    The addresses of equal Pods are not known. An ipBlock usually holds all Pods of a cluster, or none.
    """
    if peer.ip_block is not None:
        return any(_may_be(peer, "", gateway) for gateway in gateways if gateway.ranges)
    return peer.namespace_selector == _ALL == (peer.pod_selector or _ALL)
