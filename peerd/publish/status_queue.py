"""The one queue in which statuses wait: each object once, with the time at which its status is due.

service_debounce.py and link_debounce.py give that time. The queue keeps no status, so what is written in the
end is the newest one, and a change that undoes itself meanwhile costs no write.
"""

from dataclasses import dataclass, field
from math import inf
from typing import NamedTuple

from peerd.kube.priorities import RoundRobinQueue
from peerd.limits import Limit, hit
from peerd.model.kube.meta import ObjectKey

_BURST_SECONDS = 5.0  # as many statuses as a rate limit allows in this time are written at once


class Place(NamedTuple):
    """An object that has a status."""

    kind: str
    key: ObjectKey


class RateLimit(NamedTuple):
    """Due statuses are written at the rate of *limit*, or faster if they would not end in time."""

    limit: Limit
    within: float  # seconds


@dataclass(slots=True)
class _Line:
    """The due statuses of one rate limit. Namespaces are served round-robin."""

    rate_limit: RateLimit
    queue: RoundRobinQueue[Place] = field(default_factory=RoundRobinQueue)
    longest: int = 0  # its length, since it was last empty
    spent_until: float = -inf

    def spend(self, now: float) -> bool:
        """Count one more status, if the rate limit has room for it."""
        self.longest = max(self.longest, len(self.queue)) if self.queue else 0
        rate = max(self.rate_limit.limit.value, self.longest / self.rate_limit.within)
        spent_until = max(self.spent_until, now - _BURST_SECONDS)
        if spent_until < now:
            self.spent_until = spent_until + 1 / rate
        return spent_until < now


class StatusQueue:
    """Times are monotonic."""

    def __init__(self) -> None:
        self._due: dict[Place, float] = {}
        self._lines: dict[RateLimit, _Line] = {}
        self._in_line: dict[Place, _Line] = {}

    def __contains__(self, place: Place) -> bool:
        return place in self._due or place in self._in_line

    @property
    def late(self) -> int:
        """How many statuses are due, and wait for their turn."""
        return len(self._in_line)

    def delay(self, place: Place, until: float) -> None:
        """Let `due` name an object at that time. This replaces its earlier wait, so waits never add up."""
        self.remove(place)
        if until < inf:
            self._due[place] = until

    def remove(self, place: Place) -> None:
        self._due.pop(place, None)
        if (line := self._in_line.pop(place, None)) is not None:
            line.queue.remove(place)

    def due(self, now: float) -> list[Place]:
        """Return the objects whose time has come."""
        return [place for place, until in self._due.items() if until <= now]

    def admits(self, place: Place, rate_limit: RateLimit, now: float) -> bool:
        """Return whether a due status may be written now. Otherwise `take` names the object in its turn."""
        line = self._lines.get(rate_limit) or self._lines.setdefault(rate_limit, _Line(rate_limit))
        if self._in_line.get(place) is line:
            return False
        self.remove(place)
        if not line.queue:
            if line.spend(now):
                return True
            hit(rate_limit.limit)
        line.queue.add(place, place.key.namespace)
        self._in_line[place] = line
        return False

    def take(self, now: float) -> list[Place]:
        """Remove the objects whose turn has come, and return them."""
        taken = []
        for line in self._lines.values():
            while line.queue and line.spend(now):
                taken.append(line.queue.advance())
                self.remove(taken[-1])
        return taken
