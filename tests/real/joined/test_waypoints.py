"""Each cluster has a waypoint. Calls spread, and none goes round or skips a DENY."""

import time
from collections import Counter

import pytest

from tests.real import faults
from tests.real.clusters import at_once
from tests.real.joined.streams import DENIED, DOOR, Stream, contexts, expect_routed, listed, streaming
from tests.real.joined.team import SERVERS
from tests.real.joined.waypoints import applied_in, guarded, waypoints
from tests.real.with_istiod import shop
from tests.real.with_istiod.shop import BEHIND_WAYPOINT, WAYPOINT, ordinary


@pytest.fixture(scope="module", autouse=True)
def _waypoints(team):
    with waypoints(team.clusters):
        yield


def _from_all(team, name, rate):
    answers = {f"{cluster} passed" for cluster in team.clusters}
    return {one.context: Stream(one, [ordinary(name)], answers, rate=rate) for one in team.clusters}


def _let_through(by_title):
    return {title: calls for title, calls in by_title.items() if {one.answer for one in calls} - {"", DENIED}}


def test_calls_spread_by_the_number_of_pods(team):
    with applied_in(team.clusters, *guarded("spread")):
        with streaming(_from_all(team, "spread", 15)) as streams, streams.step("at rest"):
            began = time.monotonic()
            time.sleep(25)
        for cluster in team.clusters:
            calls = streams.calls(began)[cluster.context]
            counts = Counter(call.answer for call in calls)
            shares = [round(100 * counts[f"{other} passed"] / len(calls)) for other in team.clusters]
            print(f"\nthe shares of {len(calls)} calls from {cluster}: {shares}", end="")
            assert shares == pytest.approx([20, 40, 40], abs=10)
            expect_routed(cluster, "spread", calls)


def test_no_request_goes_round_or_skips_a_deny_while_the_grant_comes_and_goes(team):
    """While only west has the policy `late`, it lets no other waypoint pass its own."""
    plans, late = _from_all(team, "grant", 5), []
    for cluster in team.callers:
        usual = plans[cluster.context]
        plans[f"{cluster} /admin"] = usual._replace(path="/admin", answers={DENIED})
        plans[f"{cluster} /late"] = usual._replace(path="/late")
    with applied_in(team.clusters, *guarded("grant")), streaming(plans) as streams:
        shop.expect(team.east, [(ordinary("grant"), "/", {"x-route": "passed,passed"})], [302], "one")
        began = time.monotonic()
        for _ in range(3):
            with team.west.applied(shop.policy("late", "DENY", shop.to_service("grant"), paths=["/late"])):
                applied = time.monotonic()
                time.sleep(10)
                seen = streams.calls(applied)
            calls = [call for cluster in team.callers for call in seen[f"{cluster} /late"]]
            reached = [call.began for call in calls if call.answer.startswith(f"{team.west} ")]
            late.append(round(max(reached, default=applied) - applied, 1))
            streams.at_rest()
        expect_routed(team.east, "grant", streams.calls(applied)[team.east.context])
    seen = streams.calls(began)
    print(f"{listed(seen)}\nwest answered /late for so many seconds after its DENY: {late}")
    assert not _let_through({title: calls for title, calls in seen.items() if "/admin" in title})
    assert {call.answer.count("passed") for calls in seen.values() for call in calls} <= {0, 1, 2}
    assert not [call for calls in seen.values() for call in calls.failed() if call.error.startswith("302")]
    assert max(late) <= 3  # west's own waypoint needs a moment for a new policy too


def test_an_ingress_keeps_the_waypoint_when_its_service_becomes_global(team):
    """On istiod 1.30.3, a remote endpoint makes an ingress gateway forget `ingress-use-waypoint`."""
    host, plans = ordinary("entered"), {}
    service = shop.service("entered", BEHIND_WAYPOINT | {"istio.io/ingress-use-waypoint": "true"}, SERVERS)
    for cluster in team.callers:
        plans[f"{cluster} /admin"] = Stream(cluster, [host], {DENIED}, "/admin", DOOR, rate=20)
        plans[cluster.context] = Stream(cluster, [host], contexts(cluster), door=DOOR)
    with (
        applied_in(team.clusters, shop.policy("entered", "DENY", paths=["/admin"]), service),
        applied_in(team.callers, shop.ingress(host, name="entered")),
    ):
        with streaming(plans) as streams:
            began = time.monotonic()
            at_once(
                lambda one: one.kubectl("label", "service/entered", "istio.io/global=true"), team.clusters
            )
            time.sleep(20)
        seen = streams.calls(began)
        print(listed(seen))
        assert not _let_through({title: calls for title, calls in seen.items() if "/admin" in title})
        for cluster in team.callers:
            expect_routed(cluster, "entered", seen[cluster.context].between(began + 8))


@pytest.mark.parametrize("role", ["east", "north"])
def test_our_deny_holds_when_our_global_waypoint_dies(team, role):
    """The other waypoints have the same name, and no DENY. All become global under the calls."""
    cluster, (deny, _, service) = getattr(team, role), guarded("ours")
    plans = {role: Stream(cluster, [ordinary("ours")], {DENIED}, "/admin", rate=20)}
    at_once(lambda one: one.kubectl("label", "service", WAYPOINT, "istio.io/global-"), team.clusters)
    with cluster.applied(deny), applied_in(team.clusters, service), streaming(plans) as streams:
        began = time.monotonic()
        at_once(lambda one: one.kubectl("label", "service", WAYPOINT, "istio.io/global=true"), team.clusters)
        with faults.stopped(cluster, cluster.get("deployment", WAYPOINT)):
            stopped = time.monotonic()
            time.sleep(8)
            expect_routed(cluster, "ours", streams.calls(stopped)[role])
        streams.at_rest()
    print(listed(streams.calls(began)))
    assert not _let_through(streams.calls(began))
