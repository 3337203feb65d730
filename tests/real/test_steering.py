"""The annotations failover, weights and min-ready steer the calls of real ztunnels."""

import json
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.real import faults, sample
from tests.real.calls import calling
from tests.real.clusters import NAMESPACE, Cluster, at_once, conditions, until
from tests.real.pods import named, pod_spec

STEERED = "steered"
WIDE = "steered-wide"
"""A second Service. It selects the Pods of the first, and one more in east."""
CLIENT = "steered-client"
_OURS = {"scenario": "steering"}


class Steered(NamedTuple):
    """East has two Pods of the Service, and calls it. West and north have one each."""

    east: Cluster
    west: Cluster
    north: Cluster

    def annotate(self, service=STEERED, *, weights=None, failover=(), min_ready=None):
        """Set the three annotations in east."""
        values = {
            "weights": ",".join(f"{each.id}={weight}" for each, weight in (weights or {}).items()),
            "failover": ",".join(each.id for each in failover),
            "min-ready": str(min_ready or ""),
        }
        words = (f"peering.peerd.io/{name}={value}" for name, value in values.items())
        self.east.kubectl("annotate", "--overwrite", "service", service, *words)

    def count(self, number, host=None, caller=None):
        """Make *number* calls, and return how many per cent each answer has. An error is an answer too."""
        command = ("python3", "/programs/count.py", host or sample.host(STEERED), str(number))
        answers = json.loads((caller or self.east).kubectl("exec", CLIENT, "--", *command))
        return {answer: 100 * times / number for answer, times in answers.items()}

    def settle(self, expected, host=None, seconds=60):
        """Wait until calls have about the *expected* shares. Return all answers that were seen meanwhile."""
        seen = []

        def has_settled():
            seen.append(self.count(150 if len(expected) > 1 else 20, host))
            return _is_near(seen[-1], expected, 10)

        try:
            until(has_settled, f"calls go to {expected}", seconds, pause=0.5)
        finally:
            print(f"expected {expected}, saw {_rounded(seen[-1]) if seen else 'nothing'}")
        return {answer for shares in seen for answer in shares}


def _is_near(shares, expected, points):
    wanted = {cluster.context: share for cluster, share in expected.items()}
    return shares.keys() == wanted.keys() and all(
        abs(shares[each] - wanted[each]) <= points for each in wanted
    )


def _rounded(shares):
    return {answer: round(share, 1) for answer, share in sorted(shares.items())}


def _pod(cluster, name, labels):
    spec = pod_spec("server", cluster.context, ports=[{"name": "web", "containerPort": 8080}], resources={})
    return named("v1", "Pod", name, _OURS | labels) | {"spec": spec | {"terminationGracePeriodSeconds": 1}}


def _service(name, label):
    spec = {"selector": {label: "yes"}, "ports": [{"name": "http", "port": 80, "targetPort": "web"}]}
    return named("v1", "Service", name, _OURS | {"solo.io/service-scope": "global"}) | {"spec": spec}


def _serve(cluster, *pods, ready):
    """Put Pods into the Service, or take them out. So a cluster fails for this Service alone."""
    cluster.kubectl("label", "--overwrite", "pod", *pods, f"{STEERED}={'yes' if ready else 'no'}")


@pytest.fixture(scope="module")
def installed(mesh):
    def install(cluster):
        both = {STEERED: "yes", WIDE: "yes"}
        pods = {"first": both}
        if cluster is mesh.east:
            pods |= {"second": both, "third": {WIDE: "yes"}}
        if cluster is not mesh.north:
            pods[CLIENT] = {}
        services = (_service(name, name) for name in (STEERED, WIDE))
        cluster.apply(*services, *(_pod(cluster, name, labels) for name, labels in pods.items()))
        cluster.kubectl("wait", "pod", *pods, "--for=condition=Ready", "--timeout=3m")

    try:
        at_once(install, mesh)
        yield Steered(*mesh)
    finally:
        at_once(
            lambda cluster: cluster.kubectl("delete", "pod,service", "--selector=scenario=steering"), mesh
        )


@pytest.fixture
def steered(installed):
    print()
    yield installed
    _serve(installed.east, "second", ready=True)
    at_once(lambda cluster: _serve(cluster, "first", ready=True), installed)


def test_weights_give_their_shares_and_services_with_overlapping_pods_keep_their_own(steered):
    east, west, north = steered
    shares = {STEERED: {east: 90, west: 10}, WIDE: {east: 25, north: 75}}
    for service, weights in shares.items():
        steered.annotate(service, weights=weights)
    for service, weights in shares.items():
        steered.settle(weights, sample.host(service))
    for service, number, points in ((STEERED, 2000, 3), (WIDE, 600, 7)):
        seen = steered.count(number, sample.host(service))
        print(f"{number} connections to {service}: {_rounded(seen)}")
        assert _is_near(seen, shares[service], points)
    routed = conditions(east.get("service", STEERED))["peering.peerd.io/Routed"]["message"]
    print(routed)
    assert "10 %" in routed


def test_a_service_moves_from_east_to_west_in_four_steps_without_a_failed_call(steered):
    east, west, _ = steered
    steered.annotate(weights={east: 100, west: 0})
    with calling(east, STEERED, [east]) as caller:
        for moved in (25, 50, 75, 100):
            weights = {east: 100 - moved, west: moved}
            steered.annotate(weights=weights)
            answers = steered.settle({cluster: weight for cluster, weight in weights.items() if weight})
            assert answers <= {east.context, west.context}
    print(caller.calls())
    assert not caller.calls().failed()
    # East's Pods have no weight now, but their named port is still found: by its own callers, and for peers.
    assert steered.count(50, f"{STEERED}.{NAMESPACE}.svc.cluster.local") == {east.context: 100}
    words = (f"peering.peerd.io/weights={east.id}=1",)
    west.kubectl("annotate", "service", STEERED, *words)
    try:
        until(lambda: steered.count(20, caller=west) == {east.context: 100}, "west calls east", 60)
    finally:
        west.kubectl("annotate", "service", STEERED, "peering.peerd.io/weights-")


def test_calls_follow_the_order_as_clusters_lose_their_pods_or_are_cut_off_and_return(steered):
    east, west, north = steered
    steered.annotate(failover=[north, west])
    steered.settle({east: 100})
    _serve(east, "first", "second", ready=False)
    steered.settle({north: 100})
    with faults.cut_off(north, faults.REFUSE, [east, west]):
        steered.settle({west: 100})
    steered.settle({north: 100}, seconds=90)
    for cluster, ready, expected in ((north, False, west), (north, True, north), (east, True, east)):
        _serve(cluster, "first", ready=ready)
        steered.settle({expected: 100})


def test_spill_over_begins_and_ends(steered):
    east, west, north = steered
    steered.annotate(failover=[west, north], min_ready=2)
    steered.settle({east: 100})
    _serve(east, "second", ready=False)
    # Each cluster has one of two Pods, so it keeps half of what it is offered: 4, 2 and 1 of 7 calls.
    steered.settle({east: 57, west: 29, north: 14})
    _serve(east, "second", ready=True)
    steered.settle({east: 100})


def test_a_partial_drain_takes_its_percentage_and_calls_still_prefer_our_network(steered):
    east, west, north = steered
    steered.annotate()
    drain = Path(sys.executable).with_name("peerd"), "multicluster", "drain", north.context
    try:
        subprocess.run([*drain, "--weight=50"], check=True, timeout=120)
        steered.settle({east: 100})
        _serve(east, "first", "second", ready=False)
        steered.settle({west: 75, north: 25})
        assert _is_near(steered.count(1000), {west: 75, north: 25}, 5)
    finally:
        subprocess.run([*drain, "--weight=0"], check=True, timeout=120)
    steered.settle({west: 50, north: 50})
