"""Machines that run Istio's sidecar are offered as Pods with a sidecar are, and only while healthy."""

import pytest

from peerd.model.changes import IstiodChange
from peerd.model.federation import count_healthy
from peerd.model.generated import IstiodFlags
from peerd.model.keys import BRIDGE
from peerd.model.mode import RunMode
from tests.support.builders.kube_objects import kube_object
from tests.support.builders.policies import deny, make
from tests.support.rigs.clusters import Cluster, namespace, put, service, sidecar, system
from tests.unit.derive.builders import GLOBAL, NAME
from tests.unit.derive.sidecars import GATEWAY

TUNNEL = {"networking.istio.io/tunnel": "http"}
ZTUNNEL = {"ambient.istio.io/redirection": "enabled"}
PROBED = {"proxy.istio.io/health-checks-enabled": "true"}
ALLOWED = namespace("shop", {"peerd.io/machines": "true"})


def machine(labels=(), annotations=(), account="reviews", healthy=""):
    """Return an entry as istiod registers it."""
    tree = kube_object(
        "WorkloadEntry",
        "reviews-192.0.2.5",
        "shop",
        labels={"app": "reviews", **dict(labels)},
        annotations={"istio.io/autoRegistrationGroup": "reviews", **dict(annotations)},
        spec={"address": "192.0.2.5", "serviceAccount": account},
    )
    conditions = [{"type": "Healthy", "status": healthy}] if healthy else []
    return put("WorkloadEntry", tree | {"status": {"conditions": conditions}})


def west(*objects, mode=RunMode.ADDON, ranges=("shop=192.0.2.0/24",)):
    own = IstiodChange(IstiodFlags(True)), system("west-net"), GATEWAY, service("reviews", GLOBAL)
    return Cluster("west", [*own, *objects], mode=mode, endpoint_ranges=ranges)


def offered(cluster):
    """Return the endpoints for ztunnels, those for sidecars, and the codes of the Service's obstacles."""
    export, obstacles = cluster.exports["shop/reviews"], cluster.federation[NAME].obstacles
    return count_healthy(export.capacity), count_healthy(export.sidecars), [each.code for each in obstacles]


@pytest.mark.parametrize(
    ("entry", "expected"),
    [
        (machine(TUNNEL), (0, 1, ["Sidecars"])),
        (machine(), (0, 1, ["Sidecars"])),
        (machine(TUNNEL, account=""), (0, 1, ["Sidecars"])),
        (machine(TUNNEL, ZTUNNEL), (1, 0, [])),
        (machine((), ZTUNNEL), (1, 0, [])),
        (machine({"security.istio.io/tlsMode": "disabled"}), (0, 0, ["MachineWithoutZtunnel"])),
        (machine(account=""), (0, 0, ["MachineWithoutZtunnel"])),
    ],
)
def test_only_the_redirection_annotation_marks_a_ztunnel(entry, expected):
    assert offered(west(entry)) == expected


def test_without_an_istiod_no_sidecar_is_assumed():
    assert offered(west(machine(TUNNEL), mode=RunMode.STANDALONE)) == (1, 0, [])


def test_the_status_names_the_annotation_for_a_ztunnel():
    (problem,) = west(machine(TUNNEL)).federation[NAME].obstacles
    assert "ambient.istio.io/redirection=enabled" in problem.fix


def test_a_bridge_leads_to_a_machine_as_to_a_pod():
    bridged = service("reviews", GLOBAL, annotations={BRIDGE.name: "web/front"})
    with_pod = west(bridged, sidecar("a", "reviews", "10.5.0.1")).exports["shop/reviews"]
    assert with_pod.bridge
    assert west(bridged, machine(TUNNEL)).exports["shop/reviews"] == with_pod


def test_a_policy_of_the_machines_sidecar_closes_the_name_that_would_skip_it():
    rule = {"to": [{"operation": {"hosts": ["reviews.shop.svc.cluster.local"]}}]}
    cluster = west(machine(TUNNEL), make("AuthorizationPolicy", "by-host", deny(rule)))
    assert "reviews.shop.mesh.internal" in cluster.exports["shop/reviews"].protection.closed


def test_a_sidecar_needs_a_range_unless_a_waypoint_calls_it():
    """The gateway would dial any port of the address."""
    assert offered(west(ALLOWED, machine(TUNNEL), ranges=())) == (0, 0, ["AddressNotAllowed"])
    listener = {"name": "mesh", "port": 15008, "protocol": "HBONE"}
    spec = {"gatewayClassName": "istio-waypoint", "listeners": [listener]}
    status = {"addresses": [{"type": "IPAddress", "value": "192.0.2.9"}]}
    waypoint = put("Gateway", kube_object("Gateway", "wp", "shop", spec=spec) | {"status": status})
    behind = service("reviews", GLOBAL | {"istio.io/use-waypoint": "wp"})
    cluster = west(ALLOWED, machine(TUNNEL), waypoint, behind, ranges=())
    assert offered(cluster) == (1, 0, [])
    assert not cluster.exports["shop/reviews"].protection.closed


@pytest.mark.provokes("MachinesNotHealthy")
@pytest.mark.parametrize("proxy", [{}, ZTUNNEL])
def test_an_unhealthy_machine_is_not_offered(proxy):
    cluster = west()
    for annotations, healthy, count in ((PROBED, "", 0), (PROBED, "True", 1), ({}, "False", 0), ({}, "", 1)):
        cluster.apply([machine(TUNNEL, proxy | annotations, healthy=healthy)])
        *counts, codes = offered(cluster)
        assert (sum(counts), "MachinesNotHealthy" in codes) == (count, not count)


@pytest.mark.parametrize(("annotations", "is_sidecar"), [({}, True), (ZTUNNEL, False)])
def test_peers_on_our_network_can_tell_a_registered_ztunnel_from_a_sidecar(annotations, is_sidecar):
    (exported,) = west(machine(TUNNEL, annotations)).flat_exports.values()
    assert exported.native_tunnel is is_sidecar
