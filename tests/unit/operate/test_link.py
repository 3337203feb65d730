"""The pure parts of `peerd multicluster link`."""

from types import SimpleNamespace

import pytest

from peerd.kube.client import KubeClient
from peerd.model.federation import GatewayNamespaces
from peerd.model.mode import RunMode
from peerd.operate.card import CertificatesCard
from peerd.operate.errors import NotDoneError
from peerd.operate.link import Wanted, check, choose_namespace, plan
from peerd.operate.links import Link, Side, problem_of
from peerd.operate.manifests import remote_gateway
from peerd.operate.overview import Certificate, Certificates
from peerd.publish.link_manifests import link_name
from tests.support.builders.cards import ISSUER, ROOT, card, gateway, overview
from tests.support.fakes.fake_objects import FakeObjects
from tests.support.wording import raises_saying, says

EMPTY = SimpleNamespace(client=KubeClient(FakeObjects()))


@pytest.fixture(autouse=True)
def _no_link_has_answered(monkeypatch):
    async def nothing(*_):
        return []

    monkeypatch.setattr("peerd.operate.link.PEERS", SimpleNamespace(read=nothing))


def side(**changed):
    return Side(None, overview(**changed), ())


def test_clusters_that_can_never_connect_are_refused():
    check(side(), card())
    with raises_saying(NotDoneError, "link.same-id", "east"):
        check(side(), card("east"))


def test_link_goes_into_the_namespace_of_the_peers_gateway_if_it_counts_there():
    assert choose_namespace(side(), card(), "") == "istio-system"
    assert choose_namespace(side(), card(gateway=gateway(namespace="istio-eastwest")), "") == "istio-eastwest"
    assert choose_namespace(side(), card(gateway=gateway(namespace="edge")), "") == "istio-eastwest"
    only_mesh = GatewayNamespaces((), ("mesh",), ("mesh",))
    moved = side(system_namespace="mesh", gateway_namespaces=only_mesh)
    assert choose_namespace(moved, card(), "") == "mesh"
    with pytest.raises(NotDoneError, match=r"istio-system, istio-eastwest; .* shop "):
        choose_namespace(side(), card(), "shop")
    with pytest.raises(NotDoneError, match=r" edge .*gateways.trustedNamespaces"):
        choose_namespace(side(mode=RunMode.ADDON), card(gateway=gateway(namespace="edge")), "")


def test_next_to_an_istiod_a_link_in_another_namespace_than_the_gateway_gets_advice_that_helps():
    with pytest.raises(
        NotDoneError, match=r"in istio-system; leave out --namespace, or .* expose --namespace"
    ):
        choose_namespace(side(mode=RunMode.ADDON), card(), "istio-eastwest")


def annotations(where="istio-system", *, pin=False, here=None, **changed):
    gateway = remote_gateway("to-west", where, card(**changed), here or overview(), pin=pin)
    return gateway["metadata"]["annotations"]


def test_link_says_only_what_differs_here():
    account = {"gateway.istio.io/service-account": "istio-eastwest"}
    assert annotations() == account
    assert annotations("istio-eastwest") == {}
    assert annotations(pin=True) == account | {"peering.peerd.io/issuer-sha256": ISSUER}
    assert annotations(trust_domain="w.local") == account | {"gateway.istio.io/trust-domain": "w.local"}
    assert annotations(gateway=gateway(service_type="nodeport")) == account | {
        "peering.solo.io/preferred-data-plane-service-type": "nodeport"
    }
    moved = overview(identity="spiffe://cluster.local/ns/mesh/sa/control")
    assert annotations(here=moved) == account | {
        "peering.peerd.io/system-namespace": "istio-system",
        "peering.peerd.io/service-account": "peerd",
    }


@pytest.mark.parametrize(
    ("key", "written", "right"),
    [
        ("gateway.istio.io/trust-domain", "west", "cluster.local"),
        ("gateway.istio.io/service-account", "istio-eastwest", ""),
        ("peering.peerd.io/system-namespace", "mesh", "istio-system"),
        ("peering.peerd.io/service-account", "istiod", "peerd"),
        ("peering.solo.io/preferred-data-plane-service-type", "NodePort", "loadbalancer"),
        ("peering.solo.io/preferred-data-plane-service-type", "LoadBalancer", "LoadBalancer"),
    ],
)
async def test_link_corrects_what_others_wrote(key, written, right):
    tree = {"metadata": {"namespace": "istio-eastwest", "name": "west", "annotations": {key: written}}}
    tree["spec"] = {"listeners": [{"name": "mesh", "protocol": "HBONE", "port": 31008}]}
    planned = await plan(Side(EMPTY, overview(), (Link(tree, "west"),)), card(), Wanted())
    assert planned.gateway["metadata"]["annotations"] == {
        key: right,
        "peering.peerd.io/issuer-sha256": ISSUER,
    }
    assert planned.gateway["spec"]["listeners"][0].items() >= {"name": "mesh", "port": 15008}.items()


def test_each_cluster_id_gives_a_name_that_kubernetes_accepts():
    assert link_name("west") == "istio-remote-peer-west"
    google = link_name("gke_project_europe-west1_east")
    assert google.startswith("istio-remote-peer-gke-project-europe-west1-east-")
    assert google != link_name("gke-project_europe-west1_east")
    assert link_name("arn:aws:eks:eu-west-1:1:cluster/east").startswith("istio-remote-peer-arn-aws-eks-eu")


def status(**conditions):
    statuses = {
        "PeerConnected": "True",
        "PeeringSucceeded": "True",
        "PeerDataPlaneProgrammed": "True",
    } | conditions
    entries = [
        {"type": f"gloo.solo.io/{name}", "status": value, "reason": "Why", "message": f"{name} says"}
        for name, value in statuses.items()
        if value
    ]
    return {"metadata": {"generation": 2}, "status": {"conditions": entries}}


def test_link_works_if_all_three_conditions_are_true_of_its_present_state():
    assert problem_of(status()) == ""
    assert (
        problem_of(status(PeerConnected="False")) == "gloo.solo.io/PeerConnected is False: PeerConnected says"
    )
    assert says(problem_of(status(PeerDataPlaneProgrammed="")), "link.not-known-yet")
    assert says(problem_of({}), "link.not-known-yet")
    old = status()
    old["status"]["conditions"][0]["observedGeneration"] = 1
    assert "older state" in problem_of(old)


@pytest.mark.parametrize("issuer", ["", " ", ":", "unknown", ISSUER[:-1]])
def test_a_card_without_an_issuer_cannot_be_pinned(issuer):
    certificates = CertificatesCard(issuer, (ROOT,))
    assert "peering.peerd.io/issuer-sha256" not in annotations(certificates=certificates)
    with raises_saying(NotDoneError, "link.no-issuer", "west", "certificates.issuer"):
        annotations(pin=True, certificates=certificates)


@pytest.mark.parametrize(
    ("mode", "domain", "is_added"),
    [
        (RunMode.STANDALONE, "west", True),
        (RunMode.STANDALONE, "west.org", False),
        (RunMode.ADDON, "west", False),
    ],
)
async def test_standalone_clusters_whose_trust_domains_are_their_names_need_no_flag(mode, domain, is_added):
    def member(name, own):
        certificates = Certificates((Certificate(ISSUER),), (Certificate(ROOT, own),))
        known = overview(name, mode=mode, trust_domain=own, certificates=certificates, trusted_domains=())
        tree = {"metadata": {"namespace": "istio-system", "name": "link"}, "spec": {}}
        return Side(EMPTY, known, (Link(tree, "west"),))

    planning = plan(member("east", "east"), card(trust_domain=domain), Wanted(), member("west", domain))
    if is_added:
        added = [(each.side.name, each.trust_domain) for each in (await planning).additions]
        assert added == [("east", "west"), ("west", "east")]
    else:
        with pytest.raises(NotDoneError, match="add --add-trust-domains"):
            await planning


@pytest.mark.parametrize("pin", ["", "0" * 64])
@pytest.mark.parametrize("is_forced", [False, True])
async def test_a_repeated_link_keeps_the_former_ca_of_the_peer_unless_it_is_forced(
    monkeypatch, pin, is_forced
):
    async def rows(*_):
        return [
            SimpleNamespace(
                gateway="istio-system/west", pinned_issuers=(), admitted_issuers=(ISSUER, "0" * 64)
            )
        ]

    monkeypatch.setattr("peerd.operate.link.PEERS", SimpleNamespace(read=rows))
    key = "peering.peerd.io/issuer-sha256"
    metadata = {"namespace": "istio-system", "name": "west", "annotations": {key: pin} if pin else {}}
    link = Link({"metadata": metadata, "spec": {}}, "west")
    planned = await plan(Side(EMPTY, overview(), (link,)), card(), Wanted(pin=is_forced))
    written = planned.gateway["metadata"]["annotations"].get(key, "")
    assert (written, planned.keeps_cas) == ((ISSUER, False) if is_forced else (pin, True))
