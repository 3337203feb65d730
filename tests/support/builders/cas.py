"""CA files for tests, and a clock that the test sets."""

import base64
import datetime as dt
import shutil
import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from peerd.identity import ca_create, pem, x509_builder
from peerd.identity.ca_bundle import parse_bundle
from peerd.identity.x509_builder import Issuer
from tests.support.builders.kube_objects import kube_object

DAY = 86_400.0
NOW = 1_800_000_000.0  # 2027-01-15; no test reads the real clock


@dataclass
class Turned:
    now: float = NOW

    def time(self):
        return self.now

    def monotonic(self):
        return self.now


def bundle_of(files, now=NOW):
    return parse_bundle(files, Path("memory"), now)


def cluster_files(root, cluster="east", now=NOW, **options):
    return ca_create.make_cluster_ca(root, cluster, now, **options)


def self_signed_files(now=NOW, *, use_rsa=False):
    root = ca_create.make_root("test", now, use_rsa=use_rsa)
    return ca_create.cacerts_files(root.certificate, root.key, (), (root.certificate,))


def three_level_files(now=NOW, *, use_rsa=False):
    """Make a chain of three CAs: a root, an intermediate policy CA, and the cluster's CA."""
    root = ca_create.make_root("test", now, use_rsa=use_rsa)
    policy = ca("policy", now, issuer=root, path_length=1, use_rsa=use_rsa)
    cluster = ca("cluster", now, issuer=policy, path_length=0, use_rsa=use_rsa)
    return ca_create.cacerts_files(
        cluster.certificate, cluster.key, (policy.certificate, root.certificate), (root.certificate,)
    )


def ca(name, now=NOW, *, issuer=None, path_length=None, days=365, use_rsa=False):
    key = pem.new_key(use_rsa=use_rsa)
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
    certificate = x509_builder.sign_ca(
        subject,
        key,
        x509_builder.utc(now),
        x509_builder.utc(now + days * DAY),
        issuer=issuer,
        path_length=path_length,
    )
    return Issuer(certificate, key)


def csr(key=None, *, common_name="", uri=""):
    """Make a request like ztunnel's: P-256, empty subject, one URI SAN."""
    key = key or ec.generate_private_key(ec.SECP256R1())
    names = [x509.NameAttribute(NameOID.COMMON_NAME, common_name)] if common_name else []
    builder = x509.CertificateSigningRequestBuilder().subject_name(x509.Name(names))
    if uri:
        builder = builder.add_extension(
            x509.SubjectAlternativeName([x509.UniformResourceIdentifier(uri)]), critical=False
        )
    return builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM).decode()


def openssl_verify(chain, now, *, purpose, strict=True):
    """Run `openssl verify` on the answer of CreateCertificate, for *purpose* (sslclient or sslserver)."""
    if shutil.which("openssl") is None:
        pytest.skip("no openssl command on this machine")
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        for file, content in (("leaf", chain[0]), ("roots", chain[-1]), ("middle", "".join(chain[1:-1]))):
            (directory / file).write_text(content)
        command = ["openssl", "verify", *(["-x509_strict"] if strict else []), "-purpose", purpose]
        command += ["-attime", str(int(now))]
        command += ["-CAfile", str(directory / "roots"), "-untrusted", str(directory / "middle")]
        if len(chain) == 2:
            del command[-2:]
        done = subprocess.run(
            [*command, str(directory / "leaf")], capture_output=True, text=True, check=False, timeout=30
        )
    assert done.returncode == 0, done.stdout + done.stderr


def revocations(issuer, *serials):
    """Make a revocation list. The first serial number has the latest revocation date."""
    now = dt.datetime.now(dt.UTC)
    crl = (
        x509.CertificateRevocationListBuilder()
        .issuer_name(issuer.certificate.subject)
        .last_update(now)
        .next_update(now + dt.timedelta(days=1))
    )
    for age, serial in enumerate(serials):
        entry = x509.RevokedCertificateBuilder().serial_number(serial)
        crl = crl.add_revoked_certificate(entry.revocation_date(now - dt.timedelta(hours=age)).build())
    return crl.sign(issuer.key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)


CA = x509.BasicConstraints(ca=True, path_length=None)


def constrained(permitted=(), excluded=()):
    return x509.NameConstraints(list(permitted) or None, list(excluded) or None)


def a_ca(issuer, *extensions):
    key = pem.new_key()
    builder = (
        x509.CertificateBuilder()
        .subject_name(x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "mesh")]))
        .issuer_name(issuer.certificate.subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(x509_builder.utc(NOW - DAY))
        .not_valid_after(x509_builder.utc(NOW + 30 * DAY))
    )
    for extension in extensions:
        builder = builder.add_extension(extension, critical=True)
    return Issuer(builder.sign(issuer.key, hashes.SHA256()), key)


def files_of(ca, root):
    return ca_create.cacerts_files(ca.certificate, ca.key, (), (root.certificate,))


def secret(name, files):
    data = {key: base64.b64encode(value).decode() for key, value in files.items()}
    return kube_object("Secret", name, "istio-system", data=data)
