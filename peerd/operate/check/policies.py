"""Checks what AuthorizationPolicies mean for callers of other trust domains."""

from collections.abc import Iterator

import msgspec
from msgspec.structs import replace

from peerd.derive.policy.conditions import (
    ACCOUNT,
    ALLOW,
    DENY,
    NAMESPACE,
    PRINCIPAL,
    TRUST_DOMAIN,
    Clause,
    Condition,
    action_of,
    conditions_in,
    rules_of,
)
from peerd.model.diagnostic import Diagnostic
from peerd.model.kube.istio import AuthorizationPolicy
from peerd.model.problems.checks import CheckProblem
from peerd.operate.check.facts import ClusterFacts, Mesh
from peerd.operate.check.findings import Line, line_of
from peerd.operate.pages import DIAGNOSTICS
from peerd.sources.validation import without_nulls


def policy(here: ClusterFacts, mesh: Mesh) -> Iterator[Line]:
    """Name the rules that listed trust domains widen, and what an upgrade closes. peerd reports the rest."""
    here.page(DIAGNOSTICS)
    own = here.basics.trust_domain
    listed = {domain.name for domain in here.overview.trusted_domains} - {own}
    trees = here.items("policies") if listed else ()
    written = (msgspec.convert(without_nulls(tree), AuthorizationPolicy) for tree in trees)
    findings = [finding for each in written for finding in _changed(each, own, listed)]
    findings += (problem for context, problem in mesh.closures if context == here.context)
    yield line_of(findings, "peerd reports no problem with a policy")


def _changed(policy: AuthorizationPolicy, own: str, listed: set[str]) -> Iterator[Diagnostic]:
    """Yield how the *listed* trust domains change what a policy means."""
    where, verb = (
        f"AuthorizationPolicy/{policy.key}",
        {ALLOW: "admits", DENY: "spares"}.get(action_of(policy)),
    )
    for number, rule in enumerate(rules_of(policy)):
        if verb and _ignores_domain(rule):
            field, domains = f"spec.rules[{number}]", ", ".join(sorted(listed))
            problem = CheckProblem.RuleIgnoresTrustDomain(where, field, policy.key, verb, domains, own)
            yield replace(problem, reason="a namespace or an account matches in every trust domain")


def _ignores_domain(rule: list[Clause]) -> bool:
    """Whether a rule lets callers pass by their namespace or account, whatever their trust domain is."""
    unbound = [[entry for entry in clause if not any(map(_binds_domain, entry))] for clause in rule]
    return all(unbound) and any(_passes_any_domain(each) for each in conditions_in(unbound))


def _binds_domain(condition: Condition) -> bool:
    admits = not condition.refuses and not condition.negated
    return admits and condition.attribute in {PRINCIPAL, TRUST_DOMAIN} and not _passes_any_domain(condition)


def _passes_any_domain(condition: Condition) -> bool:
    """Return whether a condition lets callers of any trust domain pass.

    An ALLOW lets pass whom it names. A DENY lets pass whom it leaves out.
    """
    has_suffix = condition.attribute == PRINCIPAL and any(each.startswith("*") for each in condition.values)
    return not condition.refuses and (has_suffix or condition.attribute in {NAMESPACE, ACCOUNT})
