"""The CA's files: a signing certificate and its key, the chain above it, and the roots that clients trust.

peerd reads two file layouts (wire-contract §5.2). One is Istio's `cacerts` (`ca-cert.pem`, `ca-key.pem`,
`root-cert.pem`, `cert-chain.pem`, optionally `ca-crl.pem`). The other is a kubernetes.io/tls Secret
(`tls.crt`, `tls.key`, `ca.crt`), as written by cert-manager. If the files do not match each other, all of
them are refused.
"""

import math
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import InvalidSignature

from peerd import limits
from peerd.files import read_file
from peerd.identity import ca_checks, pem
from peerd.identity.pem import CaKey, PemError
from peerd.identity.x509_builder import Issuer

CACERTS = ("ca-cert.pem", "ca-key.pem", "root-cert.pem", "cert-chain.pem")
CRL = "ca-crl.pem"
TLS_SECRET = ("tls.crt", "tls.key", "ca.crt")


class BundleError(ValueError):
    """The files cannot serve as a CA. The message gives the file's name, the problem and the fix."""


@dataclass(frozen=True, slots=True)
class CaBundle:
    """A CA that can sign.

    `certificate` signs with `key`. `intermediates` holds `certificate` and the CAs above it, without the
    root. `intermediates` is empty if `certificate` is itself a root. `roots` are the certificates in the root
    file, in the file's order (decision D42). `crl` is the unchanged content of `ca-crl.pem`, or empty.
    `damaged_crl` has the content instead if that file was damaged when peerd started.
    `changed` is the time of the last known change to any of the files, in Unix seconds. It is 0 if no change
    time is known.
    """

    certificate: x509.Certificate
    key: CaKey = field(repr=False, compare=False)  # key objects cannot be compared
    intermediates: tuple[x509.Certificate, ...]
    roots: tuple[x509.Certificate, ...]
    crl: bytes = b""
    damaged_crl: bytes | None = None
    source: str = ""
    changed: float = field(default=0.0, compare=False)
    # `intermediates` and `roots` as PEM. They are encoded only once, because they are sent with every issued
    # certificate.
    intermediates_text: tuple[str, ...] = field(init=False, repr=False, compare=False)
    roots_text: str = field(init=False, repr=False, compare=False)
    # When the chain or its root expires, in Unix seconds. Stored, to avoid repeated signature checks.
    not_after: float = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        texts = tuple(pem.write_certificates(each).decode("ascii") for each in self.intermediates)
        object.__setattr__(self, "intermediates_text", texts)
        object.__setattr__(self, "roots_text", pem.write_certificates(*self.roots).decode("ascii"))
        # A renewed root may be present twice, with the same key. Verifiers need only one valid copy.
        ends = [
            root.not_valid_after_utc.timestamp()
            for root in self.signing_roots
            if not ca_checks.ca_fault(root, len(self.intermediates))
        ]
        object.__setattr__(self, "not_after", min(self.chain_not_after, max(ends, default=math.inf)))

    @property
    def issuer(self) -> Issuer:
        return Issuer(self.certificate, self.key)

    @property
    def roots_pem(self) -> bytes:
        return self.roots_text.encode("ascii")

    @property
    def intermediates_pem(self) -> bytes:
        """Return the certificates that a server sends after its leaf."""
        return "".join(self.intermediates_text).encode("ascii")

    @property
    def top(self) -> x509.Certificate:
        """Return the highest CA below the root. If the signing certificate is a root, return that root."""
        return self.intermediates[-1] if self.intermediates else self.certificate

    @property
    def signing_roots(self) -> tuple[x509.Certificate, ...]:
        """Return the roots at the end of the signing chain. The signing certificate may itself be a root."""
        return tuple(root for root in self.roots if anchored(self.top, (root,)))

    @property
    def chain_not_after(self) -> float:
        """Return the earliest expiry time of `certificate` and `intermediates`, in Unix seconds."""
        path = self.intermediates or (self.certificate,)
        return min(each.not_valid_after_utc.timestamp() for each in path)


def present_files(directory: Path) -> tuple[str, ...]:
    return tuple(name for name in (*CACERTS, *TLS_SECRET, CRL) if (directory / name).exists())


def read_files(directory: Path) -> dict[str, bytes]:
    """Return the content of every CA file in *directory*, by name.

    Raises BundleError if the directory has no CA, or if a file is missing, unreadable or too large.
    """
    files = {name: read_ca_file(directory / name) for name in present_files(directory)}
    if not files:
        raise BundleError(
            f"{directory}: holds no CA; expected either Istio's files ({', '.join(CACERTS)}) or those of a"
            f" TLS Secret ({', '.join(TLS_SECRET)}); `peerd certs cluster` writes Istio's files"
        )
    return one_layout(files, str(directory))


def one_layout(files: Mapping[str, bytes], where: str) -> dict[str, bytes]:
    """Return the files of one complete layout. If both layouts exist, prefer `tls.crt`, as istiod does.

    Raises BundleError: a file is missing, or the two layouts hold different CAs.
    """
    layout = TLS_SECRET if TLS_SECRET[0] in files else CACERTS
    if len({_first_block(files[name]) for name in (TLS_SECRET[0], CACERTS[0]) if name in files}) > 1:
        raise BundleError(
            f"{where}: ca-cert.pem and tls.crt hold different certificates, and only one CA can sign;"
            " remove the files of the CA that should not sign"
        )
    missing = [name for name in layout if name not in files]
    if missing:
        raise BundleError(f"{where}: {', '.join(missing)} missing; a CA needs all of {', '.join(layout)}")
    return {name: files[name] for name in (*layout, CRL) if name in files}


def load_bundle(directory: Path, now: float, *, at_start: bool = False) -> CaBundle:
    """Read and check the CA in *directory*. *now* is in Unix seconds.

    With *at_start*, a damaged revocation list is ignored, because there is no earlier CA to fall back on.

    Raises BundleError: the CA is unusable; the message names the file and the problem.
    """
    return parse_bundle(read_files(directory), directory, now, _changed(directory), at_start=at_start)


def _changed(directory: Path) -> float:
    """Use ctime, because a copied file may keep the mtime of its original."""
    try:
        return max(((directory / name).stat().st_ctime for name in present_files(directory)), default=0.0)
    except OSError:
        return 0.0


def parse_bundle(
    files: dict[str, bytes], directory: Path, now: float, changed: float = 0.0, *, at_start: bool = False
) -> CaBundle:
    """Make a bundle from the result of `read_files`. Raises BundleError like `load_bundle`."""
    if CACERTS[0] in files:
        certificate_file, key_file, root_file, chain_file = CACERTS
        above = _certificates(directory / chain_file, files[chain_file], may_be_empty=True)
    else:
        certificate_file, key_file, root_file = TLS_SECRET
        chain_file = certificate_file
        above = ()
    # The signing certificate comes first. Its issuers may follow it, as in cert-manager's tls.crt.
    certificate, *issuers = _certificates(directory / certificate_file, files[certificate_file])
    above = (*issuers, *above)
    roots = _certificates(directory / root_file, files[root_file])
    try:
        key = pem.read_key(files[key_file])
    except PemError as error:
        raise BundleError(f"{directory / key_file}: {error}") from error

    if pem.spki(certificate) != pem.spki(key):
        raise BundleError(
            f"{directory / key_file}: is not the key of {certificate_file};"
            " use the pair that belongs together"
        )
    path = _path_to_root(certificate, above, roots)
    if not anchored(path[-1], roots):
        issuer = path[-1].issuer.rfc4514_string() or "a CA without a name"
        file = certificate_file if len(path) == 1 else chain_file
        raise BundleError(
            f"{directory / file}: {pem.name_of(path[-1])!r} was issued by {issuer!r}, which is neither in"
            f" {chain_file} nor in {root_file}; add it, or use the files of one CA"
        )
    _check_path(path, roots, (directory / certificate_file, directory / chain_file), now)
    _check_root(path, roots, directory / root_file, now)
    crl, damaged = files.get(CRL, b""), None
    if CRL in files and (problem := pem.readable_revocation_lists(crl)[1]):
        if not at_start:
            raise BundleError(f"{directory / CRL}: is not a PEM certificate revocation list: {problem}")
        crl, damaged = b"", crl  # so that ConfigMap istio-ca-crl keeps the last good revocation list
    return CaBundle(
        certificate=certificate,
        key=key,
        intermediates=tuple(each for each in path if each not in roots),
        roots=roots,
        crl=crl,
        damaged_crl=damaged,
        source=str(directory),
        changed=changed,
    )


def _first_block(content: bytes) -> bytes:
    return b"".join(content.partition(b"-----END")[0].split())


def read_ca_file(path: Path) -> bytes:
    try:
        return read_file(path, limits.CA_FILE_BYTES)
    except OSError as error:
        raise BundleError(f"{path}: cannot be read: {error.strerror}") from error


def _certificates(path: Path, content: bytes, *, may_be_empty: bool = False) -> tuple[x509.Certificate, ...]:
    try:
        certificates = pem.read_certificates(content)
    except PemError as error:
        raise BundleError(f"{path}: {error}") from error
    if not certificates and not may_be_empty:
        raise BundleError(f"{path}: is empty; expected a PEM certificate")
    return certificates


def _path_to_root(
    certificate: x509.Certificate,
    above: tuple[x509.Certificate, ...],
    roots: tuple[x509.Certificate, ...],
) -> tuple[x509.Certificate, ...]:
    """Return the signing certificate and the CAs above it. Omit the root unless it is the signer."""
    path = [certificate]
    while not anchored(path[-1], roots):
        issuer = next((each for each in above if each not in path and issued(each, path[-1])), None)
        if issuer is None:
            break
        path.append(issuer)
    return tuple(path)


def anchored(certificate: x509.Certificate, roots: tuple[x509.Certificate, ...]) -> bool:
    return certificate in roots or any(issued(root, certificate) for root in roots)


def issued(issuer: x509.Certificate, below: x509.Certificate) -> bool:
    """Whether *issuer* has issued *below*. This checks the name and the key, but not the validity period."""
    try:
        below.verify_directly_issued_by(issuer)
    except ValueError, TypeError, InvalidSignature:
        return False
    return True


def _check_path(
    path: tuple[x509.Certificate, ...],
    roots: tuple[x509.Certificate, ...],
    files: tuple[Path, Path],
    now: float,
) -> None:
    """Check that every CA below the root may sign now, and that verifiers accept the signature on each."""
    for below, each in enumerate(path):
        fault = ca_checks.validity_fault(each, now) or ca_checks.ca_fault(each, below)
        if each not in roots:
            fault = fault or ca_checks.signature_fault(each)
        if fault:
            raise BundleError(f"{files[min(below, 1)]}: {fault}")


def _check_root(
    path: tuple[x509.Certificate, ...], roots: tuple[x509.Certificate, ...], file: Path, now: float
) -> None:
    """Check that at least one root above the path is valid. Roots are compared by key, not by name."""
    if path[-1] in roots:
        return
    above = [root for root in roots if issued(root, path[-1])]
    faults = [ca_checks.validity_fault(root, now) or ca_checks.ca_fault(root, len(path)) for root in above]
    if all(faults):
        raise BundleError(f"{file}: {faults[0]}")


def bundle_of(
    data: Mapping[str, bytes],
    where: str,
    now: float,
    *,
    self_made: bool = False,
    changed: float = 0.0,
    at_start: bool = False,
) -> CaBundle:
    """Return the CA in *data*, in either layout. *where* names the Secret in messages.

    *changed* is when the Secret last changed. *now* and *changed* are in Unix seconds. *at_start* has the
    same meaning as in `load_bundle`.

    *self_made* means that a control plane made the Secret for itself. In such a Secret, istiod leaves some
    entries empty, such as the chain. Old versions of istiod also left out the root, so the signing
    certificate is used as the root if there is none.

    Raises BundleError if the Secret has no CA or two CAs, or if the CA is incomplete or cannot sign.
    """
    files = {name: data[name] for name in (*CACERTS, *TLS_SECRET, CRL) if data.get(name) is not None}
    if self_made:
        files = {name: value for name, value in files.items() if value}
        files.setdefault("root-cert.pem", files.get("ca-cert.pem", b""))
        files.setdefault("cert-chain.pem", b"")
    return parse_bundle(one_layout(files, where), Path(where), now, changed, at_start=at_start)
