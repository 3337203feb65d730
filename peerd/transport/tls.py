"""TLS for every transport: load certificates and roots into SSL contexts, and check the far end.

A `TlsSource` returns the present certificates as PEM texts, and it is asked again for every handshake. So the
next handshake uses a rotated certificate, while open streams continue (decision D42). Between control planes,
host names are not checked. Instead, the identity is the URI SAN, and the calling code decides which
identities it accepts (decision D14).
"""

import asyncio
import os
import ssl
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import lru_cache
from hashlib import sha256
from pathlib import Path
from typing import Protocol
from urllib.parse import urlsplit

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from peerd.transport.base import PeerCertificate

NO_TRUSTED_ROOT = frozenset({2, 18, 19, 20, 21})
"""OpenSSL's codes for a chain that does not end at a trusted root."""
_IN_MEMORY = "/dev/shm"  # noqa: S108 (mkstemp makes a private file there)
_CIPHERS = "ECDHE+AESGCM"  # of TLS 1.2
_MAX_NAMES = 5  # an error message lists at most this many roots


class TlsError(Exception):
    """Our certificates cannot be used, or the far end's certificate is refused. The message says why."""


@dataclass(frozen=True, slots=True)
class TlsMaterial:
    """Our certificate, its key and the trusted roots, all in PEM format.

    `certificate_chain` is the leaf, then its intermediates. `private_key` is the leaf's unencrypted key.
    `roots` are trusted for any trust domain. If `roots_by_trust_domain` is not empty, it includes our own
    domain. A URI SAN is then valid only under the roots of its own trust domain. So the CA of one domain
    cannot issue certificates for another domain.
    """

    certificate_chain: bytes
    private_key: bytes = field(repr=False)
    roots: bytes
    roots_by_trust_domain: Mapping[str, bytes] = field(default_factory=dict, hash=False)

    def all_roots(self) -> bytes:
        return b"\n".join(dict.fromkeys((self.roots, *self.roots_by_trust_domain.values())))


class TlsSource(Protocol):
    """Provides the present `TlsMaterial`. It returns the same object until the material changes."""

    def current(self) -> TlsMaterial:
        """Return the material for the next handshake."""


@dataclass(frozen=True, slots=True)
class FixedTls:
    """A source that never changes."""

    material: TlsMaterial

    def current(self) -> TlsMaterial:
        return self.material


def server_context(
    source: TlsSource, refused: Callable[[str], None], *, mutual: bool = True
) -> ssl.SSLContext:
    """Return a server context that uses the newest material from *source*, without a restart.

    With *mutual*, clients need a certificate. The context uses ALPN h2. It issues no session tickets, because
    a resumed session would not be checked against rotated certificates and roots. If *source* later returns
    invalid material, *refused* receives the error, and the last valid material stays in use.

    Raises TlsError: the present material cannot be loaded.
    """
    material = source.current()
    outer = current = named_context(material, mutual=mutual)

    def choose(connection: ssl.SSLObject, _name: str | None, _context: ssl.SSLContext) -> None:
        # Called for every ClientHello, even without a server name.
        nonlocal material, current
        if (newest := source.current()) is not material:
            material = newest
            try:
                current = named_context(material, mutual=mutual)
            except TlsError as error:
                refused(f"the last good certificate stays: {error}")
        connection.context = current

    outer.sni_callback = choose
    return outer


def context_by_name(choose: Callable[[str], ssl.SSLContext | None]) -> ssl.SSLContext:
    """Return a server context that asks *choose* for the `named_context` of each client's server name."""

    def switch(connection: ssl.SSLObject, name: str | None, _context: ssl.SSLContext) -> int | None:
        if (chosen := choose(name or "")) is None:
            return ssl.ALERT_DESCRIPTION_UNRECOGNIZED_NAME
        connection.context = chosen
        return None

    outer = _empty_server_context(mutual=False)
    outer.set_ciphers(_CIPHERS)
    outer.sni_callback = switch
    return outer


def named_context(material: TlsMaterial, *, mutual: bool = False) -> ssl.SSLContext:
    """Return a server's context for one certificate. Raises TlsError if *material* is unusable."""
    context = _empty_server_context(mutual=mutual)
    _load(context, material)
    return context


def _empty_server_context(*, mutual: bool) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.verify_mode = ssl.CERT_REQUIRED if mutual else ssl.CERT_NONE
    context.options |= ssl.OP_NO_TICKET | ssl.OP_NO_RENEGOTIATION
    context.num_tickets = 0
    return context


def handshake_failure(error: BaseException, material: TlsMaterial | None) -> str:
    """Return why a client's handshake has failed."""
    if material is not None and isinstance(error, ssl.SSLCertVerificationError):
        return f"the far end's certificate is refused: {refusal(error, material)}"
    return f"TLS handshake failed: {getattr(error, 'reason', None) or error}"


def client_context(material: TlsMaterial) -> ssl.SSLContext:
    """Return a context that verifies the server's chain, but not its host name.

    Raises TlsError if *material* is unusable.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_REQUIRED
    # With OpenSSL 3.0, X25519 made a handshake three times as costly as P-256, which all servers of TLS 1.3
    # have. From 3.5 on, OpenSSL's own choice includes post-quantum groups, which a ztunnel may require.
    if ssl.OPENSSL_VERSION_INFO < (3, 5):
        context.set_ecdh_curve("prime256v1")
    _load(context, material)
    return context


@lru_cache(maxsize=2)
def shared_client_context(material: TlsMaterial) -> ssl.SSLContext:
    """All links share one context: a context needs 100 KiB, and there may be 1,000 links. Raises TlsError."""
    return client_context(material)


def peer_certificate(connection: ssl.SSLObject | ssl.SSLSocket, material: TlsMaterial) -> PeerCertificate:
    """Check and return the far end's certificate on an established connection.

    The issuer comes from the chain that OpenSSL *verified*. The chain that the far end sent is not used,
    because it may contain unverified certificates.

    Raises TlsError if the leaf certificate is missing, is a CA, has several URI SANs, or was issued under a
    root that is not trusted for its trust domain.
    """
    chain, uris = _checked(connection, material, first_uri=False)
    return PeerCertificate(
        uris=uris,
        issuer_key_sha256=public_key_sha256(chain[1]),
        not_after=min(each.not_valid_after_utc for each in chain).timestamp(),
        authorities=tuple(public_key_sha256(each) for each in reversed(chain[1:])),
        serials=tuple(each.serial_number for each in (chain[:-1] if _is_root(chain[-1]) else chain)),
    )


def peer_uris(
    connection: ssl.SSLObject, material: TlsMaterial, *, first_uri: bool = False
) -> tuple[str, ...]:
    """Check like `peer_certificate`, but hash no keys. With *first_uri*, further URI SANs are ignored."""
    return _checked(connection, material, first_uri=first_uri)[1]


def _checked(
    connection: ssl.SSLObject | ssl.SSLSocket, material: TlsMaterial, *, first_uri: bool
) -> tuple[list[x509.Certificate], tuple[str, ...]]:
    chain = [x509.load_der_x509_certificate(der) for der in connection.get_verified_chain()]
    if len(chain) < 2:
        raise TlsError("the far end showed no certificate that a trusted root signed")
    leaf, anchor = chain[0], chain[-1]
    if is_ca(leaf):
        raise TlsError("the far end's certificate is itself a CA; it must be a leaf that a CA has issued")
    uris = uris_of(leaf)[:1] if first_uri else uris_of(leaf)
    if len(uris) > 1:
        # An X.509 SVID has exactly one URI. With several, a check of one URI would miss the others.
        raise TlsError(f"the far end's certificate names several identities: {', '.join(uris)}")
    if material.roots_by_trust_domain:
        for uri in uris:
            _check_anchor(uri, anchor, material)
    return chain, uris


def public_key_sha256(certificate: x509.Certificate) -> str:
    """Return the SHA-256 of the certificate's DER SubjectPublicKeyInfo, in lower-case hex (decision D14)."""
    spki = certificate.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    return sha256(spki).hexdigest()


def is_alert(error: ssl.SSLError) -> bool:
    """Return whether the far end sent a TLS alert, and so refused the connection on purpose."""
    return "ALERT" in (getattr(error, "reason", None) or "")


def refusal(
    error: ssl.SSLCertVerificationError, material: TlsMaterial, chain: Sequence[x509.Certificate] = ()
) -> str:
    """Return why a certificate is refused. *chain* is what the far end sent, if that is known."""
    if error.verify_code not in NO_TRUSTED_ROOT:
        return error.verify_message
    roots = x509.load_pem_x509_certificates(material.all_roots())
    names = list(dict.fromkeys(repr(each.subject.rfc4514_string()) for each in roots))
    more = [f"{len(names) - _MAX_NAMES} more"] if len(names) > _MAX_NAMES else []
    ours = ", ".join(names[:_MAX_NAMES] + more)
    issuer = chain[-1].issuer.rfc4514_string() if chain else ""
    if not issuer:
        reason = "it was issued under a root that this cluster does not trust"
    elif repr(issuer) in names:
        reason = f"it was issued under another root of the same name, {issuer!r}"
    else:
        reason = f"it was issued under {issuer!r}, which this cluster does not trust"
    if chain and not has_spiffe_id(chain[0]):
        return f"{reason}; trusted here: {ours}. It has no SPIFFE id, so it is not from a peer or a gateway"
    return (
        f"{reason}; trusted here: {ours}. In mode addon, run `peerd join`. Otherwise give both clusters"
        " the same root (`peerd certs cluster`), or each other's (`peerd certs rotate --add-root`)"
    )


def uris_of(certificate: x509.Certificate) -> tuple[str, ...]:
    names = extension(certificate, x509.SubjectAlternativeName)
    return () if names is None else tuple(names.get_values_for_type(x509.UniformResourceIdentifier))


def has_spiffe_id(certificate: x509.Certificate) -> bool:
    try:
        return any(uri.startswith("spiffe://") for uri in uris_of(certificate))
    except ValueError, x509.DuplicateExtension, x509.UnsupportedGeneralNameType:  # it is not verified
        return False


def _load(context: ssl.SSLContext, material: TlsMaterial) -> None:
    mutual = context.verify_mode is ssl.CERT_REQUIRED
    # Allow TLS 1.2 where TLS is not mutual: in FIPS 140-2 mode, Istio's programs speak only that version.
    context.minimum_version = ssl.TLSVersion.TLSv1_3 if mutual else ssl.TLSVersion.TLSv1_2
    context.set_ciphers(_CIPHERS)
    context.set_alpn_protocols(["h2"])
    # Trust every certificate in root-cert.pem, self-signed or not, as ztunnel does.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    try:
        if mutual:  # load the roots as DER, because OpenSSL silently skips unreadable parts of PEM
            context.load_verify_locations(cadata=b"".join(_roots_der(material.all_roots())))
        with _as_file(material.certificate_chain + b"\n" + material.private_key) as path:
            context.load_cert_chain(path)
    except (ssl.SSLError, ValueError, OSError) as error:
        raise TlsError(f"certificate, key or roots cannot be loaded: {error}") from error


def _roots_der(pem: bytes) -> list[bytes]:
    roots = x509.load_pem_x509_certificates(pem)
    if len(roots) != pem.count(b"-----BEGIN "):
        raise ValueError("a root is incomplete or not a certificate")
    return [root.public_bytes(Encoding.DER) for root in roots]


@contextmanager
def _as_file(content: bytes) -> Iterator[str]:
    """Yield a path where OpenSSL can read *content*: Python's ssl loads certificates only from files.

    The path names an anonymous file in memory if this Python can make one, as most builds for Linux can.
    Otherwise it names a temporary file that only peerd's user can read. That is in memory too if possible,
    because a Pod with a read-only root has no other place for it.
    """
    if hasattr(os, "memfd_create"):
        descriptor = os.memfd_create("peerd-tls")
        path = f"/proc/self/fd/{descriptor}"
    else:
        descriptor, path = tempfile.mkstemp(dir=_IN_MEMORY if os.access(_IN_MEMORY, os.W_OK) else None)
    try:
        with os.fdopen(descriptor, "wb", closefd=False) as file:
            file.write(content)
        yield path
    finally:
        os.close(descriptor)
        if not path.startswith("/proc/"):
            Path(path).unlink()


def shown_chain(connection: ssl.SSLObject | ssl.SSLSocket) -> tuple[x509.Certificate, ...]:
    """Return the chain that the far end sent. It is not verified: use it only in messages."""
    return tuple(x509.load_der_x509_certificate(each) for each in connection.get_unverified_chain())


def extension[Extension: x509.ExtensionType](
    certificate: x509.Certificate, kind: type[Extension]
) -> Extension | None:
    try:
        return certificate.extensions.get_extension_for_class(kind).value
    except x509.ExtensionNotFound:
        return None


def is_ca(certificate: x509.Certificate) -> bool:
    constraints = extension(certificate, x509.BasicConstraints)
    return constraints is not None and constraints.ca


def _is_root(certificate: x509.Certificate) -> bool:
    return certificate.issuer == certificate.subject


def _check_anchor(uri: str, anchor: x509.Certificate, material: TlsMaterial) -> None:
    domain = urlsplit(uri).netloc
    roots = material.roots_by_trust_domain.get(domain)
    if roots is None:
        raise TlsError(f"no root is known for trust domain {domain!r} (the far end's identity is {uri!r})")
    if anchor not in x509.load_pem_x509_certificates(roots):
        raise TlsError(
            f"the far end's certificate for {uri!r} was signed under {anchor.subject.rfc4514_string()!r},"
            f" which is not a root of trust domain {domain!r}"
        )


async def untrusted_chain(
    error: ssl.SSLCertVerificationError, host: str, port: int, material: TlsMaterial
) -> tuple[x509.Certificate, ...]:
    """Return the chain of a server whose root is not trusted; empty if it cannot be fetched."""
    if error.verify_code not in NO_TRUSTED_ROOT:
        return ()
    try:
        context = client_context(material)
        context.verify_mode = ssl.CERT_NONE
        async with asyncio.timeout(5.0):
            _, writer = await asyncio.open_connection(host, port, ssl=context)
    except OSError, TlsError:
        return ()
    chain = shown_chain(writer.get_extra_info("ssl_object"))
    writer.transport.abort()
    return chain
