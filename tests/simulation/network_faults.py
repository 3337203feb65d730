"""Faults of the network (faults.py)."""

from tests.simulation.faults import NotNow, fault, some


@fault(3)
async def partition(chaos, random):
    one, other = chaos.two_clusters(random)
    ways = _ways(chaos, one, other)
    cut_for_a_while(chaos, random, [*ways, *((b, a) for a, b in ways)], f"partition {one} | {other}")


@fault(3)
async def one_way(chaos, random):
    one, other = chaos.two_clusters(random)
    cut_for_a_while(chaos, random, _ways(chaos, one, other), f"nothing passes from {one} to {other}")


def _ways(chaos, one, other):
    clusters = chaos.world.clusters
    return [(a.name, b.name) for a in clusters[one].replicas for b in clusters[other].replicas]


def cut_for_a_while(chaos, random, ways, what):
    links = [chaos.world.fabric.link(*way) for way in ways]
    if any(link.cut for link in links):
        raise NotNow
    for link in links:
        link.cut = True
    seconds = random.choice((3.0, 20.0, 50.0, 80.0, 150.0)) * random.uniform(0.5, 1.5)
    chaos.note("network", f"{what} for {seconds:.0f} s")

    def mend():
        for link in links:
            link.mend()

    chaos.later(seconds, mend)


@fault(3)
async def dead_gateway(chaos, random):
    """Only port 15008 fails, at the gateway and at all Pods. Control planes stay connected."""
    name, blocked = chaos.cluster(random).name, chaos.world.fabric.blocked
    if name in blocked:
        raise NotNow
    blocked[name] = random.choice(("vanish", "refuse"))
    seconds = random.choice((3.0, 10.0, 80.0)) * random.uniform(0.5, 1.5)
    chaos.note("network", f"connections to port 15008 of {name} {blocked[name]} for {seconds:.0f} s")

    def mend():
        del blocked[name]

    chaos.later(seconds, mend)


@fault(3)
async def drop(chaos, random):
    for connection in some(chaos.world.fabric.between(*chaos.two_hosts(random))):
        chaos.note("network", f"drop {connection.client} -> {connection.server}")
        connection.drop()


@fault(3, "half-open")
async def half_open(chaos, random):
    for connection in some(chaos.world.fabric.between(*chaos.two_hosts(random))):
        host = random.choice((connection.client, connection.server))
        chaos.note("network", f"half-open {connection.client} -> {connection.server}, lost at {host}")
        connection.vanish(host)


@fault(2)
async def throttle(chaos, random):
    link = chaos.world.fabric.link(*chaos.two_hosts(random))
    if link.bytes_per_second:
        raise NotNow
    link.bytes_per_second = random.choice((100.0, 2000.0))
    chaos.note("network", f"throttle to {link.bytes_per_second:.0f} B/s")

    def mend():
        link.bytes_per_second = 0.0

    chaos.later(random.uniform(5, 60), mend)


@fault(2)
async def ztunnel_drop(chaos, random):
    client = random.choice(chaos.world.ztunnels)
    for connection in some(chaos.world.fabric.of(client.name)):
        chaos.note(client.name, "its connection breaks")
        connection.drop()
