"""East's peerd is down, west dies, and the engineer on call follows the manual."""

import time
from contextlib import contextmanager

import pytest

from tests.real import faults, sample
from tests.real.clusters import until
from tests.real.joined.streams import DENIED, Stream, contexts, listed, streaming
from tests.real.joined.subsets import VERSIONED, routed_to_v1
from tests.real.joined.team import generated
from tests.real.joined.waypoints import applied_in, waypoints
from tests.real.with_istiod import shop
from tests.real.with_istiod.shop import BEHIND_WAYPOINT, EVERYWHERE, WITH_GLOBAL_NAME, ordinary
from tests.support.rigs.documented import commands

PAGE = "docs/platform/emergency-stop.md"
PLAIN, WEIGHTED, GUARDED, NAMED = (f"home-{kind}" for kind in ("plain", "weighted", "guarded", "named"))
GLOBAL_NAME = "a global name with weights"
HOME_WITHIN, WATCHED_FOR = 60, 10


@contextmanager
def _application(east, west):
    """Yield the calls to make. Each Service has one Pod in each cluster."""
    labels = {
        PLAIN: EVERYWHERE,
        WEIGHTED: EVERYWHERE,
        GUARDED: EVERYWHERE | BEHIND_WAYPOINT,
        NAMED: WITH_GLOBAL_NAME,
    }
    services, selected = [shop.service(*pair) for pair in labels.items()], dict.fromkeys(labels, "yes")
    with (
        waypoints((east, west)),
        applied_in((east, west), shop.policy(GUARDED, "DENY", paths=["/admin"]), *services),
        east.applied(shop.pod("home", east.context, selected)),
        west.applied(shop.pod("home", west.context, selected)),
        routed_to_v1(east, west),
    ):
        weights = "peering.peerd.io/weights=east=75,west=25"
        east.kubectl("annotate", "--overwrite", "service", WEIGHTED, GUARDED, NAMED, weights)
        until(lambda: f"autogenlocal.{WEIGHTED}" in str(generated(east)), "east's Pod has its weight")
        both = contexts(east, west)
        yield {
            "plain": Stream(east, [ordinary(PLAIN)], both),
            "weights": Stream(east, [ordinary(WEIGHTED)], both),
            "weights behind waypoints": Stream(east, [ordinary(GUARDED)], both),
            "a subset": Stream(east, [ordinary(VERSIONED)], {f"{east} v1", f"{west} v1"}),
            DENIED: Stream(east, [ordinary(GUARDED)], {DENIED}, "/admin", rate=2),
            GLOBAL_NAME: Stream(east, [sample.host(NAMED)], both, rate=2),
        }


def _proxies(cluster):
    """Return the containers of the ztunnels, the waypoint and the gateway."""
    workloads = cluster.ztunnel(), cluster.get("deployment", shop.WAYPOINT), *cluster.gateways()
    pods = (pod for workload in workloads for pod in cluster.pods(workload))
    return {status["containerID"] for pod in pods for status in pod["status"]["containerStatuses"]}


@pytest.mark.timeout(900)
def test_the_stop_brings_all_calls_home_and_the_way_back_loses_at_most_one_in_1000(team):
    east, west, north = team.clusters
    with (
        _application(east, west) as plans,
        streaming(plans) as streams,
        faults.peerd_stopped(east, seconds=700),
    ):
        proxies, crossing = _proxies(east), plans.keys() - {DENIED}

        def by_ordinary_names(start):
            seen = streams.calls(start)
            return [call for title in crossing - {GLOBAL_NAME} for call in seen[title]]

        with faults.cut_off(west, faults.VANISH, [east, north]) as cut:
            until(lambda: crossing <= streams.wrong(cut.began).keys(), "calls of each kind fail", 60)
            stopped = time.monotonic()
            team.run("".join(commands(PAGE, "Stop")))
            time.sleep(max(0, stopped + HOME_WITHIN - time.monotonic()) + WATCHED_FOR)
        last = {title: round(calls[-1].began - stopped) for title, calls in streams.wrong(cut.began).items()}
        print(f"\nthe last failures, in s after the first command (limit: {HOME_WITHIN}): {listed(last)}")
        time.sleep(WATCHED_FOR)  # west would answer again, but must get no call
        started = time.monotonic()
        team.run("".join(commands(PAGE, "Go back")))
        streams.at_rest(180)
        print(f"\nall calls reached west again after {time.monotonic() - started:.0f} s")
        until(lambda: len(by_ordinary_names(started)) >= 1000, "1,000 calls have ended")
        restarted = proxies - _proxies(east)

    at_home, back = streams.calls(stopped + HOME_WITHIN, started), by_ordinary_names(started)
    print(f"\nduring the stop: {listed(at_home)}\non the way back: {listed(streams.calls(started))}")
    assert not streams.wrong(stopped + HOME_WITHIN, started)
    assert all(at_home[title].answering() == {east.context} for title in crossing)
    assert not [call for calls in streams.wrong(cut.began).values() for call in calls if call.answer]
    assert sum(bool(call.error) for call in back) <= len(back) / 1000
    assert not restarted
