"""Certificates of a test mesh: one root, an intermediate per cluster, leaves with SPIFFE ids."""

import datetime as dt
import time

from peerd.identity import pem, x509_builder
from peerd.transport.tls import TlsMaterial, public_key_sha256
from tests.support.builders import cas

PEERD = "spiffe://cluster.local/ns/istio-system/sa/peerd"


class Authority:
    def __init__(self, name, parent=None):
        self.name = name
        self.parent = parent
        self.issuer = cas.ca(name, time.time(), issuer=parent and parent.issuer)
        self.certificate = self.issuer.certificate
        self.key = self.issuer.key

    @property
    def pem(self):
        return pem.write_certificates(self.certificate)

    @property
    def root(self):
        return self if self.parent is None else self.parent.root

    @property
    def key_sha256(self):
        return public_key_sha256(self.certificate)

    def leaf(self, uri=PEERD, *, days=1.0, roots=None, valid=None):
        """The result trusts *roots*, by default this CA's root. *valid*, two times, overrides *days*."""
        key, now = pem.new_key(), dt.datetime.now(dt.UTC)
        names = [x509_builder.uri_san(uri)]
        valid = valid or (now, now + dt.timedelta(days=days))
        leaf = x509_builder.sign_leaf(self.issuer, key.public_key(), names, *valid)
        chain = pem.write_certificates(leaf) + (self.pem if self.parent else b"")
        return TlsMaterial(chain, pem.write_key(key), self.root.pem if roots is None else roots)
