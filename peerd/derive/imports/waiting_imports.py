"""The one queue of services whose imports lack a new health or a peer's return (decision D118).

One verdict of a probe, or one waypoint of a peer, may concern thousands of imports. An import reads the
newest state whenever it is derived, so it waits by not being marked dirty. If that state changes back
meanwhile, it costs nothing.
"""

from collections.abc import Callable, Collection, Iterable
from enum import Enum, auto

ImportKey = tuple[str, str]  # the link, and the service's `<namespace>/<name>`

Judge = Callable[[ImportKey], Collection[str] | None]
"""Returns None if an import's service cannot wait, and otherwise the links whose slowness holds it back."""


class Futile(frozenset[str]):
    """The judge's result for a change that would only spread failing calls over more failing peers."""

    __slots__ = ()


class Lag(Enum):
    """Whether an import is out of date, and whether its update may wait."""

    NOTHING = auto()  # it is up to date
    MAY_WAIT = auto()  # only its health has changed, or its Pods are ready again
    MUST_NOT_WAIT = auto()


class WaitingImports:
    """Nothing waits until `start`. *derive* marks imports dirty."""

    def __init__(
        self, lag_of: Callable[[ImportKey], Lag], derive: Callable[[Iterable[ImportKey]], None]
    ) -> None:
        self._lag_of, self._derive = lag_of, derive
        self._judge: Judge | None = None
        self.services: dict[str, Collection[str]] = {}
        """Those that wait, the longest first, each with these links."""
        self._imports: dict[str, dict[ImportKey, None]] = {}
        self._changed: dict[str, None] = {}  # those of them that must be judged again
        self._hurried = 0

    def start(self, judge: Judge) -> None:
        self._judge = judge

    def due(self, key: ImportKey) -> list[ImportKey]:
        """Return the imports to derive now, after the state of *key* has changed. They are of one service."""
        if self._judge is None:
            return [key]
        service, lag = key[1], self._lag_of(key)
        imports = self._imports.setdefault(service, {})
        if lag is Lag.NOTHING:
            imports.pop(key, None)
        else:
            imports[key] = None
        if lag is Lag.MUST_NOT_WAIT or not imports:
            return self._remove(service)
        due = self._wait_or_remove(service, self._judge(key))
        self._hurried += bool(due)
        return due

    def reconsider(self, service: str) -> None:
        """Note that something else about a service has changed, so that it may no longer be able to wait."""
        if service in self.services:
            self._changed[service] = None

    def take_hurried(self) -> int:
        """Return how many services could not wait, since the last call."""
        hurried, self._hurried = self._hurried, 0
        return hurried

    def release_urgent(self) -> None:
        """Let the next batch derive the services that can wait no longer. Call it between two batches."""
        changed, self._changed = self._changed, {}
        for service in changed:
            if (imports := self._imports.get(service)) and self._judge is not None:
                self._derive(self._wait_or_remove(service, self._judge(next(iter(imports)))))

    def release(self, services: Iterable[str]) -> None:
        """Do the same for the *services* whose turn has come."""
        for service in list(services):
            self._derive(self._remove(service))

    def _wait_or_remove(self, service: str, links: Collection[str] | None) -> list[ImportKey]:
        if links is None:
            return self._remove(service)
        self.services[service] = links  # one that already waits keeps its place
        return []

    def _remove(self, service: str) -> list[ImportKey]:
        self.services.pop(service, None)
        return list(self._imports.pop(service, ()))
