"""Whether policies admit any caller of a trust domain (wire-contract §2.3).

The caller's namespace and account are not known. So a policy matches all, some or none of the callers.
"""

import re
from collections.abc import Iterable, Sequence
from enum import IntEnum

from peerd.model.authorization import Action, Authorization, Match, MatchKind, StringMatch
from peerd.model.record import Record

_ACCOUNT = re.compile(r"ns/[^/]+/sa/[^/]+")


class _Matches(IntEnum):
    """How many callers match. So `min` means "and", and `max` means "or"."""

    NONE = 0
    SOME = 1
    ALL = 2


class Callers(Record, frozen=True):
    """All callers of one trust domain. *port* is the port of the called Pod; 0 if that is not known."""

    domain: str
    port: int = 0
    in_blocks: bool = True  # their address may be in the `ipBlocks` of a policy


def refusing(policies: Iterable[Authorization], callers: Callers) -> list[Authorization]:
    """Return those *policies* of a workload because of which it admits none of the *callers*."""
    enforced = [policy for policy in policies if not policy.dry_run]
    for policy in enforced:
        if policy.action is Action.DENY and _policy(policy, callers) is _Matches.ALL:
            return [policy]
    allowing = [policy for policy in enforced if policy.action is Action.ALLOW]
    return [] if any(_policy(policy, callers) for policy in allowing) else allowing


def reads_addresses(policy: Authorization) -> bool:
    """Whether *policy* looks at the address of a caller."""
    matches = (match for rule in policy.rules for clause in rule.clauses for match in clause.matches)
    return not policy.dry_run and any(match.source_ips or match.not_source_ips for match in matches)


def _policy(policy: Authorization, callers: Callers) -> _Matches:
    rules = (
        min((_clause(clause.matches, callers) for clause in rule.clauses), default=_Matches.ALL)
        for rule in policy.rules
    )
    return max(rules, default=_Matches.NONE)


def _clause(matches: Sequence[Match], callers: Callers) -> _Matches:
    return max((_match(match, callers) for match in matches), default=_Matches.ALL)


def _match(match: Match, callers: Callers) -> _Matches:
    def ports(listed: Sequence[int]) -> list[_Matches]:
        is_it = {True: _Matches.ALL, False: _Matches.NONE}
        return [is_it[port == callers.port] if callers.port else _Matches.SOME for port in listed]

    def principals(patterns: Sequence[StringMatch]) -> list[_Matches]:
        return [_principal(pattern, callers.domain) for pattern in patterns]

    def namespaces(patterns: Sequence[StringMatch]) -> list[_Matches]:
        return [_Matches.ALL if each.kind is MatchKind.PRESENCE else _Matches.SOME for each in patterns]

    def some(values: Sequence[object], matches: _Matches = _Matches.SOME) -> list[_Matches]:
        return [matches] if values else []

    blocks = _Matches.SOME if callers.in_blocks else _Matches.NONE
    fields = (
        (principals(match.principals), principals(match.not_principals)),
        (namespaces(match.namespaces), namespaces(match.not_namespaces)),
        (some(match.service_accounts), some(match.not_service_accounts)),
        (some(match.source_ips, blocks), some(match.not_source_ips, blocks)),
        (some(match.destination_ips), some(match.not_destination_ips)),
        (ports(match.destination_ports), ports(match.not_destination_ports)),
    )
    conditions = [max(wanted) for wanted, _ in fields if wanted]
    conditions += [_Matches(_Matches.ALL - max(excluded)) for _, excluded in fields if excluded]
    return min(conditions, default=_Matches.NONE)


def _principal(pattern: StringMatch, domain: str) -> _Matches:
    begins, value = f"{domain}/", pattern.value
    match pattern.kind:
        case MatchKind.PRESENCE:
            return _Matches.ALL
        case MatchKind.PREFIX if f"{begins}ns/".startswith(value):
            return _Matches.ALL
        case MatchKind.PREFIX if value.startswith(f"{begins}ns/"):
            return _Matches.SOME
        case MatchKind.EXACT if value.startswith(begins) and _ACCOUNT.fullmatch(value, len(begins)):
            return _Matches.SOME
        case MatchKind.SUFFIX if domain.endswith(value.partition("/ns/")[0]) or "/ns/" not in value:
            return _Matches.SOME
    return _Matches.NONE
