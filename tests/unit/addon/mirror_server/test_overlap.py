"""When all calls of a name move to another peer, istiod may read the two mirrors in either order."""

import asyncio

import pytest

from peerd.addon.mirror_server.overlap import EndpointOverlap
from tests.support.rigs.addon import BY_RULE, GUARDED, ORDINARY, mesh_of, ours
from tests.support.rigs.clusters import gone, pod, service
from tests.support.rigs.routing import ADDRESSES, FAILING, HOST, RECOVERING, change, notes, scale, shop
from tests.unit.derive.builders import waypoint

BOTH = {"west", "north"}


class Shown:
    """Passes east's commits through an `EndpointOverlap`, and the model of istiod reads the result."""

    def __init__(self, mesh):
        self.mesh, self._now, self._overlap = mesh, 0, EndpointOverlap()
        east, take = mesh.east, mesh.east.take
        self.wanted, east.mirrored = east.mirrored, {}
        self._show(east.mirror_uses.items(), self.wanted.items())
        east.take = lambda commit: (take(commit), self._show(commit.mirror_uses, commit.mirrored))
        self.wait(100)

    def wait(self, seconds):
        self._now += seconds
        self._show((), ())

    def called(self):
        """Return the peers that ztunnels and Envoys call."""
        peers = set(self.mesh.percent(ORDINARY))
        assert peers == set(self.mesh.of_envoys())
        assert self.mesh.flat or peers == set(self.mesh.percent(HOST))
        return peers

    def is_current(self):
        return self.mesh.east.mirrored == self.wanted

    def _show(self, uses, changes):
        objects = self.mesh.east.mirrored | dict(asyncio.run(self._overlap.due(uses, changes, self._now)))
        self.mesh.east.mirrored = {key: record for key, record in objects.items() if record is not None}


@pytest.fixture(params=[False, True], ids=["gateways", "flat"])
def shown(request):
    return Shown(mesh_of(ours(), flat=request.param))


def steer(mesh, **annotations):
    mesh.east.apply([ours(annotations=notes(**annotations))])


def drain(mesh, name):
    mesh.link(name, ADDRESSES[name], annotations={"solo.io/draining-weight": "100"})


@pytest.fixture
def at_west(shown):
    steer(shown.mesh, failover="west")
    assert shown.called() == {"west"}
    return shown


@pytest.mark.parametrize(
    "move",
    [
        lambda mesh: steer(mesh, failover="north"),
        lambda mesh: steer(mesh, weights="west=0,north=100"),
        lambda mesh: drain(mesh, "west"),
    ],
    ids=["order", "weights", "drain"],
)
def test_a_working_peer_stays_for_five_seconds_beside_its_successor(at_west, move):
    move(at_west.mesh)
    at_west.wait(4.5)
    assert at_west.called() == BOTH
    at_west.wait(1)
    assert at_west.called() == {"north"}
    assert at_west.is_current()


def test_a_drained_last_resort_stays_while_the_other_peer_recovers(shown):
    drain(shown.mesh, "north")
    assert shown.called() == {"west"}
    shown.mesh.probed("west", FAILING)
    assert shown.called() == {"north"}
    shown.wait(30)
    shown.mesh.probed("west", RECOVERING)
    assert shown.called() == BOTH
    shown.wait(6)
    assert shown.called() == {"west"}


def test_a_successor_that_came_a_moment_earlier_is_still_new(at_west):
    steer(at_west.mesh)
    at_west.wait(2)
    drain(at_west.mesh, "west")
    assert at_west.called() == BOTH
    at_west.wait(3.5)
    assert at_west.called() == {"north"}


@pytest.mark.parametrize("is_leaving", [False, True], ids=["called", "leaving"])
@pytest.mark.parametrize(
    "event",
    [
        lambda mesh: mesh.probed("west", FAILING),
        lambda mesh: scale(mesh, "west", 0),
        lambda mesh: change(mesh, "west", service("reviews")),
        lambda mesh: mesh.east.apply([gone("Gateway", "istio-system", "west")]),
        lambda mesh: mesh.east.apply([waypoint(), ours(GUARDED, annotations=notes(failover="north"))]),
        lambda mesh: scale(mesh, "east", 1),
    ],
    ids=["fails", "no-pods", "not-shared", "unlinked", "our-waypoint", "our-pod"],
)
def test_nothing_waits_if_the_old_endpoints_could_do_harm(at_west, is_leaving, event):
    if is_leaving:
        steer(at_west.mesh, failover="north")
        assert not at_west.is_current()
    event(at_west.mesh)
    assert at_west.is_current()


def test_a_leaving_peer_may_grow_but_no_caller_dials_a_pod_that_is_gone(at_west):
    drain(at_west.mesh, "west")
    change(at_west.mesh, "west", pod("more", "reviews", "10.7.0.1", account="other"))
    assert at_west.called() == BOTH
    change(at_west.mesh, "west", gone("Pod", "shop", "west-1"))
    assert at_west.called() == ({"north"} if at_west.mesh.flat else BOTH)


def test_a_peer_that_gets_the_calls_back_loses_nothing_later(at_west):
    steer(at_west.mesh, failover="north")
    at_west.wait(1)
    steer(at_west.mesh, failover="west")
    at_west.wait(60)
    assert at_west.called() == {"west"}
    assert at_west.is_current()


def test_many_names_get_more_time():
    many = [
        service(f"s{n}", BY_RULE, selector={"app": "reviews"}, clusterIP=f"10.96.1.{n}") for n in range(100)
    ]
    mesh = mesh_of(ours(), *many, shop(failover="west"), global_names=False)
    for name in BOTH:
        change(mesh, name, *many)
    shown = Shown(mesh)
    drain(mesh, "west")
    shown.wait(8.5)
    assert set(mesh.percent()) == BOTH
    shown.wait(1)
    assert set(mesh.percent()) == {"north"}
