"""Faults of processes, their disks and their clocks (faults.py)."""

from tests.simulation.faults import NotNow, fault, some
from tests.simulation.upgrades import Newer, Older


@fault(1)
async def ztunnel_restart(chaos, random):
    client = random.choice(chaos.world.ztunnels)
    chaos.note(client.name, "restarts without its state")
    await chaos.world.restart_client(client)


@fault(1)
async def ztunnel_stall(chaos, random):
    """Let a client stop reading for a while, perhaps for so long that peerd ends the stream."""
    client, loop = random.choice(chaos.world.ztunnels), chaos.world.loop
    process = client.process
    if process.paused:
        raise NotNow
    seconds = random.choice((20.0, 70.0, 100.0)) * random.uniform(0.8, 1.2)
    chaos.note(client.name, f"reads nothing for {seconds:.0f} s")
    loop.pause(process)
    client.rests = True

    def resume():
        if not process.dead:
            loop.resume(process)
            client.rests, client.rested_at = False, loop.time()

    chaos.later(seconds, resume)


@fault(1)
async def gateway_restart(chaos, random):
    gateway, forgets = random.choice(some(chaos.world.gateways)), random.random() < 0.5
    chaos.note(gateway.name, "restarts without its state" if forgets else "its connection breaks")
    if forgets:
        await chaos.world.restart_client(gateway)
        return
    for connection in some(chaos.world.fabric.of(gateway.name)):
        connection.drop()


@fault(3)
async def pause(chaos, random):
    replica, loop = chaos.running(random), chaos.world.loop
    process, seconds = replica.process, random.choice((1.0, 10.0, 40.0, 60.0)) * random.uniform(0.5, 1.5)
    chaos.note(replica.name, f"pause for {seconds:.0f} s")
    loop.pause(process)

    def resume():
        if process.paused:
            loop.resume(process)
            replica.disturbed_at = loop.time()

    chaos.later(seconds, resume)


@fault(2)
async def restart(chaos, random):
    await _restart(chaos, random, "restart")


@fault(1)
async def upgrade(chaos, random):
    """Upgrade a control plane to a later version. After a while, go back to the present version."""
    replica, tampered = chaos.running(random), chaos.world.fabric.tampered
    ways = [(replica.name, other) for other in chaos.world.replicas if other != replica.name]
    if any(way in tampered for way in ways):
        raise NotNow
    chaos.note(replica.name, "is upgraded")
    await replica.stop()
    chaos.world.validators.ended(replica)
    tampered.update((way, Newer()) for way in ways)
    start_later(chaos, replica, random.choice((0.5, 5.0)))

    def roll_back():
        for way in ways:
            tampered.pop(way, None)

    chaos.later(random.uniform(20, 120), roll_back)


@fault(1)
async def downgrade(chaos, random):
    """Switch the control plane of a cluster to the first version, or back to the present version."""
    cluster = chaos.cluster(random)
    if not all(each.running for each in cluster.replicas):
        raise NotNow
    await change_version(chaos, cluster, random.choice((0.5, 5.0)))


async def change_version(chaos, cluster, seconds):
    """Switch a cluster between the first and the present version. Its replicas restart after *seconds*."""
    world, tampered = chaos.world, chaos.world.fabric.tampered
    ways = [(each.name, other) for each in cluster.replicas for other in world.replicas if other != each.name]
    if not cluster.older and any(way in tampered for way in ways):
        raise NotNow
    chaos.note(cluster.name, "is upgraded to today's version" if cluster.older else "is downgraded")
    for replica in cluster.replicas:
        await replica.stop()
        world.validators.ended(replica)
    cluster.older = not cluster.older
    for way in ways:
        if cluster.older:
            tampered[way] = Older()
        else:
            tampered.pop(way, None)
    for viewer in world.clusters:
        if cluster.name in world.truth.links[viewer]:
            world.truth.rerouted(viewer, cluster.name, world.loop.time())
    for replica in cluster.replicas:
        start_later(chaos, replica, seconds)


@fault(2)
async def crash(chaos, random):
    await _restart(chaos, random, "crash")


@fault(1)
async def power_loss(chaos, random):
    await _restart(chaos, random, "power loss")


@fault(1)
async def disk_loss(chaos, random):
    await _restart(chaos, random, "disk loss")


async def _restart(chaos, random, how):
    replica = chaos.running(random)
    seconds = random.choice((0.5, 5.0, 30.0, 70.0)) * random.uniform(0.5, 1.5)
    chaos.note(replica.name, f"{how}, back after {seconds:.0f} s")
    if how == "restart":
        await replica.stop()
    else:
        await replica.crash(silently=how == "power loss")
    chaos.world.validators.ended(replica)
    if how == "disk loss":
        replica.lose_disk()
    start_later(chaos, replica, seconds)


def start_later(chaos, replica, seconds):
    async def start():
        await replica.start()
        chaos.note(replica.name, "is back")

    chaos.later(seconds, start)


@fault(1)
async def full_disk(chaos, random):
    """Let each write fail after it has written its first bytes."""
    replica = _with_good_disk(chaos, random)
    replica.disk.trouble(full=True)
    _mend_later(chaos, random, replica, "full")


@fault(1)
async def failing_disk(chaos, random):
    """Let half of the writes and flushes fail. A power loss then removes the unflushed data."""
    replica = _with_good_disk(chaos, random)
    replica.disk.trouble(failing=True)
    _mend_later(chaos, random, replica, "failing")


@fault(1)
async def slow_disk(chaos, random):
    replica = _with_good_disk(chaos, random)
    replica.disk.slow = random.choice((0.5, 5.0, 30.0))
    _mend_later(chaos, random, replica, f"slow, {replica.disk.slow} s for each flush")


def _with_good_disk(chaos, random):
    return random.choice(some([each for each in chaos.world.replicas.values() if each.disk.sound]))


def _mend_later(chaos, random, replica, what):
    seconds = random.choice((5.0, 30.0, 90.0)) * random.uniform(0.5, 1.5)
    chaos.note(replica.name, f"its disk is {what}, for {seconds:.0f} s")
    chaos.later(seconds, replica.disk.mend)


@fault(1)
async def recreate(chaos, random):
    cluster = chaos.cluster(random)
    if not all(replica.running for replica in cluster.replicas):
        raise NotNow
    seconds = random.choice((0.5, 5.0, 30.0, 70.0)) * random.uniform(0.5, 1.5)
    chaos.note(cluster.name, f"recreate, back after {seconds:.0f} s")
    for replica in cluster.replicas:
        await replica.crash(silently=False)
        chaos.world.validators.ended(replica)
    cluster.new_lineage()
    for replica in cluster.replicas:
        start_later(chaos, replica, seconds)


@fault(1)
async def skew(chaos, random):
    replica = random.choice(list(chaos.world.replicas.values()))
    replica.set_clock(random.choice((-3600.0, -60.0, -5.0, 5.0, 40.0, 0.0)))
    chaos.note(replica.name, f"its wall clock is wrong by {replica.clock.skew:.0f} s")


@fault(1)
async def new_issuer(chaos, random):
    cluster = chaos.cluster(random)
    chaos.note(cluster.name, "its CA's key is replaced")
    cluster.new_issuer()
