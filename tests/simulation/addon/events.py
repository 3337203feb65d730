"""The faults and user actions of a world with mode addon (../faults.py)."""

import asyncio
from functools import partial

from peerd.kube.resources import IMPORTS_CONFIG_MAP
from peerd.model.mirror_secret import REPLACE_CREDENTIALS, SECOND_IDS
from peerd.transport.tasks import cancel_all
from tests.simulation import faults
from tests.simulation.addon.checks import LONG_EXPIRY
from tests.simulation.addon.overload import limit_gateways
from tests.simulation.addon.stress import answer_late
from tests.simulation.faults import NotNow, add_event, some
from tests.simulation.network_faults import cut_for_a_while, dead_gateway
from tests.simulation.process_faults import start_later
from tests.simulation.truth import GLOBAL, LOCAL, TAKEOVER
from tests.simulation.user_actions import NAMES
from tests.support.builders import kube_objects
from tests.support.rigs import clusters as objects
from tests.support.rigs.addon import HTTP

_COMMON_FAULTS = (
    "partition", "dead gateway", "drop", "half-open", "throttle",
    "pause", "restart", "crash", "power loss", "disk loss",
)  # fmt: skip
FAULTS = {name: (1, faults.FAULTS[name][1]) for name in _COMMON_FAULTS}
USERS = {name: faults.USERS[name] for name in ("scale", "label", "delete", "relink", "move", "relabel")}
LONE_FAULTS = {}  # they need a world of their own (../seeds.py), so no step draws them
fault, user_action = (partial(add_event, events, 1, "") for events in (FAULTS, USERS))


def populate(world, random):
    for cluster in world.clusters:
        for name in random.sample(NAMES, 2):
            world.put_service(cluster, name, random.choice((LOCAL, GLOBAL, *[TAKEOVER] * 4)))
            world.scale(cluster, name, random.choice((0, 1, 1, 2, 3)))
    for cluster in world.addons:
        add_twins(cluster)
        for peer in world.clusters:
            if peer != cluster.name:
                world.link(cluster.name, peer, 90 if random.random() < 0.15 else LONG_EXPIRY)


def add_twins(cluster):
    """Give each name a local twin with the same selector, which no peer may serve."""
    cluster.apply(*(objects.service(f"twin-{name}", ports=(HTTP,), selector={"app": name}) for name in NAMES))


def a_while(random):
    return random.choice((3.0, 20.0, 50.0)) * random.uniform(0.5, 1.5)


def _link(chaos, random):
    cluster = random.choice(chaos.world.addons)
    return cluster, chaos.world.clusters[random.choice(some(sorted(chaos.world.truth.links[cluster.name])))]


@fault
async def api_outage(chaos, random):
    cluster, seconds = random.choice(chaos.world.addons), a_while(random)
    if cluster.api.is_down:
        raise NotNow
    chaos.note(cluster.name, f"its API server is away for {seconds:.0f} s")
    cluster.api.stop()
    if random.random() < 0.5:
        cluster.api.compact()
    chaos.later(seconds, cluster.api.start)


@fault
async def api_outage_and_dead_gateway(chaos, random):
    await api_outage(chaos, random)
    await dead_gateway(chaos, random)


@fault
async def api_errors(chaos, random):
    """Requests fail, answers get lost, and watches are garbled."""
    cluster, seconds = random.choice(chaos.world.addons), a_while(random)
    chaos.note(cluster.name, f"its API server makes errors for {seconds:.0f} s")
    for replica in cluster.replicas:
        replica.api_path.calm = False
        chaos.later(seconds, partial(setattr, replica.api_path, "calm", True))


@fault
async def replica_without_api(chaos, random):
    replica, seconds = random.choice(random.choice(chaos.world.addons).replicas), a_while(random)
    chaos.note(replica.name, f"does not reach the API server for {seconds:.0f} s")
    replica.api_path.is_cut = True
    chaos.later(seconds, partial(setattr, replica.api_path, "is_cut", False))


@fault
async def replica_without_peer(chaos, random):
    cluster, peer = _link(chaos, random)
    name = random.choice(cluster.replicas).name
    ways = [(other.name, name) for other in peer.replicas]
    cut_for_a_while(chaos, random, ways, f"nothing passes from {peer.name} to the replica {name}")


@fault
async def replica_without_probes(chaos, random):
    """Its links work, and so do all calls."""
    name, blind = random.choice(random.choice(chaos.world.addons).replicas).name, chaos.world.fabric.blind
    if blind:
        raise NotNow
    seconds = 25.0 + a_while(random)
    blind.add(name)
    chaos.note(name, f"its probes vanish for {seconds:.0f} s")
    chaos.later(seconds, blind.clear)


@fault
async def slow_peerd(chaos, random):
    """One or both replicas run only for a part of the time."""
    loop, seconds = chaos.world.loop, random.choice((20.0, 110.0))
    runs, pauses = random.choice(((0.1, 0.9), (2.5, 2.5), (1.0, 6.0)))

    async def starve(replica):
        while replica.running:
            process = replica.process
            loop.pause(process)
            try:
                await asyncio.sleep(pauses)
            finally:
                if process.paused:
                    loop.resume(process)
                    replica.disturbed_at = loop.time()
            await asyncio.sleep(runs)

    for replica in random.sample(random.choice(chaos.world.addons).replicas, random.choice((1, 2))):
        chaos.note(replica.name, f"runs for {runs} s and pauses for {pauses} s, for {seconds:.0f} s")
        for_a_while(chaos, seconds, starve(replica))


@fault
async def gateways_with_a_limit(chaos, random):
    """One peer is away for 4 s, and the other may be unable to carry its calls."""
    (cluster, peer), fabric = _link(chaos, random), chaos.world.fabric
    if fabric.blocked or fabric.queued:
        raise NotNow
    reserve = random.choice((1.2, 1.4, 2.5))
    fabric.blocked[peer.name] = "vanish"
    chaos.note("network", f"gateways carry {reserve} times their load; that of {peer.name} is away for 4 s")
    chaos.later(4.0, partial(fabric.blocked.__delitem__, peer.name))
    for_a_while(chaos, 120.0, limit_gateways(chaos.world, cluster, reserve))


@fault
async def slow_gateways(chaos, random):
    """One or all gateways answer late, and no packet is lost."""
    world, peer = chaos.world, _peer_behind_gateway(chaos, random)
    if any(world.fabric.queued.values()):
        raise NotNow
    others = [name for name, cluster in world.clusters.items() if cluster not in world.addons]
    peers, seconds = random.choice(([peer.name], sorted({peer.name, *others}))), random.choice((8.0, 100.0))
    chaos.note("network", f"the gateways of {', '.join(peers)} answer late for {seconds:.0f} s")
    for_a_while(chaos, seconds, answer_late(world.fabric.queued, peers, random))


def _peer_behind_gateway(chaos, random):
    world, (_, peer) = chaos.world, _link(chaos, random)
    if any(cluster is not peer and cluster.network == peer.network for cluster in world.addons):
        raise NotNow
    return peer


def lose_packets(chaos, peer, share, seconds):
    """Lose a *share* of the packets of calls into *peer*, or with "half", all of every second connection."""
    fabric = chaos.world.fabric
    if peer in fabric.lossy:
        raise NotNow
    chaos.note("network", f"loss at port 15008 of {peer}: {share}, for {seconds:.0f} s")
    fabric.lossy[peer] = 0.015, 0.0 if share == "half" else share
    if share == "half":
        fabric.halved.add(peer)

    def mend():
        del fabric.lossy[peer]
        fabric.halved.discard(peer)

    chaos.later(seconds, mend)


@fault
async def packet_loss(chaos, random):
    share = random.choice((0.2, 0.35, "half"))
    lose_packets(chaos, _peer_behind_gateway(chaos, random).name, share, 50.0)


@fault
async def little_loss(chaos, random):
    lose_packets(chaos, _peer_behind_gateway(chaos, random).name, 0.02, 45.0)


@fault
async def forgetful_firewall(chaos, random):
    """All open connections into a peer fall silent, also those of peering. New ones work."""
    world, peer = chaos.world, _peer_behind_gateway(chaos, random)
    chaos.note("network", f"the firewall of {peer.name} forgets its connections")
    world.fabric.forgotten[peer.name] += 1
    world.fabric.deaths.append((peer.name, world.loop.time()))
    for connection in [each for each in world.fabric.connections if each.address == peer.address]:
        connection.vanish(connection.server)


def gateway_pod(number, *, ready=True):
    tree = kube_objects.pod(
        f"eastwest-{number}", "", f"10.201.0.{number}", namespace="istio-system", ready=ready, ambient=False
    )
    tree["metadata"]["labels"] = {"gateway.networking.k8s.io/gateway-name": "eastwest"}
    tree["spec"] |= {"serviceAccountName": "eastwest", "nodeName": "node-1"}
    return objects.put("Pod", tree)


def run_gateway(cluster):
    cluster.apply(objects.eastwest_gateway(cluster.address), gateway_pod(1), gateway_pod(2))


@partial(add_event, LONE_FAULTS, 1, "")
async def unready_gateway_replica(chaos, random):
    """One of west's two replicas turns unready, or flaps. Probes pass the other, and so notice nothing."""
    world, west = chaos.world, chaos.world.clusters["west"]
    times, seconds = random.choice(((1, 20.0), (3, 2.0), (3, 6.0)))

    async def flap():
        for _ in range(times):
            chaos.note("west", f"a replica of its gateway is unready for {seconds:.0f} s")
            world.fabric.deaths.append(("west", world.loop.time()))
            for ready in (False, True):
                west.apply(gateway_pod(1, ready=ready))
                await asyncio.sleep(seconds)

    for_a_while(chaos, 2 * times * seconds, flap())


def for_a_while(chaos, seconds, work):
    task = asyncio.ensure_future(work)
    task.add_done_callback(chaos.world.task_ended)
    chaos.later(seconds, partial(cancel_all, task))


@fault
async def new_pods_without_peer(chaos, random):
    """Replace replicas while a peer's control plane is away. They may find no snapshot."""
    cluster, peer = _link(chaos, random)
    if not all(replica.running for replica in (*cluster.replicas, *peer.replicas)):
        raise NotNow
    seconds, replaced = 10.0 + a_while(random), random.sample(cluster.replicas, random.choice((1, 2, 2)))
    chaos.note(peer.name, f"its control plane is away for {seconds:.0f} s")
    for replica in peer.replicas:
        await replica.crash()
        start_later(chaos, replica, seconds)
    for replica in replaced:
        chaos.note(replica.name, "is replaced by a new Pod")
        await replica.crash()
        replica.lose_disk()
        start_later(chaos, replica, random.uniform(0.5, 5.0))
    if random.random() < 0.6:
        chaos.note(cluster.name, "its snapshot is deleted")
        cluster.api.delete("ConfigMap", "istio-system", IMPORTS_CONFIG_MAP)


@fault
async def istiod_restart(chaos, random):
    world = chaos.world
    istiod, seconds = random.choice(some(list(world.istiods.values()))), random.choice((0.5, 5.0))
    chaos.note(istiod.name, f"restarts after {seconds} s")
    await world.stop_istiod(istiod.name)
    chaos.later(seconds, partial(world.start_istiod, istiod.name, istiod.cluster))
    return istiod


@fault
async def istiod_restart_without_mirrors(chaos, random):
    """No mirror answers until the new istiod has given up waiting."""
    for replica in (await istiod_restart(chaos, random)).cluster.replicas:
        if replica.running:
            chaos.note(replica.name, "crash, back after 40 s")
            await replica.crash()
            start_later(chaos, replica, 40.0)


@fault
async def istiod_drop(chaos, random):
    name = random.choice(some(list(chaos.world.istiods)))
    chaos.note(name, "its connections break")
    for connection in chaos.world.fabric.of(name):
        connection.drop()


@user_action
async def drain_fully(chaos, random):
    cluster, peer = _link(chaos, random)
    is_drained = (cluster.name, peer.name) in chaos.world.truth.drained
    chaos.world.drain(cluster.name, peer.name, "0" if is_drained else "100")


@user_action
async def replace_credentials(chaos, random):
    _annotate(chaos, random, REPLACE_CREDENTIALS, f"{random.getrandbits(24):x}")


@user_action
async def second_ids(chaos, random):
    _annotate(chaos, random, SECOND_IDS, random.choice(("*", "west", "")))


@user_action
async def delete_secret(chaos, random):
    cluster = random.choice(chaos.world.addons)
    chaos.note(cluster.name, "the Secret of the mirrors is deleted")
    chaos.world.validators.secret_deleted(cluster.name)
    cluster.api.delete("Secret", "istio-system", "peerd-mirrors")


def _annotate(chaos, random, key, value):
    cluster = random.choice(chaos.world.addons)
    secret = some(cluster.secret())
    chaos.note(cluster.name, f"annotate the Secret: {key}={value}")
    secret["metadata"].setdefault("annotations", {})[key] = value
    cluster.api.put({"apiVersion": "v1", "kind": "Secret", **secret})
