"""A Service's selector also matches workers. When a cluster's web Pods stop, calls leave it by both names."""

import time

import pytest

from tests.real import charts
from tests.real.charts import CHART, LEFT_WITHIN, WEB, WORKER
from tests.real.clusters import at_once
from tests.real.joined.streams import contexts, in_all_ways, listed, streaming
from tests.real.joined.waypoints import applied_in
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
