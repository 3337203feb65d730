"""Pods with a sidecar are offered to the sidecars of other clusters, if an istiod serves those sidecars."""

import pytest

from peerd.model.mode import RunMode
from tests.support.oracles.through_istiod import manifests
from tests.support.reported import Reported
from tests.support.rigs.clusters import Cluster, pod, remote_gateway, service, sidecar, system
from tests.unit.derive.builders import GLOBAL, HBONE, gateway, waypoint
from tests.unit.derive.sidecars import GATEWAY, PASSTHROUGH, USES_WAYPOINT, east, endpoints, own_gateway


def west(*objects, labels=GLOBAL):
    """Return a cluster with a global Service. The Service's only Pod has a sidecar."""
    own = (system("west-net"), service("old", labels), sidecar("old-1", "old", "10.9.0.1"))
    return Cluster("west", [*own, *objects], mode=RunMode.ADDON)


def test_istiod_gets_the_gateway_as_endpoint_and_the_gateway_knows_the_sni():
    exporter = west(GATEWAY)
    importer = east(exporter)
    ports = {"global-service-port-80": 15443}
    spec = {"address": "203.0.113.7", "weight": 1, "ports": ports}
    assert endpoints(importer) == [("istio", spec)]
    assert importer.workloads_of("shop/old.shop.mesh.internal") == []
    entry = manifests(importer.generated)["ServiceEntry/istio-system/autogen.shop.old"]
    assert entry["spec"]["subjectAltNames"] == ["spiffe://cluster.local/ns/shop/sa/old"]

    cluster = exporter.gateway_clusters["sidecars/outbound_.80_._.old.shop.mesh.internal"]
    (place,) = exporter.gateway_endpoints[cluster.endpoints].places
    assert [(each.address, each.port) for each in place.endpoints] == [(bytes((10, 9, 0, 1)), 8080)]
    assert {each.port for each in exporter.gateway_listeners.values()} == {15008, 15443}


@pytest.mark.parametrize(
    ("listener", "labels", "port"),
    [
        (HBONE, {}, 0),
        ({**PASSTHROUGH, "port": 443}, {}, 0),
        ({**PASSTHROUGH, "port": 443}, {"networking.istio.io/gatewayPort": "443"}, 443),
    ],
)
def test_the_port_is_the_one_that_istio_would_use(listener, labels, port):
    exporter = west(own_gateway(listener, labels=labels))
    assert exporter.info.sidecar_port == port
    assert bool(exporter.exports["shop/old"].sidecars) == bool(port)
    ports = [spec["ports"]["global-service-port-80"] for _, spec in endpoints(east(exporter))]
    assert ports == ([port] if port else [])


@pytest.mark.provokes("GatewayLacksSidecarPort")
def test_a_gateway_without_the_port_next_to_one_with_it_is_reported():
    """Peers send calls to the addresses of both gateways."""
    exporter = west(GATEWAY, own_gateway(HBONE, name="older"))
    assert exporter.problems("Gateway/istio-system/older") == [Reported("GatewayLacksSidecarPort", "15443")]
    assert exporter.problems("Gateway/istio-system/eastwest") == []
    exporter.apply([own_gateway(HBONE)])
    assert exporter.problems("Gateway/istio-system/older") == []


@pytest.mark.parametrize(
    ("weight", "other", "expected"),
    [
        ("0", sidecar("old-1", "old", "10.8.0.1"), {"203.0.113.7": 1, "203.0.113.9": 1}),
        ("50", sidecar("old-1", "old", "10.8.0.1"), {"203.0.113.7": 33, "203.0.113.9": 100}),
        ("100", sidecar("old-1", "old", "10.8.0.1"), {"203.0.113.9": 1}),
        ("100", pod("old-1", "old", "10.8.0.1"), {"203.0.113.7": 1}),  # sidecars cannot call it
    ],
)
def test_draining_moves_calls_of_sidecars_to_other_clusters(weight, other, expected):
    exporter = west(own_gateway(HBONE, PASSTHROUGH, annotations={"solo.io/draining-weight": weight}))
    objects = [system("north-net"), service("old", GLOBAL), other, GATEWAY]
    importer = east(exporter, remote_gateway("peer-north", "north-net", "203.0.113.9"))
    importer.pull("peer-north", Cluster("north", objects, mode=RunMode.ADDON))
    weights = {spec["address"]: spec["weight"] for mode, spec in endpoints(importer) if mode == "istio"}
    assert weights == expected


def test_no_caller_bypasses_a_waypoint():
    """The importing cluster's waypoint would send plain text to the remote sidecars."""
    exporter = west(GATEWAY, waypoint(), labels=GLOBAL | USES_WAYPOINT)
    assert exporter.exports["shop/old"].sidecars == ()
    assert not [name for name in exporter.gateway_clusters if name.startswith("sidecars/")]
    assert endpoints(east(west(GATEWAY), waypoint(), service("old", GLOBAL | USES_WAYPOINT))) == []


def test_without_an_istiod_there_are_no_such_endpoints():
    assert endpoints(east(west(GATEWAY), mode=RunMode.STANDALONE)) == []


@pytest.mark.provokes("SidecarsNeedGatewayIp")
def test_a_gateway_without_an_ip_address_is_reported():
    """Istiod ignores endpoints with a host name."""
    labels = {"topology.istio.io/network": "west-net"}
    importer = east(west(GATEWAY), gateway("istio-remote", "ew.example.com", name="peer-west", labels=labels))
    assert endpoints(importer) == []
    assert Reported("SidecarsNeedGatewayIp", "west") in importer.problems("Gateway/istio-system/peer-west")
