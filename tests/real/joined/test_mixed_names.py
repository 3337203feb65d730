"""With only `solo.io/service-scope`, a global name follows its annotations, and keeps its policies."""

import time
from collections import Counter

import pytest

from tests.real import faults, sample
from tests.real.clusters import NAMESPACE, at_once, until
from tests.real.joined.streams import DOOR, Stream, contexts, listed, streaming
from tests.real.joined.team import SERVERS
from tests.real.joined.waypoints import applied_in, waypoints
from tests.real.pods import named
from tests.real.with_istiod import shop

OPEN, GUARDED = "mixed", "mixed-guarded"
HOST, GUARDED_HOST = sample.host(OPEN), sample.host(GUARDED)
WAYS = {"ztunnel": (HOST, "/", {}), "waypoint": (GUARDED_HOST, "/", {}), "ingress": (DOOR, "/", {"to": HOST})}
DISTRIBUTION, WEIGHTS = "networking.istio.io/traffic-distribution", "peering.peerd.io/weights"
ANY, PLAIN = f"{DISTRIBUTION}=Any", (f"{DISTRIBUTION}-", f"{WEIGHTS}-")
STRANGER = "stranger"
FAULT_SECONDS = 10  # by the table of events in docs/reference/guarantees.md


def _policies():
    """The Pods refuse the account `stranger`, and the waypoints refuse /admin."""
    deny = shop.policy(GUARDED, "DENY", paths=["/admin"])
    entry = {"group": "networking.istio.io", "kind": "ServiceEntry", "name": f"autogen.{NAMESPACE}.{GUARDED}"}
    deny["spec"]["targetRefs"].append(entry)
    source = {"principals": [f"cluster.local/ns/{NAMESPACE}/sa/{STRANGER}"]}
    spec = {"selector": {"matchLabels": SERVERS}, "action": "DENY", "rules": [{"from": [{"source": source}]}]}
    return deny, named("security.istio.io/v1", "AuthorizationPolicy", STRANGER) | {"spec": spec}


@pytest.fixture(scope="module", autouse=True)
def _services(team):
    if team.is_flat:
        pytest.skip("ztunnels mix a global name only with other networks")
    label = {shop.SCOPE: "global"}
    services = (
        shop.service(OPEN, label, SERVERS),
        shop.service(GUARDED, label | shop.BEHIND_WAYPOINT, SERVERS),
    )
    with (
        waypoints(team.clusters),
        applied_in(team.clusters, *_policies(), *services),
        team.east.applied(shop.ingress(HOST, name=OPEN)),
    ):
        yield


def _answers(cluster, request, count, caller="one"):
    answers = shop.ask(cluster, [request] * count, caller)
    return Counter(body if status == 200 else status for status, body in answers)


def _expect(cluster, ways, answering):
    for way in ways:
        until(
            lambda way=way: set(_answers(cluster, WAYS[way], 30)) == contexts(*answering),
            f"{answering} answer the {way} of {cluster}",
            seconds=90,
        )


def _annotate(team, answering, *annotations):
    """Annotate the Services in all clusters, and wait until east's proxies follow."""
    command = "annotate", "--overwrite", "service", OPEN, GUARDED, *annotations
    at_once(lambda cluster: cluster.kubectl(*command), team.clusters)
    _expect(team.east, WAYS, answering)


def _streaming(team, answering):
    stream = Stream(team.east, [HOST], contexts(*answering), rate=10)
    others = {"waypoint": stream._replace(hosts=[GUARDED_HOST]), "ingress": stream._replace(door=DOOR)}
    return streaming({"ztunnel": stream} | others)


def test_no_call_is_lost_while_annotations_come_and_go(team):
    _annotate(team, [team.east], *PLAIN)
    with _streaming(team, [team.east]) as streams:
        began = time.monotonic()
        for _ in range(2):
            _annotate(team, team.clusters, ANY)
            _annotate(team, [team.east], *PLAIN)
            _annotate(team, [team.east, team.west], f"{WEIGHTS}=east=10,west=90")
            _annotate(team, [team.east], *PLAIN)
    print(listed(seen := streams.calls(began)))
    assert not [lost for way, calls in seen.items() if (lost := streams.unexplained(way, calls.failed()))]


@pytest.mark.parametrize(
    ("annotations", "wanted"),
    [((f"{WEIGHTS}=east=10,west=90",), [10, 90, 0]), ((ANY, f"{WEIGHTS}-"), [20, 40, 40])],
    ids=["weights", "Any"],
)
def test_calls_follow_the_annotation(team, annotations, wanted):
    _annotate(team, [one for one, share in zip(team.clusters, wanted, strict=True) if share], *annotations)
    counts = dict(at_once(lambda way: (way, _answers(team.east, WAYS[way], 1000)), WAYS))
    print(listed(counts))
    for answers in counts.values():
        assert answers.keys() <= contexts(*team.clusters)
        assert [answers[one.context] / 10 for one in team.clusters] == pytest.approx(wanted, abs=7)


def test_policies_answer_as_before_from_each_cluster(team):
    def expect_refusals(cluster):
        assert _answers(cluster, WAYS["ztunnel"], 40, STRANGER) == {0: 40}
        assert _answers(cluster, (GUARDED_HOST, "/admin", {}), 40) == {403: 40}

    stranger = shop.pod(STRANGER, "")
    stranger["spec"]["serviceAccountName"] = STRANGER
    with applied_in(team.clusters, named("v1", "ServiceAccount", STRANGER), stranger):
        at_once(lambda cluster: shop.ready(cluster, STRANGER), team.clusters)
        _annotate(team, [team.east], *PLAIN)
        at_once(expect_refusals, team.clusters)
        _annotate(team, team.clusters, ANY)
        at_once(lambda cluster: _expect(cluster, ["ztunnel", "waypoint"], team.clusters), team.clusters)
        at_once(expect_refusals, team.clusters)


def test_export_to_admits_our_own_callers(team):
    _annotate(team, team.clusters, ANY, f"{WEIGHTS}-")
    team.east.kubectl("annotate", "service", OPEN, "peering.peerd.io/export-to=west")
    _expect(team.north, ["ztunnel"], [team.west, team.north])
    _expect(team.east, ["ztunnel"], team.clusters)
    team.east.kubectl("annotate", "service", OPEN, "peering.peerd.io/export-to-")


def test_envoys_leave_our_pods_when_they_answer_only_503(team):
    ejection = {"consecutive5xxErrors": 3, "baseEjectionTime": "30s", "maxEjectionPercent": 100}
    rules = [
        named("networking.istio.io/v1", "DestinationRule", name)
        | {"spec": {"host": sample.host(name), "trafficPolicy": {"outlierDetection": ejection}}}
        for name in (OPEN, GUARDED)
    ]
    with team.east.applied(*rules):
        _annotate(team, [team.east], *PLAIN)
        shop.tell(team.east, "one", "/fail")
        try:
            _expect(team.east, ["waypoint", "ingress"], [team.west, team.north])
        finally:
            shop.tell(team.east, "one", "/recover")


@pytest.mark.parametrize("event", ["a peer is cut off", "our gateway is killed", "our gateway hangs"])
def test_calls_fail_no_longer_than_the_table_of_events_says(team, event):
    east, west, north = team.clusters
    _annotate(team, team.clusters, ANY, f"{WEIGHTS}-")
    (gateway,) = east.pods(*east.gateways())
    start = {
        "a peer is cut off": lambda: faults.cut_off(west, faults.VANISH, [east, north]),
        "our gateway is killed": lambda: faults.killed(east, gateway),
        "our gateway hangs": lambda: faults.frozen(east, gateway),
    }
    with _streaming(team, team.clusters) as streams:
        with start[event]() as fault:
            time.sleep(max(0, fault.complete + FAULT_SECONDS + 5 - time.monotonic()))
        streams.at_rest()
    failed = {way: streams.unexplained(way, to.failed()) for way, to in streams.calls(fault.began).items()}
    seconds = {way: round(calls[-1].began - fault.complete, 1) for way, calls in failed.items() if calls}
    print(f"\n{event}: calls failed for so many seconds: {seconds}{listed(failed)}")
    assert max(seconds.values(), default=0) <= FAULT_SECONDS


def test_calls_outlast_a_rollout_of_our_gateway_and_the_loss_of_our_last_pod(team):
    east, west, north = team.clusters
    _annotate(team, team.clusters, ANY, f"{WEIGHTS}-")
    with _streaming(team, team.clusters) as streams:
        with streams.step("our gateway rolls"):
            east.roll_out(east.gateways()[0])
        began = time.monotonic()
        east.kubectl("label", "pod", "one", "app-")
        try:
            _expect(east, WAYS, [west, north])
            time.sleep(FAULT_SECONDS + 2)
        finally:
            east.kubectl("label", "pod", "one", f"app={SERVERS['app']}")
        _expect(east, WAYS, team.clusters)
    print(listed(failed := {way: calls.failed() for way, calls in streams.calls(began).items()}))
    assert all(call.began - began <= FAULT_SECONDS for calls in failed.values() for call in calls)
