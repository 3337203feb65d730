"""The PeerInfo that this cluster sends to its peers: names, and the addresses of its gateways."""

import pytest

from peerd.model.federation import DataPlaneAddress, PeerInfo
from peerd.model.mesh import Settings
from tests.support.reported import Reported
from tests.support.rigs.derived import derive, diagnostics

WORLD = """
    apiVersion: v1
    kind: Namespace
    metadata: {name: istio-system, labels: {topology.istio.io/network: net1}}
    ---
    apiVersion: gateway.networking.k8s.io/v1
    kind: Gateway
    metadata: {namespace: istio-eastwest, name: eastwest, labels: {%s}, annotations: {%s}}
    spec: {gatewayClassName: istio-eastwest, listeners: [{name: mesh, port: 15008, protocol: HBONE}]}
    status: {addresses: [{type: IPAddress, value: 192.0.2.1}, {type: Hostname, value: ew.example.org}]}
    ---
    apiVersion: v1
    kind: Service
    metadata:
      namespace: istio-eastwest
      name: eastwest
      labels: {gateway.networking.k8s.io/gateway-name: eastwest}
    spec:
      clusterIP: 10.96.0.9
      ports: [{port: 15012, nodePort: 31012}, {port: 15008, nodePort: 31008}]
    ---
    apiVersion: v1
    kind: Node
    metadata: {name: b}
    status: {addresses: [{type: InternalIP, address: 172.18.0.2}, {type: ExternalIP, address: 203.0.113.2}]}
    ---
    apiVersion: v1
    kind: Node
    metadata: {name: a}
    status: {addresses: [{type: Hostname, address: a}, {type: InternalIP, address: 172.18.0.1}]}
"""
NODE_PORT = "peering.solo.io/data-plane-service-type: nodeport"


def world(labels="", notes=""):
    return derive(WORLD % (labels, notes), settings=Settings(cluster_id="east", trust_domain="td"))


def test_addresses_are_those_of_the_load_balancer_with_the_hbone_port():
    assert world().info == PeerInfo(
        cluster="east",
        network="net1",
        trust_domain="td",
        lineage="",
        addresses=(
            DataPlaneAddress("IPAddress", "192.0.2.1", 15008),
            DataPlaneAddress("Hostname", "ew.example.org", 15008),
        ),
        gateway_service_account="eastwest",
        gateway_namespace="istio-eastwest",
    )
    assert world(notes="gateway.istio.io/service-account: ew").info.gateway_service_account == "ew"


@pytest.mark.parametrize(
    ("status", "namespace", "addresses"),
    [
        ("{addresses: [{type: IPAddress, value: 192.0.2.9}]}", "istio-system", ["192.0.2.9"]),
        ("{}", "istio-eastwest", ["192.0.2.1", "ew.example.org"]),
    ],
)
def test_only_the_namespace_of_the_oldest_gateway_with_an_address_is_announced(status, namespace, addresses):
    """Peers get one identity for all addresses."""
    older = f"""---
    apiVersion: gateway.networking.k8s.io/v1
    kind: Gateway
    metadata: {{namespace: istio-system, name: eastwest, creationTimestamp: "2000-01-01T00:00:00Z"}}
    spec: {{gatewayClassName: istio-eastwest, listeners: [{{name: mesh, port: 15008, protocol: HBONE}}]}}
    status: {status}
    """
    newer = (WORLD % ("", "")).replace("labels: {},", 'creationTimestamp: "2001-01-01T00:00:00Z",')
    info = derive(f"{newer}    {older}", settings=Settings(cluster_id="east")).info
    assert (info.gateway_namespace, [each.value for each in info.addresses]) == (namespace, addresses)


def test_addresses_are_those_of_the_nodes_if_the_gateway_says_so():
    assert world(notes=NODE_PORT).info.addresses == (
        DataPlaneAddress("IPAddress", "172.18.0.1", 31008),
        DataPlaneAddress("IPAddress", "203.0.113.2", 31008),
    )


@pytest.mark.parametrize(("notes", "port"), [("", 15012), (NODE_PORT, 31012)])
def test_a_gateway_that_accepts_control_planes_announces_their_port(notes, port):
    """Peers dial this port if the address in their Gateway for this cluster does not answer."""
    info = world("istio.io/expose-istiod: '15012'", notes).info
    assert {each.control_port for each in info.addresses} == {port}


def test_without_a_gateway_there_are_no_addresses():
    assert derive("").info == PeerInfo("Kubernetes", "", "cluster.local", "")


@pytest.mark.provokes("GatewayNetworkDiffers")
@pytest.mark.parametrize("network", ["", "net1", "net-1"])
def test_a_gateway_with_another_network_than_the_system_namespace_is_reported(network):
    seen = world(f"topology.istio.io/network: {network}" if network else "")
    problems = [(each.object, each.field, each) for each in diagnostics(seen)]
    differs = Reported("GatewayNetworkDiffers", "'net-1'", "'net1'")
    expected = ("Gateway/istio-eastwest/eastwest", "metadata.labels[topology.istio.io/network]", differs)
    assert problems == ([expected] if network == "net-1" else [])
