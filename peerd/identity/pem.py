"""Read certificates and keys as PEM. A truncated block is an error; it is never silently skipped."""

import binascii
import contextlib
import re
from collections.abc import Callable, Iterator

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa

from peerd.files import text_of

CaKey = ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey

MIN_RSA_BITS = 2048
CURVE_NAMES = frozenset({ec.SECP256R1.name, ec.SECP384R1.name, ec.SECP521R1.name})


class PemError(ValueError):
    """A PEM text is invalid. The message does not name the file, because only the caller knows the file."""


def read_certificates(text: bytes) -> tuple[x509.Certificate, ...]:
    """Return all certificates in *text*, in order. Anything between the certificates is ignored.

    An empty *text* gives an empty tuple.

    Raises PemError: no PEM, a truncated block, or a certificate that cannot be parsed.
    """
    text = _plain(text)
    certificates = _read_all(text, b"CERTIFICATE", "certificate", x509.load_der_x509_certificate)
    if not certificates and text.strip():
        raise PemError(f"holds no PEM certificate{_instead(text)}")
    return certificates


def readable_revocation_lists(text: bytes) -> tuple[tuple[x509.CertificateRevocationList, ...], str]:
    """Return the readable revocation lists, and an error message about the others (empty if all are good)."""
    text = _plain(text)
    try:
        lists = _read_all(text, b"X509 CRL", "revocation list", x509.load_der_x509_crl)
        return lists, "" if lists else f"no block BEGIN X509 CRL{_instead(text)}"
    except PemError as error:
        readable = []
        for block in text.split(b"-----BEGIN X509 CRL-----")[1:]:
            body, end, _ = block.partition(b"-----END X509 CRL-----")
            with contextlib.suppress(ValueError, x509.InvalidVersion):
                if end:
                    readable.append(x509.load_der_x509_crl(_der(body)))
        return tuple(readable), str(error)


def _read_all[Loaded](
    text: bytes, label: bytes, name: str, load: Callable[[bytes], Loaded]
) -> tuple[Loaded, ...]:
    begun, ended = text.count(b"-----BEGIN " + label + b"-----"), text.count(b"-----END " + label + b"-----")
    if begun != ended:
        raise PemError(f"a {name} is cut short: found {begun} BEGIN and {ended} END lines")
    loaded = []
    for number, (_, body) in enumerate(_blocks(text, label), start=1):
        try:
            loaded.append(load(_der(body)))
        except (ValueError, x509.InvalidVersion) as error:
            raise PemError(f"{name} {number} of {begun} cannot be parsed: {error}") from error
    return tuple(loaded)


def read_key(text: bytes) -> CaKey:
    """Return the private key in *text*: an EC key (P-256, P-384, P-521) or an RSA key of at least 2048 bits.

    Raises PemError for any other content, including encrypted keys.
    """
    text = _plain(text)
    blocks = list(_blocks(text, rb"[A-Z ]*PRIVATE KEY"))
    if not blocks and re.search(rb"-----BEGIN [A-Z ]*PRIVATE KEY-----", text):
        raise PemError("the private key is cut short: its END line is missing")
    if not blocks:
        raise PemError(f"holds no PEM private key{_instead(text)}")
    label, body = blocks[0]
    if b"ENCRYPTED" in label or b"ENCRYPTED" in body:
        raise PemError("holds an encrypted key; store it without a passphrase")
    try:
        key = serialization.load_der_private_key(_der(body), password=None)
    except (ValueError, TypeError, UnsupportedAlgorithm) as error:
        raise PemError(f"holds no private key that can be read: {error}") from error
    if isinstance(key, ec.EllipticCurvePrivateKey) and key.curve.name in CURVE_NAMES:
        return key
    if isinstance(key, rsa.RSAPrivateKey) and key.key_size >= MIN_RSA_BITS:
        return key
    raise PemError(
        f"holds a key that is neither EC (P-256, P-384, P-521) nor RSA of at least {MIN_RSA_BITS} bits"
    )


def _plain(text: bytes) -> bytes:
    """Convert *text* to ASCII, because some editors on Windows save PEM files as UTF-16."""
    return text_of(text, "replace").encode("ascii", "replace")


def _blocks(text: bytes, label: bytes) -> Iterator[tuple[bytes, bytes]]:
    """Yield the label and body of each PEM block. In concatenated files, two blocks may share a line."""
    pattern = rb"-----BEGIN (" + label + rb")-----(.*?)-----END \1-----"
    for block in re.finditer(pattern, text, re.DOTALL):
        yield block[1], block[2]


def _der(body: bytes) -> bytes:
    return binascii.a2b_base64(b"".join(body.split()), strict_mode=True)


def _instead(text: bytes) -> str:
    """Say what *text* contains instead of the expected PEM, and which command converts *text* to PEM."""
    if text.startswith(b"\x30"):
        return " but binary data (DER, or PKCS #12); convert it: openssl x509 -inform der, or openssl pkcs12"
    if block := re.search(rb"-----BEGIN ([A-Z0-9 ]+)-----", text):
        label = block[1].decode("ascii")
        convert = "; convert it: openssl pkcs7 -print_certs" if label.startswith("PKCS") else ""
        return f" but a block {label!r}{convert}"
    return ""


def write_certificates(*certificates: x509.Certificate) -> bytes:
    return b"".join(each.public_bytes(serialization.Encoding.PEM) for each in certificates)


def write_key(key: CaKey) -> bytes:
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )


def new_key(*, use_rsa: bool = False) -> CaKey:
    if use_rsa:
        return rsa.generate_private_key(public_exponent=65537, key_size=2048)
    return ec.generate_private_key(ec.SECP256R1())


def spki(owner: x509.Certificate | CaKey) -> bytes:
    """Return the SubjectPublicKeyInfo of a certificate or a private key, as DER."""
    return owner.public_key().public_bytes(
        serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo
    )


def subject_part(certificate: x509.Certificate, kind: x509.ObjectIdentifier) -> str:
    names = certificate.subject.get_attributes_for_oid(kind)
    return str(names[0].value) if names else ""


def name_of(certificate: x509.Certificate) -> str:
    return certificate.subject.rfc4514_string() or f"serial {certificate.serial_number:x}"
