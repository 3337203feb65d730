"""Checks what AuthorizationPolicies mean for callers of other trust domains."""

from collections.abc import Iterator

import msgspec

from peerd.model.kube.istio import AuthorizationPolicy, PolicyRule, PolicySource
from peerd.model.problems.checks import CheckProblem
from peerd.operate.check.facts import ClusterFacts, Mesh
from peerd.operate.check.findings import Finding, Line, found, line_of
from peerd.operate.pages import DIAGNOSTICS
from peerd.sources.validation import without_nulls


def policy(here: ClusterFacts, _mesh: Mesh) -> Iterator[Line]:
    """Name the rules that listed trust domains widen. All other problems of policies, peerd reports."""
    here.page(DIAGNOSTICS)
    own = here.basics.trust_domain
    listed = {domain.name for domain in here.listed} - {own}
    trees = here.items("policies") if listed else ()
    written = (msgspec.convert(without_nulls(tree), AuthorizationPolicy) for tree in trees)
    findings = [finding for each in written for finding in _changed(each, own, listed)]
    yield line_of(findings, "peerd reports no problem with a policy")


def _changed(policy: AuthorizationPolicy, own: str, listed: set[str]) -> Iterator[Finding]:
    """Yield how the *listed* trust domains change what a policy means."""
    where, spec = f"AuthorizationPolicy/{policy.key}", policy.spec
    if spec.action not in {"ALLOW", "DENY"}:
        return
    for number, rule in enumerate(spec.rules):
        if _ignores_domain(rule, allows=spec.action == "ALLOW"):
            verb = "admits" if spec.action == "ALLOW" else "spares"
            field, domains = f"spec.rules[{number}]", ", ".join(sorted(listed))
            problem = CheckProblem.RuleIgnoresTrustDomain(where, field, policy.key, verb, domains, own)
            yield found(problem, reason="a namespace or an account matches in every trust domain")


def _ignores_domain(rule: PolicyRule, *, allows: bool) -> bool:
    """Whether a rule lets callers pass by their namespace or account, whatever their trust domain is."""
    # An ALLOW lets pass whom it names. A DENY lets pass whom it leaves out.
    keys = {each.key: each.values if allows else each.not_values for each in rule.when}
    for source in [each.source for each in rule.from_] or [PolicySource()]:
        if allows:
            principals = (*source.principals, *keys.get("source.principal", ()))
            names = source.namespaces or source.service_accounts
            is_bound = bool(source.trust_domains) or (principals and not any(map(_is_suffix, principals)))
        else:
            principals = (*source.not_principals, *keys.get("source.principal", ()))
            names, is_bound = source.not_namespaces or source.not_service_accounts, False
        by_name = names or keys.get("source.namespace") or keys.get("source.serviceAccount")
        if not is_bound and (by_name or any(map(_is_suffix, principals))):
            return True
    return False


def _is_suffix(principal: str) -> bool:
    return principal.startswith("*")
