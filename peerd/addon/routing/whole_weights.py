"""The step of `assign_load` (rules.py) that turns each peer's share of the calls into a whole weight."""

from collections.abc import Sequence

from peerd.addon.routing.assignment import NameFacts, PeerAssignment
from peerd.addon.routing.pod_counts import (
    counts_with_local_pods,
    counts_without_local_pods,
    max_mirrored_pods,
)
from peerd.limits import MIRROR_WEIGHT
from peerd.model.address import Workload
from peerd.model.mirror import weight_divisor
from peerd.model.routing import WHOLE
from peerd.routing.traffic_distribution import localities_of
from peerd.routing.weights import ALL_PEERS

_MOST_IDENTITIES = 4  # a peer that has more gets over 1 % of the calls of ztunnels


def whole_weights(name: NameFacts, peers: list[PeerAssignment], local: int) -> dict[str, int]:
    """Return the weight of each peer that may get calls, by link, if the local Pods together weigh *local*.

    A mirror cannot express a fraction, because istiod gives each of its addresses the weight 1.
    """
    plan = name.plan
    called = [peer for peer in peers if peer.pods and not peer.has_lower_priority]
    exact = {peer.link: peer.call_share.weight(name.scale * total_weight(peer.pods)) for peer in called}
    wanted: dict[str, float] = dict(exact)
    if plan is not None and plan.weighted:
        whole = plan.whole_weight(local) or MIRROR_WEIGHT.value
        wanted = {peer.link: whole * (peer.call_share.part or 0) for peer in called}
        wanted |= {peer.link: exact[peer.link] for peer in called if peer.facts.lacks_main_port}
        in_entries = ALL_PEERS // (weight_divisor(ALL_PEERS) if name.may_spread else 1)
        exact = {peer.link: round(in_entries * (peer.call_share.part or 0)) for peer in called}
    elif local:
        wanted = {peer.link: _after_draining(name, peer) for peer in called}
    mirrored = [peer for peer in called if (peer.is_mirrored or name.is_mixed) and wanted[peer.link]]
    wanted = {peer.link: wanted[peer.link] for peer in mirrored}
    # ztunnels count each identity behind a gateway as one Pod.
    least = {to.link: to.min_pods for to in mirrored if not (to.is_direct or name.has_waypoint)}
    is_steered = plan is not None and plan.weighted
    if not local:
        finer = min(_MOST_IDENTITIES, max(least.values(), default=1)) if is_steered else 1
        return exact | counts_without_local_pods(wanted, _minimum_weights(name, peers, mirrored), finer)
    most = max_mirrored_pods(local) + sum(len(peer.pods) for peer in called if peer.is_direct)
    may_leave = {
        to.link for to in mirrored if is_steered or (to.call_share.share < WHOLE and not _must_stay(name, to))
    }
    return exact | counts_with_local_pods(
        wanted, local, most, {link: least.get(link, 1) for link in may_leave}
    )


def _after_draining(name: NameFacts, peer: PeerAssignment) -> float:
    """Return a peer's weight beside local Pods. A partial drain can leave it less than one Pod."""
    if peer.call_share.share == WHOLE:
        return total_weight(peer.pods)
    weight = total_weight(peer.pods) * peer.call_share.share / WHOLE
    return max(1, weight) if _must_stay(name, peer) else weight


def _must_stay(name: NameFacts, peer: PeerAssignment) -> bool:
    """Return whether a partial drain must leave the peer an endpoint.

    istiod can then fail over to a standby by itself, and a route to its cluster or region still works.
    """
    if name.preference.levels and not peer.is_direct:
        return True
    origin, localities = peer.facts.imported.origin, localities_of(peer.facts.imported)
    areas = (area for rule in name.attached_rules for area in rule.areas)
    return any(area.has(place, origin.cluster, origin.network) for area in areas for place in localities)


def _minimum_weights(
    name: NameFacts, peers: list[PeerAssignment], mirrored: list[PeerAssignment]
) -> dict[str, int]:
    """Return the smallest weight that each mirrored peer may get, by link.

    A peer needs one Pod for each identity. It keeps its real size if Pods with sidecars or our replaced Pods
    compete with it, if a rule must find each of its localities, or if subsets or a reconnect split its
    weight.
    """
    has_sidecars = any(peer.envoy.sidecar_pods for peer in peers)

    def size_to_keep(peer: PeerAssignment) -> int:
        """Return the number of Pods below which the peer must not shrink, or 0 if it may."""
        return (
            min(peer.call_share.weight(name.scale * total_weight(peer.pods)), max_mirrored_pods(0))
            if has_sidecars
            or name.has_replaced_pods
            or name.has_named_subsets
            or splitting_rule(name, peer)
            or (name.is_ordinary and peer.facts.imported.service.is_reconnecting)
            else 0
        )

    return {peer.link: max(peer.min_pods, size_to_keep(peer)) for peer in mirrored}


def splitting_rule(name: NameFacts, peer: PeerAssignment) -> str:
    """Return the name of a rule that selects only some of the localities behind a peer's gateway, or ""."""
    if peer.is_direct or not name.selected_localities:
        return ""
    where, localities = (peer.cluster, peer.facts.imported.origin.network), localities_of(peer.facts.imported)
    rules = (
        rule
        for rule, to in name.selected_localities
        if len({to.has(locality, *where) for locality in localities}) > 1
    )
    return next(rules, "")


def total_weight(workloads: Sequence[Workload]) -> int:
    """Return the sum of the weights of *workloads*."""
    return sum(workload.weight for workload in workloads)
