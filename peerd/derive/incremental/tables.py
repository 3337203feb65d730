"""The common parts of all collections: records, dependencies and change tracking.

engine.py makes and runs the collections. graph.py defines each kind.
"""

from collections.abc import Callable, Container, Hashable, Iterable, ValuesView
from itertools import chain
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from peerd.derive.incremental.engine import Engine
    from peerd.derive.incremental.graph import Memo


class FlowError(ValueError):
    """The graph is built wrongly: a collection reads one that was made after it."""


class _Edge:
    """Maps each key of `table` to its watchers.

    Each edge belongs to one dependent collection. If that collection's function reads a record of `table`
    while it derives a key, the derived key becomes a watcher of the record.

    Most keys have one watcher, which is stored directly. A dictionary for each key would need a third of all
    memory. Several watchers are stored in a dictionary, in insertion order.
    """

    __slots__ = ("is_stored", "readers", "table", "watchers")

    def __init__(self, table: Collection[Any, Any]) -> None:
        self.table = table
        self.is_stored = not table.common
        self.readers: Callable[[Any], Iterable[Any]] | None = None
        self.watchers: dict[Any, Any] = {}

    def add(self, key: Any, watcher: Any) -> None:
        watchers = self.watchers.setdefault(key, watcher)
        if watchers is watcher:
            self.table.now_watched(key)
        elif type(watchers) is dict:
            watchers[watcher] = None
        elif watchers != watcher:
            self.watchers[key] = {watchers: None, watcher: None}

    def of(self, key: Any) -> dict[Any, None] | tuple[Any]:
        watchers = self.watchers.get(key, {})
        return watchers if type(watchers) is dict else (watchers,)

    def forget(self, key: Any, watcher: Any) -> None:
        watchers = self.watchers[key]
        if type(watchers) is dict:
            del watchers[watcher]
            if watchers:
                return
        del self.watchers[key]
        self.table.unwatched(key)


# The look-ups that were made to derive one record: edge, key, edge, key, ... Each pair occurs once. The
# tuple is flat, because there may be 50,000 such tuples.
_Lookups = tuple[Any, ...]


class Collection[K: Hashable, V]:
    """A keyed table of records. Read `values` only between batches; transformations use `Context`.

    Set `common` if the table has one or two records and nearly all dependent keys read them. Then the table
    does not store its readers, and after a change all dependent keys are derived again. Set the flag before
    the first look-up.
    """

    def __init__(self, engine: Engine, name: str) -> None:
        self.engine = engine
        self.name = name
        self.dirty: dict[Any, None] = {}
        self.rank = engine.enroll(self)
        self.common = False
        self.values: dict[K, V] = {}
        self._edges: dict[Collection[Any, Any], _Edge] = {}
        self._same_key: list[Collection[K, Any]] = []
        self._joined: list[tuple[Collection[K, Any], Container[K]]] = []
        self._listeners: list[Callable[[K, V | None, V | None], None]] = []

    def edge(self, dependent: Collection[Any, Any]) -> _Edge:
        """Return the edge through which *dependent* reads this collection.

        Raises:
            FlowError: *dependent* was made before this collection, so the graph would have a cycle.
        """
        edge = self._edges.get(dependent)
        if edge is None:
            if self.rank >= dependent.rank:
                raise FlowError(f"{dependent.name} cannot look at {self.name}, which was made after it")
            edge = self._edges[dependent] = _Edge(self)
        return edge

    def read_by(self, dependent: Collection[Any, Any], readers: Callable[[K], Iterable[Any]]) -> None:
        """Do not store which keys of *dependent* read a record. Ask `readers(key)` when the record changes.

        That saves about 150 bytes for each reader. *readers* may name too many, but never too few. It may use
        the `values` of earlier collections. Memos and gradual views need their stored readers.
        """
        edge = self.edge(dependent)
        edge.is_stored, edge.readers = False, readers

    def follow(self, dependent: Collection[K, Any], among: Collection[K, Any] | None = None) -> None:
        """From now on, whenever a record changes here, mark its key dirty in *dependent*.

        With *among*, mark only the keys that this other collection has.
        """
        if self.rank >= dependent.rank:
            raise FlowError(f"{dependent.name} cannot follow {self.name}, which was made after it")
        if among is None:
            self._same_key.append(dependent)
        else:
            self._joined.append((dependent, among.values))

    def listen(self, listener: Callable[[K, V | None, V | None], None]) -> None:
        """Call `listener(key, old, new)` at every change."""
        self._listeners.append(listener)

    def set(self, key: K, record: V | None) -> None:
        """Store a record, or remove it (None), and mark its readers as dirty."""
        values = self.values
        old = values.get(key)
        if old is record or (old is not None and old == record):
            return
        if record is None:
            del values[key]
        else:
            values[key] = record
        self._announce(key, old, record)

    def _announce(self, key: K, old: V | None, record: V | None) -> None:
        for dependent in self._same_key:
            dependent.dirty[key] = None
        for dependent, keys in self._joined:
            if key in keys:
                dependent.dirty[key] = None
        for dependent, edge in self._edges.items():
            if not edge.is_stored:
                if edge.readers is None:
                    dependent.redo()
                else:
                    dependent.dirty.update(dict.fromkeys(edge.readers(key)))
                continue
            watchers = edge.watchers.get(key)
            if type(watchers) is dict:
                dependent.dirty.update(watchers)
            elif watchers is not None:
                dependent.dirty[watchers] = None
        for listener in self._listeners:
            listener(key, old, record)

    def watched(self, key: K) -> bool:
        return any(key in edge.watchers for edge in self._edges.values())

    def redo(self) -> None:
        """Mark every key dirty."""
        raise NotImplementedError

    def now_watched(self, key: K) -> None:
        """React when *key* gets its first watcher in one edge. Subclasses may override this."""

    def unwatched(self, key: K) -> None:
        """React when *key* loses its last watcher in one edge. Subclasses may override this."""

    def run(self, key: Any) -> None:
        """Update one dirty key."""
        raise NotImplementedError


class Context:
    """Gives a transformation access to other collections. Every look-up becomes a dependency."""

    __slots__ = ("_key", "_lookups", "_owner")

    def __init__(self, owner: Collection[Any, Any]) -> None:
        self._owner = owner
        self._lookups: dict[tuple[_Edge, Any], None] = {}
        self._key: Any = None

    def get[K: Hashable, V](self, table: Collection[K, V], key: K) -> V | None:
        """Return the record of *key* in *table*, or None. For an index, that is a tuple of the members."""
        edge = table._edges.get(self._owner) or table.edge(self._owner)  # noqa: SLF001 - the hot path
        if edge.is_stored:
            self._lookups[edge, key] = None
        return table.values.get(key)

    def find[K2: Hashable, V2](self, index: Collection[K2, tuple[V2, ...]], key: K2) -> tuple[V2, ...]:
        """Return the records of an index's group, in the order of their keys; empty if there are none."""
        return self.get(index, key) or ()

    def ask[K: Hashable, V](self, memo: Memo[K, V], argument: K) -> V:
        """Return the memo's result for *argument*. The first call computes it."""
        edge = memo._edges.get(self._owner) or memo.edge(self._owner)  # noqa: SLF001 - the hot path
        self._lookups[edge, argument] = None
        try:
            return memo.values[argument]
        except KeyError:
            return memo.compute(argument)

    def same[K: Hashable, V](self, table: Collection[K, V]) -> V | None:
        """Return the record that a joined *table* has for the current key. No dependency is stored."""
        return table.values.get(self._key)


class UntrackedRead(Context):
    """Reads like a transformation, but stores no dependency. In a batch, some tables may be out of date."""

    __slots__ = ()

    def __init__(self, owner: Collection[Any, Any], key: Any = None) -> None:
        super().__init__(owner)
        self._key = key

    def get[K: Hashable, V](self, table: Collection[K, V], key: K) -> V | None:
        return table.values.get(key)

    def ask[K: Hashable, V](self, memo: Memo[K, V], argument: K) -> V:
        return memo.values[argument] if argument in memo.values else memo.function(self, argument)


class Tracked[K: Hashable, V](Collection[K, V]):
    """A collection whose records are computed by a function that reads other collections."""

    def __init__(self, engine: Engine, name: str) -> None:
        super().__init__(engine, name)
        self._lookups: dict[Any, _Lookups] = {}
        self._last: _Lookups = ()
        self._context = Context(self)

    def _begin(self, key: Any) -> Context:
        """Return the context for a run of *key*.

        Call `_remember` after the run, even after an exception, because the key must run again when its
        inputs change.
        """
        context = self._context
        context._key, context._lookups = key, {}  # noqa: SLF001 - a context belongs to its collection
        self.engine.runs += 1
        return context

    def _guarded(self, key: Any, function: Callable[..., Any], record: Any, nothing: Any) -> Any:
        """Run *function*. If it raises, record a fault for *key* alone and return *nothing*."""
        faults = self.engine.faults
        try:
            result = function(self._begin(key), key, record)
        except FlowError:
            raise
        except Exception as problem:  # noqa: BLE001 - one bad object must not stop derivation
            faults[self.name, key] = problem
            return nothing
        finally:
            self._remember(key)
        if faults:
            faults.pop((self.name, key), None)
        return result

    def _drop(self, key: Any) -> None:
        self._forget(key)
        self.engine.faults.pop((self.name, key), None)

    def _remember(self, key: Any) -> None:
        before, pairs = self._lookups.get(key, ()), self._context._lookups  # noqa: SLF001
        lookups = tuple(chain.from_iterable(pairs)) if pairs else ()
        if before == lookups:
            return
        for pair in zip(before[::2], before[1::2], strict=True) if before else ():
            if pair in pairs:
                del pairs[pair]
            else:
                pair[0].forget(pair[1], key)
        for edge, looked_at in pairs:  # only the new ones are left
            edge.add(looked_at, key)
        if lookups:
            # Neighbours, such as the services of one peer, often read the same records. They share one tuple.
            self._lookups[key] = self._last = self._last if lookups == self._last else lookups
        else:
            self._lookups.pop(key, None)

    def _forget(self, key: Any) -> None:
        before = self._lookups.pop(key, ())
        for edge, looked_at in zip(before[::2], before[1::2], strict=True) if before else ():
            edge.forget(looked_at, key)


class Output[K: Hashable, V]:
    """The changes in a collection since the last `take`: pairs of key and record (None if it was removed).

    `Engine.work` makes the pairs and frees the replaced records, a few at a time. So `take` is fast even
    after a batch of 50,000 changes.
    """

    def __init__(self, source: Collection[K, V]) -> None:
        self._engine = source.engine
        self.changes: dict[K, tuple[K, V | None]] = {}
        self._before: dict[K, V | None] = {}
        source.listen(self._changed)

    def _changed(self, key: K, old: V | None, new: V | None) -> None:
        before = self._before.setdefault(key, old)
        if before is new or (before is not None and before == new):
            # The record changed and then changed back within the batch.
            del self._before[key]
            self.changes.pop(key, None)
        else:
            self.changes[key] = (key, new)

    def take(self) -> ValuesView[tuple[K, V | None]]:
        """Return the changes since the last call. Call it after a commit, never inside a batch."""
        changes, self.changes = self.changes, {}
        if self._before:
            self._engine.let_go(self._before)
            self._before = {}
        return changes.values()
