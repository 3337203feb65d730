"""Calls leave a cluster whose gateway answers while its Pods do not. Lesser faults move no call."""

import statistics
import subprocess
import sys
import time
from contextlib import ExitStack, contextmanager
from itertools import pairwise
from pathlib import Path

import pytest

from tests.real import faults, sample
from tests.real.calls import calling
from tests.real.clusters import NAMESPACE, conditions, until
from tests.real.pods import named, pod_spec

LEFT_WITHIN = 10
PLACE = "behind its gateway"


@pytest.fixture(scope="module")
def asker(mesh):
    """A Pod whose calls `peerd explain` follows."""
    with mesh.east.applied(named("v1", "Pod", "asker") | {"spec": pod_spec("server", "asker")}):
        mesh.east.kubectl("wait", "--for=condition=Ready", "pod/asker", "--timeout=3m")
        yield f"{NAMESPACE}/asker"


@pytest.fixture(autouse=True)
def _through_gateways(mesh):
    if "Pod to Pod" in _link(mesh)["message"]:
        pytest.skip("these faults are behind gateways; `make test-ztunnel` cuts a flat network")


@contextmanager
def pods_gone_unannounced(cluster):
    """New Pods cannot join the mesh without peerd, so it returns first."""
    with ExitStack() as pods, faults.peerd_stopped(cluster):
        pods.enter_context(faults.stopped(cluster, sample.servers(cluster)))
        yield


FAULTS = {
    "ztunnels-gone": lambda cluster: faults.stopped(cluster, cluster.ztunnel()),
    "pods-closed": faults.gateway_shut_out,
    "pods-gone": pods_gone_unannounced,
}


@pytest.mark.parametrize("fault", FAULTS)
def test_calls_leave_west_and_the_tools_name_the_place(mesh, asker, fault):
    """A Pod serves for a while after it is told to stop. So the fault begins at west's last answer."""
    east, west, north = mesh
    with calling(east, sample.SHARED, [west, north]) as caller:
        with FAULTS[fault](west):
            time.sleep(2 * LEFT_WITHIN)
            said = {
                "Service": conditions(east.get("service", sample.SHARED))["peering.peerd.io/Routed"][
                    "message"
                ],
                "check": _peerd("multicluster", "check", "--contexts", east.context),
                "explain": _peerd(
                    "explain", "--from", asker, sample.host(sample.SHARED), "--contexts", east.context
                ),
            }
            link, repaired = _link(mesh), time.monotonic()
        until(lambda: caller.calls().between(repaired).answered_by(west), "west gets calls again", 90)

    calls = caller.calls()
    seconds = calls.failed()[-1].began - calls.between(0, repaired).answered_by(west)[-1].began
    print(f"\n{calls}\nthe last failed call began {seconds:.2f} s after the fault (limit: {LEFT_WITHIN} s)")
    print(f"link: {link['reason']}: {link['message']}")
    for tool, text in said.items():
        lines = [line.strip() for line in text.splitlines() if PLACE in line and west.id in line]
        assert lines, text
        print(f"{tool}: {lines}")
    assert seconds <= LEFT_WITHIN


def test_a_pod_that_vanishes_costs_no_call(mesh):
    """So it is when a node is lost: the Pod stays ready, and its packets get no answer."""
    east, west, north = mesh
    with (
        calling(east, sample.SHARED, [west, north]) as caller,
        faults.vanished(north, north.pods(sample.servers(north))[:1]) as fault,
    ):
        time.sleep(40)

    calls = caller.calls().between(fault.complete)
    print(f"\n{calls}")
    assert not calls.failed()
    assert _longest_pause(calls, north) < LEFT_WITHIN


@pytest.mark.timeout(1000)
def test_delay_and_loss_drop_no_cluster(mesh):
    """A cluster that is dropped gets no calls for at least 15 s."""
    east, west, north = mesh
    with (
        calling(east, sample.SHARED, [west, north]) as caller,
        faults.far_away(west, delay=0.2, loss=0.01, seconds=700) as fault,
    ):
        time.sleep(600)

    calls = caller.calls().between(fault.complete, fault.repaired)
    took = statistics.median(call.seconds for call in calls.answered_by(west))
    pause = max(_longest_pause(calls, each) for each in (west, north))
    print(f"\n{calls}\na call to west took {took:.2f} s; a cluster had no call for at most {pause:.1f} s")
    assert took > 0.2, "the fault did not work"
    assert pause < LEFT_WITHIN


def _longest_pause(calls, cluster):
    times = [call.began for call in (calls[0], *calls.answered_by(cluster), calls[-1])]
    return max(later - earlier for earlier, later in pairwise(times))


def _link(mesh):
    return conditions(mesh.east.link_to(mesh.west))["gloo.solo.io/PeerDataPlaneProgrammed"]


def _peerd(*words):
    command = [str(Path(sys.prefix, "bin/peerd")), *words]
    done = subprocess.run(command, capture_output=True, text=True, timeout=150, check=False)
    return done.stdout + done.stderr
