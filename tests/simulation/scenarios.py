"""Runs scenarios, which are named, fixed sequences of events. They are defined in scenes/.

Each scenario starts with linked clusters whose clients are up to date. All guarantees (validators.py) must
hold all the time, and at the end all clients must be up to date again.
"""

import shutil
from collections.abc import Callable
from dataclasses import dataclass

from peerd.model.resource import DELTA_METHOD
from tests.simulation.guarantees import LIVENESS
from tests.simulation.history import Violation
from tests.simulation.logs import watched_logs
from tests.simulation.loop import run
from tests.simulation.replica import gateway_key
from tests.simulation.truth import GLOBAL
from tests.simulation.world import World

EXPIRY = 60
SCENARIOS = []


@dataclass(frozen=True)
class Scenario:
    """`what` is a one-line description. `clusters` gives the number of replicas of each cluster."""

    name: str
    what: str
    act: Callable
    clusters: dict[str, int]
    on_demand: tuple[str, ...]


def scenario(name, what, *, on_demand=(), **clusters):
    """Add a function to SCENARIOS. Without *clusters*, the scenario has the clusters east and west."""

    def add(act):
        SCENARIOS.append(Scenario(name, what, act, clusters or {"east": 1, "west": 1}, on_demand))
        return act

    return add


def play(scenario, root, ca):
    """Run a scenario and return its history. Raises Violation or AssertionError if it fails."""
    home = root / "scenario"

    async def main():
        world = World(scenario.name, home, ca, scenario.clusters, scenario.on_demand)
        with watched_logs(world.fail, world.expects_error):
            try:
                await world.start()
                for name in world.clusters:
                    for service in ("web", "pay"):
                        world.put_service(name, service, GLOBAL)
                        world.scale(name, service, 2)
                    for peer in world.clusters:
                        if peer != name:
                            world.link(name, peer, EXPIRY)
                await world.quiesce()
                await scenario.act(world)
                await world.quiesce()
            finally:
                await world.close()
        if world.failure is not None:
            raise world.failure
        return world.history

    try:
        return run(main())
    finally:
        shutil.rmtree(home, ignore_errors=True)


def must(guarantee, holds, problem):
    if not holds:
        raise Violation(guarantee, problem)


async def until(world, holds, within, what, *, step=1.0):
    end = world.loop.time() + within
    while not holds():
        must(LIVENESS, world.loop.time() < end, f"not within {within:.0f} s: {what}")
        await world.pass_time(step)


async def until_heard(world, viewer, peer):
    """Wait until *peer* answers a new heartbeat of *viewer*. Return the send time of that heartbeat."""
    last_alive = world.validators.peers.last_alive
    before = last_alive(viewer, peer)
    await until(world, lambda: last_alive(viewer, peer) != before, 20, f"{viewer} hears {peer}", step=0.001)
    return last_alive(viewer, peer)


def ztunnel(world, name):
    (client,) = (each for each in world.ztunnels if each.name == name)
    return client


def has(world, client, prefix):
    return any(each.startswith(prefix) for each in ztunnel(world, client).addresses)


def imports(replica, peer):
    return replica.peerd.federation._importer.counts(gateway_key(peer))


def last_error(replica, peer):
    return replica.peerd.federation.table.row(gateway_key(peer)).status.last_error


def cut(world, one, other):
    """Block all messages from host *one* to host *other*, but not those in the opposite direction."""
    world.fabric.link(one, other).cut = True


def mend(world, one, other):
    world.fabric.link(one, other).mend()


def drop(world, one, other):
    for connection in world.fabric.between(one, other):
        connection.drop()


def dialled(world, client, server):
    return [each for each in world.fabric.between(client, server) if each.client == client]


def data_stream(world, client, server):
    """Return the server's side of the data stream that *client* opened."""
    streams = [stream for connection in dialled(world, client, server) for stream in connection.streams]
    return next(each for each in streams if each.method == DELTA_METHOD and each.host == server)


async def restart_without_disk(replica):
    await replica.crash()
    replica.lose_disk()
    await replica.start()
