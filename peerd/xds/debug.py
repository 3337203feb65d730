"""Answers istioctl's debug requests, which use the state-of-the-world method (wire-contract §5.6)."""

import json
from collections.abc import Callable

from google.protobuf.message import DecodeError

from peerd import __version__
from peerd.api.envoy import discovery_pb2 as discovery
from peerd.model.printable import printable
from peerd.model.resource import DEBUG, DEBUG_CONFIG_DUMP, DEBUG_SYNCZ
from peerd.transport.base import StatusCode, Stream, StreamClosed
from peerd.xds.connections import Connection, ConnectionRegistry
from peerd.xds.core.messages import MalformedMessageError

_CLIENT_CONFIG = "type.googleapis.com/envoy.service.status.v3.ClientConfig"


# The fields of a client's metadata that istiod shows.
_METADATA = ("CLUSTER_ID", "NAMESPACE", "ISTIO_VERSION")

View = Callable[[str, str], bytes | None]


def parse_debug_request(message: bytes) -> discovery.DiscoveryRequest:
    try:
        return discovery.DiscoveryRequest.FromString(message)
    except DecodeError as error:
        raise MalformedMessageError(f"not a DiscoveryRequest: {error}") from None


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
            except MalformedMessageError as error:
                raise StreamClosed(StatusCode.INVALID_ARGUMENT, str(error)) from None
            if request.type_url not in self.types:
                raise StreamClosed(
                    StatusCode.INVALID_ARGUMENT,
                    f"{request.type_url[:200]!r} is not served state-of-the-world;"
                    f" {', '.join(sorted(self.types))} are",
                )
            check_type(request.type_url)
            if not request.HasField("error_detail"):
                await stream.send(self.answer(request.type_url, tuple(request.resource_names)))

    def answer(self, type_url: str, names: tuple[str, ...]) -> bytes:
        """Return the response to a debug request. Raises StreamClosed (NOT_FOUND) for an unknown page."""
        self._answers += 1
        nonce = f"{self._instance}-debug-{self._answers}"
        response = discovery.DiscoveryResponse(type_url=type_url, nonce=nonce, version_info=nonce)
        response.control_plane.identifier = self._identifier
        if type_url == DEBUG_SYNCZ:
            for connection in self._identified():
                response.resources.add(type_url=_CLIENT_CONFIG, value=_client_config(connection))
        else:
            response.resources.add(type_url=DEBUG, value=self._page(type_url, names[0] if names else ""))
        return response.SerializeToString()

    def _page(self, type_url: str, argument: str) -> bytes:
        name, _, query = (
            ("config_dump", "", argument) if type_url == DEBUG_CONFIG_DUMP else argument.partition("?")
        )
        body = self._syncz_body() if name == "syncz" else self._view(name, query.removeprefix("proxyID="))
        if body is None:
            raise StreamClosed(StatusCode.NOT_FOUND, f"there is no debug page {argument[:200]!r}")
        return body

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


def _client_config(connection: Connection) -> bytes:
    """Encode one row of syncz. istioctl prints it unchanged, so it must be printable."""
    config, node = discovery.ClientConfig(), connection.node
    config.node.id = printable(connection.proxy)
    config.node.metadata.update({key: printable(value) for key in _METADATA if (value := node.text(key))})
    for view in connection.views():
        entry = config.generic_xds_configs.add(type_url=view.type_url, config_status=view.status)
        if view.sent_at:
            entry.last_updated.FromNanoseconds(int(view.sent_at * 1e9))
        if view.error:
            entry.error_state.details = printable(view.error)
            entry.error_state.last_update_attempt.FromNanoseconds(int(view.error_at * 1e9))
    return config.SerializeToString()
