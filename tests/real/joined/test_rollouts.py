"""A pipeline edits a policy or a route in one cluster, and 10 s later in the other. East sends requests."""

import time
from datetime import datetime

import pytest

from tests.real import load
from tests.real.clusters import NAMESPACE, conditions
from tests.real.joined.waypoints import applied_in, waypoints
from tests.real.load import LIMITED, POD_RATE, scale, summary, way
from tests.real.pods import named
from tests.real.with_istiod import shop
from tests.real.with_istiod.shop import BEHIND_WAYPOINT, EVERYWHERE, GATEWAY_API, ROUTED, ordinary

RATE = 0.6 * 6 * POD_RATE
LAG, RECOVERY = 10, 5  # seconds
ADMIN = [(ordinary(LIMITED), "/admin", {})] * 10


def allow(version):
    """Each *version* admits one more account."""
    accounts = ["default", *(f"new-{number}" for number in range(version))]
    source = {"principals": [f"cluster.local/ns/{NAMESPACE}/sa/{account}" for account in accounts]}
    tree = shop.policy(LIMITED, "ALLOW")
    tree["spec"]["rules"] = [{"from": [{"source": source}]}]
    return tree


def header(version):
    """Each *version* sets another value. A route that only delivers requests otherwise needs no window."""
    edit = {"set": [{"name": "x-version", "value": str(version)}]}
    filters = [{"type": "RequestHeaderModifier", "requestHeaderModifier": edit}]
    rule = {"backendRefs": [{"name": LIMITED, "port": 80}], "filters": filters}
    spec = {"parentRefs": [shop.to_service(LIMITED) | {"port": 80}], "rules": [rule]}
    return named(f"{GATEWAY_API}/v1", "HTTPRoute", LIMITED) | {"spec": spec}


@pytest.fixture(scope="module")
def both(team):
    east, west = clusters = team.east, team.west
    with (
        waypoints(clusters),
        applied_in(clusters, load.service(LIMITED, EVERYWHERE | BEHIND_WAYPOINT)),
        east.applied(load.deployment(east, 0)),
        west.applied(load.deployment(west, 6)),
    ):
        scale(west, 6)
        yield clusters


def set_window(west, text):
    west.kubectl("annotate", "--overwrite", "service", LIMITED, f"peering.peerd.io/rollout-window={text}")


def warm_up(caller):
    caller.begin([way(protocol, ordinary(LIMITED)) for protocol in load.PORTS], RATE)
    time.sleep(RECOVERY)


def routed(cluster):
    return conditions(cluster.get("service", LIMITED))[ROUTED]["status"]


@pytest.mark.parametrize(("edit", "pods_in_east"), [(header, 1), (allow, 0)])
def test_with_a_window_an_edit_costs_at_most_one_request_in_500(both, edit, pods_in_east):
    east, west = both
    set_window(west, "10m")
    scale(east, pods_in_east)
    with applied_in(both, edit(0)), load.loading(east) as caller:
        warm_up(caller)
        for version, order in enumerate(((west, east), (east, west)), 1):
            began = time.monotonic()
            for cluster in order:
                cluster.apply(edit(version))
                time.sleep(LAG)
            calls = caller.since(began)
            print(f"\n{edit.__name__}, {order[0]} first: {summary(calls)}", end="")
            assert len(calls.failed()) <= len(calls) / 500
            assert calls.share(west) > 0.75


def test_without_a_window_only_the_looser_waypoint_is_refused_and_only_until_both_are_equal(both):
    east, west = both
    scale(east, 0)
    with applied_in(both, allow(0)), load.loading(east) as caller:
        set_window(west, "0s")
        warm_up(caller)
        for version, (first, second) in enumerate(((west, east), (east, west)), 1):
            began = time.monotonic()
            first.apply(allow(version))
            time.sleep(LAG)
            assert routed(east) == str(first is west)
            second.apply(allow(version))
            equal = time.monotonic()
            time.sleep(RECOVERY + LAG)
            calls = caller.since(began)
            print(f"\n{first} first: {summary(calls)}", end="")
            if first is west:
                assert not calls.failed()
            else:
                assert calls.failed()[-1].began - equal < RECOVERY
            assert routed(east) == "True"


def test_a_deny_of_west_holds_at_the_end_of_the_window_although_peerd_restarts(both):
    east, west = both
    scale(east, 0)
    set_window(west, "75s")
    shop.expect(east, ADMIN, [200] * 10, "one")
    time.sleep(RECOVERY)
    with west.applied(shop.policy(LIMITED, "DENY", paths=["/admin"])):
        end = datetime.fromisoformat(
            shop.in_status(west, LIMITED, r"counts as equal until (\S+Z)")[1]
        ).timestamp()
        west.roll_out(west.peerd())
        statuses = {status for status, _ in shop.ask(east, ADMIN, "one")}
        print(f"\n{end - time.time():.0f} s before the end, /admin gets {statuses}", end="")
        assert time.time() < end, "the restart took the whole window"
        assert statuses == {200}
        time.sleep(end + RECOVERY - time.time())
        assert {status for status, _ in shop.ask(east, ADMIN, "one")} == {403}
        shop.expect(east, [(ordinary(LIMITED), "/", {})], [200], "one")
