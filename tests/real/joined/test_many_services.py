"""500 global Services appear, and their calls move between peers."""

import json
import re
import statistics
import time
from collections import Counter, defaultdict
from contextlib import nullcontext

import pytest

from tests.real import faults, sample
from tests.real.clusters import NAMESPACE, at_once, until
from tests.real.joined import many as services
from tests.real.joined.many import (
    AT_THE_DOOR,
    SERVICES,
    failed_probes,
    until_all_answer,
    until_status_is_written,
)
from tests.real.joined.streams import NAMES, in_all_ways, listed, streaming
from tests.real.joined.team import REMOTE, generated, istiod
from tests.real.with_istiod.shop import ordinary
from tests.support.oracles.html_page import read_page

pytestmark = pytest.mark.timeout(1800)


def _count_objects(team):
    """Wait until peerd has stopped writing. Return each cluster's objects for the Services, by kind."""
    counts = []

    def is_quiet():
        found = at_once(generated, team.clusters)
        counts.append([Counter(n.partition("/")[0] for n in names if REMOTE not in n) for names in found])
        return counts[-2:-1] == counts[-1:]

    until(is_quiet, "peerd has written all objects", 600, pause=5)
    print(f"\nobjects: {counts[-1]}")
    return counts[-1]


def test_new_services_cost_two_writes_each_and_leave_a_lost_peer(team):
    """With the README's settings. All three clusters import."""
    team.configure("asked")
    services.add_pods_and_route(team)
    older = in_all_ways(team.east, [REMOTE], [team.west], ["ordinary name"], rate=2)
    before = at_once(services.writes, team.clusters)
    try:
        with streaming(older) as streams, streams.step("an older Service meanwhile"):
            began = time.monotonic()
            services.create(team)
            created = time.monotonic()
            print(f"\nthe API servers had the Services after {created - began:.0f} s")
            until_all_answer(team.east, list(map(ordinary, SERVICES)))
            print(f"each had answered {time.monotonic() - created:.0f} s later")
            at_once(until_status_is_written, team.clusters)
        written = [services.writes(one) - old for one, old in zip(team.clusters, before, strict=True)]
        print(f"writes after {time.monotonic() - created:.0f} s: {written}")
        assert all(len(SERVICES) <= count.total() <= 2 * len(SERVICES) for count in written)
        assert not any(_count_objects(team))
        assert not [line for cluster in team.clusters for line in failed_probes(cluster, began)]
        _cut_off_peers(team, ["ordinary name"], has_api=True)
    finally:
        services.remove(team)


@pytest.fixture(scope="module", params=["off", "on"], ids=["names-off", "names-on"])
def names(many, request):
    """The kinds of names that east can call."""
    if request.param == "off":
        return ["ordinary name"]
    many.configure("on", replicas=1)
    until_all_answer(many.east, list(map(sample.host, SERVICES)))
    assert max(count.total() for count in _count_objects(many)) <= len(SERVICES) * (3 + 2)
    return list(NAMES)


def _calls_to_all(team, names):
    east, *peers = team.clusters
    at_the_door = in_all_ways(east, AT_THE_DOOR, peers, names)
    return in_all_ways(east, SERVICES, peers, names) | {
        title: plan for title, plan in at_the_door.items() if plan.door
    }


def test_no_call_fails_when_all_move_to_another_peer(team, names):
    """Each name loses all its endpoints in one mirror, and gets new ones in the other."""
    east, west, north = team.clusters

    def steer(change):
        east.kubectl("annotate", "--overwrite", "namespace", NAMESPACE, f"peering.peerd.io/failover{change}")

    def move_to(peer):
        def has_all():
            latest = streams.calls(time.monotonic() - 10).values()
            return all(calls.answering() == {peer.context} for calls in latest)

        began = time.monotonic()
        steer(f"={peer.id}")
        until(has_all, f"only {peer} answers", 400, pause=2)
        seconds = time.monotonic() - 10 - began
        print(f"\n{peer} had all calls after {seconds:.0f} s; wrong: {listed(streams.wrong(began))}")

    with streaming(_calls_to_all(team, names)) as streams, streams.step("the order of fail-over changes"):
        try:
            for peer in (west, north, west):
                move_to(peer)
        finally:
            steer("-")


@pytest.mark.parametrize("has_api", [True, False], ids=["with-api", "api-away"])
def test_calls_leave_a_peer_that_is_cut_off(team, names, has_api):
    _cut_off_peers(team, names, has_api=has_api)


def test_status_and_the_page_show_a_cut_peer_and_its_names_in_time(team, names):
    """Conditions wait for two minutes with so many Services, so both views must ask peerd."""
    east, west, north = team.clusters
    with streaming(_calls_to_all(team, names)) as streams:
        streams.at_rest()
    until(lambda: "have moved" not in _headline(east), "the page shows no moved calls", 300, pause=5)
    expected = len(SERVICES) * len(names)

    def is_in_status():
        status = json.loads(team.run("peerd status --contexts east -o json 2>/dev/null || true"))
        (peer,) = (peer for peer in status["clusters"][0]["peers"] if peer["name"] == west.id)
        moved = (
            problem["message"] for problem in status["problems"] if problem["code"] == "CallsAvoidCluster"
        )
        # A message lists five names, and counts the others.
        counts = (re.search(rf"and ([\d,]+) more avoid {west.id}\b", message) for message in moved)
        count = sum(5 + int(match[1].replace(",", "")) for match in counts if match)
        return peer["health"] == "error" and count >= expected

    def is_on_page():
        headline = _headline(east)
        moved = re.search(r"Calls to ([\d,]+) names have moved", headline)
        return f"{west.id} (" in headline and moved and int(moved[1].replace(",", "")) >= expected

    def seconds_until(is_shown):
        until(is_shown, is_shown.__name__, 100)
        return round(time.monotonic() - fault.complete, 1)

    with faults.cut_off(west, faults.VANISH, [east, north]) as fault:
        seconds = at_once(seconds_until, [is_in_status, is_on_page])
    print(f"\n`peerd status` and the page showed {west} and {expected} names after {seconds} s")
    assert max(seconds) <= 15


def _headline(cluster):
    return next(read_page(cluster.page("/")).all("header")).text


def _cut_off_peers(team, names, *, has_api):
    """Print the times of three faults, which measure the machine. Peers take turns, to heal sooner."""
    east, west, north = team.clusters
    plans = _calls_to_all(team, names)
    readers = [*east.pods(east.peerd()), *east.pods(istiod(east))]
    first, second = (west, north) if has_api else (north, west)
    last = defaultdict(list)
    with streaming(plans) as streams, nullcontext() if has_api else faults.api_server_away(east, readers):
        for lost, other in ((first, second), (second, first), (first, second)):
            streams.at_rest()
            if has_api:
                until_status_is_written(east)
            with faults.cut_off(lost, faults.VANISH, [east, other]) as fault:
                time.sleep(20)  # a call needs 5 s to fail
                seen = streams.calls(fault.began)
            for title, calls in seen.items():
                assert not calls.between(fault.complete + 1).answered_by(lost), "the fault did not work"
                assert calls.between(fault.complete).answered_by(other), f"{title}: {calls}"
                last[title].append(
                    round(max((one.began - fault.began for one in calls.failed()), default=0), 1)
                )
            assert failed_probes(east, fault.began)
            print(f"\n{lost} was cut off; the last failed calls began after: {listed(last)}")
    print(f"medians: {listed({title: statistics.median(times) for title, times in last.items()})}")
