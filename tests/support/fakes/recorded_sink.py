"""A sink that records what a source sends, and checks that the source follows the `Sink` contract."""

import asyncio
from contextlib import asynccontextmanager

from peerd.model.changes import ObjectChange
from peerd.model.diagnostic import Diagnostic
from peerd.model.kube.meta import KubeObject, ObjectKey
from tests.support.waiting import background, until

Told = dict[tuple[str, ObjectKey], KubeObject]


class RecordedSink:
    """`peerd.sources.base.Sink`."""

    def __init__(self):
        self.objects: Told = {}
        self.at_sync: Told | None = None
        """The objects that existed when the source called `synced`."""
        self.owned: dict[tuple[str, ObjectKey], dict[str, object]] = {}
        self.problems: dict[str, tuple[Diagnostic, ...]] = {}
        self.batches: list[list[ObjectChange]] = []
        self.deletions: list[tuple[str, ObjectKey]] = []
        self._more = asyncio.Event()

    def apply(self, changes):
        keys = [(each.kind, each.key) for each in changes]
        assert changes, "the batch is empty"
        assert len(set(keys)) == len(keys), "a key appears twice in one batch"
        self.batches.append(list(changes))
        for each in changes:
            if each.object is None:
                if self.objects.pop((each.kind, each.key), None) is not None:
                    self.deletions.append((each.kind, each.key))
            else:
                self.objects[each.kind, each.key] = each.object
        self._more.set()

    def apply_generated(self, changes):
        for each in changes:
            if each.object is None:
                self.owned.pop((each.kind, each.key), None)
            else:
                self.owned[each.kind, each.key] = each.object
        self._more.set()

    def synced(self):
        assert self.at_sync is None, "synced() was called twice"
        self.at_sync = dict(self.objects)
        self._more.set()

    def report(self, where, diagnostics):
        if diagnostics:
            self.problems[where] = diagnostics
        else:
            self.problems.pop(where, None)
        self._more.set()

    # -- for tests ---------------------------------------------------------------------------------------

    def get(self, kind, namespace, name):
        return self.objects.get((kind, ObjectKey(namespace, name)))

    def names(self, kind):
        return {key.name for each, key in self.objects if each == kind}

    def times_sent(self, kind, name):
        return sum(each.kind == kind and each.key.name == name for batch in self.batches for each in batch)

    async def until(self, holds, seconds=30.0):
        """Wait until *holds* returns true. The timeout uses the event loop's clock."""
        await until(holds, seconds=seconds, changed=self._more)

    async def until_synced(self, seconds=30.0):
        await self.until(lambda: self.at_sync is not None, seconds)


@asynccontextmanager
async def running(source, seconds=30.0):
    """Yield the sink after the source has synced. If *seconds* is 0, do not wait."""
    sink = RecordedSink()
    async with background(source.run(sink)):
        if seconds:
            await sink.until_synced(seconds)
        yield sink
