"""With 500 Services, peerd's own reactions to a fault must not make further calls fail."""

import os
import time
from collections import Counter
from contextlib import nullcontext

import pytest

from peerd.publish.service_debounce import LASTING_SECONDS
from tests.real import faults
from tests.real.clusters import at_once
from tests.real.joined import many as services
from tests.real.joined.many import SERVICES
from tests.real.joined.streams import Stream, contexts, streaming
from tests.real.joined.waypoints import waypoints
from tests.real.with_istiod.shop import BEHIND_WAYPOINT, EVERYWHERE, WAYPOINT, ordinary

_HAS_WAYPOINTS = bool(os.environ.get("PEERD_TEST_WAYPOINTS"))
_SLOW_SECONDS, _RECOVERY_SECONDS = 30, 20


@pytest.fixture(scope="module")
def crowded(team):
    """The team with the README's settings and 500 Services. North stands by for half of them."""
    team.configure("asked", default_cpu=True)
    try:
        with services.own_accounts(team), waypoints(team.clusters) if _HAS_WAYPOINTS else nullcontext():
            labels = EVERYWHERE | BEHIND_WAYPOINT if _HAS_WAYPOINTS else EVERYWHERE
            services.create(team, labels, standbys=SERVICES[1::2])
            services.until_all_answer(team.east, list(map(ordinary, SERVICES)))
            at_once(services.until_at_rest, team.clusters)
            yield team
    finally:
        services.delete(team)
        team.configure()


def _calling_all(team, rate):
    plan = Stream(team.east, list(map(ordinary, SERVICES)), contexts(team.west, team.north), rate=rate)
    return streaming({"all": plan})


def _print_failures(calls, fault):
    print(f"\nfailed calls, by second: {Counter(int(call.began - fault.began) for call in calls.failed())}")


def test_a_short_cut_causes_few_writes_and_no_race(crowded):
    east, west, north = clusters = crowded.clusters
    with _calling_all(crowded, rate=20) as streams:
        before = at_once(services.requests_to_write, clusters)
        with faults.cut_off(west, faults.VANISH, [east, north]) as fault:
            time.sleep(30)
        time.sleep(LASTING_SECONDS + 30)  # a status that only waits would be written by now
        calls = streams.calls(fault.began)["all"]
    after = at_once(services.requests_to_write, clusters)
    written = [new - old for new, old in zip(after, before, strict=True)]
    refused = [line for cluster in clusters for line in services.unexpected_sans(cluster, fault.began)]
    late = calls.between(fault.began + 15)
    _print_failures(calls, fault)
    print(f"writes: {written}\nunexpected SANs: {len(refused)}\nfrom 15 s after the cut: {late}")
    assert not calls.between(fault.complete + 1, fault.began + 20).answered_by(west), "the cut did not work"
    assert late.answered_by(west)
    assert 0 < max(count.total() for count in written) <= 50
    assert not refused
    assert len(late.failed()) <= len(late) / 200


def _proxies(cluster):
    """Yield the gateways and waypoints of a cluster, each with the share of a core that makes it slow."""
    workloads = [(gateway, 0.02) for gateway in cluster.gateways()]
    workloads += [(cluster.get("deployment", WAYPOINT), 0.01)] if _HAS_WAYPOINTS else []
    for workload, cores in workloads:
        yield from ((cluster, pod, {"cores": cores}) for pod in cluster.pods(workload))


def test_calls_work_again_soon_after_both_peers_were_slow(crowded):
    """A repeated reconnect would come a minute after the first, so the calls go on for longer than that."""
    plan = [*_proxies(crowded.west), *_proxies(crowded.north)]
    with _calling_all(crowded, rate=10) as streams:
        with faults.starved(plan) as fault:
            time.sleep(_SLOW_SECONDS)
        time.sleep(90)
        calls = streams.calls(fault.began)["all"]
    late = calls.between(fault.repaired + _RECOVERY_SECONDS)
    _print_failures(calls, fault)
    print(
        f"the slowness ended after {fault.repaired - fault.began:.0f} s; {_RECOVERY_SECONDS} s later: {late}"
    )
    assert calls.between(fault.complete, fault.repaired).failed(), "the peers were not slow"
    assert late.answering() == contexts(crowded.west, crowded.north)
    assert not late.failed()
