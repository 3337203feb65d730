"""Decodes and encodes discovery messages (wire-contract §2.5)."""

from collections.abc import Generator, Iterable, Mapping, Sequence
from typing import Any

from google.protobuf.json_format import MessageToDict
from google.protobuf.message import DecodeError

from peerd.api.envoy import discovery_pb2 as discovery
from peerd.limits import CLIENT_TEXT, NAMES_PER_STREAM, NODE_METADATA_BYTES, REFUSAL_TEXT, hit
from peerd.model.printable import within
from peerd.model.record import Record
from peerd.model.steps import run_to_end
from peerd.xds.core.protobuf import ReceivedResource, map_entry, numbered_field


class ProtocolError(Exception):
    """An error that must end the stream. The client gets the gRPC status `code` and the error's text."""

    code = 13  # INTERNAL


class MalformedMessageError(ProtocolError):
    """The bytes are not a valid message."""

    code = 3  # INVALID_ARGUMENT


class UnexpectedRequestError(ProtocolError):
    """The state of the subscription does not allow this request."""

    code = 9  # FAILED_PRECONDITION


class LimitExceededError(ProtocolError):
    """The client's requests exceed a per-stream limit."""

    code = 8  # RESOURCE_EXHAUSTED


class BehindError(ProtocolError):
    """The change log no longer reaches back to the client's cursor.

    The client must reconnect and send its versions (decision D4).
    """

    code = 14  # UNAVAILABLE


class OverdueError(ProtocolError):
    """The client was too slow to read or to answer (decision D8)."""

    # ABORTED, because ztunnel backs off after it but not after DEADLINE_EXCEEDED (wire-contract §1.4).
    code = 10


_TYPE_URL, _NONCE = 0x12, 0x32  # tags of the fields 2 and 6
_MANY = 2_000  # entries; copying more than this at once would delay other tasks
_SLICE = 500  # resources; decoding this many takes about a millisecond
_SHORT = 128  # bytes; in a shorter message, the length of each field fits into one byte


class Node(Record, frozen=True):
    """How a client describes itself. `metadata` has JSON values."""

    id: str = ""
    cluster: str = ""
    metadata: dict[str, Any] = {}

    def text(self, key: str) -> str:
        value = self.metadata.get(key, "")
        return within(CLIENT_TEXT, value) if isinstance(value, str) else ""


class DeltaRequest(Record, frozen=True):
    """A DeltaDiscoveryRequest.

    `versions` are the encoded entries of `initial_resource_versions`. If the list is long, an entry is copied
    only when it is read. This allows a hundred thousand entries to be read in slices. `error` is the text of
    `error_detail`, cut off if it is too long. It is None if the request has no `error_detail`. Even an empty
    text makes the request a NACK (wire-contract §1.4).
    """

    type_url: str
    nonce: str = ""
    subscribe: tuple[str, ...] = ()
    unsubscribe: tuple[str, ...] = ()
    versions: Sequence[bytes] = ()
    error: str | None = None
    node: Node | None = None


class DeltaResponse(Record, frozen=True):
    """A DeltaDiscoveryResponse."""

    type_url: str
    nonce: str
    resources: tuple[ReceivedResource, ...] = ()
    removed: tuple[str, ...] = ()
    system_version: str = ""


def parse_delta_request(message: bytes) -> DeltaRequest:
    """Parse a request.

    Raises MalformedMessageError, or LimitExceededError for too many names or too much node metadata.
    """
    try:
        request = discovery.DeltaDiscoveryRequest.FromString(message)
    except DecodeError as error:
        raise MalformedMessageError(f"not a DeltaDiscoveryRequest: {error}") from None
    names = max(len(request.resource_names_subscribe), len(request.resource_names_unsubscribe))
    if names > NAMES_PER_STREAM.value:
        hit(NAMES_PER_STREAM)
        raise LimitExceededError(
            f"{names} names in one request, the limit is {NAMES_PER_STREAM.value};"
            " subscribe to the wildcard instead"
        )
    versions = request.initial_resource_versions
    return DeltaRequest(
        request.type_url,
        request.response_nonce,
        tuple(request.resource_names_subscribe),
        tuple(request.resource_names_unsubscribe),
        versions if len(versions) > _MANY else tuple(versions),
        within(REFUSAL_TEXT, request.error_detail.message) if request.HasField("error_detail") else None,
        _node(request.node) if request.HasField("node") else None,
    )


def parse_ack(message: bytes) -> tuple[bytes, str] | None:
    """Return the type URL (as bytes) and the nonce of a plain ACK, or None for any other message.

    Most requests are plain ACKs: two short fields, which all encoders write in the same order. Reading them
    directly is faster than decoding a message.
    """
    size = len(message)
    if size < 4 or message[0] != _TYPE_URL:
        return None
    end = 2 + message[1]
    if end + 2 > size or message[end] != _NONCE or message[end + 1] != size - end - 2 or size > _SHORT:
        return None
    try:
        return message[2:end], message[end + 2 :].decode()
    except UnicodeDecodeError:
        return None


def delta_ack(type_url: str, nonce: str) -> bytes:
    """Encode a plain ACK. This gives the same bytes as `delta_request`, ten times faster."""
    return numbered_field(2, type_url.encode()) + numbered_field(6, nonce.encode())


def delta_request(
    type_url: str,
    *,
    nonce: str = "",
    subscribe: Iterable[str] = (),
    unsubscribe: Iterable[str] = (),
    versions: Mapping[str, str] | None = None,
    error: str | None = None,
    node: Node | None = None,
) -> bytes:
    request = discovery.DeltaDiscoveryRequest(
        type_url=type_url,
        response_nonce=nonce,
        resource_names_subscribe=subscribe,
        resource_names_unsubscribe=unsubscribe,
        initial_resource_versions=[map_entry(k, v) for k, v in (versions or {}).items()],
    )
    if error is not None:
        request.error_detail.SetInParent()
        request.error_detail.message = error
    if node is not None:
        request.node.id = node.id
        request.node.cluster = node.cluster
        request.node.metadata.update(node.metadata)
    return request.SerializeToString()


def parse_delta_response(message: bytes) -> DeltaResponse:
    """Parse a response. Raises MalformedMessageError if the bytes are not a DeltaDiscoveryResponse."""
    return run_to_end(delta_response_steps(message))


def delta_response_steps(message: bytes) -> Generator[None, None, DeltaResponse]:
    """Decode a response in slices of a millisecond each, because it may have thousands of resources."""
    try:
        response = discovery.DeltaDiscoveryResponse.FromString(message)
    except DecodeError as error:
        raise MalformedMessageError(f"not a DeltaDiscoveryResponse: {error}") from None
    resources: list[ReceivedResource] = []
    for start in range(0, len(response.resources), _SLICE):
        if start:
            yield
        resources += [
            ReceivedResource(r.name, r.version, r.resource.type_url, r.resource.value, tuple(r.aliases))
            for r in response.resources[start : start + _SLICE]
        ]
    return DeltaResponse(
        response.type_url,
        response.nonce,
        tuple(resources),
        tuple(response.removed_resources),
        response.system_version_info,
    )


def _node(node: discovery.Node) -> Node:
    size = node.metadata.ByteSize() + len(node.id) + len(node.cluster)
    if size > NODE_METADATA_BYTES.value:
        hit(NODE_METADATA_BYTES)
        raise LimitExceededError(
            f"the node's metadata is {size} bytes long, but the limit is {NODE_METADATA_BYTES.value};"
            " remove some ISTIO_META_… settings from the client"
        )
    try:
        return Node(node.id, node.cluster, MessageToDict(node.metadata))
    except ValueError as error:  # NaN or infinity, which JSON does not allow
        raise MalformedMessageError(f"the node's metadata cannot be read: {error}") from None
