"""Endpoints that would refuse our certificates get no calls, and the link says why."""

import msgspec
import pytest

from peerd.model.changes import TrustChange
from peerd.model.federation import ListedDomain, Root, Trust
from peerd.model.generated import GeneratedWorkloadEntry
from peerd.model.mode import RunMode
from peerd.model.routing import Effect, Reason
from peerd.model.trust_domains import Admission, Party, find_admission, find_refusal
from peerd.peering.core.resources import decode_peer_info, peer_info_payload
from tests.support.reported import Reported
from tests.support.rigs.clusters import Cluster, pod, remote_gateway, service, system
from tests.unit.derive.builders import GLOBAL, NAME, manifest, waypoint

LATER = 1_800_000_000.0
UNTRUSTED, RENEWING, OTHER_CA = Reason.UNTRUSTED, Reason.RENEWING, Reason.OTHER_CA


def party(name, *listed, root="common", configured=(), signs=True, domain="", **more):
    """A cluster that has the trust domain *name*. *configured* are the roots in its caCertificates."""
    entries = tuple(ListedDomain(each) if isinstance(each, str) else each for each in listed)
    roots = tuple(Root(key, trust_domain=each) for each, key in ((domain or name, root), *configured))
    return Party(name, domain or name, Trust(roots, root, listed=entries, signs=signs, **more))


EAST, WEST = party("east", "west"), party("west", "east")
OWN_ROOT = party("east", ListedDomain("west", "w"), root="e")
CONFIGURED = party("west", configured=[("east", "common")], signs=False)


@pytest.mark.parametrize(
    ("caller", "callee", "at_pod", "at_waypoint", "words"),
    [
        (EAST, WEST, None, None, ""),
        (party("east"), WEST, UNTRUSTED, UNTRUSTED, "east does not list west"),
        (EAST, party("west", "north"), UNTRUSTED, UNTRUSTED, "west does not list east"),
        (party("east", ListedDomain("west", "", LATER)), WEST, RENEWING, RENEWING, "2027-01-15 08:00:00 UTC"),
        (EAST, party("west", ListedDomain("east", "", LATER)), None, None, ""),
        (
            EAST,
            party("west", ListedDomain("east", gateways_behind=True)),
            RENEWING,
            RENEWING,
            "gateways of west",
        ),
        (
            party("east", ListedDomain("west", "", LATER)),
            party("west"),
            UNTRUSTED,
            UNTRUSTED,
            "does not list",
        ),
        (
            party("east", "west", signs=False),
            WEST,
            OTHER_CA,
            OTHER_CA,
            "does not sign the certificates of east",
        ),
        # An older peerd, or one beside istiod, that has our trust domain in its mesh configuration:
        (EAST, CONFIGURED, None, None, ""),
        (party("east", signs=False), CONFIGURED, OTHER_CA, None, "does not sign"),
        # Without an istiod, a waypoint is behind a ztunnel:
        (
            party("east"),
            party("west", configured=[("east", "common")], standalone=True),
            UNTRUSTED,
            UNTRUSTED,
            "list",
        ),
        # Ztunnels that refuse a second URI:
        (party("east", "west", needs_one_uri=True), WEST, UNTRUSTED, UNTRUSTED, "ztunnels of east refuse"),
        (EAST, party("west", "east", needs_one_uri=True), UNTRUSTED, None, "ztunnels of west refuse"),
        (party("east", "west", needs_one_uri=True), CONFIGURED, UNTRUSTED, None, "ztunnels of east refuse"),
        (EAST, party("north", domain="east", needs_one_uri=True), UNTRUSTED, None, "of north refuse"),
        (party("north", domain="east", needs_one_uri=True), EAST, UNTRUSTED, None, "of north refuse"),
        (party("north", "west", domain="east", needs_one_uri=True), party("east"), None, None, ""),
        # Roots of their own:
        (OWN_ROOT, party("west", ListedDomain("east", "e"), root="w"), None, UNTRUSTED, ""),
        (OWN_ROOT, party("west", "east", root="w"), UNTRUSTED, UNTRUSTED, "west has not approved the root"),
        (OWN_ROOT, party("west", ListedDomain("east", "e", LATER), root="w"), RENEWING, UNTRUSTED, "of west"),
        (
            OWN_ROOT,
            party("west", ListedDomain("east", "e"), root="new"),
            UNTRUSTED,
            UNTRUSTED,
            "east has not",
        ),
        (
            OWN_ROOT,
            party("west", ListedDomain("east", "e"), root="w", signs=False),
            OTHER_CA,
            UNTRUSTED,
            "west",
        ),
        (OWN_ROOT, party("west", root="w", configured=[("east", "e")]), UNTRUSTED, None, "not approved"),
    ],
)
def test_who_can_call_whom(caller, callee, at_pod, at_waypoint, words):
    admission = find_admission(caller, callee)
    assert (admission.ztunnel_to_pod, admission.ztunnel_to_waypoint) == (at_pod, at_waypoint)
    assert words in str(find_refusal(caller, callee))


@pytest.mark.parametrize("peer", [Trust(), party("td").trust, party("td", root="rotated", signs=False).trust])
def test_one_trust_domain_needs_no_list(peer):
    assert find_admission(party("td", signs=False), Party("west", "td", peer)) == Admission()


def test_an_approved_root_of_our_own_trust_domain_must_reach_the_ztunnels_first():
    west = party("west", ListedDomain("td", "e"), root="w", domain="td")
    for until, reason in ((LATER, RENEWING), (0, None)):
        east = party("east", ListedDomain("td", "w", until), root="e", domain="td")
        assert (
            find_admission(east, west).ztunnel_to_pod is find_admission(west, east).ztunnel_to_pod is reason
        )


def linked(ours, theirs, *objects, mode=RunMode.STANDALONE, network="west"):
    west = Cluster(
        "west",
        [system(network), service("reviews", GLOBAL), pod("reviews-0", "reviews", "10.5.0.1")],
        trust_domain="west",
    )
    announced = peer_info_payload(msgspec.structs.replace(west.info, lineage="1", trust=theirs.trust))
    west.info = decode_peer_info(announced)
    link = remote_gateway("west", network, "198.51.100.20")
    changes = [system("east"), link, TrustChange(ours.trust), *objects]
    east = Cluster("east", changes, trust_domain="east", mode=mode)
    east.pull("west", west)
    return east


def called(cluster):
    return [each.cluster_id for each in cluster.workloads_of(NAME)]


def routes(cluster):
    name = cluster.federation[NAME]
    return name.effect, [each.call_share.reason for each in name.unusual]


@pytest.mark.provokes("TrustIsRenewing")
@pytest.mark.parametrize("network", ["west", "east"])
def test_endpoints_are_offered_when_our_ztunnels_have_renewed(network):
    east = linked(party("east", ListedDomain("west", "", LATER)), WEST, network=network)
    assert (called(east), routes(east)) == ([], (Effect.FAILING, [RENEWING]))
    assert Reported("TrustIsRenewing", "2027-01-15") in east.problems("Gateway/istio-system/west")
    east.apply([service("reviews", GLOBAL), pod("own", "reviews", "10.4.0.1")])
    assert (called(east), routes(east)) == (["east"], (Effect.MOVED, [RENEWING]))
    east.apply([TrustChange(EAST.trust)])
    assert (sorted(called(east)), routes(east)[0]) == (["east", "west"], Effect.NONE)


@pytest.mark.provokes("PodsDistrustUs")
def test_what_a_peer_announces_does_not_extend_our_list():
    east = linked(party("east"), party("west", "east", "west"))
    assert (called(east), routes(east)) == ([], (Effect.FAILING, [UNTRUSTED]))


@pytest.mark.provokes("PodsDistrustEnvoys")
def test_istiods_envoys_get_no_pods_of_another_trust_domain():
    east = linked(EAST, WEST, mode=RunMode.ADDON)
    assert called(east) == ["west"]
    assert not [each for each in east.generated.values() if isinstance(each, GeneratedWorkloadEntry)]
    assert "PodsDistrustEnvoys" in east.codes("Gateway/istio-system/west")
    east.apply(
        [
            waypoint(),
            service("wp", {}),
            pod("wp-0", "wp", "10.4.0.9"),
            service("reviews", GLOBAL | {"istio.io/use-waypoint": "wp"}),
        ]
    )
    assert routes(east) == (Effect.FAILING, [OTHER_CA])


@pytest.mark.provokes("PrincipalNeedsSecondForm", "NamespaceMatchesTrustDomain")
@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ({"principals": ["west/ns/a/sa/b"]}, Reported("PrincipalNeedsSecondForm", "'west/ns/a/sa/b'")),
        ({"notPrincipals": ["east/ns/a/sa/b"]}, Reported("PrincipalNeedsSecondForm", "'east/ns/a/sa/b'")),
        ({"namespaces": ["*st"]}, Reported("NamespaceMatchesTrustDomain", "east")),
        ({"principals": ["west/ns/a/sa/b", "west/ns/a/sa/b,*", "west/*", "*/sa/b"]}, None),
        ({"namespaces": ["*", "west", "*-prod"]}, None),
    ],
)
def test_rules_that_a_waypoint_would_misread_are_reported(source, expected):
    spec = {"action": "DENY", "rules": [{"from": [{"source": source}]}]}
    target = {"targetRefs": [{"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "wp"}]}
    policies = (
        manifest("AuthorizationPolicy", "l7", spec | target),
        manifest("AuthorizationPolicy", "l4", spec),
    )

    def warnings(cluster, name):
        codes = "PrincipalNeedsSecondForm", "NamespaceMatchesTrustDomain"
        return [each for each in cluster.problems(f"AuthorizationPolicy/shop/{name}") if each.code in codes]

    east = linked(party("east", signs=False), WEST, *policies, mode=RunMode.ADDON)
    assert warnings(east, "l7") == ([expected] if expected else [])
    assert warnings(east, "l4") == []
    assert (
        warnings(linked(party("east", signs=False), party("west"), *policies, mode=RunMode.ADDON), "l7") == []
    )


@pytest.mark.provokes("WaypointsDistrustUs")
def test_waypoints_that_lack_our_root_are_reported():
    east = linked(OWN_ROOT, party("west", ListedDomain("east", "e"), root="w"))
    assert east.codes("Gateway/istio-system/west") == ["WaypointsDistrustUs"]
