"""One cluster has another route. What it refuses or changes holds for the peer; the rest costs nothing."""

import time
from collections import Counter

import pytest

from tests.real.clusters import until
from tests.real.joined.streams import Stream, streaming
from tests.real.joined.team import SERVERS
from tests.real.joined.waypoints import applied_in, waypoints
from tests.real.pods import named
from tests.real.with_istiod import shop
from tests.real.with_istiod.shop import BEHIND_WAYPOINT, EVERYWHERE, ordinary

NAME, SECOND = "differs", "differs-second"
WITH_PODS, WITHOUT_PODS = (shop.service(NAME, EVERYWHERE | BEHIND_WAYPOINT, to) for to in (SERVERS, None))
REQUESTS = [(ordinary(NAME), "/admin", {"x-route": "secret"})] * 30


def route(*rules):
    return named("networking.istio.io/v1", "VirtualService", NAME) | {
        "spec": {"hosts": [NAME], "http": list(rules)}
    }


def to(host, **fields):
    return {"route": [{"destination": {"host": host}}], **fields}


def split(percent, **fields):
    weights = (NAME, 100 - percent), (SECOND, percent)
    return {
        "route": [{"destination": {"host": host}, "weight": weight} for host, weight in weights],
        **fields,
    }


@pytest.fixture(scope="module")
def both(team):
    """Each cluster has a second Service that it does not share: a canary, or a proxy."""
    east, west = clusters = team.east, team.west
    with (
        east.applied(shop.pod(SECOND, f"{east} second", {})),
        west.applied(shop.pod(SECOND, f"{west} second", {})),
        waypoints(clusters),
        applied_in(clusters, WITH_PODS, shop.service(SECOND, {}, {"pod": SECOND})),
    ):
        yield clusters


def expect(cluster, expected):
    """Wait for exactly these bodies or statuses, and check that they last."""

    def answers():
        found = shop.ask(cluster, REQUESTS, "one")
        return Counter(body if status == 200 else status for status, body in found)

    until(lambda: answers().keys() == expected, f"{cluster} gets {expected}", seconds=60)
    print(f"\n{dict(last := answers())}", end="")
    assert last.keys() == expected


BINDING = {
    "403": ([{"match": [{"uri": {"prefix": "/admin"}}], "directResponse": {"status": 403}}, to(NAME)], 403),
    "fewer paths": ([to(NAME, match=[{"uri": {"prefix": "/public"}}])], 404),
    "stripped header": ([to(NAME, headers={"request": {"remove": ["x-route"]}})], "{}"),
    "proxy": ([to(SECOND)], "{} second secret"),
}


@pytest.mark.parametrize("case", BINDING)
def test_a_route_that_only_west_has_holds_for_east(both, case):
    (east, west), (rules, answer) = both, BINDING[case]
    east.apply(WITH_PODS)
    with west.applied(route(to(NAME, timeout="5s"))):
        expect(east, {f"{east} secret", f"{west} secret"})
        west.apply(route(*rules))
        expect(east, {f"{east} secret"})
        east.apply(WITHOUT_PODS)
        expect(east, {answer.format(west) if isinstance(answer, str) else answer})


@pytest.mark.parametrize("order", [1, -1], ids=["east calls", "west calls"])
def test_a_canary_keeps_the_peers_requests_and_gets_its_share_of_a_fail_over(both, order):
    """Both directions count, because a gateway prevents loops by the order of the clusters' names."""
    caller, owner = both[::order]
    usual, for_testers = (
        {str(caller), str(owner)},
        to(SECOND, match=[{"headers": {"x-test": {"exact": "1"}}}]),
    )
    steps = {
        "a weight": (owner, route(split(50)), usual),
        "a header route and retries": (owner, route(for_testers, split(50, retries={"attempts": 1})), usual),
        "the caller loses its Pods": (caller, WITHOUT_PODS, {str(owner), f"{owner} second"}),
        "they return": (caller, WITH_PODS, usual),
    }
    for cluster in both:
        cluster.apply(WITH_PODS)
    plan = Stream(caller, [ordinary(NAME)], usual, rate=20)
    with applied_in(both, route(split(0))), streaming({"calls": plan}) as streams:
        began = time.monotonic()
        for title, (cluster, tree, answers) in steps.items():
            cluster.apply(tree)
            time.sleep(12)
            calls = streams.calls(time.monotonic() - 5)["calls"]
            print(f"\n{title}: {dict(Counter(call.answer for call in calls))}", end="")
            assert {call.answer for call in calls if call.answer} == answers
    calls = streams.calls(began)["calls"]
    print(f"\n{len(calls)} requests; failed: {calls.failed() or 'none'}", end="")
    assert len(calls.failed()) <= len(calls) / 500
