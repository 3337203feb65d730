"""The function `shares` alone: verdicts, and what a change of one peer costs among many."""

import pytest

from peerd.model.dangers import Verdict
from peerd.model.routing import OWN_CLUSTER, Health, Reason
from peerd.model.steering import Steering
from peerd.routing.shares import Backend, Rank, shares
from tests.support.rigs.routing import Mesh, scale


def percent(ours, verdict, steering=Steering(), north=Rank.FAILING):  # noqa: B008
    backends = [
        Backend(OWN_CLUSTER, "east", ours),
        Backend("west", "west", 2, verdict=verdict),
        Backend("north", "north", 2, north),
    ]
    return {
        link or "east": round(100 * part) for link, part in shares(backends, steering).parts.items() if part
    }


WEIGHTS = Steering(weights=(("east", 1), ("west", 3)))


@pytest.mark.parametrize(
    ("ours", "verdict", "steering", "expected"),
    [
        (2, Verdict.OPEN, Steering(), {"east": 50, "west": 50}),
        (2, Verdict.STANDBY, Steering(), {"east": 100}),
        (0, Verdict.STANDBY, Steering(), {"west": 100}),
        (2, Verdict.STANDBY, WEIGHTS, {"east": 25, "west": 75}),
        (1, Verdict.STANDBY, Steering(min_ready=2), {"east": 100}),
        (1, Verdict.STANDBY, Steering(("west",), min_ready=2), {"east": 50, "west": 50}),
        (2, Verdict.AVOIDED, Steering(), {"east": 100}),
        (1, Verdict.AVOIDED, Steering(), {"east": 33, "west": 67}),
        (0, Verdict.AVOIDED, Steering(), {"west": 100}),
        (2, Verdict.AVOIDED, WEIGHTS, {"east": 25, "west": 75}),
        (2, Verdict.STRICT_STANDBY, WEIGHTS, {"east": 100}),
        (0, Verdict.STRICT_STANDBY, WEIGHTS, {"west": 100}),
        (2, Verdict.CLOSED, WEIGHTS, {"east": 100}),
        (0, Verdict.CLOSED, WEIGHTS, {"north": 100}),
    ],
)
def test_a_verdict_decides_before_steering(ours, verdict, steering, expected):
    assert percent(ours, verdict, steering) == expected


@pytest.mark.parametrize("verdict", [Verdict.STANDBY, Verdict.CLOSED])
def test_a_peer_without_calls_does_not_replace_a_recovering_one(verdict):
    assert percent(2, verdict, north=Rank.RECOVERING) == {"east": 50, "north": 50}


def test_the_pods_of_a_healthy_peer_change_nothing_of_a_failing_one():
    mesh = Mesh()
    mesh.probed("north", Health.FAILING)
    routes = mesh.east.world._tables.routing.call_shares
    derived, run = [], routes.run
    routes.run = lambda key: (derived.append(key), run(key))
    scale(mesh, "west", 5)
    assert derived == []
    assert {to.cluster: to.reason for to in mesh.shown().clusters}["north"] is Reason.UNREACHABLE
