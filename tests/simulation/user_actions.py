"""Actions of users, and of the administrators of clusters and links. They are registered in faults.py."""

from tests.simulation.faults import NotNow, some, user_action
from tests.simulation.truth import GLOBAL, LOCAL, SEGMENT, TAKEOVER, Steering

NAMES = ("cart", "pay", "web")
SHARED_NETWORK = "flat-net"
_SCOPES = (LOCAL, SEGMENT, GLOBAL, GLOBAL, GLOBAL, TAKEOVER)


def _services(world, random):
    cluster = random.choice(list(world.clusters))
    return cluster, some(sorted(world.truth.services[cluster]))


def _links(world, random):
    viewer = random.choice(list(world.clusters))
    return viewer, some(sorted(world.truth.links[viewer]))


@user_action(6)
async def scale(chaos, random):
    cluster, services = _services(chaos.world, random)
    chaos.world.scale(cluster, random.choice(services), random.choice((0, 1, 1, 2, 3, 6)))


@user_action(3)
async def label(chaos, random):
    cluster, name = chaos.cluster(random).name, random.choice(NAMES)
    new = name not in chaos.world.truth.services[cluster]
    chaos.world.put_service(cluster, name, random.choice(_SCOPES))
    if new:
        chaos.world.scale(cluster, name, random.choice((1, 2)))


@user_action(2)
async def edit(chaos, random):
    cluster, services = _services(chaos.world, random)
    chaos.world.next_generation(cluster, random.choice(services))


@user_action(1)
async def delete(chaos, random):
    cluster, services = _services(chaos.world, random)
    chaos.world.delete_service(cluster, random.choice(services))


@user_action(2)
async def policy(chaos, random):
    cluster, name = chaos.cluster(random).name, random.choice(NAMES)
    if name in chaos.world.truth.policies[cluster]:
        chaos.world.delete_policy(cluster, name)
    else:
        chaos.world.put_policy(cluster, name)


@user_action(1)
async def relink(chaos, random):
    viewer, peer = chaos.two_clusters(random)
    if peer in chaos.world.truth.links[viewer]:
        chaos.world.unlink(viewer, peer)
    else:
        chaos.world.link(viewer, peer, random.choice((60, 90, 86_400)))


@user_action(1)
async def move(chaos, random):
    """Change the address of a gateway. The Gateways of other clusters are edited only later."""
    cluster = chaos.cluster(random).name
    chaos.world.move(cluster)
    _reroute_later(chaos, random, cluster)


@user_action(1)
async def relabel(chaos, random):
    """Change the network of a cluster. Peers refuse the cluster until their Gateways name the new network.

    Clusters on the same network exchange their Pods (decision D31).
    """
    cluster = chaos.cluster(random)
    flat = cluster.network != SHARED_NETWORK and random.random() < 0.6
    chaos.world.relabel(cluster.name, SHARED_NETWORK if flat else "")
    _reroute_later(chaos, random, cluster.name)


@user_action(1)
async def segment(chaos, random):
    """Move a cluster to another segment (decision D25)."""
    cluster = chaos.cluster(random).name
    chaos.world.join(cluster, "" if chaos.world.truth.segments[cluster] else "green")


@user_action(1)
async def mirror(chaos, random):
    """Point a Gateway at its own cluster. The Gateway's labels may or may not name that cluster."""
    viewer, peers = _links(chaos.world, random)
    if viewer in chaos.world.mirrors:
        raise NotNow
    chaos.world.mirror(viewer, random.choice(peers), says_so=random.random() < 0.5)
    chaos.later(random.choice((5.0, 60.0)), lambda: chaos.world.unmirror(viewer))


@user_action(1)
async def inherit(chaos, random):
    """Give a peer a new address. Then give its old address to a cluster that still dials that address."""
    world = chaos.world
    viewer, peers = _links(world, random)
    if viewer in world.mirrors:
        raise NotNow
    peer = random.choice(peers)
    address = world.clusters[peer].address
    world.move(peer)

    def reuse():
        world.inherit(viewer, address)
        _reroute_later(chaos, random, peer)

    chaos.later(random.choice((5.0, 60.0, 130.0)), reuse)


@user_action(1)
async def addresses(chaos, random):
    viewer, peers = _links(chaos.world, random)
    count, silent = random.choice((0, 1, 1, 2, 3)), random.random() < 0.5
    chaos.world.lengthen(viewer, random.choice(peers), count, silent=silent)


@user_action(1)
async def drain(chaos, random):
    viewer, peers = _links(chaos.world, random)
    chaos.world.drain(viewer, random.choice(peers), random.choice(("0", "60", "100", "100")))


def steer(world, random):
    """Annotate about half of all Services. Some seeds do this before each phase."""
    clusters = list(world.clusters)
    for cluster, services in world.truth.services.items():
        for name in [each for each in sorted(services) if random.random() < 0.5]:
            first, second = random.sample(clusters, 2)
            weights = random.choice(
                ({}, {first: 90, second: 10}, {first: 0, second: 1}, dict.fromkeys(clusters, 1))
            )
            failover = tuple(random.sample(clusters, random.randint(0 if weights else 1, 2)))
            world.steer(cluster, name, Steering(weights, failover, random.choice((0, 0, 3))))


def _reroute_later(chaos, random, cluster):
    chaos.later(random.choice((0.5, 10.0, 70.0)), lambda: chaos.world.reroute(cluster))
