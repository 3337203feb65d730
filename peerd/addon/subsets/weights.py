"""Makes the clusters' shares hold within each routed subset, however many Pods of it each cluster runs.

istiod gives an endpoint one weight for all its subsets and the whole Service. So this is possible only while
all the owner's routes name a subset. Otherwise a peer's weight stays divided by Pods, as its versions expect.
"""

from collections.abc import Mapping, Sequence
from itertools import accumulate, pairwise

from msgspec.structs import replace

from peerd.addon.routing.assignment import NameFacts, PeerAssignment
from peerd.addon.subsets.records import Member, PeerMembers
from peerd.derive.exports.label_subsets import LabelSubset
from peerd.model.federation import count_healthy

_FINE_ENOUGH = 100  # the weight of all peers in one subset, from which rounding does not matter


def envoy_weight(name: NameFacts, peer: PeerAssignment) -> int:
    """Return the weight that Envoys would give a peer without subsets, and without the hop."""
    if name.is_ordinary or peer.is_direct:
        return peer.envoy.weight
    if peer.envoy.entry is None or not peer.envoy.entry.is_selected:
        return 0
    return peer.envoy.weight if peer.hop.balances else peer.envoy.entry.weight


def can_be_heavy(name: NameFacts, peer: PeerAssignment) -> bool:
    """Return whether a peer's endpoint can weigh more than 1. On our network, that needs an entry."""
    if not (peer.is_direct and name.is_ordinary):
        return True
    ports = name.target.service.ports if name.target and not name.target.is_headless else ()
    return bool(ports) and all(port.name for port in ports) and not peer.status.subset_rule


def with_shares(
    name: NameFacts, peers: Sequence[PeerMembers], local: Mapping[LabelSubset, int]
) -> list[PeerMembers]:
    """Return the *peers* with their final weights. *local* has the number of our Pods in each subset."""
    peers = [_for_errors(to) if _awaits_errors(name, to.peer) else to for to in peers]
    used, ready = name.requests.subsets, count_healthy(name.local_endpoints)
    if not (name.plan and name.plan.weighted and used) or "" in used or (ready and not local):
        return peers
    named = {policy.subset for policy in name.requests.policies}
    # Where subsets overlap, one that gets requests decides first, and a narrow one before a wide one.
    subsets = sorted(
        (to for to in name.subsets if to.name in named), key=lambda to: (to.name not in used, -len(to.labels))
    )
    called = [to for to in peers if to.peer.call_share.part and envoy_weight(name, to.peer)]
    called = [to for to in called if not to.peer.envoy.is_for_errors]
    total, parts = sum(envoy_weight(name, to.peer) for to in called), {}
    for subset in subsets:
        if ready and local.get(subset):
            parts[subset] = local[subset] / ready
        elif sum(bool(_usable(to, subset)) for to in called) > 1:
            parts[subset] = min(1, max(1 / len(subsets), _FINE_ENOUGH / total))
    changed = {to.peer.link: _divide(name, to, parts, local) for to in called if can_be_heavy(name, to.peer)}
    return [changed.get(to.peer.link, to) for to in peers]


def _awaits_errors(name: NameFacts, peer: PeerAssignment) -> bool:
    """Return whether Envoys have a standby for outlier detection, also by the entry of a global name."""
    has_entry = peer.envoy.entry and name.plan and peer.link in name.plan.standbys
    return peer.envoy.is_for_errors or bool(has_entry and name.detects_outliers and envoy_weight(name, peer))


def _for_errors(peer: PeerMembers) -> PeerMembers:
    """Give each version of a standby the weight 1, so that outlier detection finds it in any subset."""
    members = tuple(to if to.obstacle or to.weight else replace(to, weight=1) for to in peer.members)
    return replace(peer, members=members)


def _divide(
    name: NameFacts, peer: PeerMembers, parts: Mapping[LabelSubset, float], local: Mapping[LabelSubset, int]
) -> PeerMembers:
    """Give the members of each subset its part of their peer's weight. The other members share the rest."""
    whole, weights = envoy_weight(name, peer.peer), dict[Member, int]()
    for subset, part in parts.items():
        members = _usable(peer, subset)
        wanted = max(int(whole * part + 0.5), 0 if local.get(subset) else 1)
        left = wanted - sum(weights.get(to, 0) for to in members)
        weights |= _by_pods(left, [to for to in members if to not in weights])
    if not weights:
        return peer
    others = [to for to in peer.members if to.weight and to not in weights]
    # These keep an endpoint, so that the first route to a new version need not wait for peerd.
    shared = _by_pods(whole - sum(weights.values()), others)
    weights |= {to: min(to.weight, max(1, weight)) for to, weight in shared.items()}
    for subset in name.subsets:
        members = [to for to in peer.of(subset) if to.weight]
        if members and not local.get(subset) and not any(weights[to] for to in members):
            weights[members[0]] = 1  # it may be the only endpoint
    rest = peer.rest if peer.peer.is_direct else max(0, whole - sum(weights.values()))
    return replace(
        peer, members=tuple(replace(to, weight=weights.get(to, 0)) for to in peer.members), rest=rest
    )


def _usable(peer: PeerMembers, subset: LabelSubset) -> list[Member]:
    return [to for to in peer.of(subset) if to.weight or not to.obstacle]


def _by_pods(weight: int, members: Sequence[Member]) -> dict[Member, int]:
    """Divide *weight* into whole numbers that add up to it."""
    pods = [max(1, to.pods) for to in members]
    each = max(0, weight) / max(1, sum(pods))
    sums = (round(each * count) for count in accumulate(pods, initial=0))
    return {to: after - before for to, (before, after) in zip(members, pairwise(sums), strict=True)}
