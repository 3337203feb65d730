"""Convert AuthorizationPolicies to rules that ztunnel can enforce (wire-contract §4.7).

ztunnel sees connections, not HTTP requests. An ALLOW rule with HTTP attributes is left out, which is the safe
choice. A DENY rule loses only its HTTP attributes, as in istiod, and so it denies more than its author wrote.
"""

from collections.abc import Iterable

from peerd.model.address import parse_ip, parse_number
from peerd.model.authorization import (
    Action,
    AddressBlock,
    Authorization,
    Clause,
    Match,
    MatchKind,
    PolicyScope,
    Rule,
    ServiceAccountMatch,
    StringMatch,
)
from peerd.model.diagnostic import Diagnostic
from peerd.model.keys import DRY_RUN
from peerd.model.kube.istio import (
    AuthorizationPolicy,
    PolicyCondition,
    PolicyOperation,
    PolicyRule,
    PolicySource,
)
from peerd.model.problems.base import Problem
from peerd.model.problems.policies import PolicyProblem

_ACTIONS = {"": Action.ALLOW, "ALLOW": Action.ALLOW, "DENY": Action.DENY}

# The values that Go's strconv.ParseBool accepts.
_TRUE = frozenset({"1", "t", "T", "TRUE", "true", "True"})
_FALSE = frozenset({"0", "f", "F", "FALSE", "false", "False", ""})

_L4_CONDITIONS = frozenset(
    {"source.ip", "source.namespace", "source.principal", "destination.ip", "destination.port"}
)


def convert_policy(
    policy: AuthorizationPolicy, root_namespace: str
) -> tuple[Authorization | None, tuple[Diagnostic, ...]]:
    """Return *policy* as ztunnel gets it, and its problems. A policy that is not for ztunnel gives None.

    A policy is not sent if it has targets (then it is for waypoints), or if its action is neither ALLOW nor
    DENY. A policy without a selector has scope GLOBAL if it is in *root_namespace*, and scope NAMESPACE
    otherwise.
    """
    spec = policy.spec
    if spec.target_refs or spec.target_ref is not None:
        return None, ()
    name = f"AuthorizationPolicy/{policy.key}"
    action = _ACTIONS.get(spec.action)
    if action is None:
        return None, (PolicyProblem.ActionNeedsWaypoint(name, "spec.action", spec.action),)
    problems: list[Diagnostic] = []
    dry_run = _dry_run(policy, name, problems)
    if spec.selector is not None:
        scope = PolicyScope.WORKLOAD_SELECTOR
        if spec.selector.match_labels is None:
            problems.append(PolicyProblem.SelectorEmpty(name, "spec.selector"))
    elif policy.metadata.namespace == root_namespace:
        scope = PolicyScope.GLOBAL
    else:
        scope = PolicyScope.NAMESPACE
    rules = [
        _rule(rule, action, policy.metadata.namespace, _Place(name, f"spec.rules[{index}]", problems))
        for index, rule in enumerate(spec.rules)
    ]
    if spec.doubtful and action is Action.DENY:
        rules = [None if rule is None else _without_doubtful_clauses(rule) for rule in rules]
    record = Authorization(
        policy.metadata.name,
        policy.metadata.namespace,
        scope,
        action,
        tuple([rule for rule in rules if rule is not None]),
        dry_run,
    )
    return record, tuple(problems)


class _Place:
    """A field of an object. `warn` adds a diagnostic about it to *problems*."""

    __slots__ = ("_field", "_object", "_problems")

    def __init__(self, name: str, field: str, problems: list[Diagnostic]) -> None:
        self._object = name
        self._field = field
        self._problems = problems

    def at(self, field: str) -> "_Place":
        return _Place(self._object, f"{self._field}.{field}", self._problems)

    def warn(self, problem: Problem[str], value: str) -> None:
        self._problems.append(problem(self._object, self._field, value))


def is_dry_run(policy: AuthorizationPolicy) -> bool:
    return DRY_RUN.read(policy.metadata) in _TRUE


def _dry_run(policy: AuthorizationPolicy, name: str, problems: list[Diagnostic]) -> bool:
    word = DRY_RUN.read(policy.metadata)
    if word not in _TRUE and word not in _FALSE:
        field = DRY_RUN.field
        problems.append(PolicyProblem.DryRunInvalid(name, field, word))
    return is_dry_run(policy)


def _rule(rule: PolicyRule, action: Action, namespace: str, place: _Place) -> Rule | None:
    """Convert *rule*: one clause for `to`, one for `from`, and one for each condition in `when`.

    Return None for an ALLOW rule that has HTTP attributes.
    """
    unseen: set[str] = set()
    clauses: list[Clause] = []
    if rule.to:
        matches = [
            _operation_match(to.operation, place.at(f"to[{index}].operation"))
            for index, to in enumerate(rule.to)
        ]
        unseen.update(*(_unseen_operation_fields(to.operation) for to in rule.to))
        clauses.append(Clause(tuple(matches)))
    if rule.from_:
        matches = [
            _source_match(origin.source, namespace, place.at(f"from[{index}].source"))
            for index, origin in enumerate(rule.from_)
        ]
        unseen.update(*(_unseen_source_fields(origin.source) for origin in rule.from_))
        clauses.append(Clause(tuple(matches)))
    for index, condition in enumerate(rule.when):
        if condition.key not in _L4_CONDITIONS:
            unseen.add(condition.key)
        clauses.append(Clause((_condition_match(condition, place.at(f"when[{index}]")),)))
    if unseen:
        words = ", ".join(sorted(unseen))
        if action is Action.ALLOW:
            place.warn(PolicyProblem.AllowRuleNeedsWaypoint, words)
            return None
        if any(all(match == _NEVER for match in clause.matches) for clause in clauses):
            place.warn(PolicyProblem.DenyRuleNeedsWaypoint, words)
        else:
            place.warn(PolicyProblem.RulePartlyEnforced, words)
    return Rule(tuple(clauses))


# A match without any layer 4 attribute. In ztunnel, no connection ever satisfies it.
_NEVER = Match()


def _without_doubtful_clauses(rule: Rule) -> Rule:
    """Drop each clause in which a match has no layer 4 attribute.

    The missing attribute may be in a field that could not be read.
    """
    return Rule(tuple([clause for clause in rule.clauses if _NEVER not in clause.matches]))


def _unseen_operation_fields(operation: PolicyOperation) -> list[str]:
    attributes = {
        "hosts": operation.hosts,
        "notHosts": operation.not_hosts,
        "methods": operation.methods,
        "notMethods": operation.not_methods,
        "paths": operation.paths,
        "notPaths": operation.not_paths,
    }
    return [name for name, values in attributes.items() if values]


def _unseen_source_fields(source: PolicySource) -> list[str]:
    attributes = {
        "remoteIpBlocks": source.remote_ip_blocks,
        "notRemoteIpBlocks": source.not_remote_ip_blocks,
        "requestPrincipals": source.request_principals,
        "notRequestPrincipals": source.not_request_principals,
        # A Match has no field for trust domains, so they become patterns for principals. Such a pattern can
        # match the start of a trust domain, but not its end.
        "trustDomains": source.trust_domains if _trusted_principals(source) is None else (),
        "notTrustDomains": [value for value in source.not_trust_domains if _domain(value) is None],
    }
    return [name for name, values in attributes.items() if values]


def _operation_match(operation: PolicyOperation, place: _Place) -> Match:
    return Match(
        destination_ports=_ports(operation.ports, place.at("ports")),
        not_destination_ports=_ports(operation.not_ports, place.at("notPorts")),
    )


def _source_match(source: PolicySource, namespace: str, place: _Place) -> Match:
    principals = _trusted_principals(source)
    if principals is None:
        principals = _strings(source.principals)
    elif source.trust_domains and not principals:
        return _NEVER  # none of the listed principals is in a listed trust domain
    not_domains = filter(None, map(_domain, source.not_trust_domains))
    return Match(
        namespaces=_strings(source.namespaces),
        not_namespaces=_strings(source.not_namespaces),
        principals=principals,
        not_principals=(*_strings(source.not_principals), *not_domains),
        source_ips=_blocks(source.ip_blocks, place.at("ipBlocks")),
        not_source_ips=_blocks(source.not_ip_blocks, place.at("notIpBlocks")),
        service_accounts=_accounts(source.service_accounts, namespace),
        not_service_accounts=_accounts(source.not_service_accounts, namespace),
    )


def _domain(value: str) -> StringMatch | None:
    """Return a match for all principals of trust domain *value*; None if *value* is like `*.com`."""
    match = _string(value)
    if match.kind is MatchKind.EXACT:
        return StringMatch(MatchKind.PREFIX, f"{value}/")
    return None if match.kind is MatchKind.SUFFIX else match


def _trusted_principals(source: PolicySource) -> tuple[StringMatch, ...] | None:
    """Return matches for those `principals` of *source* that are in one of its `trust_domains`.

    Return None if this set of principals cannot be written as matches.
    """
    principals = _strings(source.principals)
    if not source.trust_domains:
        return principals
    domains = [_domain(value) for value in source.trust_domains]
    both = [_both(domain, principal) for domain in domains for principal in principals or (_ANY,)]
    if None in both:
        return None
    return tuple(dict.fromkeys(match for match in both if match not in (None, _NOTHING)))


_ANY = StringMatch(MatchKind.PRESENCE)
_NOTHING = StringMatch(MatchKind.EXACT, "")


def _both(domain: StringMatch | None, principal: StringMatch) -> StringMatch | None:
    """Return the intersection of *domain* and *principal*, or None if no single match can express it.

    *domain* is either a prefix match or `_ANY`.
    """
    if domain is None or (principal.kind is MatchKind.SUFFIX and domain != _ANY):
        return None
    if _ANY in (domain, principal):
        return principal if domain == _ANY else domain
    if principal.value.startswith(domain.value):
        return principal
    if principal.kind is MatchKind.PREFIX and domain.value.startswith(principal.value):
        return domain
    return _NOTHING


def _condition_match(condition: PolicyCondition, place: _Place) -> Match:
    values, not_values = condition.values, condition.not_values
    match condition.key:
        case "source.namespace":
            return Match(namespaces=_strings(values), not_namespaces=_strings(not_values))
        case "source.principal":
            return Match(principals=_strings(values), not_principals=_strings(not_values))
        case "source.ip":
            return Match(
                source_ips=_blocks(values, place.at("values")),
                not_source_ips=_blocks(not_values, place.at("notValues")),
            )
        case "destination.ip":
            return Match(
                destination_ips=_blocks(values, place.at("values")),
                not_destination_ips=_blocks(not_values, place.at("notValues")),
            )
        case "destination.port":
            return Match(
                destination_ports=_ports(values, place.at("values")),
                not_destination_ports=_ports(not_values, place.at("notValues")),
            )
        case _:
            return _NEVER


def _strings(values: Iterable[str]) -> tuple[StringMatch, ...]:
    return tuple([_string(value) for value in values])


def _string(value: str) -> StringMatch:
    if value == "*":
        return StringMatch(MatchKind.PRESENCE)
    if value.startswith("*"):
        return StringMatch(MatchKind.SUFFIX, value[1:])
    if value.endswith("*"):
        return StringMatch(MatchKind.PREFIX, value[:-1])
    return StringMatch(MatchKind.EXACT, value)


def _accounts(values: Iterable[str], namespace: str) -> tuple[ServiceAccountMatch, ...]:
    pairs = [value.split("/", 1) if "/" in value else (namespace, value) for value in values]
    return tuple([ServiceAccountMatch(owner, account) for owner, account in pairs])


def _ports(values: Iterable[str], place: _Place) -> tuple[int, ...]:
    ports = []
    for value in values:
        if (port := parse_number(value)) is not None:
            ports.append(port)
        else:
            place.warn(PolicyProblem.RulePortInvalid, value)
    return tuple(ports)


def _blocks(values: Iterable[str], place: _Place) -> tuple[AddressBlock, ...]:
    blocks = []
    for value in values:
        block = _block(value)
        if block is None:
            place.warn(PolicyProblem.RuleBlockInvalid, value)
        else:
            blocks.append(block)
    return tuple(blocks)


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
