"""The one rule for the pace of work that can wait (decision D118).

A fault of one peer may concern every Service. Working on all of them at once takes the CPU time that the
proxies need, so their probes fail, and that causes more work. Only what ends failing calls is done at once.
Returns, renewals of connections and statuses share this budget.

Each kind of work has a limit in Services a second. That is its pace if no other kind waits.
"""

from collections.abc import Callable
from dataclasses import dataclass
from math import ceil, inf

from peerd.limits import SLOW_PROBES_S, Limit, hit

BURST_SECONDS = 5.0
"""Work that needs no more than this time of the budget is done at once. More waits this long at first."""
_TURN_SECONDS = 2.0  # istiod pushes once for each turn, so few large turns cost less than many small ones
_MOST_TURNS = 60  # for thousands of Services, the turns are larger


@dataclass(slots=True)
class _Waiting:
    since: float
    next_turn: float
    most: int = 0  # Services that have waited at the same time


class WorkBudget:
    """Times are monotonic. *probes_are_slow* tells whether a gateway, or peerd itself, is short of time."""

    def __init__(self, probes_are_slow: Callable[[], bool] = lambda: False) -> None:
        self._probes_are_slow = probes_are_slow
        self._spent_until = -inf
        self._waiting: dict[Work, _Waiting] = {}

    def take(self, work: "Work", wanted: int, now: float) -> int:
        """Return how many of the *wanted* Services may be done now. Ask again soon, until none is left."""
        rate, waiting = work.limit.value, self._waiting.get(work)
        if not wanted or (waiting is None and wanted <= rate * self._seconds_left(now)):
            self._waiting.pop(work, None)
            self.spend(work, wanted, now)
            return wanted
        if waiting is None:
            hit(work.limit)
            waiting = self._waiting[work] = _Waiting(now, now + BURST_SECONDS)
        waiting.most = max(waiting.most, wanted)
        if now < waiting.next_turn or self._holds_back(work, waiting, now):
            return 0
        waiting.next_turn = now + _TURN_SECONDS
        working = sum(now - other.next_turn < _TURN_SECONDS for other in self._waiting.values())
        granted = min(wanted, ceil(max(rate * _TURN_SECONDS / working, waiting.most / _MOST_TURNS)))
        if granted == wanted:
            del self._waiting[work]
        self.spend(work, granted, now)
        return granted

    def spend(self, work: "Work", count: int, now: float) -> None:
        """Count work that could not wait, so that other work does not come on top of it."""
        self._spent_until = min(max(self._spent_until, now) + count / work.limit.value, now + BURST_SECONDS)

    def _seconds_left(self, now: float) -> float:
        return BURST_SECONDS - max(0.0, self._spent_until - now)

    def _holds_back(self, work: "Work", waiting: _Waiting, now: float) -> bool:
        """Return whether work for many Services waits for calmer times."""
        is_large = waiting.most > work.limit.value * BURST_SECONDS
        if not is_large or not (work.may_end_by_itself or self._probes_are_slow()):
            return False
        if now - waiting.since < SLOW_PROBES_S.value:
            return True
        if not work.may_end_by_itself:
            hit(SLOW_PROBES_S)
        return False


@dataclass(frozen=True, slots=True, eq=False)
class Work:
    """One kind of work. If it *may_end_by_itself*, as a short fault does, it waits as long as it may."""

    limit: Limit
    may_end_by_itself: bool = False
