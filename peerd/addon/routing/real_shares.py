"""Predicts what proxies do with the endpoints and weights that rules.py gives istiod (`--mode=addon`).

Nothing here changes an endpoint. The status and `explain` show the result: each cluster's real share of the
calls of ambient Pods, and why a cluster gets none.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from msgspec.structs import replace

from peerd.addon.routing.assignment import LoadAssignment, NameFacts, PeerAssignment
from peerd.model.address import Locality
from peerd.model.dangers import Proxies
from peerd.model.federation import count_healthy
from peerd.model.printable import some
from peerd.model.record import shared
from peerd.model.routing import OWN_CLUSTER, USUAL, WHOLE, CallShare, ClusterShare, Reason
from peerd.routing.traffic_distribution import matching_levels

_STANDBY_PART = 0.01  # a peer that stands by with a tiny weight gets less than this


def with_real_shares(name: NameFacts, peers: list[PeerAssignment]) -> LoadAssignment:
    """Return the finished assignment: the *peers*, each cluster's fraction of calls, and its `CallShare`."""
    fractions = {} if name.override_shares else _call_fractions(name, peers)
    call_shares = name.override_shares or tuple(_effective_shares(name, peers, fractions))
    call_shares, cut_off = _mark_unsynced_mirrors(name, peers, call_shares), ""
    if lost := sorted(_lost_ports(name, peers, fractions)):
        cut_off = (
            f"calls to port {some([str(to) for to in lost])} fail until a cluster that gets calls serves it"
        )
    return LoadAssignment(name, tuple(peers), fractions, call_shares, cut_off=cut_off)


def _lost_ports(
    name: NameFacts, peers: list[PeerAssignment], fractions: Mapping[str, float]
) -> frozenset[int]:
    """Return the ports that only peers without calls serve. Beside our Pods, only a danger is to blame."""
    called = [to.envoy_ports for to in peers if to.cluster in fractions]
    if name.serves_locally:
        is_affected = any(to.call_share.keeping_out for to in peers)
    else:
        called += (to.envoy_ports for to in peers if to.call_share.left_by)
        is_affected = bool(called)
    return name.needed_ports.difference(*called) if is_affected else frozenset()


def with_fractions(
    assignment: LoadAssignment, fractions: dict[str, float], known: set[str], *, has_numbers: bool
) -> LoadAssignment:
    """Return an *assignment* whose `call_shares` show these *fractions*, in place of those of its weights.

    Proxies have endpoints of the *known* clusters, but may prefer nearer ones.
    """
    call_shares = []
    for cluster, link in (
        (assignment.name.cluster, OWN_CLUSTER),
        *((to.cluster, to.link) for to in assignment.peers),
    ):
        call_share = assignment.call_share(link)
        if cluster in fractions:
            reason = (
                Reason.SERVING
                if call_share.reason in {Reason.FARTHER, Reason.SMALL_SHARE}
                else call_share.reason
            )
            call_share = replace(
                call_share,
                reason=reason,
                share=call_share.share or WHOLE,
                part=fractions[cluster] if has_numbers else None,
            )
        elif cluster in assignment.fractions and cluster in known and call_share.reason is Reason.SERVING:
            call_share = CallShare(Reason.FARTHER, call_share.share)
        elif cluster in assignment.fractions:
            # This cluster only stands by, because it has lost no Pods.
            call_share = replace(call_share, part=0) if link else CallShare(Reason.STANDBY, part=0)
        call_shares += [ClusterShare(cluster, link, call_share)] if call_share != USUAL else []
    return replace(assignment, fractions=fractions, call_shares=tuple(call_shares))


def _is_out_of_scope(name: NameFacts, peer: PeerAssignment) -> bool:
    """Return whether callers lack a peer because istiod has no `serviceScopeConfigs`.

    Mirrored endpoints count only for a global Service. The WorkloadEntries of a global name need none.
    """
    return name.lacks_scope_rule and (name.is_ordinary or not (name.has_waypoint or peer.is_direct))


def _effective_weight(name: NameFacts, peer: PeerAssignment) -> int:
    """Return a peer's weight in the proxy that chooses the endpoint: the local waypoint, or else a ztunnel.

    It is 0 if istiod does not give that proxy the peer, for example without the flags for multi-network.
    """
    if not name.istiod_has_flags or (name.has_waypoint and not peer.envoy.is_eligible):
        return 0
    if _is_out_of_scope(name, peer):
        return 0
    if name.has_waypoint and (peer.envoys_lack_family or peer.envoy.is_for_errors):
        return 0
    if name.has_waypoint:
        return peer.envoy.entry.weight if peer.envoy.entry and not peer.hop.balances else peer.weight
    if name.is_mixed and not (
        name.local_weights.replaces_pods if peer.is_direct else _has_synthetic_waypoint(name)
    ):
        return 0
    return peer.ztunnel_weight if peer.is_mirrored or peer.is_direct else 0


def _has_synthetic_waypoint(name: NameFacts) -> bool:
    """Return whether ztunnels can call both the local Pods of a mixed name and peers behind gateways."""
    return name.in_local_mirror and name.istiod_has_local_mirror


def weights_for_caller(name: NameFacts, peers: Sequence[PeerAssignment], caller: Locality) -> dict[str, int]:
    """Return the weight of each cluster that gets calls from a caller in this locality.

    With a traffic distribution, proxies use only the nearest endpoints, so the other clusters are left out.
    """
    if _stays_in_cluster(name):
        return {name.cluster: 1} if name.serves_locally else {}
    endpoints = [
        (matching_levels(pods.locality, caller), name.cluster, pods.healthy) for pods in name.local_endpoints
    ]
    for peer in peers:
        weight = 0 if peer.facts.sync_gap is Reason.NOT_TAKEN else _effective_weight(name, peer)
        if weight and peer.is_direct:
            endpoints += [
                (matching_levels(locality, caller), peer.cluster, n)
                for locality, n in peer.locality_weights.items()
            ]
        elif weight:
            endpoints.append((0, peer.cluster, weight))
    if name.is_mixed and not name.has_waypoint and any(not level for level, _, _ in endpoints):
        direct = {peer.cluster for peer in peers if peer.is_direct}  # no synthetic waypoint leads there
        endpoints = [endpoint for endpoint in endpoints if endpoint[1] not in direct]
    weights: dict[str, int] = defaultdict(int)
    nearest = min(name.preference.levels, max(endpoints)[0]) if endpoints else 0
    for level, cluster, weight in endpoints:
        if level >= nearest:
            weights[cluster] += weight
    if name.cluster in weights:  # the nearest of our Pods have only their part of the weight of all
        part = weights[name.cluster] * name.local_weight / count_healthy(name.local_endpoints)
        weights[name.cluster] = max(1, round(part))
    return weights


def _call_fractions(name: NameFacts, peers: list[PeerAssignment]) -> dict[str, float]:
    """Return each cluster's fraction of the calls, if the callers in each locality make equally many."""
    fractions, callers = defaultdict[str, float](float), name.preference.callers
    for weights in (weights_for_caller(name, peers, caller) for caller in callers):
        total = sum(weights.values()) * len(callers)
        for cluster, weight in weights.items():
            fractions[cluster] += weight / total
    waiting = {peer.cluster for peer in peers if peer.has_lower_priority or not peer.call_share.is_called}
    return {
        to: fraction for to, fraction in fractions.items() if fraction >= _STANDBY_PART or to not in waiting
    }


def _stays_in_cluster(name: NameFacts) -> bool:
    """Return whether no call of the hostname goes to a peer, whatever the weights are.

    That is so with `internalTrafficPolicy: Local`, and for a global name that local Pods serve, unless it is
    mixed. Without a waypoint, ztunnels then also need the way through our own gateway, or our Pods' entries.
    """
    mixes = name.is_mixed and (
        name.has_waypoint or _has_synthetic_waypoint(name) or name.local_weights.replaces_pods
    )
    return name.preference.stays_on_node or (name.serves_locally and not name.is_ordinary and not mixes)


def _effective_shares(
    name: NameFacts, peers: list[PeerAssignment], fractions: Mapping[str, float]
) -> Iterator[ClusterShare]:
    """Yield the share of each cluster, corrected by the *fractions* of calls that it really gets."""
    own = (
        name.plan.call_shares[OWN_CLUSTER].call_share
        if name.plan and OWN_CLUSTER in name.plan.call_shares
        else USUAL
    )
    if name.serves_locally:
        fraction = fractions.get(name.cluster)
        yield ClusterShare(
            name.cluster,
            OWN_CLUSTER,
            _with_fraction(own, fraction) if fraction else CallShare(Reason.FARTHER),
        )
    for peer in peers:
        call_share = peer.call_share
        if peer.cluster in fractions:
            call_share = _with_fraction(call_share, fractions[peer.cluster])
        elif call_share.is_called:
            call_share = _share_without_calls(name, peer)
            if _is_out_of_scope(name, peer) and not _stays_in_cluster(name):
                call_share = CallShare(Reason.NO_SCOPE_RULE, 0, last=not fractions)
        yield ClusterShare(peer.cluster, peer.link, call_share)


def _with_fraction(call_share: CallShare, fraction: float) -> CallShare:
    """Return the share with its real *fraction* of the calls, if steering or a partial drain sets one.

    Other shares stay without a number, because it would change the status with each Pod.
    """
    if call_share.part is None and (call_share.reason is not Reason.DRAINED or call_share.last):
        return call_share
    return replace(call_share, share=call_share.share or WHOLE, part=fraction)


def _share_without_calls(name: NameFacts, peer: PeerAssignment) -> CallShare:
    """Return a share that says why a peer gets no calls, although `shares` gives it some."""
    if name.preference.stays_on_node and not name.serves_locally:
        return CallShare(Reason.LEFT_OUT, 0)
    if name.istiod_has_flags and (peer.has_lower_priority or _stays_in_cluster(name)):
        return CallShare(Reason.FARTHER, peer.call_share.share)
    if peer.call_share.left_by & Proxies.ZTUNNELS:
        return CallShare(Reason.STANDBY, 0, dangers=peer.call_share.dangers, left_by=peer.call_share.left_by)
    if _effective_weight(name, peer):
        is_taken = peer.facts.sync_gap is not Reason.NOT_TAKEN  # otherwise the next rule gives the reason
        return CallShare(Reason.FARTHER, peer.call_share.share) if is_taken else peer.call_share
    is_rounded_away = peer.has_room and peer.pods and not peer.weight and name.local_endpoints
    if is_rounded_away and peer.call_share.reason is Reason.DRAINED:
        return CallShare(Reason.DRAINED, 0, part=0)
    # If proxies prefer near endpoints, no weight would help a peer behind a gateway.
    reason = Reason.FARTHER if name.preference.levels and not peer.is_direct else Reason.SMALL_SHARE
    return CallShare(reason if is_rounded_away and peer.call_share.part else Reason.LEFT_OUT, 0)


def _mark_unsynced_mirrors(
    name: NameFacts, peers: list[PeerAssignment], call_shares: Sequence[ClusterShare]
) -> tuple[ClusterShare, ...]:
    """Mark the shares of peers whose mirror istiod does not use, and return all shares that are unusual.

    A peer gets calls only from proxies whose istiod has synced its mirror.
    """
    gaps = {peer.link: peer.facts.sync_gap for peer in peers}
    noted = []
    for to in call_shares:
        call_share, gap = to.call_share, gaps.get(to.peer)
        if gap is Reason.NOT_TAKEN and call_share.is_called:
            is_last = all(gaps.get(other.peer) is gap for other in call_shares if other.call_share.is_called)
            call_share = CallShare(gap, 0, last=is_last)
        elif gap is not None and call_share.is_called and not call_share.last:
            call_share = replace(call_share, reason=gap)
        if (
            name.override_shares
            or call_share.reason is not Reason.SERVING
            or call_share.part is not None
            or call_share.dangers
        ):
            noted.append(shared(replace(to, call_share=call_share)))
    return tuple(noted)
