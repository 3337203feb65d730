"""A batch of changes becomes one revision. It is derived in slices, and visible only when complete (D3)."""

import asyncio
import contextlib
import itertools

import pytest

from peerd.app.pipeline import Pipeline
from peerd.derive.commit import Commit
from peerd.derive.imports.waiting_imports import Lag, WaitingImports
from peerd.model.address import Workload
from peerd.model.changes import AllocationChange, ObjectChange
from peerd.model.federation import Allocation
from peerd.model.kube.core import Namespace
from peerd.model.kube.meta import AnnotatedMeta, ObjectKey
from peerd.model.resource import ADDRESS, AUTHORIZATION
from peerd.transport.tasks import Slice
from tests.support.rigs.delta import ztunnel_store
from tests.support.waiting import cancel


@pytest.fixture(autouse=True)
def _short_slices(monkeypatch):
    """Each look at the clock takes a whole slice."""
    monkeypatch.setattr(Slice, "clock", itertools.count().__next__)


class World:
    """A fake derivation. It reads the clock *steps* times per batch and makes one workload per change."""

    def __init__(self, steps=1):
        self.idle, self.has_more_steps = True, False
        self.steps = steps
        self.batches = []
        self.slices = 0
        self.begun = asyncio.Event()
        self._left = 0
        self._hosts = ()
        self.waiting = WaitingImports(lambda _key: Lag.NOTHING, print)

    def apply(self, changes):
        self._hosts = tuple(change.host for change in changes if isinstance(change, AllocationChange))
        self.batches.append(self._hosts)
        self._left = self.steps

    def work(self, should_yield):
        self.slices += 1
        self.begun.set()
        while self._left:
            self._left -= 1
            if should_yield():
                return False
        return True

    def commit(self):
        assert not self._left, "committed before the batch was derived"
        uids = [f"east//Pod/shop/{host}" for host in self._hosts]
        return Commit(
            len(self.batches),
            addresses=tuple((uid, Workload(uid, uid.rpartition("/")[2], "shop")) for uid in uids),
            policies=tuple((f"shop/{host}", None) for host in self._hosts),
        )


class Sink:
    def __init__(self):
        self.store = ztunnel_store()
        self.unsent = None
        self.calls = []
        self.staged = []

    def stage(self, changes):
        changes = list(changes)
        self.calls.append("stage")
        self.staged += changes
        self.store.stage(changes)

    def commit(self):
        self.calls.append("commit")
        return self.store.commit()

    def visible(self):
        """Return the names that streams see when the merge window has closed."""
        self.store.close_window()
        return {change.name for change in self.staged if self.store.collection(ADDRESS).get(change.name)}


async def nothing(_commit):
    return ()


class Derivation(Pipeline):
    """A pipeline with its world and its store."""

    def __init__(self, *, steps=1, follow=nothing):
        self.world, self.sink = World(steps), Sink()
        super().__init__(self.world, self.sink, follow)

    def submit_hosts(self, hosts):
        self.submit([change(host) for host in hosts])

    async def run_all(self, *batches):
        for hosts in batches:
            self.submit_hosts(hosts)
        async with self.running():
            await self.idle()

    @contextlib.asynccontextmanager
    async def running(self):
        task = asyncio.ensure_future(self.run())
        try:
            yield task
        finally:
            await cancel(task)


def change(host):
    return AllocationChange(host, Allocation(b"", b""))


async def test_all_waiting_changes_become_one_revision():
    pipeline = Derivation()
    await pipeline.run_all("ab", "c")
    assert pipeline.world.batches == [("a", "b", "c")]
    assert pipeline.revisions == 1
    types = [each.type_url for each in pipeline.sink.staged]
    assert types == [AUTHORIZATION] * 3 + [ADDRESS] * 3
    assert pipeline.sink.calls.count("commit") == 1


async def test_reasons_of_changed_resources_are_counted():
    pipeline = Derivation()
    namespace = ObjectChange("Namespace", ObjectKey("", "shop"), None)
    async with pipeline.running():
        for changes in ([change("a"), change("b"), namespace], [change("a")], [change("c")]):
            pipeline.submit(changes)
            await pipeline.idle()
    assert pipeline.triggers == {"service": 2, "namespace": 1}


async def test_waiting_for_derivation_ends_when_the_queued_changes_are_derived():
    pipeline = Derivation(steps=8)
    await pipeline.derived()
    pipeline.submit_hosts("a")
    async with pipeline.running():
        await pipeline.world.begun.wait()
        await pipeline.derived()
        assert pipeline.revisions == 0, "derived() does not wait for a batch that has begun"
        pipeline.submit_hosts("b")
        waiting = asyncio.ensure_future(pipeline.derived())
        await asyncio.sleep(0)
        pipeline.submit_hosts("c")
        await waiting
        assert pipeline.world.batches == [("a",), ("b", "c")]
        assert pipeline.revisions == 2


async def test_other_tasks_run_after_each_slice_of_derivation():
    pipeline = Derivation(steps=10)
    turns = set()

    async def others():
        while True:
            turns.add(pipeline.world.slices)
            await asyncio.sleep(0)

    other = asyncio.ensure_future(others())
    await pipeline.run_all("a")
    other.cancel()
    assert pipeline.world.slices >= 8
    assert set(range(1, pipeline.world.slices)) <= turns


async def test_nothing_is_visible_before_the_whole_batch_is():
    pipeline = Derivation()
    hosts = [f"h{number}" for number in range(10)]
    seen = []

    async def look():
        while "commit" not in pipeline.sink.calls:
            seen.append(pipeline.sink.visible())
            await asyncio.sleep(0)

    looking = asyncio.ensure_future(look())
    await pipeline.run_all(hosts)
    await looking
    assert pipeline.sink.calls.count("stage") > len(hosts)
    assert len(seen) > len(hosts)
    assert set().union(*seen) == set()
    assert len(pipeline.sink.visible()) == len(hosts)


async def test_changes_that_arrive_during_a_batch_are_the_next_batch():
    async def follow(_commit):
        if pipeline.revisions == 2:
            pipeline.submit_hosts("c")
        return ()

    pipeline = Derivation(steps=3, follow=follow)
    pipeline.submit_hosts("a")
    async with pipeline.running():
        await pipeline.world.begun.wait()
        pipeline.submit_hosts("b")
        await pipeline.idle()
    assert pipeline.world.batches == [("a",), ("b",), ("c",)]


async def test_of_an_object_that_changes_often_only_the_last_state_is_derived():
    pipeline, batches = Derivation(), []
    pipeline.world.apply = lambda changes: batches.append(list(changes))
    for number in range(1000):
        namespace = Namespace(AnnotatedMeta(generation=number))
        pipeline.submit([ObjectChange("Namespace", ObjectKey("", f"n{number % 2}"), namespace)])
        pipeline.submit_hosts("a")
    await pipeline.run_all()
    (batch,) = batches
    generations = [each.object.metadata.generation for each in batch if isinstance(each, ObjectChange)]
    assert generations == [998, 999]
    assert len(batch) == 2 + 1000


async def test_changes_that_follow_from_a_commit_begin_the_next_batch():
    async def follow(_commit):
        if pipeline.revisions > 1:
            return ()
        pipeline.submit_hosts(["later"])
        return [change("address")]

    pipeline = Derivation(follow=follow)
    await pipeline.run_all("a")
    assert pipeline.world.batches == [("a",), ("address", "later")]


async def test_the_pipeline_is_not_idle_before_all_follow_ups_are_derived():
    writing, written = asyncio.Event(), asyncio.Event()

    async def follow(_commit):
        if pipeline.revisions > 1:
            return ()
        writing.set()
        await written.wait()
        return [change("address")]

    pipeline = Derivation(steps=5, follow=follow)
    pipeline.submit_hosts("a")
    waiting = asyncio.ensure_future(pipeline.idle())
    async with pipeline.running():
        await writing.wait()
        for _ in range(20):
            await asyncio.sleep(0)
        assert not waiting.done()
        written.set()
        await waiting
    assert pipeline.world.batches == [("a",), ("address",)]
    assert pipeline.sink.calls[-1] == "commit"
    assert pipeline.revisions == 2


async def test_an_empty_submission_is_a_batch():
    pipeline = Derivation()
    await pipeline.idle()
    await pipeline.run_all("")
    assert pipeline.world.batches == [()]


@pytest.mark.parametrize("where", ["work", "commit", "follow-up"])
async def test_an_error_ends_the_run(where):
    def fail(*_args):
        raise ZeroDivisionError("a rule divided")

    pipeline = Derivation(follow=fail if where == "follow-up" else nothing)
    setattr(pipeline.world, where, fail)
    pipeline.submit_hosts("a")
    waiting = asyncio.ensure_future(pipeline.idle())
    async with pipeline.running() as task:
        with pytest.raises(ZeroDivisionError):
            await task
    assert bool(pipeline.sink.calls) is (where == "follow-up")
    assert not waiting.done()
    waiting.cancel()
