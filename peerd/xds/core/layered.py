"""A small store laid over a large one, for a stream that may see more than other streams.

Nothing of the large store is copied, so its changes cost the same however many layers there are. Both stores
count revisions together: the owner publishes a change above with a revision that is new to the store below,
and then advances that store to it.
"""

from collections.abc import Callable, Generator, Iterable

from peerd.model.resource import Frame, Resource, digest
from peerd.xds.core.collection import Collection
from peerd.xds.core.history import Difference, Span, VersionIndex
from peerd.xds.core.store import ResourceStore


class _Logs:
    def __init__(self, below: Collection, above: Collection) -> None:
        self._below, self._above = below.log, above.log

    @property
    def newest(self) -> int:
        return max(self._below.newest, self._above.newest)

    @property
    def newest_removal(self) -> int:
        return max(self._below.newest_removal, self._above.newest_removal)


class LayeredCollection:
    """Reads like a `Collection`. If both layers have a name, the resource above counts.

    Responses are not shared with other streams. Resources above have no aliases and no groups.
    """

    indexed = False

    def __init__(self, below: Collection, above: Collection) -> None:
        self._below, self._above = below, above
        self.log = _Logs(below, above)

    @property
    def revision(self) -> int:
        return self._below.revision

    def get(self, name: str) -> Resource | None:
        return self._above.get(name) or self._below.get(name)

    def names(self) -> Iterable[str]:
        return dict.fromkeys((*self._below.names(), *self._above.names()))

    def resolve(self, key: str) -> tuple[str, ...]:
        return self._above.resolve(key) or self._below.resolve(key)

    def members(self, group: str) -> tuple[str, ...]:
        return self._below.members(group)

    def snapshot(self) -> tuple[Frame, ...]:
        return self.answer("0", self.names(), ())

    def changes(self, since: int, *, removals: bool = True) -> tuple[Frame, ...]:
        net = self.net(since)
        gone = net.removals if removals else ()
        return self.answer(str(since), net.puts, gone) if net.puts or gone else ()

    def removals(self, since: int, until: int) -> tuple[Frame, ...]:
        gone = self.gone(since, until)
        return self.answer(f"{since}-{until}-r", (), gone) if gone else ()

    def gone(self, since: int, until: int) -> tuple[str, ...]:
        names = dict.fromkeys((*self._below.gone(since, until), *self._above.gone(since, until)))
        return tuple(name for name in names if self.get(name) is None)

    def net(self, since: int) -> Span:
        spans = self._below.net(since), self._above.net(since)
        names = dict.fromkeys(name for span in spans for name in (*span.puts, *span.removals))
        puts = tuple(name for name in names if self.get(name) is not None)
        return Span(puts, tuple(name for name in names if self.get(name) is None))

    def answer(
        self,
        span: str,
        puts: Iterable[str],
        removals: Iterable[str],
        *,
        aliases: bool = False,
        view: Callable[[Resource], Resource] | None = None,
    ) -> tuple[Frame, ...]:
        resources = [each if view is None else view(each) for each in map(self.get, puts) if each is not None]
        return self._below.write(span, resources, removals, aliases=aliases)

    def notice(self, span: str, frames: Iterable[bytes]) -> tuple[Frame, ...]:
        return self._below.notice(span, frames)

    def compare(self, versions: Iterable[bytes]) -> Generator[None, None, Difference]:
        index = VersionIndex(self.names(), self.get)
        yield from index.making()
        return (yield from index.compare(versions))

    def digest(self) -> str:
        return digest((each.name, each.version) for each in map(self.get, self.names()) if each is not None)


class LayeredStore:
    """Reads like a `ResourceStore`. *above* may have fewer types than *below*."""

    def __init__(self, below: ResourceStore, above: ResourceStore) -> None:
        self._below, self._above = below, above

    @property
    def revision(self) -> int:
        return self._below.revision

    def collection(self, type_url: str) -> Collection | LayeredCollection:
        below = self._below.collection(type_url)
        if type_url not in self._above.types:
            return below
        return LayeredCollection(below, self._above.collection(type_url))
