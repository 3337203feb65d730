"""West gets the share of east's calls that `weights` asks for, however few Pods east has."""

import json
import re
import time
from collections import Counter

import pytest

from tests.real import faults, sample
from tests.real.clusters import at_once, until
from tests.real.joined.streams import Stream, contexts, listed, streaming
from tests.real.joined.waypoints import applied_in, waypoints
from tests.real.pods import cpu, named, pod_spec
from tests.real.with_istiod import shop
from tests.real.with_istiod.shop import BEHIND_WAYPOINT, EVERYWHERE, WITH_GLOBAL_NAME, ordinary

WEIGHTS = "peering.peerd.io/weights"
PLAIN, GUARDED, BUSY, NAMED, GUARDED_NAMED = (
    f"weighted{to}" for to in ("", "-wp", "-busy", "-named", "-wp-named")
)
SERVICES = {
    PLAIN: EVERYWHERE,
    GUARDED: EVERYWHERE | BEHIND_WAYPOINT,
    BUSY: EVERYWHERE | BEHIND_WAYPOINT,
    NAMED: WITH_GLOBAL_NAME,
    GUARDED_NAMED: WITH_GLOBAL_NAME | BEHIND_WAYPOINT,
}
WAYS = {
    "ztunnel": ("count", ordinary(PLAIN)),
    "waypoint": ("shares", ordinary(GUARDED), "/", "1"),
    "waypoint, 50 in flight": ("shares", ordinary(BUSY), "/slow", "50"),
}
NAMED_WAYS = {
    "ztunnel, beside a global name": ("count", ordinary(NAMED)),
    "ztunnel, global name": ("count", sample.host(NAMED)),
    "waypoint, global name": ("shares", sample.host(GUARDED_NAMED), "/", "1"),
}
CALLS, COUNTER = 5000, "counter"
ISTIOD_SECONDS = 3  # from a status until the proxies have followed


def _deployment(cluster, replicas):
    probe, labels = {"tcpSocket": {"port": 8080}, "periodSeconds": 2}, dict.fromkeys(SERVICES, "yes")
    pod = pod_spec("quick", cluster.context, readinessProbe=probe, resources=cpu("25m"))
    template = {"metadata": {"labels": labels}, "spec": pod}
    spec = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template}
    return named("apps/v1", "Deployment", PLAIN) | {"spec": spec}


@pytest.fixture(scope="module", autouse=True)
def _services(team):
    both, rule = (team.east, team.west), named("networking.istio.io/v1", "DestinationRule", BUSY)
    rule["spec"] = {"host": BUSY, "trafficPolicy": {"loadBalancer": {"simple": "ROUND_ROBIN"}}}
    with (
        waypoints(both),
        applied_in(both, rule, *(shop.service(name, labels) for name, labels in SERVICES.items())),
        team.east.applied(_deployment(team.east, 2), shop.pod(COUNTER, "")),
        team.west.applied(_deployment(team.west, 2)),
    ):
        shop.ready(team.east, COUNTER)
        yield


def _scale(cluster, replicas):
    cluster.apply(tree := _deployment(cluster, replicas))
    cluster.settle(tree)
    return tree


def _entries(cluster):
    """Return the entries that give a Pod a weight. Spare ones have none."""
    found = cluster.items("workloadentries")
    return [
        to for to in found if to["metadata"]["name"].startswith("autogenlocal.") and "weight" in to["spec"]
    ]


def _weigh(team, share):
    """Give west a *share* in per cent, and wait until each status shows it."""

    def is_shown(service):
        shown = re.search(r"west gets ([\d.]+) %", str(service["status"]))
        return shown and float(shown[1]) == pytest.approx(share, rel=0.06)

    team.east.kubectl(
        "annotate", "--overwrite", "service", *SERVICES, f"{WEIGHTS}=east={100 - share},west={share}"
    )
    until(lambda: all(map(is_shown, team.east.items("service", *SERVICES))), f"west gets {share} %")
    time.sleep(ISTIOD_SECONDS)


def _remove_weights(team):
    team.east.kubectl("annotate", "service", *SERVICES, f"{WEIGHTS}-")
    until(lambda: not _entries(team.east), "the entries are gone")


def _expect_share(team, ways, share):
    def count(way):
        program, host, *more = ways[way]
        command = "python3", f"/programs/{program}.py", f"{host}.", str(CALLS), *more
        return way, Counter(json.loads(team.east.kubectl("exec", COUNTER, "--", *command)))

    _weigh(team, share)
    counts = dict(at_once(count, ways))
    print(f"\n{share} % with {len(_entries(team.east))} entries:{listed(counts)}")
    for answers in counts.values():
        assert answers.keys() == contexts(team.east, team.west)
        assert 100 * answers[team.west.context] / CALLS == pytest.approx(share, abs=1, rel=0.1)


def test_five_per_cent_leave_two_pods(team):
    _scale(team.east, 2)
    _expect_share(team, WAYS, 5)


def test_they_also_do_so_by_a_global_name(team):
    _scale(team.east, 2)
    _expect_share(team, NAMED_WAYS, 5)


def test_a_policy_for_the_pods_holds_for_their_entries(team):
    deny = named("security.istio.io/v1", "AuthorizationPolicy", PLAIN)
    deny["spec"] = {"selector": {"matchLabels": {BUSY: "yes"}}, "action": "DENY", "rules": [{}]}
    requests = [(host, "/", {}) for _, host, *_ in (WAYS | NAMED_WAYS).values()] * 10

    def east_answers():
        return (200, team.east.context) in shop.ask(team.east, requests, COUNTER)

    _scale(team.east, 0)  # ztunnel applies no new selector to the connections that a waypoint has open
    team.east.kubectl("annotate", "--overwrite", "service", *SERVICES, "peering.peerd.io/may-differ=all")
    with team.east.applied(deny):
        _scale(team.east, 2)
        _weigh(team, 5)
        assert _entries(team.east)
        assert not east_answers()
    until(east_answers, "east's Pods answer")


def _streaming(team):
    """Start calls in all ways. They must find both clusters in a few calls, so the weights are equal."""
    _weigh(team, 50)
    ways = {way: host for way, (_, host, *_) in (WAYS | NAMED_WAYS).items() if host != ordinary(BUSY)}
    both = contexts(team.east, team.west)
    return streaming({way: Stream(team.east, [host], both, rate=8) for way, host in ways.items()})


def test_changes_of_weights_and_a_rollout_lose_at_most_one_call_in_1000(team):
    deployment = _scale(team.east, 3)
    with _streaming(team) as streams:
        began = time.monotonic()
        _remove_weights(team)
        for share in (1, 10, 50, 5):
            _weigh(team, share)
        team.east.roll_out(deployment)
        _weigh(team, 5)
        _remove_weights(team)
        time.sleep(2 * ISTIOD_SECONDS)
    print(listed(seen := streams.calls(began)))
    assert sum(len(calls.failed()) for calls in seen.values()) <= sum(map(len, seen.values())) / 1000


def _roll_twice(cluster, streams):
    """Replace one Pod every 5 s, until each was replaced twice. Return the share of failed calls."""
    began = time.monotonic()
    for turn in range(2):
        pods = cluster.items("pods", f"--selector={BUSY}")
        names = [to["metadata"]["name"] for to in pods if "deletionTimestamp" not in to["metadata"]]
        for step, name in enumerate(names, turn * len(names) + 1):
            cluster.kubectl("delete", "pod", name, "--wait=false")
            time.sleep(max(0, began + 5 * step - time.monotonic()))
    time.sleep(10)
    print(listed(seen := streams.calls(began)))
    return sum(len(calls.failed()) for calls in seen.values()) / sum(map(len, seen.values()))


def test_a_quick_rollout_loses_no_more_calls_than_without_weights(team):
    _scale(team.east, 8)
    with _streaming(team) as streams:
        _weigh(team, 5)
        with_weights = _roll_twice(team.east, streams)
        assert {entry["metadata"]["generation"] for entry in _entries(team.east)} == {1}
        _remove_weights(team)
        if with_weights > 1 / 1000:  # below that, the comparison cannot fail
            assert with_weights <= _roll_twice(team.east, streams) + 1 / 1000


def test_entries_go_with_their_pods_while_peerd_is_away(team):
    deployment = _scale(team.east, 3)
    with _streaming(team) as streams:
        _weigh(team, 5)
        with faults.peerd_stopped(team.east):
            began = time.monotonic()
            team.east.roll_out(deployment)
            until(lambda: not _entries(team.east), "Kubernetes deletes the entries")
            time.sleep(ISTIOD_SECONDS)
            rolled = time.monotonic()
            time.sleep(10)
            during, after = streams.calls(began, rolled), streams.calls(rolled, rolled + 8)
    print(f"\nduring the rollout:{listed(during)}\nafter it:{listed(after)}")
    # Our gateway does not learn of the new Pods, as for any mixed name (docs/reference/modes.md).
    assert {way for way, calls in after.items() if calls.failed()} <= {"ztunnel, global name"}


@pytest.mark.parametrize(("pods", "share"), [(5, 1), (5, 10), (2, 1), (2, 10), (5, 5), (5, 50), (2, 50)])
def test_other_shares_hold(team, pods, share):
    """A ztunnel chooses at random. So 10 % misses its bar in about one run of thirty."""
    _scale(team.east, pods)
    _expect_share(team, WAYS, share)
