"""Among 500 Services, probes find a broken one, and drop no peer for peerd's own slowness."""

import re
import time
from contextlib import ExitStack

import pytest

from peerd.probes.services import NEW_SECONDS
from tests.real import faults
from tests.real.clusters import SYSTEM
from tests.real.joined.many import AT_THE_DOOR, SERVICES, failed_probes
from tests.real.joined.streams import DOOR, Stream, contexts, listed, streaming
from tests.real.joined.team import SERVERS
from tests.real.joined.waypoints import waypoints
from tests.real.with_istiod import shop
from tests.real.with_istiod.shop import BEHIND_WAYPOINT, EVERYWHERE, WAYPOINT, ordinary

pytestmark = pytest.mark.timeout(1800)
PLAIN, GUARDED = "fragile", "fragile-guarded"
LEFT_WITHIN = 15


def _calls(team, services, rate, door=""):
    answers = contexts(team.west, team.north)
    return Stream(team.east, list(map(ordinary, services)), answers, door=door, rate=rate)


@pytest.fixture
def fragile(many):
    """Two more Services. Yields west's Pod of the first, and west's waypoint of the second."""
    east, west, north = many.clusters
    names = PLAIN, GUARDED
    with (
        waypoints([west]),
        west.applied(
            shop.pod(PLAIN, west.context, {PLAIN: "yes"}),
            shop.service(PLAIN, EVERYWHERE),
            shop.service(GUARDED, EVERYWHERE | BEHIND_WAYPOINT, SERVERS),
        ),
        north.applied(*(shop.service(name, EVERYWHERE, SERVERS) for name in names)),
        east.applied(
            *(shop.service(name, EVERYWHERE) for name in names), shop.ingress(ordinary(PLAIN), name=PLAIN)
        ),
    ):
        shop.ready(west, PLAIN)
        time.sleep(NEW_SECONDS)
        yield [west.get("pod", PLAIN), *west.pods(west.get("deployment", WAYPOINT))]


def test_calls_leave_a_service_that_breaks_while_its_pods_stay_ready(many, fragile):
    """Behind a waypoint, only a fault of the waypoint itself can be seen (docs/reference/probes.md)."""
    broken = {
        "from a Pod": _calls(many, [PLAIN], 5),
        "from the ingress": _calls(many, [PLAIN], 5, DOOR),
        "to a waypoint": _calls(many, [GUARDED], 5),
    }
    with streaming(broken | {"others": _calls(many, SERVICES, 5)}) as streams:
        with faults.vanished(many.west, fragile) as fault:
            time.sleep(LEFT_WITHIN + 10)
        streams.at_rest(60)
        print(f"\nwest had its calls back after {time.monotonic() - fault.repaired:.0f} s")
    seen = streams.calls(fault.began)
    last = {
        title: round(calls.failed()[-1].began - fault.began, 1)
        for title, calls in seen.items()
        if calls.failed()
    }
    print(f"{listed(seen)}\nthe last failed calls began after (limit: {LEFT_WITHIN} s): {listed(last)}")
    assert last.keys() == broken.keys()
    assert max(last.values()) <= LEFT_WITHIN
    assert seen["others"].between(fault.began + LEFT_WITHIN, fault.repaired).answered_by(many.west)


def test_a_starved_peerd_drops_no_peer_and_is_dropped_by_none(many):
    """The clusters stop at different times, so that each also sees the stops of the others."""
    plans = {"from a Pod": _calls(many, SERVICES, 15), "from the ingress": _calls(many, AT_THE_DOOR, 5, DOOR)}
    with streaming(plans) as streams, ExitStack() as stack:
        began = time.monotonic()
        with streams.step("a tenth of a core, and stops of 6 s"):
            plan = [
                (cluster, pod, {"cores": 0.1, "stop": 6, "first": 5 + 15 * number})
                for number, cluster in enumerate(many.clusters)
                for pod in cluster.pods(cluster.peerd())
            ]
            stack.enter_context(faults.starved(plan))
            time.sleep(600)
        for cluster in many.clusters:
            assert not failed_probes(cluster, began)
            since = f"--since={time.monotonic() - began:.0f}s"
            log = cluster.kubectl("logs", "deployment/peerd", since, namespace=SYSTEM)
            assert not re.findall(r".*(?:peer_gone|peer_connected|gateway_not_read).*", log)
