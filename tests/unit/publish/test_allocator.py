"""Addresses of global names are recorded before use and freed after use. Failures are retried (D28)."""

import asyncio

import pytest
from structlog.testing import capture_logs

from peerd.derive.commit import Commit
from peerd.model.federation import Allocation, Takeover
from peerd.publish.allocator import RECORDS_PER_BATCH, DiskAllocator
from peerd.publish.disk_allocations import DiskAllocations
from peerd.publish.disk_takeovers import DiskTakeovers
from peerd.state.journal import StateError
from peerd.state.keyed_log import Table
from tests.support.fakes.timers import Timers
from tests.support.reported import Reported


def pool_of_two(host, pool, taken):
    """Return the first free address of a pool of two addresses. Return None if both are taken."""
    for last in (1, 2):
        if bytes((240, 64, 0, last)) not in taken:
            return Allocation(bytes((240, 64, 0, last)), b"")
    return None


def last_bytes(changes):
    return {change.host: change.allocation and change.allocation.ipv4[3] for change in changes}


def takeovers(changes):
    return {change.service: change.takeover for change in changes}


class Cluster:
    """A state directory that is kept across restarts, and the timers of the event loop."""

    def __init__(self, path, patch):
        self.path = path
        self.timers = Timers(patch)
        self.retries = 0
        self.table = None
        self.restart()

    def restart(self):
        if self.table is not None:
            self.close()
        self.table = Table(self.path)
        self.takeovers = Table(self.path.with_name("takeovers"))
        allocations = DiskAllocations(self.table, pool_of_two, self.timers)
        self.allocator = DiskAllocator(allocations, DiskTakeovers(self.takeovers), self._retry)

    def close(self):
        self.table.close()
        self.takeovers.close()

    async def record(self, hosts="", *, freed="", **takeovers):
        """Record what one commit asks for. The keys of *takeovers* are services in namespace shop."""
        wanted = [(host, "global") for host in hosts] + [(host, None) for host in freed]
        keyed = [(f"shop/{name}", takeover) for name, takeover in takeovers.items()]
        return await self.allocator.record(Commit(1, wanted_hosts=tuple(wanted), takeovers=tuple(keyed)))

    def fails(self, *_allocations):
        raise StateError(self.path, "no space left on device", "free some space")

    def on_disk(self):
        """Return the hosts that a new process would find."""
        table = Table(self.path)
        hosts = [change.host for change in DiskAllocations(table, pool_of_two, self.timers).restore()]
        table.close()
        return hosts

    def _retry(self):
        self.retries += 1


@pytest.fixture
async def cluster(tmp_path, monkeypatch):
    cluster = Cluster(tmp_path / "allocations", monkeypatch)
    yield cluster
    cluster.close()


async def test_an_address_is_returned_only_after_it_is_on_disk(cluster):
    """So derivation never uses an address that a crash could lose. A restart restores the address."""
    assert cluster.on_disk() == []
    assert last_bytes(await cluster.record("a")) == {"a": 1}
    assert cluster.on_disk() == ["a"]
    cluster.restart()
    assert last_bytes(cluster.allocator.restore()) == {"a": 1}
    assert await cluster.record("a") == []


async def test_without_global_names_nothing_is_written(cluster, monkeypatch):
    monkeypatch.setattr(DiskAllocations, "record", lambda _self: pytest.fail("written without need"))
    assert await cluster.record() == []


async def test_a_full_disk_is_logged_and_tried_again(cluster, monkeypatch):
    with monkeypatch.context() as patch, capture_logs() as logs:
        patch.setattr(Table, "flush", lambda _self, *, sync=True: cluster.fails())
        for retries in (1, 2):
            assert await cluster.record("a") == []
            assert [entry["event"] for entry in logs] == ["allocations_not_recorded"]
            cluster.timers.advance(5)
            assert cluster.retries == retries
    assert "no space left on device" in logs[0]["reason"]
    with capture_logs() as logs:
        assert last_bytes(await cluster.record()) == {"a": 1}
    assert [entry["event"] for entry in logs] == ["allocations_recorded_again"]
    assert cluster.timers.armed == []


async def test_a_host_without_an_address_is_reported_and_tried_again(cluster):
    assert last_bytes(await cluster.record("abc")) == {"a": 1, "b": 2}
    (problem,) = cluster.allocator.diagnostics
    assert (problem.object, problem) == ("Host/c", Reported("NoFreeAddress", "global"))
    assert last_bytes(await cluster.record(freed="a")) == {"a": None}
    cluster.timers.advance(3_600)
    assert cluster.retries >= 1
    assert last_bytes(await cluster.record()) == {"c": 1}
    assert cluster.allocator.diagnostics == ()
    assert cluster.timers.armed == []


async def test_unused_addresses_are_freed(cluster):
    await cluster.record("ab")
    cluster.restart()
    cluster.allocator.restore()
    assert await cluster.record("a") == []
    cluster.allocator.free_unused()
    assert last_bytes(await cluster.record()) == {"b": None}
    assert cluster.on_disk() == ["a"]


def slow_disk(monkeypatch):
    """Return two events: the first is set when a write begins, and the second lets the write finish."""
    record, loop = DiskAllocations.record, asyncio.get_running_loop()
    writing, go_on = asyncio.Event(), asyncio.Event()

    def slow(self):
        loop.call_soon_threadsafe(writing.set)
        asyncio.run_coroutine_threadsafe(go_on.wait(), loop).result()
        return record(self)

    monkeypatch.setattr(DiskAllocations, "record", slow)
    return writing, go_on


async def test_unused_addresses_are_freed_after_a_write_that_has_begun(cluster, monkeypatch):
    await cluster.record("a")
    cluster.restart()
    cluster.allocator.restore()
    writing, go_on = slow_disk(monkeypatch)
    recording = asyncio.ensure_future(cluster.record("b"))
    await writing.wait()
    cluster.allocator.free_unused()
    go_on.set()
    assert last_bytes(await recording) == {"b": 2}
    assert last_bytes(await cluster.record()) == {"a": None}


async def test_a_slow_disk_delays_others_only_briefly(cluster, monkeypatch):
    writing, go_on = slow_disk(monkeypatch)
    recording = asyncio.ensure_future(cluster.record("a"))
    await writing.wait()
    cluster.timers.advance(0.01)
    assert await recording == []
    assert await cluster.record("b", b=Takeover()) == []
    assert cluster.allocator.diagnostics == ()
    assert cluster.retries == 0
    go_on.set()
    assert await cluster.allocator.recorded()
    assert cluster.retries == 1
    assert last_bytes(await cluster.record()) == {"a": 1}
    assert cluster.on_disk() == ["a"]
    assert cluster.retries == 2, "the second retry handles the requests that came during the write"
    host, takeover = await cluster.record()
    assert (host.host, takeover.service) == ("b", "shop/b")
    assert cluster.on_disk() == ["a", "b"]
    assert await cluster.record() == []
    assert not await cluster.allocator.recorded(), "nothing is left to wait for"


async def test_many_records_are_returned_in_small_batches_and_in_order(cluster):
    names = [f"s{number:03}" for number in range(2 * RECORDS_PER_BATCH + 1)]
    batches = [await cluster.record(**dict.fromkeys(names, Takeover()))]
    batches += [await cluster.record(**{names[-1]: None}), await cluster.record()]
    assert list(map(len, batches)) == [RECORDS_PER_BATCH, RECORDS_PER_BATCH, 2]
    expected = [(f"shop/{name}", Takeover()) for name in names] + [(f"shop/{names[-1]}", None)]
    assert [(each.service, each.takeover) for batch in batches for each in batch] == expected
    assert await cluster.record() == []


async def started(waiting):
    """Let a task run until it waits."""
    task = asyncio.ensure_future(waiting)
    await asyncio.sleep(0)
    await asyncio.sleep(0)
    return task


async def test_a_new_state_directory_must_accept_all_allocations(cluster, monkeypatch):
    for host, new in (("a", True), ("b", False)):
        with monkeypatch.context() as patch:
            patch.setattr(DiskAllocations, "record", cluster.fails)
            await cluster.record(host)
            waiting = await started(cluster.allocator.recorded())
            assert waiting.done() is not new
        assert len(await cluster.record()) == 1
        await waiting
        cluster.restart()


async def test_after_restarts_names_of_peers_are_waited_for_until_all_have_synced(cluster, monkeypatch):
    await cluster.record("a")
    for synced in (False, True):
        cluster.restart()
        if synced:
            cluster.allocator.free_unused()
        with monkeypatch.context() as patch:
            patch.setattr(DiskAllocations, "record", cluster.fails)
            await cluster.record("b")
            assert not await cluster.allocator.recorded(), "no wait is needed for this cluster's own names"
            waiting = await started(cluster.allocator.recorded(of_peers=True))
            assert waiting.done() is synced
        await cluster.record()
        await waiting


async def test_after_all_peers_have_synced_a_new_state_directory_is_not_waited_for(cluster, monkeypatch):
    cluster.allocator.free_unused()
    monkeypatch.setattr(DiskAllocations, "record", cluster.fails)
    await cluster.record("a")
    await cluster.allocator.recorded()


async def test_closing_waits_for_a_write_that_has_begun(cluster, monkeypatch):
    monkeypatch.setattr(DiskAllocations, "record", cluster.fails)
    writing, go_on = slow_disk(monkeypatch)
    recording = asyncio.ensure_future(cluster.record("a"))
    await writing.wait()
    recording.cancel()
    closing = asyncio.ensure_future(cluster.allocator.close())
    await asyncio.sleep(0)
    assert not closing.done()
    go_on.set()
    await closing
    assert cluster.timers.armed == []


async def test_a_closed_allocator_tries_nothing_again(cluster):
    await cluster.record("abc")
    assert cluster.timers.armed
    await cluster.allocator.close()
    assert cluster.timers.armed == []


async def test_takeovers_are_on_disk_before_they_are_returned(cluster):
    by_name = {"a": Takeover(), "b": Takeover(by_rule=True)}
    expected = {f"shop/{name}": takeover for name, takeover in by_name.items()}
    assert takeovers(await cluster.record(**by_name)) == expected
    cluster.restart()
    assert takeovers(cluster.allocator.restore()) == expected


async def test_unused_takeovers_are_forgotten_when_all_peers_have_synced(cluster):
    await cluster.record(a=Takeover(), b=Takeover())
    cluster.restart()
    assert await cluster.record(b=Takeover()) == []
    cluster.allocator.free_unused()
    assert takeovers(await cluster.record()) == {"shop/a": None}
    cluster.restart()
    assert takeovers(cluster.allocator.restore()) == {"shop/b": Takeover()}


async def test_addresses_are_not_lost_if_takeovers_cannot_be_written(cluster, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(cluster.takeovers, "flush", cluster.fails)
        assert await cluster.record("a", a=Takeover()) == []
    host, takeover = await cluster.record()
    assert (host.host, takeover.service) == ("a", "shop/a")
