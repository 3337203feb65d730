"""Messages from a stranger, at every reader of protobuf.

A reader may raise only its own error. Where we read bytes by hand, the result must be the library's. The
parser of the library is not instrumented, so half of the inputs are scripts that build a valid message.
"""

from contextlib import suppress
from functools import partial

from google.protobuf.descriptor import FieldDescriptor as Field

from peerd.api.envoy import discovery_pb2 as xds
from peerd.api.istio import ca_pb2, security_pb2, workload_pb2
from peerd.api.kubernetes import pods_pb2
from peerd.api.peering.v1 import peering_pb2 as peering
from peerd.identity.certificate_messages import decode_certificate_request
from peerd.kube.messages import MalformedResponseError
from peerd.kube.pod_events import read_pod_event, read_pod_page
from peerd.model import resource
from peerd.model.federation import PeerInfo
from peerd.model.resource import DecodeError
from peerd.peering.core import resources
from peerd.peering.core.messages import PeerProtocolError, decode_heartbeat, decode_sync
from peerd.peering.core.subscription import PeerSubscription
from peerd.peering.core.validation import LocalCluster, check_resource
from peerd.xds.core.address import address_payload
from peerd.xds.core.authorization import decode_policy
from peerd.xds.core.messages import ProtocolError, parse_ack, parse_delta_request, parse_delta_response
from peerd.xds.core.protobuf import numbered_field, varint
from peerd.xds.debug import parse_debug_request
from tests.conformance.recorded_requests import WORLD, recorded_requests
from tests.fuzz.inputs import Script
from tests.support.rigs.delta import Driver, ztunnel_store
from tests.support.rigs.peering import service, workload

INFO = PeerInfo("west", "net", "cluster.local", "lineage")
LOCAL = LocalCluster("east", "istio-system", "other", network="net")
SERVICE, WORKLOAD = service("reviews"), workload("west", 1, "reviews", network="net")
WORDS = (
    *("", "*", "w0", "ns/svc", "n/1", "@sync", "@digest", "west", "net", "shop", "reviews", "IPAddress"),
    *("cluster.local", "NODE_NAME", "10.0.0.1", "::1", "ü" * 200, "\n\0", "\n\0\0\1", "\0" * 16),
    *(resource.ADDRESS, resource.AUTHORIZATION, SERVICE.global_host, SERVICE.local_host, *SERVICE.identities),
)
NUMBERS = (0, 1, 2, 3, 80, 100, 65_536, 2**31 - 1, 2**31, 2**32 - 1, 2**63 - 1, 2**63, 2**64 - 1)


def build(descriptor, script, depth=0):
    """Return an encoded message. Fields may come twice and in any order, as on the wire."""
    encoded = b""
    while script and descriptor.fields and depth < 8 and (choice := script.byte()) < 224:
        field = descriptor.fields[choice % len(descriptor.fields)]
        if field.type == Field.TYPE_MESSAGE:
            kind, value = 2, build(field.message_type, script, depth + 1)
        elif field.type in {Field.TYPE_STRING, Field.TYPE_BYTES}:
            word = script.byte()
            kind, value = 2, WORDS[word].encode() if word < len(WORDS) else script.take(word % 32)
        elif field.type in {Field.TYPE_DOUBLE, Field.TYPE_FIXED64}:
            kind, value = 1, script.take(8).ljust(8)
        else:
            kind, value = 0, varint(script.pick(NUMBERS))
        encoded += varint(field.number << 3 | kind) + (varint(len(value)) if kind == 2 else b"") + value
    return encoded


def subscribes(message):
    if ack := parse_ack(message):
        with suppress(ProtocolError):  # the type is not UTF-8
            request = parse_delta_request(message)
            assert ack == (request.type_url.encode(), request.nonce)
    store = ztunnel_store()
    store.commit(WORLD)
    server = Driver(store).server
    for _ in range(2):
        server.receive(parse_delta_request(message), 0.0)
        list(server.compare())
        while server.next(0.0) is not None:
            server.written(0.0)


def answers(message):
    subscription = PeerSubscription(resource.FEDERATED_SERVICE, {"w0": "1"}, "lineage")
    subscription.settle(subscription.read(parse_delta_response(message)), {})


def imports(type_url, name, message):
    check_resource(type_url, name, message, INFO, LOCAL)


def imports_service(message):
    imports(resource.FEDERATED_SERVICE, "shop/reviews", message)
    summary, rest = resources.split_summary(message)
    whole = resources.decode_federated_service(message)
    if summary and not resources.has_summary(rest):
        assert resources.decode_capacity(whole, rest) == whole


def imports_view(message):
    resources.check_view(message)
    try:
        resources.decode_view(message)
    except DecodeError as error:
        raise AssertionError("a view was accepted that cannot be shown") from error


def reads_pod_page(message):
    _version, _next, pods = read_pod_page(b"k8s\0" + message)
    list(pods)


def reads_pod(message):
    read_pod_event(b"\n\x05ADDED" + numbered_field(2, numbered_field(1, b"k8s\0" + message)))


# For each reader: its message, the function, its errors, and a valid message that inputs may be added to.
READERS = (
    (xds.DeltaDiscoveryRequest, subscribes, ProtocolError, b""),
    (xds.DeltaDiscoveryResponse, answers, (ProtocolError, PeerProtocolError), b""),
    (xds.DiscoveryRequest, parse_debug_request, ProtocolError, b""),
    (ca_pb2.IstioCertificateRequest, decode_certificate_request, DecodeError, b""),
    (peering.FederatedService, imports_service, DecodeError, resources.service_payload(SERVICE)),
    (workload_pb2.Address, partial(imports, resource.ADDRESS, WORKLOAD.uid), (), address_payload(WORKLOAD)),
    (peering.Member, partial(imports, resource.MEMBER, "west"), (), b""),
    (peering.Segment, partial(imports, resource.SEGMENT, "west"), (), b""),
    (peering.View, imports_view, DecodeError, b""),
    (peering.PeerInfo, resources.decode_peer_info, DecodeError, resources.peer_info_payload(INFO)),
    (peering.Sync, decode_sync, PeerProtocolError, b""),
    (peering.Heartbeat, decode_heartbeat, PeerProtocolError, b""),
    (security_pb2.Authorization, decode_policy, DecodeError, b""),
    (pods_pb2.PodEnvelope, reads_pod, MalformedResponseError, b""),
    (pods_pb2.WatchEvent, read_pod_event, MalformedResponseError, b""),
    (pods_pb2.PodListEnvelope, reads_pod_page, MalformedResponseError, b""),
)  # fmt: skip


def check(data):
    script = Script(data)
    kind, read, errors, valid = script.pick(READERS)
    mode = script.byte()
    message = (valid if mode & 2 else b"") + (build(kind.DESCRIPTOR, script) if mode & 1 else script.rest())
    with suppress(errors):
        read(message)


def seeds():
    for number, (*_, valid) in enumerate(READERS):
        yield bytes([number, 0]) + valid
        yield bytes([number, 3, *range(40)])
    yield from (b"\0\0" + request for request in recorded_requests()[:6])
