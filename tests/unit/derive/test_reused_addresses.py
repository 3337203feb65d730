"""An address that the network gave to a new owner is served for that owner alone."""

import json

import pytest

from peerd.derive.world import World
from peerd.model.address import Workload
from peerd.model.changes import ObjectChange
from peerd.model.kube.meta import ObjectKey
from peerd.model.mesh import Settings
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


def served(seen):
    return sorted(each.name for each in seen.parts["addresses"].values() if isinstance(each, Workload))


NODE = """{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n"},
  "status": {"addresses": [{"type": "InternalIP", "address": "10.2.0.7"}]}}"""
CASES = {
    "stuck, and a new ready Pod": ([pod("a", 1, "terminating"), pod("b", 2, "ready")], ["b"]),
    "stuck, and a Pod that starts": ([pod("a", 1, "terminating"), pod("b", 2, "not ready")], ["b"]),
    "stuck, and a Pod of the same age": ([pod("a", 1, "terminating"), pod("b", 1, "not ready")], ["b"]),
    "stuck, and an older Pod that restarted": ([pod("a", 2, "terminating"), pod("b", 1, "ready")], ["b"]),
    "stuck, and a newer Pod that ends too": ([pod("a", 1, "terminating"), pod("b", 2, "terminating")], ["b"]),
    "stuck, and a new node": ([pod("a", 1, "terminating"), NODE, pod("b", 2, "ready", host=True)], ["b"]),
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
        ["a", "b"],
    ),
}


@pytest.mark.parametrize("case", CASES)
def test_who_is_served(case):
    objects, expected = CASES[case]
    assert served(derive("\n---\n".join(objects))) == expected


def test_the_former_owner_leaves_with_the_arrival_of_the_new_one_and_returns_without_it():
    world, seen = World(Settings()), Seen()
    steps = [
        (changes(pod("a", 1, "terminating").encode()), ["a"]),
        (changes(pod("b", 2, "ready").encode()), ["b"]),
        ([ObjectChange("Pod", ObjectKey("b", "b"), None)], ["a"]),
    ]
    for batch, expected in steps:
        world.apply(batch)
        seen.take(finish(world))
        assert served(seen) == expected
