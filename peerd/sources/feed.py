"""Read objects from an inventory other than an API server or a directory (docs/inventories.md).

A *feed* yields all manifests of the inventory, and does so again after each change. This source finds what
has changed since the previous list, and checks the objects in the same way as objects from files.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from typing import Any

from peerd.model.changes import ObjectChange
from peerd.model.clock import Clock
from peerd.model.diagnostic import Diagnostic, Severity
from peerd.sources.base import Sink
from peerd.sources.manifests import Manifest, collect, with_last_good_objects

Feed = Callable[[], AsyncIterator[Sequence[Any]]]
"""Starts reading an inventory. Each item that it yields is a list of all current manifests, as dicts."""

RETRY_SECONDS = 5.0


class FeedSource:
    """A source of the objects that *feed* yields. *name* is the inventory's name in diagnostics.

    If the inventory cannot be read, or is suddenly empty, the last good objects stay.
    """

    def __init__(
        self,
        name: str,
        feed: Feed,
        *,
        clock: Clock = time,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    ) -> None:
        self._name = name
        self._feed = feed
        self._clock = clock
        self._sleep = sleep
        self._manifest = Manifest({})
        self._synced = False

    async def run(self, sink: Sink) -> None:
        while True:
            try:
                async for documents in self._feed():
                    await self._take(documents, sink)
                problem = "the feed has ended"
            except Exception as error:  # noqa: BLE001 (a plug-in may raise anything)
                problem = f"cannot be read: {str(error) or type(error).__name__}"
            self._report(sink, problem)
            await self._sleep(RETRY_SECONDS)

    async def _take(self, documents: Sequence[Any], sink: Sink) -> None:
        collected, after, changes = await asyncio.to_thread(self._compare, documents)
        unknown = (each.diagnostic(self._name) for each in collected.unknown)
        problems = (*collected.diagnostics, *unknown)
        if self._manifest.objects and not after.objects:
            self._report(sink, "has no objects any more; if this is intended, restart peerd", *problems)
            return
        # The inventory probably sent an error message, so keep the old objects.
        if collected.diagnostics and not after.objects:
            self._report(sink, "has no objects that peerd reads", *problems)
            return
        if changes:
            sink.apply(changes)
        self._manifest = after
        sink.report(self._name, problems)
        if not self._synced:
            self._synced = True
            sink.synced()

    def _compare(self, documents: Sequence[Any]) -> tuple[Manifest, Manifest, list[ObjectChange]]:
        """Return the manifest of *documents*, a repaired copy, and the changes.

        In the copy, each broken object is replaced by its last good state, if it has one.
        """
        before = self._manifest
        collected = collect(self._name, documents, self._clock.time(), before.created)
        after = with_last_good_objects(collected, before)
        changes = [
            ObjectChange(*key, after.objects.get(key))
            for key in sorted(before.objects.keys() | after.objects.keys())
            if before.objects.get(key) != after.objects.get(key)
        ]
        return collected, after, changes

    def _report(self, sink: Sink, problem: str, *others: Diagnostic) -> None:
        if self._manifest.objects:
            problem += "; the last good objects stay"
        fix = "check the inventory and the value of --source"
        diagnostic = Diagnostic("(inventory)", "(all objects)", problem, fix, Severity.ERROR, self._name)
        sink.report(self._name, (diagnostic, *others))
