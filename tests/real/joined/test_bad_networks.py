"""The way to west fails in part. East calls it directly, and north through its local hop."""

import os
import re
import subprocess
import time
from contextlib import ExitStack, contextmanager
from functools import partial

import pytest
import yaml

from tests.real import faults
from tests.real.clusters import SYSTEM, at_once, conditions, until
from tests.real.empty import helm
from tests.real.joined.distant import EQUAL, ONLY_WEST, calling_west, ways
from tests.real.joined.subsets import istio
from tests.real.joined.waypoints import applied_in
from tests.real.pods import OUTSIDE_MESH, cpu, named, pod_spec
from tests.real.with_istiod.shop import WAYPOINT
from tests.support.rigs.documented import ROOT

LASTING = int(os.environ.get("PEERD_TEST_FAULT_SECONDS") or 300)
UNPLUG = os.environ.get("PEERD_TEST_UNPLUG")
RECONNECTED_WITHIN, LEFT_WITHIN, BACK_WITHIN = 35, 45, 120


@pytest.fixture(scope="module")
def distant(team):
    with calling_west(team) as started:
        yield started


def test_calls_work_again_after_a_firewall_forgets_its_connections(distant):
    distant.send(ways(EQUAL) | ways(ONLY_WEST), rate=16)
    with faults.forgetful_firewall(distant.team.west) as fault:
        time.sleep(RECONNECTED_WITHIN + 25)
        failed = distant.failed_since(fault.began)
    assert failed, "the fault did not work"
    assert not failed.between(fault.complete + RECONNECTED_WITHIN)


def test_the_manuals_pings_end_dead_connections_that_peerd_cannot_see(distant):
    east, name, title = distant.team.east, f"{ONLY_WEST}-waypoint", f"{ONLY_WEST} waypoint grpc"
    page = (ROOT / "docs/platform/bad-networks.md").read_text("utf-8")
    (recipe,) = re.findall(r"```yaml\n(.*?)```", page, re.DOTALL)
    with applied_in(
        distant.team.callers, istio("DestinationRule", name, host=name, **yaml.safe_load(recipe))
    ):
        distant.send({title: ways(ONLY_WEST)[title]})
        with faults.own_connections_forgotten(east, east.pods(east.get("deployment", WAYPOINT))) as fault:
            time.sleep(35)
            failed = distant.failed_since(fault.began)
    assert failed, "the fault did not work"
    assert not failed.between(fault.complete + 23)
    assert not distant.reactions(fault.began)


LOSSES = {
    "20": partial(faults.lossy, share=0.2),
    "35": partial(faults.lossy, share=0.35),
    "half": faults.half_of_the_connections_lost,
}


@pytest.mark.parametrize("loss", LOSSES)
def test_calls_leave_a_lossy_path_once_and_return(distant, loss):
    west = distant.team.west
    distant.send(ways(EQUAL))
    with LOSSES[loss](west, seconds=LASTING + 60) as fault:
        time.sleep(LASTING)
        reasons, reactions = distant.reasons(), distant.reactions(fault.began, distant.team.callers)
    answers = distant.answers_of_west
    until(lambda: all(answers(fault.repaired)), "west answers in each way again", pause=3)
    back = [calls[0].began - fault.repaired for calls in answers(fault.repaired)]
    failed = distant.failed_since(fault.began)
    print(f"\nback after {min(back):.0f} to {max(back):.0f} s", *reactions, sep="\n")
    assert not failed.between(fault.complete + LEFT_WITHIN)
    for calls in distant.calls(fault.complete + LEFT_WITHIN).values():
        assert not calls.between(0, fault.repaired + 55).answered_by(west)
    assert not [line for line in reactions if re.search(":15008.*(recovering|good)", line)], (
        "calls returned meanwhile"
    )
    assert reasons == ["Lossy", "Lossy"]
    assert max(back) <= BACK_WITHIN


def full_cores(team):
    """Run a busy loop on each core of one node in each cluster, with a small CPU request."""
    loops = ["sh", "-c", "for _ in $(seq $(nproc)); do while :; do :; done & done; wait"]
    spec = pod_spec("", command=loops, resources=cpu("100m")) | {"terminationGracePeriodSeconds": 0}
    return applied_in(team.clusters, named("v1", "Pod", "busy", OUTSIDE_MESH) | {"spec": spec})


HARMLESS = {
    "little-loss": lambda team: faults.lossy(team.west, share=0.02, seconds=LASTING + 60),
    "distance": lambda team: faults.far_away(team.west, delay=0.4, loss=0, seconds=LASTING + 60),
    "full-cores": full_cores,
}


@pytest.mark.parametrize("burden", HARMLESS)
def test_a_working_path_keeps_its_calls_and_its_connections(distant, burden):
    distant.send(ways(EQUAL))
    began = time.monotonic()
    with HARMLESS[burden](distant.team):
        time.sleep(LASTING)
        if burden == "full-cores":
            assert distant.team.west.get("pod", "busy")["status"]["phase"] == "Running"
    distant.failed_since(began)
    assert not distant.reactions(began)
    assert distant.reasons() == ["Reached", "Reached"]


def spare_node(cluster):
    nodes = [node for node in cluster.items("node") if node["spec"].get("unschedulable")]
    if not nodes:
        pytest.skip(f"{cluster} needs a second node, which is cordoned")
    return nodes[0]["metadata"]["name"]


def run_replicas(cluster, count):
    values = "--reuse-values", f"--set=eastwest.deployment.replicas={count}"
    helm(cluster, "upgrade", "peering", ROOT / "manifests/charts/peering", f"--namespace={SYSTEM}", *values)
    until(lambda: cluster.gateways()[0]["spec"]["replicas"] == count, "peerd has scaled its gateway")
    cluster.settle(cluster.gateways()[0])


def replica_on(cluster, node):
    return next(pod for pod in cluster.pods(cluster.gateways()[0]) if pod["spec"]["nodeName"] == node)


def add_replica(cluster, node):
    """Run a second replica of the gateway on the spare *node*, and give it some of the open connections."""
    (first,) = cluster.pods(cluster.gateways()[0])
    cluster.kubectl("uncordon", node)
    try:
        run_replicas(cluster, 2)
    finally:
        cluster.kubectl("cordon", node)
    cluster.kubectl("delete", "pod", first["metadata"]["name"], namespace=first["metadata"]["namespace"])
    cluster.settle(cluster.gateways()[0])


@pytest.fixture(scope="class", params=["peer", "here"])
def nodes(request, distant):
    """The nodes that run one of two replicas of a gateway, by cluster."""
    clusters = [distant.team.west] if request.param == "peer" else distant.team.callers
    spare = {cluster: spare_node(cluster) for cluster in clusters}
    distant.send(ways(ONLY_WEST))
    try:
        at_once(lambda cluster: add_replica(cluster, spare[cluster]), clusters)
        yield spare
    finally:
        at_once(lambda cluster: run_replicas(cluster, 1), clusters)


@contextmanager
def unplugged(node):
    try:
        subprocess.run([UNPLUG, node, "down"], check=True)
        yield
    finally:
        subprocess.run([UNPLUG, node, "up"], check=True)


class TestANodeOfTheGateway:
    @pytest.mark.skipif(not UNPLUG, reason="UNPLUG must name a program that takes a node off its network")
    def test_dies(self, distant, nodes):
        def turns(status, cluster):
            def has_turned():
                return conditions(replica_on(cluster, nodes[cluster]))["Ready"]["status"] == status

            until(has_turned, f"the replica's readiness is {status}")
            return time.monotonic()

        distant.send(ways(ONLY_WEST))
        began = time.monotonic()
        with ExitStack() as stack:
            for node in nodes.values():
                stack.enter_context(unplugged(node))
            marked = min(at_once(partial(turns, "False"), nodes))
            time.sleep(RECONNECTED_WITHIN + 20)
            failed = distant.failed_since(began)
        print(f"\nKubernetes marked the replica after {marked - began:.0f} s")
        at_once(partial(turns, "True"), nodes)
        assert failed, "the fault did not work"
        assert not failed.between(marked + RECONNECTED_WITHIN)

    def test_is_drained(self, distant, nodes):
        distant.send(ways(ONLY_WEST), rate=6)  # two cores must also start the next replica
        time.sleep(15)  # until the last reconnect has reached all proxies
        assert all(replica_on(cluster, node) for cluster, node in nodes.items())
        began, flags = time.monotonic(), ("--ignore-daemonsets", "--delete-emptydir-data")
        at_once(lambda cluster: cluster.kubectl("drain", nodes[cluster], *flags), nodes)
        time.sleep(max(10, began + 85 - time.monotonic()))
        distant.failed_since(began)
        assert all(len(calls.failed()) <= len(calls) / 1000 for calls in distant.calls(began).values())
