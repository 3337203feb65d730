"""Gathers new Services, so that a stream of them takes few batches.

A batch with a new Service derives its Pods again, with all their other Services. Peers, gateways and their
istiods then each have an update to apply. Nobody calls a Service that has only just appeared, so it can wait.
"""

from collections.abc import Container, Mapping

from peerd.limits import NEW_SERVICES_S, hit
from peerd.model.changes import Change, ObjectChange

_PAUSE = 10  # times the duration of the last batch with new Services


class NewServices:
    """Call `begin` and `end` around each batch. Times are monotonic."""

    def __init__(self) -> None:
        self.waiting: dict[object, Change] = {}
        self._known: Container[str] | None = None
        self._began: float | None = None  # set during a batch with new Services
        self._due = 0.0

    def start(self, known: Container[str]) -> None:
        """Until this call, nothing waits. *known* has the Services of all batches that have ended."""
        self._known = known

    def seconds_left(self, now: float) -> float | None:
        """Return how soon the waiting Services need a batch, or None if there are none."""
        return max(0.0, self._due - now) if self.waiting else None

    def begin(self, queue: Mapping[object, Change], now: float) -> list[Change]:
        """Return the changes to derive now. One of *queue* replaces a waiting one with the same key."""
        changes = {**self.waiting, **queue}
        new = {key: change for key, change in changes.items() if self._is_new(change)}
        self.waiting = new if now < self._due else {}
        self._began = now if new and not self.waiting else None
        return [change for key, change in changes.items() if key not in self.waiting]

    def end(self, now: float) -> None:
        if self._began is not None:
            pause = _PAUSE * (now - self._began)
            if pause > NEW_SERVICES_S.value:
                hit(NEW_SERVICES_S)
            self._due = now + min(pause, NEW_SERVICES_S.value)

    def _is_new(self, change: Change) -> bool:
        if self._known is None or not isinstance(change, ObjectChange) or change.kind != "Service":
            return False
        return change.object is not None and str(change.key) not in self._known
