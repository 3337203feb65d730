"""Other names of our trust domain in AuthorizationPolicies (wire-contract §4.7, decision D29).

ztunnel compares principals as text. So a value with one name of our trust domain is repeated with the others.
`cluster.local` is such a name without being asked for, but only where that refuses more callers.
"""

import re
from collections.abc import Iterator

from msgspec.structs import replace

from peerd.derive.problems import name_of
from peerd.model.diagnostic import Diagnostic
from peerd.model.kube.istio import AuthorizationPolicy, PolicyCondition, PolicyFrom, PolicyRule
from peerd.model.problems.policies import PolicyProblem
from peerd.model.record import Record

DEFAULT_DOMAIN = "cluster.local"

_VALUE = re.compile(r"\*?(?P<domain>[^/*]+)(?P<rest>/.*|\*?)", re.DOTALL)
_SCHEME = "spiffe://"


class TrustDomains(Record, frozen=True):
    """Our trust domain and its aliases."""

    own: str
    aliases: tuple[str, ...] = ()
    default_is_peers: bool = False  # a peer has the trust domain `cluster.local`, and we do not

    @property
    def names(self) -> tuple[str, ...]:
        aliases = (each for each in self.aliases if each != DEFAULT_DOMAIN or not self.default_is_peers)
        return (self.own, *filter(None, aliases))


def with_aliases(
    policy: AuthorizationPolicy, domains: TrustDomains
) -> tuple[AuthorizationPolicy, tuple[Diagnostic, ...]]:
    """Return *policy* with all names of our trust domain, and the values that miss our callers."""
    rewriter = _Rewriter(policy, domains)
    rules = tuple(rewriter.rule(rule, f"spec.rules[{index}]") for index, rule in enumerate(policy.spec.rules))
    return replace(policy, spec=replace(policy.spec, rules=rules)), tuple(rewriter.problems)


class _Rewriter:
    def __init__(self, policy: AuthorizationPolicy, domains: TrustDomains) -> None:
        self._where = name_of("AuthorizationPolicy", policy)
        self._denies = policy.spec.action == "DENY"
        self._domains = domains
        self.problems: list[Diagnostic] = []

    def rule(self, rule: PolicyRule, field: str) -> PolicyRule:
        return replace(
            rule,
            from_=tuple(self._from(each, f"{field}.from[{at}].source") for at, each in enumerate(rule.from_)),
            when=tuple(self._when(each, f"{field}.when[{at}]") for at, each in enumerate(rule.when)),
        )

    def _from(self, origin: PolicyFrom, field: str) -> PolicyFrom:
        source, denies = origin.source, self._denies
        return PolicyFrom(
            replace(
                source,
                principals=self._values(source.principals, f"{field}.principals", refuses=denies),
                not_principals=self._values(
                    source.not_principals, f"{field}.notPrincipals", refuses=not denies
                ),
                trust_domains=self._values(source.trust_domains, f"{field}.trustDomains", refuses=denies),
                not_trust_domains=self._values(
                    source.not_trust_domains, f"{field}.notTrustDomains", refuses=not denies
                ),
            )
        )

    def _when(self, condition: PolicyCondition, field: str) -> PolicyCondition:
        if condition.key != "source.principal":
            return condition
        return replace(
            condition,
            values=self._values(condition.values, f"{field}.values", refuses=self._denies),
            not_values=self._values(condition.not_values, f"{field}.notValues", refuses=not self._denies),
        )

    def _values(self, values: tuple[str, ...], field: str, *, refuses: bool) -> tuple[str, ...]:
        """*refuses* says that the policy refuses more callers if the list has more values."""
        names, peers = self._domains.names, self._domains.default_is_peers
        ours = (*names, DEFAULT_DOMAIN) if refuses and not peers else names
        written = set(values)
        more = (
            each for value in values for each in _spellings(value, field, ours, names) if each not in written
        )
        result = (*values, *dict.fromkeys(more))
        problems = (self._check(value, result, field, refuses=refuses) for value in values)
        if problem := next(filter(None, problems), None):
            self.problems.append(problem)
        return result

    def _check(self, value: str, values: tuple[str, ...], field: str, *, refuses: bool) -> Diagnostic | None:
        if value.startswith(_SCHEME):
            return PolicyProblem.PrincipalHasScheme(self._where, field, value)
        own, peers = self._domains.own, self._domains.default_is_peers
        meant = next(_spellings(value, field, (DEFAULT_DOMAIN,), (own,)), value)
        if meant == value or meant in values or (peers and not refuses):
            return None
        if peers:
            return PolicyProblem.PrincipalMeansPeers(self._where, field, value, meant)
        return PolicyProblem.PrincipalMatchesNobody(self._where, field, value, own, meant)


def _spellings(value: str, field: str, domains: tuple[str, ...], names: tuple[str, ...]) -> Iterator[str]:
    """If *value* begins with one of *domains*, yield it with each of *names* instead."""
    parts = _VALUE.fullmatch(value)
    if parts is None or parts["domain"] not in domains:
        return
    # A `*` beside the domain also matches longer names. It must not do that for the other names.
    rest = parts["rest"]
    if rest == "*":
        rest = "" if field.endswith("Domains") else "/*"
    yield from (name + rest for name in names if name != parts["domain"])
