"""The order in which the hop tries the clusters of a name."""

from collections import Counter
from collections.abc import Sequence
from math import gcd

from peerd.derive.imports.imported_services import Import
from peerd.derive.routing.ranks import BEST, FAILING
from peerd.derive.routing.steering_policies import SteeringPolicy
from peerd.model.federation import FederatedService
from peerd.model.hop import OWN_CLUSTER, HopChoice
from peerd.model.record import Record

ALL = 1_000_000
"""The largest sum of a route's weights."""

_OTHERS = 2  # how many equally healthy clusters a connection tries after its first


class Candidate(Record, frozen=True, order=True):
    """A cluster that can take a name's connections. The first in sort order is the next in line."""

    rank: int
    waits: bool  # it gets no calls while all is well
    position: int  # in the annotation `failover`
    target: str
    cluster: str
    ports: frozenset[int]


def own_candidate(export: FederatedService) -> Candidate:
    return Candidate(BEST, waits=True, position=-1, target=OWN_CLUSTER, cluster="", ports=_ports(export))


def peer_candidate(imported: Import, rank: int, policy: SteeringPolicy | None, *, waits: bool) -> Candidate:
    origin, order = imported.origin, () if policy is None else policy.steering.failover
    position = order.index(origin.cluster) if origin.cluster in order else len(order)
    return Candidate(rank, waits, position, origin.peer, origin.cluster, _ports(imported.service))


def choices(line: Sequence[Candidate], sums: Counter[str]) -> tuple[HopChoice, ...]:
    """Share the first attempts by the weights in *sums*, which has them by cluster.

    A name without weights has a route too, because a caller may get a change before the hop does.
    """
    total = sum(sums[to.cluster] for to in line)
    if total > ALL:
        sums = Counter({cluster: weight * ALL // total for cluster, weight in sums.items()})
    weights = {to: sums[to.cluster] for to in line if sums[to.cluster]} or dict.fromkeys(line[:1], 1)
    chosen, rest = list(weights), [to for to in line if to not in weights]
    divisor = gcd(*weights.values())  # so that more names have equal routes
    return tuple(
        HopChoice(weights[first] // divisor, _attempts(first, [*chosen[at + 1 :], *chosen[:at], *rest]))
        for at, first in enumerate(chosen)
    )


def _attempts(first: Candidate, others: Sequence[Candidate]) -> tuple[str, ...]:
    """Other clusters come before a second try of the *first*, because each silent attempt takes seconds.

    A cluster that is drained or not stable yet comes last. One that does not answer probes is left out.
    """
    equal = [to for to in others if to.rank <= first.rank]
    worse = [to for to in others if first.rank < to.rank < FAILING]
    return tuple(to.target for to in (first, *equal[:_OTHERS], first, *worse[:1]))


def _ports(service: FederatedService) -> frozenset[int]:
    return frozenset(port.number for port in service.ports)
