"""Computes the weight that a partly drained peer keeps, so that it gives up exactly its percentage of calls.

What it gives up goes to the clusters with which it shares the calls. Only these count: a farther cluster, or
one that stands by, takes no call, so it must not change anybody's weight. Each name and port has its own.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator

from xxhash import xxh64_intdigest

from peerd.derive.imports.imported_services import Import
from peerd.derive.local.port_order import capacity_of_port
from peerd.limits import PORT_SETS
from peerd.model.address import Locality, Port, ServicePorts, Workload, WorkloadStatus
from peerd.model.federation import count_healthy
from peerd.model.record import Record
from peerd.model.routing import WHOLE

NamesByShare = dict[int, tuple[ServicePorts, ...]]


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


def pods_on_port(peer: Import, port: int) -> int:
    """Return how many ready Pods of a peer take our calls to a *port*."""
    if port not in peer.usable_ports:
        return 0
    sets = peer.service.port_sets
    return count_healthy(capacity_of_port(sets, port) if sets else peer.service.capacity)


def names_by_share(names: Iterable[ServicePorts], share_of: Callable[[str, int], int]) -> NamesByShare:
    """Group *names* and their ports by the share of each. Groups over the limit join the first."""
    groups: dict[int, dict[str, list[Port]]] = {}
    for name in names:
        for port in name.ports or (None,):
            share = share_of(name.service, port.service_port if port else 0)
            if share not in groups and len(groups) >= PORT_SETS.value:
                share = next(iter(groups))
            groups.setdefault(share, {}).setdefault(name.service, []).extend([port] if port else ())
    return {
        share: tuple(ServicePorts(key, tuple(ports)) for key, ports in group.items())
        for share, group in groups.items()
    }


def kind_of(pod: Workload, main_port: int = 0) -> tuple[bool, bool, Locality]:
    """Return a key that puts similar Pods together, so that a drain takes its percentage of each kind."""
    ports = {port.service_port for entry in pod.services for port in entry.ports}
    return pod.status is not WorkloadStatus.HEALTHY, main_port not in ports, pod.locality or Locality()


def left_out(pods: Iterable[Workload], share: int) -> Iterator[Workload]:
    """Yield the *pods* that get no calls, so that the others have this *share* of the peer's usual weight.

    Our own Pods have the weight 1, and no weight can be lower. A hash chooses among Pods of one kind, so that
    a further Pod changes the part of few others.
    """
    kinds = defaultdict[Hashable, list[Workload]](list)
    for pod in sorted(pods, key=lambda pod: (kind_of(pod), xxh64_intdigest(pod.name.encode()))):
        kinds[kind_of(pod)].append(pod)
    counted = kept = 0
    for alike in kinds.values():
        counted += len(alike)
        keeps = round(counted * share / WHOLE) - kept
        kept += keeps
        yield from alike[keeps:]
