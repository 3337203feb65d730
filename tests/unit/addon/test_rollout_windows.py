"""With a rollout window, an edit that reaches one cluster first moves no request until the window ends."""

import json
from pathlib import Path

import pytest
from msgspec.structs import replace

from peerd.app.rollout_timer import RolloutTimer
from peerd.derive.combined import rollouts
from peerd.model.changes import RolloutChange
from peerd.model.federation import Freshness
from peerd.model.gateway_config import PAST_WAYPOINT
from peerd.model.mode import RunMode
from peerd.status.conditions import conditions_tree
from tests.support.builders.attached import (
    HTTP,
    ORDINARY,
    TO_WAYPOINT,
    attached,
    policy,
    route,
    to,
)
from tests.support.builders.kube_objects import kube_object, service
from tests.support.reported import Reported
from tests.support.rigs.addon import for_envoys
from tests.support.rigs.clusters import Cluster
from tests.support.rigs.delta import FakeClock
from tests.support.rigs.two_waypoints import (
    BOUND,
    DENY,
    GLOBAL,
    OTHER_DENY,
    SERVICE,
    UNREADY,
    allow,
    calls_peer,
    conditions,
    gateway,
    learn,
    new_cluster,
    reviews,
    settle,
    write,
)

IN_NAMESPACE = kube_object("Namespace", "shop", "", annotations={"peering.peerd.io/rollout-window": "10m"})
V1 = "v1.shop.svc.cluster.local"


def window(text="10m", **notes):
    return reviews(**{"rollout-window": text}, **notes)


class Timed(Cluster):
    """A new process with the inputs of *model*, and a timer. `granted` has the grants of each commit."""

    def __init__(self, model, clock, *, is_current=True, **settings):
        self.clock, self.is_current, self.granted, self._due = clock, is_current, [], []
        self._timer = None
        super().__init__(model.info.cluster, mode=RunMode.ADDON, **settings)
        services = self.world.inputs.services.values
        self._timer = RolloutTimer(clock, services, lambda _link: self.is_current, self._due.extend)
        self.apply(each for each in model.inputs if not isinstance(each, RolloutChange))

    def take(self, commit):
        super().take(commit)
        self.granted += [each.protection.grants for _, each in commit.exports]
        if self._timer:
            self._timer.committed(commit)

    def _record(self):
        due, self._due[:] = list(self._due), []
        return [*super()._record(), *due]

    def wait(self, seconds):
        self.clock.now += seconds
        self._timer.tick()
        self.apply([])


def timed(east=(), west=(), **of_west):
    clock = FakeClock(0)
    both = (
        Timed(new_cluster("east", "west", east), clock),
        Timed(new_cluster("west", "east", west), clock, **of_west),
    )
    settle(*both)
    return both


REFUSING = route(to(reviews=1), {"matches": [{"path": {"value": "/admin"}}]})
POOL = attached(
    "DestinationRule", host="reviews", trafficPolicy={"connectionPool": {"tcp": {"maxConnections": 5}}}
)
EDITS = {
    "a route refuses a path": ([route()], REFUSING),
    "an ALLOW gains a principal": ([allow("client")], allow("client", "new")),
    "a timeout": ([route()], route(to(reviews=1) | {"timeouts": {"request": "3s"}})),
    "a first DENY for callers": ([], policy(TO_WAYPOINT, source={"namespaces": ["guests"]})),
    "a DENY with ports": ([], policy(TO_WAYPOINT, ports=["80"])),
}


@pytest.mark.parametrize("order", [1, -1], ids=["east first", "west first"])
@pytest.mark.parametrize("edit", EDITS)
def test_no_endpoint_and_no_grant_changes_at_any_step(edit, order):
    before, after = EDITS[edit]
    east, west = timed(before, [*before, window()])
    usual, west.granted = for_envoys(east, ORDINARY), []
    assert calls_peer(east)
    for edited in (east, west)[::order]:
        write(edited, after)
        for pair in ((west, east), (east, west), (west, east)):
            assert for_envoys(east, ORDINARY) == usual
            learn(*pair)
        west.wait(599)
    assert all(west.granted)
    assert "RolloutWindowOpen" not in west.codes(SERVICE)


@pytest.mark.provokes("RolloutWindowOpen")
def test_the_status_gives_an_end_that_no_edit_extends():
    east, west = timed([], [window()])
    write(west, DENY)
    west.wait(599)
    write(west, OTHER_DENY, window("1h"))
    assert Reported("RolloutWindowOpen", "east", "2023-11-14T22:23:20Z") in west.problems(SERVICE)
    west.wait(1)
    write(west, DENY)
    settle(east, west)
    assert (gateway(west), calls_peer(east)) == ("enters", False)
    write(east, DENY)
    settle(east, west)
    write(west, OTHER_DENY)
    assert gateway(west) == "passes", "the next rollout has a window of its own"


@pytest.mark.parametrize("text", ["0s", "0", "", "*", "off", "-1m", "365d"])
def test_zero_or_a_mistake_ends_the_window_for_good(text):
    _, west = timed([], [IN_NAMESPACE])
    write(west, DENY)
    assert gateway(west) == "passes"
    for each in (window(text), window()):
        write(west, each)
        assert gateway(west) == "enters"


def test_only_the_called_cluster_opens_a_window_and_only_for_waypoints_that_were_equal():
    east, west = timed(rollout_seconds=600)
    write(west, DENY)
    settle(east, west)
    assert (calls_peer(east), calls_peer(west), gateway(east)) == (True, False, "refused")
    assert gateway(timed([window()], [window(), DENY])[1]) == "enters"


def test_export_to_does_not_wait():
    _, west = timed([], [window()])
    write(west, DENY)
    write(west, window(**{"export-to": "none"}))
    assert gateway(west) != "passes"


def test_a_new_process_continues_the_window_in_the_status():
    _, west = timed([], [window()])
    write(west, DENY)
    assert gateway(Timed(west, west.clock)) == "enters"
    write(west, window() | {"status": {"conditions": conditions_tree(conditions(west).values(), 0)}})
    west.wait(599)
    restarted = Timed(west, west.clock)
    assert gateway(restarted) == "passes"
    restarted.wait(1)
    assert gateway(restarted) == gateway(Timed(west, west.clock)) == "enters"


def test_a_new_process_continues_the_window_of_release_0_8():
    stored = json.loads((Path(__file__).parents[2] / "promises/206d294b/window.json").read_text())
    _, west = timed([], stored.values())
    west.wait(599)
    assert gateway(west) == "passes"
    west.wait(1)
    assert gateway(west) == "enters"


def test_a_harmless_difference_opens_no_window_and_leaves_it_to_the_next_edit():
    east, west = timed([], [window()])
    write(west, POOL)
    assert "RolloutWindowOpen" not in west.codes(SERVICE)
    west.wait(3600)
    write(west, REFUSING)
    settle(east, west)
    assert (calls_peer(east), gateway(west)) == (True, "passes")


@pytest.mark.parametrize("first", [0, 1], ids=["east first", "west first"])
def test_an_old_difference_of_routes_does_not_use_up_the_window_of_policies(first):
    east, west = both = timed([allow("client"), UNREADY], [allow("client"), window(), POOL])
    west.wait(3600)
    write(both[first], allow("new"))
    assert calls_peer(east)
    settle(east, west)
    write(west, window() | {"status": {"conditions": conditions_tree(conditions(west).values(), 0)}})
    west.wait(599)
    restarted = Timed(west, west.clock)
    assert (calls_peer(east), gateway(west), gateway(restarted)) == (True, "passes", "passes")
    restarted.wait(1)
    assert gateway(restarted) == "enters"


@pytest.mark.parametrize("policies", [[], [allow("client")]])
def test_the_window_of_policies_does_not_excuse_an_old_route(policies):
    east, west = timed(policies, [*policies, window(), REFUSING])
    write(west, policy(TO_WAYPOINT, name="new"))
    settle(east, west)
    assert (calls_peer(east), gateway(west)) == (False, "enters")


def test_a_saved_summary_that_seems_equal_opens_no_window():
    east, west = timed([DENY], [DENY, window()], is_current=False)
    write(east, OTHER_DENY)
    learn(west, east)
    west.is_current = True
    west.wait(1)
    assert gateway(west) == "enters"


def test_the_caller_does_not_rely_on_the_window_of_a_silent_peer():
    east, west = timed([DENY, UNREADY], [DENY, window()])
    write(east, OTHER_DENY)
    assert calls_peer(east)
    learn(east, west, Freshness.STALE)
    assert not calls_peer(east)


def test_an_older_caller_gets_no_window():
    east, west = timed([], [window()])
    export = east.exports["shop/reviews"]
    east.exports["shop/reviews"] = replace(
        export, protection=replace(export.protection, follows_rollouts=False)
    )
    learn(west, east)
    write(west, DENY)
    assert gateway(west) == "enters"


def routed(labels=BOUND):
    backend = service("v1", GLOBAL | labels, ports=[HTTP], selector={"app": "reviews"}, clusterIP="10.96.7.7")
    return [backend, route(to(v1=1))]


@pytest.mark.parametrize("labels", [BOUND, {}], ids=["behind the waypoint", "without a waypoint"])
def test_the_window_of_a_route_parent_decides_for_its_backends(labels):
    east, west = timed([*routed(labels), UNREADY], [*routed(labels), window()])
    write(west, DENY)
    settle(east, west)
    assert for_envoys(east, V1)
    write(west, IN_NAMESPACE)
    write(west, window("0s"))
    settle(east, west)
    assert not for_envoys(east, V1)


def passes(west, host):
    return "east" in west.gateway_clusters[f"{PAST_WAYPOINT}{host}:80"].audience.names


@pytest.mark.parametrize("delay", [0, 300])
def test_a_new_backend_joins_the_window_of_its_route_parent_and_does_not_extend_it(delay):
    backend, to_backend = routed()
    common = [IN_NAMESPACE, backend, route(), allow("client")]
    east, west = timed([*common, UNREADY], common)
    west.granted = []
    write(east, allow("client", "new"))
    if delay:
        settle(east, west)
        west.wait(delay)
    write(east, to_backend)
    assert for_envoys(east, V1), "also before west has heard of the route"
    settle(east, west)
    west.wait(599 - delay)
    assert (bool(for_envoys(east, V1)), passes(west, V1), all(west.granted)) == (True, True, True)
    west.wait(1)
    for each in (to_backend, route(), to_backend):
        write(east, each)
        settle(east, west)
    assert (bool(for_envoys(east, V1)), passes(west, V1)) == (False, False)


def test_the_window_of_a_parent_that_is_not_shared_moves_with_its_route():
    second = service("v2", GLOBAL | BOUND, ports=[HTTP], selector={"app": "reviews"}, clusterIP="10.96.7.8")
    common = [IN_NAMESPACE, service("reviews", BOUND, ports=[HTTP]), second, *routed(), allow("client")]
    east, west = timed(common, [*common, route(to(v1=1, v2=0))])
    write(east, allow("client", "new"), route(to(v2=1)))
    settle(east, west)
    west.wait(599)
    assert passes(west, "v2.shop.svc.cluster.local")
    west.wait(1)
    assert not passes(west, "v2.shop.svc.cluster.local")


def test_the_summary_lists_a_limited_number_of_waypoints(monkeypatch):
    monkeypatch.setattr(rollouts, "ROLLOUT_WAYPOINTS", rollouts.ROLLOUT_WAYPOINTS._replace(value=1))
    _, west = timed(routed(), [*routed(), IN_NAMESPACE])
    assert len(west.exports["shop/v1"].protection.counted_equal) == 1


def test_a_service_names_the_window_until_it_has_one():
    _, west = timed()
    assert "rollout-window" in conditions(west)["Reachable"].message
    assert "Problem" not in conditions(west)
    write(west, window())
    assert "rollout-window" not in conditions(west)["Reachable"].message
