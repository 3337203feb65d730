"""A peer's new state reaches a name at once if that ends failing calls. Otherwise it waits for its turn."""

import os
from random import Random

import pytest
from msgspec.structs import replace

from peerd.derive.imports.waiting_imports import Futile
from peerd.model.changes import PeerChange
from peerd.model.federation import Freshness
from peerd.model.keys import DRAINING_WEIGHT
from peerd.model.mode import RunMode
from peerd.model.routing import Health, Probed, ProbedAddress, Reason
from peerd.modes import new_world
from tests.support.builders.attached import waypoint
from tests.support.builders.kube_objects import HTTP
from tests.support.rigs.addon import BY_RULE, ORDINARY, Addon
from tests.support.rigs.clusters import Cluster, pod, put_all, remote_gateway, service, system
from tests.support.rigs.routing import (
    ADDRESSES,
    FAILING,
    GLOBAL,
    NAME,
    RECOVERING,
    Mesh,
    behind_waypoint,
    change,
    notes,
    percent,
    pods,
    scale,
)
from tests.support.rigs.worlds import finish

WEST, NORTH = "istio-system/west", "istio-system/north"


def rate_limited(slow=(), **options):
    mesh = Mesh(**options)
    mesh.east.world.let_imports_wait(lambda: frozenset(slow))
    return mesh


def test_calls_leave_a_failing_peer_at_once():
    mesh = rate_limited()
    mesh.probed("west", FAILING)
    assert percent(mesh) == {"north": 100}


@pytest.mark.parametrize(("pods_in_west", "at_once"), [(2, {"north"}), (5, {"north", "west"})])
def test_a_return_waits_unless_the_other_pods_are_too_few(pods_in_west, at_once):
    mesh = rate_limited()
    scale(mesh, "west", pods_in_west)
    mesh.probed("west", FAILING)
    mesh.probed("west", RECOVERING)
    assert percent(mesh).keys() == at_once
    mesh.east.world.waiting.release(["shop/reviews"])
    mesh.east.apply([])
    assert percent(mesh).keys() == {"north", "west"}


@pytest.mark.parametrize(("slow", "called"), [((), "west"), ({WEST}, "west"), ({NORTH}, "north")])
def test_calls_hurry_to_a_flapping_peer_unless_their_gateway_is_only_short_of_time(slow, called):
    mesh = rate_limited(slow)
    for peer, health in ("west", FAILING), ("west", Health.FLAPPING), ("north", FAILING):
        mesh.probed(peer, health)
    assert percent(mesh) == {called: 100}
    assert mesh.east.world.waiting.services == ({} if called == "west" else {"shop/reviews": {WEST}})


@pytest.mark.parametrize("slow", [(), {WEST, NORTH}])
def test_a_name_without_a_path_is_derived_at_once_unless_gateways_are_slow_and_the_page_always_says_so(slow):
    mesh = rate_limited(slow)
    mesh.probed("west", FAILING)
    mesh.probed("north", FAILING)
    assert bool(mesh.east.world.waiting.services) == bool(slow)
    assert {each.reason for each in mesh.shown().clusters} == {Reason.UNREACHABLE}


@pytest.mark.parametrize(("slow", "called"), [((), {"north", "west"}), ({WEST, NORTH}, {"west"})])
def test_calls_do_not_hurry_from_a_slow_peer_that_has_just_failed_to_one_that_failed_before(slow, called):
    mesh = rate_limited(slow)
    mesh.probed("north", FAILING)
    mesh.probed("west", FAILING)
    assert percent(mesh).keys() == called
    assert [type(links) for links in mesh.east.world.waiting.services.values()] == [Futile] * bool(slow)


@pytest.mark.parametrize(("ports", "at_once"), [((80,), False), ((80, 9000), True)])
def test_the_return_of_a_peers_waypoint_waits_unless_it_brings_a_port(ports, at_once):
    def west(*, ready):
        guarded = service("reviews", GLOBAL | {"istio.io/use-waypoint": "wp"}, ports=ports)
        return *behind_waypoint("west", ready=ready), guarded

    mesh = rate_limited(objects=behind_waypoint)
    change(mesh, "west", *west(ready=False))
    change(mesh, "west", *west(ready=True))
    assert ("west" in percent(mesh)) == at_once
    shown = next(each for each in mesh.shown().clusters if each.cluster == "west")
    assert (shown.healthy, shown.reason) == (2, Reason.SERVING if at_once else Reason.RECOVERING)


@pytest.mark.parametrize("mode", [Mesh, Addon])
def test_a_link_that_breaks_and_returns_does_not_hurry_the_return_of_calls(mode):
    mesh = Addon(service("reviews", BY_RULE)) if mode is Addon else Mesh()
    mesh.east.world.let_imports_wait()
    mesh.probed("west", FAILING)
    mesh.probed("west", RECOVERING)
    live = next(to for to in reversed(mesh.east.inputs) if isinstance(to, PeerChange) and "west" in str(to))
    for view in (replace(live, view=replace(live.view, freshness=Freshness.STALE)), live):
        mesh.east.apply([view])
        assert len(mesh.east.world.waiting.services) == 1


def test_the_only_peer_with_a_port_does_not_wait():
    def objects(cluster):
        both = HTTP, {"name": "grpc", "port": 9000}
        return [service("reviews", GLOBAL, ports=both if cluster == "north" else (80,)), *pods(cluster)]

    mesh = rate_limited(objects=objects)
    mesh.probed("north", FAILING)
    mesh.probed("north", RECOVERING)
    assert not mesh.east.world.waiting.services
    assert "unreachable" not in {each.reason for each in mesh.shown().clusters}


@pytest.mark.parametrize("mode", [Mesh, Addon])
def test_a_verdict_on_one_service_does_not_judge_those_that_wait_again(mode):
    names = "reviews", "ratings", "details"

    def objects(_cluster):
        labels = BY_RULE if mode is Addon else GLOBAL
        for number, name in enumerate(names, 1):
            yield service(name, labels, clusterIP=f"10.97.0.{number}")
            yield pod(name, name, f"10.2.0.{number}")

    ours = [service(name, BY_RULE, clusterIP=f"10.96.0.{at}") for at, name in enumerate(names, 1)]
    mesh = Addon(*ours, objects=objects) if mode is Addon else Mesh(objects=objects)
    mesh.east.world.let_imports_wait()
    mesh.probed("west", FAILING)
    mesh.probed("west", RECOVERING)
    waiting, judged = mesh.east.world.waiting, set()
    assert len(waiting.services) == len(names)
    waiting.start(lambda key: judged.add(key[1]) or ())
    address = ProbedAddress(f"{ADDRESSES['west']}:15008", RECOVERING)
    mesh.results("west", Probed((address,), services={"shop/ratings": FAILING}))
    assert judged == {"shop/ratings"}


class Twins:
    """East, and a copy of it whose imports never get their turn. Three peers change at random."""

    PEERS = "west", "north", "south"
    HEALTHS = FAILING, FAILING, Health.GOOD, RECOVERING, Health.FLAPPING, Health.LOSSY
    STEERING = {}, notes(failover="west,north"), notes(min_ready="3"), notes(weights="west=80,south=20")

    def __init__(self, mode, random):
        self._random, self._is_addon = random, mode is Addon
        self._guarded = {name for name in ("east", *self.PEERS) if random.random() < 0.6}
        self.name = f"shop/{ORDINARY}" if self._is_addon else NAME
        options = {"objects": self._objects, "of_peers": {"mode": RunMode.ADDON} if self._is_addon else {}}
        east = self._objects("east", count=0)
        self.mesh = mesh = Addon(*east, **options) if self._is_addon else Mesh(east, **options)
        mesh.peers["south"] = Cluster(
            "south", [system("south"), *self._objects("south")], **options["of_peers"]
        )
        self._link("south", "0")
        self._grant()
        self.rate_limited, self._given = new_world(mesh.east.world.mesh.settings), 0
        self.health, self.drained = dict.fromkeys(self.PEERS, Health.GOOD), set()
        self.follow()
        self.rate_limited.let_imports_wait()

    def _objects(self, name, count=2, *, waypoint_is_ready=True, annotations=None):
        labels = BY_RULE if self._is_addon else GLOBAL
        guard = put_all(*waypoint(ready=waypoint_is_ready)) if name in self._guarded else []
        labels = labels | ({"istio.io/use-waypoint": "wp"} if guard else {})
        ours = service("reviews", labels, ports=(HTTP,), annotations=annotations or {})
        return [ours, *guard, *pods(name, 5, ready=False), *pods(name, count)]

    def _address(self, name):
        return ADDRESSES.get(name, "198.51.100.40")

    def _link(self, name, draining):
        self.mesh.link(name, self._address(name), annotations={DRAINING_WEIGHT.name: draining})

    def _grant(self):
        pin, labels = notes(issuer_sha256="e" * 64), {"topology.istio.io/cluster": "east"}
        for name, peer in self.mesh.peers.items():
            if self._is_addon:
                peer.apply([remote_gateway("east", "east", "198.51.100.10", annotations=pin, labels=labels)])
                peer.pull("east", self.mesh.east)
            self.mesh.east.pull(name, peer)

    def change(self):
        """Make one change, and return what it was."""
        choice, mesh = self._random.choice, self.mesh
        name, kind = (
            choice(self.PEERS),
            choice(("health", "health", "health", "pods", "waypoint", "drain", "east")),
        )
        if kind == "health":
            how = self.health[name] = choice(self.HEALTHS)
            mesh.results(name, Probed((ProbedAddress(f"{self._address(name)}:15008", how),)))
        elif kind == "drain":
            self.drained ^= {name}
            self._link(name, how := "100" if name in self.drained else "0")
        elif kind == "east":
            how = choice((0, 0, 1, 4)), choice((True, True, False)), choice(self.STEERING)
            mesh.east.apply(self._objects("east", how[0], waypoint_is_ready=how[1], annotations=how[2]))
        elif kind == "pods":
            change(mesh, name, *self._objects(name, how := choice((0, 1, 2, 5))))
        else:
            change(mesh, name, *put_all(*waypoint(ready=(how := choice((True, False))))))
        return name, kind, how

    def follow(self):
        self.rate_limited.apply(self.mesh.east.inputs[self._given :])
        self._given = len(self.mesh.east.inputs)
        while not self.rate_limited.idle:
            finish(self.rate_limited)
            self.rate_limited.waiting.release_urgent()

    def shown(self):
        """Return the clusters of the name, for the rate-limited copy and for east."""
        worlds = self.rate_limited, self.mesh.east.world
        return [{to.cluster: to for to in world.served_names.get(self.name).clusters} for world in worlds]

    def is_bad(self, name):
        return name in self.drained or self.health.get(name, Health.GOOD) >= Health.LOSSY


@pytest.mark.parametrize("mode", [Mesh, Addon])
@pytest.mark.parametrize("seed", range(int(os.environ.get("PEERD_TEST_URGENCIES", "4"))))
def test_no_call_that_real_routing_would_save_waits(mode, seed):
    twins, waited = Twins(mode, Random(seed)), 0
    for step in range(60):
        print(twins.change())
        twins.follow()
        lagging, prompt = twins.shown()
        waited += bool(twins.rate_limited.waiting.services)
        late, right = ({name for name, to in each.items() if to.share} for each in (lagging, prompt))
        if any(prompt[name].reason is not Reason.UNREACHABLE for name in right):
            assert late
            assert not any(map(twins.is_bad, late - right))
        for name, to in prompt.items():
            assert lagging[name].healthy == to.healthy
            assert (lagging[name].reason is Reason.UNREACHABLE) == (to.reason is Reason.UNREACHABLE)
        if step % 20 == 19:
            twins.rate_limited.waiting.release(twins.rate_limited.waiting.services)
            twins.follow()
            assert twins.shown()[0] == prompt
    assert waited
