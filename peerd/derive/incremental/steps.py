"""Splits one large change into steps, so that its first results can be used while the others are derived.

Each step is a batch. Unlike with a gradual view, readers that belong together stay in one step, and what must
not see half of the change can wait for the last one.
"""

from collections.abc import Callable, Hashable, Iterable
from math import ceil
from typing import Any

from peerd.derive.incremental.engine import Engine
from peerd.derive.incremental.graph import Concerned, Union, View
from peerd.derive.incremental.tables import Collection, K, V

GROUPS_IN_STEP = 64


class Stepwise(View[K, V]):
    """A view whose readers run in steps if `can_wait(old, new)` is true, and otherwise all at once.

    Readers with the same `group(reader's key)` run in the same step, even if they read different records.
    `due(reader's key)` returns the readers that run in its place, so it can put that reader off.
    """

    def __init__(
        self,
        engine: Engine,
        name: str,
        source: Collection[K, V],
        can_wait: Callable[[V, V], bool],
        group: Callable[[Any], Hashable],
        *,
        due: Callable[[Any], Iterable[Any]],
        concerned: Concerned = lambda _old, _new: None,
    ) -> None:
        super().__init__(engine, name, source, can_wait)
        self._group, self._due, self._concerned = group, due, concerned
        self._waiting: dict[Hashable, list[tuple[Collection[Any, Any], Any]]] = {}

    def _changed(self, key: K, old: V | None, new: V | None) -> None:
        if old is None or new is None or not self._same_part(old, new):
            self._announce(key, old, new)
            return
        for dependent, reader in self.readers(key, self._concerned(old, new)):
            self._waiting.setdefault(self._group(reader), []).append((dependent, reader))
        self.dirty[None] = None

    def run(self, _key: Any) -> None:
        """Mark the readers of the next step dirty. The view stays dirty while more of them wait."""
        room = ceil(GROUPS_IN_STEP * self.engine.step_size)
        while room and self._waiting:
            readers = self._waiting.pop(next(iter(self._waiting)))
            due = [(dependent, key) for dependent, reader in readers for key in self._due(reader)]
            for dependent, key in due:
                dependent.dirty[key] = None
            room -= bool(due)
        if self._waiting:
            self.dirty[None] = None
            self.engine.has_more_steps = True
        else:
            self.engine.step_size = 1


class Deferring(View[K, V]):
    """A view that hides a change if `can_wait(old, new)` is true, and calls `deferred(key)` in its place."""

    def __init__(
        self,
        engine: Engine,
        name: str,
        source: Collection[K, V],
        can_wait: Callable[[V, V], bool],
        deferred: Callable[[K], None],
    ) -> None:
        super().__init__(engine, name, source, can_wait)
        self._deferred = deferred

    def _changed(self, key: K, old: V | None, new: V | None) -> None:
        if old is None or new is None or not self._same_part(old, new):
            self._announce(key, old, new)
        else:
            self.dirty[key] = None  # by its run, the earlier collections have all changes of this batch

    def run(self, key: K) -> None:
        self._deferred(key)


class AfterSteps(Union[K, V]):
    """The records of *source*, which change here only with the last step. Make it after each `Stepwise`."""

    def __init__(self, engine: Engine, name: str, source: Collection[K, V]) -> None:
        super().__init__(engine, name, (source,))

    def run(self, key: K) -> None:
        if self.engine.has_more_steps:
            self.dirty[key] = None
        else:
            super().run(key)
