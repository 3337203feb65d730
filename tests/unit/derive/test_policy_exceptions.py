"""Policies with unusual values, scopes and revisions mean what they mean to istiod and ztunnel."""

import pytest

from peerd.derive.policy import remote_calls
from peerd.derive.policy.admission import Callers, Connection, admission
from peerd.derive.policy.authorization import convert_policy
from peerd.derive.policy.conditions import PRINCIPAL, TRUST_DOMAIN, Condition
from peerd.derive.policy.hidden_callers import is_bypassed
from peerd.derive.policy.principals import pattern, principals_of
from peerd.derive.policy.targets import places_of
from peerd.derive.policy.trust_domains import TrustDomains
from peerd.model import bridge
from peerd.model.address import Workload
from peerd.model.identity import SpiffeId
from tests.support.builders.attached import TO_WAYPOINT
from tests.support.builders.policies import allow, deny, make, rule
from tests.support.rigs.clusters import Cluster, pod

WEB = Connection(SpiffeId("td", "web", "front"), None, None, 80)


def authorization(spec, namespace="shop"):
    return make("AuthorizationPolicy", "rule", spec, namespace).object


def condition(attribute, *values):
    return Condition("spec", attribute, attribute, values, negated=False, refuses=False)


def admitted(*policies):
    converted = [convert_policy(each, "istio-system")[0] for each in policies]
    return admission(Workload("uid", "pay", "shop"), converted, WEB).admitted


@pytest.mark.parametrize(("namespace", "expected"), [("shop", False), ("bank", True)])
def test_a_namespaces_policy_refuses_only_calls_to_that_namespace(namespace, expected):
    assert admitted(authorization(deny(rule(namespaces=["web"])), namespace)) is expected


def test_one_policy_that_allows_a_caller_is_enough():
    of_web, of_lab = (authorization(allow(rule(namespaces=[name]))) for name in ("web", "lab"))
    assert (admitted(of_lab), admitted(of_lab, of_web)) == (False, True)


@pytest.mark.parametrize(("value", "answer"), [("*/sa/front", None), ("*other/ns/web/sa/front", False)])
def test_a_suffix_may_match_callers_of_any_trust_domain_unless_it_names_another(value, answer):
    assert Callers("td").has_principal(pattern(value)) is answer


def test_a_star_needs_some_value():
    assert [condition(PRINCIPAL, "*").lists(text) for text in ("a", "")] == [True, False]


@pytest.mark.parametrize(("action", "expected"), [("DENY", True), ("AUDIT", False)])
def test_a_bridge_bypasses_no_policy_that_only_audits(action, expected):
    policy = authorization(allow(rule(namespaces=["web"]), action=action))
    callers, gateways = [bridge.Callers("web", "front")], [bridge.Callers("istio-system", "gate")]
    assert is_bypassed(policy, TrustDomains("td"), callers, gateways) == expected


def test_a_trust_domain_narrows_only_the_prefixes_that_can_match_it():
    entry = condition(PRINCIPAL, "ea*", "we*"), condition(TRUST_DOMAIN, "east")
    assert principals_of(entry[:1], ["east"]).wanted == (pattern("ea*"), pattern("we*"))
    assert [each.value.partition("/")[0] for each in principals_of(entry, ["east"]).wanted] == ["east"]


@pytest.mark.parametrize(("header", "is_known"), [("x-user", True), (":protocol", False)])
def test_an_unknown_pseudo_header_is_no_ordinary_header(header, is_known):
    assert (remote_calls.row_of(f"request.headers[{header}]") in remote_calls.MEANINGS) == is_known


@pytest.mark.parametrize(("namespace", "count"), [("shop", 1), ("bank", 0)])
def test_a_policy_cannot_target_a_gateway_of_another_namespace(namespace, count):
    assert len(places_of(authorization(allow(targetRefs=[TO_WAYPOINT | {"namespace": namespace}])))) == count


@pytest.mark.parametrize(("labels", "is_strict"), [({}, True), ({"istio.io/rev": "other"}, False)])
def test_a_peer_authentication_of_another_revision_has_no_effect(labels, is_strict):
    strict = make("PeerAuthentication", "rule", {"mtls": {"mode": "STRICT"}}, labels=labels)
    east = Cluster("east", [strict, pod("pay", "pay", "10.1.0.1")], revision="stable")
    assert bool(east.addresses["east//Pod/shop/pay"].authorization_policies) == is_strict
