"""During a fault, all views soon tell the truth about each name. Only conditions may wait for their turn."""

import os
from itertools import cycle, islice

import pytest

from peerd.model.call_status import WORKS as STATUS_OF_WORKING_CALLS
from peerd.observe.page import verdicts
from peerd.status.service_conditions import ROUTED
from tests.simulation import status_checks
from tests.simulation.addon.steady import steady_mesh
from tests.simulation.loop import run
from tests.simulation.status_checks import FAILS, GREEN_SECONDS, MOVED, WORKS
from tests.simulation.times import laws

SERVICES = int(os.environ.get("PEERD_TEST_SERVICES", "110"))  # just so many that peerd rate-limits its work
# The Pods in east, west and north, and what becomes of the calls without north.
SHAPES = [((0, 0, 2), FAILS), ((0, 2, 1), MOVED), ((2, 0, 1), MOVED), ((1, 1, 0), WORKS)]


def mesh_of(count, **options):
    shapes = islice(cycle(SHAPES), count)
    services = [dict(zip(("east", "west", "north"), pods, strict=True)) for pods, _ in shapes]
    return steady_mesh(services, calm_seconds=35 + count // 4, **options)


def key_of(number):
    return f"shop/s{number}.shop.svc.cluster.local"


def cut(mesh, _count):
    mesh.fabric.blocked["north"] = "vanish"


def stop_pods(mesh, count):
    for number in range(count):
        mesh.world.scale("north", f"s{number}", 0)


def stop_waypoint(mesh, _count):
    mesh.world.set_waypoint("north", ready=0)


def said(mesh):
    """Return all answers that any view of any replica gives for each ordinary name."""
    of_replicas = [status_checks.answers(replica.peerd) for replica in mesh.east.replicas]
    ordinary = (key for key in of_replicas[0] if key.endswith(".local"))
    return {key: {answer for one in of_replicas for answer in one[key].values()} for key in ordinary}


def written(mesh):
    return {
        key_of(name[1:]): {status_checks.of_condition(condition)}
        for (_, name), tree in mesh.east.api.objects("Service").items()
        for condition in tree.get("status", {}).get("conditions", ())
        if condition["type"] == ROUTED
    }


@pytest.mark.timeout(900)
@pytest.mark.parametrize("is_standalone", [False, True], ids=["addon", "standalone"])
@pytest.mark.parametrize(("fault", "count"), [(cut, SERVICES), (stop_pods, 4), (stop_waypoint, 4)])
def test_no_view_stays_green_while_calls_fail(fault, count, is_standalone):
    truth = {key_of(number): {end} for number, (_, end) in zip(range(count), cycle(SHAPES))}
    failing = {key for key, end in truth.items() if end == {FAILS}}

    async def play():
        waypoints = ("north",) if fault is stop_waypoint else ()
        async with mesh_of(count, is_standalone=is_standalone, waypoints=waypoints) as mesh:
            peerds = [replica.peerd for replica in mesh.east.replicas]
            assert said(mesh) == written(mesh) == {key: {WORKS} for key in truth}
            fault(mesh, count)
            await mesh.wait(GREEN_SECONDS)
            assert {key for key, answers in said(mesh).items() if answers == {FAILS}} == failing
            explained = {key for key in islice(truth, 8) if status_checks.explained(peerds[0], key).fails}
            assert explained == failing.intersection(islice(truth, 8))
            for _ in range(laws.GREEN_SECONDS - GREEN_SECONDS):
                await mesh.wait(1)
                assert all(failing <= peerd.calls.troubles.keys() for peerd in peerds)
            assert {key for key, answers in written(mesh).items() if answers == {FAILS}} == failing
            await mesh.wait(30)
            assert said(mesh) == written(mesh)
            # A peer whose waypoint differs from ours may have stood by, and then its fault moves nothing.
            assert fault is stop_waypoint or said(mesh) == truth

    run(play())


def test_the_check_of_seeds_notices_a_green_view_and_a_wrong_record(monkeypatch):
    async def play():
        async with mesh_of(1) as mesh:
            replica, key = mesh.east.replicas[0], key_of(0)
            assert not list(status_checks.disagreements(replica, {key: True}))
            assert len(list(status_checks.disagreements(replica, {key: False}))) == 1
            cut(mesh, 1)
            await mesh.wait(GREEN_SECONDS)
            assert not list(status_checks.disagreements(replica))
            green = verdicts.calls(STATUS_OF_WORKING_CALLS)
            monkeypatch.setattr(verdicts, "calls", lambda _status: green)
            assert len(list(status_checks.disagreements(replica))) == 1

    run(play())
