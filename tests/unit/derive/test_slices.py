"""EndpointSlices with endpoints that are not Pods."""

import pytest

from peerd.model.address import Port, Workload, WorkloadStatus
from tests.support.reported import Reported
from tests.support.rigs.derived import derive

SLICE = """
    apiVersion: v1
    kind: Service
    metadata: {namespace: shop, name: s}
    spec: {clusterIP: 10.96.0.1, ports: [{name: a, port: 80}, {name: b, port: 81}]}
    ---
    apiVersion: discovery.k8s.io/v1
    kind: EndpointSlice
    metadata: {namespace: shop, name: s1, labels: {kubernetes.io/service-name: s}}
    addressType: IPv4
    endpoints:
    - {addresses: [192.0.2.1], conditions: {ready: false}}
    - {addresses: [192.0.2.2, 192.0.2.3]}
    - {addresses: [192.0.2.2]}
    - {addresses: []}
    - {addresses: [192.0.2.4, nonsense]}
    - {addresses: [192.0.2.5], targetRef: {kind: Node, name: n}}
    ports: [{name: a, port: 1}, {name: b, port: 2, protocol: UDP}, {name: other, port: 3}]
"""


def test_endpoints_that_are_not_pods_are_workloads_with_the_tcp_ports_of_the_slice():
    records = derive(SLICE).parts["addresses"].items()
    workloads = {uid.rpartition("/")[2]: each for uid, each in records if isinstance(each, Workload)}
    assert sorted(workloads) == ["192.0.2.1", "192.0.2.2", "192.0.2.5"]
    assert workloads["192.0.2.1"].status is WorkloadStatus.UNHEALTHY
    assert workloads["192.0.2.2"].status is WorkloadStatus.HEALTHY
    assert workloads["192.0.2.2"].addresses == (b"\xc0\x00\x02\x02", b"\xc0\x00\x02\x03")
    assert workloads["192.0.2.1"].services[0].ports == (Port(80, 1),)


LABEL = "metadata.labels[kubernetes.io/service-name]"
BY_HAND = """
    apiVersion: v1
    kind: Service
    metadata: {namespace: shop, name: s}
    spec: {clusterIP: 10.96.0.1, ports: [{name: a, port: 80}]}
    ---
    apiVersion: v1
    kind: Pod
    metadata: {namespace: shop, name: p, uid: one}
    status: {phase: Running, podIP: 10.0.0.1}
    ---
    apiVersion: discovery.k8s.io/v1
    kind: EndpointSlice
    metadata: {namespace: shop, name: s1, labels: {kubernetes.io/service-name: s}}
    addressType: IPv4
    endpoints: [{addresses: [10.0.0.1], targetRef: {kind: Pod, name: p}}]
    ports: [{name: a, port: 8080}]
"""


def test_a_hand_written_slice_gives_its_ports_to_its_pods():
    """The slice's targetRef needs no uid or namespace. Without the slice, the target port would be 80."""
    seen = derive(BY_HAND)
    pod = seen.parts["addresses"]["Kubernetes//Pod/shop/p"]
    assert [entry.ports for entry in pod.services] == [(Port(80, 8080),)]
    assert not seen.parts["diagnostics"]


@pytest.mark.provokes("SliceWithoutService", "SlicePortUnknown", "SliceWithoutPorts", "SlicePodMissing")
@pytest.mark.parametrize(
    ("right", "wrong", "field", "expected"),
    [
        ("service-name: s}", "service-name: t}", LABEL, Reported("SliceWithoutService", "Service t")),
        (", labels: {kubernetes.io/service-name: s}", "", LABEL, Reported("SliceWithoutService", "missing")),
        ("{name: a, port: 8080}", "{port: 8080}", "ports[0].name", Reported("SlicePortUnknown", "''")),
        ("name: p}}", "name: q}}", "endpoints[0].targetRef", Reported("SlicePodMissing", "Pod q")),
        (
            "name: p}}",
            "name: p, uid: two}}",
            "endpoints[0].targetRef",
            Reported("SlicePodMissing", "this uid"),
        ),
        ("ports: [{name: a, port: 8080}]", "", "ports", Reported("SliceWithoutPorts")),
    ],
)
def test_a_hand_written_slice_that_names_something_missing_is_reported(right, wrong, field, expected):
    text = BY_HAND.replace(right, wrong)
    if field == "ports":
        text = text.replace("targetRef: {kind: Pod, name: p}", "zone: z")
    (problem,) = derive(text).parts["diagnostics"].values()
    assert (problem.object, problem.field) == ("EndpointSlice/shop/s1", field)
    assert problem == expected
