"""Encoded addresses have the same bytes and versions as istiod's. Their names are those that ztunnel uses."""

import json
from pathlib import Path

import pytest
from google.protobuf import json_format

from peerd.api.istio import workload_pb2
from peerd.limits import GATEWAY_FIELDS
from peerd.model.address import (
    GatewayAddress,
    HealthPolicy,
    LoadBalancing,
    Mode,
    NamespacedHostname,
    NetworkAddress,
    NetworkMode,
    Port,
    Scope,
    Service,
    ServicePorts,
    WeightedWaypoint,
    Workload,
)
from peerd.model.resource import ADDRESS, DecodeError, EncodeError
from peerd.xds.core.address import _gateway_field, address_payload, decode_address, encode_address
from peerd.xds.core.protobuf import decode_frame

GOLDEN = json.loads(Path(__file__).with_name("golden.json").read_text())["addresses"]


@pytest.mark.parametrize("name", sorted(GOLDEN))
def test_a_recorded_address_has_the_bytes_and_version_istiod_gave_it(name):
    recorded = dict(GOLDEN[name])
    version = recorded.pop("version")
    message = json_format.ParseDict(recorded, workload_pb2.Address())

    record = decode_address(message.SerializeToString())
    resource = encode_address(record)

    assert (resource.name, resource.version) == (name, version)
    frame = decode_frame(resource.frame)
    assert (frame.name, frame.version, frame.type_url) == (name, version, ADDRESS)
    assert workload_pb2.Address.FromString(frame.payload) == message
    assert decode_address(frame.payload) == record


WAYPOINT = GatewayAddress(NamespacedHostname("infra", "waypoint.infra.svc.cluster.local"), 15008)
GATEWAY = GatewayAddress(NetworkAddress("net2", b"\xc6\x33\x64\x02"), 15008)


def test_gateway_addresses_are_written_port_first_and_between_their_neighbours_fields():
    payload = address_payload(
        Workload("u", "n", "ns", waypoint=GATEWAY, network_gateway=GATEWAY, node="node")
    )
    gateway = b"\x18\xa0\x75\x12\x0c\x0a\x04net2\x12\x04\xc6\x33\x64\x02"
    body = b"".join(
        (
            b"\x0a\x01n\x12\x02ns",
            b"\x42\x11" + gateway,
            b"\x4a\x04node\x60\x02",
            b"\x9a\x01\x11" + gateway,
            b"\xa2\x01\x01u",
        )
    )
    assert payload == b"\x0a" + bytes([len(body)]) + body


def test_gateways_beyond_the_cache_are_encoded_correctly():
    """GATEWAY_FIELDS limits only the size of a cache, not the number of gateways."""

    def payload(number):
        waypoint = GatewayAddress(NamespacedHostname("infra", f"w{number}.infra"), 15008)
        return address_payload(Workload("u", "n", "ns", waypoint=waypoint))

    first = payload(0)
    for number in range(1, GATEWAY_FIELDS.value + 2):
        assert f"w{number}.infra".encode() in payload(number)
    assert _gateway_field.cache_info().currsize == GATEWAY_FIELDS.value
    assert payload(0) == first


def test_a_weighted_waypoint_of_weight_zero_keeps_its_destination():
    record = Service(
        "s", "ns", "s.ns", weighted_waypoints=(WeightedWaypoint(WAYPOINT, 0), WeightedWaypoint(GATEWAY, 100))
    )
    assert decode_address(address_payload(record)) == record


@pytest.mark.parametrize(
    ("record", "aliases"),
    [
        (
            Workload("u", "a", "ns", addresses=(b"\x0a\0\0\1", bytes(15) + b"\1"), network="net1"),
            ("net1/10.0.0.1", "net1/::1"),
        ),
        # ztunnel never looks up a host-network Pod by the address of its node (wire-contract §3.2)
        (Workload("u", "a", "ns", addresses=(b"\x0a\0\0\1",), network_mode=NetworkMode.HOST_NETWORK), ()),
        (
            Service(
                "s",
                "ns",
                "s.ns",
                addresses=(NetworkAddress("", b"\x0a\0\0\1"), NetworkAddress("n", b"\x0a\0\0\0", 8)),
            ),
            ("/10.0.0.1", "n/10.0.0.0/8"),
        ),
    ],
    ids=["workload", "workload on the host's network", "service"],
)
def test_clients_can_ask_for_a_resource_by_its_addresses(record, aliases):
    assert encode_address(record).alias_keys() == aliases


def test_a_workload_belongs_to_the_groups_of_its_node_and_services():
    resource = encode_address(Workload("u", "a", "ns", node="n1", services=(ServicePorts("ns/s", ()),)))
    assert set(resource.groups) == {"node/n1", "service/ns/s"}


def test_a_service_that_accepts_unhealthy_endpoints_resends_its_workloads():
    """The workloads are in the service's `resend_group` (wire-contract §3.2)."""
    balancing = LoadBalancing((), Mode.UNSPECIFIED, HealthPolicy.ALLOW_ALL)
    wants = encode_address(Service("s", "ns", "s.ns", load_balancing=balancing))
    assert (
        wants.resend_group
        in encode_address(Workload("u", "u", "ns", services=(ServicePorts("ns/s.ns", ()),))).groups
    )
    for ordinary in (None, LoadBalancing((Scope.NETWORK,), Mode.FAILOVER)):
        assert encode_address(Service("s", "ns", "s.ns", load_balancing=ordinary)).resend_group == ""


def test_services_of_a_workload_are_encoded_alike_in_any_order():
    entries = (ServicePorts("a/x", (Port(1, 2),)), ServicePorts("b/y", (Port(3, 4),)))
    forward = encode_address(Workload("u", "n", "ns", services=entries))
    backward = encode_address(Workload("u", "n", "ns", services=entries[::-1]))
    assert forward.frame == backward.frame


def test_a_port_beyond_32_bits_is_an_error_that_names_the_resource():
    with pytest.raises(EncodeError, match=r"'ns/s\.ns' cannot be encoded"):
        encode_address(Service("s", "ns", "s.ns", ports=(Port(1 << 33),)))


@pytest.mark.parametrize(
    ("payload", "reason"),
    [
        (b"\xff", "not an istio.workload.Address"),
        (b"", "neither a workload nor a service"),
        (b"\x0a\x02\x28\x02", "2 is not a valid TunnelProtocol"),
        (b"\x0a\x04\x42\x02\x18\x01", "without a destination"),
    ],
)
def test_messages_that_ztunnel_would_reject_are_not_decoded(payload, reason):
    with pytest.raises(DecodeError, match=reason):
        decode_address(payload)
