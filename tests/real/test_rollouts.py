"""No call fails while Pods are replaced."""

import time

import pytest

from tests.real import sample
from tests.real.calls import calling
from tests.real.clusters import at_once

WORKLOADS = {
    "application": lambda cluster: [sample.servers(cluster)],
    "gateways": lambda cluster: cluster.gateways(),
    "peerd": lambda cluster: [cluster.peerd()],
    "ztunnel": lambda cluster: [cluster.ztunnel()],
}


@pytest.mark.parametrize("part", WORKLOADS)
def test_no_call_fails_during_a_rollout(mesh, part):
    """The part is replaced in all three clusters at once, so no untouched cluster can hide a fault."""
    east, west, north = mesh

    def roll_out(cluster):
        for workload in WORKLOADS[part](cluster):
            cluster.roll_out(workload)

    with calling(east, sample.SHARED, [west, north]) as caller:
        at_once(roll_out, mesh)
        done = time.monotonic()
        time.sleep(4)

    calls = caller.calls()
    print(f"\n{calls}")
    assert not calls.failed()
    assert all(map(calls.between(done).answered_by, [west, north]))


@pytest.mark.timeout(1800)
def test_twenty_rollouts_of_a_gateway_lose_no_new_connection(mesh):
    """No other cluster serves the name. The caller's ztunnel pools its connections to the gateway."""
    east, west, _ = mesh
    (gateway,) = west.gateways()
    name, namespace = f"deployment/{gateway['metadata']['name']}", gateway["metadata"]["namespace"]

    with calling(east, sample.ONLY_WEST, [west]) as caller:
        for _ in range(20):  # like an operator's pipeline, this does not wait for the old Pods to end
            west.kubectl("rollout", "restart", name, namespace=namespace)
            west.kubectl("rollout", "status", name, "--timeout=5m", namespace=namespace)
        west.settle(gateway)

    calls = caller.calls()
    print(f"\n{calls}")
    assert not calls.failed()
