"""Computes the order in which the hop, the local east-west gateway, tries the clusters of a hostname."""

from collections import Counter
from collections.abc import Iterable, Sequence
from math import gcd

from peerd.derive.imports.imported_services import Import
from peerd.model.federation import FederatedService
from peerd.model.hop import HopChoice
from peerd.model.record import Record
from peerd.model.routing import OWN_CLUSTER, Health
from peerd.routing.backends import by_health
from peerd.routing.shares import BEST, Rank
from peerd.routing.steering_policies import SteeringPolicy

ALL = 1_000_000
"""The largest sum of a route's weights."""

_OTHERS = 2  # how many equally healthy clusters a connection tries after its first


class HopCandidate(Record, frozen=True, order=True):
    """A cluster that the hop can send a hostname's connections to. The best one sorts first."""

    priority: tuple[Rank, bool]
    waits: bool  # it gets no calls while all is well
    position: int  # in the annotation `failover`
    target: str
    ports: frozenset[int]
    cluster: str = ""


def hop_candidates(
    own: FederatedService | None, peers: Iterable[tuple[Import, int]], policy: SteeringPolicy | None
) -> list[HopCandidate]:
    """Return the clusters that the hop may try, sorted by health, use and the annotation `failover`.

    *own* is the local export, if a retry may come back to this cluster. Each peer comes with its weight,
    which is 0 if it gets no calls.
    """
    order = () if policy is None else policy.steering.failover
    candidates = (
        [HopCandidate(BEST, waits=True, position=-1, target=OWN_CLUSTER, ports=own.served_ports)]
        if own
        else []
    )
    for to, weight in peers:
        link, cluster = to.origin.peer, to.origin.cluster
        position = order.index(cluster) if cluster in order else len(order)
        if to.health is not Health.NO_ADDRESS:
            candidates.append(
                HopCandidate(
                    by_health(to).priority, not weight, position, link, to.service.served_ports, cluster
                )
            )
    return sorted(candidates)


def weighted_choices(candidates: Sequence[HopCandidate], sums: Counter[str]) -> tuple[HopChoice, ...]:
    """Return the hop's weighted choices for a connection: each is a first cluster, followed by its retries.

    *sums* has the weight of each cluster. A hostname without weights has a route too, because a caller may
    get a change before the hop does.
    """
    total = sum(sums[to.cluster] for to in candidates)
    if total > ALL:
        sums = Counter({cluster: weight * ALL // total for cluster, weight in sums.items()})
    weights = {to: sums[to.cluster] for to in candidates if sums[to.cluster]} or dict.fromkeys(
        candidates[:1], 1
    )
    chosen, rest = list(weights), [to for to in candidates if to not in weights]
    divisor = gcd(*weights.values())  # so that more names have equal routes
    return tuple(
        HopChoice(weights[first] // divisor, _attempts(first, [*chosen[at + 1 :], *chosen[:at], *rest]))
        for at, first in enumerate(chosen)
    )


def _attempts(first: HopCandidate, others: Sequence[HopCandidate]) -> tuple[str, ...]:
    """Return the clusters that one connection tries, in order, beginning with *first*.

    Other clusters come before a second try of *first*, because each silent attempt takes seconds. A cluster
    that is drained or not stable yet comes last. One that does not answer probes is left out.
    """
    equal = [to for to in others if to.priority <= first.priority]
    worse = [to for to in others if first.priority < to.priority and to.priority[0] < Rank.FAILING]
    return tuple(to.target for to in (first, *equal[:_OTHERS], first, *worse[:1]))
