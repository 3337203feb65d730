"""All messages except resources: Hello, `@sync`, offers and heartbeats (api/peering/v1/README.md)."""

from collections.abc import Mapping
from enum import Enum

from google.protobuf.message import DecodeError

from peerd.api.envoy import discovery_pb2 as xds
from peerd.api.peering.v1 import peering_pb2 as pb
from peerd.limits import PEER_METADATA_CHARACTERS, hit
from peerd.model.federation import Member
from peerd.model.record import Record
from peerd.peering.core.members import decode_introduction, encode_introduction
from peerd.xds.core.messages import Node

HEARTBEAT_METHOD = "/peerd.peering.v1.PeeringService/Heartbeat"
SYNC_TYPE = "type.googleapis.com/peerd.peering.v1.Sync"

RESERVED = "@"
"""Names with this prefix belong to the protocol.

Ignore such a name if it is unknown, because a later version may add names (api/peering/v1/README.md, §2).
"""
SYNC_NAME = "@sync"
DIGEST_NAME = "@digest"

VERSIONS = ("1",)

_VERSIONS_KEY = "peering-versions"
_CLUSTER_KEY = "peering-cluster"
_INSTANCE_KEY = "peering-instance"
_SEGMENT_KEY = "peering-segment"
_NETWORK_KEY = "peering-network"
_SOFTWARE_KEY = "peering-software"
_PINNED_KEY = "peering-pinned"
_MEMBER_KEY = "peering-member"


class PeerProtocolError(Exception):
    """The peer broke the protocol. The message explains the fault to the operators of both clusters."""


class Hello(Record, frozen=True):
    """The request metadata by which a dialler introduces itself.

    `instance` names one replica. The name should stay the same over restarts, as a Pod's name does, so that
    the replica's newest stream replaces its older streams. An empty `segment` is the default segment. If the
    server is on the same `network` as the dialler, the server also sends its workloads. `member` tells the
    server how to link back to the dialler. It is None if the dialler does not link automatically.
    `has_pin` says that the dialler's link pins the server's CA. `pod` is not in the metadata: it goes into
    the node id, which the server shows to istioctl.
    """

    cluster: str
    instance: str
    segment: str = ""
    network: str = ""
    software: str = ""
    versions: tuple[str, ...] = VERSIONS
    member: Member | None = None
    has_pin: bool = False
    pod: str = ""

    def metadata(self) -> dict[str, str]:
        pairs = {
            _VERSIONS_KEY: ",".join(self.versions),
            _CLUSTER_KEY: self.cluster,
            _INSTANCE_KEY: self.instance,
            _SEGMENT_KEY: self.segment,
            _NETWORK_KEY: self.network,
            _SOFTWARE_KEY: self.software,
            _MEMBER_KEY: "" if self.member is None else encode_introduction(self.member),
            _PINNED_KEY: "true" if self.has_pin else "",
        }
        return {key: value for key, value in pairs.items() if value}


def node_of(hello: Hello, node: Node) -> Node:
    """Return the dialler's *node* with the fields that status pages show."""
    namespace = node.id.rpartition("~")[0].rpartition(".")[2]
    metadata = {"CLUSTER_ID": hello.cluster, "NAMESPACE": namespace, "ISTIO_VERSION": hello.software}
    return Node(node.id, hello.cluster, metadata)


class SyncState(Enum):
    """The states that `@sync` can announce."""

    COMPLETE = pb.Sync.COMPLETE
    VERSIONS_WANTED = pb.Sync.VERSIONS_WANTED


class Sync(Record, frozen=True):
    """The content of `@sync`."""

    state: SyncState
    digest: str = ""


def parse_hello(metadata: Mapping[str, str]) -> Hello:
    """Parse the metadata with which a peer opens a stream.

    Raises PeerProtocolError if cluster, instance or versions are missing, or a value is malformed.
    """
    for key in (_VERSIONS_KEY, _CLUSTER_KEY, _INSTANCE_KEY):
        if not metadata.get(key):
            raise PeerProtocolError(f"request metadata {key} is missing")
    for key in (_CLUSTER_KEY, _INSTANCE_KEY, _SEGMENT_KEY, _NETWORK_KEY, _SOFTWARE_KEY, _VERSIONS_KEY):
        if len(metadata.get(key, "")) > PEER_METADATA_CHARACTERS.value:
            hit(PEER_METADATA_CHARACTERS)
            raise PeerProtocolError(
                f"request metadata {key} is longer than {PEER_METADATA_CHARACTERS.value} characters"
            )
        if not metadata.get(key, "").isprintable():
            raise PeerProtocolError(f"request metadata {key} has a control character")
    return Hello(
        cluster=metadata[_CLUSTER_KEY],
        instance=metadata[_INSTANCE_KEY],
        segment=metadata.get(_SEGMENT_KEY, ""),
        network=metadata.get(_NETWORK_KEY, ""),
        software=metadata.get(_SOFTWARE_KEY, ""),
        versions=tuple(part.strip() for part in metadata[_VERSIONS_KEY].split(",")),
        member=decode_introduction(metadata.get(_MEMBER_KEY, "")),
        has_pin=metadata.get(_PINNED_KEY) == "true",
    )


def incompatible(hello: Hello) -> str:
    if set(hello.versions) & set(VERSIONS):
        return ""
    theirs, ours = ", ".join(hello.versions), ", ".join(VERSIONS)
    return (
        f"peering protocol: cluster {hello.cluster} supports version {theirs}, but this cluster supports"
        f" version {ours}; they have no version in common, so upgrade the older peerd"
    )


def encode_sync(sync: Sync) -> bytes:
    payload = pb.Sync(state=sync.state.value, digest=sync.digest)
    resource = xds.Resource(name=SYNC_NAME)
    resource.resource.type_url = SYNC_TYPE
    resource.resource.value = payload.SerializeToString(deterministic=True)
    return xds.DeltaDiscoveryResponse(resources=[resource]).SerializeToString(deterministic=True)


def decode_sync(payload: bytes) -> Sync:
    """Decode the resource `@sync`.

    Raises PeerProtocolError if the payload is invalid or its state is unknown.
    """
    message = pb.Sync()
    try:
        message.ParseFromString(payload)
        state = SyncState(message.state)
    except (DecodeError, ValueError) as error:
        raise PeerProtocolError(f"the resource {SYNC_NAME} cannot be read: {error}") from None
    return Sync(state, message.digest)


def offer(lineage: str, digest: str) -> dict[str, str]:
    """Return an offer to resume a subscription, as a value for `initial_resource_versions`."""
    return {DIGEST_NAME: f"{lineage}/{digest}"}


def parse_offer(value: str) -> tuple[str, str]:
    """Split an offer into lineage and digest. A malformed offer gives values that do not match ours."""
    lineage, _, digest = value.rpartition("/")
    return lineage, digest


def encode_heartbeat(sequence: int) -> bytes:
    return pb.Heartbeat(sequence=sequence).SerializeToString()


def decode_heartbeat(message: bytes) -> int:
    """Return the sequence number; raises PeerProtocolError."""
    beat = pb.Heartbeat()
    try:
        beat.ParseFromString(message)
    except DecodeError as error:
        raise PeerProtocolError(f"not a Heartbeat: {error}") from None
    return beat.sequence
