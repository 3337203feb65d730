"""Groups of Pods and the labels of workloads, as they pass between clusters."""

import pytest

from peerd.limits import SUBSET_GROUPS
from peerd.model.address import Locality, Workload
from peerd.model.federation import Capacity, FederatedService
from peerd.model.pod_groups import PodGroup, PodGroups
from peerd.peering.core.resources import (
    decode_capacity,
    decode_federated_service,
    service_payload,
    split_summary,
)
from peerd.peering.core.steady import SteadyExports
from peerd.xds.core.address import address_payload, decode_address


def service(key="version", **pods):
    groups = PodGroups(
        (key,), tuple(PodGroup(((key, value),), count, (81,)) for value, count in pods.items())
    )
    capacity = (Capacity("west", Locality(), sum(pods.values())),)
    return FederatedService("a", "b", "a.b.mesh.internal", "a.b.svc.local", capacity=capacity, groups=groups)


def test_groups_and_labels_arrive_also_if_only_the_endpoints_have_changed():
    new, pod = service(v1=1, v2=3), Workload("uid", "a", "b", labels=(("app.kubernetes.io/version", "1.2"),))
    assert decode_federated_service(service_payload(new)) == new
    assert decode_capacity(service(v1=4), split_summary(service_payload(new))[1]) == new
    assert decode_address(address_payload(pod)) == pod


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("topology.istio.io/network", "east"),
        ("istio.io/use-waypoint", "none"),
        ("security.istio.io/tlsMode", "disabled"),
        ("gateway.networking.k8s.io/gateway-name", "waypoint"),
        ("topology.kubernetes.io/zone", "a"),
        ("istio-locality", "eu"),
        ("mirrored-for", "payments"),
        ("version", "v1,app=payments"),
        ("version", "%REQ(cookie)%"),
        ("version", "v1\n"),
    ],
)
def test_a_peers_label_that_is_invalid_or_configures_istio_is_dropped(key, value):
    assert decode_federated_service(service_payload(service(key, **{value: 1}))).groups.groups == ()
    assert decode_address(address_payload(Workload("uid", "a", "b", labels=((key, value),)))).labels == ()


def test_groups_over_the_limit_are_dropped():
    many = service(**{f"v{number}": 1 for number in range(100)})
    assert len(decode_federated_service(service_payload(many)).groups.groups) == SUBSET_GROUPS.value


@pytest.mark.parametrize(
    ("pods", "is_urgent"), [({"v2": 3}, False), ({"v2": 1}, False), ({}, True), ({"v2": 2, "v3": 1}, True)]
)
def test_only_a_group_that_comes_or_goes_is_announced_at_once(pods, is_urgent):
    steady = SteadyExports()
    steady.put([("b/a", service(v1=100, v2=2))], 0)
    assert bool(steady.put([("b/a", service(v1=100, **pods))], 1)) == is_urgent
