"""Plans and runs the steps of one seed. All randomness comes from the seed.

Each step has its own Random, so a step stays the same when shrink.py leaves out other steps.
"""

import shutil
from dataclasses import dataclass, field, replace
from random import Random

from peerd.identity import ca_create
from tests.simulation import coverage
from tests.simulation.addon import rest
from tests.simulation.addon.world import AddonWorld
from tests.simulation.faults import FAULTS, USERS, Chaos, NotNow, draw
from tests.simulation.history import History
from tests.simulation.logs import watched_logs
from tests.simulation.loop import EPOCH, run
from tests.simulation.rollouts.world import RolloutWorld
from tests.simulation.truth import GLOBAL, LOCAL, TAKEOVER
from tests.simulation.user_actions import NAMES, SHARED_NETWORK, steer
from tests.simulation.world import World

# These imports fill FAULTS. The order of the imports affects the result of each seed.
from tests.simulation import network_faults, process_faults, deceit_faults  # noqa: F401  # isort: skip
from tests.simulation.addon import events as addon_events  # isort: skip
from tests.simulation.rollouts import events as rollout_events  # isort: skip

CLUSTERS = ("east", "west", "north", "south", "delta", "echo", "golf", "hotel", "india", "juliett")
ALL_FAULTS = FAULTS | addon_events.FAULTS | addon_events.LONE_FAULTS | rollout_events.FAULTS
EVENTS = ALL_FAULTS | USERS | addon_events.USERS | rollout_events.USERS

_PHASES = 2
_PHASE_SECONDS = 150.0
_BETWEEN = 7.0  # seconds between two events, on average
_SIZES = (2,) * 8 + (3,) * 9 + (4,) * 3
_LARGE = 0.015  # the share of seeds with 6 to 10 clusters
_ADDON = 2  # one in so many seeds has clusters in mode addon
_ASKED = 7  # and one in so many of those has `global-names: asked`
_ADDON_PHASE_SECONDS = 55.0  # these clusters need more processor time
_ROLLOUTS = 6  # one in so many seeds has mode addon with weights, waypoints, subsets and rollouts
_ROLLOUT_PHASE_SECONDS = 40.0
# These lone faults also count the connections of Envoys.
_WITH_ENVOYS = "forgetful firewall", "unready gateway replica", "little loss", "dead gateway", "slow gateways"
_STEERING = 4  # one in so many seeds has annotations that steer calls


@dataclass(frozen=True)
class SeedStep:
    """An event (faults.py), and the seconds to wait after the previous event."""

    number: int
    phase: int
    wait: float
    name: str


@dataclass(frozen=True)
class Plan:
    """The clusters and steps of a seed. `clusters` gives the number of replicas of each cluster."""

    seed: int
    clusters: dict[str, int]
    on_demand: tuple[str, ...]
    gateways: tuple[str, ...]
    networks: dict[str, str]
    steps: tuple[SeedStep, ...]
    addons: dict[str, int] = field(default_factory=dict)  # the number of istiods of each such cluster
    global_names: str = "on"  # of these clusters
    lone_fault: str = ""  # it comes first and alone (addon/rest.py)
    has_rollouts: bool = False


@dataclass
class Result:
    """The result of one seed; `virtual` is how many seconds it took in virtual time."""

    plan: Plan
    history: History
    failure: BaseException | None
    virtual: float


def make_ca(root):
    """Make one CA directory for all clusters and seeds. One is enough, because the simulation has no TLS."""
    issuer = ca_create.make_root("simulation", EPOCH - 86_400)
    directory = root / "ca"
    ca_create.write_new(directory, ca_create.make_cluster_ca(issuer, "any", EPOCH - 86_400))
    return directory


def plan_of(seed):
    if seed % _ADDON:
        return standalone_plan(seed)
    if seed % _ROLLOUTS == 0:
        return rollout_plan(seed)
    turn = seed // _ADDON - seed // _ROLLOUTS  # among the seeds that get here, so that no fault is skipped
    lone_fault = list(rest.BOUNDS)[turn % len(rest.BOUNDS)]
    plan = replace(
        addon_plan(seed), lone_fault=lone_fault, global_names="asked" if seed % _ASKED == 1 else "on"
    )
    return with_gateway_in_west(plan) if lone_fault in addon_events.LONE_FAULTS else plan


def with_gateway_in_west(plan):
    """West exports in mode addon, and has Pods of its gateway. Steps could move that, so there are none."""
    clusters, addons = plan.clusters | {"west": 2}, plan.addons | {"west": 0}
    return replace(plan, clusters=clusters, addons=addons, gateways=("west",), networks={}, steps=())


def addon_plan(seed):
    random = Random(f"{seed}/plan")
    names = CLUSTERS[: random.choice((2, 3, 3))]
    addons = {name: random.choice((1, 1, 1, 2)) for name in names[: 2 if random.random() < 0.1 else 1]}
    clusters = {name: 2 if name in addons else 1 for name in names}
    networks = dict.fromkeys(random.sample(names, 2) if random.random() < 0.3 else (), SHARED_NETWORK)
    steps = _steps(random, _ADDON_PHASE_SECONDS, addon_events.FAULTS, addon_events.USERS)
    return Plan(seed, clusters, (), (), networks, steps, addons)


def rollout_plan(seed):
    """East calls. West runs in mode addon too, and north is standalone. Each phase begins with a rollout."""
    random = Random(f"{seed}/plan")
    names = CLUSTERS[: random.choice((2, 2, 3))]
    flat = ("east", random.choice(names[1:])) if random.random() < 0.3 else ()
    drawn = _steps(random, _ROLLOUT_PHASE_SECONDS, rollout_events.FAULTS, rollout_events.USERS)
    rollouts = (SeedStep(len(drawn) + phase, phase, 1.0, "roll out") for phase in range(_PHASES))
    return Plan(
        seed,
        clusters=dict.fromkeys(names, 1) | {"east": 2},
        on_demand=(),
        gateways=(),
        networks=dict.fromkeys(flat, SHARED_NETWORK),
        steps=(*rollouts, *drawn),
        addons={"east": 1, "west": 0},
        global_names=random.choice(("asked", "asked", "on")),
        lone_fault=random.choice(("restart", "crash", "api outage")) if random.random() < 0.2 else "",
        has_rollouts=True,
    )


def standalone_plan(seed):
    random = Random(f"{seed}/plan")
    count = random.randint(6, 10) if random.random() < _LARGE else random.choice(_SIZES)
    names = CLUSTERS[:count]
    clusters = {name: 2 if count <= 3 and random.random() < 0.15 else 1 for name in names}
    on_demand = tuple(name for name in names if random.random() < 0.3)
    gateways = tuple(name for name in names if random.random() < 0.25)
    # A fifth of the seeds starts with clusters that share a network.
    flat = random.sample(names, random.randint(2, count)) if random.random() < 0.2 else ()
    steps = _steps(random, _PHASE_SECONDS, FAULTS, USERS)
    return Plan(seed, clusters, on_demand, gateways, dict.fromkeys(flat, SHARED_NETWORK), steps)


def _steps(random, seconds, faults, users):
    steps = []
    for phase in range(_PHASES):
        # The first phase often has faults but no user actions. In that case, no ztunnel may receive a change.
        quiet = phase == 0 and random.random() < 0.5
        passed = 0.0
        while passed < seconds:
            wait = random.expovariate(1 / _BETWEEN)
            passed += wait
            events = faults if quiet or random.random() < 0.6 else users
            steps.append(SeedStep(len(steps), phase, wait, draw(random, events)))
    return tuple(steps)


def run_standalone(seed, root, ca):
    return run_plan(standalone_plan(seed), root, ca)


def run_plan(plan, root, ca, without=()):
    """Run a plan. Steps whose numbers are in *without* are skipped, but their waiting time still passes."""
    home = root / f"seed-{plan.seed}"
    worlds = []

    async def main():
        common = str(plan.seed), home, ca, plan.clusters
        if plan.addons:
            kind = RolloutWorld if plan.has_rollouts else AddonWorld
            world = kind(*common, plan.addons, networks=plan.networks, global_names=plan.global_names)
            if plan.lone_fault in _WITH_ENVOYS:
                world.let_envoys_call_services()
            for name in plan.gateways:
                addon_events.run_gateway(world.clusters[name])
        else:
            world = World(*common, plan.on_demand, gateways=plan.gateways, networks=plan.networks)
        worlds.append(world)
        coverage.count(world.history.transitions)
        with watched_logs(world.fail, world.expects_error):
            try:
                await _play(world, plan, without)
            finally:
                await world.close()
        if world.failure is not None:
            raise world.failure

    failure = None
    try:
        run(main())
    except Exception as error:  # noqa: BLE001 (reported with its seed)
        failure = error
    finally:
        shutil.rmtree(home, ignore_errors=True)
    (world,) = worlds
    return Result(plan, world.history, world.failure or failure, world.loop.time())


def _populate(world, random):
    linked = 0.8 if len(world.clusters) <= 4 else 0.3
    for name in world.clusters:
        for service in random.sample(NAMES, 2):
            world.put_service(name, service, random.choice((LOCAL, GLOBAL, GLOBAL, TAKEOVER)))
            world.scale(name, service, random.choice((1, 2, 5)))
        for peer in world.clusters:
            if peer != name and random.random() < linked:
                world.link(name, peer, random.choice((60, 90, 86_400)))


async def _play(world, plan, without):
    chaos = Chaos(world)
    await world.start()
    events = rollout_events if plan.has_rollouts else addon_events
    (events.populate if plan.addons else _populate)(world, Random(f"{plan.seed}/setup"))
    if plan.lone_fault == "packet loss":  # otherwise the lossy peer may have no calls to lose
        for name in world.clusters:
            world.put_service(name, NAMES[0], TAKEOVER)
            world.scale(name, NAMES[0], 2)
    steers = plan.seed % _STEERING == 1 and not plan.addons
    if steers:
        steer(world, Random(f"{plan.seed}/steering"))
    await world.quiesce()
    if plan.lone_fault:
        lone = SeedStep(-1, 0, 0.0, plan.lone_fault)
        await rest.check_rest(chaos, lone.name, lambda: _step(chaos, lone, Random(f"{plan.seed}/lone")))
    for phase in range(_PHASES):
        if steers and phase:
            steer(world, Random(f"{plan.seed}/steering/{phase}"))
        for step in plan.steps:
            if step.phase == phase:
                await world.pass_time(step.wait)
                if step.number not in without:
                    await _step(chaos, step, Random(f"{plan.seed}/step/{step.number}"))
        await chaos.heal()
        await world.quiesce()


async def _step(chaos, step, random):
    _, act = EVENTS[step.name]
    try:
        await act(chaos, random)
    except NotNow:
        return
    chaos.world.history.events[step.name] += 1
