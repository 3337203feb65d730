"""Divides a service's calls among the healthy clusters, as its steering annotations say.

The annotations are `weights`, `failover` and `min-ready` (docs/reference/where-calls-go.md). Clusters form
priority groups, and all calls are offered to the first. A cluster that is drained or has too few Pods keeps
only some of the calls that it is offered. The rest goes to the others of its group, or else to the next
group.
"""

from collections.abc import Sequence
from itertools import groupby

import msgspec

from peerd.model.record import Record
from peerd.model.routing import OWN_CLUSTER, WHOLE, CallShare, ClusterRoute, Reason
from peerd.model.steering import Steering


class SteeringCandidate(Record, frozen=True):
    """A cluster that has ready endpoints for a hostname, and that no healthier cluster replaces."""

    cluster: str
    peer: str  # the key of the istio-remote Gateway, or OWN_CLUSTER
    ready: int
    ports: frozenset[int]  # those ports of the name that it serves
    near: bool = True  # false if the proxies themselves prefer our network, and this is another one
    distance: int = 0  # how much farther than our own Pods it is, by the traffic distribution (mode addon)
    behind_gateway: bool = False
    undrained: int = WHOLE
    usual: CallShare = CallShare()  # its route without annotations


class SteeringPlan(Record, frozen=True):
    """Where the annotations send the calls of one name."""

    service: str  # `<namespace>/<name>`
    author: str  # the cluster whose annotations count
    routes: dict[str, ClusterRoute]  # of the candidates, by peer
    # It is not enough to leave clusters out. The endpoints need weights, and no preference may come first.
    weighted: bool
    # The peers that are next in line, if all candidates are behind gateways.
    standbys: frozenset[str] = frozenset()
    after_local: frozenset[str] = frozenset()  # the peers that are next in line, if we alone get calls

    @property
    def parts(self) -> dict[str, float]:
        """Each cluster's part of the calls, from 0 to 1."""
        return {to.cluster: to.route.part or 0 for to in self.routes.values()}

    @property
    def relies_on_peers(self) -> bool:
        """Whether our own Pods must not take all calls: they get under a third, or lack `min-ready`."""
        own = self.routes[OWN_CLUSTER].route if OWN_CLUSTER in self.routes else None
        return own is None or own.reason is Reason.FEW_READY or (own.part is not None and own.part < 1 / 3)

    def whole_weight(self, ours: int) -> float:
        """Return the total weight of all clusters, if the local Pods together have the weight *ours*.

        It is 0 if this cluster gets no calls.
        """
        own = self.routes.get(OWN_CLUSTER)
        return ours / own.route.part if own is not None and own.route.part else 0


class _PriorityGroup(Record, frozen=True):
    """Clusters of one priority, which share the calls that the groups before them do not take."""

    members: tuple[SteeringCandidate, ...]
    weights: tuple[int, ...] = ()  # empty: the members count as one cluster, and share calls by their size


def plan_steering(
    service: str, author: str, steering: Steering, candidates: Sequence[SteeringCandidate]
) -> SteeringPlan:
    """Return each cluster's fraction of a service's calls under its annotations, and which clusters stand by.

    *author* is the cluster that has the annotations. *candidates* must not be empty.
    """
    groups = _priority_groups(steering, candidates)
    parts, short = _divide_calls(groups, steering.min_ready)
    called = [each for each in candidates if each.peer in parts]
    waiting = [each for each in candidates if each.peer not in parts]
    # A port that no called cluster serves goes to those that are next in line for it.
    only_ports: dict[str, tuple[int, ...]] = {}
    lacking = {port for each in waiting for port in each.ports}.difference(*(to.ports for to in called))
    for port in sorted(lacking):
        serving = [each for each in waiting if port in each.ports]
        for peer in _divide_calls(_priority_groups(steering, serving), steering.min_ready)[0]:
            only_ports[peer] = *only_ports.get(peer, ()), port
    # Our Pods cannot leave the name, because ztunnel looks up their named ports there when a peer calls.
    staying: set[str] = {each.peer for each in waiting if not each.peer}
    behind = [each for each in waiting if not each.near] if all(each.near for each in called) else []
    weighted = not _needs_no_weights(called, groups[0]) or bool(staying)
    if not weighted:
        # Callers prefer our network, so the next clusters can already be endpoints without getting calls.
        staying |= _divide_calls(_priority_groups(steering, behind), steering.min_ready)[0].keys()

    routes = {}
    for each in called:
        reason = Reason.FEW_READY if each.peer in short else Reason.SERVING
        part = parts[each.peer] if weighted or len(called) == 1 else None
        routes[each.peer] = _route(each, reason, WHOLE, part)
    for each in waiting:
        reason = Reason.NO_WEIGHT if groups[0].weights else Reason.STANDBY
        routes[each.peer] = _route(each, reason, WHOLE if each.peer in staying else 0, 0)
        if each.peer and (ports := only_ports.get(each.peer)):
            routes[each.peer] = _route(each, reason, WHOLE, None, ports)
    plan = SteeringPlan(service, author, routes, weighted)
    next_in_line = frozenset(_divide_calls(_priority_groups(steering, waiting), steering.min_ready)[0])
    if all(each.behind_gateway for each in candidates):
        return msgspec.structs.replace(plan, standbys=next_in_line)
    return msgspec.structs.replace(plan, after_local=next_in_line) if parts.keys() == {OWN_CLUSTER} else plan


def changes_nothing(steering: Steering, candidates: Sequence[SteeringCandidate]) -> bool:
    """Return whether the only annotation is a `min-ready` that the nearest clusters meet."""
    if steering.weights or steering.failover:
        return False
    return sum(each.ready for each in _priority_groups(steering, candidates)[0].members) >= steering.min_ready


def _priority_groups(steering: Steering, candidates: Sequence[SteeringCandidate]) -> list[_PriorityGroup]:
    """Sort the clusters into groups of falling priority, none of which is empty.

    Weighted clusters come first, then this cluster and the `failover` list, then the rest by their
    distance.
    """
    weights = dict(steering.weights)
    first = tuple(each for each in candidates if weights.get(each.cluster))
    groups = [_PriorityGroup(first, tuple(weights[each.cluster] for each in first))]
    rest = {each.cluster: each for each in candidates if not weights.get(each.cluster)}
    if steering.failover or steering.weights:
        own = [each.cluster for each in rest.values() if not each.peer]
        groups += [
            _PriorityGroup((rest.pop(cluster),)) for cluster in (*own, *steering.failover) if cluster in rest
        ]
    by_distance = groupby(sorted(rest.values(), key=_distance), key=_distance)
    groups += [_PriorityGroup(tuple(members)) for _, members in by_distance]
    return [group for group in groups if group.members]


def _distance(candidate: SteeringCandidate) -> tuple[bool, int]:
    """Return a key that sorts the nearest clusters first."""
    return not candidate.near, candidate.distance


def _divide_calls(groups: Sequence[_PriorityGroup], min_ready: int) -> tuple[dict[str, float], set[str]]:
    """Return the fraction of each cluster that gets calls, and those below *min_ready*; both by link."""
    parts: dict[str, float] = {}
    short = set()
    offered = 1.0
    for group in groups:
        weights = group.weights or tuple(each.ready for each in group.members)
        total = sum(weights)
        able = {}  # the weights of the members that keep all they are offered
        for member, weight in zip(group.members, weights, strict=True):
            ready = member.ready if group.weights else total
            keeps = member.undrained / WHOLE
            if ready < min_ready:
                keeps *= ready / min_ready
                short.add(member.peer)
            parts[member.peer] = offered * keeps * weight / total
            if keeps == 1:
                able[member.peer] = weight
        offered = 1 - sum(parts.values())
        if able:
            total = sum(able.values())
            return parts | {peer: parts[peer] + offered * able[peer] / total for peer in able}, short
    # No cluster is left for the rest, so all get more than they should.
    taken = sum(parts.values())
    return {peer: part / taken for peer, part in parts.items()}, short


def _needs_no_weights(called: Sequence[SteeringCandidate], first: _PriorityGroup) -> bool:
    """Return whether ztunnel gives each cluster its fraction if the endpoints keep their usual weights."""
    if len(called) == 1:
        return True
    is_one_pool = not first.weights and len(called) == len(first.members)
    return is_one_pool and all(each.undrained == WHOLE for each in called)


def _route(
    candidate: SteeringCandidate, reason: Reason, share: int, part: float | None, ports: tuple[int, ...] = ()
) -> ClusterRoute:
    """Return a cluster's route with the *reason*, *share* and fraction that the annotations give it.

    A fault or draining says more than the annotations do, so it stays the reason.
    """
    usual = candidate.usual
    if usual.reason is not Reason.SERVING:
        reason = usual.reason
    route = msgspec.structs.replace(usual, reason=reason, share=share, scale=1, part=part, only_ports=ports)
    return ClusterRoute(candidate.cluster, candidate.peer, route)
