"""Chooses the clusters that get the calls of one name, and each cluster's share (decision D60).

`shares` knows no mode, proxy or collection. It follows docs/reference/where-calls-go.md in three steps:

1. Verdicts and health leave the clusters that may get calls. A name never loses its last open path.
2. Steering sorts these into priority groups, as in Envoy. All calls are offered to the first group.
3. A partial drain is a factor of a cluster's weight in its group.
"""

from collections import Counter, defaultdict
from collections.abc import Hashable, Iterable, Mapping, Sequence
from enum import IntEnum
from functools import lru_cache
from typing import NamedTuple

from msgspec.structs import replace

from peerd.model.dangers import Danger, Verdict
from peerd.model.record import Record
from peerd.model.routing import OWN_CLUSTER, USUAL, WHOLE, CallShare, Reason
from peerd.model.steering import Steering

NO_STEERING = Steering()


class Rank(IntEnum):
    """How likely a cluster is to answer. Lower is better."""

    HEALTHY = 0
    RECOVERING = 1  # it answers again, but not for long enough
    UNSTABLE = 2  # it loses packets, or has failed repeatedly
    DOUBTFUL = 3  # no probe judges it, or it can answer only some calls
    BLOCKED = 4  # by a NetworkPolicy, which this cluster may not enforce
    FAILING = 5


# A peer of these ranks loses its calls only if the healthier clusters have so many Pods for each of its own.
# So a recovering peer adds at most half to their load, and an unstable one at most triples it.
_PODS_TO_REPLACE = {Rank.RECOVERING: 2.0, Rank.UNSTABLE: 0.5}
BEST = Rank.HEALTHY, False


class Backend(NamedTuple):
    """A cluster that offers a name. Without Pods, it takes no calls from others, but may keep endpoints."""

    link: str  # the key of the istio-remote Gateway, or OWN_CLUSTER
    cluster: str = ""
    pods: int = 0  # the ready ones with the main port
    rank: Rank = Rank.HEALTHY
    keeps: int = WHOLE  # what a drain leaves it
    verdict: Verdict = Verdict.OPEN
    reason: Reason = Reason.SERVING  # why it is closed, drained or not healthy
    probes_may_be_blocked: bool = False  # no peer answers, so only our own Pods replace this one
    is_far: bool = False  # the proxies prefer our network, and it is on another one
    distance: int = 0  # steering takes nearer clusters first
    place: Hashable = (False, 0)  # the proxies divide no caller's calls between clusters of different places
    pods_on_port: int = 0  # set if the called port has another number of Pods than the main one
    dangers: tuple[Danger, ...] = ()  # proxy_shares.py adds their verdicts; here they only explain a share

    @property
    def simply_serves(self) -> bool:
        """Whether it gets its usual calls beside any other clusters, unless steering says otherwise."""
        has_doubts = self.rank or self.verdict or self.dangers
        return self.reason is Reason.SERVING and self.keeps == WHOLE and not has_doubts

    @property
    def priority(self) -> tuple[Rank, bool]:
        """Lower is better. A fully drained cluster comes after all that answer, or else last of all."""
        if self.keeps:
            return self.rank, False
        return Rank.UNSTABLE if self.rank <= Rank.UNSTABLE else Rank.FAILING, True


class Shares(Record, frozen=True):
    """Where the calls of one name go. All clusters are named by their link."""

    call_shares: dict[str, CallShare]  # of each backend
    parts: dict[str, float]  # from 0 to 1, of those with Pods that verdicts and health leave
    is_steered: bool = False
    # It is not enough to leave clusters out. The endpoints need weights, and no preference may come first.
    weighted: bool = False
    next_in_line: frozenset[str] = frozenset()  # by steering, if the called clusters fail


def shares(backends: Sequence[Backend], steering: Steering = NO_STEERING) -> Shares:
    """Return each cluster's share of the calls of one name, and the reason."""
    call_shares = _by_health(backends, steering)
    in_place = [to for to in backends if call_shares[to.link].share]
    usable = [to for to in in_place if to.pods]
    groups = _priority_groups(usable, steering)
    called, short = _divide(groups, steering)
    parts = {to.link: called.get(to.link, 0.0) for to in usable}
    if not (usable and (steering.weights or steering.failover or short)):
        return Shares(call_shares | _after_drains(in_place, call_shares), parts)

    waiting = [to for to in usable if to.link not in called]
    # Our Pods cannot leave the name, because ztunnel looks up their named ports there when a peer calls.
    staying = {to.link for to in waiting if to.link == OWN_CLUSTER}
    is_one_pool = not groups[0].weights and len(called) == len(groups[0].members)
    weighted = bool(staying) or not (is_one_pool or len(called) == 1)
    if not weighted and len(called) > 1:
        call_shares |= _after_drains(groups[0].members, call_shares)
        parts |= _by_weight([(to, to.pods) for to in groups[0].members])
    if not (weighted or groups[0].members[0].is_far):
        # Callers prefer our network, so the next clusters can already be endpoints without getting calls.
        staying = _first_called([to for to in waiting if to.is_far], steering)
    for to in usable:
        call_share, is_called = call_shares[to.link], to.link in called
        reason = Reason.NO_WEIGHT if groups[0].weights else Reason.STANDBY
        if call_share.reason is not Reason.SERVING:
            reason = call_share.reason  # a fault or drain says more
        elif is_called:
            reason = Reason.FEW_READY if to.link in short else Reason.SERVING
        call_shares[to.link] = replace(
            call_share,
            reason=reason,
            share=call_share.share if is_called or to.link in staying else 0,
            part=None if is_called and not weighted and len(called) > 1 else parts[to.link],
            dangers=call_share.dangers if is_called else (),
        )
    next_in_line = frozenset(_first_called(waiting, steering))
    return Shares(call_shares, parts, is_steered=True, weighted=weighted, next_in_line=next_in_line)


cached_shares = lru_cache(maxsize=1 << 10)(shares)
"""The same for a short tuple of backends. Thousands of Services often have equal ones."""


def is_needed(rank: Rank, pods: int, healthier: int, min_ready: int) -> bool:
    """Return whether the *pods* of a *rank* get calls, because the *healthier* Pods could fail under them."""
    return rank in _PODS_TO_REPLACE and healthier < max(_PODS_TO_REPLACE[rank] * pods, min_ready)


def _by_verdict(backends: Sequence[Backend], steering: Steering, *, serves_here: bool) -> set[str]:
    """Return the links of the peers that are closed or stand by.

    Avoided peers leave together, if clusters that are as near, as healthy and undrained have as many Pods.
    Our own Pods never leave. If they have that verdict, they only replace nobody.
    """
    if not any(to.verdict for to in backends):
        return set()
    named = {*steering.failover, *(cluster for cluster, weight in steering.weights if weight)}
    left_out, avoided, spare = set(), [], defaultdict[Hashable, Counter[tuple[Rank, bool]]](Counter)
    for to in backends:
        verdict = Verdict.OPEN if to.verdict <= Verdict.STANDBY and to.cluster in named else to.verdict
        if verdict is Verdict.CLOSED or (serves_here and verdict >= Verdict.STANDBY):
            left_out.add(to.link)
        elif verdict is Verdict.AVOIDED and to.link != OWN_CLUSTER:
            avoided.append(to)
            spare[to.place][to.priority] -= to.pods
        elif to.verdict is not Verdict.AVOIDED and to.keeps == WHOLE:
            spare[to.place][to.priority] += to.pods
    return left_out | {
        to.link
        for to in avoided
        if sum(pods for priority, pods in spare[to.place].items() if priority <= to.priority) >= 0
    }


def _by_health(backends: Sequence[Backend], steering: Steering) -> dict[str, CallShare]:
    """Step 1: return each cluster's `CallShare`, with the share 0 if it must get no calls."""
    serves_here = any(to.pods for to in backends if to.link == OWN_CLUSTER)
    left_out, pods = _by_verdict(backends, steering, serves_here=serves_here), Counter[tuple[Rank, bool]]()
    for to in backends:
        pods[to.priority] += 0 if to.link in left_out else to.pods

    @lru_cache
    def healthier(priority: tuple[Rank, bool]) -> int:
        return sum(count for other, count in pods.items() if other < priority)

    def call_share(to: Backend) -> CallShare:
        has_offer, priority = to.reason is not Reason.NO_ENDPOINTS, to.priority
        if to.verdict is Verdict.CLOSED:
            return CallShare(to.reason, 0, last=has_offer and not pods.total())
        reason, others = to.reason, healthier(priority)
        if others and (serves_here or not to.probes_may_be_blocked):
            if not (to.keeps and is_needed(to.rank, pods[priority], others, steering.min_ready)):
                return CallShare(reason, 0)
            priority = BEST
            if reason is Reason.RECOVERING:
                reason = Reason.SERVING if to.keeps == WHOLE else Reason.DRAINED
        if not has_offer:
            return CallShare(reason, 0 if to.link in left_out else WHOLE)
        if to.link in left_out:
            return CallShare(Reason.STANDBY, 0, dangers=to.dangers)
        return CallShare(reason, last=priority != BEST, dangers=to.dangers)

    return {to.link: USUAL if to.simply_serves else call_share(to) for to in backends}


class _Group(NamedTuple):
    """Clusters of one priority, which share the calls that the groups before them do not take."""

    members: list[Backend]
    weights: Mapping[str, int] = {}  # by cluster; empty: the members count as one, and share by their size


def _priority_groups(backends: Iterable[Backend], steering: Steering) -> list[_Group]:
    """Step 2: weighted clusters come first, then this one and the `failover` list, then all by distance."""
    weights = {cluster: weight for cluster, weight in steering.weights if weight}
    order = {cluster: position for position, cluster in reversed(list(enumerate(steering.failover)))}

    def priority(to: Backend) -> tuple[int, ...]:
        if to.cluster in weights:
            return (0,)
        if to.link == OWN_CLUSTER and (steering.weights or order):
            return (1,)
        return (2, order[to.cluster]) if to.cluster in order else (3, to.is_far, to.distance)

    groups = defaultdict(list)
    for to in backends:
        groups[priority(to)].append(to)
    return [_Group(groups[key], weights if key == (0,) else {}) for key in sorted(groups)]


def _first_called(backends: Iterable[Backend], steering: Steering) -> set[str]:
    return set(_divide(_priority_groups(backends, steering), steering)[0])


def _divide(groups: Iterable[_Group], steering: Steering) -> tuple[dict[str, float], set[str]]:
    """Return the part of each cluster that gets calls, and the clusters that lack `min-ready`.

    Such a cluster keeps only some of its calls. The rest goes to the others of its group, or to the next
    group. With steering, a drained cluster passes calls to the next group too, if no other member takes them.
    """
    parts: dict[str, float] = {}
    short = set()
    for members, weights in groups:
        sizes = [(to, weights.get(to.cluster, to.pods)) for to in members]
        offered, total, able = 1 - sum(parts.values()), sum(size for _, size in sizes), []
        for to, size in sizes:
            if (ready := to.pods if weights else total) < steering.min_ready:
                parts[to.link] = offered * size / total * ready / steering.min_ready * _kept(to)
                short.add(to.link)
            else:
                able.append((to, size))
        left = 1 - sum(parts.values())
        is_steered = steering.weights or steering.failover or short
        if len(able) == 1 and (kept := _kept(able[0][0])) < 1 and is_steered:
            parts[able[0][0].link] = left * kept
        elif able:
            return parts | {link: left * part for link, part in _by_weight(able).items()}, short
    taken = sum(parts.values())  # no cluster is left for the rest, so all get more than they should
    return {link: part / taken for link, part in parts.items()}, short


def _kept(to: Backend) -> float:
    """Return what a drain leaves. A fully drained cluster that gets calls is the last, and keeps them."""
    return (to.keeps or WHOLE) / WHOLE


def _factor(to: Backend, size: int, total: int) -> float:
    """Step 3: return the factor of a cluster's weight, which is *size* of the *total* before any drain.

    With the share s before the drain, and the fraction k that it keeps, the factor is k(1-s)/(1-ks). A single
    drained cluster then gets ks. No factor depends on another drain, so none takes more than its percentage.
    """
    kept = _kept(to)
    return kept * (total - size) / (total - kept * size) if size < total else kept


def _by_weight(sizes: Sequence[tuple[Backend, int]]) -> dict[str, float]:
    total = sum(size for _, size in sizes)
    weights = {to.link: size if to.keeps == WHOLE else size * _factor(to, size, total) for to, size in sizes}
    whole = sum(weights.values())
    return {link: weight / whole for link, weight in weights.items()}


def _after_drains(backends: Sequence[Backend], call_shares: Mapping[str, CallShare]) -> dict[str, CallShare]:
    """Return the shares of the partly drained clusters, for proxies that choose among these *backends*."""
    totals = Counter[Hashable]()
    for to in backends:
        totals[to.place] += to.pods_on_port or to.pods
    return {
        to.link: replace(call_shares[to.link], share=max(1, round(WHOLE * factor)))
        for to in backends
        if 0 < to.keeps < WHOLE and (factor := _factor(to, to.pods_on_port or to.pods, totals[to.place]))
    }
