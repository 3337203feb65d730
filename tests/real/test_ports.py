"""Pods differ in their ports: a selector also matches workers, or a release adds a port."""

import subprocess
import sys
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tests.real import arrivals, charts, port_release
from tests.real.calls import calling
from tests.real.charts import CHART, LEFT_WITHIN, WEB
from tests.real.clusters import NAMESPACE, at_once
from tests.real.port_release import RELEASE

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


def test_no_call_fails_as_a_peer_begins_to_serve_a_named_port(mesh):
    arrivals.lose_no_call(mesh, TAKEOVER)


@contextmanager
def _drained(cluster):
    command = [Path(sys.executable).with_name("peerd"), "multicluster", "drain", cluster.context]
    try:
        subprocess.run(command, check=True, timeout=120)
        yield
    finally:
        subprocess.run([*command, "--weight=0"], check=True, timeout=120)


def test_a_release_that_adds_a_port_moves_no_calls_and_a_drain_still_holds(mesh):
    """By both names, east's calls stay with its Pods, and those of north go to east and west."""
    east, west, north = mesh
    names = RELEASE, f"{RELEASE}.{NAMESPACE}.svc.cluster.local"
    answering = {(east, name): [east] for name in names} | {(north, name): [east, west] for name in names}
    with port_release.installed(mesh, TAKEOVER) as release, ExitStack() as stack:
        started = at_once(lambda way: stack.enter_context(calling(*way, answering[way])), answering)
        callers = dict(zip(answering, started, strict=True))

        def calls(start):
            return {way: caller.calls(start) for way, caller in callers.items()}

        faults = release.faults(calls, answering, answering, lambda: _drained(west))
    assert (faults, {way: lost for way, caller in callers.items() if (lost := caller.lost())}) == ([], {})
