"""Build and sign leaf and CA certificates, with their extensions (wire-contract §5.4, RFC 5280)."""

import ipaddress
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID

from peerd.identity.pem import CaKey
from peerd.transport.tls import extension

# A leaf's start time is set two minutes in the past, as in istiod, because the clocks of other machines may
# be behind.
BACKDATE = timedelta(minutes=2)

LeafKey = ec.EllipticCurvePublicKey | rsa.RSAPublicKey


@dataclass(frozen=True, slots=True)
class Issuer:
    """A CA certificate and its key."""

    certificate: x509.Certificate
    key: CaKey = field(repr=False)


def _usage(*, ca: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not ca,
        content_commitment=False,
        key_encipherment=not ca,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=ca,
        crl_sign=ca,
        encipher_only=False,
        decipher_only=False,
    )


_BOTH_SIDES = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH])
_NO_CA = x509.BasicConstraints(ca=False, path_length=None)


def uri_san(identity: str) -> x509.GeneralName:
    return x509.UniformResourceIdentifier(identity)


def host_san(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(host)


def sign_leaf(
    issuer: Issuer,
    public_key: LeafKey,
    names: list[x509.GeneralName],
    now: datetime,
    not_after: datetime,
) -> x509.Certificate:
    """Sign a leaf for client and server use. Its subject is empty, so its SAN extension is marked critical.

    *not_after* is used as it is: the caller must ensure that the leaf does not outlive *issuer*.
    """
    builder = (
        _builder(x509.Name([]), issuer.certificate.subject, public_key, now, not_after)
        .add_extension(_usage(ca=False), critical=True)
        .add_extension(_BOTH_SIDES, critical=False)
        .add_extension(_NO_CA, critical=True)
        .add_extension(authority_key(issuer.certificate), critical=False)
        .add_extension(x509.SubjectAlternativeName(names), critical=True)
    )
    return builder.sign(issuer.key, hash_for(issuer.key))


def sign_ca(
    subject: x509.Name,
    key: CaKey,
    now: datetime,
    not_after: datetime,
    *,
    issuer: Issuer | None = None,
    path_length: int | None = None,
) -> x509.Certificate:
    """Sign a CA certificate for *key*. Without *issuer*, the certificate is a self-signed root."""
    public_key = key.public_key()
    builder = (
        _builder(subject, issuer.certificate.subject if issuer else subject, public_key, now, not_after)
        .add_extension(x509.BasicConstraints(ca=True, path_length=path_length), critical=True)
        .add_extension(_usage(ca=True), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(public_key), critical=False)
    )
    if issuer is not None:
        builder = builder.add_extension(authority_key(issuer.certificate), critical=False)
    signing_key = issuer.key if issuer else key
    return builder.sign(signing_key, hash_for(signing_key))


def _builder(
    subject: x509.Name, issuer: x509.Name, public_key: LeafKey, now: datetime, not_after: datetime
) -> x509.CertificateBuilder:
    # ztunnel renews in the middle of the validity, without a pause. So the middle must be in the future.
    backdate = min(BACKDATE, abs(not_after - now) / 2)
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(public_key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - backdate)
        .not_valid_after(not_after)
    )


def authority_key(issuer: x509.Certificate) -> x509.AuthorityKeyIdentifier:
    own = extension(issuer, x509.SubjectKeyIdentifier)
    if own is None:
        return x509.AuthorityKeyIdentifier.from_issuer_public_key(issuer.public_key())  # type: ignore[arg-type]
    return x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(own)


def hash_for(key: CaKey) -> hashes.SHA256 | hashes.SHA384 | hashes.SHA512:
    if isinstance(key, ec.EllipticCurvePrivateKey):
        if key.curve.key_size > 384:
            return hashes.SHA512()
        if key.curve.key_size > 256:
            return hashes.SHA384()
    return hashes.SHA256()


def utc(seconds: float) -> datetime:
    """Convert Unix seconds to a UTC datetime in whole seconds, as certificates require."""
    return datetime.fromtimestamp(int(seconds), UTC)
