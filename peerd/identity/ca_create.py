"""Make root CAs. Also make an intermediate CA for each cluster, as files in the `cacerts` layout."""

import os
import shutil
import tempfile
from hashlib import sha256
from pathlib import Path

from cryptography import x509
from cryptography.x509.oid import NameOID

from peerd.files import read_file
from peerd.identity import pem, x509_builder
from peerd.identity.ca_bundle import CACERTS, BundleError, present_files
from peerd.identity.pem import CaKey, PemError
from peerd.identity.x509_builder import Issuer
from peerd.limits import CA_FILE_BYTES
from peerd.state.journal import DISK

ROOT_DAYS = 3650
CLUSTER_DAYS = 730
ROOT_FILES = ("root-cert.pem", "root-key.pem")

_DAY = 86_400
_MADE_BY = "`peerd certs root` makes it"


class AlreadyThereError(Exception):
    """A file exists already and would be overwritten. Nothing was written."""


def make_root(organization: str, now: float, *, days: int = ROOT_DAYS, use_rsa: bool = False) -> Issuer:
    """Make a root that signs itself. Its key should be kept offline. *now* is in Unix seconds."""
    key = pem.new_key(use_rsa=use_rsa)
    certificate = x509_builder.sign_ca(
        # During a rotation there are two roots. Their names must differ, because verifiers find an issuer by
        # name.
        _subject(organization, f"Root CA {sha256(pem.spki(key)).hexdigest()[:8]}"),
        key,
        x509_builder.utc(now),
        x509_builder.utc(now + days * _DAY),
    )
    return Issuer(certificate, key)


def make_cluster_ca(
    root: Issuer, cluster: str, now: float, *, days: int = CLUSTER_DAYS, use_rsa: bool = False
) -> dict[str, bytes]:
    """Make an intermediate CA for one cluster. Return the four files of `cacerts`, by name.

    The new CA allows no CA below itself, and expires no later than *root*.
    """
    key = pem.new_key(use_rsa=use_rsa)
    end = min(now + days * _DAY, root.certificate.not_valid_after_utc.timestamp())
    if end <= now:
        raise BundleError("the root has expired; make a new one with `peerd certs root`")
    organization = pem.subject_part(root.certificate, NameOID.ORGANIZATION_NAME)
    certificate = x509_builder.sign_ca(
        _subject(organization or "peerd", "Intermediate CA", cluster),
        key,
        x509_builder.utc(now),
        x509_builder.utc(end),
        issuer=root,
        path_length=0,
    )
    return cacerts_files(certificate, key, (), (root.certificate,))


def cacerts_files(
    certificate: x509.Certificate,
    key: CaKey,
    above: tuple[x509.Certificate, ...],
    roots: tuple[x509.Certificate, ...],
) -> dict[str, bytes]:
    """Return the four files of Istio's layout. `cert-chain.pem` starts with the signing certificate."""
    contents = (
        pem.write_certificates(certificate),
        pem.write_key(key),
        pem.write_certificates(*roots),
        pem.write_certificates(certificate, *above),
    )
    return dict(zip(CACERTS, contents, strict=True))


def root_files(root: Issuer) -> dict[str, bytes]:
    return dict(
        zip(ROOT_FILES, (pem.write_certificates(root.certificate), pem.write_key(root.key)), strict=True)
    )


def load_root(directory: Path) -> Issuer:
    """Read the files that `root_files` returned. Raises BundleError with the file's name."""
    certificate = load_root_certificate(directory)
    certificate_file, key_file = ROOT_FILES
    key = read_key_file(directory / key_file, _MADE_BY)
    if pem.spki(certificate) != pem.spki(key):
        raise BundleError(f"{directory / key_file}: is not the key of {certificate_file}")
    return Issuer(certificate, key)


def load_root_certificate(directory: Path) -> x509.Certificate:
    """Read a root's certificate. Raises BundleError with the file's name."""
    path = directory / ROOT_FILES[0]
    try:
        certificates = pem.read_certificates(_read(path, _MADE_BY))
    except PemError as error:
        raise BundleError(f"{path}: {error}") from error
    if len(certificates) != 1:
        raise BundleError(f"{path}: holds {len(certificates)} certificates; expected the one root")
    return certificates[0]


def read_key_file(path: Path, fix: str) -> CaKey:
    """Read a CA's key.

    Raises BundleError with the file's name. If the file cannot be read, the message includes *fix*.
    """
    try:
        return pem.read_key(_read(path, fix))
    except PemError as error:
        raise BundleError(f"{path}: {error}") from error


def _read(path: Path, fix: str) -> bytes:
    try:
        return read_file(path, CA_FILE_BYTES)
    except OSError as error:
        raise BundleError(f"{path}: cannot be read: {error.strerror}; {fix}") from error


def write_new(directory: Path, files: dict[str, bytes]) -> None:
    """Write *files* into *directory*, which is made if necessary. Only the owner can read the files.

    Raises:
        AlreadyThereError: one of the files exists; none is written.
        OSError: the directory cannot be written. Files that were written are removed again.
    """
    present = [name for name in files if (directory / name).exists()]
    if present:
        raise AlreadyThereError(
            f"{directory}: {', '.join(present)} already there; choose another directory, or move the files"
        )
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    written: list[Path] = []
    try:
        for name, content in files.items():
            written.append(directory / name)
            _write(directory / name, content)
    except BaseException:
        for path in written:
            path.unlink(missing_ok=True)
        raise


def replace(path: Path, content: bytes) -> None:
    """Replace one file atomically: a reader sees either the old or the new content."""
    temporary = path.with_name(f".{path.name}.new")
    temporary.unlink(missing_ok=True)
    try:
        _write(temporary, content)
        temporary.replace(path)
    except BaseException:
        temporary.unlink(missing_ok=True)
        raise


def _write(path: Path, content: bytes) -> None:
    try:
        with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
            file.write(content)
            file.flush()
            os.fsync(file.fileno())
    except OSError as error:
        # Add the path, because the error for a full disk does not name the file.
        raise OSError(error.errno, error.strerror, str(path)) from error


def _subject(organization: str, role: str, locality: str = "") -> x509.Name:
    names = [
        x509.NameAttribute(NameOID.ORGANIZATION_NAME, organization),
        x509.NameAttribute(NameOID.COMMON_NAME, role),
    ]
    if locality:
        names.append(x509.NameAttribute(NameOID.LOCALITY_NAME, locality))
    return x509.Name(names)


def ensure_self_signed(directory: Path, organization: str, now: float) -> Path:
    """If *directory* has no CA yet, create a self-signed CA there, in the `cacerts` layout.

    The files are made in another directory, which is then renamed. So a reader sees all files or none, and
    two racing processes use the same CA. Only the owner can read the keys. Returns *directory*.

    Raises BundleError: the directory cannot be created, is not writable, or contains other files.
    """
    try:
        if not present_files(directory):
            _make(directory, organization, now)
    except OSError as error:
        raise BundleError(f"{directory}: a self-signed CA cannot be kept there: {error.strerror}") from error
    return directory


def _make(directory: Path, organization: str, now: float) -> None:
    directory.parent.mkdir(parents=True, exist_ok=True)
    temporary = Path(tempfile.mkdtemp(prefix=f".{directory.name}.", dir=directory.parent))  # 0700
    try:
        root = make_root(organization, now)
        write_new(temporary, cacerts_files(root.certificate, root.key, (), (root.certificate,)))
        _rename(temporary, directory)
    finally:
        shutil.rmtree(temporary, ignore_errors=True)


def _rename(temporary: Path, directory: Path) -> None:
    try:
        temporary.rename(directory)  # atomic; it fails if the directory exists and is not empty
    except OSError as error:
        if present_files(directory):
            return  # another process created the CA first
        raise BundleError(
            f"{directory}: a self-signed CA cannot be put there: {error.strerror};"
            " use a new path, or an empty directory that is not a mount point"
        ) from error
    DISK.sync_names(directory.parent)
