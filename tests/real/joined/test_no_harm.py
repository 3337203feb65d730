"""The owner's routes and policies hold for remote callers, and what is not shared stays in its cluster."""

import time

import pytest

from tests.real import faults, sample
from tests.real.clusters import NAMESPACE, at_once
from tests.real.joined.streams import DENIED, Stream, contexts, listed, streaming
from tests.real.joined.team import REMOTE, SERVERS
from tests.real.joined.waypoints import applied_in, guarded, waypoints
from tests.real.pods import named
from tests.real.with_istiod import shop
from tests.real.with_istiod.shop import BEHIND_WAYPOINT, EVERYWHERE, GATEWAY_API, WAYPOINT, ordinary

IN_WEST = {REMOTE: "yes"}


@pytest.fixture(scope="module")
def both(team):
    """East and west have the same waypoint. North has none."""
    with waypoints([team.east, team.west]):
        yield team.east, team.west


def test_equal_waypoints_reach_the_peer_with_and_without_a_local_pod(both):
    east, west = both
    deny, route, service = guarded("equal")
    with applied_in(both, deny, route, service):
        plans = {
            "/": Stream(east, [ordinary("equal")], {f"{east} passed", f"{west} passed"}),
            "/admin": Stream(east, [ordinary("equal")], {DENIED}, "/admin"),
        }
        with streaming(plans) as streams, streams.step("with a local Pod"):
            pass
        east.apply(shop.service("equal", EVERYWHERE | BEHIND_WAYPOINT, IN_WEST))
        plans["/"] = plans["/"]._replace(answers={f"{west} passed"})
        with streaming(plans) as streams, streams.step("without a local Pod"):
            time.sleep(5)


def test_no_request_passes_a_deny_that_only_the_called_cluster_has(team, both):
    """East calls through its own waypoint, and north without one."""
    deny = shop.policy("theirs", "DENY", paths=["/admin"])
    entry = {"group": "networking.istio.io", "kind": "ServiceEntry", "name": f"autogen.{NAMESPACE}.theirs"}
    deny["spec"]["targetRefs"].append(entry)
    plans = {
        f"{cluster} {host}{path}": Stream(cluster, [host], answers, path, rate=2.5)
        for cluster in team.callers
        for host in (ordinary("theirs"), sample.host("theirs"))
        for path, answers in (("/", contexts(team.west)), ("/admin", {DENIED}))
    }
    with (
        team.west.applied(deny),
        applied_in(both, shop.service("theirs", shop.WITH_GLOBAL_NAME | BEHIND_WAYPOINT, IN_WEST)),
        team.north.applied(shop.service("theirs", shop.WITH_GLOBAL_NAME, IN_WEST)),
        streaming(plans) as streams,
        streams.step("only west denies"),
    ):
        time.sleep(5)
    assert not [
        title
        for title, calls in streams.calls().items()
        if "/admin" in title and calls.answering() - {DENIED}
    ]


def test_a_canary_of_the_owner_gets_its_share_of_remote_requests(both):
    east, west = both
    versions = "stable", "canary"

    def route(percent):
        weights = zip(versions, (100 - percent, percent), strict=True)
        rule = {"backendRefs": [{"name": name, "port": 80, "weight": weight} for name, weight in weights]}
        spec = {"parentRefs": [shop.to_service("rolled")], "rules": [rule]}
        return named(f"{GATEWAY_API}/v1", "HTTPRoute", "rolled") | {"spec": spec}

    pods = [shop.pod(name, f"{west} {name}", {"rolled": "yes"}) for name in versions]
    answers = {f"{west} {name}" for name in versions}
    backends = [shop.service(name, {}, {"pod": name}) for name in versions]
    with (
        west.applied(*pods, *backends),
        applied_in(both, shop.service("rolled", EVERYWHERE | BEHIND_WAYPOINT)),
        streaming({"east": Stream(east, [ordinary("rolled")], answers, rate=20)}) as streams,
        west.applied(route(0)),
    ):
        began, spans = time.monotonic(), {}
        for percent in (0, 25, 50, 100):
            west.apply(route(percent))
            time.sleep(15)
            spans[percent] = time.monotonic() - 10, time.monotonic()
    for percent, span in spans.items():
        calls = streams.calls(*span)["east"]
        share = 100 * sum(call.answer.endswith("canary") for call in calls) / len(calls)
        print(f"\nwith the weight {percent}, the canary got {share:.0f} % of {len(calls)} requests", end="")
        assert share == pytest.approx(percent, abs=12 if 0 < percent < 100 else 0)
    assert not streams.calls(began)["east"].failed()


def test_a_call_to_an_unshared_service_stays_here_when_its_shared_waypoint_dies(both):
    """West shares a Service of the same name."""
    east, west = both
    with (
        east.applied(shop.service("private", BEHIND_WAYPOINT, SERVERS)),
        west.applied(shop.service("private", EVERYWHERE | BEHIND_WAYPOINT, SERVERS)),
    ):
        at_once(lambda one: one.kubectl("label", "service", WAYPOINT, "istio.io/global=true"), both)
        with streaming({"east": Stream(east, [ordinary("private")], contexts(east))}) as streams:
            with faults.stopped(east, east.get("deployment", WAYPOINT)):
                time.sleep(10)
            streams.at_rest()
    print(listed(streams.calls()))
    assert streams.calls()["east"].failed()
    assert streams.calls()["east"].answering() == contexts(east)
