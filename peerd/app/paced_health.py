"""Lets derivation follow the changes of health that can wait, at the pace of the budget (decision D118)."""

from peerd.derive.imports.waiting_health import Urgency, WaitingHealth
from peerd.limits import HEALTH_REASONS, RETURNING_NAMES
from peerd.model.work_budget import Work, WorkBudget

_ASK_SECONDS = 0.25


class PacedHealth:
    """Releases waiting services when the budget has room for them. Times are monotonic."""

    def __init__(self, waiting: WaitingHealth, budget: WorkBudget) -> None:
        self._waiting, self._budget = waiting, budget
        self._work = {
            Urgency.MOVE: Work(RETURNING_NAMES),
            Urgency.NO_MOVE: Work(HEALTH_REASONS, may_end_by_itself=True),
        }

    @property
    def seconds_left(self) -> float | None:
        """How soon to call `release` again, or None if nothing waits."""
        return _ASK_SECONDS if any(map(self._waiting.count, self._work)) else None

    def count_urgent(self, now: float) -> None:
        """Call this before other work learns of a commit."""
        self._budget.spend(self._work[Urgency.MOVE], self._waiting.take_hurried(), now)

    def release(self, now: float) -> None:
        """Give the next batch the services whose turn has come."""
        self._waiting.release_urgent()
        for urgency, work in self._work.items():
            self._waiting.release(urgency, self._budget.take(work, self._waiting.count(urgency), now))
