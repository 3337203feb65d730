"""Checks of global services and of the policies that protect them."""

import pytest
from msgspec.structs import replace

from peerd.model.diagnostic import Level
from peerd.model.problems.exports import ReachProblem
from peerd.operate.check import services
from peerd.operate.check.policies import policy as check_policies
from tests.support.builders.checked_facts import (
    checked,
    cluster,
    condition,
    mesh,
    metadata,
    one,
    overview,
    problems,
    replica,
)
from tests.support.wording import says

FEDERATED = condition(
    "peering.peerd.io/Federated", message="reviews.shop.mesh.internal is served by clusters east"
)


def service(*conditions):
    return {
        "metadata": metadata("reviews", "shop"),
        "spec": {"selector": {"app": "reviews"}},
        "status": {"conditions": [FEDERATED, *conditions]},
    }


def lines(check, here, *others):
    return list(check(here, mesh(here, *others)))


def test_healthy_global_services_are_counted():
    fine = service(condition("Conflict", "False"), condition("peering.peerd.io/Reachable"))
    (line,) = lines(services.services, cluster("east", services=(fine,)))
    assert line.level is Level.OK
    assert says(line.text, "check.services-fine", 1)
    assert problems(lines(services.services, cluster("east"))) == []


def test_a_problem_gets_its_age_from_the_condition_and_a_command():
    outside = ReachProblem.NamespaceOutsideMesh("Service/shop/reviews", "spec.selector", "web")
    bad = condition("peering.peerd.io/Reachable", "False", "m", "OutsideMesh")
    _, problem = one(checked("services", outside, services=(service(bad),)))
    assert (problem.field, problem.since) == ("spec.selector", bad["lastTransitionTime"])
    assert problem.fix.endswith("label namespace shop istio.io/dataplane-mode=ambient")


def test_problems_that_share_a_condition_have_no_age():
    both = [ReachProblem.NamespaceOutsideMesh("Service/shop/reviews", "spec.selector", each) for each in "ab"]
    bad = condition("peering.peerd.io/Reachable", "False", "m", "OutsideMesh")
    assert [each.since for each in problems(checked("services", *both, services=(service(bad),)))] == ["", ""]


@pytest.mark.parametrize(
    ("conditions", "level"),
    [
        ([FEDERATED, condition("Conflict", "True", "m", "PortConflict")], Level.ERROR),
        ([FEDERATED, condition("peering.peerd.io/Reachable", "False", "m", "NotReady")], Level.ERROR),
        ([FEDERATED, condition("peering.peerd.io/Takeover", "False", "m", "Refused")], Level.ERROR),
        ([FEDERATED, condition("peering.peerd.io/Reachable", "False", "m", "NoEndpoints")], Level.WARNING),
        ([FEDERATED, condition("peering.peerd.io/Routed", "False", "m", "NoEndpoints")], Level.WARNING),
        ([FEDERATED, condition("peering.peerd.io/Reachable", "False", "m", "OnlyElsewhere")], Level.OK),
        ([FEDERATED, condition("peering.peerd.io/Reachable", "Unknown", "m", "Waiting")], Level.UNKNOWN),
        ([condition("peering.peerd.io/Problem", "True", "it is a label", "NotAsMeant")], Level.WARNING),
    ],
)
def test_conditions_count_only_if_peerd_cannot_be_asked(conditions, level):
    tree = service() | {"status": {"conditions": conditions}}
    asked = cluster("east", services=(tree,))
    (line,) = lines(services.services, replace(asked, replicas=()))
    assert line.level is level
    assert lines(services.services, asked)[0].level < Level.WARNING, "the problem may have ended minutes ago"


@pytest.mark.parametrize(
    ("action", "rule", "words"),
    [
        ("ALLOW", {"from": [{"source": {"namespaces": ["web"]}}]}, "also admits callers of west.local"),
        ("ALLOW", {"from": [{"source": {"serviceAccounts": ["web/front"]}}]}, "also admits"),
        ("ALLOW", {"from": [{"source": {"principals": ["*/sa/front"]}}]}, "also admits"),
        ("ALLOW", {"when": [{"key": "source.namespace", "values": ["web"]}]}, "also admits"),
        ("DENY", {"from": [{"source": {"notNamespaces": ["web"]}}]}, "also spares"),
        ("ALLOW", {"from": [{"source": {"namespaces": ["web"], "principals": ["cluster.local/*"]}}]}, ""),
        ("ALLOW", {"from": [{"source": {"namespaces": ["web"], "trustDomains": ["cluster.local"]}}]}, ""),
        ("DENY", {"from": [{"source": {"namespaces": ["web"]}}]}, ""),
    ],
)
@pytest.mark.provokes("RuleIgnoresTrustDomain")
def test_policies_that_a_listed_trust_domain_widens_are_named(action, rule, words):
    policy = {"metadata": metadata("allow", "shop"), "spec": {"action": action, "rules": [rule]}}
    page = overview("east", trustedDomains=[{"name": "west.local", "root": ""}])
    east = cluster("east", replicas=(replica("east", overview=page),), policies=(policy,))
    findings = problems(lines(check_policies, east))
    assert [(each.field, words in each.message) for each in findings] == [("spec.rules[0]", True)] * bool(
        words
    )
