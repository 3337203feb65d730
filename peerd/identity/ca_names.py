"""Finds a CA that gateways cannot tell from another (gateway/caller_issuer.lua).

Their script cannot check a signature with RSA-PSS or Ed25519, so it knows such a CA only by its subject.
"""

import re
from functools import lru_cache

from cryptography import x509
from cryptography.x509.oid import SignatureAlgorithmOID
from msgspec.structs import replace

from peerd.identity import pem
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.identity import IdentityProblem
from peerd.transport.tls import public_key_sha256


@lru_cache(maxsize=1)
def subject_problems(chain: bytes, roots: bytes, namespace: str) -> tuple[Diagnostic, ...]:
    """Judge the CA of peerd's own certificate, which begins *chain*. It signs for the workloads too."""
    leaf, *above = pem.read_certificates(chain)
    if leaf.signature_algorithm_oid not in {SignatureAlgorithmOID.RSASSA_PSS, SignatureAlgorithmOID.ED25519}:
        return ()
    named = (
        ca for ca in (*above, *pem.read_certificates(roots)) if _plain(ca.subject) == _plain(leaf.issuer)
    )
    if len({*map(public_key_sha256, named)}) < 2:
        return ()
    error = (
        f"two CAs have the subject {leaf.issuer.rfc4514_string()!r}, and ours signs with RSA-PSS or Ed25519,"
        " so gateways that check the caller's CA refuse our calls"
    )
    problem = IdentityProblem.CaNameConstraint(f"Namespace/{namespace}", "(certificate)", error)
    return (replace(problem, fix="give our CA its own subject, or let it sign with ECDSA or RSA PKCS #1"),)


def _plain(name: x509.Name) -> list[str]:
    return sorted(re.sub("[^0-9A-Za-z]", "", str(each.value)).lower() for each in name)
