"""Runs a directory as a source of objects."""

import asyncio
import os
from contextlib import asynccontextmanager

import pytest

from peerd.sources.directory import DirectorySource
from tests.support.fakes.stepping import SteppedTime
from tests.support.waiting import background


class Sink:
    def __init__(self):
        self.objects = {}
        self.batches = []
        self.problems = {}
        self.events = []
        self.is_synced = asyncio.Event()

    def apply(self, changes):
        self.batches.append(list(changes))
        self.events.append("apply")
        for change in changes:
            name = f"{change.kind}/{change.key}"
            if change.object is None:
                del self.objects[name]
            else:
                self.objects[name] = change.object

    def synced(self):
        self.events.append("synced")
        self.is_synced.set()

    def report(self, where, diagnostics):
        self.problems[where] = diagnostics

    @property
    def reported(self):
        return [problem for where in sorted(self.problems) for problem in self.problems[where]]

    @property
    def labels(self):
        return {each.metadata.name: each.metadata.labels["is"] for each in self.objects.values()}


def namespaces(**labels):
    text = "apiVersion: v1\nkind: Namespace\nmetadata: {{name: {}, labels: {{is: {}}}}}\n"
    return "---\n".join(text.format(name, label) for name, label in labels.items())


class Directory:
    def __init__(self, root):
        self.root = root
        self.time = SteppedTime()
        self.sink = Sink()

    def write(self, path, text="", **labels):
        target = self.root / path
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_text(text or namespaces(**labels))

    async def settle(self):
        """Wait until changed files have been read. That takes one scan interval plus a delay of 200 ms."""
        await self.time.advance(0.35)


@pytest.fixture
def directory(tmp_path):
    root = tmp_path / "manifests"
    root.mkdir()
    return Directory(root)


@asynccontextmanager
async def running(directory, *, age=3600.0):
    """Run the source. All files are *age* seconds old, which by default is old enough to be read at once."""
    for path in directory.root.rglob("*"):
        if path.is_file() and age:
            os.utime(path, (directory.time.time() - age,) * 2)
    source = DirectorySource(directory.root, clock=directory.time, sleep=directory.time.sleep)
    async with background(source.run(directory.sink)):
        await directory.time.settle()
        yield directory.sink
