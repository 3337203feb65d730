"""Hand-written objects get the defaults that an API server or a controller would add (decision D7)."""

import msgspec
import pytest

from peerd.model.kube import core
from peerd.sources.manifests import parse


def one(kind, body, api_version="v1", warnings=()):
    text = f"apiVersion: {api_version}\nkind: {kind}\nmetadata: {{name: x}}\n{body}\n"
    manifest = parse("m.yaml", text.encode(), 0.0)
    assert tuple(problem.field for problem in manifest.diagnostics) == warnings
    (value,) = manifest.objects.values()
    return value


def test_ports_of_a_service_get_defaults():
    spec = one(
        "Service", "spec: {clusterIP: 10.1.0.1, ports: [{port: 80}, {port: 81, targetPort: http}]}"
    ).spec
    assert [(port.port, port.target_port, port.protocol) for port in spec.ports] == [
        (80, 80, "TCP"),
        (81, "http", "TCP"),
    ]
    assert spec.internal_traffic_policy == "Cluster"


@pytest.mark.parametrize(("written", "protocol"), [("", "TCP"), ("UDP", "UDP")])
@pytest.mark.parametrize("record", [core.ServicePort, core.ContainerPort, core.EndpointPort])
def test_an_empty_protocol_is_tcp(record, written, protocol):
    assert msgspec.convert({"protocol": written}, record).protocol == protocol
    assert msgspec.json.decode(f'{{"protocol": "{written}"}}', type=record).protocol == protocol


@pytest.mark.parametrize(
    ("spec", "ips", "families"),
    [
        ("clusterIP: 10.1.0.1", ("10.1.0.1",), ("IPv4",)),
        ("clusterIPs: [fd00::1, 10.1.0.1]", ("fd00::1", "10.1.0.1"), ("IPv6", "IPv4")),
        ('clusterIP: "None"', ("None",), ()),
        ("clusterIP: 10.1.0.1, ipFamilies: [IPv6]", ("10.1.0.1",), ("IPv6",)),
    ],
)
def test_address_fields_of_a_service_are_derived_from_each_other(spec, ips, families):
    result = one("Service", f"spec: {{{spec}}}").spec
    assert (result.cluster_ip, result.cluster_ips, result.ip_families) == (ips[0], ips, families)


@pytest.mark.provokes("ServiceWithoutIp")
def test_a_service_without_an_address_gives_a_warning():
    """Without an API server, nothing allocates an address. An ExternalName Service needs none."""
    assert one("Service", "spec: {ports: [{port: 80}]}", warnings=("spec.clusterIP",)).spec.cluster_ips == ()
    one("Service", "spec: {type: ExternalName}")


def test_a_pod_gets_the_default_account_and_both_address_fields():
    pod = one("Pod", "status: {podIP: 10.0.0.1}")
    assert pod.spec.service_account_name == "default"
    assert [ip.ip for ip in pod.status.pod_ips] == ["10.0.0.1"]
    assert one("Pod", "status: {podIPs: [{ip: 10.0.0.2}, {ip: fd00::2}]}").status.pod_ip == "10.0.0.2"


@pytest.mark.provokes("PodWithoutIp")
def test_a_running_pod_without_an_address_gives_a_warning():
    one("Pod", "spec: {}", warnings=("status.podIP",))
    one("Pod", "status: {phase: Succeeded}")


def test_a_gateway_without_assigned_addresses_has_its_requested_ones():
    """The default type of an address is IPAddress, as in the API."""
    api = "gateway.networking.k8s.io/v1"
    addresses = "[{value: 1.2.3.4}, {value: a.b, type: Hostname}]"
    spec = f"spec: {{gatewayClassName: c, listeners: [], addresses: {addresses}}}"
    gw = one("Gateway", spec, api)
    assert [(a.type, a.value) for a in gw.status.addresses] == [("IPAddress", "1.2.3.4"), ("Hostname", "a.b")]
    gw = one("Gateway", f"{spec}\nstatus: {{addresses: [{{value: 5.6.7.8}}]}}", api)
    assert [(a.type, a.value) for a in gw.status.addresses] == [("IPAddress", "5.6.7.8")]
