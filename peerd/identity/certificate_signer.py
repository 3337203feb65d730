"""Turn a certificate signing request into a certificate chain (wire-contract §5.4)."""

from enum import Enum

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec, rsa

from peerd import limits
from peerd.identity import pem, x509_builder
from peerd.identity.ca_bundle import CaBundle
from peerd.identity.x509_builder import LeafKey
from peerd.limits import CSR_RSA_BITS, hit
from peerd.model.record import Record

DEFAULT_TTL = 24 * 3600
MAX_TTL = 90 * 24 * 3600
MAX_TTL_FOR_OTHERS = 24 * 3600
"""The maximum lifetime of a certificate that a ztunnel requests for a workload.

It is not much longer than the lifetime of the ztunnel's token.
"""


class SigningFault(Enum):
    """The reason why signing failed. identity/certificate_service.py maps each reason to a gRPC status."""

    REQUEST = "csr"
    TTL = "ttl"
    NOT_READY = "ca_not_ready"


class SigningError(Exception):
    """Nothing was signed. The message gives the reason, and is safe to send to the caller."""

    def __init__(self, fault: SigningFault, message: str) -> None:
        super().__init__(message)
        self.fault = fault


class Additions(Record, frozen=True):
    """What a certificate needs for calls to other trust domains: more URIs, and more roots as PEM (D63)."""

    placeholders: tuple[str, ...] = ()
    roots: str = ""

    def names(self, identity: str) -> list[x509.GeneralName]:
        # A waypoint matches policies against all URIs as one text. With the identity at both ends, rules for
        # a prefix, a suffix or an account see the identity, and never a placeholder.
        uris = (identity, *self.placeholders, identity) if self.placeholders else (identity,)
        return [x509_builder.uri_san(each) for each in uris]


NO_ADDITIONS = Additions()


def sign_request(
    bundle: CaBundle, csr: str, identity: str, ttl: int, now: float, *, additions: Additions = NO_ADDITIONS
) -> tuple[str, ...]:
    """Sign one request.

    The signature of *csr* (PEM) must prove that the caller holds the private key. Only the public key is
    taken from *csr*. *identity* becomes the first SAN, a URI. *ttl* is in seconds: 0 or less means 24 hours,
    and more than 90 days is refused. The certificate never outlives the CA. *now* is in Unix seconds.

    Returns:
        PEM texts: the leaf, each intermediate, and finally one text with all roots. There are always at
        least two, as ztunnel requires.

    Raises SigningError: the request, the lifetime or the CA is not acceptable.
    """
    public_key = _proven_key(csr)
    certificate = issue(bundle, public_key, additions.names(identity), lifetime(ttl), now)
    leaf = pem.write_certificates(certificate).decode("ascii")
    return leaf, *bundle.intermediates_text, bundle.roots_text + additions.roots


def lifetime(ttl: int) -> int:
    """Return the lifetime for a requested *ttl* in seconds. Raises SigningError if *ttl* is too long."""
    if ttl <= 0:
        return DEFAULT_TTL
    if ttl > MAX_TTL:
        raise SigningError(
            SigningFault.TTL,
            f"requested TTL {_hours(ttl)} is greater than the max allowed TTL {_hours(MAX_TTL)}",
        )
    return ttl


def issue(
    bundle: CaBundle, public_key: LeafKey, names: list[x509.GeneralName], seconds: int, now: float
) -> x509.Certificate:
    """Sign a leaf that is valid for *seconds*, or until the CA expires if that is earlier.

    Raises SigningError: the CA has expired (NOT_READY).
    """
    end = min(now + seconds, bundle.not_after)
    if end <= now:
        which = "signing" if bundle.chain_not_after <= now else "root"
        raise SigningError(SigningFault.NOT_READY, f"the {which} certificate has expired")
    return x509_builder.sign_leaf(
        bundle.issuer, public_key, names, x509_builder.utc(now), x509_builder.utc(end)
    )


def _proven_key(csr: str) -> LeafKey:
    limit = limits.CSR_BYTES
    if len(csr) > limit.value:
        limits.hit(limit)
        raise SigningError(SigningFault.REQUEST, f"the request is larger than {limit.value} bytes")
    try:
        request = x509.load_pem_x509_csr(csr.encode("ascii"))
    except (ValueError, x509.InvalidVersion) as error:
        raise SigningError(
            SigningFault.REQUEST, "certificate signing request is not properly encoded"
        ) from error
    try:
        public_key = request.public_key()
        proven = request.is_signature_valid
    except (ValueError, TypeError, UnsupportedAlgorithm, InvalidSignature) as error:
        raise SigningError(SigningFault.REQUEST, f"the request's key cannot be used: {error}") from error
    if not proven:
        raise SigningError(SigningFault.REQUEST, "the request is not signed with the key that it contains")
    if isinstance(public_key, ec.EllipticCurvePublicKey) and public_key.curve.name in pem.CURVE_NAMES:
        return public_key
    if isinstance(public_key, rsa.RSAPublicKey) and public_key.key_size >= pem.MIN_RSA_BITS:
        if public_key.key_size <= CSR_RSA_BITS.value:
            return public_key
        hit(CSR_RSA_BITS)
    raise SigningError(
        SigningFault.REQUEST,
        f"the request's key is neither EC (P-256, P-384, P-521) nor RSA of {pem.MIN_RSA_BITS} to"
        f" {CSR_RSA_BITS.value} bits",
    )


def _hours(seconds: int) -> str:
    """Format a duration like istiod: `2160h0m0s`."""
    hours, rest = divmod(seconds, 3600)
    return f"{hours}h{rest // 60}m{rest % 60}s"
