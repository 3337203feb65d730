"""Whether each field of a waypoint's policy means the same for a call from another cluster.

tests/conformance/denials has shown each row with real requests. A field without a row counts as unsafe.
"""

from enum import Enum, auto
from typing import NamedTuple

from peerd.derive.policy import conditions
from peerd.model.protection import RequestPart


class Seen(Enum):
    """What our waypoint sees of an attribute when a call comes through the east-west gateway."""

    SAME = auto()
    NOTHING = auto()  # the tunnel names a host, so Envoy knows no destination, and no value matches
    OTHER = auto()  # such as the gateway's address in place of the caller's


class RemoteMeaning(NamedTuple):
    """What becomes of one attribute on each of the three ways to our Pods."""

    through_gateway: Seen
    reads: RequestPart  # it is lost behind a waypoint that changes one of these
    at_equal_waypoint: bool = True  # the same rule gives the same answer at a peer's waypoint


HEADER, PROXY_HEADER, CLAIM = "request.headers[*]", "request.headers[x-forwarded-*]", "request.auth.claims[*]"

_OF_CALLER = RemoteMeaning(Seen.SAME, RequestPart.CALLER)
_OF_TOKEN = RemoteMeaning(Seen.SAME, RequestPart.TOKEN)

MEANINGS = {
    conditions.METHOD: RemoteMeaning(Seen.SAME, RequestPart(0)),
    conditions.HOST: RemoteMeaning(Seen.SAME, RequestPart.HOST),
    conditions.PATH: RemoteMeaning(Seen.SAME, RequestPart.PATH),
    HEADER: RemoteMeaning(Seen.SAME, RequestPart.HEADERS),
    PROXY_HEADER: RemoteMeaning(Seen.SAME, RequestPart.PROXY_HEADERS),
    conditions.PRINCIPAL: _OF_CALLER,
    conditions.NAMESPACE: _OF_CALLER,
    conditions.ACCOUNT: _OF_CALLER,
    conditions.TRUST_DOMAIN: _OF_CALLER,
    "request.auth.principal": _OF_TOKEN,
    "request.auth.audiences": _OF_TOKEN,
    "request.auth.presenter": _OF_TOKEN,
    CLAIM: _OF_TOKEN,
    conditions.PORT: RemoteMeaning(Seen.NOTHING, RequestPart(0)),
    conditions.ADDRESS: RemoteMeaning(Seen.NOTHING, RequestPart(0), at_equal_waypoint=False),
    conditions.SOURCE_ADDRESS: RemoteMeaning(Seen.OTHER, RequestPart.CALLER),
    conditions.REMOTE_ADDRESS: RemoteMeaning(Seen.OTHER, RequestPart.CALLER),
}
UNKNOWN = RemoteMeaning(Seen.OTHER, ~RequestPart(0), at_equal_waypoint=False)

JWT_FIELDS = frozenset({
    "issuer", "audiences", "jwks", "jwksUri", "jwks_uri", "timeout", "fromHeaders", "fromParams",
    "fromCookies", "forwardOriginalToken", "outputPayloadToHeader", "outputClaimToHeaders",
    "spaceDelimitedClaims", "presence",
})  # fmt: skip
"""The known fields of a RequestAuthentication's `jwtRules`."""

_SET_BY_PROXIES = (
    "x-forwarded-", "x-envoy-", "x-istio-", "x-request-id", "x-b3-", "traceparent", "tracestate", "baggage",
)  # fmt: skip
_PSEUDO_HEADERS = {":path": conditions.PATH, ":method": conditions.METHOD}


def row_of(attribute: str) -> str:
    """Return the key under which `MEANINGS` has *attribute*, if it has it."""
    if attribute.startswith("request.auth.claims["):
        return CLAIM
    start, _, rest = attribute.partition("[")
    header = rest.removesuffix("]") if start == "request.headers" else ""
    # Envoy makes x-forwarded-port from the destination, which it may not know.
    if not header or header.startswith(":") or header == "x-forwarded-port":
        return _PSEUDO_HEADERS.get(header, attribute)
    return PROXY_HEADER if header.startswith(_SET_BY_PROXIES) else HEADER


def meaning_of(attribute: str) -> RemoteMeaning:
    return MEANINGS.get(row_of(attribute), UNKNOWN)
