"""Spreads one large change over several batches, so that its first results can be used early."""

from collections.abc import Callable, Hashable, Iterable
from math import ceil
from typing import Any

from peerd.derive.incremental.engine import Engine
from peerd.derive.incremental.graph import Memo, Union, View
from peerd.derive.incremental.tables import Collection
from peerd.limits import GRADUAL_CHANGES, GRADUAL_READERS, hit

GROUPS_IN_STEP = 64

_Reader = tuple[Collection[Any, Any], Any]  # a collection, and the key that it derives


class Gradual[K: Hashable, V](View[K, V]):
    """A view whose readers wait in a queue if `can_wait(old, new)` is true, and otherwise run all at once.

    Only a few run in each batch, so that other changes are not delayed. `replaced` holds the old records of a
    key while some readers still use them. The functions get a reader's key:

    - `cost` says for how many readers it counts. A memo's result also counts for each record that shares it.
    - `due` returns the readers that run in its place, so it can put that reader off.
    - `concerned(old, new)` returns a test of whether it must run, or None if all must.
    """

    def __init__(
        self,
        engine: Engine,
        name: str,
        source: Collection[K, V],
        can_wait: Callable[[V, V], bool],
        *,
        cost: Callable[[Any], int] = lambda _reader: 1,
        due: Callable[[Any], Iterable[Any]] = lambda reader: (reader,),
        concerned: Callable[[V, V], Callable[[Any], bool] | None] = lambda _old, _new: None,
    ) -> None:
        super().__init__(engine, name, source, can_wait)
        self._cost, self._due, self._concerned = cost, due, concerned
        self._waiting: dict[Hashable, dict[_Reader, None]] = {}  # by turn
        self._old: dict[Hashable, tuple[V, ...]] = {}
        self.replaced: Collection[Any, tuple[V, ...]] = Collection(engine, f"replaced {name}")

    def _changed(self, key: K, old: V | None, new: V | None) -> None:
        if old is not None and new is not None and self._same_part(old, new):
            if len(self._old.get(key, ())) < GRADUAL_CHANGES.value:
                readers = [(dependent, key) for dependent in self._same_key]
                readers += ((dependent, to) for dependent, edge in self._edges.items() for to in edge.of(key))
                concerns = self._concerned(old, new)
                self._enqueue(key, old, (each for each in readers if concerns is None or concerns(each[1])))
                self.dirty[None] = None  # by its run, the earlier collections have all changes of this batch
                return
            hit(GRADUAL_CHANGES)
        self._announce(key, old, new)
        self._done(key)

    def _enqueue(self, key: K, old: V, readers: Iterable[_Reader]) -> None:
        self._waiting.setdefault(key, {}).update(dict.fromkeys(readers))
        self._old[key] = (*self._old.get(key, ()), old)

    def _done(self, key: Hashable) -> None:
        if self._old.pop(key, None):
            del self._waiting[key]
            self.replaced.set(key, None)

    def _release(self, dependent: Collection[Any, Any], reader: Any) -> bool:
        """Mark what is due in place of a reader dirty. Return whether anything is."""
        dependent.dirty.update(due := dict.fromkeys(self._due(reader)))
        return bool(due)

    def run(self, _key: Any) -> None:
        """Release some readers, round-robin by key. The view stays dirty while more readers wait."""
        room = GRADUAL_READERS.value
        while room > 0 and self._waiting:
            key = next(iter(self._waiting))
            readers = self._waiting[key] = self._waiting.pop(key)  # its next turn comes last
            while room > 0 and readers:
                (dependent, reader), _ = readers.popitem()
                self._release(dependent, reader)
                shared_by = dependent.count_readers(reader) if isinstance(dependent, Memo) else 0
                room -= self._cost(reader) + shared_by
            if not readers:
                self._done(key)
        for key, old in self._old.items():
            self.replaced.set(key, old)
        if self._waiting:
            hit(GRADUAL_READERS)
            self.dirty[None] = None


class Stepwise[K: Hashable, V](Gradual[K, V]):
    """The same queue for results that must not show half a change. Each reader's key is a pair.

    Readers whose keys end alike run in one step, even if they read different records. The engine's
    `has_more_steps` holds other changes back until the last step, so there are no `replaced` records.
    """

    def _enqueue(self, _key: K, _old: V, readers: Iterable[_Reader]) -> None:
        for dependent, reader in readers:
            self._waiting.setdefault(reader[1], {})[dependent, reader] = None

    def run(self, _key: Any) -> None:
        room = ceil(GROUPS_IN_STEP * self.engine.step_size)
        while room and self._waiting:
            readers = self._waiting.pop(next(iter(self._waiting)))
            room -= max(self._release(*each) for each in readers)
        if self._waiting:
            self.dirty[None] = None
            self.engine.has_more_steps = True
        else:
            self.engine.step_size = 1


class AfterSteps[K: Hashable, V](Union[K, V]):
    """The records of *source*, which change here only with the last step. Make it after each `Stepwise`."""

    def __init__(self, engine: Engine, name: str, source: Collection[K, V]) -> None:
        super().__init__(engine, name, (source,))

    def run(self, key: K) -> None:
        if self.engine.has_more_steps:
            self.dirty[key] = None
        else:
            super().run(key)
