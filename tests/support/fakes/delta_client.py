"""The client side of a delta stream, without IO.

`receive` decodes a response; other methods return requests, which the caller sends. Call `accept` or `reject`
for each response, in the order of arrival. The client applies a response only during that call.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from peerd.xds.core.messages import (
    DeltaResponse,
    Node,
    UnexpectedRequestError,
    delta_request,
    parse_delta_response,
)

WILDCARD = "*"


@dataclass(slots=True)
class _Subscription:
    versions: dict[str, str] = field(default_factory=dict)
    answered: bool = False  # a response of this type was accepted or rejected on this stream
    accepted: bool = False  # a response was fully accepted; ztunnel then counts the type as ready


class DeltaClient:
    """One client. It keeps its resources when it reconnects with a new stream.

    *types* lists the type URLs in the order in which the client requests them. *on_demand* lists the types
    without a wildcard subscription. The first request for such a type both subscribes to `*` and unsubscribes
    from it (wire-contract §1.5).
    """

    def __init__(
        self,
        types: Iterable[str],
        node: Node,
        held: Mapping[str, Mapping[str, str]] | None = None,
        *,
        on_demand: Iterable[str] = (),
    ) -> None:
        self._node = node
        self._on_demand = frozenset(on_demand)
        self._held = {url: _Subscription(dict((held or {}).get(url, {}))) for url in types}

    def versions(self, type_url: str) -> Mapping[str, str]:
        """Return the client's resources: name -> version. Raises KeyError for an unrequested type."""
        return self._held[type_url].versions

    def answered(self, type_url: str) -> bool:
        return self._held[type_url].answered

    def ready(self, type_url: str) -> bool:
        """Return whether the first sync is done: a response of the type was accepted on this stream."""
        return self._held[type_url].accepted

    def start(self) -> list[bytes]:
        """Return the first requests of a new stream, one for each type."""
        requests = []
        for url, held in self._held.items():
            held.answered = held.accepted = False
            names = (WILDCARD,) if url in self._on_demand else ()
            requests.append(
                delta_request(
                    url, subscribe=names, unsubscribe=names, versions=held.versions, node=self._node
                )
            )
        return requests

    def subscribe(self, type_url: str, names: Iterable[str]) -> bytes:
        """Return a request for *names*, which may be aliases."""
        return delta_request(type_url, subscribe=names)

    def unsubscribe(self, type_url: str, names: Iterable[str]) -> bytes:
        gone = tuple(names)
        for name in gone:
            self._held[type_url].versions.pop(name, None)
        return delta_request(type_url, unsubscribe=gone)

    def receive(self, message: bytes) -> DeltaResponse:
        """Parse a response. Raises MalformedMessageError if the bytes are not a response."""
        return parse_delta_response(message)

    def accept(self, response: DeltaResponse) -> bytes:
        """Apply *response* and return its ACK. For a type that was not requested, use `acknowledge`."""
        held = self._of(response)
        self._apply(held, response, {})
        held.accepted = True
        return self.acknowledge(response)

    def reject(self, response: DeltaResponse, reasons: Mapping[str, str]) -> bytes:
        """Apply all changes except the names in *reasons*, and return the NACK (wire-contract §1.4)."""
        self._apply(self._of(response), response, reasons)
        text = "; ".join(f"{name}: {reason}" for name, reason in reasons.items())
        return delta_request(response.type_url, nonce=response.nonce, error=text)

    @staticmethod
    def acknowledge(response: DeltaResponse) -> bytes:
        """Return an ACK without applying anything, as ztunnel does for an unknown type."""
        return delta_request(response.type_url, nonce=response.nonce)

    def _of(self, response: DeltaResponse) -> _Subscription:
        held = self._held.get(response.type_url)
        if held is None:
            raise UnexpectedRequestError(f"a response of type {response.type_url!r} that was never asked for")
        return held

    @staticmethod
    def _apply(held: _Subscription, response: DeltaResponse, rejected: Mapping[str, str]) -> None:
        for resource in response.resources:
            if resource.name in rejected:
                held.versions.pop(resource.name, None)
            else:
                held.versions[resource.name] = resource.version
        for name in response.removed:
            held.versions.pop(name, None)
        held.answered = True
