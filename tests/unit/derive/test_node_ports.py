"""A gateway with a NodePort is announced only at nodes that can carry a connection."""

import json

import pytest

from peerd.model.mesh import Settings
from peerd.modes import new_world
from tests.support.rigs.derived import changes, derive
from tests.support.rigs.worlds import finish

OWN = {"gateway.networking.k8s.io/gateway-name": "edge"}
READY, LOST = {"Ready": "True"}, {"Ready": "Unknown"}


def tree(kind, name, spec=None, status=None, **metadata):
    version = "gateway.networking.k8s.io/v1" if kind == "Gateway" else "v1"
    place = {} if kind == "Node" else {"namespace": "istio-system"}
    parts = {"spec": spec or {}, "status": status or {}}
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, **place, **metadata}, **parts}


def listed(conditions):
    return [{"type": name, "status": status} for name, status in conditions.items()]


def node(number, conditions=READY, taint="", **metadata):
    addresses = [{"type": "InternalIP", "address": f"10.9.0.{number}"}]
    spec = {"taints": [{"key": taint, "effect": "NoSchedule"}]} if taint else {}
    return tree(
        "Node", f"n{number}", spec, {"addresses": addresses, "conditions": listed(conditions)}, **metadata
    )


def pod(number, conditions=READY, labels=OWN, **metadata):
    status = {"phase": "Running", "podIP": f"10.2.0.{number}", "conditions": listed(conditions)}
    return tree("Pod", f"edge-{number}", {"nodeName": f"n{number}"}, status, labels=labels, **metadata)


def text(*objects):
    return "\n---\n".join(map(json.dumps, objects))


def gateway(policy):
    listeners = [{"name": "mesh", "port": 15008, "protocol": "HBONE"}]
    notes = {"peering.solo.io/data-plane-service-type": "nodeport"}
    service = {"type": "NodePort", "selector": OWN, "ports": [{"port": 15008, "nodePort": 31008}]}
    return (
        tree(
            "Gateway",
            "edge",
            {"gatewayClassName": "istio-eastwest", "listeners": listeners},
            annotations=notes,
        ),
        tree("Service", "edge", {**service, "externalTrafficPolicy": policy}, labels=OWN),
    )


def nodes_of(info):
    return [int(each.value.rpartition(".")[2]) for each in info.addresses]


GOING = {"deletionTimestamp": "2026-01-01T00:00:00Z"}
REMOVED, UNNEEDED = "ToBeDeletedByClusterAutoscaler", "DeletionCandidateOfClusterAutoscaler"
EXCLUDED = {"node.kubernetes.io/exclude-from-external-load-balancers": ""}
FARGATE, VIRTUAL = {"eks.amazonaws.com/compute-type": "fargate"}, "virtual-kubelet.io/provider"
SPOT = "aws-node-termination-handler/spot-itn"
THREE = (node(1), node(2), node(3))
CASES = {
    "a node that stopped reporting": ("Cluster", [node(1), node(2), node(3, LOST)], [1, 2]),
    "a node that is not ready": ("Cluster", [node(1), node(2, {"Ready": "False"})], [1]),
    "a node without a network": ("Cluster", [node(1), node(2, READY | {"NetworkUnavailable": "True"})], [1]),
    "a node that is being deleted": ("Cluster", [node(1), node(2, **GOING)], [1]),
    "a node that the autoscaler removes": ("Cluster", [node(1), node(2, taint=REMOVED)], [1]),
    "a node that Karpenter removes": ("Cluster", [node(1), node(2, taint="karpenter.sh/disrupted")], [1]),
    "a spot node that AWS takes back": ("Cluster", [node(1), node(2, taint=SPOT)], [1]),
    "a spot node that Azure takes back": (
        "Cluster",
        [node(1), node(2, {"PreemptionScheduled": "True"})],
        [1],
    ),
    "a node that Azure drains": (
        "Cluster",
        [node(1), node(2, taint="cloudprovider.azure.microsoft.com/draining")],
        [1],
    ),
    "a cordoned node": ("Cluster", [node(1), node(2) | {"spec": {"unschedulable": True}}], [1]),
    "a cordoned node that is the last to stay": (
        "Cluster",
        [node(1, taint="karpenter.sh/disrupted"), node(2) | {"spec": {"unschedulable": True}}],
        [2],
    ),
    "a spot node that stays": ("Cluster", [node(1), node(2, {"PreemptionScheduled": "False"})], [1, 2]),
    "a node of Fargate": ("Cluster", [node(1), node(2, labels=FARGATE)], [1]),
    "a virtual kubelet, though no other is ready": ("Cluster", [node(1, LOST), node(2, taint=VIRTUAL)], [1]),
    "a node that may be removed later": ("Cluster", [node(1), node(2, taint=UNNEEDED)], [1, 2]),
    "a node that load balancers avoid": ("Cluster", [node(1), node(2, labels=EXCLUDED)], [1]),
    "only such a node stays": ("Cluster", [node(1, taint=REMOVED), node(2, labels=EXCLUDED)], [2]),
    "the only ready node is being removed": ("Cluster", [node(1, LOST), node(2, taint=REMOVED)], [2]),
    "a node without conditions": ("Cluster", [node(1), node(2, {})], [1, 2]),
    "no ready node": ("Cluster", [node(1, LOST), node(2, LOST)], [1, 2]),
    "any node forwards": ("Cluster", [*THREE, pod(1)], [1, 2, 3]),
    "only nodes with a Pod": ("Local", [*THREE, pod(1), pod(3)], [1, 3]),
    "a Pod that is not ready": ("Local", [*THREE, pod(1), pod(2, {"Ready": "False"})], [1]),
    "a Pod that is being deleted": ("Local", [*THREE, pod(1), pod(2, **GOING)], [1]),
    "a Pod of something else": ("Local", [*THREE, pod(1), pod(2, labels={"app": "ztunnel"})], [1]),
    "a Pod of another namespace": ("Local", [*THREE, pod(1), pod(2, namespace="shop")], [1]),
    "a ready Pod on a lost node": ("Local", [node(1), node(2, LOST), pod(1), pod(2)], [1]),
    "the only Pod on a lost node": ("Local", [node(1), node(2, LOST), pod(2)], [2]),
    "no ready Pod": ("Local", [*THREE, pod(2, LOST)], [2]),
    "no Pod": ("Local", [node(1), node(2), node(3, LOST)], [1, 2]),
}


@pytest.mark.parametrize("case", CASES)
def test_the_announced_nodes(case):
    policy, objects, expected = CASES[case]
    assert nodes_of(derive(text(*gateway(policy), *objects)).info) == expected


def test_the_announcement_follows_nodes_and_pods():
    world = new_world(Settings())
    steps = [
        ((*gateway("Local"), *THREE, pod(1)), [1]),
        ((pod(2),), [1, 2]),
        ((node(1, LOST),), [2]),
        ((node(1),), [1, 2]),
        (gateway("Cluster"), [1, 2, 3]),
    ]
    for objects, expected in steps:
        world.apply(changes(text(*objects).encode()))
        assert nodes_of(finish(world).info) == expected


def test_a_node_with_two_addresses_announces_its_internal_one_apart():
    """An older peer reads only the external ones."""
    both = node(2)
    both["status"]["addresses"].append({"type": "ExternalIP", "address": "203.0.113.2"})
    info = derive(text(*gateway("Cluster"), node(1), both)).info
    assert [each.value for each in info.addresses] == ["10.9.0.1", "203.0.113.2"]
    assert [(each.value, each.port) for each in info.internal_addresses] == [("10.9.0.2", 31008)]


V4, V6, PUBLIC_V4, PUBLIC_V6 = "10.9.0.1", "fd00::1", "203.0.113.1", "2001:db8::1"


@pytest.mark.parametrize(
    ("families", "listed_addresses", "announced"),
    [
        (["IPv4"], [V6, V4], [V4]),
        (["IPv6"], [V4, V6], [V6]),
        (["IPv4"], [PUBLIC_V6, V6, V4], [V4]),
        (["IPv4"], [PUBLIC_V6, PUBLIC_V4, V6, V4], [PUBLIC_V4, V4]),
        (["IPv4", "IPv6"], [V6, V4], [V6, V4]),
        (["IPv6", "IPv4"], [V4, V6], [V4, V6]),
        (["IPv4"], [V6], []),
    ],
)
def test_a_node_is_announced_only_in_the_families_of_the_gateways_service(
    families, listed_addresses, announced
):
    *others, service = gateway("Cluster")
    service["spec"]["ipFamilies"] = families
    dual = node(1)
    dual["status"]["addresses"] = [
        {"type": "ExternalIP" if each in {PUBLIC_V4, PUBLIC_V6} else "InternalIP", "address": each}
        for each in listed_addresses
    ]
    info = derive(text(*others, service, dual)).info
    assert [each.value for each in (*info.addresses, *info.internal_addresses)] == announced
