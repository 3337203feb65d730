"""In mode addon, a peer's new health reaches the mirrors in steps, and costs little behind waypoints."""

import asyncio
import re
from collections import Counter

import pytest

from peerd.app.pipeline import Pipeline
from peerd.derive.attachments import waypoint_pairs, waypoint_rules
from peerd.derive.incremental import steps
from peerd.model.changes import PortOverrideChange, ProbeChange
from peerd.model.kube.meta import ObjectKey
from peerd.model.mirror import PortOverride
from peerd.model.mode import RunMode
from peerd.model.resource import ADDRESS, AUTHORIZATION
from peerd.model.routing import Probed, ProbedAddress
from peerd.xds.core.store import ResourceStore
from tests.support.builders.attached import TO_SERVICE, policy, waypoint
from tests.support.rigs.addon import BY_RULE, HTTP, IN_MESH, Addon, routed
from tests.support.rigs.clusters import namespace, put_all, remote_gateway, service
from tests.support.rigs.routing import ADDRESSES, FAILING, GOOD, RECOVERING, pods, scale
from tests.support.rigs.worlds import finish
from tests.support.waiting import cancel

NAMES = "reviews", "second", "third"
HOSTS = [f"{name}.shop.svc.cluster.local" for name in NAMES]


@pytest.fixture(autouse=True)
def small_steps(monkeypatch):
    monkeypatch.setattr(steps, "GROUPS_IN_STEP", 1)


def services(labels=BY_RULE, **spec):
    return [service(name, labels, ports=(HTTP,), selector={"app": "reviews"}, **spec) for name in NAMES]


def only_in_peers(**options):
    """Envoys call the global names, so these have WorkloadEntries."""
    routes = (routed(f"{name}.shop.mesh.internal") for name in NAMES)
    return Addon(*services(), *routes, objects=lambda name: [*services(), *pods(name)], **options)


def verdicts(**healths):
    return [
        ProbeChange(
            ObjectKey("istio-system", name),
            Probed((ProbedAddress(f"{ADDRESSES[name]}:15008", health),), health),
        )
        for name, health in healths.items()
    ]


def each_step(mesh, changes):
    mesh.east.world.apply(changes)
    while not mesh.east.world.idle:
        mesh.east.take(commit := finish(mesh.east.world))
        yield commit


def called(mesh):
    return [sorted(mesh.percent(host)) for host in HOSTS]


def test_the_first_service_leaves_a_dead_peer_before_the_others_are_derived():
    mesh = only_in_peers()
    assert [called(mesh).count(["north"]) for _ in each_step(mesh, verdicts(west=FAILING))] == [1, 2, 3]


@pytest.mark.parametrize("flat", [False, True])
def test_each_name_goes_straight_from_its_old_peers_to_its_new_ones(flat):
    mesh, both = only_in_peers(flat=flat), ["north", "west"]
    for west, north, after in (
        (FAILING, GOOD, ["north"]),
        (GOOD, FAILING, ["west"]),
        (FAILING, FAILING, both),
        (RECOVERING, RECOVERING, both),
        (GOOD, GOOD, both),
    ):
        before = called(mesh)[0]
        for _ in each_step(mesh, verdicts(west=west, north=north)):
            assert all(peers in (before, after) for peers in called(mesh))
        assert called(mesh) == [after] * len(NAMES)


def test_steps_rewrite_no_entry_and_the_status_and_the_switch_come_with_the_last():
    mesh = only_in_peers()
    assert any(key.startswith("WorkloadEntry/") for key in mesh.east.generated)
    for health in (FAILING, GOOD):
        commits = list(each_step(mesh, verdicts(west=health)))
        switches = [any(key[1] == "gateways" for key, _ in commit.mirrored) for commit in commits]
        assert switches == [bool(commit.federation) for commit in commits] == [False, False, True]
        assert not any(commit.generated for commit in commits)


@pytest.mark.parametrize(
    "history",
    [[{"west": FAILING}, {"west": RECOVERING}, {"west": GOOD}], [{"west": FAILING}, {"north": FAILING}]],
    ids=["a return", "a second failure"],
)
def test_no_entry_is_deleted_because_a_name_waits_for_its_turn(history):
    mesh = only_in_peers()
    scale(mesh, "west", 1)
    mesh.east.world.let_imports_wait(lambda: frozenset({"istio-system/west", "istio-system/north"}))
    entries = {key for key in mesh.east.generated if key.startswith("WorkloadEntry/")}
    for healths in history:
        list(each_step(mesh, verdicts(**healths)))
        assert entries <= mesh.east.generated.keys()


def test_a_withdrawn_permission_does_not_wait_for_steps():
    mesh = only_in_peers()
    allowed = {"peering.peerd.io/import-namespaces": "other"}
    link = remote_gateway("west", "west", ADDRESSES["west"], annotations=allowed)
    next(each_step(mesh, [link, *verdicts(west=RECOVERING, north=FAILING)]))
    assert called(mesh) == [["north"]] * len(NAMES)


async def test_a_flapping_peer_cannot_put_off_the_last_step():
    has_status = []

    async def flap(commit):
        has_status.append(bool(commit.federation))
        if len(has_status) < len(NAMES):
            pipeline.submit(verdicts(north=FAILING if len(has_status) % 2 else RECOVERING))
        return ()

    store = ResourceStore((AUTHORIZATION, ADDRESS), "test", sends_addresses=False)
    pipeline = Pipeline(only_in_peers().east.world, store, flap)
    running = asyncio.create_task(pipeline.run())
    pipeline.submit(verdicts(west=FAILING))
    await pipeline.idle()
    await cancel(running)
    assert has_status == [False, False, True] * 2


@pytest.mark.parametrize(("seconds", "count"), [(0.0001, 3), (0.003, 8), (1, 14)])
async def test_slow_steps_get_smaller_so_that_istiod_does_not_push_between_them(monkeypatch, seconds, count):
    """Each Service takes so many *seconds*. Even a starved peerd derives several in a step."""
    monkeypatch.setattr(steps, "GROUPS_IN_STEP", 64)
    monkeypatch.setattr("peerd.app.pipeline._now", lambda: seconds * sum(sizes))
    sizes, spec = [], {"ports": (HTTP,), "selector": {"app": "reviews"}}
    many = [service(f"app-{number}", BY_RULE, clusterIP=f"10.96.1.{number}", **spec) for number in range(150)]

    async def note(commit):
        slices = (name for (_, kind, _, name), _ in commit.mirrored if kind == "endpointslices")
        sizes.append(len(set(re.findall(r"app-\d+", " ".join(slices)))))
        return ()

    mesh = Addon(*many, objects=lambda name: [*many, *pods(name)], only_asked_names=True)
    store = ResourceStore((AUTHORIZATION, ADDRESS), "test", sends_addresses=False)
    running = asyncio.create_task((pipeline := Pipeline(mesh.east.world, store, note)).run())
    pipeline.submit(verdicts(west=FAILING))
    await pipeline.idle()
    await cancel(running)
    assert sum(sizes) == len(many)
    assert len(sizes) <= count
    assert all(size * seconds < 0.1 or size < 10 for size in sizes[1:])


def behind_waypoints(count=2, **spec):
    """All clusters are alike, and grant east's waypoint."""

    def objects(name):
        guard = waypoint()
        (gateway,) = (tree["metadata"]["name"] for tree in guard if tree["kind"] == "Gateway")
        shared = services(BY_RULE | {"istio.io/use-waypoint": gateway}, **spec)
        return [namespace("shop", IN_MESH), *put_all(*guard, policy(TO_SERVICE)), *shared, *pods(name, count)]

    spreads = PortOverrideChange(PortOverride())
    mesh = Addon(*objects("east"), spreads, objects=objects, of_peers={"mode": RunMode.ADDON})
    pin = {"peering.peerd.io/issuer-sha256": "e" * 64}
    labels = {"topology.istio.io/cluster": "east"}
    for name, peer in mesh.peers.items():
        peer.apply([remote_gateway("east", "east", "198.51.100.10", annotations=pin, labels=labels)])
        peer.pull("east", mesh.east)
        mesh.east.pull(name, peer)
    assert set(mesh.of_envoys()) == {"west", "north"}
    return mesh


def test_a_change_of_health_compares_no_waypoints(monkeypatch):
    mesh = behind_waypoints()
    monkeypatch.setattr(waypoint_pairs, "judge_pair", lambda *_: pytest.fail("policies are judged"))
    monkeypatch.setattr(waypoint_rules, "_replaced", lambda *_: pytest.fail("routes are compared"))
    mesh.probed("west", FAILING)
    assert set(mesh.of_envoys()) == {"north"}
    mesh.probed("west", RECOVERING)
    mesh.probed("west", GOOD)
    assert set(mesh.of_envoys()) == {"west", "north"}


def test_behind_a_waypoint_two_pods_and_one_slice_give_all_accounts_of_a_peer():
    mesh = behind_waypoints()
    mirror = {
        key: each for key, each in mesh.east.mirrored.items() if key[0] == "west" and "reviews" in key[3]
    }
    assert Counter(key[1] for key in mirror) == {"services": 1, "pods": 2, "endpointslices": 1}
    listed = mirror["west", "endpointslices", "shop", "reviews.pods"].endpoints
    accounts = {mirror["west", "pods", to.namespace, to.pod].account for to in listed}
    announced = mesh.peers["west"].exports["shop/reviews"].identities
    assert len(accounts) == 2
    assert accounts == {identity.rpartition("/")[2] for identity in announced}


@pytest.mark.parametrize("spec", [{}, {"trafficDistribution": "PreferClose"}])
def test_our_unready_waypoint_replaces_no_mirrored_pod(spec):
    def mirrored_pods():
        return {key: each for key, each in mesh.east.mirrored.items() if key[1] == "pods"}

    mesh = behind_waypoints(count=3, **spec)
    before = mirrored_pods()
    mesh.east.apply(put_all(*waypoint(ready=False)))
    assert not mesh.east.exports["shop/reviews"].capacity
    assert mirrored_pods() == before
