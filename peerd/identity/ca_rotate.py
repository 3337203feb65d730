"""Rotate a cluster's CA (`peerd certs rotate`).

The functions `with…` return the files that change. *place* is their folder, or the name of their Secret.
"""

from pathlib import Path

from cryptography import x509
from cryptography.x509.oid import NameOID

from peerd.identity import pem
from peerd.identity.ca_bundle import CACERTS, BundleError, CaBundle, anchored, load_bundle
from peerd.identity.ca_create import make_cluster_ca, replace
from peerd.identity.x509_builder import Issuer

_CERTIFICATE, _KEY, _ROOTS, _CHAIN = CACERTS


def with_issuer(
    bundle: CaBundle, place: Path, root: Issuer, now: float, *, days: int, use_rsa: bool
) -> dict[str, bytes]:
    """Return the files of a new intermediate CA under *root*.

    Raises BundleError: *root* is not one of the cluster's roots, so workloads would not trust it.
    """
    if root.certificate not in bundle.roots:
        raise BundleError(
            f"{place / _ROOTS}: does not hold {pem.name_of(root.certificate)!r}; add it first with"
            " `peerd certs rotate --add-root`, and wait until workloads have it"
        )
    files = make_cluster_ca(root, cluster_of(bundle.certificate), now, days=days, use_rsa=use_rsa)
    return {name: files[name] for name in (_CHAIN, _CERTIFICATE, _KEY)}


def with_root(bundle: CaBundle, root: x509.Certificate) -> dict[str, bytes]:
    return {} if root in bundle.roots else {_ROOTS: pem.write_certificates(*bundle.roots, root)}


def without_root(bundle: CaBundle, place: Path, root: x509.Certificate) -> dict[str, bytes]:
    """Return the files without *root*.

    Raises BundleError: the signing certificate still depends on *root*.
    """
    left = tuple(each for each in bundle.roots if each != root)
    if not anchored(bundle.top, left):
        raise BundleError(
            f"{place / _CERTIFICATE}: is signed under {pem.name_of(root)!r}; switch the issuer"
            " first with `peerd certs rotate --issuer`, and wait until workloads have new certificates"
        )
    return {_ROOTS: pem.write_certificates(*left)} if root in bundle.roots else {}


def new_issuer(directory: Path, root: Issuer, now: float, *, days: int, use_rsa: bool) -> None:
    """Replace the signing certificate and key in *directory*. *root* issues the new certificate."""
    files = with_issuer(_load(directory, now), directory, root, now, days=days, use_rsa=use_rsa)
    # Between these writes the files do not match each other, so a running peerd keeps its old CA until the
    # last file is written.
    for name, content in files.items():
        replace(directory / name, content)


def add_root(directory: Path, certificate: x509.Certificate, now: float) -> None:
    """Make the cluster trust one more root. Raises BundleError if the root is already trusted."""
    if not (files := with_root(_load(directory, now), certificate)):
        raise BundleError(f"{directory / _ROOTS}: already holds {pem.name_of(certificate)!r}")
    replace(directory / _ROOTS, files[_ROOTS])


def remove_root(directory: Path, certificate: x509.Certificate, now: float) -> None:
    """Remove one of the cluster's trusted roots. Raises BundleError if it is none, or is still needed."""
    if not (files := without_root(_load(directory, now), directory, certificate)):
        raise BundleError(f"{directory / _ROOTS}: does not hold {pem.name_of(certificate)!r}")
    replace(directory / _ROOTS, files[_ROOTS])


def is_renewed(bundle: CaBundle, root: x509.Certificate) -> bool:
    """Whether *bundle* has another certificate with *root*'s name and key. Then *root* is not needed."""
    return any(
        (each.subject, pem.spki(each)) == (root.subject, pem.spki(root))
        for each in bundle.roots
        if each != root
    )


def _load(directory: Path, now: float) -> CaBundle:
    bundle = load_bundle(directory, now)
    if not (directory / _CERTIFICATE).exists():
        raise BundleError(
            f"{directory}: holds tls.crt, which another tool owns; rotate the CA with that tool"
        )
    return bundle


def cluster_of(certificate: x509.Certificate) -> str:
    """Return the cluster name that `peerd certs cluster` wrote into a CA certificate, or an empty string."""
    return pem.subject_part(certificate, NameOID.LOCALITY_NAME)
