"""The published resources of one type: look-ups, responses, and comparison with a client's versions."""

from collections.abc import Callable, Generator, Hashable, Iterable, Iterator, Mapping
from collections.abc import Collection as Sized
from operator import attrgetter

from peerd.limits import RESPONSE_BYTES, hit
from peerd.model.address import parse_address_key
from peerd.model.record import Record
from peerd.model.resource import Alias, Frame, Resource, digest
from peerd.model.ztunnel_features import Feature
from peerd.xds.core.history import ChangeLog, Difference, Span, Tick, VersionIndex
from peerd.xds.core.protobuf import numbered_field, with_fields

_SYSTEM_VERSION, _TYPE_URL, _NONCE, _REMOVED = 1, 4, 5, 6
_ALIASES = 4  # of Resource


class FrameWriter:
    """Writes the responses of one type. Answers longer than *limit* bytes are split into several messages."""

    def __init__(self, type_url: str, instance: str, limit: int) -> None:
        self._type = numbered_field(_TYPE_URL, type_url.encode())
        self._instance = instance
        self._limit = limit

    def write(
        self,
        span: str,
        revision: int,
        resources: Iterable[bytes],
        removals: Iterable[str],
        needs: frozenset[Feature] = frozenset(),
    ) -> tuple[Frame, ...]:
        """Return one or more responses, whose nonces contain *span*."""
        head = numbered_field(_SYSTEM_VERSION, f"{self._instance}/{revision}".encode())
        fields = [*resources, *(numbered_field(_REMOVED, name.encode()) for name in removals)]
        chunks = list(self._chunks(fields))
        if len(chunks) > 1:
            hit(RESPONSE_BYTES)
        frames = []
        for index, body in enumerate(chunks):
            nonce = f"{self._instance}-{span}" + (f"-{index}" if index else "")
            message = b"".join((head, *body, self._type, numbered_field(_NONCE, nonce.encode())))
            frames.append(Frame(nonce, message, revision, needs))
        return tuple(frames)

    def _chunks(self, fields: list[bytes]) -> Iterator[list[bytes]]:
        start = size = 0
        if sum(map(len, fields)) > self._limit:
            for index, part in enumerate(fields):
                if size and size + len(part) > self._limit:
                    yield fields[start:index]
                    start, size = index, 0
                size += len(part)
        yield fields[start:] if start else fields


def with_aliases(resource: Resource) -> bytes:
    """Return the resource's frame with its aliases, which on-demand answers need (wire-contract §2.2)."""
    return with_fields(
        resource.frame, b"".join(numbered_field(_ALIASES, alias.encode()) for alias in resource.alias_keys())
    )


_SLICE = 1_000  # process this many names (2 ms), then let other tasks run


class Published(Record, frozen=True):
    """A published change: `old` is None for a new resource, `new` is None for a removed one."""

    name: str
    old: Resource | None
    new: Resource | None


class Prepared:
    """The changes of a window, ready to be published in one step."""

    def __init__(self) -> None:
        self.added: list[str] = []
        self.changed: list[str] = []
        self.removed: list[str] = []
        self.published: list[Published] = []
        self.puts: dict[str, Resource] = {}
        self.unindexed: list[Resource] = []  # old resources whose aliases or groups must leave the indexes
        # The new table of all resources, if there are many changes.
        self.current: dict[str, Resource] | None = None


class Collection:
    """The resources of one type, as published with the last closed window.

    The indexes of aliases and groups also include staged resources, which are not published yet. So a look-up
    checks each result against the published resource.
    """

    def __init__(self, writer: FrameWriter, log: ChangeLog) -> None:
        self.log = log
        self._writer = writer
        self._current: dict[str, Resource] = {}
        self._index: VersionIndex | None = None  # exists while clients resume
        self._asked = False  # whether `compare` was used since the last `forget_frames`
        # Most aliases and groups belong to only one resource. For these, the index stores the resource's name
        # directly, because a set would need more memory than the resource itself.
        self._aliases: dict[Alias, set[str] | str] = {}
        self._groups: dict[str, set[str] | str] = {}
        self._frames: dict[tuple[str, int, int], tuple[Frame, ...]] = {}
        self._digest: str | None = None
        self.revision = 0

    def __len__(self) -> int:
        return len(self._current)

    def get(self, name: str) -> Resource | None:
        return self._current.get(name)

    def names(self) -> Sized[str]:
        return self._current.keys()

    def resources(self) -> Iterable[Resource]:
        """Return all resources as they are now. Another thread may read the result."""
        return list(self._current.values())

    def resolve(self, key: str) -> tuple[str, ...]:
        """Return the sorted names of the resources with the name or alias *key*."""
        if key in self._current:
            return (key,)
        names = self._verified(self._aliases.get(key), key, aliases=True)
        address = parse_address_key(key)
        if address is not None:
            names += self._verified(self._aliases.get(address), key, aliases=True)
        return tuple(sorted(set(names))) if len(names) > 1 else names

    def members(self, group: str) -> tuple[str, ...]:
        return self._verified(self._groups.get(group), group, aliases=False)

    def index(self, resource: Resource) -> None:
        for alias in resource.aliases:
            _add(self._aliases, alias, resource.name)
        for group in resource.groups:
            _add(self._groups, group, resource.name)

    def unindex(self, dropped: Resource | None, *kept: Resource | None) -> None:
        """Remove the aliases and groups of *dropped* from the indexes.

        An alias or group stays if it belongs to a resource in *kept*, or to the published version of
        *dropped*.
        """
        if dropped is None:
            return
        held = [r for r in (*kept, self._current.get(dropped.name)) if r is not None]
        _discard(self._aliases, dropped.name, set(dropped.aliases).difference(*(r.aliases for r in held)))
        _discard(self._groups, dropped.name, set(dropped.groups).difference(*(r.groups for r in held)))

    def holds(self, resource: Resource) -> bool:
        present = self._current.get(resource.name)
        return present is not None and present.frame == resource.frame

    def prepare(self, pending: Mapping[str, Resource | None]) -> Generator[None, None, Prepared]:
        """Compute, in slices, what will change when *pending* is published. Nothing changes yet."""
        window = Prepared()
        current = self._current
        for count, (name, new) in enumerate(pending.items(), 1):
            if count % _SLICE == 0:
                yield
            old = current.get(name)
            if old is None:
                if new is not None:
                    window.added.append(name)
            elif new is None:
                window.removed.append(name)
            elif new.frame != old.frame:
                window.changed.append(name)
            else:
                continue
            if old is not None and (new is None or (old.aliases, old.groups) != (new.aliases, new.groups)):
                window.unindexed.append(old)
            if new is not None:
                window.puts[name] = new
            if old is not None or new is not None:
                window.published.append(Published(name, old, new))
        window.changed += self._revived(window.published, pending)
        if len(window.published) > _SLICE:
            # With many changes, apply them now to a copy of the table. `publish` then only swaps the tables.
            window.current = dict(current)
            yield
            _remove(window.current, window.removed)
            window.current.update(window.puts)
            yield
        return window

    def publish(
        self, revision: int, window: Prepared, coming: Iterable[Mapping[str, Resource | None]] = ()
    ) -> tuple[Published, ...]:
        """Publish a prepared *window*, and return the changes in order.

        *coming* are changes that were staged or committed after the window. Their aliases and groups stay in
        the indexes.
        """
        if window.current is None:
            _remove(self._current, window.removed)
            self._current.update(window.puts)
            if self._index is not None:
                for change in window.published:
                    self._index.publish(change.name, change.old, change.new)
        else:
            self._current = window.current
            self._index = None  # `compare` builds a new index in short steps
        for old in window.unindexed:
            self.unindex(old, *(gathered.get(old.name) for gathered in coming))
        self.revision = revision
        self._frames.clear()
        if window.published:
            self._digest = None
            self.log.append(Tick(revision, tuple(window.added), tuple(window.changed), tuple(window.removed)))
        return tuple(window.published)

    def snapshot(self) -> tuple[Frame, ...]:
        """Return the first answer for a client that has nothing: all resources. Streams share it."""
        key = ("snapshot", 0, self.revision)
        if key not in self._frames:
            self._frames[key] = self.write("0", self._current.values(), ())
        return self._frames[key]

    def changes(self, since: int, *, removals: bool = True) -> tuple[Frame, ...]:
        """Return the changes after revision *since*. Streams share the result. Raises BehindError."""
        key = ("changes" if removals else "puts", since, self.revision)
        if key not in self._frames:
            span = self.log.span(since, self.revision)
            gone = span.removals if removals else ()
            puts = [self._current[name] for name in span.puts]
            self._frames[key] = self.write(str(since), puts, gone) if puts or gone else ()
        return self._frames[key]

    def removals(self, since: int, until: int) -> tuple[Frame, ...]:
        """Return a shared response that removes the names listed by `gone`. Raises BehindError."""
        key = ("removals", since, until)
        if key not in self._frames:
            gone = self.gone(since, until)
            self._frames[key] = self._writer.write(f"{since}-{until}-r", until, (), gone) if gone else ()
        return self._frames[key]

    def gone(self, since: int, until: int) -> tuple[str, ...]:
        """Return the names removed in (since, until] and not changed later. Raises BehindError."""
        return self.log.gone(since, until)

    def net(self, since: int) -> Span:
        """Return the net change after revision *since*. Raises BehindError."""
        return self.log.span(since, self.revision)

    def answer(
        self,
        span: str,
        puts: Iterable[str],
        removals: Iterable[str],
        *,
        aliases: bool = False,
        view: Callable[[Resource], Resource] | None = None,
    ) -> tuple[Frame, ...]:
        """Return a response for one stream. Names in *puts* that have no resource are left out.

        *span* makes the nonce unique on the stream. If *view* is given, each resource is passed through it.
        """
        resources = [resource for name in puts if (resource := self._current.get(name)) is not None]
        if view is not None:
            resources = [view(resource) for resource in resources]
        return self.write(span, resources, removals, aliases=aliases)

    def notice(self, span: str, frames: Iterable[bytes]) -> tuple[Frame, ...]:
        """Return a response for one stream. It carries *frames*, which are not in the collection."""
        return self._writer.write(f"{span}-{self.revision}", self.revision, frames, ())

    @property
    def indexed(self) -> bool:
        """Whether `compare` can start without a long preparation."""
        return len(self._current) <= _SLICE or (self._index is not None and self._index.complete)

    def compare(self, versions: Iterable[bytes]) -> Generator[None, None, Difference]:
        """Compare a client's *versions* (map entries) with the published resources, in slices.

        The result may miss changes that are published meanwhile, but the change log has those changes.

        Raises:
            ValueError: *versions* has an invalid map entry.
        """
        self._asked = True
        if self._index is None:
            self._index = VersionIndex(self._current, self.get)
        index = self._index
        yield from index.making()
        return (yield from index.compare(versions))

    def digest(self) -> str:
        """Return a digest of names and versions. Replicas with the same content get the same digest (D18)."""
        if self._digest is None:
            self._digest = digest((name, resource.version) for name, resource in self._current.items())
        return self._digest

    def forget_frames(self) -> None:
        """Free the shared frames. Also free the index of versions if it was not used since the last call."""
        self._frames.clear()
        if not self._asked:
            self._index = None
        self._asked = False

    def write(
        self, span: str, resources: Sized[Resource], removals: Iterable[str], *, aliases: bool = False
    ) -> tuple[Frame, ...]:
        """Return a response at the present revision. *resources* need not be in this collection."""
        frames = _in_order(resources, with_aliases) if aliases else _in_order(resources)
        needs = frozenset([feature for resource in resources if resource.needs for feature in resource.needs])
        return self._writer.write(f"{span}-{self.revision}", self.revision, frames, removals, needs)

    def _revived(self, changes: Iterable[Published], pending: Mapping[str, Resource | None]) -> Iterator[str]:
        """Yield the unchanged members of each new `resend_group`, and of each former `dropped_group`."""
        for change in changes:
            if change.new is None:
                continue
            group = change.new.resend_group
            if change.old is not None:
                group = change.old.dropped_group or ("" if change.old.resend_group == group else group)
            if group:
                yield from (name for name in self.members(group) if name not in pending)

    def _verified(self, names: set[str] | str | None, token: str, *, aliases: bool) -> tuple[str, ...]:
        if not names:
            return ()
        verified = []
        for name in (names,) if isinstance(names, str) else names:
            resource = self._current.get(name)
            if resource is not None and token in (resource.alias_keys() if aliases else resource.groups):
                verified.append(name)
        return tuple(sorted(verified))


def _in_order(
    resources: Sized[Resource], frame: Callable[[Resource], bytes] = attrgetter("frame")
) -> list[bytes]:
    """Return the frames of an answer: resources with a `resend_group` go first."""
    first = [r for r in resources if r.resend_group]
    rest = [r for r in resources if not r.resend_group] if first else resources
    return [*map(frame, first), *map(frame, rest)]


def _add[K: Hashable](index: dict[K, set[str] | str], token: K, name: str) -> None:
    names = index.setdefault(token, name)
    if not isinstance(names, str):
        names.add(name)
    elif names != name:
        index[token] = {names, name}


def _remove[K: Hashable, V](table: dict[K, V], keys: Iterable[K]) -> None:
    for key in keys:
        del table[key]


def _discard[K: Hashable](index: dict[K, set[str] | str], name: str, tokens: Iterable[K]) -> None:
    for token in tokens:
        names = index.get(token)
        if isinstance(names, set):
            names.discard(name)
        if not names or names == name:
            index.pop(token, None)
