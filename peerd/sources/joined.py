"""Join several sources into one, for example an inventory and a directory of additional objects."""

import asyncio
from collections.abc import Sequence

from peerd.model.changes import GeneratedChange, ObjectChange
from peerd.model.diagnostic import Diagnostic
from peerd.model.kube.meta import KubeObject, ObjectKey
from peerd.sources.base import Sink, Source
from peerd.transport.tasks import cancel_all

_Key = tuple[str, ObjectKey]


class JoinedSource:
    """The objects of all *sources*. If two sources have the same object, the first in the list wins."""

    def __init__(self, sources: Sequence[Source]) -> None:
        self._sources = sources

    async def run(self, sink: Sink) -> None:
        """Send objects to *sink* until cancelled. Raises SourceError if one of the sources raises it."""
        joined = _Joined(sink, len(self._sources))
        tasks = [
            asyncio.ensure_future(source.run(_Part(joined, number)))
            for number, source in enumerate(self._sources)
        ]
        try:
            await asyncio.gather(*tasks)
        finally:
            await cancel_all(*tasks)


class _Joined:
    """Maps every object to its versions. The key of a version is the index of its source."""

    def __init__(self, sink: Sink, sources: int) -> None:
        self.sink = sink
        self._unsynced = set(range(sources))
        self._values: dict[_Key, dict[int, KubeObject]] = {}

    def put(self, number: int, change: ObjectChange) -> ObjectChange | None:
        key = change.kind, change.key
        values = self._values.get(key, {})
        before = values[min(values)] if values else None
        if change.object is None:
            values = {each: value for each, value in values.items() if each != number}
        else:
            values = {**values, number: change.object}
        if values:
            self._values[key] = values
        else:
            self._values.pop(key, None)
        after = values[min(values)] if values else None
        return None if after == before else ObjectChange(change.kind, change.key, after)

    def synced(self, number: int) -> None:
        self._unsynced.discard(number)
        if not self._unsynced:
            self.sink.synced()


class _Part:
    def __init__(self, joined: _Joined, number: int) -> None:
        self._joined = joined
        self._number = number

    def apply(self, changes: Sequence[ObjectChange]) -> None:
        joined = [change for each in changes if (change := self._joined.put(self._number, each)) is not None]
        if joined:
            self._joined.sink.apply(joined)

    def apply_generated(self, changes: Sequence[GeneratedChange]) -> None:
        self._joined.sink.apply_generated(changes)

    def synced(self) -> None:
        self._joined.synced(self._number)

    def report(self, where: str, diagnostics: tuple[Diagnostic, ...]) -> None:
        # Without the number, two sources with the same *where* would clear each other's problems.
        self._joined.sink.report(f"{self._number}/{where}", diagnostics)
