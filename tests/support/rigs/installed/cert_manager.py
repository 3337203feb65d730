"""A stand-in for cert-manager's controller, with one issuer that has a CA's key.

It approves and signs every CertificateRequest, and writes the Secret of every Certificate once. It renews
nothing. Like cert-manager, and unlike peerd, it does not backdate, and adds no usage that was not requested.
"""

import base64
import re
import threading
import time
import traceback
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from peerd.identity.ca_bundle import load_bundle
from peerd.operate.trees import Tree
from tests.support.apiserver import ApiFailure
from tests.support.builders.kube_objects import condition, kube_object
from tests.support.rigs.installed.cluster import InstalledCluster

_VERSION = "cert-manager.io/v1"
_USAGES = {"server auth": ExtendedKeyUsageOID.SERVER_AUTH, "client auth": ExtendedKeyUsageOID.CLIENT_AUTH}
_SECONDS = {"h": 3600, "m": 60, "s": 1}


class CertManager:
    """*ca* is a directory of `peerd certs cluster`. `signed` has the names in all requests so far."""

    def __init__(self, cluster: InstalledCluster, ca: Path) -> None:
        self.signed: set[str] = set()
        self._cluster = cluster
        self._admin = cluster.api.admin
        self._ca = load_bundle(ca, time.time())
        self._ended = threading.Event()
        self._thread = threading.Thread(target=self._run, name="cert-manager", daemon=True)
        self._thread.start()

    def close(self) -> None:
        self._ended.set()
        self._thread.join()

    def _run(self) -> None:
        while not self._ended.wait(0.5):
            try:
                for request in self._admin.items(_VERSION, "CertificateRequest"):
                    if "status" not in request:
                        self._answer(request)
                for certificate in self._admin.items(_VERSION, "Certificate"):
                    if "status" not in certificate:
                        self._write_secret(certificate)
            except ApiFailure as failure:
                if failure.status not in {404, 429}:  # the requester has given up, or the kind is new
                    self._cluster.failure = str(failure)
            except Exception:  # noqa: BLE001 (otherwise this thread's error would be lost)
                self._cluster.failure = traceback.format_exc()

    def _answer(self, request: Tree) -> None:
        csr = x509.load_pem_x509_csr(base64.b64decode(request["spec"]["request"]))
        names = csr.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
        status = {
            "conditions": [condition("Approved"), condition("Ready", reason="Issued")],
            "certificate": _encode(self._sign(csr.subject, names, csr.public_key(), request["spec"])),
            "ca": _encode(self._ca.roots_pem),
        }
        self.signed.update(name.value for name in names)
        self._admin.set_status(request, status)

    def _write_secret(self, certificate: Tree) -> None:
        spec = certificate["spec"]
        assert spec["privateKey"]["algorithm"] == "RSA", "no other algorithm is simulated"
        key = rsa.generate_private_key(65537, spec["privateKey"]["size"])
        subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, spec["commonName"])])
        names = [*map(x509.DNSName, spec["dnsNames"]), *map(x509.UniformResourceIdentifier, spec["uris"])]
        files = {
            "tls.crt": self._sign(subject, x509.SubjectAlternativeName(names), key.public_key(), spec),
            "tls.key": key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption()),
            "ca.crt": self._ca.roots_pem,
        }
        secret = kube_object("Secret", spec["secretName"], certificate["metadata"]["namespace"])
        data = {name: _encode(content) for name, content in files.items()}
        self._admin.create(secret | {"type": "kubernetes.io/tls", "data": data})
        self._admin.set_status(certificate, {"conditions": [condition("Ready")]})

    def _sign(self, subject: x509.Name, names: x509.SubjectAlternativeName, key: Any, spec: Tree) -> bytes:
        """Return a leaf with the duration and usages in *spec*, followed by the intermediates."""
        issuer, now = self._ca.certificate, datetime.now(UTC)
        seconds = sum(int(n) * _SECONDS[unit] for n, unit in re.findall(r"(\d+)([hms])", spec["duration"]))
        authority = issuer.extensions.get_extension_for_class(x509.SubjectKeyIdentifier).value
        leaf = (
            x509.CertificateBuilder(issuer.subject, subject, key, x509.random_serial_number())
            .not_valid_before(now)
            .not_valid_after(now + timedelta(seconds=seconds))
            .add_extension(names, critical=not subject.rdns)
            .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
            .add_extension(
                x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(authority), critical=False
            )
        )
        if usages := [_USAGES[each] for each in spec.get("usages", ())]:
            leaf = leaf.add_extension(x509.ExtendedKeyUsage(usages), critical=False)
        signed = leaf.sign(self._ca.key, hashes.SHA256())
        return signed.public_bytes(Encoding.PEM) + self._ca.intermediates_pem


def _encode(content: bytes) -> str:
    return base64.b64encode(content).decode()
