"""The change log of one type, and the comparison with the versions that a client has (decision D4)."""

from bisect import bisect_right
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator
from itertools import compress, islice

from peerd.model.record import Record
from peerd.model.resource import Resource
from peerd.xds.core.messages import BehindError
from peerd.xds.core.protobuf import map_entry, read_map_entry


class Tick(Record, frozen=True):
    """The new, changed and removed names of one closed window."""

    revision: int
    created: tuple[str, ...]
    changed: tuple[str, ...]
    removed: tuple[str, ...]

    @property
    def size(self) -> int:
        return len(self.created) + len(self.changed) + len(self.removed)


class Span(Record, frozen=True):
    """The net change between two revisions: names to send, in the order they changed, and names to remove."""

    puts: tuple[str, ...]
    removals: tuple[str, ...]


class ChangeLog:
    """The newest ticks of one type, with at most *limit* names in total. The last tick is always kept."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._ticks: deque[Tick] = deque()
        self._revisions: deque[int] = deque()
        self._names = 0
        self.horizon = 0
        self.removal_horizon = 0  # the revision of the last dropped tick that had removals
        self.newest = 0
        self.newest_removal = 0
        # Name -> the revision that removed it. An entry stays until its tick is dropped or the name is
        # created again.
        self._removed_at: dict[str, int] = {}

    def append(self, tick: Tick) -> None:
        self._ticks.append(tick)
        self._revisions.append(tick.revision)
        self._names += tick.size
        self.newest = tick.revision
        if tick.removed:
            self.newest_removal = tick.revision
        for name in tick.created:
            self._removed_at.pop(name, None)
        for name in tick.removed:
            self._removed_at[name] = tick.revision
        while self._names > self._limit and len(self._ticks) > 1:
            self._drop()

    def span(self, since: int, until: int) -> Span:
        """Return the net change in (since, until]. Raises BehindError.

        Names that were both created and removed in that interval are left out. If *until* is not the newest
        revision, the resources named in `puts` may have changed again after *until*.
        """
        if since < self.horizon:
            raise BehindError(f"revision {since} is older than the change log's horizon {self.horizon}")
        new: set[str] = set()
        put: dict[str, None] = {}
        removed: dict[str, None] = {}
        for index in range(bisect_right(self._revisions, since), len(self._ticks)):
            tick = self._ticks[index]
            if tick.revision > until:
                break
            for name in tick.created:
                if name in removed:
                    del removed[name]  # the client still has an older version
                else:
                    new.add(name)
                put[name] = None
            for name in tick.changed:
                put[name] = None
            for name in tick.removed:
                put.pop(name, None)
                if name in new:
                    new.remove(name)
                else:
                    removed[name] = None
        return Span(tuple(put), tuple(removed))

    def gone(self, since: int, until: int) -> tuple[str, ...]:
        """Return the names that were removed in (since, until] and not changed later.

        Unlike `span`, this includes names that were also created in that interval. A client may have such
        names if it gets its removals separately (decision D8). Raises BehindError.
        """
        if since < self.removal_horizon:
            raise BehindError(
                f"revision {since} is older than the change log's horizon {self.removal_horizon}"
            )
        names: dict[str, None] = {}
        for index in range(bisect_right(self._revisions, since), len(self._ticks)):
            tick = self._ticks[index]
            if tick.revision > until:
                break
            names.update(dict.fromkeys(n for n in tick.removed if self._removed_at.get(n) == tick.revision))
        return tuple(names)

    def _drop(self) -> None:
        tick = self._ticks.popleft()
        self._revisions.popleft()
        self._names -= tick.size
        self.horizon = tick.revision
        if tick.removed:
            self.removal_horizon = tick.revision
        for name in tick.removed:
            if self._removed_at.get(name) == tick.revision:
                del self._removed_at[name]


_SLICE = 1_000  # process this many entries (at most 1 ms), then let other tasks run
_INVERT = bytes((1, 0)) + bytes(254)  # for `bytes.translate`: swaps 0 and 1


class Difference(Record, frozen=True):
    """How the resources of a resuming client differ from the published ones."""

    lacking: tuple[str, ...]  # the client does not have them
    differing: tuple[str, ...]  # the client has another version of them
    removals: tuple[str, ...]  # the client has them, but they are not published
    whole: bool  # the client needs all resources and there are many, so send the shared first answer


class VersionIndex:
    """Finds quickly how a client's `initial_resource_versions` differ from the published ones (decision D4).

    For each resource, the index stores the map entry that an up-to-date client would send. Each entry has a
    number, called its place. A comparison uses a byte array to mark the place of each entry that the client
    sent. If a place stays unmarked, the client lacks that entry.

    First run `making` to add *names*. Then pass every later change to `publish`. A running comparison may
    miss such changes, but the client gets them from the change log.
    """

    def __init__(self, names: Iterable[str], get: Callable[[str], Resource | None]) -> None:
        self._get = get
        self._remaining: Iterator[str] = iter(tuple(names))  # not entered yet
        self._places: dict[bytes, int] = {}
        self._names: list[str | None] = []
        self._free: list[int] = []
        self.complete = False

    def making(self) -> Generator[None]:
        """Add the names to the index, in slices. Several callers may do this at once."""
        while not self.complete:
            names = tuple(islice(self._remaining, _SLICE))
            self.complete = len(names) < _SLICE
            for name in names:
                self._enter(name, self._get(name))
            if not self.complete:
                yield

    def publish(self, name: str, old: Resource | None, new: Resource | None) -> None:
        if old is not None:
            place = self._places.pop(map_entry(name, old.version), None)
            if place is not None:
                self._names[place] = None
                self._free.append(place)
        self._enter(name, new)

    def compare(self, versions: Iterable[bytes]) -> Generator[None, None, Difference]:
        """Compare a client's map entries, in slices. Run `making` first. Raises ValueError."""
        held = bytearray(len(self._names))
        differing: dict[str, None] = {}
        removals: dict[str, None] = {}
        remaining = iter(versions)
        while entries := tuple(islice(remaining, _SLICE)):
            held.extend(bytes(len(self._names) - len(held)))
            unknown = []
            for entry, place in zip(entries, map(self._places.get, entries), strict=True):
                if place is None:
                    unknown.append(entry)
                else:
                    held[place] = 1
            self._compare_unknown(unknown, held, differing, removals)
            yield
        lacking: list[str] = []
        unheld = compress(self._names, held.translate(_INVERT))
        while names := tuple(islice(unheld, _SLICE)):
            # Leave out names that the client listed. Their places can be unmarked for two reasons: the client
            # has another version, or the name was published only after its entry was compared.
            lacking += [n for n in names if n is not None and n not in differing and n not in removals]
            yield
        whole = len(self._places) > _SLICE and held.find(1) < 0
        return Difference(tuple(lacking), tuple(differing), tuple(removals), whole)

    def _compare_unknown(
        self, entries: Iterable[bytes], held: bytearray, differing: dict[str, None], removals: dict[str, None]
    ) -> None:
        for entry in entries:
            try:
                name, version = read_map_entry(entry)
            except ValueError as error:
                raise ValueError(f"initial_resource_versions: {error}") from None
            resource = self._get(name)
            if resource is None:
                removals[name] = None
            elif version != resource.version:
                differing[name] = None
            elif (place := self._places.get(map_entry(name, version))) is not None:
                held[place] = 1  # the client has this version, but encoded the entry differently

    def _enter(self, name: str, resource: Resource | None) -> None:
        if resource is None:
            return
        entry = map_entry(name, resource.version)
        if entry in self._places:
            return
        if self._free:
            place = self._free.pop()
            self._names[place] = name
        else:
            place = len(self._names)
            self._names.append(name)
        self._places[entry] = place
