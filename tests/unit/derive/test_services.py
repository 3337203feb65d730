"""Services: addresses, families, ports, load balancing, selectors."""

import pytest

from peerd.model.address import HealthPolicy, IPFamilies, LoadBalancing, Mode, NetworkAddress, Port, Scope
from tests.support.rigs.derived import derive, service, workload

SERVICE = """
    apiVersion: v1
    kind: Namespace
    metadata: {name: istio-system, labels: {topology.istio.io/network: net1}}
    ---
    apiVersion: v1
    kind: Service
    metadata: {namespace: shop, name: s}
    spec: {%s}
"""
POD = """
    ---
    apiVersion: v1
    kind: Pod
    metadata: {namespace: %s, name: %s, labels: {%s}}
    spec: {containers: [{name: c, ports: [{name: dns-tcp, containerPort: 1053}]}]}
    status: {phase: Running, podIP: 10.0.0.1}
"""


def derived(spec):
    return service(derive(SERVICE % spec), "shop/s.shop.svc.cluster.local")


@pytest.mark.parametrize(
    ("families", "expected"),
    [("IPv4", IPFamilies.IPV4_ONLY), ("IPv6", IPFamilies.IPV6_ONLY), ("IPv6, IPv4", IPFamilies.DUAL)],
)
def test_families_are_those_of_the_spec(families, expected):
    assert derived(f"clusterIP: 10.96.0.1, ipFamilies: [{families}]").ip_families is expected


def test_dual_stack_addresses_keep_their_order():
    assert derived("clusterIPs: ['fd00::1', 10.96.0.1]").addresses == (
        NetworkAddress("net1", bytes.fromhex("fd000000000000000000000000000001")),
        NetworkAddress("net1", b"\x0a\x60\x00\x01"),
    )
    assert derived("clusterIP: None").addresses == ()


def test_external_names_are_not_served():
    """ztunnel's DNS proxy passes queries for these names on to the cluster's DNS."""
    assert derive(SERVICE % "type: ExternalName, externalName: a.example.org").parts["addresses"] == {}


def test_local_traffic_and_unready_addresses_can_be_combined():
    spec = "clusterIP: 10.96.0.1, internalTrafficPolicy: Local, publishNotReadyAddresses: true"
    assert derived(spec).load_balancing == LoadBalancing((Scope.NODE,), Mode.STRICT, HealthPolicy.ALLOW_ALL)


@pytest.mark.parametrize("target", ["dns-tcp", "1053"])
def test_of_a_tcp_and_a_udp_port_with_one_number_the_tcp_port_counts(target):
    """ztunnel keeps only the last target for a port number, and forwards only TCP."""
    ports = (
        f"{{name: tcp, port: 53, targetPort: {target}}}, "
        "{name: udp, port: 53, protocol: UDP, targetPort: 2053}"
    )
    text = SERVICE % f"clusterIP: 10.96.0.1, selector: {{app: dns}}, ports: [{ports}]"
    pod = workload(derive(text + POD % ("shop", "p", "app: dns")), "p")
    assert pod.services[0].ports == (Port(53, 1053), Port(53, 1053))


@pytest.mark.parametrize(("selector", "selected"), [("app: a, tier: x", ["both"]), ("", [])])
def test_a_selector_finds_pods_of_its_namespace_that_have_all_its_labels(selector, selected):
    pods = (
        ("shop", "both", "app: a, tier: x, more: y"),
        ("shop", "half", "app: a"),
        ("other", "far", "app: a, tier: x"),
    )
    text = SERVICE % f"clusterIP: 10.96.0.1, selector: {{{selector}}}" + "".join(POD % pod for pod in pods)
    seen = derive(text)
    assert [name for _, name, _ in pods if workload(seen, name).services] == selected
