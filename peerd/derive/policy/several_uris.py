"""Rules that Istio's Envoys misread when a caller's certificate has placeholders (decision D63).

A waypoint, or a sidecar that is called over HBONE, joins all URIs of the certificate with commas, and matches
rules against that text. The text begins and ends with the caller's identity.
"""

from collections.abc import Collection, Iterator

from peerd.derive.policy.conditions import NAMESPACE, PRINCIPAL, Condition, conditions_of
from peerd.derive.problems import name_of
from peerd.model.diagnostic import Diagnostic
from peerd.model.kube.istio import AuthorizationPolicy
from peerd.model.problems.policies import PolicyProblem


def find_misread_rules(policy: AuthorizationPolicy, domains: Collection[str]) -> Iterator[Diagnostic]:
    """Yield the problems of a policy that an Envoy enforces. *domains* may occur in certificates."""
    where = name_of("AuthorizationPolicy", policy)
    for each in conditions_of(policy):
        if whole := whole_principals(each):
            yield PolicyProblem.PrincipalNeedsSecondForm(where, each.field, whole[0], _second_forms(whole))
        for value, domain in _matched_domains(each, domains):
            yield PolicyProblem.NamespaceMatchesTrustDomain(where, each.field, value, domain)


def whole_principals(condition: Condition) -> list[str]:
    """Return the principals that match only a certificate without placeholders."""
    values = condition.values if condition.attribute == PRINCIPAL else ()
    return [each for each in values if "*" not in each and not condition.lists(f"{each},spiffe://{each}")]


def _second_forms(principals: list[str]) -> str:
    return ", ".join(repr(f"{each},*") for each in principals)


def _matched_domains(condition: Condition, domains: Collection[str]) -> Iterator[tuple[str, str]]:
    for value in condition.values if condition.attribute == NAMESPACE else ():
        if value[:1] == "*" != value and (hits := [each for each in domains if each.endswith(value[1:])]):
            yield value, min(hits)
