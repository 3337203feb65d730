"""Rules that Istio's Envoys misread when a caller's certificate has placeholders (decision D63).

A waypoint, or a sidecar that is called over HBONE, joins all URIs of the certificate with commas, and matches
rules against that text. The text begins and ends with the caller's identity.
"""

from collections.abc import Collection, Iterator

from peerd.derive.problems import name_of
from peerd.model.diagnostic import Diagnostic
from peerd.model.kube.istio import AuthorizationPolicy
from peerd.model.problems.policies import PolicyProblem


def find_misread_rules(policy: AuthorizationPolicy, domains: Collection[str]) -> Iterator[Diagnostic]:
    """Yield the problems of a policy that an Envoy enforces. *domains* may occur in certificates."""
    where = name_of("AuthorizationPolicy", policy)
    for field, values in _lists(policy, "principal"):
        if exact := [each for each in values if "*" not in each and f"{each},*" not in values]:
            forms = ", ".join(repr(f"{each},*") for each in exact)
            yield PolicyProblem.PrincipalNeedsSecondForm(where, field, exact[0], forms)
    for field, values in _lists(policy, "namespace"):
        for value in values:
            if value[:1] == "*" != value and (hits := [each for each in domains if each.endswith(value[1:])]):
                yield PolicyProblem.NamespaceMatchesTrustDomain(where, field, value, min(hits))


def _lists(policy: AuthorizationPolicy, what: str) -> Iterator[tuple[str, tuple[str, ...]]]:
    """Yield each list of principals, or of namespaces, with its field."""
    for number, rule in enumerate(policy.spec.rules):
        for at, origin in enumerate(rule.from_):
            field = f"spec.rules[{number}].from[{at}].source"
            yield f"{field}.{what}s", getattr(origin.source, f"{what}s")
            yield f"{field}.not{what.title()}s", getattr(origin.source, f"not_{what}s")
        for at, condition in enumerate(rule.when):
            if condition.key == f"source.{what}":
                yield f"spec.rules[{number}].when[{at}].values", condition.values
                yield f"spec.rules[{number}].when[{at}].notValues", condition.not_values
