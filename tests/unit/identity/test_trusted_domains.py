"""The list of trust domains: what it adds to certificates and to TLS, and when the proxies have it."""

import datetime as dt

import pytest
from cryptography import x509

from peerd.gateway.manifests import workloads
from peerd.identity import ca_create, pem, x509_builder
from peerd.identity.certificate_service import CertificateService
from peerd.identity.certificate_signer import Additions, issue
from peerd.identity.placeholders import Placeholders, ProxyAges
from peerd.identity.trusted_domains import ListedTls, TrustedDomains
from peerd.kube.resources import DEPLOYMENT
from peerd.limits import TRUSTED_DOMAINS
from peerd.model.changes import ObjectChange
from peerd.model.identity import (
    Caller,
    CallerKind,
    CertificateRequest,
    SpiffeId,
    parse_spiffe_id,
    placeholder,
)
from peerd.transport.base import StreamClosed
from peerd.transport.tls import FixedTls, TlsMaterial
from tests.support.builders import cas
from tests.support.builders.cas import CA, NOW, Turned, a_ca, constrained, files_of
from tests.support.builders.pods import REVIEWS, TRUSTED, ZTUNNEL, Pods
from tests.support.fakes.fake_stream import ask_for_certificate
from tests.support.reported import Reported
from tests.support.rigs.clusters import put
from tests.support.rigs.gateway_objects import INSTALLATION
from tests.unit.gateway.gateways import gateway, only

BUNDLE = cas.bundle_of(cas.cluster_files(ca_create.make_root("ours", NOW)))
THEIRS = pem.write_certificates(cas.ca("theirs").certificate).decode()
IN_WEST = "spiffe://west/ns/_placeholder_/sa/_"
HOUR = 3600


def metadata(name, at, labels, namespace="istio-system"):
    created = f"{dt.datetime.fromtimestamp(at, dt.UTC):%Y-%m-%dT%H:%M:%SZ}"
    return {"name": name, "namespace": namespace, "labels": labels, "creationTimestamp": created}


def entry(domain, name="", at=NOW, namespace="istio-system", label="true", **data):
    head = metadata(name or domain, at, {"peerd.io/trusted-domain": label}, namespace)
    return put("ConfigMap", {"metadata": head, "data": {"trustDomain": domain, **data}})


def gone(change):
    return ObjectChange(change.kind, change.key, None)


def listing(*changes):
    domains = TrustedDomains("istio-system")
    domains.apply(changes)
    return domains


async def signed(domains, caller=ZTUNNEL, wanted="", *, machine=False):
    """Return the URIs of a new certificate, and the roots that come with it."""

    async def authenticate(_stream):
        return caller

    pods = Pods()
    pods.synced = True
    pods.running.add(("n1", "_placeholder_", "_"))
    options = {"additions": Placeholders(domains, lambda: "td").update, "is_machine": lambda _caller: machine}
    service = CertificateService(lambda: BUNDLE, authenticate, pods, TRUSTED, Turned(), **options)
    chain = await ask_for_certificate(service, CertificateRequest(cas.csr(), 0, wanted))
    names = x509.load_pem_x509_certificate(chain[0].encode()).extensions.get_extension_for_class(
        x509.SubjectAlternativeName
    )
    return [each.value for each in names.value], chain[-1]


async def test_placeholders_stand_between_two_copies_of_the_identity():
    uris, roots = await signed(listing(entry("west"), entry("td"), entry("north")), wanted=REVIEWS)
    assert uris == [REVIEWS, "spiffe://north/ns/_placeholder_/sa/_", IN_WEST, REVIEWS]
    assert roots == BUNDLE.roots_text
    assert await signed(listing(entry("td")), wanted=REVIEWS) == ([REVIEWS], BUNDLE.roots_text)


async def test_only_ztunnels_get_placeholders_and_approved_roots():
    domains = listing(entry("west", roots=THEIRS))
    itself = Caller(CallerKind.WORKLOAD, SpiffeId("td", "shop", "reviews"))
    of_ztunnel = [REVIEWS, IN_WEST, REVIEWS], BUNDLE.roots_text + THEIRS
    assert await signed(domains, wanted=REVIEWS) == of_ztunnel
    assert await signed(domains, itself, machine=True) == of_ztunnel
    assert await signed(domains, itself) == ([REVIEWS], BUNDLE.roots_text)


async def test_nobody_owns_a_placeholder():
    """Even if a directory or an inventory has Pods and accounts of such a name."""
    with pytest.raises(StreamClosed):
        await signed(listing(), wanted=placeholder("td"))
    with pytest.raises(StreamClosed):
        await signed(listing(), Caller(CallerKind.WORKLOAD, SpiffeId("td", "_placeholder_", "_")))
    with pytest.raises(ValueError, match="is a placeholder"):
        parse_spiffe_id(IN_WEST)


def test_only_labelled_config_maps_of_the_system_namespace_count():
    domains = listing(entry("a", namespace="shop"), entry("b", label="false"), entry("c\n", "c"))
    assert domains.names() == {"c"}
    domains.apply([gone(entry("c"))])
    assert domains.entries == domains.diagnostics == ()


LEAF = issue(BUNDLE, pem.new_key().public_key(), [x509_builder.uri_san(REVIEWS)], 60, NOW)


@pytest.mark.provokes("TrustDomainKeyUnknown", "TrustDomainInvalid", "TrustedRootsInvalid")
@pytest.mark.parametrize(
    ("change", "field", "expected"),
    [
        (entry("spiffe://west", "x"), "data.trustDomain", Reported("TrustDomainInvalid")),
        (entry("west,north", "x"), "data.trustDomain", Reported("TrustDomainInvalid")),
        (entry("", "x"), "data.trustDomain", Reported("TrustDomainInvalid")),
        (entry("west", "x", root=THEIRS), "data.root", Reported("TrustDomainKeyUnknown")),
        (entry("west", "x", roots=THEIRS[:200]), "data.roots", Reported("TrustedRootsInvalid", "cut short")),
        (entry("west", "x", roots=""), "data.roots", Reported("TrustedRootsInvalid")),
        (
            entry("west", "x", roots=pem.write_certificates(LEAF).decode()),
            "data.roots",
            Reported("TrustedRootsInvalid", "not a CA"),
        ),
    ],
)
def test_an_entry_with_a_mistake_trusts_nothing(change, field, expected):
    domains = listing(change, entry("north"))
    (problem,) = domains.diagnostics
    assert (problem.object, problem.field) == ("ConfigMap/istio-system/x", field)
    assert problem == expected
    assert domains.names() == {"north"}


@pytest.mark.provokes("TooManyTrustDomains")
def test_the_newest_entries_beyond_the_limit_are_left_out():
    most = TRUSTED_DOMAINS.value
    domains = listing(entry("a-late", at=NOW + 1), *(entry(f"d{number}") for number in range(most)))
    assert len(domains.entries) == most
    assert [each.object for each in domains.diagnostics] == ["ConfigMap/istio-system/a-late"]


@pytest.mark.provokes("CaNameConstraint")
def test_a_name_that_the_ca_must_not_sign_does_not_spoil_certificates():
    root = cas.ca("root")
    ca = a_ca(root, CA, constrained([x509.UniformResourceIdentifier(each) for each in ("td", "west")]))
    placeholders = Placeholders(listing(entry("west"), entry("north")), lambda: "td")
    assert placeholders.update(cas.bundle_of(files_of(ca, root))) == Additions((IN_WEST,))
    assert [each.name for each in placeholders.entries] == ["west"]
    assert placeholders.diagnostics[0].code == "CaNameConstraint"


@pytest.mark.provokes("TrustDomainNeedsOwnCa")
def test_the_list_is_reported_if_another_ca_signs():
    placeholders = Placeholders(listing(entry("west")), lambda: "td")
    placeholders.update(None)
    assert [each.object for each in placeholders.diagnostics] == ["ConfigMap/istio-system/west"]


def test_control_planes_accept_a_root_only_for_the_trust_domain_that_it_is_listed_for():
    domains = listing()
    tls = ListedTls(FixedTls(TlsMaterial(b"", b"", b"ours", {"td": b"ours"})), domains)
    assert tls.current() is tls.current()
    domains.apply([entry("west"), entry("partner", roots=THEIRS)])
    assert tls.current().roots_by_trust_domain == {"td": b"ours", "west": b"ours", "partner": THEIRS.encode()}
    domains.apply([gone(entry("partner"))])
    assert THEIRS.encode() not in tls.current().all_roots()


def proxy(name, at, account="ztunnel", *, namespace="istio-system", gateway="", phase="Running"):
    labels = {"gateway.networking.k8s.io/gateway-name": gateway} if gateway else {}
    parts = {"spec": {"serviceAccountName": account}, "status": {"phase": phase}}
    return put("Pod", {"metadata": metadata(name, at, labels, namespace), **parts})


def state(domains, now, *pods):
    ages = ProxyAges(domains, ["istio-system/ztunnel"], {"istio-system/eastwest"}.__contains__)
    ages.apply(pods)
    (listed,) = ages.listed(domains.entries, now)
    return listed.renewed_at, listed.gateways_behind


def test_an_entry_is_in_effect_when_all_proxies_are_newer_or_have_renewed():
    domains, old, new = listing(entry("west")), proxy("old", NOW - 1), proxy("new", NOW)
    gateway = proxy("gateway", NOW - 1, "eastwest", gateway="eastwest")
    assert state(domains, NOW, old, new) == (NOW + 13 * HOUR, False)
    assert state(domains, NOW, old, new, gateway, gone(old)) == (0, True)
    assert state(domains, NOW + 12 * HOUR, old, gateway) == (NOW + 13 * HOUR, True)
    assert state(domains, NOW + 13 * HOUR, old, gateway) == (0, False)


def ztunnel(name, at, tag, label=""):
    spec = {"serviceAccountName": "ztunnel", "containers": [{"image": f"docker.io/istio/ztunnel{tag}"}]}
    return put("Pod", {"metadata": metadata(name, at, {"app.kubernetes.io/version": label}), "spec": spec})


@pytest.mark.parametrize(
    ("tag", "label", "refuses"),
    [
        *((f":{each}", "", False) for each in ("1.29.10", "1.30.9", "1.31.5", "1.32.1", "latest")),
        *((f":{each}", "", True) for each in ("1.30.10", "1.31.6-distroless", "1.32.2", "1.33.0")),
        (":1.31.6", "1.31.5", True),
        (":1.31.5", "1.31.6", False),
        ("@sha256:00", "1.31.6", True),
    ],
)
def test_no_certificate_has_placeholders_while_a_ztunnel_would_refuse_them(tag, label, refuses):
    """A real ztunnel 1.31.6 refuses even its own: `did not find expected SAN`. Approved roots still count."""
    domains = listing(entry("west", roots=THEIRS))
    ages = ProxyAges(domains, ["istio-system/ztunnel"], bool)
    placeholders = Placeholders(domains, lambda: "td", ages.needs_one_uri)
    ages.apply([ztunnel("old", NOW, ":1.30.3")])
    assert placeholders.update(BUNDLE) == Additions((IN_WEST,), THEIRS)
    ages.apply([ztunnel("new", NOW, tag, label)])
    assert placeholders.update(BUNDLE) == Additions(() if refuses else (IN_WEST,), THEIRS)


def test_after_a_rollback_the_certificates_without_placeholders_must_be_renewed():
    domains, later = listing(entry("west")), NOW + 100 * HOUR
    ages = ProxyAges(domains, ["istio-system/ztunnel"], bool)
    strict, beside = ztunnel("strict", NOW, ":1.31.6"), ztunnel("beside", later - 1, ":1.31.5")

    def renewed_at(now, *changes):
        ages.apply(changes)
        return ages.listed(domains.entries, now)[0].renewed_at

    assert renewed_at(later, strict, beside) == 0
    assert renewed_at(later + 1, gone(strict)) == later + 13 * HOUR
    assert renewed_at(later + 2, gone(beside), ztunnel("restarted", later + 2, ":1.31.5")) == 0


def test_other_pods_do_not_delay_an_entry():
    others = (
        proxy("lookalike", NOW - 1, namespace="shop", gateway="eastwest"),
        proxy("ingress", NOW - 1, "ingress", gateway="ingress"),
        proxy("evicted", NOW - 1, phase="Failed"),
    )
    assert state(listing(entry("west")), NOW, *others) == (0, False)


def test_an_entry_keeps_its_age_when_it_moves_to_another_config_map():
    first = entry("west", "of-link")
    domains = listing(first, entry("west", "of-chart", at=NOW + HOUR))
    domains.apply([gone(first)])
    assert state(domains, NOW + HOUR, proxy("between", NOW + 1)) == (0, False)


def test_a_gateway_that_has_the_whole_list_is_not_waited_for():
    """An entry was deleted and made again, so the Pod is older. Nothing would ever replace it."""
    domains = listing(entry("west"))
    made = workloads(gateway(), {}, INSTALLATION, listed=domains.entries)
    labels = only(made, DEPLOYMENT)["spec"]["template"]["metadata"]["labels"]
    labels["gateway.networking.k8s.io/gateway-name"] = "eastwest"
    pod = put("Pod", {"metadata": metadata("gateway", NOW - HOUR, labels)})
    assert state(domains, NOW, pod) == (0, False)
    assert state(listing(entry("west", roots=THEIRS)), NOW, pod) == (0, True)
