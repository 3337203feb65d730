"""Checks of global services and of the policies that protect them."""

import pytest

from peerd.model.diagnostic import Level
from peerd.operate.check import services
from peerd.operate.check.policies import policy as check_policies
from tests.support.builders.checked_facts import (
    cluster,
    condition,
    mesh,
    metadata,
    one,
    overview,
    problems,
    replica,
)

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
    assert (line.level, line.text) == (Level.OK, "global services: 1; none has a problem")
    assert problems(lines(services.services, cluster("east"))) == []


@pytest.mark.parametrize(
    ("bad", "field", "fix"),
    [
        (condition("Conflict", "True", "ports differ", "PortConflict"), "spec.ports", "edit service reviews"),
        (
            condition("peering.peerd.io/Reachable", "False", "set dataplane-mode=ambient", "OutsideMesh"),
            "spec.selector",
            "label namespace shop istio.io/dataplane-mode=ambient",
        ),
        (
            condition("peering.peerd.io/Reachable", "False", "run them without hostNetwork", "OutsideMesh"),
            "spec.selector",
            "edit service reviews",
        ),
        (
            condition("peering.peerd.io/Reachable", "False", "htp", "NoTargetPort"),
            "spec.ports",
            "edit service",
        ),
        (condition("peering.peerd.io/Reachable", "False", "none is ready", "NotReady"), "", ""),
        (
            condition("peering.peerd.io/Takeover", "False", "not allowed", "Refused"),
            "",
            "edit service reviews",
        ),
    ],
)
def test_a_bad_condition_names_object_field_and_fix(bad, field, fix):
    _, problem = one(lines(services.services, cluster("east", services=(service(bad),))))
    assert (problem.level, problem.object, problem.field) == (Level.ERROR, "Service/shop/reviews", field)
    assert problem.reason == bad["message"]
    assert fix in problem.fix


@pytest.mark.parametrize(
    ("conditions", "level"),
    [
        ([FEDERATED, condition("peering.peerd.io/Reachable", "False", "m", "NoEndpoints")], Level.WARNING),
        ([FEDERATED, condition("peering.peerd.io/Routed", "False", "m", "NoEndpoints")], Level.WARNING),
        ([FEDERATED, condition("peering.peerd.io/Reachable", "False", "m", "OnlyElsewhere")], Level.OK),
        ([FEDERATED, condition("peering.peerd.io/Reachable", "Unknown", "m", "Waiting")], Level.UNKNOWN),
        ([condition("peering.peerd.io/Problem", "True", "it is a label", "NotAsMeant")], Level.WARNING),
    ],
)
def test_what_may_be_meant_is_reported_but_is_no_error(conditions, level):
    tree = service() | {"status": {"conditions": conditions}}
    (line,) = lines(services.services, cluster("east", services=(tree,)))
    assert line.level is level


def policy(*principals, namespace="shop", labels=None, **spec):
    source = {"principals": list(principals)} if principals else {"namespaces": ["web"]}
    selector = {"selector": {"matchLabels": labels}} if labels else {}
    rules = [{"from": [{"source": source}]}]
    return {
        "metadata": metadata("allow", namespace),
        "spec": {"action": "ALLOW", "rules": rules, **selector, **spec},
    }


def admitted(*policies):
    """Return whether callers of trust domain `west.local` are allowed."""
    east = cluster("east", services=(service(),), policies=policies)
    west = cluster(
        "west",
        "east",
        replicas=(replica("west", "east", overview=overview("west", trustDomain="west.local")),),
    )
    findings = problems(lines(check_policies, east, west))
    assert all(each.level is Level.WARNING for each in findings)
    return not findings


def test_a_policy_must_admit_the_linked_trust_domains():
    local = "cluster.local/ns/web/sa/front"
    assert not admitted(policy(local))
    assert admitted(policy(local), policy("west.local/ns/web/sa/front"))
    assert admitted(policy("*/sa/front"))
    assert admitted(policy("west.*"))
    assert admitted(policy())  # namespaces, in any trust domain
    assert admitted()


def test_a_rule_may_exclude_a_trust_domain():
    source = {"notPrincipals": ["west.local/*"]}
    assert not admitted(policy(rules=[{"from": [{"source": source}]}]))
    source = {"notPrincipals": ["west.local/ns/web/sa/front"]}
    assert admitted(policy(rules=[{"from": [{"source": source}]}]))


def test_only_policies_of_the_service_count():
    local = "cluster.local/ns/web/sa/front"
    assert admitted(policy(local, namespace="other"))
    assert admitted(policy(local, labels={"app": "ratings"}))
    assert not admitted(policy(local, labels={"app": "reviews"}))
    assert admitted(policy(local, action="DENY"))


def test_one_trust_domain_needs_no_look_at_policies():
    here = cluster("east", services=(service(),), policies=(policy("cluster.local/ns/web/sa/front"),))
    assert problems(lines(check_policies, here, cluster("west", "east"))) == []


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
def test_policies_that_a_listed_trust_domain_widens_are_named(action, rule, words):
    page = overview("east", trustedDomains=[{"name": "west.local", "root": ""}])
    east = cluster(
        "east", replicas=(replica("east", overview=page),), policies=(policy(action=action, rules=[rule]),)
    )
    findings = problems(lines(check_policies, east))
    assert [(each.field, words in each.text) for each in findings] == [("spec.rules[0]", True)] * bool(words)
