"""Authenticate callers (wire-contract §5.3). Each kind of listener has an authenticator or a chain of them.

Every refused caller gets the same text, which ztunnel recognises. The real reason is only logged.
"""

from collections.abc import Awaitable, Callable, Collection

import structlog

from peerd.identity.tokens import SHOWN_BY, TokenRefusedError, TokenVerifier
from peerd.model.identity import Caller, CallerKind, PeerRefusedError, SpiffeId, check_peer
from peerd.transport.address import host_of
from peerd.transport.base import Allowance, Call, StatusCode, StreamClosed
from peerd.transport.log_limit import LogLimit

log = structlog.get_logger(__name__)

Authenticate = Callable[[Call], Awaitable[Caller]]
"""Returns the caller, or raises StreamClosed(UNAUTHENTICATED) if the caller does not prove an identity."""

Method = Callable[[Call], Awaitable[Caller | None]]
"""One way to authenticate a caller, such as by token.

A method returns None if the call has no credential for it. It raises NotAuthenticatedError if the credential
is bad.
"""

# istiod uses the same text. When ztunnel sees it, ztunnel logs a hint for its operator.
REFUSAL = "authentication failure"

_BEARER = "bearer "


class NotAuthenticatedError(Exception):
    """The caller has sent a bad credential. The text is for our log."""


def chain(*methods: Method) -> Authenticate:
    """Return an authenticator that tries the methods in order, until one method accepts the caller."""
    log_limit = LogLimit()

    async def authenticate(call: Call) -> Caller:
        reason = "no credential was shown"
        for method in methods:
            try:
                caller = await method(call)
            except NotAuthenticatedError as error:
                reason = str(error)
                continue
            if caller is not None:
                return caller
        if (more := log_limit.allow(host_of(call.remote))) is not None:
            log.warning("caller_refused", remote=call.remote, method=call.method, reason=reason, **more)
        raise StreamClosed(StatusCode.UNAUTHENTICATED, REFUSAL)

    return authenticate


def allowance_of(caller: Caller, *, trusted: bool) -> Allowance:
    """Return the allowance for a short call. *trusted* says whether the caller has any rights in the mesh."""
    identity = caller.identity
    if identity is None:
        return Allowance(caller.kind.name.lower(), trusted=trusted)
    if trusted:
        return Allowance(f"{identity} {caller.pod_name}".strip(), trusted=True)
    return Allowance(f"namespace {identity.namespace}")  # a tenant can make any number of accounts and Pods


def by_certificate(kind: CallerKind, accepted: Callable[[], Collection[SpiffeId]]) -> Method:
    """Authenticate by client certificate: its URI SAN must be one of *accepted* (decision D14).

    Use it for the gateway listener only (decision D42). `peerd.peering.access` authenticates peers.
    """

    async def step(call: Call) -> Caller | None:
        certificate = call.certificate
        if certificate is None:
            return None
        try:
            identity = check_peer(certificate.uris, certificate.issuer_key_sha256, accepted())
        except PeerRefusedError as error:
            raise NotAuthenticatedError(str(error)) from error
        return Caller(kind, identity, issuer_key_sha256=certificate.issuer_key_sha256)

    return step


def by_token(
    verifier: TokenVerifier, trust_domain: Callable[[], str], clusters: Callable[[], Collection[str]]
) -> Method:
    """Authenticate by the bearer token of a Kubernetes service account.

    If the call has the metadata `clusterid`, its value must be one of *clusters*, because tokens of other
    clusters cannot be verified here. The caller's identity consists of *trust_domain* and the token's
    account.
    """

    async def step(call: Call) -> Caller | None:
        credential = call.metadata.get("authorization", "")
        if credential[: len(_BEARER)].lower() != _BEARER:
            return None
        cluster = call.metadata.get("clusterid", "")
        if cluster and cluster not in clusters():
            raise NotAuthenticatedError(
                f"metadata clusterid is {cluster!r}, this cluster is {' or '.join(sorted(clusters()))};"
                " set ISTIO_META_CLUSTER_ID of the client"
            )
        SHOWN_BY.set(host_of(call.remote))
        try:
            # ztunnel sends the whole token file, including its final newline.
            token = await verifier.verify(credential[len(_BEARER) :].strip())
        except TokenRefusedError as error:
            raise NotAuthenticatedError(str(error)) from error
        return token.caller(trust_domain())

    return step


async def loopback(_call: Call) -> Caller:
    """Accept every caller. Used for the plaintext loopback port, which is off by default (decision D42)."""
    return Caller(CallerKind.LOOPBACK)
