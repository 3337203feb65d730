"""A stream of new Services takes few batches, and delays no other change."""

import asyncio
from contextlib import asynccontextmanager

import pytest

from peerd.app.pipeline import Pipeline
from peerd.limits import NEW_SERVICES_S
from peerd.model.mesh import Settings
from peerd.model.resource import ADDRESS
from peerd.standalone.world import StandaloneWorld
from peerd.transport.tasks import Slice
from tests.support.rigs.clusters import gone, pod, service
from tests.support.rigs.delta import ztunnel_store
from tests.support.rigs.virtual import virtual
from tests.support.waiting import cancel

BATCH_SECONDS = 0.3


class SlowWorld(StandaloneWorld):
    """Each batch pauses once, and `_busy_machine` makes that pause long."""

    has_paused = False

    def work(self, _should_yield):
        self.has_paused = not self.has_paused
        return not self.has_paused and super().work()


@pytest.fixture(autouse=True)
def _busy_machine(monkeypatch):
    monkeypatch.setattr(Slice, "is_over", lambda _self: False)
    monkeypatch.setattr(Slice, "pause", lambda _self: asyncio.sleep(BATCH_SECONDS))


class Running(Pipeline):
    def __init__(self):
        self.world, self.store, self.batches_with_services = SlowWorld(Settings()), ztunnel_store(), 0
        super().__init__(self.world, self.store, self._count)

    async def _count(self, commit):
        self.batches_with_services += any("svc.cluster.local" in name for name, _ in commit.addresses)
        return ()

    def served(self):
        self.store.close_window()
        names = self.store.collection(ADDRESS).names()
        return {name.rpartition("/")[2].partition(".")[0] for name in names}


@asynccontextmanager
async def after_one_new_service(*, is_ready=True):
    pipeline = Running()
    if is_ready:
        pipeline.new_services.start(pipeline.world.inputs.services.values)
    task = asyncio.create_task(pipeline.run())
    try:
        pipeline.submit([numbered(0)])
        await pipeline.derived()
        assert pipeline.served() == {"s0"}, "the first does not wait"
        yield pipeline
    finally:
        await cancel(task)


def numbered(number, **options):
    return service(f"s{number}", clusterIP=f"10.96.1.{number + 1}", **options)


@virtual
async def test_a_stream_of_services_takes_few_batches_and_each_is_served_within_the_limit():
    async with after_one_new_service() as pipeline:
        for number in range(1, 101):
            pipeline.submit([numbered(number)])
            await asyncio.sleep(0.1)
            overdue = number - round((NEW_SERVICES_S.value + 2 * BATCH_SECONDS) / 0.1)
            assert overdue < 0 or f"s{overdue}" in pipeline.served()
        await pipeline.idle()
        assert len(pipeline.served()) == 101
        assert pipeline.batches_with_services <= 2 + 10 / NEW_SERVICES_S.value


@virtual
async def test_other_changes_pass_a_waiting_service():
    async with after_one_new_service() as pipeline:
        pipeline.submit([numbered(1), pod("web-1", "web", "10.0.0.1"), gone("Service", "shop", "s0")])
        await pipeline.derived()
        assert pipeline.served() == {"web-1"}
        await pipeline.idle()
        assert pipeline.served() == {"web-1", "s1"}


@virtual
async def test_a_change_of_a_known_service_does_not_wait():
    async with after_one_new_service() as pipeline:
        pipeline.submit([numbered(0, ports=(81,))])
        await pipeline.derived()
        assert pipeline.batches_with_services == 2


@virtual
async def test_the_last_state_of_a_waiting_service_counts():
    async with after_one_new_service() as pipeline:
        for changes in (
            [numbered(1), numbered(2)],
            [gone("Service", "shop", "s1"), numbered(2, ports=(81,))],
        ):
            pipeline.submit(changes)
            await pipeline.derived()
        await pipeline.idle()
        assert pipeline.served() == {"s0", "s2"}
        assert [port.port for port in pipeline.world.inputs.services.values["shop/s2"].spec.ports] == [81]


@virtual
async def test_nothing_waits_during_the_start():
    async with after_one_new_service(is_ready=False) as pipeline:
        pipeline.submit([numbered(1)])
        await pipeline.derived()
        assert pipeline.served() == {"s0", "s1"}
