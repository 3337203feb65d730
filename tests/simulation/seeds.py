"""Plans and runs the steps of one seed. All randomness comes from the seed.

Use `run_seed`. Each step has its own Random, so a step stays the same when shrink.py leaves out other steps.
"""

import shutil
from dataclasses import dataclass
from random import Random

from peerd.identity import ca_create
from tests.simulation import coverage
from tests.simulation.faults import FAULTS, USERS, Chaos, NotNow, draw
from tests.simulation.history import History
from tests.simulation.logs import watched_logs
from tests.simulation.loop import EPOCH, run
from tests.simulation.truth import GLOBAL, LOCAL, TAKEOVER
from tests.simulation.user_actions import NAMES, SHARED_NETWORK, steer
from tests.simulation.world import World

# These imports fill FAULTS. The order of the imports affects the result of each seed.
from tests.simulation import network_faults, process_faults, deceit_faults  # noqa: F401  # isort: skip

CLUSTERS = ("east", "west", "north", "south", "delta", "echo", "golf", "hotel", "india", "juliett")

_PHASES = 2
_PHASE_SECONDS = 150.0
_BETWEEN = 7.0  # seconds between two events, on average
_SIZES = (2,) * 8 + (3,) * 9 + (4,) * 3
_LARGE = 0.015  # the share of seeds with 6 to 10 clusters
_STEERING = 4  # one in so many seeds has annotations that steer calls


@dataclass(frozen=True)
class Step:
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
    steps: tuple[Step, ...]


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
    random = Random(f"{seed}/plan")
    count = random.randint(6, 10) if random.random() < _LARGE else random.choice(_SIZES)
    names = CLUSTERS[:count]
    clusters = {name: 2 if count <= 3 and random.random() < 0.15 else 1 for name in names}
    on_demand = tuple(name for name in names if random.random() < 0.3)
    gateways = tuple(name for name in names if random.random() < 0.25)
    # A fifth of the seeds starts with clusters that share a network.
    flat = random.sample(names, random.randint(2, count)) if random.random() < 0.2 else ()
    steps = []
    for phase in range(_PHASES):
        # The first phase often has faults but no user actions. In that case, no ztunnel may receive a change.
        quiet = phase == 0 and random.random() < 0.5
        passed = 0.0
        while passed < _PHASE_SECONDS:
            wait = random.expovariate(1 / _BETWEEN)
            passed += wait
            events = FAULTS if quiet or random.random() < 0.6 else USERS
            steps.append(Step(len(steps), phase, wait, draw(random, events)))
    return Plan(seed, clusters, on_demand, gateways, dict.fromkeys(flat, SHARED_NETWORK), tuple(steps))


def run_seed(seed, root, ca):
    return run_plan(plan_of(seed), root, ca)


def run_plan(plan, root, ca, without=()):
    """Run a plan. Steps whose numbers are in *without* are skipped, but their waiting time still passes."""
    home = root / f"seed-{plan.seed}"
    worlds = []

    async def main():
        options = {"gateways": plan.gateways, "networks": plan.networks}
        world = World(str(plan.seed), home, ca, plan.clusters, plan.on_demand, **options)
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


async def _play(world, plan, without):
    random, chaos = Random(f"{plan.seed}/setup"), Chaos(world)
    await world.start()
    linked = 0.8 if len(plan.clusters) <= 4 else 0.3
    for name in world.clusters:
        for service in random.sample(NAMES, 2):
            world.put_service(name, service, random.choice((LOCAL, GLOBAL, GLOBAL, TAKEOVER)))
            world.scale(name, service, random.choice((1, 2, 5)))
        for peer in world.clusters:
            if peer != name and random.random() < linked:
                world.link(name, peer, random.choice((60, 90, 86_400)))
    steers = plan.seed % _STEERING == 1
    if steers:
        steer(world, Random(f"{plan.seed}/steering"))
    await world.quiesce()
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
    _, act = (FAULTS | USERS)[step.name]
    try:
        await act(chaos, random)
    except NotNow:
        return
    chaos.world.history.events[step.name] += 1
