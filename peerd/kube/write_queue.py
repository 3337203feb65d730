"""The queue that decides which object the writer writes next."""

import asyncio
import heapq
from collections import Counter
from collections.abc import Hashable, Iterator
from itertools import count

from peerd.kube.managed_object import ManagedObject
from peerd.kube.objects import Ref, SortKey
from peerd.kube.priorities import RoundRobinQueue, Urgency
from peerd.model.record import Record

_LANE_WRITES = {False: 32, True: 8}
"""How many concurrent writes a lane allows: for first attempts (False), and for retries (True)."""
_LANE_REPORTS = {False: 4, True: 2}
"""The same limits for the statuses of Services. They are low, so that a slow API server gets few writes."""
_PATIENCE = 3  # after so many failures in a row, an object waits behind all others


class Lane(Record, frozen=True, order=True):
    """A group of writes that has its own limit of concurrent requests."""

    plural: str
    is_retry: bool
    room: int  # how many may run at once
    is_immediate: bool


_Line = tuple[tuple[int, bool], Lane]  # lower ranks are served first
_Step = tuple[tuple[bool, int], Lane]  # the same among the objects of a topic


class _Place(Record, frozen=True):
    line: _Line
    step: _Step
    topics: tuple[Hashable, ...]


class WriteQueue:
    """Queues each object once, and returns it only after its previous write ends. Times are monotonic.

    A webhook may take 30 s for every object of one kind. So each kind has one lane for first attempts and one
    for retries. A slow lane does not delay other lanes. priorities.py says which write comes first.

    Every change of the queue sets the event `wake`.
    """

    def __init__(self) -> None:
        self._entries: dict[ManagedObject, int] = {}  # the valid heap entry of each queued object
        self._checks: dict[ManagedObject, int] = {}  # the same for `check_at`
        self._numbers = count(1)
        self._waiting: list[tuple[float, SortKey, int, ManagedObject]] = []
        self._ready: dict[ManagedObject, _Place] = {}
        self._lines: dict[_Line, RoundRobinQueue[ManagedObject]] = {}  # the one that was served last is last
        self._topics: dict[Hashable, dict[_Step, dict[ManagedObject, None]]] = {}
        self._writing: dict[Ref, Lane] = {}
        self._in_lane: Counter[Lane] = Counter()  # the number of running writes in each lane
        self._deferred: dict[Ref, tuple[int, ManagedObject]] = {}  # due, but still being written
        self.wake = asyncio.Event()

    @property
    def pending(self) -> int:
        return len(self._entries)

    def add(self, item: ManagedObject, now: float, wait: float) -> None:
        """Queue a write that is due in *wait* seconds. It replaces a queued write of the same object."""
        if wait > 0 or self._ready.get(item) != _place(item):  # an object that changes keeps its place
            self.remove(item)
        entry = self._entries[item] = next(self._numbers)
        if wait > 0:
            heapq.heappush(self._waiting, (now + wait, item.ref.sort_key, entry, item))
        else:
            self._push_ready(item, entry)
        self.wake.set()

    def move(self, item: ManagedObject) -> None:
        """Call this when the object's `priority` has changed."""
        if item in self._ready:
            self._drop_ready(item)
            self._push_ready(item, self._entries[item])

    def remove(self, item: ManagedObject) -> None:
        if item in self._ready:
            self._drop_ready(item)
        if self._entries.pop(item, 0):
            self.wake.set()

    def forget(self, item: ManagedObject) -> None:
        self.remove(item)
        self._checks.pop(item, None)

    def check_at(self, item: ManagedObject, time: float) -> None:
        """Schedule a check: `due` will return the object at *time*. No write is queued."""
        number = self._checks[item] = next(self._numbers)
        heapq.heappush(self._waiting, (time, item.ref.sort_key, number, item))
        self.wake.set()

    def due(self, now: float) -> Iterator[ManagedObject]:
        """Yield the objects whose check is due. If a write is due, make it available to `pop`."""
        while self._waiting and self._waiting[0][0] <= now:
            *_, number, item = heapq.heappop(self._waiting)
            if number == self._entries.get(item):
                self._push_ready(item, number)
            elif number == self._checks.get(item):
                del self._checks[item]
                yield item

    def pop(self, *, is_paused: bool = False, is_limited: bool = False) -> ManagedObject | None:
        """Return the first object that is due and whose lane has room. Call `done` after writing it.

        Only immediate writes pass a pause, and only their first attempts pass the rate limit.
        """

        def may_begin(line: _Line) -> bool:
            lane = line[1]
            must_wait = is_limited and lane.is_retry if lane.is_immediate else is_limited or is_paused
            return not must_wait and self._has_room(line)

        line = min(filter(may_begin, self._lines), key=lambda line: line[0], default=None)
        if line is None:
            return None
        queue = self._lines[line] = self._lines.pop(line)
        item = queue.advance()
        while (earlier := self._before(item)) is not None:
            item = earlier
        lane = self._writing[item.ref] = self._ready[item].line[1]
        self._in_lane[lane] += 1
        self.remove(item)
        return item

    def done(self, ref: Ref) -> None:
        self._in_lane[self._writing.pop(ref)] -= 1
        entry, item = self._deferred.pop(ref, (0, None))
        if item is not None and self._entries.get(item) == entry:
            self._push_ready(item, entry)
        self.wake.set()

    def until_due(self, now: float) -> float | None:
        """Return the seconds until `due` finds something, or None if nothing is scheduled."""
        return max(0.0, self._waiting[0][0] - now) if self._waiting else None

    @property
    def is_ready(self) -> bool:
        return bool(self._ready)

    def _push_ready(self, item: ManagedObject, entry: int) -> None:
        if item.ref in self._writing:
            self._deferred[item.ref] = entry, item
            return
        place = self._ready[item] = _place(item)
        self._lines.setdefault(place.line, RoundRobinQueue()).add(
            item, item.ref.namespace, item.priority.peer
        )
        for topic in place.topics:
            self._topics.setdefault(topic, {}).setdefault(place.step, {})[item] = None

    def _drop_ready(self, item: ManagedObject) -> None:
        place = self._ready.pop(item)
        self._lines[place.line].remove(item)
        if not self._lines[place.line]:
            del self._lines[place.line]
        for topic in place.topics:
            steps = self._topics[topic]
            del steps[place.step][item]
            if not steps[place.step]:
                del steps[place.step]
            if not steps:
                del self._topics[topic]

    def _before(self, item: ManagedObject) -> ManagedObject | None:
        """Return an object that must be written before *item*, and can be written now."""
        place = self._ready[item]
        for topic in place.topics:
            for step, items in self._topics[topic].items():
                if step[0] < place.step[0] and self._has_room(step):
                    return next(iter(items))
        return None

    def _has_room(self, ranked: _Line | _Step) -> bool:
        lane = ranked[1]
        return self._in_lane[lane] < lane.room


def _place(item: ManagedObject) -> _Place:
    """First attempts come before retries, and nothing waits for a retry. Deletions go in reverse `order`."""
    is_retry, deletes = item.failures > 0, item.manifest is None
    room = _LANE_REPORTS if item.priority.urgency is Urgency.REPORT else _LANE_WRITES
    lane = Lane(item.ref.resource.plural, is_retry, room[is_retry], item.is_immediate)
    urgency = item.priority.urgency if item.failures < _PATIENCE else len(Urgency)
    topics = () if is_retry else dict.fromkeys((item.ref.namespace, topic) for topic in item.priority.topics)
    step = deletes, -item.order if deletes else item.order
    return _Place(((urgency, is_retry), lane), (step, lane), tuple(topics))
