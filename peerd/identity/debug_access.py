"""Controls access to `/` and `/debug` on `--http-addr` (decision D42).

Operators with a token have access, and so do requests over loopback.

A browser has no token, so requests over loopback need none. A port-forward delivers its requests over
loopback. But a browser also runs untrusted pages, whose requests come from loopback too. peerd recognises the
requests of such pages by their headers and refuses them.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from http import HTTPStatus
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import NamedTuple

from peerd.identity.authentication import REFUSAL, Authenticate
from peerd.identity.authorisation import Authorisation
from peerd.model.resource import DEBUG
from peerd.transport.base import PeerCertificate, StreamClosed

_HOST = re.compile(r"(\[[0-9a-f:.]+\]|[^\[\]:]+)(:\d+)?")
_FORWARDED = ("forwarded", "x-forwarded-for", "x-forwarded-host", "x-real-ip", "via")
_OWN_PAGES = ("", "same-origin", "none")
# A sidecar uses this source address when it forwards incoming requests to the application.
_SIDECAR = IPv4Address("127.0.0.6")
_HINT = "show a token of an account in the system namespace, or run `peerd dashboard`"


class Refusal(NamedTuple):
    """The answer to a caller that is not allowed to see a page."""

    status: HTTPStatus
    message: str


@dataclass(frozen=True, slots=True)
class _Request:
    """An HTTP request with the attributes of a `Call`, so that the authenticators can check it."""

    metadata: Mapping[str, str]
    remote: str
    method: str = "GET /debug"
    certificate: PeerCertificate | None = None


class DebugAccess:
    """Implements `peerd.observe.http.Authorise`. With *loopback*, requests from loopback need no token."""

    def __init__(
        self, authenticate: Authenticate, authorisation: Authorisation, *, loopback: bool = False
    ) -> None:
        self._authenticate = authenticate
        self._authorisation = authorisation
        self._loopback = loopback

    async def __call__(self, headers: Mapping[str, str], address: str) -> Refusal | None:
        """Return None if the caller is allowed. If the request has a token, only the token decides."""
        with_token = bool(headers.get("authorization"))
        is_forwarded = any(name in headers for name in _FORWARDED)  # a proxy in our Pod forwarded it
        if self._loopback and not with_token and is_loopback(address) and not is_forwarded:
            return refuse_strangers(headers)
        try:
            caller = await self._authenticate(_Request(headers, address))
        except StreamClosed as closed:
            hint = f"; {_HINT}" if closed.message == REFUSAL and not with_token else ""
            return Refusal(HTTPStatus.UNAUTHORIZED, f"{closed.message}{hint}")
        if self._authorisation.allowed(caller, DEBUG):
            return None
        return Refusal(HTTPStatus.UNAUTHORIZED, self._authorisation.refusal(caller, DEBUG))


def is_loopback(host: str) -> bool:
    """Return whether *host* is a loopback IP address, other than the source address of a sidecar."""
    try:
        address = ip_address(host.partition("%")[0])
    except ValueError:
        return False
    if isinstance(address, IPv6Address) and address.ipv4_mapped is not None:
        address = address.ipv4_mapped
    return address.is_loopback and address != _SIDECAR


def refuse_strangers(headers: Mapping[str, str]) -> Refusal | None:
    """Refuse a request from loopback that an untrusted page has made in the user's browser.

    Such a page can point its own host name at our address (DNS rebinding), and so read the answer. The `Host`
    header then has that name.
    """
    host = headers.get("host", "").lower()
    match = _HOST.fullmatch(host)
    name, port = (match[1].strip("[]"), match[2] or "") if match else ("", "")
    if name != "localhost" and not name.endswith(".localhost") and not is_loopback(name):
        problem = f"without a token, the host name must be localhost or 127.0.0.1, not {host!r}"
        fix = f"open http://localhost{port}/"
    elif headers.get("sec-fetch-site", "") not in _OWN_PAGES or _is_foreign(headers.get("origin", ""), host):
        problem = "a page of another site made this request"
        fix = f"type http://{host}/ into a new tab"
    else:
        return None
    return Refusal(HTTPStatus.FORBIDDEN, f"{problem}; {fix}, or show a token")


def _is_foreign(origin: str, host: str) -> bool:
    return bool(origin) and origin.lower().partition("://")[2] != host
