"""A short, fixed game day for the alerts. The random one has no outage that lasts as long as their delays."""

import time

import pytest

from tests.real import faults, sample
from tests.real.clusters import at_once, until
from tests.real.joined.game_day.alerts import due_after, is_about, outages, raised, unnoticed
from tests.real.joined.game_day.prometheus import INTERVAL, watching
from tests.real.joined.streams import Stream, contexts, listed, streaming
from tests.real.joined.team import REMOTE
from tests.real.joined.waypoints import applied_in
from tests.real.with_istiod import shop

ROLLED, UNREADY, GONE = "alert-rolled", "alert-unready", "alert-gone"
EXPECTED = {REMOTE: "PeerdCallsFail", UNREADY: "PeerdServiceDown", GONE: "PeerdServiceHasNoPods"}


def _pod(cluster, name):
    """It turns unready while it answers with errors."""
    tree = shop.pod(name, cluster.context, {name: "yes"})
    probe = {"httpGet": {"port": 8080}, "periodSeconds": 2, "timeoutSeconds": 5, "failureThreshold": 2}
    tree["spec"]["containers"][0]["readinessProbe"] = probe
    return tree


@pytest.fixture
def plans(team):
    """East calls. `ROLLED` has Pods in east and west, `REMOTE` in west, and the others in north."""
    east, west, north = team.clusters
    services = [shop.service(name, shop.EVERYWHERE) for name in (UNREADY, GONE)]
    answering = {ROLLED: (east, west), REMOTE: (west,), UNREADY: (north,), GONE: (north,)}
    at_once(lambda cluster: sample.install(cluster, 1, []), (east, west))
    with (
        north.applied(_pod(north, UNREADY), _pod(north, GONE)),
        applied_in(team.clusters, shop.service(ROLLED, shop.EVERYWHERE, {"app": "server"}), *services),
    ):
        yield {
            name: Stream(east, [shop.ordinary(name)], contexts(*to), rate=2) for name, to in answering.items()
        }
    at_once(lambda cluster: sample.install(cluster, 0, []), (east, west))


def _roll_and_scale(cluster):
    cluster.roll_out(sample.servers(cluster))
    for replicas in (2, 3, 2, 1):
        sample.install(cluster, replicas, [])


@pytest.mark.timeout(1200)
def test_a_game_day_of_alerts(team, plans, tmp_path):
    east, west, north = team.clusters
    with streaming(plans) as streams, watching(team.clusters, tmp_path) as prometheus:

        def has_failed_long_enough():
            seen = streams.calls(quiet_until)
            return all(outages(seen[name], due_after(alert)) for name, alert in EXPECTED.items())

        def have_ended():
            ours = raised(prometheus.alerts(), quiet_until, time.monotonic())
            last = (alert.last_seen for alert in ours if alert.labels["alertname"] in EXPECTED.values())
            return max(last, default=0) < time.monotonic() - 2 * INTERVAL

        began = time.monotonic()
        at_once(_roll_and_scale, (east, west))
        time.sleep(2 * INTERVAL)
        quiet_until = time.monotonic()

        north.kubectl("delete", "pod", GONE)
        shop.tell(north, UNREADY, "/fail")
        with faults.cut_off(west, faults.REFUSE, [east, north]):
            until(has_failed_long_enough, "the calls of three Services keep failing", 240, pause=3)
        north.apply(_pod(north, GONE))
        shop.tell(north, UNREADY, "/recover")
        alerts, calls = prometheus.alerts(), streams.calls(quiet_until)
        for alert in alerts:
            fired = alert.fired and round(alert.fired - quiet_until)
            print(
                f"\n{alert.labels}: pending at {alert.began - quiet_until:.0f} s, firing at {fired}", end=""
            )
        print(listed(calls))
        streams.at_rest(180)
        until(have_ended, "the alerts end", 120, pause=5)

    # Most delays are longer than this test, so a pending alert counts.
    assert not raised(alerts, began, quiet_until), "rollouts and scaling raise no alert"
    for name, expected in EXPECTED.items():
        assert not unnoticed(plans[name], calls[name], alerts, [expected]), f"{expected} fires in time"
    for name in (ROLLED, UNREADY, GONE):
        of_host = (one for one in alerts if one.fired and "host" in one.labels and is_about(one, plans[name]))
        assert {alert.labels["alertname"] for alert in of_host} <= {EXPECTED.get(name)}
