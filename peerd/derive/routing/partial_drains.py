"""Computes the weight that a partly drained peer keeps, so that it gives up exactly its percentage of calls.

What it gives up goes to the clusters with which it shares the calls. Only these count: a farther cluster, or
one that stands by, takes no call, so it must not change anybody's weight.
"""

from collections import Counter, defaultdict
from collections.abc import Hashable, Iterable, Iterator

from xxhash import xxh64_intdigest

from peerd.model.address import Locality, Workload, WorkloadStatus
from peerd.model.record import Record
from peerd.model.routing import WHOLE


class Pools(Record, frozen=True):
    """The clusters that may get the calls of one hostname, summed by their distance from the callers."""

    untouched: Counter[Hashable]  # the Pods of the clusters that are not drained
    taken: Counter[Hashable]  # what drains take from the others, where one Pod counts as WHOLE

    def weight(self, distance: Hashable, share: int) -> int:
        """Return the weight of each Pod that leaves a cluster this *share* of its usual calls.

        The untouched Pods get more calls than usual, so the weight is less than the share. Without such Pods,
        the drained clusters share all calls.
        """
        untouched = self.untouched[distance] * WHOLE
        return max(1, share * untouched // (untouched + self.taken[distance])) if untouched else share


def pools_of(clusters: Iterable[tuple[Hashable, int, int]]) -> Pools:
    """Sum *clusters*, each given by its distance, its ready Pods, and the share that its drain leaves it."""
    pools = Pools(Counter(), Counter())
    for distance, pods, share in clusters:
        pools.untouched[distance] += pods if share == WHOLE else 0
        pools.taken[distance] += pods * (WHOLE - share)
    return pools


def kind_of(pod: Workload, main_port: int) -> tuple[bool, bool, Locality]:
    """Return a key that puts similar Pods together, so that a drain takes its percentage of each kind."""
    ports = {port.service_port for entry in pod.services for port in entry.ports}
    return pod.status is not WorkloadStatus.HEALTHY, main_port not in ports, pod.locality or Locality()


def left_out(pods: Iterable[Workload], share: int, main_port: int) -> Iterator[Workload]:
    """Yield the *pods* that get no calls, so that the others have this *share* of the peer's usual weight.

    Our own Pods have the weight 1, and no weight can be lower. A hash chooses among Pods of one kind, so that
    a further Pod changes the part of few others.
    """
    kinds = defaultdict[Hashable, list[Workload]](list)
    for pod in sorted(pods, key=lambda pod: (kind_of(pod, main_port), xxh64_intdigest(pod.name.encode()))):
        kinds[kind_of(pod, main_port)].append(pod)
    counted = kept = 0
    for alike in kinds.values():
        counted += len(alike)
        keeps = round(counted * share / WHOLE) - kept
        kept += keeps
        yield from alike[keeps:]
