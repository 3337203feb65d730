"""Collections that derive their records from other collections and update them incrementally (decision D3).

A program is a graph of collections, which are keyed tables of frozen records. The graph is built once, in
dependency order: a collection may read only collections made before it. Records enter through inputs. All
other collections compute their records by pure functions, and the engine remembers which records each
function read.

    engine = Engine()
    pods: Input[str, Pod] = engine.input("pods")
    nodes: Input[str, Node] = engine.input("nodes")
    workloads = engine.derive("workloads", pods, lambda ctx, key, pod: locate(pod, ctx.get(nodes, pod.node)))
    out = engine.output(workloads)

    engine.submit([(pods, "shop/a", pod), (nodes, "n1", node)])  # queued: one batch
    while not engine.work(should_yield):                         # runs in slices, in topological order
        ...                                                      # nothing is visible yet
    engine.commit()                                              # one revision
    out.take()                                                   # the changes, as (key, record or None)

`Engine` has one method to make each kind of collection, except those that delay a change (steps.py). If a new
record equals the old one, the records that depend on it are not derived again.

Results do not depend on the order of changes. Dirty keys are kept in insertion order, so that the same
sequence of changes always runs the same steps in the same order.
"""

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from itertools import compress, islice
from typing import Any

from peerd.derive.incremental.graph import (
    Aggregate,
    Derived,
    DerivedMany,
    Filter,
    Index,
    Input,
    Memo,
    Merged,
    PartialIndex,
    Switched,
    Tally,
    Total,
    Union,
    View,
)
from peerd.derive.incremental.tables import Collection, Context, FlowError, Output

__all__ = ["Collection", "Context", "Engine", "FlowError", "Index", "Input", "Output", "Total"]

_FREED_AT_ONCE = 1000

_Put = tuple[Input[Any, Any], Any, Any]


class Engine:
    """The graph and its scheduler.

    `runs` counts the calls of transformations and memos. `revision` counts the committed batches. `faults`
    holds the exceptions that transformations raised, by collection and key. A key with a fault has no record.
    Such a key is derived again when one of its inputs changes. All other keys are derived as usual.
    """

    def __init__(self) -> None:
        self.runs = 0
        self.revision = 0
        self.has_more_steps = False  # the batch is a step of a large change, and not its last (steps.py)
        self.step_size = 1.0  # the next step's share of GROUPS_IN_STEP
        self.faults: dict[tuple[str, Any], Exception] = {}
        self._collections: list[Collection[Any, Any]] = []
        self._memos: list[Memo[Any, Any]] = []
        self._queue: list[Iterator[_Put]] = []
        self._steps: Iterator[None] | None = None  # of the open batch
        self._finished = False
        self._dirty: list[dict[Any, None]] = []  # the dirty keys of each collection
        self._garbage: list[dict[Any, Any]] = []

    def enroll(self, collection: Collection[Any, Any]) -> int:
        """Return the rank of a new collection: its position in the order of derivation."""
        self._collections.append(collection)
        self._dirty.append(collection.dirty)
        return len(self._collections)

    # -- building the graph ------------------------------------------------------------------------------

    def input(self, name: str) -> Input[Any, Any]:
        """Make a collection that is filled through `submit`."""
        return Input(self, name)

    def derive[K: Hashable, V, V2](
        self,
        name: str,
        source: Collection[K, V],
        function: Callable[[Context, K, V], V2 | None],
        *,
        joined: Sequence[Collection[K, Any]] = (),
    ) -> Derived[K, V, V2]:
        """Make a collection with at most one record for each source record: `function(context, key, record)`.

        *joined* are collections with the same keys. The function reads them with `context.same(table)`. When
        a record changes in a joined collection, the function runs again if *source* has that key. So the
        engine does not need to store a dependency for each key. Let the smallest table be the *source*.
        """
        return Derived(self, name, source, function, joined)

    def derive_many[K: Hashable, V, K2: Hashable, V2](
        self,
        name: str,
        source: Collection[K, V],
        function: Callable[[Context, K, V], Mapping[K2, V2]],
        *,
        joined: Sequence[Collection[K, Any]] = (),
    ) -> DerivedMany[K, V, K2, V2]:
        """Make a collection with any number of records for each source record. *function* sets the keys."""
        return DerivedMany(self, name, source, function, joined)

    def index[K: Hashable, V, K2: Hashable](
        self,
        name: str,
        source: Collection[K, V] | Sequence[Collection[Any, V]],
        keys: Callable[[K, V], Iterable[K2]],
        *,
        wanted: Collection[K2, Any] | None = None,
    ) -> Index[K2, V]:
        """Group the records of *source*: `keys(key, record)` returns the groups, each at most once.

        Records from different sources must have different keys if they are in the same group.
        If few groups are needed, give their keys as *wanted*. The index then has no others.
        """
        sources = (source,) if isinstance(source, Collection) else source
        if wanted is None:
            return Index(self, name, sources, keys)
        return PartialIndex(self, name, sources, keys, wanted=wanted)

    def index_parts[V, K2: Hashable, V2](
        self,
        name: str,
        sources: Sequence[Collection[Any, V]],
        keys: Callable[[Any, V], Iterable[K2]],
        parts: Callable[[V], Mapping[K2, V2]],
        *,
        wanted: Collection[K2, Any] | None = None,
    ) -> Index[K2, V2]:
        """Like `index`, but a group holds only its part of a record: `parts(record)[group]`.

        Use it if a record may be in hundreds of groups, as a Pod is if many Services select it. When the
        record joins one more, the readers of the others do not run again.
        """
        if wanted is None:
            return Index(self, name, sources, keys, parts)
        return PartialIndex(self, name, sources, keys, parts, wanted=wanted)

    def union[K: Hashable, V](self, name: str, *sources: Collection[K, V]) -> Union[K, V]:
        """Join all records of *sources*. If two sources have the same key, the earlier source wins."""
        return Union(self, name, sources)

    def filter[K: Hashable, V](
        self, name: str, sources: Sequence[Collection[K, V]], keeps: Callable[[V], bool]
    ) -> Filter[K, V]:
        """Keep records for which the pure function *keeps* returns true. *sources* must not share keys."""
        return Filter(self, name, sources, keeps)

    def while_any[K: Hashable, V](
        self, switch: Collection[Any, Any], source: Collection[K, V]
    ) -> Collection[K, V]:
        """Keep the records of *source* only while *switch* has a record. Use it for a rare feature."""
        return Switched(self, f"{source.name}, while there are {switch.name}", source, switch)

    def view[K: Hashable, V](
        self, name: str, source: Collection[K, V], same_part: Callable[[V, V], bool]
    ) -> View[K, V]:
        """Make a view of *source*. The view's readers run again only if *same_part*(old, new) is false."""
        return View(self, name, source, same_part)

    def merge[K2: Hashable, V, V2](
        self,
        name: str,
        index: Index[K2, V],
        merge: Callable[[tuple[V, ...]], V2],
        adds_nothing: Callable[[V2, V], bool],
    ) -> Merged[K2, V, V2]:
        """Make a collection with `merge(group)` for each group of *index*, which may have thousands."""
        return Merged(self, name, index, merge, adds_nothing)

    def memo[K: Hashable, V](self, name: str, function: Callable[[Context, K], V]) -> Memo[K, V]:
        """Make a cache of *function*: `context.ask(memo, argument)` returns `function(context, argument)`."""
        memo = Memo(self, name, function)
        self._memos.append(memo)
        return memo

    def aggregate[K2: Hashable](
        self,
        name: str,
        sources: Sequence[Collection[Any, Any]],
        contributions: Callable[[Any, Any], Iterable[tuple[K2, int]]],
    ) -> Aggregate[K2]:
        """Make a collection of sums: `contributions(key, record)` returns pairs of group and amount.

        *contributions* is called with the old and the new record of each change, so it must be a pure
        function. A change costs O(1), however many records there are.
        """
        return Aggregate(self, name, sources, contributions)

    def tally[V, K2: Hashable, V2](
        self,
        name: str,
        source: Collection[Any, V],
        contributions: Callable[[V], Iterable[tuple[K2, V2, int]]],
    ) -> Tally[K2, V2]:
        """Like `aggregate`, but `contributions(record)` returns a group, a kind and an amount."""
        return Tally(self, name, source, contributions)

    def distinct[V, K: Hashable](
        self, name: str, sources: Sequence[Collection[Any, V]], values: Callable[[V], Iterable[K]]
    ) -> Collection[K, K]:
        """Make a collection that has each of the *values* of all records once, as key and as record."""
        sums = self.aggregate(f"{name}: sums", sources, lambda _key, record: [(v, 1) for v in values(record)])
        present = self.view(f"{name}: present", sums, lambda _old, _new: True)
        return self.derive(name, present, lambda _ctx, value, _total: value)

    def output[K: Hashable, V](self, source: Collection[K, V]) -> Output[K, V]:
        """Make an `Output` that records all later changes in *source*."""
        return Output(source)

    # -- running it --------------------------------------------------------------------------------------

    def submit(self, puts: Iterable[tuple[Input[Any, Any], Any, Any]]) -> None:
        """Queue changes of inputs: (input, key, record or None). May be called at any time.

        `work` reads *puts* in slices. A batch takes all changes that are in the queue when the batch starts.
        Later changes wait for the next batch.
        """
        self._queue.append(iter(puts))

    def let_go(self, records: dict[Any, Any]) -> None:
        """Free *records* in slices, in the next batch. Freeing 50,000 at once would take ten milliseconds."""
        if len(records) > _FREED_AT_ONCE:
            self._garbage.append(records)

    @property
    def idle(self) -> bool:
        """Whether no batch is open, and none is needed."""
        return self._steps is None and not self._queue and not any(self._dirty)

    def work(self, should_yield: Callable[[], bool] = lambda: False) -> bool:
        """Run the batch. Return True when it is done, or False if *should_yield* asked for a pause.

        *should_yield* is called after every eighth step. A step takes microseconds.
        """
        if self._steps is None:
            queue, self._queue, self._finished = self._queue, [], False
            self._steps, self.has_more_steps = self._run(queue), False
        for _ in islice(self._steps, 0, None, 8):
            if should_yield():
                return False
        self._finished = True
        return True

    def _run(self, batch: list[Iterator[_Put]]) -> Iterator[None]:
        while self._garbage:
            records = self._garbage.pop()
            while records:
                records.popitem()
                yield
        for puts in batch:
            for table, key, record in puts:
                table.set(key, record)
                yield
        # A change affects few collections. `compress` is lazy, so it also sees keys that get dirty later.
        for collection in compress(self._collections, self._dirty):
            # Only collections of a lower rank can mark keys here as dirty, and they have already run.
            keys = list(collection.dirty)
            collection.dirty.clear()
            for key in keys:
                collection.run(key)
                yield

    def commit(self) -> int:
        """Close the batch and return its revision. After that, `Output.take` may be called.

        Raises RuntimeError if `work` has not finished the batch.
        """
        if self._steps is None or not self._finished:
            raise RuntimeError("commit() was called before work() finished the batch")
        # In reverse order: when one memo forgets a result, an earlier memo may have results to forget, too.
        for memo in reversed(self._memos):
            memo.sweep()
        self._steps = None
        self.revision += 1
        return self.revision
