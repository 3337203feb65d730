"""peerd replaces its own certificates only when necessary. The next handshake uses the new certificate."""

from pathlib import Path
from types import SimpleNamespace

import pytest
from cryptography import x509

from peerd.identity import ca_create, own_certificate, pem
from peerd.identity.ca_bundle import load_bundle
from peerd.identity.certificate_signer import Additions, SigningError
from peerd.identity.own_certificate import CaIdentity, OwnTls
from peerd.model.identity import SpiffeId
from tests.support.builders import cas
from tests.support.builders.cas import DAY, NOW, Turned
from tests.support.reported import Reported

IDENTITY = "spiffe://td/ns/istio-system/sa/peerd"


class Ca:
    def __init__(self, days=30):
        self.root = ca_create.make_root("test", NOW)
        self.bundle = cas.bundle_of(cas.cluster_files(self.root, days=days))

    def current(self):
        return self.bundle


@pytest.fixture
def ca():
    return Ca()


def _own(ca, clock, **options):
    return OwnTls(ca.current, _identity, clock, **options)


def _identity(bundle, now):
    return own_certificate.identity_certificate(bundle, IDENTITY, now)


def _leaf(material):
    return x509.load_pem_x509_certificates(material.certificate_chain)[0]


def test_the_certificate_of_probes_follows_the_list_and_is_renewed(ca):
    clock, listed = Turned(), [Additions()]
    plain = _own(ca, clock)
    probes = own_certificate.WithPlaceholders(
        plain,
        lambda: listed[-1],
        lambda more: own_certificate.identity_certificate(ca.bundle, IDENTITY, clock.time(), additions=more),
    )
    assert probes.current() is plain.current()
    listed.append(Additions(("spiffe://west/x",)))
    first = probes.current()
    names = _leaf(first).extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    assert [each.value for each in names] == [IDENTITY, "spiffe://west/x", IDENTITY]
    assert probes.current() is first
    clock.now += DAY
    assert _leaf(probes.current()).not_valid_after_utc.timestamp() > clock.now + DAY / 2


def test_the_certificate_is_reused_for_half_its_lifetime(ca):
    clock = Turned()
    own = _own(ca, clock)
    first = own.current()

    clock.now = NOW + DAY / 2 - 1
    assert own.current() is first
    clock.now = NOW + DAY / 2
    second = own.current()

    assert _leaf(second).not_valid_after_utc.timestamp() == NOW + DAY * 1.5
    assert second.private_key != first.private_key


def test_a_new_issuer_counts_at_once(ca):
    """The next handshake has the new chain (decision D42)."""
    own = _own(ca, Turned())
    own.current()

    ca.bundle = cas.bundle_of(cas.cluster_files(ca.root))

    assert _leaf(own.current()).issuer == ca.bundle.certificate.subject
    _leaf(own.current()).verify_directly_issued_by(ca.bundle.certificate)


def test_roots_are_those_of_the_ca_and_of_other_trust_domains(ca):
    other = ca_create.make_root("other", NOW)
    theirs = pem.write_certificates(other.certificate)
    others = {}
    peers = _own(ca, Turned(), trust_domain=lambda: "td", other_roots=lambda: dict(others))
    server = _own(ca, Turned())

    assert peers.current().roots_by_trust_domain == {"td": ca.bundle.roots_pem}
    others["td"] = theirs  # for our own trust domain, only our own CA's roots count
    assert peers.current().roots_by_trust_domain == {"td": ca.bundle.roots_pem}
    del others["td"]
    others["west"] = theirs
    assert peers.current().roots_by_trust_domain == {"td": ca.bundle.roots_pem, "west": theirs}
    assert peers.current() is peers.current()
    assert server.current().roots_by_trust_domain == {}
    assert server.current().roots == ca.bundle.roots_pem


def test_a_new_trust_domain_counts_at_the_next_handshake(ca):
    domain = "td"

    def issued(bundle, now):
        return own_certificate.identity_certificate(
            bundle, f"spiffe://{domain}/ns/istio-system/sa/peerd", now
        )

    own = OwnTls(ca.current, issued, Turned(), trust_domain=lambda: domain)
    first = own.current()
    domain = "acme.example"

    second = own.current()

    san = _leaf(second).extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    identities = san.get_values_for_type(x509.UniformResourceIdentifier)
    assert identities == ["spiffe://acme.example/ns/istio-system/sa/peerd"]
    assert second.private_key != first.private_key
    assert second.roots_by_trust_domain.keys() == {"acme.example"}
    assert own.current() is second


def test_an_expired_ca_leaves_the_old_certificate():
    ca, clock = Ca(days=1), Turned()
    own = _own(ca, clock)
    first = own.current()

    clock.now = NOW + DAY
    assert own.current() is first
    with pytest.raises(SigningError, match="has expired"):
        _own(ca, clock).current()


# -- what is in them --------------------------------------------------------------------------------------


def _chain(own, bundle):
    blocks = own.certificate_chain.decode().split("-----BEGIN")[1:]
    return (*("-----BEGIN" + block for block in blocks), bundle.roots_text)


def test_the_server_answers_to_the_names_tools_look_for():
    """See wire-contract §5.2 and decision D35."""
    names = own_certificate.server_names("istio-system", "canary", ("peerd.example.org", "10.0.0.7"))

    assert names == (
        "peerd.example.org",
        "10.0.0.7",
        "istiod.istio-system.svc",
        "istiod-remote.istio-system.svc",
        "istio-pilot.istio-system.svc",
        "peerd.istio-system.svc",
        "istiod-canary.istio-system.svc",
        "peerd-canary.istio-system.svc",
        "localhost",
        "127.0.0.1",
        "::1",
    )


def test_the_server_certificate_is_an_ordinary_leaf():
    bundle = Ca().bundle

    own = own_certificate.server_certificate(bundle, ("istiod.istio-system.svc", "127.0.0.1", "::1"), NOW)

    leaf = x509.load_pem_x509_certificates(own.certificate_chain)[0]
    names = leaf.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    assert names.get_values_for_type(x509.DNSName) == ["istiod.istio-system.svc"]
    assert [str(each) for each in names.get_values_for_type(x509.IPAddress)] == ["127.0.0.1", "::1"]
    assert not leaf.extensions.get_extension_for_class(x509.BasicConstraints).value.ca
    cas.openssl_verify(_chain(own, bundle), NOW, purpose="sslserver")


def test_the_identity_certificate_names_the_control_plane_only():
    """The certificate has one URI, works for client and server, and is renewed at half its lifetime (D14)."""
    bundle = Ca().bundle

    own = own_certificate.identity_certificate(bundle, IDENTITY, NOW)

    leaf = x509.load_pem_x509_certificates(own.certificate_chain)[0]
    names = leaf.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    assert [name.value for name in names] == [IDENTITY]
    for purpose in ("sslserver", "sslclient"):
        cas.openssl_verify(_chain(own, bundle), NOW, purpose=purpose)
    assert (own.renew_at, own.not_after) == (NOW + DAY / 2, NOW + DAY)


def test_a_certificate_ends_with_its_ca():
    bundle = Ca(days=1).bundle

    own = own_certificate.identity_certificate(bundle, "spiffe://td/ns/a/sa/b", NOW + DAY / 2)

    assert (own.renew_at, own.not_after) == (NOW + DAY * 3 / 4, NOW + DAY)


CONSTRAINED = Path(__file__).parents[1] / "cli" / "constrained"  # allows only acme.example


def test_a_ca_that_may_not_certify_the_trust_domain_is_reported():
    source = CaIdentity(SimpleNamespace(bundle=load_bundle(CONSTRAINED, NOW)), None)
    assert source.ca_problems(SpiffeId("acme.example", "istio-system", "peerd")) == ()
    (problem,) = source.ca_problems(SpiffeId("cluster.local", "istio-system", "peerd"))
    assert str(problem.object).endswith("constrained")
    assert problem == Reported("CaNameConstraint", "spiffe://cluster.local/ns/istio-system/sa/ztunnel")
