"""Checks that the CAs in a certificate chain meet the requirements of the mesh's TLS libraries.

ztunnel verifies with rustls, peerd with OpenSSL, and Envoy with BoringSSL. These checks detect a CA that any
of the three would refuse, before the CA issues certificates to workloads. Each check returns a description of
the fault, or an empty result if there is no fault.
"""

import ipaddress
from collections.abc import Iterable
from datetime import UTC, datetime
from urllib.parse import urlsplit

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.x509.oid import ExtendedKeyUsageOID

from peerd.identity import pem
from peerd.model.problems.base import Problem
from peerd.model.problems.checks import CheckProblem
from peerd.transport.tls import extension

_MUTUAL_TLS = {ExtendedKeyUsageOID.SERVER_AUTH: "serverAuth", ExtendedKeyUsageOID.CLIENT_AUTH: "clientAuth"}
_WEAK = (hashes.MD5, hashes.SHA1)


def validity_fault(certificate: x509.Certificate, now: float) -> str:
    """Return why *certificate* is not valid at the time *now* (Unix seconds)."""
    name = pem.name_of(certificate)
    if now > certificate.not_valid_after_utc.timestamp():
        return f"{name!r} expired on {certificate.not_valid_after_utc:%Y-%m-%d %H:%M} UTC; renew it"
    if now < certificate.not_valid_before_utc.timestamp():
        moment = datetime.fromtimestamp(now, UTC)
        return (
            f"{name!r} is valid only from {certificate.not_valid_before_utc:%Y-%m-%d %H:%M} UTC,"
            f" and it is now {moment:%Y-%m-%d %H:%M} UTC here; check the clocks"
        )
    return ""


def ca_fault(certificate: x509.Certificate, below: int) -> str:
    """Return why *certificate* cannot be a CA. *below* is the number of CAs between it and the leaves."""
    fault = _constraints_fault(certificate, below) or _usage_fault(certificate)
    return f"{pem.name_of(certificate)!r} {fault}" if fault else ""


def _constraints_fault(certificate: x509.Certificate, below: int) -> str:
    constraints = extension(certificate, x509.BasicConstraints)
    if constraints is None:
        # Version 1 has no extensions. Some old corporate roots are version 1, and all verifiers accept them.
        old = certificate.version is x509.Version.v1 and certificate.subject == certificate.issuer
        return "" if old else "is not a CA (basicConstraints CA:TRUE is missing); issue it as a CA"
    if not constraints.ca:
        return "is not a CA (basicConstraints says CA:FALSE); issue it as a CA"
    if constraints.path_length is not None and constraints.path_length < below:
        return (
            f"allows {constraints.path_length} CAs below itself, but {below} are in use;"
            " issue it with a longer path length"
        )
    return ""


def _usage_fault(certificate: x509.Certificate) -> str:
    usage = extension(certificate, x509.KeyUsage)
    if usage is not None and not usage.key_cert_sign:
        return "may not sign certificates (keyUsage keyCertSign is missing); issue it with that key usage"
    purposes = extension(certificate, x509.ExtendedKeyUsage)
    missing = [text for each, text in _MUTUAL_TLS.items() if purposes is not None and each not in purposes]
    if missing:
        return (
            f"limits the uses of the certificates below it (extendedKeyUsage) and leaves out"
            f" {' and '.join(missing)}; mutual TLS needs serverAuth and clientAuth, so issue the CA without"
            " that extension"
        )
    names = extension(certificate, x509.NameConstraints)
    subtrees = [*(names.permitted_subtrees or ()), *(names.excluded_subtrees or ())] if names else []
    if any(isinstance(each, x509.DirectoryName) for each in subtrees):
        return (
            "constrains directory names (nameConstraints), and ztunnel then refuses every certificate"
            " below it; issue it without that constraint"
        )
    return ""


def signature_fault(certificate: x509.Certificate) -> str:
    """Return why the signature on *certificate* is refused. Verifiers ignore the signature on a root."""
    if isinstance(certificate.signature_hash_algorithm, _WEAK):
        algorithm = certificate.signature_hash_algorithm.name.upper()
        return f"{pem.name_of(certificate)!r} is signed with {algorithm}; issue it with SHA-256"
    return ""


def name_faults(path: Iterable[x509.Certificate], names: Iterable[x509.GeneralName]) -> tuple[str, ...]:
    """Check *names* against the name constraints of the CAs in *path*. Return one message per violation."""
    wanted = tuple(names)
    faults = []
    for certificate in path:
        constraints = extension(certificate, x509.NameConstraints)
        if constraints is None:
            continue
        for name in wanted:
            permitted = [each for each in constraints.permitted_subtrees or () if type(each) is type(name)]
            excluded = [each for each in constraints.excluded_subtrees or () if type(each) is type(name)]
            if (permitted and not any(_within(name, each) for each in permitted)) or any(
                _within(name, each) for each in excluded
            ):
                ca = pem.name_of(certificate)
                faults.append(f"{ca!r} does not allow certificates for {name.value} (nameConstraints)")
    return tuple(faults)


def _within(name: x509.GeneralName, subtree: x509.GeneralName) -> bool:
    """Whether *name* is inside *subtree*, which is of the same kind (RFC 5280 §4.2.1.10)."""
    if isinstance(subtree, x509.IPAddress):
        network = subtree.value
        if isinstance(network, ipaddress.IPv4Network | ipaddress.IPv6Network):
            return name.value in network
        return bool(name.value == network)
    base = str(subtree.value).lower()
    if isinstance(subtree, x509.UniformResourceIdentifier):
        host = (urlsplit(str(name.value)).hostname or "").lower()
        return host.endswith(base) if base.startswith(".") else host == base
    host = str(name.value).lower()
    return not base or host == base.lstrip(".") or host.endswith("." + base.lstrip("."))


DAY = 86_400.0


def ends_soon(left: float, lifetime: float) -> bool:
    """Whether to warn of expiry: *left* (in seconds) is under 30 days and under a fifth of *lifetime*.

    The lifetime matters because some tools issue CAs for only a few days and renew them in time.
    """
    return left < min(30 * DAY, lifetime / 5)


def expiry_problem(left: float, lifetime: float) -> Problem[str, str, str, str] | None:
    """Judge a CA that ends in *left* seconds. Under 7 days and under a tenth of *lifetime*, it is urgent."""
    if left < min(7 * DAY, lifetime / 10):
        return CheckProblem.CaEndsVerySoon
    return CheckProblem.CaEndsSoon if ends_soon(left, lifetime) else None
