"""Rotate a cluster's CA by changing its files on disk (`peerd certs rotate`)."""

from pathlib import Path

from cryptography import x509
from cryptography.x509.oid import NameOID

from peerd.identity import pem
from peerd.identity.ca_bundle import CACERTS, BundleError, CaBundle, anchored, load_bundle
from peerd.identity.ca_create import make_cluster_ca, replace
from peerd.identity.x509_builder import Issuer

_CERTIFICATE, _KEY, _ROOTS, _CHAIN = CACERTS


def new_issuer(directory: Path, root: Issuer, now: float, *, days: int, use_rsa: bool) -> None:
    """Replace the signing certificate and key in *directory*. *root* issues the new certificate.

    Raises BundleError: *root* is not one of the cluster's roots, so workloads would not trust it.
    """
    bundle = _load(directory, now)
    if root.certificate not in bundle.roots:
        raise BundleError(
            f"{directory / _ROOTS}: does not hold {pem.name_of(root.certificate)!r}; add it first with"
            " `peerd certs rotate --add-root`, and wait until workloads have it"
        )
    files = make_cluster_ca(root, cluster_of(bundle.certificate), now, days=days, use_rsa=use_rsa)
    # The roots stay as they are. Between these writes the files do not match each other, so a running peerd
    # keeps its old CA until the last file is written.
    for name in (_CHAIN, _CERTIFICATE, _KEY):
        replace(directory / name, files[name])


def add_root(directory: Path, certificate: x509.Certificate, now: float) -> None:
    """Make the cluster trust one more root. Raises BundleError if the root is already trusted."""
    bundle = _load(directory, now)
    if certificate in bundle.roots:
        raise BundleError(f"{directory / _ROOTS}: already holds {pem.name_of(certificate)!r}")
    replace(directory / _ROOTS, pem.write_certificates(*bundle.roots, certificate))


def remove_root(directory: Path, certificate: x509.Certificate, now: float) -> None:
    """Remove one of the cluster's trusted roots.

    Raises BundleError: *certificate* is not one of the cluster's roots, or the signing certificate still
    depends on this root.
    """
    bundle = _load(directory, now)
    left = tuple(each for each in bundle.roots if each != certificate)
    if len(left) == len(bundle.roots):
        raise BundleError(f"{directory / _ROOTS}: does not hold {pem.name_of(certificate)!r}")
    if not anchored(bundle.top, left):
        raise BundleError(
            f"{directory / _CERTIFICATE}: is signed under {pem.name_of(certificate)!r}; switch the issuer"
            " first with `peerd certs rotate --issuer`, and wait until workloads have new certificates"
        )
    replace(directory / _ROOTS, pem.write_certificates(*left))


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
