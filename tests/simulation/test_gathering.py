"""Two replicas move calls at different times, so istiod must not combine the mirrors of both."""

from contextlib import asynccontextmanager

import pytest

from tests.simulation.addon.steady import steady_mesh
from tests.simulation.replica import gateway_key
from tests.support.rigs import clusters as objects
from tests.support.rigs.addon import BY_RULE, HTTP
from tests.support.rigs.routing import notes
from tests.support.rigs.virtual import virtual

PEERS = "west", "north"
IN_PEERS = {"east": 0, "west": 2, "north": 2}


def readers(mesh):
    return {mesh.reader_and_other(peer)[0] for peer in PEERS}


async def scatter(mesh):
    """Break istiod's connections, until it reads each mirror from another replica. Return how often."""
    for breaks in range(1, 51):
        for connection in mesh.fabric.of(mesh.istiod.name):
            connection.drop()
        for _ in range(20):
            await mesh.wait(0.5)
            if len(readers(mesh)) == 2:
                return breaks
    pytest.fail("istiod always reached the same replica")


@asynccontextmanager
async def with_standby(count):
    """North stands by for all Services, and istiod has reached both replicas a minute ago."""
    async with steady_mesh([IN_PEERS] * count) as mesh:
        order = notes(failover="west,north")
        for number in range(count):
            address = f"10.96.1.{1 + number}"
            mesh.east.apply(
                objects.service(f"s{number}", BY_RULE, ports=(HTTP,), clusterIP=address, annotations=order)
            )
        await scatter(mesh)
        await mesh.wait(60)
        assert (len(mesh.called("west")), mesh.called("north")) == (count, set())
        yield mesh


async def fewest_served(mesh, seconds):
    """Return the lowest number of Services with an endpoint, and who serves them at the end."""
    served = []
    for _ in range(seconds):
        await mesh.wait(1)
        served.append(len(mesh.called("west") | mesh.called("north")))
    return min(served), {peer for peer in PEERS if mesh.called(peer)}


@virtual
async def test_a_service_keeps_an_endpoint_while_the_replicas_rank_two_returning_peers_differently():
    """Both peers return together. North has failed once for one replica, but twice for the other."""
    async with with_standby(1) as mesh:
        mesh.fabric.blind.add(mesh.reader_and_other("north")[0].name)
        await mesh.wait(5)
        mesh.fabric.blind.clear()
        await mesh.wait(40)
        await mesh.cut("west", 5)
        await mesh.wait(60)
        mesh.fabric.blocked |= dict.fromkeys(PEERS, "refuse")
        await mesh.wait(10)
        mesh.fabric.blocked.clear()
        assert await fewest_served(mesh, 80) == (1, {"west"})


@virtual
async def test_services_keep_an_endpoint_while_one_replica_holds_their_return_back(monkeypatch):
    async with with_standby(120) as mesh:
        await mesh.cut("west", 8)
        slow = frozenset({str(gateway_key("west"))})
        monkeypatch.setattr(mesh.reader_and_other("west")[0].peerd.paths, "slow_links", lambda: slow)
        assert await fewest_served(mesh, 110) == (120, {"west"})


@virtual
async def test_istiod_comes_to_one_replica_without_missing_an_endpoint_and_with_few_writes():
    async with steady_mesh([IN_PEERS] * 2) as mesh:
        for _ in range(5):
            breaks = await scatter(mesh)
            assert mesh.writes().total() <= 6 * breaks
            assert await fewest_served(mesh, 60) == (2, set(PEERS))
            assert len(readers(mesh)) == 1
            writes = mesh.writes()
            assert writes.keys() == {"secrets"}
            assert writes.total() <= 8
