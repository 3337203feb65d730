"""The faults and user actions of a world with rollouts (../faults.py)."""

import asyncio
from functools import partial
from math import ceil

from tests.simulation.addon import events as addon
from tests.simulation.addon.checks import LONG_EXPIRY
from tests.simulation.faults import NotNow, add_event, some
from tests.simulation.guarantees import SHARES
from tests.simulation.process_faults import start_later
from tests.simulation.rollouts.checks import has_lease
from tests.simulation.rollouts.cluster import Refusal
from tests.simulation.rollouts.oracle import SUBSETS, wrong_shares
from tests.simulation.rollouts.world import App
from tests.simulation.truth import GLOBAL, TAKEOVER
from tests.simulation.user_actions import NAMES

_COMMON_FAULTS = (
    "partition", "dead gateway", "pause", "restart", "crash", "power loss", "disk loss",
    "api outage", "api errors", "replica without api", "new pods without peer", "istiod restart",
)  # fmt: skip
FAULTS = {name: addon.FAULTS[name] for name in _COMMON_FAULTS}
USERS = {"drain fully": addon.USERS["drain fully"]}
fault, user_action = partial(add_event, FAULTS, 3, ""), partial(add_event, USERS, 2, "")

_VERSIONS = *SUBSETS, *SUBSETS, "v3"
_WAYPOINTS = (), (), ("east",), ("east", "west")
_SUBSETS = "", "", "defined", "routed", "routed"
_WEIGHTS = (95, 5), (95, 5), (99, 1), (90, 10), (90, 7, 3), (80, 15, 5), (50, 50), (25, 75), (0, 100), ()
_QUOTA = Refusal("WorkloadEntry", ("create",), 403)
_POLICY = Refusal("WorkloadEntry", ("create", "update"), 400)
_DEAD_WEBHOOK = Refusal("WorkloadEntry", ("create", "update"), 500)
_OF_ENTRIES = _QUOTA, _POLICY, _DEAD_WEBHOOK
_OTHER_REFUSALS = (
    Refusal("WorkloadEntry", ("create", "update", "delete"), 500),
    Refusal("ServiceEntry", ("create", "update"), 500),
    Refusal("Service", ("create", "update"), 400),
)


def populate(world, random):
    for name in random.sample(NAMES, 2):
        scope = random.choice((GLOBAL, TAKEOVER, TAKEOVER))
        world.apps[name] = App(
            weights=_weights(world, random),
            waypoints=random.choice(_WAYPOINTS),
            subsets=random.choice(_SUBSETS),
            has_twin=random.random() < 0.2,
            grace=random.choice((1.0, 5.0, 30.0, 30.0)),
        )
        for cluster in world.clusters:
            world.put_service(cluster, name, scope)
            count = _pod_count(cluster, random)
            for part in (count // 2, count):
                world.versions[cluster, name] = random.choice(SUBSETS)
                world.scale(cluster, name, part)
        world.configure(name)
    for peer in list(world.clusters)[1:]:
        world.link("east", peer, LONG_EXPIRY)
    world.link("west", "east", LONG_EXPIRY)


def _weights(world, random):
    return dict(zip(world.clusters, random.choice(_WEIGHTS), strict=False))


def _pod_count(cluster, random):
    """Most Services are small, which saves processor time."""
    return random.randint(2, random.choice((5, 9, 20)) if cluster == "east" else 4)


def _deployment(world, random):
    """Return a cluster, the name of a Service, and the list of its ready Pods there."""
    cluster, name = random.choice((*world.clusters, *["east"] * 4)), random.choice(list(world.apps))
    return cluster, name, world.truth.services[cluster][name].pods


@user_action
async def roll_out(chaos, random):
    """Replace the Pods, singly or by quarters. The end of a phase stops it, and leaves two versions."""
    world = chaos.world
    cluster, name, pods = _deployment(world, random)
    old, batch = set(some(pods)), random.choice((1, ceil(len(pods) / 4)))
    seconds, surges = random.choice((1.0, 4.0, 5.0, 10.0)), random.random() < 0.7
    version = world.versions[cluster, name] = random.choice(_VERSIONS)
    chaos.note(cluster, f"roll out {version} of {name}: {batch} of {len(old)} Pods every {seconds} s")

    async def roll():
        while step := min(batch, len(old.intersection(pods))):
            for change in (step, -step) if surges else (-step, step):
                world.scale(cluster, name, max(0, len(pods) + change))
                await asyncio.sleep(seconds / 2)

    addon.for_a_while(chaos, 200.0, roll())


@user_action
async def autoscale(chaos, random):
    cluster, name, _ = _deployment(chaos.world, random)
    chaos.world.scale(cluster, name, 0 if random.random() < 0.2 else _pod_count(cluster, random))


@user_action
async def change_weights(chaos, random):
    """All Services change together, as when a cluster is replaced."""
    weights = _weights(chaos.world, random)
    for name in chaos.world.apps:
        chaos.world.configure(name, weights=weights)


@user_action
async def change_waypoints(chaos, random):
    chaos.world.configure(random.choice(list(chaos.world.apps)), waypoints=random.choice(_WAYPOINTS))


@user_action
async def change_subsets(chaos, random):
    chaos.world.configure(random.choice(list(chaos.world.apps)), subsets=random.choice(_SUBSETS))


@fault
async def unready_pod(chaos, random):
    """A Pod fails its readiness probe, once or again and again."""
    world, (_, _, pods) = chaos.world, _deployment(chaos.world, random)
    pod, (times, seconds) = random.choice(some(pods)), random.choice(((1, 20.0), (6, 3.0)))

    async def flap():
        for _ in range(times):
            if pod in pods:
                world.set_ready(pod, ready=False)
                try:
                    await asyncio.sleep(seconds)
                finally:
                    world.set_ready(pod, ready=True)
                await asyncio.sleep(1.0)

    addon.for_a_while(chaos, 30.0, flap())


@fault
async def crash_between_writes(chaos, random):
    """The replica with the Lease dies when it has written only a part of what an edit needs."""
    east = chaos.world.east
    replica = random.choice(some(list(filter(has_lease, east.replicas))))
    await random.choice((autoscale, change_weights, change_subsets))(chaos, random)
    last = east.api.storage.version + random.randint(1, 6)
    for _ in range(600):
        if east.api.storage.version < last:
            await asyncio.sleep(0.005)
    chaos.note(replica.name, "crash between two writes")
    await replica.crash()
    start_later(chaos, replica, addon.a_while(random))


@fault
async def refused_writes(chaos, random):
    east, seconds = chaos.world.east, addon.a_while(random)
    if east.refusal:
        raise NotNow
    east.refusal = random.choice((*_OF_ENTRIES, *_OTHER_REFUSALS))
    chaos.note("east", f"{east.refusal} for {seconds:.0f} s")
    chaos.later(seconds, partial(setattr, east, "refusal", None))


@partial(add_event, FAULTS, 1, "")
async def lasting_refusal(chaos, random):
    """New Pods get no entries. The shares must settle, and stay so while peerd tries again."""
    world = chaos.world
    await chaos.heal()
    await world.quiesce()
    world.east.refusal = random.choice(_OF_ENTRIES)
    chaos.note("east", f"{world.east.refusal} until the shares have settled")
    for name, service in world.truth.services["east"].items():
        world.scale("east", name, len(service.pods) + random.randint(1, 3))
    await world.quiesce()
    for _ in range(12):
        await world.pass_time(2.5)
        wrong = [text for istiod in world.istiods.values() for text in wrong_shares(world, istiod)]
        world.validators.check(SHARES, not wrong, f"while entries are refused, {'; '.join(wrong)}")
    world.east.refusal = None
    world.truth.touch("east", world.apps, world.loop.time())
    chaos.note("east", "the refusal ends")
