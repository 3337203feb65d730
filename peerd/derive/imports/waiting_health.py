"""Holds the imports whose new health can wait, and releases them service by service (decision D118).

One verdict of a probe may concern thousands of imports. An import reads the newest health whenever it is
derived, so it waits by not being marked dirty. If its health changes back meanwhile, it costs nothing.
"""

from collections.abc import Callable, Iterable
from enum import IntEnum
from itertools import islice

ImportKey = tuple[str, str]  # the link, and the service's `<namespace>/<name>`
_Imports = dict[ImportKey, None]


class Urgency(IntEnum):
    """What the newest health of its peers does to the calls of a service."""

    NO_MOVE = 0  # only reasons and statuses change
    MOVE = 1  # calls that work go to another cluster
    FAILING_CALLS = 2  # they leave a path that fails, or find Pods that they need


class WaitingHealth:
    """Nothing waits until `start`.

    *is_behind* returns whether an import lacks its newest health, or None if it lacks more than that.
    *derive* marks imports dirty.
    """

    def __init__(
        self, is_behind: Callable[[ImportKey], bool | None], derive: Callable[[Iterable[ImportKey]], None]
    ) -> None:
        self._is_behind, self._derive = is_behind, derive
        self._urgency: Callable[[ImportKey], Urgency] | None = None
        # The imports of each service, in the order in which the services began to wait.
        self._waiting: dict[Urgency, dict[str, _Imports]] = {
            Urgency.MOVE: {},
            Urgency.NO_MOVE: {},
        }
        self._changed: dict[str, None] = {}  # those of them whose Pods have changed
        self._hurried = 0

    def start(self, urgency: Callable[[ImportKey], Urgency]) -> None:
        """*urgency* judges the service of an import."""
        self._urgency = urgency

    def due(self, key: ImportKey) -> list[ImportKey]:
        """Return the imports to derive now, after the link of *key* has changed. They are of one service."""
        if self._urgency is None:
            return [key]
        was, imports = self._find(key[1])
        is_behind = self._is_behind(key)
        if is_behind is False:
            imports.pop(key, None)
        else:
            imports[key] = None
        urgency = Urgency.FAILING_CALLS if is_behind is None or not imports else self._urgency(key)
        self._hurried += bool(imports) and is_behind is not None and urgency is Urgency.FAILING_CALLS
        return self._place(key[1], imports, was, urgency)

    def reconsider(self, service: str) -> None:
        """Note that the Pods of a service have changed, so that its health may have become urgent."""
        if self._find(service)[1]:
            self._changed[service] = None

    def _find(self, service: str) -> tuple[Urgency | None, _Imports]:
        places = ((urgency, queue[service]) for urgency, queue in self._waiting.items() if service in queue)
        return next(places, (None, {}))

    def _place(self, service: str, imports: _Imports, was: Urgency | None, now: Urgency) -> list[ImportKey]:
        """Let a service wait, and keep its place if it already does. Return its imports if it cannot."""
        if was is not None and was is not now:
            del self._waiting[was][service]
        if now is Urgency.FAILING_CALLS:
            return list(imports)
        self._waiting[now][service] = imports
        return []

    def count(self, urgency: Urgency) -> int:
        """Return how many services wait."""
        return len(self._waiting[urgency])

    def take_hurried(self) -> int:
        """Return how many services could not wait, since the last call."""
        hurried, self._hurried = self._hurried, 0
        return hurried

    def release_urgent(self) -> None:
        """Let the next batch derive the services that can wait no longer. Call it between two batches."""
        changed, self._changed = self._changed, {}
        for service in changed:
            was, imports = self._find(service)
            if imports and self._urgency is not None:
                self._derive(self._place(service, imports, was, self._urgency(next(iter(imports)))))

    def release(self, urgency: Urgency, count: int) -> None:
        """Do the same for the first *count* services that wait."""
        queue = self._waiting[urgency]
        for service in list(islice(queue, count)):
            self._derive(queue.pop(service))
