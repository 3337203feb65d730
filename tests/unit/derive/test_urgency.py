"""A peer's new health reaches a name at once if that ends failing calls. Otherwise it waits for its turn."""

import pytest
from msgspec.structs import replace

from peerd.derive.imports.waiting_health import Urgency
from peerd.model.changes import PeerChange
from peerd.model.federation import Freshness
from peerd.model.routing import Probed, ProbedAddress
from tests.support.builders.kube_objects import HTTP
from tests.support.rigs.addon import BY_RULE, Addon
from tests.support.rigs.clusters import pod, service
from tests.support.rigs.routing import ADDRESSES, FAILING, GLOBAL, RECOVERING, Mesh, percent, pods, scale


def paced(**options):
    mesh = Mesh(**options)
    mesh.east.world.let_health_wait()
    return mesh


def test_calls_leave_a_failing_peer_at_once():
    mesh = paced()
    mesh.probed("west", FAILING)
    assert percent(mesh) == {"north": 100}


@pytest.mark.parametrize(("pods_in_west", "at_once"), [(2, {"north"}), (5, {"north", "west"})])
def test_a_return_waits_unless_the_other_pods_are_too_few(pods_in_west, at_once):
    mesh = paced()
    scale(mesh, "west", pods_in_west)
    mesh.probed("west", FAILING)
    mesh.probed("west", RECOVERING)
    assert percent(mesh).keys() == at_once
    mesh.east.world.waiting_health.release(Urgency.MOVE, 1)
    mesh.east.apply([])
    assert percent(mesh).keys() == {"north", "west"}


@pytest.mark.parametrize("mode", [Mesh, Addon])
def test_a_link_that_breaks_and_returns_does_not_hurry_the_return_of_calls(mode):
    mesh = Addon(service("reviews", BY_RULE)) if mode is Addon else Mesh()
    mesh.east.world.let_health_wait()
    mesh.probed("west", FAILING)
    mesh.probed("west", RECOVERING)
    live = next(to for to in reversed(mesh.east.inputs) if isinstance(to, PeerChange) and "west" in str(to))
    for change in (replace(live, view=replace(live.view, freshness=Freshness.STALE)), live):
        mesh.east.apply([change])
        assert mesh.east.world.waiting_health.count(Urgency.MOVE) == 1


def test_the_only_peer_with_a_port_does_not_wait():
    def objects(cluster):
        both = HTTP, {"name": "grpc", "port": 9000}
        return [service("reviews", GLOBAL, ports=both if cluster == "north" else (80,)), *pods(cluster)]

    mesh = paced(objects=objects)
    mesh.probed("north", FAILING)
    mesh.probed("north", RECOVERING)
    assert not any(map(mesh.east.world.waiting_health.count, (Urgency.MOVE, Urgency.NO_MOVE)))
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
    mesh.east.world.let_health_wait()
    mesh.probed("west", FAILING)
    mesh.probed("west", RECOVERING)
    waiting, judged = mesh.east.world.waiting_health, set()
    assert waiting.count(Urgency.MOVE) == len(names)
    waiting.start(lambda key: judged.add(key[1]) or Urgency.MOVE)
    address = ProbedAddress(f"{ADDRESSES['west']}:15008", RECOVERING)
    mesh.results("west", Probed((address,), services={"shop/ratings": FAILING}))
    assert judged == {"shop/ratings"}
