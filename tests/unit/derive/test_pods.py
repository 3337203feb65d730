"""Pods become workloads: their names, ports, health, place and services."""

import pytest

from peerd.derive.local.pod_facts import addresses_of_node, is_ready, named_ports, pod_facts, workload_name
from peerd.model.address import Locality, Port
from tests.support.rigs.clusters import put
from tests.support.rigs.derived import derive, workload


def a_pod(spec=None, status=None, **metadata):
    return put(
        "Pod", {"metadata": {"name": "pod-x", **metadata}, "spec": spec or {}, "status": status or {}}
    ).object


def owned(kind, name, generated=True, **labels):
    return a_pod(
        ownerReferences=[{"kind": kind, "name": name, "apiVersion": "v1", "controller": True}],
        generateName="pod-" if generated else "",
        labels={key.replace("_", "-"): value for key, value in labels.items()},
    )


@pytest.mark.parametrize(
    ("pod", "name"),
    [
        (owned("ReplicaSet", "web-6d4", pod_template_hash="6d4"), "web"),
        (owned("ReplicaSet", "web-6d4", rollouts_pod_template_hash="6d4"), "web"),
        (owned("ReplicaSet", "web-6d4", pod_template_hash="other"), "web-6d4"),
        (owned("ReplicaSet", "web"), "web"),
        (owned("ReplicaSet", "web-6d4", generated=False, pod_template_hash="6d4"), "pod-x"),
        (owned("Job", "cron-28000000"), "cron"),
        (owned("Job", "cron-1234567890"), "cron"),
        (owned("Job", "batch-1234567"), "batch-1234567"),
        (owned("Job", "batch-12345678901"), "batch-12345678901"),
        (owned("StatefulSet", "db"), "db"),
        (owned("ReplicationController", "dc-1", deploymentconfig="dc"), "dc"),
        (owned("ReplicationController", "dc-1"), "dc-1"),
        (a_pod(generateName="pod-"), "pod-x"),
        (a_pod(labels={"service.istio.io/workload-name": "named"}), "named"),
    ],
)
def test_the_workload_has_the_name_of_the_pods_controller(pod, name):
    """This holds only for generated Pod names. For a ReplicaSet, the name of its owner is used."""
    assert workload_name(pod) == name


def container(restart_policy="", **ports):
    listed = [{"name": name, "containerPort": port} for name, port in ports.items()]
    return {"name": "c", "ports": listed, "restartPolicy": restart_policy}


def test_named_ports_are_tcp_ports_of_containers_then_of_native_sidecars():
    main = container(http=80)
    main["ports"] += [{"name": "dns", "containerPort": 53, "protocol": "UDP"}, {"containerPort": 81}]
    sidecar = container("Always", **{"http-envoy": 15090, "http": 2})
    pod = a_pod({"containers": [main], "initContainers": [container(init=1), sidecar]})
    assert named_ports(pod) == (("http", 80), ("http-envoy", 15090), ("http", 2))


def test_a_pod_is_ready_if_its_condition_says_so_and_it_is_not_being_deleted():
    def conditions(status):
        return {"conditions": [{"type": "Ready", "status": status}]}

    assert is_ready(a_pod(status=conditions("True")))
    assert not is_ready(a_pod(status=conditions("Unknown")))
    assert not is_ready(a_pod())
    assert not is_ready(a_pod(status=conditions("True"), deletionTimestamp="2026-01-01T00:00:00Z"))


@pytest.mark.parametrize(("phase", "counts"), [("Running", True), ("Pending", True), ("Failed", False)])
def test_a_pod_is_a_workload_while_it_has_an_ip_and_has_not_finished(phase, counts):
    """A Pending Pod counts too. `podIP` is used if `podIPs` is missing."""
    facts, problems = pod_facts(a_pod(status={"phase": phase, "podIP": "10.0.0.1"}))
    assert (facts is not None, problems) == (counts, ())
    _, problems = pod_facts(a_pod(status={"phase": phase, "podIPs": [{"ip": ""}]}))
    assert bool(problems) is counts


POD = """
    ---
    apiVersion: v1
    kind: Pod
    metadata: {namespace: shop, name: p, uid: u1, labels: {%s}}
    spec: {nodeName: n, containers: [{name: c, ports: [{name: web, containerPort: 9090}]}]}
    status: {phase: Running, podIP: 10.0.0.1}
"""


@pytest.mark.parametrize(("labels", "name"), [("app: ''", ""), ("tier: x", "p")])
def test_the_canonical_name_is_the_pods_only_if_all_three_labels_are_missing(labels, name):
    """An empty label gives an empty name (wire-contract §4.2)."""
    assert workload(derive(POD % labels), "p").canonical_name == name


SERVICES = """
    ---
    apiVersion: v1
    kind: Service
    metadata: {namespace: shop, name: manual}
    spec:
      clusterIP: 10.96.0.1
      ports: [{name: a, port: 80, targetPort: web}, {name: b, port: 81, targetPort: 8081}]
    ---
    apiVersion: v1
    kind: Service
    metadata: {namespace: shop, name: selected}
    spec: {clusterIP: 10.96.0.2, selector: {app: x}, ports: [{port: 80}]}
"""
SLICE = """
    ---
    apiVersion: discovery.k8s.io/v1
    kind: EndpointSlice
    metadata: {namespace: shop, name: s1, labels: {kubernetes.io/service-name: %s}}
    addressType: %s
    endpoints: [{addresses: [10.0.0.1], targetRef: {kind: Pod, namespace: shop, name: p, uid: %s}}]
"""
SELECTED = "shop/selected.shop.svc.cluster.local"


def services(service="manual", family="IPv4", uid="u1", app="x"):
    """Make an EndpointSlice that refers to a Pod, and return that Pod's services."""
    text = SERVICES + POD % f"app: {app}" + SLICE % (service, family, uid)
    return {entry.service: entry.ports for entry in workload(derive(text), "p").services}


def test_a_slice_adds_a_pod_to_a_service_that_does_not_select_it():
    by_name = services()
    assert by_name.keys() == {"shop/manual.shop.svc.cluster.local", SELECTED}
    assert by_name["shop/manual.shop.svc.cluster.local"] == (Port(80, 9090), Port(81, 8081))


@pytest.mark.parametrize(
    "changes",
    [{"uid": "other"}, {"service": "missing"}, {"family": "FQDN"}, {"service": "selected"}],
    ids=["an earlier Pod", "a missing Service", "an FQDN slice", "a Service that selects the Pod anyway"],
)
def test_other_slices_do_not_change_the_services_of_a_pod(changes):
    assert services(**changes).keys() == {SELECTED}


def test_slices_of_kubernetes_add_no_pods_to_services_with_a_selector():
    managed = "selected, endpointslice.kubernetes.io/managed-by: endpointslice-controller.k8s.io"
    assert services(managed, app="y") == {}
    assert services("selected", app="y").keys() == {SELECTED}


NODE = """
    ---
    apiVersion: v1
    kind: Node
    metadata: {name: n, labels: {%s}}
"""


@pytest.mark.parametrize(
    ("labels", "locality"),
    [
        ("topology.kubernetes.io/region: r, topology.istio.io/subzone: s", Locality("r", "", "s")),
        ("topology.kubernetes.io/zone: z", Locality("", "z")),
        ("", None),
    ],
)
def test_a_pod_has_the_locality_of_its_node(labels, locality):
    assert workload(derive(POD % "" + NODE % labels), "p").locality == locality


@pytest.mark.parametrize(
    ("addresses", "expected"),
    [
        ({"InternalIP": "172.18.0.2", "ExternalIP": "203.0.113.2"}, "203.0.113.2"),
        ({"Hostname": "n", "InternalIP": "172.18.0.2"}, "172.18.0.2"),
        ({}, ""),
    ],
)
def test_other_clusters_prefer_the_external_address_of_a_node(addresses, expected):
    listed = [{"type": kind, "address": address} for kind, address in addresses.items()]
    node = put("Node", {"metadata": {"name": "n"}, "status": {"addresses": listed}}).object
    assert addresses_of_node(node).addresses(["IPv4"])[0] == expected
