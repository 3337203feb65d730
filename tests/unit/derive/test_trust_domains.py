"""`cluster.local` and `trustDomainAliases` in policies (wire-contract §4.7)."""

import pytest

from peerd.derive.policy.admission import Connection, verdict
from peerd.model.address import Workload
from peerd.model.changes import TrustChange
from peerd.model.federation import ListedDomain, Trust
from peerd.model.mesh import Settings
from peerd.model.mode import RunMode
from peerd.modes import new_world
from tests.support.oracles.ztunnel_admission import Caller, lets_in
from tests.support.reported import Reported
from tests.support.rigs.clusters import Cluster, config_map, gone, namespace, remote_gateway, system
from tests.support.rigs.derived import diagnostics
from tests.support.rigs.worlds import Seen, finish, from_scratch
from tests.unit.derive.builders import gateway, manifest

PROBE = "cluster.local/ns/lab/sa/probe"
PEER = gateway(
    "istio-remote",
    "198.51.100.1",
    name="west",
    annotations={"gateway.istio.io/trust-domain": "cluster.local"},
)


def source(**fields):
    return {"from": [{"source": fields}]}


def objects(action, rule, aliases=""):
    return [
        namespace("shop"),
        config_map(f"trustDomain: acme\ntrustDomainAliases: [{aliases}]"),
        manifest("AuthorizationPolicy", "p", {"action": action, "rules": [rule]}),
    ]


def admits(seen, domain="acme"):
    return lets_in(Workload("u", "web", "shop"), seen.parts["policies"], Caller(domain, "lab", "probe"))


def told(seen):
    return [each for each in diagnostics(seen) if each.object.startswith("AuthorizationPolicy")]


@pytest.mark.parametrize(
    ("action", "rule"),
    [
        ("DENY", source(principals=[PROBE])),
        ("DENY", source(principals=["cluster.local/ns/lab/*"])),
        ("DENY", source(principals=["cluster.local*"])),
        ("DENY", source(principals=[f"*{PROBE}"])),
        ("DENY", source(trustDomains=["cluster.local"])),
        ("DENY", source(trustDomains=["cluster.local*"])),
        ("DENY", source(trustDomains=["acme"], principals=[PROBE])),
        ("DENY", {"when": [{"key": "source.principal", "values": [PROBE]}]}),
        ("ALLOW", source(notPrincipals=[PROBE])),
        ("ALLOW", source(notTrustDomains=["cluster.local"])),
        ("ALLOW", {"when": [{"key": "source.principal", "notValues": [PROBE]}]}),
    ],
)
def test_cluster_local_refuses_callers_of_our_trust_domain(action, rule):
    seen = from_scratch(objects(action, rule))
    assert (admits(seen), admits(seen, "acme2"), told(seen)) == (False, True, [])


@pytest.mark.provokes("PrincipalMatchesNobody")
@pytest.mark.parametrize(
    ("action", "rule"), [("ALLOW", source(principals=[PROBE])), ("DENY", source(notPrincipals=[PROBE]))]
)
def test_cluster_local_admits_callers_only_if_it_is_an_alias(action, rule):
    seen = from_scratch(objects(action, rule, "old"))
    assert (admits(seen), told(seen)) == (False, [Reported("PrincipalMatchesNobody", PROBE, "acme")])
    seen = from_scratch(objects(action, rule, "cluster.local"))
    assert (admits(seen), told(seen)) == (True, [])


@pytest.mark.parametrize("written", ["old", "acme"])
def test_an_alias_and_the_trust_domain_stand_for_each_other(written):
    seen = from_scratch(objects("ALLOW", source(principals=[f"{written}/ns/lab/sa/probe"]), "old"))
    assert [admits(seen, each) for each in ("acme", "old", "cluster.local")] == [True, True, False]


@pytest.mark.provokes("TrustDomainAliasUnused", "PrincipalMeansPeers")
def test_cluster_local_is_no_alias_while_a_peer_has_it():
    for written, other in (("cluster.local", "acme"), ("acme", "cluster.local")):
        allow = objects("ALLOW", source(principals=[f"{written}/ns/lab/sa/probe"]), "cluster.local")
        seen = from_scratch([*allow, PEER])
        assert (admits(seen, written), admits(seen, other)) == (True, False)
        assert "data.mesh.trustDomainAliases" in [each.field for each in diagnostics(seen)]

    world, seen = new_world(Settings()), Seen()
    world.apply([*objects("DENY", source(principals=[PROBE])), PEER])
    seen.take(finish(world))
    assert (admits(seen), admits(seen, "cluster.local")) == (True, False)
    assert told(seen) == [Reported("PrincipalMeansPeers", PROBE)]
    world.apply([gone("Gateway", "istio-system", "west")])
    seen.take(finish(world))
    assert (admits(seen), told(seen)) == (False, [])


def test_a_tenants_gateway_cannot_turn_the_alias_off():
    annotations = {"gateway.istio.io/trust-domain": "cluster.local"}
    tenants = gateway("istio-remote", "198.51.100.1", namespace="shop", annotations=annotations)
    assert not admits(from_scratch([*objects("DENY", source(principals=[PROBE])), tenants]))


@pytest.mark.provokes("PrincipalHasScheme")
def test_a_principal_with_a_scheme_is_reported():
    seen = from_scratch(objects("DENY", source(principals=["spiffe://acme/ns/lab/sa/probe"])))
    assert told(seen) == [Reported("PrincipalHasScheme", "spiffe://acme/ns/lab/sa/probe")]


def listing(*names):
    return TrustChange(Trust(listed=tuple(ListedDomain(name, "") for name in names), signs=True))


def test_ztunnels_refuse_a_trust_domain_that_is_no_longer_listed():
    """Its certificates keep their placeholder for us, and on a flat network no gateway checks them."""
    config = "trustDomain: acme\ntrustDomainAliases: [old]\ncaCertificates: [{trustDomains: [partner]}]"
    cluster, everybody = (
        Cluster("west", [config_map(config)]),
        {"acme", "old", "partner", "east", "acme.north"},
    )
    for listed in (["east", "acme.north"], ["east"], []):
        cluster.apply([listing(*listed)])
        assert {each for each in everybody if admits(cluster, each)} == {"acme", "old", "partner", *listed}
    assert verdict(cluster.policies.values(), Connection(None, None, None, 80)).admitted  # plain text


@pytest.mark.parametrize(
    "remaining",
    [
        remote_gateway("east", "flat", "198.51.100.1", control=15012),
        gateway("istio-eastwest", "198.51.100.9"),
    ],
)
def test_the_default_trust_domain_refuses_others_after_their_link_is_gone(remaining):
    cluster = Cluster("west", [listing(), system("flat")])
    assert cluster.policies == {}
    cluster.apply([remaining])
    assert (admits(cluster, "cluster.local"), admits(cluster, "north")) == (True, False)


@pytest.mark.provokes("UnlistedMayCall")
def test_where_istiod_serves_the_ztunnels_a_link_says_that_its_unlisted_domain_is_admitted():
    notes = {"gateway.istio.io/trust-domain": "north"}
    link = remote_gateway("north", "flat", "198.51.100.2", control=15012, annotations=notes)
    cluster = Cluster("west", [link], mode=RunMode.ADDON)
    for network, listed, is_reported in (("flat", [], True), ("flat", ["north"], False), ("own", [], False)):
        cluster.apply([system(network), listing(*listed)])
        assert ("UnlistedMayCall" in cluster.codes(f"Gateway/{link.key}")) == is_reported
