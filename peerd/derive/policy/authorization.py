"""Convert AuthorizationPolicies to rules that ztunnel can enforce (wire-contract §4.7).

ztunnel sees connections, not HTTP requests. An ALLOW rule with HTTP attributes is left out, which is the safe
choice. A DENY rule loses only its HTTP attributes, as in istiod, and so it denies more than its author wrote.

In istiod, a DENY rule never matches if nothing is left of one of its parts, and CUSTOM has no effect.
Where no Envoy can step in, the conversion is *strict*: such a part always matches, and CUSTOM counts as DENY.
"""

from collections.abc import Callable, Sequence
from typing import Any

from peerd.derive.policy import conditions
from peerd.derive.policy.conditions import Condition, action_of, conditions_in, rules_of
from peerd.derive.policy.principals import Principals, only_accepted, pattern, principals_of
from peerd.derive.policy.targets import is_dry_run, scope_of
from peerd.derive.policy.trust_domains import DEFAULT_DOMAIN, TrustDomains, missed_callers, with_aliases
from peerd.derive.problems import name_of
from peerd.model.address import parse_ip, parse_number
from peerd.model.authorization import (
    Action,
    AddressBlock,
    Authorization,
    Clause,
    Match,
    Rule,
    ServiceAccountMatch,
)
from peerd.model.diagnostic import Diagnostic
from peerd.model.keys import DRY_RUN
from peerd.model.kube.istio import AuthorizationPolicy
from peerd.model.problems.policies import PolicyProblem

_FALSE = frozenset({"0", "f", "F", "FALSE", "false", "False", ""})  # as Go's strconv.ParseBool reads it
_NEVER = Match()  # no connection satisfies it, except in a DENY rule since ztunnel 1.31.6 and 1.32.2
_IDLE_BEFORE = "; before Istio 1.31.6 and 1.32.2, this DENY rule never matches"
_ONLY_DEFAULT = TrustDomains(DEFAULT_DOMAIN, accepted=(DEFAULT_DOMAIN,))


def convert_policy(
    policy: AuthorizationPolicy,
    root_namespace: str,
    domains: TrustDomains = _ONLY_DEFAULT,
    *,
    is_strict: bool = False,
) -> tuple[Authorization | None, tuple[Diagnostic, ...]]:
    """Return *policy* as ztunnel gets it, and its problems.

    Unless *is_strict*, a policy gives None if it has targets (then it is for waypoints), or if its action is
    neither ALLOW nor DENY.
    """
    if policy.spec.references and not is_strict:
        return None, ()
    meta, where = policy.metadata, name_of("AuthorizationPolicy", policy)
    is_custom = is_strict and action_of(policy) == "CUSTOM"
    action = Action.DENY if is_custom else Action.__members__.get(action_of(policy))
    if action is None:
        return None, (PolicyProblem.ActionNeedsWaypoint(where, "spec.action", policy.spec.action),)
    converter = _Converter(where, action, domains, is_strict=is_strict)
    if is_custom:
        effect = "ztunnel cannot ask an authorizer, so it refuses every connection that the rules may match"
        converter.problems.append(PolicyProblem.PolicyMadeStricter(where, "spec.action", effect))
    if not is_dry_run(policy) and (word := DRY_RUN.read(meta)) not in _FALSE:
        converter.problems.append(PolicyProblem.DryRunInvalid(where, DRY_RUN.field, word))
    converted = (converter.rule(rule, f"spec.rules[{at}]") for at, rule in enumerate(rules_of(policy)))
    rules = tuple(rule for rule in converted if rule is not None)
    if policy.spec.doubtful and action is Action.DENY:
        # An empty match may have had a field that could not be read.
        rules = tuple(rule.with_empty_matches_met() for rule in rules)
    scope = scope_of(policy, root_namespace)
    record = Authorization(meta.name, meta.namespace, scope, action, rules, is_dry_run(policy))
    return record, tuple(converter.problems)


class _Converter:
    def __init__(self, where: str, action: Action, domains: TrustDomains, *, is_strict: bool) -> None:
        self._is_strict = is_strict and action is Action.DENY
        self._where = where
        self._allows = action is Action.ALLOW
        self._domains = domains
        self.problems: list[Diagnostic] = []

    def rule(self, rule: list[conditions.Clause], field: str) -> Rule | None:
        """Return None for an ALLOW rule that has HTTP attributes."""
        clauses, is_exact = [], True
        for clause in rule:
            callers = [self._principals(entry) for entry in clause]
            is_exact &= all(each.is_exact for each in callers)
            matches = list(map(self._match, clause, callers, strict=True))
            clauses.append(Clause(() if None in matches else tuple(filter(None, matches))))
        if self._allows and not is_exact:
            clauses.append(only_accepted(self._domains.accepted))
        if unseen := {each.name for each in conditions_in(rule) if each.attribute not in _SEEN}:
            about = self._where, field, ", ".join(sorted(unseen))
            if self._allows:
                self.problems.append(PolicyProblem.AllowRuleNeedsWaypoint(*about))
                return None
            if self._is_strict:
                effect = (
                    f"ztunnel cannot see {about[2]}, so it refuses all that the rest of this rule matches"
                )
                self.problems.append(PolicyProblem.PolicyMadeStricter(self._where, field, effect))
            else:
                is_idle = any(set(each.matches) == {_NEVER} for each in clauses)
                effect = "it checks only the other attributes" + _IDLE_BEFORE * is_idle
                self.problems.append(PolicyProblem.RulePartlyEnforced(*about, effect))
        return Rule(tuple(clauses))

    def _principals(self, entry: Sequence[Condition]) -> Principals:
        domains = self._domains
        self.problems += filter(None, (missed_callers(self._where, each, domains) for each in entry))
        return principals_of([with_aliases(each, domains) for each in entry], domains.accepted)

    def _match(self, entry: Sequence[Condition], callers: Principals) -> Match | None:
        """Return None if every connection meets *entry*. No Match can say that."""
        lists = {each: self._values(each) for each in entry if each.attribute in _FIELDS}
        if self._allows and not all(lists.values()):
            return _NEVER  # to ztunnel, an empty list would be no condition
        fields = {"not_" * each.negated + _FIELDS[each.attribute][0]: found for each, found in lists.items()}
        match = Match(principals=callers.wanted, not_principals=callers.unwanted, **fields)
        counts = any(self._is_strict or each.attribute in _SEEN for each in entry)
        return None if match == _NEVER and counts else match

    def _values(self, condition: Condition) -> tuple[Any, ...]:
        """Leave out the invalid values. Only a port or an address can be invalid."""
        _, parse = _FIELDS[condition.attribute]
        is_port = condition.attribute == conditions.PORT
        invalid = PolicyProblem.RulePortInvalid if is_port else PolicyProblem.RuleBlockInvalid
        values = [(text, parse(text)) for text in condition.values]
        self.problems += (invalid(self._where, condition.field, text) for text, v in values if v is None)
        return tuple(value for _, value in values if value is not None)


def _block(value: str) -> AddressBlock | None:
    """Parse an IP address or a CIDR block. Host bits are not cleared."""
    text, slash, bits = value.partition("/")
    address = parse_ip(text)
    if address is None or (slash and "%" in text):
        return None
    full = 8 * len(address)
    if not slash:
        return AddressBlock(address, full)
    length = parse_number(bits, full)
    if length is None or str(length) != bits:  # Go refuses leading zeros
        return None
    return AddressBlock(address, length)


# The field of a Match for each attribute, and how to read one value.
_FIELDS: dict[str, tuple[str, Callable[[str], object]]] = {
    conditions.NAMESPACE: ("namespaces", pattern),
    conditions.ACCOUNT: ("service_accounts", lambda value: ServiceAccountMatch(*value.split("/", 1))),
    conditions.SOURCE_ADDRESS: ("source_ips", _block),
    conditions.ADDRESS: ("destination_ips", _block),
    conditions.PORT: ("destination_ports", parse_number),
}
_SEEN = {*_FIELDS, conditions.PRINCIPAL, conditions.TRUST_DOMAIN}
