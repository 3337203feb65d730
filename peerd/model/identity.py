"""SPIFFE ids, callers, certificate requests, and the check of a peer's identity."""

from collections.abc import Collection, Sequence
from enum import StrEnum
from functools import lru_cache

from peerd.model.record import Record

_SCHEME = "spiffe://"

PLACEHOLDER_NAMESPACE = "_placeholder_"
"""No namespace can have this name. No policy for `prefix*` or `*suffix` of a namespace matches it."""


class SpiffeId(Record, frozen=True, order=True):
    """`spiffe://<trust domain>/ns/<namespace>/sa/<service account>`, the only form that Istio uses."""

    trust_domain: str
    namespace: str
    service_account: str

    def __str__(self) -> str:
        return f"{_SCHEME}{self.trust_domain}/ns/{self.namespace}/sa/{self.service_account}"


def placeholder(trust_domain: str) -> str:
    """Return the URI that lets a certificate pass the ztunnels of another trust domain (decision D63)."""
    return str(SpiffeId(trust_domain, PLACEHOLDER_NAMESPACE, "_"))


@lru_cache(maxsize=256)  # a mirror asks once for each Pod
def parse_spiffe_id(uri: str) -> SpiffeId:
    """Parse an identity.

    Raises ValueError unless *uri* is `spiffe://<td>/ns/<ns>/sa/<sa>` with three non-empty parts.

    A placeholder is refused, too: it is nobody's identity.
    """
    if f"/ns/{PLACEHOLDER_NAMESPACE}/" in uri:
        raise ValueError(f"{uri!r} is a placeholder, not an identity")
    if uri.startswith(_SCHEME):
        match uri.removeprefix(_SCHEME).split("/"):
            case [trust_domain, "ns", namespace, "sa", account] if trust_domain and namespace and account:
                return SpiffeId(trust_domain, namespace, account)
    raise ValueError(
        f"{uri!r} is not of the form spiffe://<trust domain>/ns/<namespace>/sa/<service account>"
    )


class CallerKind(StrEnum):
    """How a caller authenticated. This decides what the caller may request (identity/authorisation.py)."""

    WORKLOAD = "workload"  # has the token of a service account; ztunnels are recognised by their account
    GATEWAY = "gateway"  # an east-west gateway of our own trust domain, with a client certificate
    PEER = "peer"  # the control plane of another cluster, with a client certificate
    LOOPBACK = "loopback"  # uses the plaintext port on the loopback address, without authentication


class Caller(Record, frozen=True):
    """An authenticated caller."""

    kind: CallerKind
    identity: SpiffeId | None = None
    pod_name: str = ""  # from a token that is bound to a Pod, else empty
    pod_uid: str = ""
    issuer_key_sha256: str = ""  # of the CA that issued the client certificate


class CertificateRequest(Record, frozen=True):
    """A caller's request for a certificate."""

    csr: str  # PEM
    validity_seconds: int = 0
    # The SPIFFE id of a Pod, if a ztunnel asks on the Pod's behalf. Empty if the caller asks for itself.
    impersonated: str = ""
    signer: str = ""  # an external signer; empty: our CA


class PeerRefusedError(Exception):
    """The other end is not an accepted control plane."""

    def __init__(self, shown: str, accepted: str = "") -> None:
        super().__init__(f"{shown}{accepted}")
        self.shown = shown  # the other end may see this part, which contains only that end's identity


def check_peer(
    uris: Sequence[str], issuer: str, accepted: Collection[SpiffeId], pins: Collection[str] = ()
) -> SpiffeId:
    """Return the identity of a peer's control plane from its verified certificate, or raise PeerRefusedError.

    *issuer* is the SHA-256 (hex) of the issuing CA's public key. *pins* are the accepted issuers; without
    pins, every issuer is accepted. Pins distinguish clusters that share a trust domain. For an outgoing
    connection, *accepted* has only the identity that the Gateway names.
    """
    if len(uris) != 1:
        names = ", ".join(uris) or "none"
        raise PeerRefusedError(f"its certificate must contain exactly one URI, but it contains {names}")
    try:
        identity = parse_spiffe_id(uris[0])
    except ValueError as error:
        raise PeerRefusedError(f"its certificate's name cannot be an identity: {error}") from error
    if identity not in accepted:
        raise _not_accepted(identity, accepted)
    if pins and issuer not in pins:
        raise PeerRefusedError(
            f"{identity} was issued by the CA with key {issuer}",
            f", but the pinned key is {' or '.join(sorted(pins))}",
        )
    return identity


def _not_accepted(identity: SpiffeId, accepted: Collection[SpiffeId]) -> PeerRefusedError:
    domains = sorted({spiffe_id.trust_domain for spiffe_id in accepted})
    if identity.trust_domain not in domains:
        shown, names = f"{identity} is of trust domain {identity.trust_domain!r}", domains
    else:
        shown = f"{identity} is not a control plane of a peer"
        names = [str(each) for each in sorted(accepted) if each.trust_domain == identity.trust_domain]
    return PeerRefusedError(shown, f"; accepted here: {', '.join(names) or 'none'}")
