"""Peer certificates for real TLS handshakes. Each is issued under a real root and has at most one fault."""

import time

from peerd.identity import ca_create, own_certificate, pem, x509_builder
from peerd.transport.tls import TlsMaterial
from tests.support.builders import cas
from tests.support.builders.cas import DAY
from tests.support.builders.mesh_certs import PEERD

START = time.time() - 10 * DAY  # CAs are older than all other certificates of a test


def new_root():
    return ca_create.make_root("test", START)


def cluster_bundle(root, cluster):
    return cas.bundle_of(cas.cluster_files(root, cluster, START), time.time())


def material(bundle, uri=PEERD, *, now=None, roots=None, by_trust_domain=None):
    """Make a certificate for *uri*. It is valid for 24 hours, starting at the time *now*."""
    own = own_certificate.identity_certificate(bundle, uri, time.time() if now is None else now)
    return TlsMaterial(
        own.certificate_chain,
        own.private_key,
        bundle.roots_pem if roots is None else roots,
        by_trust_domain or {},
    )


def expired(bundle):
    return material(bundle, now=time.time() - 2 * DAY)


def not_yet_valid(bundle):
    return material(bundle, now=time.time() + DAY)


def two_names(bundle):
    key, now = pem.new_key(), time.time()
    names = [x509_builder.uri_san(PEERD), x509_builder.uri_san("spiffe://cluster.local/ns/shop/sa/reviews")]
    leaf = x509_builder.sign_leaf(
        bundle.issuer, key.public_key(), names, x509_builder.utc(now), x509_builder.utc(now + DAY)
    )
    chain = pem.write_certificates(leaf) + bundle.intermediates_pem
    return TlsMaterial(chain, pem.write_key(key), bundle.roots_pem)


def a_ca_as_leaf(bundle):
    """Present the cluster's CA certificate in place of a leaf certificate."""
    return TlsMaterial(bundle.intermediates_pem, pem.write_key(bundle.key), bundle.roots_pem)
