"""`link` lists another trust domain, or trusts another root, only if the operator says so."""

import msgspec
import pytest

from peerd.identity import pem
from peerd.identity.trusted_domains import TrustedDomains
from peerd.operate.card import CertificatesCard
from peerd.operate.errors import NotDoneError
from peerd.operate.links import Side
from peerd.operate.overview import Certificate, Certificates
from peerd.operate.pages import TrustedDomain
from peerd.operate.trust import Consent, check_consent, of_card, plan_trust
from peerd.transport.tls import public_key_sha256
from tests.support.builders import cas
from tests.support.builders.cards import ISSUER, ROOT, card, overview
from tests.support.rigs.clusters import put
from tests.support.wording import raises_saying

THEIRS, FORGED = cas.ca("theirs").certificate, cas.ca("theirs").certificate
KEY = public_key_sha256(THEIRS)
WEST = of_card(card(trust_domain="West_1.local"))
APPROVAL = Consent(roots=frozenset({KEY}))


def partner(root=THEIRS, domain="partner.org"):
    certificates = CertificatesCard(ISSUER, (KEY,), pem.write_certificates(root).decode())
    return of_card(card("partner", trust_domain=domain, certificates=certificates))


def side(*listed, **changed):
    return Side(None, overview(**{"trusted_domains": listed} | changed), ())


def entries(additions):
    """Return what peerd reads from the manifests."""
    domains = TrustedDomains("istio-system")
    domains.apply([put("ConfigMap", each.manifest) for each in additions])
    return [(each.name, each.key_sha256) for each in domains.entries]


def test_a_trust_domain_under_our_root_needs_one_flag():
    with pytest.raises(NotDoneError, match=r"West_1.local, which cluster .* add --add-trust-domains"):
        plan_trust(side(), WEST, Consent())
    assert entries(plan_trust(side(), WEST, Consent(domains=True))) == [("West_1.local", "")]


@pytest.mark.parametrize("consent", [Consent(), Consent(domains=True)])
def test_what_is_trusted_already_is_not_added(consent):
    assert plan_trust(side(), of_card(card()), consent) == ()
    assert plan_trust(side(TrustedDomain("West_1.local")), WEST, consent) == ()
    assert plan_trust(side(TrustedDomain("partner.org", KEY)), partner(), consent) == ()


def test_roots_in_the_mesh_configuration_still_link_and_add_no_placeholder():
    roots = Certificate(ROOT, "cluster.local"), Certificate(ROOT, "West_1.local")
    assert plan_trust(side(certificates=Certificates((), roots)), WEST, Consent()) == ()


@pytest.mark.parametrize("domain", ["partner.org", "cluster.local"])
def test_another_root_must_be_approved_by_its_key(domain):
    other = partner(domain=domain)
    with raises_saying(NotDoneError, "link.approve-root", KEY):
        plan_trust(side(TrustedDomain(domain)), other, Consent(domains=True))
    assert entries(plan_trust(side(), other, APPROVAL)) == [(domain, KEY)]


def test_a_card_cannot_pass_another_root_for_the_approved_one():
    with raises_saying(NotDoneError, "link.root-not-trusted"):
        plan_trust(side(), partner(FORGED), APPROVAL)
    with raises_saying(NotDoneError, "link.no-such-root"):
        check_consent(APPROVAL, [partner(FORGED)])


@pytest.mark.parametrize(
    ("here", "other", "words"),
    [
        (side(), partner(domain="a/b"), "is not a trust domain"),
        (side(), msgspec.structs.replace(partner(), pem=partner().pem[:99]), "rootsPem: .*cut short"),
    ],
)
def test_what_cannot_be_listed_is_explained(here, other, words):
    with pytest.raises(NotDoneError, match=words):
        plan_trust(here, other, APPROVAL)


def test_a_root_cannot_be_approved_where_an_external_ca_signs():
    with raises_saying(NotDoneError, "link.external-ca", "ca:443"):
        plan_trust(side(ca_address="ca:443"), partner(), APPROVAL)
