"""The one rule for the rate of work that can wait (decision D118).

A fault of one peer may concern every Service. Working on all of them at once takes the CPU time that the
proxies need, so their probes fail, and that causes more work. Only what ends failing calls is done at once.
Returns and reconnects share this budget.

Each kind of work is named by its limit in Services a second. That is its rate if no other kind waits.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from itertools import islice
from math import ceil, inf

from peerd.limits import SLOW_PROBES_S, Limit, hit

BURST_SECONDS = 5.0
"""Work that needs no more than this time of the budget is done at once. More waits this long at first."""
_BATCH_SECONDS = 2.0  # istiod pushes once for each batch, so few large batches cost less than many small ones
_MOST_BATCHES = 60  # for thousands of Services, the batches are larger

SlowGateways = Callable[[], frozenset[str]]
"""Returns the links whose gateway answers late. All do if peerd itself is short of CPU time."""


@dataclass(slots=True)
class _Waiting:
    next_batch: float
    most: int = 0  # Services that have waited at the same time


class WorkBudget:
    """Times are monotonic."""

    def __init__(self, slow_gateways: SlowGateways = frozenset) -> None:
        self.slow_gateways = slow_gateways
        self._spent_until = -inf
        self._waiting: dict[Limit, _Waiting] = {}
        self._large_since: dict[Limit, float] = {}

    def choose[Key](self, work: Limit, waiting: Mapping[Key, Collection[str]], now: float) -> list[Key]:
        """Return the first keys of *waiting* that may be done now. Each has the links that it would load.

        If they are many, those for a slow gateway wait for calmer times. The others do not wait for them.
        Ask again soon, until none is left.
        """
        ready: Collection[Key] = waiting
        if len(waiting) <= work.value * BURST_SECONDS:
            self._large_since.pop(work, None)
        elif now - self._large_since.setdefault(work, now) >= SLOW_PROBES_S.value - BURST_SECONDS:
            if self.slow_gateways():
                hit(SLOW_PROBES_S)
        elif slow := self.slow_gateways():
            ready = [key for key, links in waiting.items() if slow.isdisjoint(links)]
        return list(islice(ready, self._take(work, len(ready), now)))

    def _take(self, work: Limit, wanted: int, now: float) -> int:
        """Return how many of the *wanted* Services may be done now."""
        rate, waiting = work.value, self._waiting.get(work)
        if not wanted or (waiting is None and wanted <= rate * self._seconds_left(now)):
            self._waiting.pop(work, None)
            self.spend(work, wanted, now)
            return wanted
        if waiting is None:
            hit(work)
            waiting = self._waiting[work] = _Waiting(now + BURST_SECONDS)
        waiting.most = max(waiting.most, wanted)
        if now < waiting.next_batch:
            return 0
        waiting.next_batch = now + _BATCH_SECONDS
        working = sum(now - other.next_batch < _BATCH_SECONDS for other in self._waiting.values())
        granted = min(wanted, ceil(max(rate * _BATCH_SECONDS / working, waiting.most / _MOST_BATCHES)))
        if granted == wanted:
            del self._waiting[work]
        self.spend(work, granted, now)
        return granted

    def spend(self, work: Limit, count: int, now: float) -> None:
        """Count work that could not wait, so that other work does not come on top of it."""
        self._spent_until = min(max(self._spent_until, now) + count / work.value, now + BURST_SECONDS)

    def _seconds_left(self, now: float) -> float:
        return BURST_SECONDS - max(0.0, self._spent_until - now)
