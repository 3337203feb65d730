"""Checks what AuthorizationPolicies mean for callers of other trust domains."""

from collections.abc import Iterator

import msgspec

from peerd.derive.policy.admission import Callers, refusing
from peerd.derive.policy.authorization import convert_policy
from peerd.derive.policy.several_uris import find_misread_rules
from peerd.model.authorization import Action
from peerd.model.diagnostic import Level
from peerd.model.keys import TRUST_DOMAIN
from peerd.model.kube.istio import AuthorizationPolicy, PolicyRule, PolicySource
from peerd.operate.check.facts import ClusterFacts, Mesh, UnknownError
from peerd.operate.check.findings import Finding, Line, only, summary
from peerd.operate.check.services import exported
from peerd.operate.trees import Tree, annotation, key_of
from peerd.sources.validation import without_nulls


def policy(here: ClusterFacts, mesh: Mesh) -> Iterator[Line]:
    """Check that policies of global services admit callers of the linked clusters, and no more."""
    own = here.overview("trustDomain")
    others, listed = _trust_domains(here, mesh) - {own}, {each["name"] for each in here.listed} - {own}
    if not others and not listed:
        yield only(Level.OK, f"all linked clusters have the trust domain {own}")
        return
    root = here.overview("systemNamespace")
    written = [
        (msgspec.convert(without_nulls(tree), AuthorizationPolicy), tree) for tree in here.items("policies")
    ]
    policies = [
        (record, tree)
        for each, tree in written
        if (record := convert_policy(each, root)[0]) and record.action is Action.ALLOW and not record.dry_run
    ]
    findings = [
        Finding(
            Level.WARNING,
            f"{key_of(service)} admits no caller of trust domain {domain}",
            f"AuthorizationPolicy/{key_of(about[0][1])}",
            "spec.rules[].from[].source.principals",
            works=f"callers of trust domain {own}",
            fix=f"add a principal such as {domain}/ns/NAMESPACE/sa/ACCOUNT",
        )
        for service in exported(here)
        if (about := [(record, tree) for record, tree in policies if _is_about(tree, service, root)])
        for domain in sorted(others)
        if refusing((record for record, _ in about), Callers(domain))
    ]
    if listed:
        findings += [finding for each, _ in written for finding in _changed(each, own, listed)]
    yield Line(summary(findings, "policies admit callers of all linked clusters"), tuple(findings))


def _changed(policy: AuthorizationPolicy, own: str, listed: set[str]) -> Iterator[Finding]:
    """Yield how the *listed* trust domains change what a policy means."""
    where, spec = f"AuthorizationPolicy/{policy.key}", policy.spec
    if spec.target_refs or spec.target_ref:
        for each in find_misread_rules(policy, {own, *listed}):
            yield Finding(Level.ERROR, f"{policy.key}: {each.message}", where, each.field, fix=each.fix)
    if spec.action not in {"ALLOW", "DENY"}:
        return
    for number, rule in enumerate(spec.rules):
        if _ignores_domain(rule, allows=spec.action == "ALLOW"):
            verb = "admits" if spec.action == "ALLOW" else "spares"
            yield Finding(
                Level.WARNING,
                f"{policy.key} also {verb} callers of {', '.join(sorted(listed))}",
                where,
                f"spec.rules[{number}]",
                reason="a namespace or an account matches in every trust domain",
                fix=f"if only this cluster is meant, write principals such as {own}/ns/NAMESPACE/*",
            )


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


def _trust_domains(here: ClusterFacts, mesh: Mesh) -> set[str]:
    """Return the known trust domains of clusters that call this one."""
    domains = {annotation(link.tree, TRUST_DOMAIN.name) for link in here.links}
    for other in mesh.clusters:
        try:
            if other is not here and any(link.cluster == here.name for link in other.links):
                domains.add(other.overview("trustDomain"))
        except UnknownError:
            continue
    return domains - {""}


def _is_about(policy: Tree, service: Tree, root: str) -> bool:
    """Whether a policy may concern the Pods of a Service."""
    if policy["metadata"]["namespace"] not in {root, service["metadata"]["namespace"]}:
        return False
    wanted = (policy["spec"].get("selector") or {}).get("matchLabels") or {}
    selector = service["spec"].get("selector") or {}
    return all(selector.get(name, value) == value for name, value in wanted.items())
