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
        parts: list[_Part] = []
        parts += [_Part(sink, parts, number) for number in range(len(self._sources))]
        tasks = [asyncio.ensure_future(self._sources[part.number].run(part)) for part in parts]
        try:
            await asyncio.gather(*tasks)
        finally:
            await cancel_all(*tasks)


class _Part:
    """The `Sink` of the source with the index *number*. *parts* has the sinks of all sources."""

    def __init__(self, sink: Sink, parts: Sequence[_Part], number: int) -> None:
        self._sink = sink
        self._parts = parts
        self.number = number
        self.objects: dict[_Key, KubeObject] = {}
        self.is_synced = False

    def apply(self, changes: Sequence[ObjectChange]) -> None:
        joined = []
        for change in changes:
            key = change.kind, change.key
            before = self._first(key)
            self.objects.pop(key, None)
            if change.object is not None:
                self.objects[key] = change.object
            if (after := self._first(key)) != before:
                joined.append(ObjectChange(*key, after))
        if joined:
            self._sink.apply(joined)

    def _first(self, key: _Key) -> KubeObject | None:
        return next((part.objects[key] for part in self._parts if key in part.objects), None)

    def apply_generated(self, changes: Sequence[GeneratedChange]) -> None:
        self._sink.apply_generated(changes)

    def synced(self) -> None:
        self.is_synced = True
        if all(part.is_synced for part in self._parts):
            self._sink.synced()

    def report(self, where: str, diagnostics: tuple[Diagnostic, ...]) -> None:
        # Without the number, two sources with the same *where* would clear each other's problems.
        self._sink.report(f"{self.number}/{where}", diagnostics)
