"""Answers istioctl's debug requests, which use the state-of-the-world method (wire-contract §5.6)."""

import json
from collections.abc import Callable, Iterable
from enum import IntEnum
from typing import Any

from google.protobuf.any_pb2 import Any as AnyMessage
from google.protobuf.json_format import ParseError
from google.protobuf.message import DecodeError

from peerd import __version__
from peerd.api.envoy import discovery_pb2 as discovery
from peerd.model.printable import printable
from peerd.model.record import Record
from peerd.model.resource import DEBUG, DEBUG_CONFIG_DUMP, DEBUG_SYNCZ
from peerd.transport.base import StatusCode, Stream, StreamClosed
from peerd.xds.connections import Connection, ConnectionRegistry, TypeView
from peerd.xds.core.messages import MalformedMessageError, ProtocolError

_CLIENT_CONFIG = "type.googleapis.com/envoy.service.status.v3.ClientConfig"


class ConfigStatus(IntEnum):
    """`envoy.service.status.v3.ConfigStatus`."""

    UNKNOWN = 0
    SYNCED = 1
    NOT_SENT = 2
    STALE = 3
    ERROR = 4


class TypeConfig(Record, frozen=True):
    """One subscription in syncz. Times are seconds since 1970; 0 means never."""

    type_url: str
    status: ConfigStatus
    last_updated: float
    error: str = ""
    error_at: float = 0.0


class ClientStatus(Record, frozen=True):
    """One client in syncz; *id* is `<pod>.<namespace>`."""

    id: str
    metadata: dict[str, Any]
    types: tuple[TypeConfig, ...]


class DebugRequest(Record, frozen=True):
    """A DiscoveryRequest for a debug type."""

    type_url: str
    names: tuple[str, ...] = ()
    error: str | None = None


def parse_debug_request(message: bytes) -> DebugRequest:
    """Raises MalformedMessageError if the bytes are not a DiscoveryRequest."""
    try:
        request = discovery.DiscoveryRequest.FromString(message)
    except (DecodeError, ParseError) as error:
        raise MalformedMessageError(f"not a DiscoveryRequest: {error}") from None
    return DebugRequest(
        request.type_url,
        tuple(request.resource_names),
        request.error_detail.message if request.HasField("error_detail") else None,
    )


def syncz_response(type_url: str, nonce: str, identifier: str, clients: Iterable[ClientStatus]) -> bytes:
    """Encode the answer to `istio.io/debug/syncz`. *identifier* is JSON that describes this control plane."""
    response = discovery.DiscoveryResponse(type_url=type_url, nonce=nonce, version_info=nonce)
    response.control_plane.identifier = identifier
    for client in clients:
        config = discovery.ClientConfig()
        config.node.id = client.id
        config.node.metadata.update(client.metadata)
        for each in client.types:
            entry = config.generic_xds_configs.add(type_url=each.type_url, config_status=int(each.status))
            if each.last_updated:
                entry.last_updated.FromNanoseconds(int(each.last_updated * 1e9))
            if each.error:
                entry.error_state.details = each.error
                entry.error_state.last_update_attempt.FromNanoseconds(int(each.error_at * 1e9))
        response.resources.append(AnyMessage(type_url=_CLIENT_CONFIG, value=config.SerializeToString()))
    return response.SerializeToString()


def body_response(type_url: str, nonce: str, identifier: str, body: bytes) -> bytes:
    """Encode the answer to `istio.io/debug`: one Any with the body of an HTTP debug page."""
    response = discovery.DiscoveryResponse(type_url=type_url, nonce=nonce, version_info=nonce)
    response.control_plane.identifier = identifier
    response.resources.append(AnyMessage(type_url=DEBUG, value=body))
    return response.SerializeToString()


# The fields of a client's metadata that istiod shows.
_METADATA = ("CLUSTER_ID", "NAMESPACE", "ISTIO_VERSION")

View = Callable[[str, str], bytes | None]


class DebugTypes:
    """Answers debug requests.

    Args:
        instance: this replica's name. It must be unique, because istioctl merges answers by this name.
        view: returns the body of a debug page, or None for an unknown one. It receives the page's name and an
            argument. For `config_dump` the argument names the proxy; for other pages it is empty.
    """

    types = frozenset((DEBUG, DEBUG_SYNCZ, DEBUG_CONFIG_DUMP))

    def __init__(self, registry: ConnectionRegistry, instance: str, view: View | None = None) -> None:
        self._registry = registry
        self._view = view or (lambda _name, _argument: None)
        info = {
            "version": __version__,
            "revision": "unknown",
            "golang_version": "none",
            "status": "unknown",
            "tag": __version__,
        }
        self._identifier = json.dumps({"Component": "istiod", "ID": instance, "Info": info})
        self._instance = instance
        self._answers = 0

    async def serve(self, stream: Stream, check_type: Callable[[str], None]) -> None:
        """*check_type* raises StreamClosed if the caller may not request the given type."""
        while (message := await stream.receive()) is not None:
            try:
                request = parse_debug_request(message)
            except ProtocolError as error:
                raise StreamClosed(StatusCode.INVALID_ARGUMENT, str(error)) from None
            if request.type_url not in self.types:
                raise StreamClosed(
                    StatusCode.INVALID_ARGUMENT,
                    f"{request.type_url[:200]!r} is not served state-of-the-world;"
                    f" {', '.join(sorted(self.types))} are",
                )
            check_type(request.type_url)
            if request.error is None:
                await stream.send(self.answer(request.type_url, request.names))

    def answer(self, type_url: str, names: tuple[str, ...]) -> bytes:
        """Raises StreamClosed (NOT_FOUND) for an unknown page."""
        self._answers += 1
        nonce = f"{self._instance}-debug-{self._answers}"
        if type_url == DEBUG_SYNCZ:
            return syncz_response(type_url, nonce, self._identifier, map(client_status, self._identified()))
        argument = names[0] if names else ""
        name, _, query = (
            ("config_dump", "", argument) if type_url == DEBUG_CONFIG_DUMP else argument.partition("?")
        )
        if name == "syncz":
            return body_response(type_url, nonce, self._identifier, self._syncz_body())
        body = self._view(name, query.removeprefix("proxyID="))
        if body is None:
            raise StreamClosed(StatusCode.NOT_FOUND, f"there is no debug page {argument[:200]!r}")
        return body_response(type_url, nonce, self._identifier, body)

    def _identified(self) -> list[Connection]:
        """Return the streams whose client has identified itself in a first request."""
        return [connection for connection in self._registry if connection.node.id]

    def _syncz_body(self) -> bytes:
        """Return the JSON of `/debug/syncz` (wire-contract §5.8)."""
        return json.dumps(
            [
                {
                    "cluster_id": printable(connection.node.text("CLUSTER_ID")),
                    "proxy": printable(connection.proxy),
                    "proxy_type": connection.node.id.partition("~")[0],
                    "istio_version": printable(connection.node.text("ISTIO_VERSION")),
                    "resources": {
                        view.type_url: {
                            "sent": view.sent,
                            "acked": view.acked,
                            "sentTime": view.sent_at,
                            "lastError": printable(view.error),
                        }
                        for view in connection.views()
                    },
                }
                for connection in self._identified()
            ]
        ).encode()


def client_status(connection: Connection) -> ClientStatus:
    """Return one row of syncz. istioctl prints it unchanged, so it must be printable."""
    metadata = {key: printable(value) for key in _METADATA if (value := connection.node.text(key))}
    return ClientStatus(
        printable(connection.proxy),
        metadata,
        tuple(
            TypeConfig(view.type_url, status_of(view), view.sent_at, printable(view.error), view.error_at)
            for view in connection.views()
        ),
    )


def status_of(view: TypeView) -> ConfigStatus:
    """Return the sync status of a subscription, by the same rules as istiod."""
    if view.error:
        return ConfigStatus.ERROR
    if not view.sent:
        return ConfigStatus.NOT_SENT
    return ConfigStatus.SYNCED if view.acked == view.sent else ConfigStatus.STALE
