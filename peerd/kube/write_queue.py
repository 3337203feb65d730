"""The queue that decides which object the writer writes next."""

import asyncio
import heapq
from collections import Counter
from collections.abc import Iterator

from peerd.kube.managed_object import ManagedObject
from peerd.kube.objects import Ref, SortKey

Lane = tuple[str, bool]
"""The key of a group of writes: the resource's plural name, and whether the writes are retries."""

_LANE_WRITES = {False: 32, True: 8}
"""How many concurrent writes a lane allows: for first attempts (False), and for retries (True)."""


class WriteQueue:
    """Queues each object once, and returns it only after its previous write ends. Times are monotonic.

    A webhook may take 30 s for every object of one kind. So each kind has one lane for first attempts and one
    for retries. A slow lane does not delay other lanes.

    Every change of the queue sets the event `wake`. The writer sets `idle` when nothing is left to do.
    """

    def __init__(self) -> None:
        self._turns: dict[ManagedObject, int] = {}  # the valid heap entry of each queued object
        self._checks: dict[ManagedObject, int] = {}  # the same for `check_at`
        self._numbers = 0
        self._waiting: list[tuple[float, SortKey, int, ManagedObject]] = []
        self._ready: dict[Lane, list[tuple[bool, bool, int, SortKey, int, ManagedObject]]] = {}
        self._writing: dict[Ref, Lane] = {}
        self._in_lane: Counter[Lane] = Counter()  # the number of running writes in each lane
        self._deferred: dict[Ref, tuple[int, ManagedObject]] = {}  # due, but still being written
        self.wake = asyncio.Event()
        self.idle = asyncio.Event()
        self.idle.set()

    @property
    def pending(self) -> int:
        return len(self._turns)

    def add(self, item: ManagedObject, now: float, wait: float) -> None:
        """Queue a write that is due in *wait* seconds. It replaces a queued write of the same object."""
        self.remove(item)
        turn = self._turns[item] = self._next()
        self.idle.clear()
        if wait > 0:
            heapq.heappush(self._waiting, (now + wait, item.ref.sort_key, turn, item))
        else:
            self._push_ready(item, turn)
        self.wake.set()

    def remove(self, item: ManagedObject) -> None:
        if self._turns.pop(item, 0):
            self.wake.set()

    def forget(self, item: ManagedObject) -> None:
        self.remove(item)
        self._checks.pop(item, None)

    def check_at(self, item: ManagedObject, time: float) -> None:
        """Schedule a check: `due` will return the object at *time*. No write is queued."""
        number = self._checks[item] = self._next()
        heapq.heappush(self._waiting, (time, item.ref.sort_key, number, item))
        self.wake.set()

    def due(self, now: float) -> Iterator[ManagedObject]:
        """Yield the objects whose check is due. If a write is due, make it available to `pop`."""
        while self._waiting and self._waiting[0][0] <= now:
            *_, number, item = heapq.heappop(self._waiting)
            if number == self._turns.get(item):
                self._push_ready(item, number)
            elif number == self._checks.get(item):
                del self._checks[item]
                yield item

    def pop(self) -> ManagedObject | None:
        """Return the first object that is due and whose lane has room. Call `done` after writing it."""
        first: Lane | None = None
        for lane, ready in list(self._ready.items()):
            while ready and ready[0][-2] != self._turns.get(ready[0][-1]):
                heapq.heappop(ready)  # the write was removed, or queued again for another time
            if not ready:
                del self._ready[lane]
            elif self._in_lane[lane] < _LANE_WRITES[lane[1]]:
                first = lane if first is None or ready[0] < self._ready[first][0] else first
        if first is None:
            return None
        item = heapq.heappop(self._ready[first])[-1]
        self.remove(item)
        self._writing[item.ref] = first
        self._in_lane[first] += 1
        return item

    def done(self, ref: Ref) -> None:
        self._in_lane[self._writing.pop(ref)] -= 1
        turn, item = self._deferred.pop(ref, (0, None))
        if item is not None and self._turns.get(item) == turn:
            self._push_ready(item, turn)
        self.wake.set()

    def until_due(self, now: float) -> float | None:
        """Return the seconds until `due` finds something, or None if nothing is scheduled."""
        return max(0.0, self._waiting[0][0] - now) if self._waiting else None

    @property
    def is_ready(self) -> bool:
        return bool(self._ready)

    def _push_ready(self, item: ManagedObject, turn: int) -> None:
        if item.ref in self._writing:
            self._deferred[item.ref] = turn, item
            return
        lane = item.ref.resource.plural, item.failures > 0
        heapq.heappush(self._ready.setdefault(lane, []), (*_rank(item), turn, item))

    def _next(self) -> int:
        self._numbers += 1
        return self._numbers


def _rank(item: ManagedObject) -> tuple[bool, bool, int, SortKey]:
    """Sort first attempts before retries, and writes before deletions. Deletions go in reverse `order`.

    Retries go in the order in which they are due, so that each gets its turn if lanes are full.
    """
    if item.failures > 0:
        return True, False, 0, ("", "", "", "")
    deletes = item.manifest is None
    return False, deletes, -item.order if deletes else item.order, item.ref.sort_key
