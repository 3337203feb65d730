"""A Service's selector also matches workers. When a cluster's web Pods stop, calls leave it by both names."""

import time

import pytest

from tests.real.clusters import at_once
from tests.real.joined.streams import contexts, in_all_ways, listed, streaming
from tests.real.joined.waypoints import applied_in
from tests.real.pods import cpu, pod_spec
from tests.real.with_istiod import shop

CHART, WEB, WORKER = "chart", "chart-web", "chart-worker"
FAULT_SECONDS = 10


def _pod(cluster, name, ports):
    declared = [{"name": port, "containerPort": number} for port, number in ports.items()]
    spec = pod_spec("witness", cluster.context, resources=cpu("25m"), ports=declared)
    tree = shop.pod(name, "", {CHART: "yes", "component": name})
    return tree | {"spec": spec | {"terminationGracePeriodSeconds": 0}}


def _service():
    tree = shop.service(CHART, shop.WITH_GLOBAL_NAME)
    tree["spec"]["ports"] = [
        {"name": "http", "port": 80, "targetPort": "web"},
        {"name": "http-metrics", "port": 9090, "targetPort": "metrics"},
    ]
    return tree


@pytest.mark.timeout(900)
def test_calls_leave_a_cluster_in_which_only_the_workers_are_ready(team):
    """East has only a worker, so its calls go to the peers by both names."""
    east, west, north = team.clusters
    web = {cluster: _pod(cluster, WEB, {"web": 8080, "metrics": 9090}) for cluster in (west, north)}
    with (
        applied_in(team.clusters, _service(), _pod(east, WORKER, {"metrics": 9090})),
        west.applied(web[west]),
        north.applied(web[north]),
    ):
        at_once(lambda cluster: shop.ready(cluster, WORKER, *[WEB] * (cluster in web)), team.clusters)
        plans = {title: plan for title, plan in in_all_ways(east, [CHART], web).items() if not plan.door}
        with streaming(plans) as streams:
            west.kubectl("delete", "pod", WEB)
            stopped = time.monotonic()
            time.sleep(3 * FAULT_SECONDS)
            late = streams.calls(stopped + FAULT_SECONDS)
            west.apply(web[west])
            streams.at_rest()
    answers = {title: {call.answer for call in calls} for title, calls in late.items()}
    assert answers == dict.fromkeys(plans, contexts(north)), listed(late)
