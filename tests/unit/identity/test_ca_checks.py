"""peerd refuses a CA at load time if clients would refuse it later. OpenSSL must give the same result."""

from pathlib import Path

import pytest
from cryptography import x509
from cryptography.x509 import DNSName, NameOID, UniformResourceIdentifier
from cryptography.x509.oid import ExtendedKeyUsageOID

from peerd.identity import ca_checks, own_certificate, pem, x509_builder
from peerd.identity.ca_bundle import BundleError, load_bundle
from tests.support.builders import cas
from tests.support.builders.cas import CA, DAY, NOW, a_ca, constrained, files_of

SERVER, CLIENT = ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH
ACME = x509.DirectoryName(x509.Name([x509.NameAttribute(NameOID.ORGANIZATION_NAME, "acme")]))
IDENTITY = UniformResourceIdentifier("spiffe://cluster.local/ns/shop/sa/reviews")


def usage(*allowed):
    names = "digital_signature content_commitment key_encipherment data_encipherment key_agreement"
    names += " key_cert_sign crl_sign encipher_only decipher_only"
    return x509.KeyUsage(**{name: name in allowed for name in names.split()})


def verify_for_both(chain):
    for purpose in ("sslclient", "sslserver"):
        cas.openssl_verify(chain, NOW, purpose=purpose, strict=False)


REFUSED = {
    "no basic constraints": ([], "is not a CA"),
    "CA:FALSE": ([x509.BasicConstraints(ca=False, path_length=None)], "is not a CA"),
    "cannot sign": ([CA, usage("digital_signature")], "keyCertSign is missing"),
    "for servers only": ([CA, x509.ExtendedKeyUsage([SERVER])], "leaves out clientAuth"),
    "for clients only": ([CA, x509.ExtendedKeyUsage([CLIENT])], "leaves out serverAuth"),
}


@pytest.mark.parametrize("name", REFUSED)
def test_a_ca_that_openssl_refuses_is_refused(name):
    extensions, message = REFUSED[name]
    root = cas.ca("root")
    ca = a_ca(root, *extensions)
    leaf = x509_builder.sign_leaf(
        ca, pem.new_key().public_key(), [IDENTITY], x509_builder.utc(NOW), x509_builder.utc(NOW + DAY)
    )
    chain = tuple(pem.write_certificates(each).decode() for each in (leaf, ca.certificate, root.certificate))
    with pytest.raises(AssertionError):
        verify_for_both(chain)
    with pytest.raises(BundleError, match=message):
        cas.bundle_of(files_of(ca, root))


def test_a_ca_for_servers_and_clients_is_taken():
    root = cas.ca("root")
    assert cas.bundle_of(files_of(a_ca(root, CA, x509.ExtendedKeyUsage([SERVER, CLIENT])), root))


def test_a_ca_that_only_ztunnel_refuses_is_refused():
    root = cas.ca("root")
    with pytest.raises(BundleError, match="constrains directory names"):
        cas.bundle_of(files_of(a_ca(root, CA, constrained([ACME])), root))


def test_a_root_without_extensions_is_taken():
    """Old corporate roots are X.509 version 1. OpenSSL 3.0 made these files."""
    bundle = load_bundle(Path(__file__).parent / "version_1_root", NOW)
    assert bundle.roots[0].version is x509.Version.v1
    own = own_certificate.identity_certificate(bundle, IDENTITY.value, NOW)
    chain = tuple(
        pem.write_certificates(each).decode()
        for each in (*pem.read_certificates(own.certificate_chain), *bundle.roots)
    )
    verify_for_both(chain)


@pytest.mark.parametrize(
    ("constraints", "allowed"),
    [
        (constrained([UniformResourceIdentifier("cluster.local")]), True),
        (constrained([UniformResourceIdentifier(".local")]), True),
        (constrained([UniformResourceIdentifier("acme.example")]), False),
        (constrained([UniformResourceIdentifier(".cluster.local")]), False),
        (constrained([], [UniformResourceIdentifier("cluster.local")]), False),
        (constrained([], [UniformResourceIdentifier("acme.example")]), True),
        (constrained([DNSName("acme.example")]), True),  # does not limit identities
    ],
)
def test_names_that_a_ca_does_not_allow_are_reported(constraints, allowed):
    root = cas.ca("root")
    ca = a_ca(root, CA, constraints)
    own = own_certificate.identity_certificate(cas.bundle_of(files_of(ca, root)), IDENTITY.value, NOW)
    chain = (
        *(pem.write_certificates(each).decode() for each in pem.read_certificates(own.certificate_chain)),
        pem.write_certificates(root.certificate).decode(),
    )
    faults = ca_checks.name_faults((ca.certificate, root.certificate), [IDENTITY])
    if allowed:
        cas.openssl_verify(chain, NOW, purpose="sslclient", strict=False)
        assert not faults
    else:
        with pytest.raises(AssertionError, match=r"permitted subtree|excluded subtree"):
            cas.openssl_verify(chain, NOW, purpose="sslclient", strict=False)
        assert "does not allow certificates for spiffe://cluster.local/ns/shop/sa/reviews" in faults[0]


def test_constraints_on_hosts():
    ca = a_ca(cas.ca("root"), CA, constrained([DNSName("svc")]))
    names = [x509_builder.host_san(each) for each in ("istiod.istio-system.svc", "localhost", "127.0.0.1")]
    assert [each.split("for ")[1].split()[0] for each in ca_checks.name_faults([ca.certificate], names)] == [
        "localhost"
    ]
