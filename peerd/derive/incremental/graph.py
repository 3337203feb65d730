"""The kinds of collection. engine.py makes and runs them."""

from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple, cast

from peerd.derive.incremental.tables import Collection, Context, FlowError, Tracked
from peerd.model.record import shared

if TYPE_CHECKING:
    from peerd.derive.incremental.engine import Engine


class Total(NamedTuple):
    """The value of one group of an aggregate: the number of its contributions, and their sum."""

    records: int
    amount: int


_NOTHING = Total(0, 0)
_FEW = 16  # a group with no more members than this is always merged again


class Input[K: Hashable, V](Collection[K, V]):
    """Records from outside, changed only through `Engine.submit`."""


class Derived[K: Hashable, V, V2](Tracked[K, V2]):
    """At most one record, under the same key, for each record of the source."""

    def __init__(
        self,
        engine: Engine,
        name: str,
        source: Collection[K, V],
        function: Callable[[Context, K, V], V2 | None],
        joined: Sequence[Collection[K, Any]],
    ) -> None:
        super().__init__(engine, name)
        self._source = source
        self._function = function
        self._follow_source()
        for table in joined:
            table.follow(self, among=source)

    def _follow_source(self) -> None:
        self._source.follow(self)

    def redo(self) -> None:
        self.dirty.update(dict.fromkeys(self._source.values))

    def run(self, key: K) -> None:
        record = self._source.values.get(key)
        if record is None:
            self._drop(key)
            self.set(key, None)
        else:
            self.set(key, self._guarded(key, self._function, record, None))


class DerivedMany[K: Hashable, V, K2: Hashable, V2](Tracked[K2, V2]):
    """Any number of records for each record of the source.

    If two source records give the same key, the one with the smaller source key wins. When the winning source
    record is removed, the other source record takes its place.
    """

    def __init__(
        self,
        engine: Engine,
        name: str,
        source: Collection[K, V],
        function: Callable[[Context, K, V], Mapping[K2, V2]],
        joined: Sequence[Collection[K, Any]],
    ) -> None:
        super().__init__(engine, name)
        self._source = source
        self._function = function
        self._given: dict[K, K2 | list[K2]] = {}  # a single key is stored without a list, to save memory
        self._givers: dict[K2, Any] = {}  # for each derived key: the source key that wins
        self._rivals: dict[K2, dict[Any, V2]] = {}  # for keys with several sources: each source's record
        dependent = cast("Collection[K, Any]", self)
        source.follow(dependent)
        for table in joined:
            table.follow(dependent, among=source)

    def redo(self) -> None:
        self.dirty.update(dict.fromkeys(self._source.values))

    def run(self, key: Any) -> None:
        record = self._source.values.get(key)
        given: Mapping[K2, V2] = {}
        if record is None:
            self._drop(key)
        else:
            given = self._guarded(key, self._function, record, {})
        before = self._given.get(key, [])
        if given:
            self._given[key] = list(given) if len(given) > 1 else next(iter(given))
        else:
            self._given.pop(key, None)
        for out in before if isinstance(before, list) else (before,):
            if out not in given:
                self._take_back(out, key)
        for out, result in given.items():
            self._give(out, key, result)

    def _give(self, out: K2, key: K, record: V2) -> None:
        giver = self._givers.setdefault(out, key)
        rivals = self._rivals.get(out)
        if rivals is None:
            if giver == key:
                self.set(out, record)
                return
            rivals = self._rivals[out] = {giver: self.values[out]}
        rivals[key] = record
        self._choose(out, rivals)

    def _take_back(self, out: K2, key: K) -> None:
        rivals = self._rivals.get(out)
        if rivals is None:
            del self._givers[out]
            self.set(out, None)
            return
        del rivals[key]
        self._choose(out, rivals)

    def _choose(self, out: K2, rivals: dict[Any, V2]) -> None:
        winner = self._givers[out] = min(rivals)
        self.set(out, rivals[winner])
        if len(rivals) == 1:
            del self._rivals[out]


class Index[K2: Hashable, V](Collection[K2, tuple[V, ...]]):
    """Records grouped under keys that a function returns. Each group is a tuple in key order.

    With *parts*, a group holds `parts(record)[group]` instead of the whole record.
    """

    def __init__(
        self,
        engine: Engine,
        name: str,
        sources: Sequence[Collection[Any, Any]],
        keys: Callable[[Any, Any], Iterable[K2]],
        parts: Callable[[Any], Mapping[K2, V]] | None = None,
    ) -> None:
        super().__init__(engine, name)
        # If a group has one member, only the member's key is stored here: `_join` puts its record into
        # `values` at once.
        self._groups: dict[K2, Any] = {}
        self.sources, self.groups_of = tuple(sources), keys
        self._parts = parts
        for source in sources:
            source.listen(self._changed)

    def _changed(self, key: Any, old: Any, new: Any) -> None:
        groups = () if new is None else tuple(self.groups_of(key, new))
        if old is not None:
            kept = set(groups)  # there, `_join` replaces the record in place
            for group in self.groups_of(key, old):
                if group not in kept:
                    self._leave(group, key)
        if groups:
            self._join_all(groups, key, new)

    def _join_all(self, groups: Iterable[K2], key: Any, record: Any) -> None:
        parts = None if self._parts is None else self._parts(record)
        for group in groups:
            self._join(group, key, record if parts is None else parts[group])

    def keys_of(self, group: K2) -> Sequence[Any]:
        """Return the keys that the members of *group* have in their sources."""
        members = self._groups.get(group)
        if members is None:
            return ()
        return members.keys if type(members) is _Members else (members,)

    def _leave(self, group: K2, key: Any) -> None:
        members = self._groups.get(group)
        if type(members) is _Members:
            if members.remove(key):
                self.dirty[group] = None
        elif members == key:
            del self._groups[group]
            self.dirty[group] = None

    def _join(self, group: K2, key: Any, new: V) -> None:
        members = self._groups.setdefault(group, key)
        if type(members) is not _Members:
            if members == key:
                # A shortcut: most groups have one member. For example, an address has one Pod.
                self.set(group, (new,))
                return
            members = self._groups[group] = _Members(members, self.values[group][0])
        members.put(key, new)
        self.dirty[group] = None

    def run(self, key: Any) -> None:
        members = self._groups.get(key)
        if members is None:
            self.set(key, None)
        elif type(members) is _Members:  # else `_join` has set it
            if not members.records:
                del self._groups[key]
            self.set(key, tuple(members.records) or None)


class PartialIndex[K2: Hashable, V](Index[K2, V]):
    """An index that has only the groups whose keys are in *wanted*. Other records cost no memory.

    When keys become wanted, all sources are read once, in one step.
    """

    def __init__(
        self,
        engine: Engine,
        name: str,
        sources: Sequence[Collection[Any, Any]],
        keys: Callable[[Any, Any], Iterable[K2]],
        parts: Callable[[Any], Mapping[K2, V]] | None = None,
        *,
        wanted: Collection[K2, Any],
    ) -> None:
        super().__init__(engine, name, sources, self._kept_keys, parts)
        self._all_keys = keys
        self._kept: set[K2] = set()
        self._new: set[K2] = set()
        wanted.listen(self._wanted_changed)

    def _kept_keys(self, key: Any, record: Any) -> Iterable[K2]:
        return [group for group in self._all_keys(key, record) if group in self._kept]

    def _changed(self, key: Any, old: Any, new: Any) -> None:
        if self._kept:
            super()._changed(key, old, new)

    def _wanted_changed(self, group: K2, old: Any, new: Any) -> None:
        if old is None:
            self._new.add(group)
            self.dirty[group] = None
        elif new is None:
            self._new.discard(group)
            self._kept.discard(group)
            self._groups.pop(group, None)
            self.dirty[group] = None

    def run(self, key: Any) -> None:
        if self._new:
            for source in self.sources:
                for member, record in source.values.items():
                    if groups := [group for group in self._all_keys(member, record) if group in self._new]:
                        self._join_all(groups, member, record)
            self._kept |= self._new
            self._new.clear()
            self.dirty.clear()  # the new groups are among the keys that are being run
        super().run(key)


class Merged[K2: Hashable, V, V2](Derived[K2, tuple[V, ...], V2]):
    """`merge(group)` for each group of an index.

    A large group is not merged again for a new member if `adds_nothing(merged record, member)` is true.
    Otherwise, filling a group one by one would take quadratic time.
    """

    def __init__(
        self,
        engine: Engine,
        name: str,
        index: Index[K2, V],
        merge: Callable[[tuple[V, ...]], V2],
        adds_nothing: Callable[[V2, V], bool],
    ) -> None:
        self._index, self._adds_nothing = index, adds_nothing
        super().__init__(engine, name, index, lambda _ctx, _key, group: merge(group), ())

    def _follow_source(self) -> None:
        """Follow the members, because the index does not say which one has changed."""
        for source in self._index.sources:
            source.listen(self._changed)

    def _changed(self, key: Any, old: V | None, new: V | None) -> None:
        if old is not None:
            self.dirty.update(dict.fromkeys(self._index.groups_of(key, old)))
        if new is None:
            return
        for group in self._index.groups_of(key, new):
            merged = self.values.get(group) if len(self._index.values.get(group, ())) > _FEW else None
            if merged is None or not self._adds_nothing(merged, new):
                self.dirty[group] = None


class _Members:
    """The records of one group of an index. They stay in key order, so that no batch has to sort them."""

    __slots__ = ("keys", "records")

    def __init__(self, key: Any, record: Any) -> None:
        self.keys = [key]
        self.records = [record]

    def put(self, key: Any, record: Any) -> None:
        place = bisect_left(self.keys, key)
        if self.keys[place : place + 1] == [key]:
            self.records[place] = record
        else:
            self.keys.insert(place, key)
            self.records.insert(place, record)

    def remove(self, key: Any) -> bool:
        """Return whether *key* was a member."""
        place = bisect_left(self.keys, key)
        if self.keys[place : place + 1] != [key]:
            return False
        del self.keys[place], self.records[place]
        return True


class Union[K: Hashable, V](Collection[K, V]):
    """The records of several collections. If two of them have the same key, the earlier collection wins."""

    def __init__(self, engine: Engine, name: str, sources: Sequence[Collection[K, V]]) -> None:
        super().__init__(engine, name)
        self._sources = tuple(sources)
        for source in self._sources:
            source.follow(self)

    def run(self, key: K) -> None:
        for source in self._sources:
            record = source.values.get(key)
            if record is not None:
                self.set(key, record)
                return
        self.set(key, None)


class View[K: Hashable, V](Collection[K, V]):
    """The records of another collection, for functions that read only a part of each record.

    These functions run again only if `same_part(old, new)` is false. The records themselves are not copied.
    """

    def __init__(
        self, engine: Engine, name: str, source: Collection[K, V], same_part: Callable[[V, V], bool]
    ) -> None:
        super().__init__(engine, name)
        self.values = source.values
        self._same_part = same_part
        source.listen(self._changed)

    def _changed(self, key: K, old: V | None, new: V | None) -> None:
        if old is None or new is None or not self._same_part(old, new):
            self._announce(key, old, new)


class Filter[K: Hashable, V](Collection[K, V]):
    """The records for which a pure function returns true. The sources must not share keys.

    A change to a record that is filtered out costs only one call of the function. No dependency is stored.
    """

    def __init__(
        self, engine: Engine, name: str, sources: Sequence[Collection[K, V]], keeps: Callable[[V], bool]
    ) -> None:
        super().__init__(engine, name)
        self._sources = tuple(sources)
        self._keeps = keeps
        for source in self._sources:
            source.listen(self._changed)

    def _changed(self, key: K, _old: V | None, new: V | None) -> None:
        if key in self.values or (new is not None and self._keeps(new)):
            self.dirty[key] = None

    def run(self, key: K) -> None:
        for source in self._sources:
            record = source.values.get(key)
            if record is not None and self._keeps(record):
                self.set(key, record)
                return
        self.set(key, None)


class Switched[K: Hashable, V](Filter[K, V]):
    """All records of *source* while *switch* has any record, and otherwise none."""

    def __init__(
        self, engine: Engine, name: str, source: Collection[K, V], switch: Collection[Any, Any]
    ) -> None:
        super().__init__(engine, name, (source,), lambda _record: bool(switch.values))
        self._switch = switch
        switch.listen(self._switched)

    def _switched(self, _key: Any, old: Any, new: Any) -> None:
        if not self._switch.values or (old is None and new is not None and len(self._switch.values) == 1):
            self.dirty.update(dict.fromkeys(self._sources[0].values))


class Memo[K: Hashable, V](Tracked[K, V]):
    """A function whose results are kept while something depends on them. Call it through `Context.ask`.

    Results are never None. Many records, such as all Pods of a ReplicaSet, can share one result. The result
    is computed once, and each record has one dependency instead of many.
    """

    def __init__(self, engine: Engine, name: str, function: Callable[[Context, K], V]) -> None:
        super().__init__(engine, name)
        self.function = function
        self._unwatched: dict[K, None] = {}

    def compute(self, argument: K) -> V:
        value = self._evaluate(argument)
        self.values[argument] = value
        return value

    def _evaluate(self, argument: K) -> V:
        # A memo may ask only memos made before it, so no other call is using this memo's context now.
        try:
            return self.function(self._begin(argument), argument)
        finally:
            self._remember(argument)

    def count_readers(self, key: K) -> int:
        return sum(len(edge.of(key)) for edge in self._edges.values())

    def unwatched(self, key: K) -> None:
        """Remember *key*, so that `sweep` checks after the batch whether it is still needed."""
        self._unwatched[key] = None

    def redo(self) -> None:
        """Recompute all results that are in use."""
        for edge in self._edges.values():
            self.dirty.update(dict.fromkeys(edge.watchers))

    def run(self, key: K) -> None:
        """Compute a dirty result again, or forget it if nothing depends on it."""
        if not self.watched(key):
            self._forget(key)
            self.values.pop(key, None)
            return
        try:
            value = self._evaluate(key)
        except FlowError:
            raise
        except Exception:  # noqa: BLE001 - each dependent record reports the error as its fault
            self.set(key, None)
        else:
            self.set(key, value)

    def sweep(self) -> None:
        """Forget the results that nothing depends on."""
        for key in self._unwatched:
            if not self.watched(key):
                self._forget(key)
                self.values.pop(key, None)
        self._unwatched.clear()


class Aggregate[K2: Hashable](Collection[K2, Total]):
    """Sums over the records of some collections. A changed record updates only the groups that it is in."""

    def __init__(
        self,
        engine: Engine,
        name: str,
        sources: Sequence[Collection[Any, Any]],
        contributions: Callable[[Any, Any], Iterable[tuple[K2, int]]],
    ) -> None:
        super().__init__(engine, name)
        self._contributions = contributions
        self._sums: dict[K2, list[int]] = {}  # the count and the amount of each dirty group
        for source in sources:
            source.listen(self._changed)

    def _changed(self, key: Any, old: Any, new: Any) -> None:
        if old is None:
            for group, amount in self._contributions(key, new):
                self._add(group, 1, amount)
            return
        before = tuple(self._contributions(key, old))
        after = () if new is None else tuple(self._contributions(key, new))
        if before == after:
            return
        # A Pod that joins one more Service may stay in hundreds of others. Their sums do not change.
        counts = Counter(after)
        counts.subtract(before)
        for (group, amount), count in counts.items():
            if count:
                self._add(group, count, count * amount)

    def _add(self, group: K2, count: int, amount: int) -> None:
        sums = self._sums.get(group)
        if sums is None:
            sums = self._sums[group] = list(self.values.get(group, _NOTHING))
            self.dirty[group] = None
        sums[0] += count
        sums[1] += amount

    def run(self, key: Any) -> None:
        """Store the new total of a group. A group without contributions has no record."""
        records, amount = self._sums.pop(key)
        self.set(key, Total(records, amount) if records else None)


class Tally[K2: Hashable, V2](Collection[K2, frozenset[tuple[V2, int]]]):
    """For each group, the sums by kind. A changed record costs as much as its groups have kinds."""

    def __init__[V](
        self,
        engine: Engine,
        name: str,
        source: Collection[Any, V],
        contributions: Callable[[V], Iterable[tuple[K2, V2, int]]],
    ) -> None:
        super().__init__(engine, name)
        self._contributions = contributions
        self._sums: dict[K2, dict[V2, int]] = {}  # of each dirty group
        source.listen(self._changed)

    def _changed(self, _key: Any, old: Any, new: Any) -> None:
        for record, sign in (old, -1), (new, 1):
            for group, kind, amount in () if record is None else self._contributions(record):
                if (sums := self._sums.get(group)) is None:
                    sums = self._sums[group] = dict(self.values.get(group, ()))
                    self.dirty[group] = None
                sums[kind] = sums.get(kind, 0) + sign * amount

    def run(self, key: Any) -> None:
        self.set(key, shared(frozenset(pair for pair in self._sums.pop(key).items() if pair[1])) or None)
