"""Pods differ in their ports: a selector also matches workers, or a release adds a port."""

import time
from contextlib import contextmanager

import pytest

from tests.real import arrivals, charts, port_release
from tests.real.charts import CHART, LEFT_WITHIN, WEB, WORKER
from tests.real.clusters import at_once
from tests.real.joined.streams import NAMES, Stream, contexts, in_all_ways, listed, streaming
from tests.real.joined.waypoints import applied_in
from tests.real.port_release import RELEASE, old_answers
from tests.real.with_istiod import shop


@pytest.mark.timeout(900)
def test_calls_leave_a_cluster_in_which_only_the_workers_are_ready(team):
    """East has only a worker, so its calls go to the peers by both names."""
    east, west, north = team.clusters
    web = {cluster: charts.web(cluster) for cluster in (west, north)}
    with (
        applied_in(team.clusters, charts.service(shop.WITH_GLOBAL_NAME), charts.worker(east)),
        west.applied(web[west]),
        north.applied(web[north]),
    ):
        at_once(lambda cluster: shop.ready(cluster, WORKER, *[WEB] * (cluster in web)), team.clusters)
        plans = {title: plan for title, plan in in_all_ways(east, [CHART], web).items() if not plan.door}
        with streaming(plans) as streams:
            west.kubectl("delete", "pod", WEB)
            stopped = time.monotonic()
            time.sleep(3 * LEFT_WITHIN)
            late = streams.calls(stopped + LEFT_WITHIN)
            west.apply(web[west])
            streams.at_rest()
    answers = {title: {call.answer for call in calls} for title, calls in late.items()}
    assert answers == dict.fromkeys(plans, contexts(north)), listed(late)


@pytest.mark.timeout(900)
def test_no_call_fails_as_a_peer_begins_to_serve_a_named_port(team):
    arrivals.lose_no_call(team.clusters, shop.WITH_GLOBAL_NAME)


@contextmanager
def _west_drained(team):
    try:
        team.run("peerd multicluster drain west")
        yield
    finally:
        team.run("peerd multicluster drain west --weight 0")


@pytest.mark.timeout(900)
def test_a_release_that_adds_a_port_moves_no_calls_and_a_drain_still_holds(team):
    """Pods of all clusters call both names. A global name stays in a cluster that has Pods.

    West's own ztunnels come home, because east lacks the port and has fewer Pods. On one network, they choose
    by port instead.
    """
    east, west, north = team.clusters
    plans, answering = {}, {}
    for cluster in team.clusters:
        for name, host in NAMES.items():
            title, stays = f"{cluster}, {name}", name == "global name" and cluster is not north
            answering[title] = [cluster] if stays else [east, west]
            plans[title] = Stream(cluster, [host(RELEASE)], old_answers(*answering[title]))
            if cluster is west and not team.is_flat:
                answering[title] = [west]
    outside_west = [title for title, plan in plans.items() if plan.cluster is not west]
    with port_release.installed(team.clusters, shop.WITH_GLOBAL_NAME) as release, streaming(plans) as streams:
        began = time.monotonic()
        faults = release.faults(streams.calls, answering, outside_west, lambda: _west_drained(team))
    seen = streams.calls(began).items()
    lost = {title: lost for title, calls in seen if (lost := streams.unexplained(title, calls.failed()))}
    assert (faults, lost) == ([], {})
