"""The files from which Envoy reads its secrets (SDS). Each file is written completely or not at all."""

import json
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from cryptography import x509

from peerd.files import read_file
from peerd.gateway.companion_settings import GatewaySettings
from peerd.gateway.envoy_tls import (
    ALL_ROOTS_FILE,
    IDENTITY_FILE,
    IDENTITY_SECRET,
    ROOTS_FILE,
    ROOTS_SECRET,
    TRUST_SECRET,
)
from peerd.identity import pem
from peerd.identity.ca_create import replace
from peerd.identity.certificate_client import CertificateError, Identity
from peerd.limits import CA_FILE_BYTES
from peerd.model.gateway_config import TRUST_FILE
from peerd.transport.tls import extension

_TLS = "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3"


def write(directory: Path, name: str, text: str) -> bool:
    """Write a file that only the owner can read. Return whether it changed.

    The file is replaced by a rename, which Envoy notices, so Envoy never reads an incomplete file.
    """
    path = directory / name
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    try:
        if path.read_text("utf-8") == text:
            return False
    except FileNotFoundError:
        pass
    replace(path, text.encode())
    return True


def identity_secret(identity: Identity) -> str:
    """Return the certificate with its key. They are in one file, so that they always match."""
    return _secret(
        IDENTITY_SECRET,
        "tls_certificate",
        {
            "certificate_chain": {"inline_string": identity.chain},
            "private_key": {"inline_string": identity.key},
        },
    )


def trust_secret(roots_by_trust_domain: Mapping[str, str], *, has_key_usage: bool = True) -> str:
    """Each caller is verified only with the roots of its own trust domain.

    Envoy's SPIFFE validator refuses a certificate without a key usage, and istio-csr asks for none. If our
    own has none, callers are matched by name instead. That needs the same roots for all trust domains.
    """
    same_roots = len({roots.strip() for roots in roots_by_trust_domain.values()}) == 1
    context = _by_name if same_roots and not has_key_usage else _by_spiffe_validator
    return _secret(TRUST_SECRET, "validation_context", context(sorted(roots_by_trust_domain.items())))


def _by_name(domains: Sequence[tuple[str, str]]) -> dict[str, Any]:
    # Any URI may match, so the pattern leaves out placeholders: only they end with an underscore.
    patterns = [f"^spiffe://{re.escape(name)}/.*[^_]$" for name, _ in domains]
    return {
        "trusted_ca": {"inline_string": domains[0][1]},
        "match_typed_subject_alt_names": [
            {"san_type": "URI", "matcher": {"safe_regex": {"regex": each}}} for each in patterns
        ],
    }


def _by_spiffe_validator(domains: Sequence[tuple[str, str]]) -> dict[str, Any]:
    validator = {
        "@type": f"{_TLS}.SPIFFECertValidatorConfig",
        "trust_domains": [
            {"name": name, "trust_bundle": {"inline_string": roots}} for name, roots in domains
        ],
    }
    return {"custom_validator_config": {"name": "envoy.tls.cert_validator.spiffe", "typed_config": validator}}


def write_secrets(settings: GatewaySettings, identity: Identity) -> bool:
    """Update all secrets, and return whether any changed.

    Raises:
        CertificateError: roots cannot be read.
        OSError: the directory cannot be written.
    """
    directory = Path(settings.directory)
    own = merged(identity.roots, _roots(settings.roots_file))
    others = {name: _read(f"of trust domain {name}", text) for name, text in settings.other_pem}
    others |= {name: _roots(path) for name, path in settings.other_roots}
    shared = {name: merged(own, others[name]) if name in others else own for name in settings.trusted_domains}
    leaf = pem.read_certificates(identity.chain.encode())[0]
    has_key_usage = extension(leaf, x509.KeyUsage) is not None
    trust = trust_secret({**others, settings.trust_domain: own, **shared}, has_key_usage=has_key_usage)
    changed = [
        write(directory, ROOTS_FILE, _roots_secret(own)),  # Envoy verifies peerd's certificate with these
        write(directory, ALL_ROOTS_FILE, _roots_secret(merged(own, *others.values()))),
        write(directory, TRUST_FILE, trust),
        write(directory, IDENTITY_FILE, identity_secret(identity)),
    ]
    return any(changed)


def _roots_secret(roots: str) -> str:
    return _secret(ROOTS_SECRET, "validation_context", {"trusted_ca": {"inline_string": roots}})


def surplus_roots(settings: GatewaySettings, identity: Identity) -> str:
    """Return the roots that came with the certificate but are not in the roots file, as PEM.

    Raises CertificateError: the file cannot be read.
    """
    listed = set(pem.read_certificates(_roots(settings.roots_file).encode()))
    surplus = [each for each in pem.read_certificates(identity.roots.encode()) if each not in listed]
    return pem.write_certificates(*surplus).decode() if surplus else ""


def read_secret(settings: GatewaySettings) -> tuple[str, str, str] | None:
    """Return chain, key and roots from an earlier run, or None if they cannot be used."""
    directory = Path(settings.directory)
    try:
        certificate = _content(directory / IDENTITY_FILE)["tls_certificate"]
        roots = _content(directory / ROOTS_FILE)["validation_context"]["trusted_ca"]["inline_string"]
        return (
            certificate["certificate_chain"]["inline_string"],
            certificate["private_key"]["inline_string"],
            roots,
        )
    except OSError, ValueError, LookupError, TypeError:
        return None


def merged(*texts: str) -> str:
    certificates = dict.fromkeys(
        certificate for text in texts for certificate in pem.read_certificates(text.encode())
    )
    return pem.write_certificates(*certificates).decode()


def _roots(path: str) -> str:
    try:
        text = read_file(path, CA_FILE_BYTES).decode("ascii")
    except (OSError, ValueError) as error:
        raise CertificateError(f"roots {path} cannot be read: {error}; give a file of PEM roots") from error
    return _read(path, text)


def _read(what: str, text: str) -> str:
    try:
        pem.read_certificates(text.encode())
    except ValueError as error:
        raise CertificateError(f"roots {what} cannot be read: {error}; give PEM roots") from error
    return text


def _secret(name: str, kind: str, content: Mapping[str, Any]) -> str:
    # JSON is also valid YAML, so this needs no YAML library.
    return (
        json.dumps({"resources": [{"@type": f"{_TLS}.Secret", "name": name, kind: content}]}, indent=1) + "\n"
    )


def _content(path: Path) -> dict[str, Any]:
    content: dict[str, Any] = json.loads(path.read_text("utf-8"))["resources"][0]
    return content
