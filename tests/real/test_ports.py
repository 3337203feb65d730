"""A Service's selector also matches workers. When a cluster's web Pods stop, calls leave it by both names."""

import time
from contextlib import ExitStack

from tests.real import charts
from tests.real.calls import calling
from tests.real.charts import CHART, LEFT_WITHIN, WEB
from tests.real.clusters import NAMESPACE

TAKEOVER = {"solo.io/service-scope": "global", "solo.io/service-takeover": "true"}


def test_calls_leave_a_cluster_in_which_only_the_workers_are_ready(mesh):
    """East has only a worker, so its calls go to the peers by both names."""
    east, west, north = mesh
    with ExitStack() as stack:
        for cluster in mesh:
            web = [] if cluster is east else [charts.web(cluster)]
            stack.enter_context(cluster.applied(charts.service(TAKEOVER), charts.worker(cluster), *web))
        names = CHART, f"{CHART}.{NAMESPACE}.svc.cluster.local"
        callers = [stack.enter_context(calling(east, name, [west, north])) for name in names]
        west.kubectl("delete", "pod", WEB)
        stopped = time.monotonic()
        time.sleep(3 * LEFT_WITHIN)
        print(*(f"\nfailed: {caller.calls().failed()}" for caller in callers))
        late = [caller.calls(stopped + LEFT_WITHIN) for caller in callers]
    assert [(calls.answering(), len(calls.failed())) for calls in late] == [({north.context}, 0)] * 2, late
