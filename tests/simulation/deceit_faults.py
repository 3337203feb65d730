"""Clients and peers that break the protocol, lie, or show another identity (faults.py)."""

from random import Random

from tests.simulation.bad_clients import BAD_CLIENTS, visit
from tests.simulation.cluster import IDENTITY
from tests.simulation.faults import NotNow, fault
from tests.simulation.guarantees import REFUSAL
from tests.simulation.lies import draw_lies
from tests.simulation.lying import check_noticed, start_lying, stop_lying
from tests.simulation.network import Host


@fault(1)
async def impostor(chaos, random):
    """Let a control plane show another identity for a while. No peer may trust it."""
    cluster = chaos.cluster(random)
    if cluster.identity != IDENTITY:
        raise NotNow
    chaos.note(cluster.name, "shows another identity")
    cluster.show("spiffe://cluster.local/ns/default/sa/nobody")
    for replica in cluster.replicas:
        for connection in chaos.world.fabric.of(replica.name):
            if {connection.client, connection.server} <= chaos.world.replicas.keys():
                connection.drop()
    chaos.later(random.choice((10.0, 60.0, 140.0)), lambda: cluster.show(IDENTITY))


@fault(2)
async def stranger(chaos, random):
    """Let a client break the protocol (bad_clients.py)."""
    replica, client = chaos.running(random), random.choice([each for each in BAD_CLIENTS if not each.costly])
    chaos.note(replica.name, f"a bad client connects: {client.name}")
    chaos.bad_clients += 1
    host, own_random = Host(chaos.world.fabric, f"stranger-{chaos.bad_clients}"), Random(random.random())

    async def come():
        if await visit(client, replica, own_random, host):
            chaos.world.history.checks[REFUSAL] += 1

    chaos.world.background(come())


@fault(2)
async def liar(chaos, random):
    """Let a peer lie (lies.py)."""
    world = chaos.world
    viewer, liar, lies = chaos.running(random), chaos.running(random), draw_lies(random)
    lying = start_lying(world, lies, liar, viewer, random)
    if lying is None:
        raise NotNow
    chaos.note(liar.name, f"lies to {viewer.name}: {lies[0].title}")
    world.background(check_noticed(world, lying, liar, viewer))
    chaos.later(random.uniform(10, 30), lambda: stop_lying(world, lying, liar, viewer))
