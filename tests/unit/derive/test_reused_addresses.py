"""An address that the network gave to a new owner leads to that owner, and no Pod loses its workload."""

import json

import pytest

from peerd.model.address import NetworkMode, Workload
from peerd.model.changes import ObjectChange
from peerd.model.kube.meta import ObjectKey
from peerd.model.mesh import Settings
from peerd.model.mode import RunMode
from peerd.modes import new_world
from tests.support.builders.kube_objects import service
from tests.support.rigs.clusters import Cluster, put_all
from tests.support.rigs.derived import changes, derive
from tests.support.rigs.worlds import Seen, finish


def pod(name, day, state, *, addresses=("10.2.0.7",), host=False):
    metadata = {"name": name, "namespace": name, "creationTimestamp": f"2026-01-0{day}T00:00:00Z"}
    if state == "terminating":
        metadata["deletionTimestamp"] = "2026-01-09T00:00:00Z"
    status = {
        "phase": "Running",
        "podIPs": [{"ip": each} for each in addresses],
        "conditions": [{"type": "Ready", "status": "True" if state == "ready" else "False"}],
    }
    spec = {"hostNetwork": host}
    return json.dumps(
        {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec, "status": status}
    )


def workloads(seen):
    return {each.name: each for each in seen.addresses.values() if isinstance(each, Workload)}


def served(seen):
    """Return the Pods that ztunnel finds by their address."""
    return sorted(name for name, each in workloads(seen).items() if each.network_mode is NetworkMode.STANDARD)


NODE = """{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n"},
  "status": {"addresses": [{"type": "InternalIP", "address": "10.2.0.7"}]}}"""
CASES = {
    "stuck, and a new ready Pod": ([pod("a", 1, "terminating"), pod("b", 2, "ready")], ["b"]),
    "stuck, and a Pod that starts": ([pod("a", 1, "terminating"), pod("b", 2, "not ready")], ["b"]),
    "stuck, and a Pod of the same age": ([pod("a", 1, "terminating"), pod("b", 1, "not ready")], ["b"]),
    "stuck, and an older Pod that restarted": ([pod("a", 2, "terminating"), pod("b", 1, "ready")], ["b"]),
    "stuck, and a newer Pod that ends too": ([pod("a", 1, "terminating"), pod("b", 2, "terminating")], ["b"]),
    "stuck, and a new node": ([pod("a", 1, "terminating"), NODE, pod("b", 2, "ready", host=True)], []),
    "on a lost node": ([pod("a", 1, "not ready"), pod("b", 2, "not ready")], ["b"]),
    "on a lost node, and still called ready": ([pod("a", 1, "ready"), pod("b", 2, "ready")], ["b"]),
    "three owners": ([pod("a", 1, "terminating"), pod("b", 2, "not ready"), pod("c", 3, "ready")], ["c"]),
    "one of two addresses": (
        [pod("a", 1, "terminating", addresses=("fd00::7", "10.2.0.7")), pod("b", 2, "ready")],
        ["b"],
    ),
    "no evidence": ([pod("a", 1, "ready"), pod("b", 2, "not ready")], ["a", "b"]),
    "a Pod that drains alone": ([pod("a", 1, "terminating")], ["a"]),
    "Pods on the node's network": (
        [NODE, pod("a", 1, "terminating", host=True), pod("b", 2, "ready", host=True)],
        [],
    ),
}


@pytest.mark.parametrize("case", CASES)
def test_who_is_served(case):
    objects, expected = CASES[case]
    seen = derive("\n---\n".join(objects))
    assert served(seen) == expected
    assert len(workloads(seen)) == len([each for each in objects if each != NODE])


@pytest.mark.parametrize("mode", [RunMode.STANDALONE, RunMode.ADDON])
@pytest.mark.parametrize("state", ["ready", "not ready", "terminating"])
def test_a_pod_that_seems_to_have_lost_its_address_stays_in_its_service_unless_it_ends(state, mode):
    """After a reboot, the status of the newer Pod may be the outdated one."""
    older = json.loads(pod("a", 1, state))
    older["metadata"]["labels"] = {"app": "web"}
    objects = put_all(older, json.loads(pod("b", 2, "ready")), service("web", namespace="a"))
    east = Cluster("east", objects, mode=mode)
    assert served(east) == ["b"]
    members = [each.name for each in east.workloads_of("a/web.a.svc.cluster.local")]
    assert members == ([] if state == "terminating" else ["a"])


def test_the_former_owner_leaves_with_the_arrival_of_the_new_one_and_returns_without_it():
    world, seen = new_world(Settings()), Seen()
    steps = [
        (changes(pod("a", 1, "terminating").encode()), ["a"]),
        (changes(pod("b", 2, "ready").encode()), ["b"]),
        ([ObjectChange("Pod", ObjectKey("b", "b"), None)], ["a"]),
    ]
    for batch, expected in steps:
        world.apply(batch)
        seen.take(finish(world))
        assert served(seen) == expected
