"""The validator accepts correct resources, and finds each broken rule."""

import msgspec
import pytest

from peerd.api.istio import security_pb2, workload_pb2
from peerd.model.address import (
    GatewayAddress,
    LoadBalancing,
    Mode,
    NamespacedHostname,
    NetworkAddress,
    Port,
    Scope,
    Service,
    ServicePorts,
    TunnelProtocol,
    WeightedWaypoint,
    Workload,
)
from peerd.model.authorization import (
    AddressBlock,
    Authorization,
    Clause,
    Match,
    PolicyScope,
    Rule,
    ServiceAccountMatch,
)
from peerd.model.resource import ADDRESS, AUTHORIZATION, PEER_INFO, Resource
from peerd.xds.core.address import encode_address
from peerd.xds.core.authorization import encode_policy
from peerd.xds.core.protobuf import any_header, frame, version_of
from tests.support.oracles.ztunnel_rules import payload_violations, violations, world_violations

GATEWAY = GatewayAddress(NetworkAddress("net2", b"\xc6\x33\x64\x02"), 15008)
SAN = "spiffe://cluster.local/ns/ns/sa/default"

SERVICE = Service(
    "s",
    "ns",
    "s.ns.svc.cluster.local",
    addresses=(NetworkAddress("net1", b"\x0a\x60\x00\x01"),),
    ports=(Port(80, 8080),),
    subject_alt_names=(SAN,),
    canonical=True,
)
MEMBERSHIP = (ServicePorts(SERVICE.resource_name, (Port(80, 8080),)),)
POLICY = Authorization("p", "ns", PolicyScope.WORKLOAD_SELECTOR)
LOCAL = Workload(
    "c//Pod/ns/a",
    "a",
    "ns",
    addresses=(b"\x0a\x00\x00\x01",),
    network="net1",
    tunnel_protocol=TunnelProtocol.HBONE,
    services=MEMBERSHIP,
    authorization_policies=("ns/p",),
)
REMOTE = Workload(
    "remote", "remote", "ns", network="net2", network_gateway=GATEWAY, services=MEMBERSHIP, capacity=3
)
GATEWAY_WORKLOAD = Workload(
    "gateway", "gateway", "istio-system", addresses=(b"\xc6\x33\x64\x02",), network="net2"
)
WORLD = (SERVICE, LOCAL, REMOTE, GATEWAY_WORKLOAD)


def change(record, **fields):
    return msgspec.structs.replace(record, **fields)


def matching(**fields):
    return change(POLICY, rules=(Rule((Clause((Match(**fields),)),)),))


def test_a_sound_world_breaks_no_rule():
    assert world_violations(WORLD, (POLICY,), network="net1") == []
    for record in WORLD:
        assert violations(encode_address(record)) == []
    assert violations(encode_policy(POLICY)) == []


BROKEN_RECORDS = [
    (change(LOCAL, name=""), "no name"),
    (change(LOCAL, addresses=(b"\x0a\x00\x01",)), "an IP of 3 bytes"),
    (change(LOCAL, addresses=()), "nobody can reach it"),
    (change(LOCAL, capacity=0), "capacity 0"),
    (change(LOCAL, services=(ServicePorts("s.ns", ()),)), "is not <namespace>/<hostname>"),
    (change(LOCAL, services=(ServicePorts("a/b/c", ()),)), "is not <namespace>/<hostname>"),
    (change(LOCAL, services=(ServicePorts("a/b", (Port(80), Port(80, 1))),)), "port 80 twice"),
    (change(LOCAL, services=(ServicePorts("a/b", (Port(80, 70_000),)),)), "target port 70000"),
    (change(LOCAL, authorization_policies=("p",)), "is not <namespace>/<name>"),
    (change(LOCAL, waypoint=change(GATEWAY, hbone_mtls_port=0)), "waypoint: hbone_mtls_port 0"),
    (
        change(LOCAL, network_gateway=GatewayAddress(NetworkAddress("n", b""), 15008)),
        "network_gateway: an IP of 0 bytes",
    ),
    (
        change(LOCAL, waypoint=GatewayAddress(NamespacedHostname("ns", ""), 15008)),
        "waypoint names no host",
    ),
    (
        Workload("c/discovery.k8s.io/EndpointSlice/ns/s/1", "s", "ns", (b"abcd",), cluster_id="c"),
        "must be HOST_NETWORK",
    ),
    (change(SERVICE, namespace=""), "must be set and hold no slash"),
    (change(SERVICE, addresses=(NetworkAddress("", b"\x01"),)), "an IP of 1 bytes"),
    (change(SERVICE, addresses=(NetworkAddress("", b"\x0a\x00\x00\x00", 33),)), "a CIDR of length 33"),
    (change(SERVICE, ports=(Port(0),)), "service port 0"),
    (change(SERVICE, subject_alt_names=(SAN, SAN)), "subject_alt_names holds one name twice"),
    (
        change(SERVICE, load_balancing=LoadBalancing((Scope.ZONE, Scope.ZONE), Mode.FAILOVER)),
        "names a scope twice",
    ),
    (
        change(SERVICE, weighted_waypoints=(WeightedWaypoint(change(GATEWAY, hbone_mtls_port=0), 1),)),
        "destination: hbone_mtls_port 0",
    ),
    (change(POLICY, namespace=""), "named '/p'"),
    (matching(source_ips=(AddressBlock(b"\x0a", 8),)), "source_ips: a block of 1 bytes"),
    (matching(not_destination_ips=(AddressBlock(bytes(4), 33),)), "not_destination_ips: a block of 4 bytes"),
    (matching(destination_ports=(65_536,)), "destination_ports: port 65536"),
    (matching(not_service_accounts=(ServiceAccountMatch("", "sa"),)), "namespace or account is empty"),
]


@pytest.mark.parametrize(("record", "reason"), BROKEN_RECORDS, ids=[reason for _, reason in BROKEN_RECORDS])
def test_a_record_that_breaks_a_rule_is_named_with_the_rule(record, reason):
    problems = violations(record)
    assert len(problems) == 1
    assert reason in problems[0]


# Mistakes that can occur only in encoded payloads, not in records.
BROKEN_PAYLOADS = [
    (ADDRESS, b"\xff", "not an Address"),
    (ADDRESS, b"\x0a\x03\x0a\x01\xff", "not an Address"),
    (ADDRESS, b"", "neither a workload nor a service"),
    (ADDRESS, workload_pb2.Address(workload={"tunnel_protocol": 2}), "LEGACY_ISTIO_MTLS"),
    (ADDRESS, workload_pb2.Address(workload={"tunnel_protocol": 9}), "tunnel_protocol: unknown value 9"),
    (ADDRESS, workload_pb2.Address(workload={"network_mode": 9}), "network_mode: unknown value 9"),
    (ADDRESS, workload_pb2.Address(workload={"status": 9}), "status: unknown value 9"),
    (ADDRESS, workload_pb2.Address(workload={"workload_type": 9}), "workload_type: unknown value 9"),
    (
        ADDRESS,
        workload_pb2.Address(workload={"application_tunnel": {"protocol": 9}}),
        "application_tunnel.pr",
    ),
    (ADDRESS, workload_pb2.Address(workload={"waypoint": {"hbone_mtls_port": 1}}), "waypoint without dest"),
    (ADDRESS, workload_pb2.Address(service={"ip_families": 9}), "ip_families: unknown value 9"),
    (ADDRESS, workload_pb2.Address(service={"load_balancing": {"mode": 9}}), "mode: unknown value 9"),
    (ADDRESS, workload_pb2.Address(service={"load_balancing": {"health_policy": 9}}), "health_policy: unkn"),
    (
        ADDRESS,
        workload_pb2.Address(service={"load_balancing": {"routing_preference": [0]}}),
        "UNSPECIFIED_SCOPE",
    ),
    (
        ADDRESS,
        workload_pb2.Address(service={"weighted_waypoints": [{"weight": 1}]}),
        "weighted_waypoints with",
    ),
    (
        ADDRESS,
        workload_pb2.Address(service={"ports": [{"app_protocol": 9}]}),
        "app_protocol: unknown value 9",
    ),
    (ADDRESS, workload_pb2.Address(service={"hostname": "a/b"}), "hold no slash"),
    (AUTHORIZATION, b"\xff", "not an Authorization"),
    (AUTHORIZATION, security_pb2.Authorization(scope=9), "scope: unknown value 9"),
    (AUTHORIZATION, security_pb2.Authorization(action=9), "action: unknown value 9"),
    (
        AUTHORIZATION,
        security_pb2.Authorization(rules=[{"clauses": [{"matches": [{"principals": [{}]}]}]}]),
        "principals: an unset string match",
    ),
    (PEER_INFO, b"", "ztunnel does not know type"),
]


@pytest.mark.parametrize(
    ("type_url", "payload", "reason"), BROKEN_PAYLOADS, ids=[reason for *_, reason in BROKEN_PAYLOADS]
)
def test_bytes_that_ztunnel_rejects_are_named_with_the_rule(type_url, payload, reason):
    data = payload if isinstance(payload, bytes) else payload.SerializeToString()
    assert any(reason in text for text in payload_violations(type_url, data, "name"))


def test_a_workload_not_named_by_its_uid_and_a_service_not_by_its_host_are_found():
    local = workload_pb2.Address(workload={"uid": "u", "name": "n", "addresses": [b"abcd"]})
    service = workload_pb2.Address(service={"namespace": "n", "hostname": "h"})
    assert payload_violations(ADDRESS, local.SerializeToString(), "v") == [
        "v: named 'v', its uid is 'u' (§6 item 12)"
    ]
    assert payload_violations(ADDRESS, service.SerializeToString(), "v") == [
        "v: named 'v', is n/h (§6 item 12)"
    ]


def test_a_resource_is_checked_against_its_frame():
    good = encode_address(LOCAL)
    assert "the frame is named" in violations(change(good, name="other"))[0]
    assert "is not the hash" in violations(change(good, version="1"))[0]
    empty = frame("n", version_of(b""), any_header(ADDRESS), b"")
    assert violations(Resource("n", version_of(b""), empty)) == ["n: no payload (§1.4)"]
    assert "frame: " in violations(change(good, frame=b"\xff"))[0]


TWIN = change(SERVICE, name="t", hostname="t.ns.svc.cluster.local")

BROKEN_WORLDS = [
    ((*WORLD, LOCAL), "c//Pod/ns/a: sent twice"),
    ((*WORLD, change(LOCAL, uid="b", authorization_policies=("ns/q",))), "policy ns/q is unknown"),
    ((*WORLD, TWIN), "share VIP net1/10.96.0.1"),
    (
        (*WORLD, change(SERVICE, namespace="other")),
        "s.ns.svc.cluster.local: 2 canonical services",
    ),
    ((LOCAL,), "which is not sent"),
    (
        (*WORLD, change(LOCAL, uid="b", services=(ServicePorts(SERVICE.resource_name, (Port(81),)),))),
        "maps port 81",
    ),
    ((*WORLD, change(REMOTE, uid="b", network_gateway=None, addresses=(b"abcd",))), "no valid destination"),
    ((change(SERVICE, subject_alt_names=()), REMOTE, GATEWAY_WORKLOAD), "but no subject_alt_names"),
    ((change(SERVICE, subject_alt_names=("ns/sa",)), REMOTE, GATEWAY_WORKLOAD), "not of the form spiffe"),
    ((SERVICE, REMOTE), "no Workload for its network gateway"),
    ((SERVICE, REMOTE, change(GATEWAY_WORKLOAD, network="net1")), "no Workload for its network gateway"),
    (
        (
            SERVICE,
            change(REMOTE, network_gateway=GatewayAddress(NamespacedHostname("istio-system", "gw"), 1)),
            change(GATEWAY_WORKLOAD, hostname="other"),
        ),
        "no Workload for its network gateway",
    ),
]


@pytest.mark.parametrize(("records", "reason"), BROKEN_WORLDS, ids=[reason for _, reason in BROKEN_WORLDS])
def test_violations_across_resources_are_found(records, reason):
    problems = world_violations(records, (POLICY,), network="net1")
    assert any(reason in text for text in problems)


def test_a_listed_policy_of_another_scope_is_found():
    """ztunnel applies policies of wider scopes by itself.

    If a workload lists such a policy, the policy has lost its selector.
    """
    problems = world_violations(WORLD, (change(POLICY, scope=PolicyScope.NAMESPACE),), network="net1")
    assert problems == ["c//Pod/ns/a: lists ns/p, whose scope is NAMESPACE (item 34)"]


def test_a_gateway_reached_by_hostname_needs_a_workload_of_that_host_and_namespace():
    remote = change(REMOTE, network_gateway=GatewayAddress(NamespacedHostname("istio-system", "gw"), 15008))
    gateway = change(GATEWAY_WORKLOAD, addresses=(), hostname="gw")
    assert world_violations((SERVICE, remote, gateway), (), network="net1") == []
