"""Read objects from an inventory other than an API server or a directory (docs/optional/inventories.md).

A *feed* yields all manifests of the inventory, and does so again after each change. This source finds what
has changed since the previous list, and checks the objects in the same way as objects from files.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from typing import Any

from peerd.model.changes import ObjectChange
from peerd.model.clock import Clock
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.sources import SourceProblem
from peerd.model.urls import without_secrets
from peerd.sources.base import Sink
from peerd.sources.manifests import Manifest, collect, with_last_good_objects

Feed = Callable[[], AsyncIterator[Sequence[Any]]]
"""Starts reading an inventory. Each item that it yields is a list of all current manifests, as dicts."""

RETRY_SECONDS = 5.0

WHOLE_INVENTORY = "(inventory)"
"""The `object` of the problem which says that the inventory's last answer was not used."""


class FeedSource:
    """A source of the objects that *feed* yields. *name* is the inventory's name in diagnostics.

    If the inventory cannot be read, or is suddenly empty, the last good objects stay. The secret parts of
    *url* are removed from the feed's errors.
    """

    def __init__(
        self,
        name: str,
        feed: Feed,
        *,
        url: str = "",
        clock: Clock = time,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    ) -> None:
        self._name = name
        self._feed = feed
        self._url = url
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
                problem = f"cannot be read: {without_secrets(str(error), self._url) or type(error).__name__}"
            self._report(sink, problem)
            await self._sleep(RETRY_SECONDS)

    async def _take(self, documents: Sequence[Any], sink: Sink) -> None:
        after, changes = await asyncio.to_thread(self._compare, documents)
        unknown = (each.diagnostic(self._name) for each in after.unknown)
        problems = (*after.diagnostics, *unknown)
        if self._manifest.objects and not after.objects:
            self._report(sink, "has no objects any more; if this is intended, restart peerd", *problems)
            return
        # The inventory probably sent an error message, so keep the old objects.
        if after.diagnostics and not after.objects:
            self._report(sink, "has no objects that peerd reads", *problems)
            return
        if changes:
            sink.apply(changes)
        self._manifest = after
        sink.report(self._name, problems)
        if not self._synced:
            self._synced = True
            sink.synced()

    def _compare(self, documents: Sequence[Any]) -> tuple[Manifest, list[ObjectChange]]:
        """Return the manifest of *documents*, with last good states where needed, and the changes."""
        before = self._manifest
        collected = collect(self._name, documents, self._clock.time(), before.created, only_objects=True)
        after = with_last_good_objects(collected, before, self._name)
        changes = [
            ObjectChange(*key, after.objects.get(key))
            for key in sorted(before.objects.keys() | after.objects.keys())
            if before.objects.get(key) != after.objects.get(key)
        ]
        return after, changes

    def _report(self, sink: Sink, problem: str, *others: Diagnostic) -> None:
        if self._manifest.objects:
            problem += "; the last good objects stay"
        # The objects that stay may be the incomplete first answer.
        blocks = any(each.blocks_start for each in self._manifest.diagnostics)
        diagnostic = SourceProblem.FeedFails(
            WHOLE_INVENTORY, "(all objects)", problem, where=self._name, blocks_start=blocks
        )
        sink.report(self._name, (diagnostic, *others))
