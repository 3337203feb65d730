"""Gathers new Services, so that a stream of them takes few batches.

For a new Service, peerd derives its Pods again, with all their other Services. Each such batch also sends an
update to the gateways and the peers. No working call depends on a new Service yet, so it can wait.
"""

from collections.abc import Container, Mapping

from peerd.limits import NEW_SERVICES_S, hit
from peerd.model.changes import Change, ObjectChange

_PAUSE = 10  # after a batch with new Services, the next ones wait this many times as long as it took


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
        """Return the changes to derive now. A change in *queue* replaces a waiting one with the same key."""
        changes = {**self.waiting, **queue}
        if now < self._due:
            self.waiting = {key: change for key, change in changes.items() if self._is_new(change)}
            self._began = None
            return [change for key, change in changes.items() if key not in self.waiting]
        self.waiting = {}
        self._began = now if any(map(self._is_new, changes.values())) else None
        return list(changes.values())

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
