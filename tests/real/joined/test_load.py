"""East's waypoint and ingress gateway send 60 % of what six Pods of a peer can answer."""

import time
from contextlib import ExitStack, nullcontext

import pytest

from tests.real import faults, load, sample
from tests.real.calls import Calls
from tests.real.clusters import NAMESPACE, at_once
from tests.real.hop import hop_in_use
from tests.real.joined.game_day.judge import documented_costs
from tests.real.joined.waypoints import applied_in, waypoints
from tests.real.load import LIMITED, POD_RATE, PORTS, by_pod, scale, summary, way
from tests.real.with_istiod.shop import BEHIND_WAYPOINT, WITH_GLOBAL_NAME, expect_routed, ordinary
from tests.support.rigs.documented import rule_with

RATE = 0.6 * 6 * POD_RATE
FAST_POD_RATE = 20
"""For outlier detection, which needs five errors from each of a peer's ten endpoints."""
PLAIN = f"{LIMITED}-plain"
"""Has the same Pods and no waypoint, which would spread the requests of an ingress by itself."""
WAYS = {
    f"{protocol}, {caller}, {title} name": way(protocol, host(service), by_ingress=service == PLAIN)
    for title, host in (("ordinary", ordinary), ("global", sample.host))
    for caller, service in (("waypoint", LIMITED), ("ingress", PLAIN))
    for protocol in PORTS
}
USUAL_WAYS = list(WAYS.values())[:4]
ANNOUNCED_WITHIN = 8
"""The seconds after which east's Envoys have followed a small change of a peer's Pods."""


@pytest.fixture(scope="module")
def staged(team):
    services = (
        load.service(LIMITED, WITH_GLOBAL_NAME | BEHIND_WAYPOINT),
        load.service(PLAIN, WITH_GLOBAL_NAME),
    )
    with waypoints(team.clusters), applied_in(team.clusters, *services), ExitStack() as stack:
        stack.enter_context(team.east.applied(load.ingress_route(PLAIN)))
        for cluster in team.clusters:
            stack.enter_context(cluster.applied(load.deployment(cluster, 0)))
        yield team


@pytest.fixture
def caller(staged):
    with load.loading(staged.east) as started:
        yield started


def run_pods(team, *replicas, pod_rate=POD_RATE):
    """Scale east, west and north, and return west's Pods."""
    pairs = list(zip(team.clusters, replicas, strict=True))
    pods = at_once(lambda pair: scale(*pair, pod_rate), pairs)
    time.sleep(ANNOUNCED_WITHIN)
    return pods[1]


def shown(title, calls):
    print(f"\n{title}: {summary(calls)}", end="")
    return calls


def is_spread(calls, pods):
    return len(calls.failed()) <= 0.005 * len(calls) and max(by_pod(calls).values()) <= 2 * len(calls) / pods


@pytest.mark.parametrize("name", ["ordinary", "global"])
@pytest.mark.parametrize("path", ["direct", "hop"])
def test_requests_spread_over_the_pods_of_a_peer(staged, caller, path, name):
    uneven, ways = [], {title: kind for title, kind in WAYS.items() if name in title}
    with hop_in_use(staged.east) if path == "hop" else nullcontext():
        run_pods(staged, 0, 6, 0)
        for title, kind in ways.items():
            caller.begin([kind], RATE)
            if not is_spread(shown(title, caller.watch(24)), 6):
                uneven.append(title)
    assert not uneven


def test_an_autoscaler_loses_few_requests_and_its_new_pods_get_some(staged, caller):
    old = run_pods(staged, 0, 6, 0)
    caller.begin(USUAL_WAYS, RATE)
    time.sleep(10)  # all connections are open
    began = time.monotonic()
    for replicas in (7, 9, 6):
        new = set(run_pods(staged, 0, replicas, 0)) - set(old)
        calls = shown(f"{replicas} Pods", caller.watch(12))
        assert is_spread(calls, replicas)
        assert new <= set(by_pod(calls))
    calls = shown("all steps", caller.since(began))
    assert len(calls.failed()) <= 0.002 * len(calls)


def test_requests_leave_a_pod_that_leaves_its_service_and_lives_on(staged, caller):
    pod = run_pods(staged, 0, 6, 0)[0]
    caller.begin(USUAL_WAYS, RATE)
    assert pod in by_pod(caller.watch(8))
    try:
        staged.west.kubectl("label", "pod", pod, "app-")
        assert not shown("a Pod loses its label", caller.watch(18)).failed()
        assert pod not in by_pod(shown("later", caller.watch(8)))
    finally:
        staged.west.kubectl("delete", "pod", pod, "--wait=false")


def manuals_rules(field):
    """Return the DestinationRule with this *field* from the guide to fail-over, for both Services."""
    return [rule_with(field, name, NAMESPACE) for name in (LIMITED, PLAIN)]


@pytest.fixture
def connection_limit(staged):
    with applied_in(staged.clusters, *manuals_rules("maxConnections")):
        yield


@pytest.mark.usefixtures("connection_limit")
def test_faults_and_rollouts_lose_at_most_one_request_in_a_thousand(staged, caller):
    east, west, north = staged.clusters
    run_pods(staged, 1, 6, 0)
    caller.begin(USUAL_WAYS, RATE)
    assert shown("beside one Pod in east", caller.watch(10)).answered_by(east)
    steps = {}

    def step(title, change):
        began = time.monotonic()
        change()
        time.sleep(ANNOUNCED_WITHIN + 5)
        steps[title] = shown(title, caller.since(began))

    step("east loses its last Pod", lambda: scale(east, 0))
    step("the application rolls", lambda: west.roll_out(west.get("deployment", LIMITED)))
    step("the gateway rolls", lambda: west.roll_out(west.gateways()[0]))
    step("north gets Pods", lambda: scale(north, 6))
    assert steps["north gets Pods"].answered_by(north)
    allowed = documented_costs()["a peer's packets vanish"].direct
    with faults.cut_off(north, faults.VANISH, [east, west]) as fault:
        time.sleep(allowed + 10)
    time.sleep(20)
    calls = shown("north is cut off, and returns", caller.since(fault.began))
    steps["cut"] = shown(f"from {allowed} s after the cut", calls.between(fault.complete + allowed))
    assert calls.between(fault.repaired).answered_by(north)
    judged = Calls(call for calls in steps.values() for call in calls)
    assert len(judged.failed()) <= len(judged) / 1000


@pytest.mark.parametrize(
    "title", ["grpc, waypoint, ordinary name", "http, ingress, ordinary name"], ids=["waypoint", "ingress"]
)
def test_outlier_detection_ejects_a_bad_cluster_but_not_for_one_pod(staged, caller, title):
    east, west, north = staged.clusters
    with applied_in(staged.clusters, *manuals_rules("outlierDetection")):
        pods = run_pods(staged, 0, 6, 6, pod_rate=FAST_POD_RATE)
        expect_routed(east, LIMITED, [west.context, north.context])
        caller.begin([WAYS[title]], RATE)
        time.sleep(10)  # most connections open at the low rate
        caller.send([WAYS[title]], 0.6 * 6 * FAST_POD_RATE)
        with load.broken(west, pods[:1]):
            calls = shown("one bad Pod in west", caller.watch(30))
            for second in range(0, 30, 5):
                start = calls[0].began + second
                assert calls.between(start, start + 5).share(west) > 0.25
            with load.broken(west, pods[1:]):
                shown("west answers only 503", caller.watch(8))
                calls = shown("10 s later", caller.watch(12))
        # Endpoints that were ejected for the one bad Pod return meanwhile, and fail five times each.
        assert calls.share(north) > 0.95
