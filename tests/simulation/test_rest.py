"""After a fault, whole peerds do little and come to rest. Seeds have too few Services and too little time."""

import asyncio
import os

import pytest

from peerd.transport.tasks import cancel_all
from tests.simulation.addon.checks import Route
from tests.simulation.addon.overload import limit_gateways
from tests.simulation.addon.steady import steady_mesh
from tests.support.rigs.virtual import virtual

SERVICES = int(os.environ.get("PEERD_TEST_SERVICES", "110"))
BOTH = {"east": 1, "west": 2}
on_both_networks = pytest.mark.parametrize("is_flat", [False, True], ids=["gateway", "flat"])


@pytest.mark.timeout(900)
@virtual
async def test_many_services_follow_only_a_fault_that_lasts():
    async def expect(what, most):
        await mesh.wait(180)
        written = mesh.writes()
        print(f"{what}: {written.total()} writes, {dict(written)}")
        assert 0 < written.total() <= most
        assert len(mesh.called("west")) == SERVICES

    shapes = [{"east": 2, "west": 1}] * (SERVICES - 60) + [BOTH] * 10 + [{"east": 0, "west": 1}] * 50
    async with steady_mesh(shapes) as mesh:
        await mesh.cut("west", 30)
        assert (len(mesh.called("west")), mesh.link("west")) == (50, "Unreachable")
        await expect("a cut of 30 s", 50)

        for _ in range(15):
            await mesh.cut("west", 12)
            await mesh.wait(8)
        await expect("five minutes of flapping", 100)

        mesh.fabric.lossy["west"] = 0.02, 0.3
        await mesh.wait(300)
        assert (len(mesh.called("west")), mesh.link("west")) == (50, "Lossy")
        assert mesh.routed() == {"Moved": SERVICES - 50, "Lossy": 50}, "loss is a fault that lasts"
        mesh.fabric.lossy.clear()
        await mesh.wait(60 + SERVICES / 5)  # the clean minute, and the turns of the statuses
        await expect("five minutes of 30 % loss", 2 * SERVICES + 50)

        await mesh.cut("west", 900)
        assert mesh.routed() == {"Moved": SERVICES - 50, "NoWay": 50}
        assert mesh.writes()["services"] == SERVICES
        await mesh.wait(300)
        assert mesh.routed() == {"AsUsual": SERVICES}


@on_both_networks
@pytest.mark.parametrize("blind", [0, 1], ids=["read by istiod", "the other"])
@virtual
async def test_a_path_is_dead_only_if_no_replica_reaches_it(blind, is_flat):
    async with steady_mesh([BOTH] * 2, is_flat=is_flat) as mesh:
        usual = {"s0", "s1"}, {"AsUsual": 2}, mesh.link("west")
        mesh.fabric.blind.add(mesh.reader_and_other("west")[blind].name)
        await mesh.wait(20)
        for _ in range(200):
            assert (mesh.called("west"), mesh.routed(), mesh.link("west")) == usual
            await mesh.wait(1)
        await mesh.cut("west", 12)
        assert (mesh.called("west"), mesh.routed(), mesh.link("west")) == (set(), {"Moved": 2}, "Unreachable")
        await mesh.wait(30)
        assert (mesh.called("west"), mesh.routed(), mesh.link("west")) == usual


@virtual
async def test_a_blind_replica_learns_of_a_broken_service_and_stops_believing_a_dead_replica():
    async with steady_mesh([BOTH] * 2) as mesh:
        reader, other = mesh.reader_and_other("west")
        mesh.fabric.blind.add(reader.name)
        mesh.fabric.unreached.add(("west", "s1"))
        await mesh.wait(40)
        assert mesh.called("west") == {"s0"}
        await other.crash()
        await mesh.wait(80)
        assert not mesh.called("west")


@on_both_networks
@pytest.mark.parametrize(("runs", "pauses"), [(2.5, 2.5), (0.1, 0.9), (1, 6), (10, 25)])
@virtual
async def test_pauses_of_all_replicas_move_no_call_and_write_nothing(runs, pauses, is_flat):
    async with steady_mesh([BOTH] * 2, is_flat=is_flat) as mesh:
        loop, connections = mesh.world.loop, mesh.fabric.of(mesh.istiod.name)
        for _ in range(round(150 / (runs + pauses))):
            for switch, seconds in ((loop.pause, pauses), (loop.resume, runs)):
                for replica in mesh.east.replicas:
                    switch(replica.process)
                await mesh.wait(seconds)
                assert mesh.called("west") == {"s0", "s1"}
        await mesh.wait(30)
        # istiod connects again if a ping takes 15 s. The replicas must then tell each other where it reads.
        has_reconnected = pauses > 15 and mesh.fabric.of(mesh.istiod.name) != connections
        assert mesh.writes().keys() <= ({"secrets"} if has_reconnected else set())


@pytest.mark.parametrize("reserve", [1.05, 1.2])
@virtual
async def test_two_gateways_without_reserve_do_not_break_in_turn_under_each_others_calls(reserve):
    def routes(_cluster):
        return [Route("east", to, "s0", is_synthetic=False) for to in ("west", "north") if mesh.called(to)]

    async with steady_mesh([{"east": 1, "west": 1, "north": 1}]) as mesh:
        mesh.world.validators.routes = routes
        limit = asyncio.create_task(limit_gateways(mesh.world, mesh.east, reserve))
        try:
            await mesh.cut("north", 4)
            await mesh.wait(50)
            for _ in range(60):
                await mesh.wait(1)
                assert mesh.called("west") == mesh.called("north") == {"s0"}
        finally:
            await cancel_all(limit)


async def _skip_hours(mesh, hours):
    for replica in mesh.east.replicas:
        replica.set_clock(replica.clock.skew + hours * 3600)
    await mesh.wait(10)


@on_both_networks
@pytest.mark.parametrize("expire_after", ["", "24h"])
@virtual
async def test_a_peer_whose_calls_work_expires_only_at_a_time_that_the_user_has_set(expire_after, is_flat):
    async with steady_mesh([BOTH], is_flat=is_flat, expire_after=expire_after) as mesh:
        await mesh.world.replicas["west"].crash()
        await mesh.wait(60)
        await _skip_hours(mesh, 60)
        await mesh.cut("west", 20)
        for replica in mesh.east.replicas:  # new Pods have only the snapshot
            await replica.crash()
            replica.lose_disk()
            await replica.start()
        await mesh.wait(150)
        assert bool(mesh.called("west")) is not bool(expire_after)
        if not expire_after:
            mesh.fabric.blocked["west"] = "refuse"
            await mesh.wait(20)
            assert mesh.link("west", "PeerConnected") == "Stale"
            await _skip_hours(mesh, 1)
            assert mesh.link("west", "PeerConnected") == "Expired"
