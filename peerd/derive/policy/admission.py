"""Whether a ztunnel admits a connection, and by which policy (wire-contract §2.3).

An answer is True, False, or None if it depends on something that is not known.
"""

import ipaddress
import re
from collections.abc import Callable, Iterable, Sequence

from peerd.derive.unknown_answers import all_of, any_of
from peerd.model.address import Workload
from peerd.model.authorization import (
    Action,
    AddressBlock,
    Authorization,
    Match,
    MatchKind,
    PolicyScope,
    StringMatch,
)
from peerd.model.identity import SpiffeId
from peerd.model.record import Record


class Connection(Record, frozen=True):
    """A connection as the receiving ztunnel sees it."""

    identity: SpiffeId | None  # None: plain text. An empty trust domain is unknown
    source: bytes | None  # None: unknown
    destination: bytes | None
    port: int

    @property
    def principal(self) -> str:
        """How a policy names the caller."""
        who = self.identity
        if who is None:
            return ""
        return f"{who.trust_domain}/ns/{who.namespace}/sa/{who.service_account}"

    def has_principal(self, pattern: StringMatch) -> bool | None:
        if _is_like(pattern, self.principal):
            return True
        if self.identity is None or self.identity.trust_domain:
            return False
        # The unknown trust domain may be the one that the pattern names.
        return None if _is_like(pattern, pattern.value.partition("/")[0] + self.principal) else False

    def has_namespace(self, pattern: StringMatch) -> bool | None:
        return _is_like(pattern, "" if self.identity is None else self.identity.namespace)

    def has_account(self, namespace: str, account: str) -> bool | None:
        who = self.identity
        return who is not None and (who.namespace, who.service_account) == (namespace, account)

    def comes_from(self, block: AddressBlock) -> bool | None:
        return _contains(block, self.source)


class Callers(Record, frozen=True):
    """All callers of one trust domain. An answer is None if it holds for only some of them."""

    domain: str
    port: int = 0  # of the called Pod; 0: unknown
    destination: bytes | None = None

    def has_principal(self, pattern: StringMatch) -> bool | None:
        begins, value = f"{self.domain}/ns/", pattern.value
        if pattern.kind is MatchKind.EXACT:
            fits_some = bool(re.fullmatch(rf"{re.escape(begins)}[^/]+/sa/[^/]+", value))
        elif pattern.kind is MatchKind.SUFFIX:
            fits_some = self.domain.endswith(value.partition("/ns/")[0]) or "/ns/" not in value
        elif _is_like(pattern, begins):
            return True
        else:
            fits_some = value.startswith(begins)
        return None if fits_some else False

    def has_namespace(self, pattern: StringMatch) -> bool | None:
        return pattern.kind is MatchKind.PRESENCE or None

    def has_account(self, _namespace: str, _account: str) -> bool | None:
        return None

    def comes_from(self, _block: AddressBlock) -> bool | None:
        return None


class Admission(Record, frozen=True):
    """The answer, and the policies that give it. If no ALLOW policy matches, these are all of them."""

    admitted: bool | None
    policies: tuple[Authorization, ...] = ()


def admission(workload: Workload, policies: Iterable[Authorization], connection: Connection) -> Admission:
    return verdict((policy for policy in policies if applies(policy, workload)), connection)


def verdict(policies: Iterable[Authorization], connection: Connection | Callers) -> Admission:
    """*policies* are those that apply to the called workload."""
    matches = {
        policy: any_of(
            all_of(
                not clause.matches or any_of(_meets(match, connection) for match in clause.matches)
                for clause in rule.clauses
            )
            for rule in policy.rules
        )
        for policy in policies
        if not policy.dry_run
    }

    def those(action: Action, *answers: bool | None) -> tuple[Authorization, ...]:
        return tuple(each for each, answer in matches.items() if each.action is action and answer in answers)

    if denying := those(Action.DENY, True):
        return Admission(False, denying)
    allowing, refusing = those(Action.ALLOW, True), those(Action.ALLOW, False)
    undecided = () if allowing else those(Action.ALLOW, None)
    if refusing and not allowing and not undecided:
        return Admission(False, refusing)
    undecided += those(Action.DENY, None)
    return Admission(None, undecided) if undecided else Admission(True, allowing)


def refusing(policies: Iterable[Authorization], callers: Callers) -> list[Authorization]:
    """Return those *policies* of a workload because of which it admits none of the *callers*."""
    answer = verdict(policies, callers)
    return list(answer.policies) if answer.admitted is False else []


def reads_addresses(policy: Authorization) -> bool:
    """Whether *policy* looks at the address of a caller."""
    matches = (match for rule in policy.rules for clause in rule.clauses for match in clause.matches)
    return not policy.dry_run and any(match.source_ips or match.not_source_ips for match in matches)


def applies(policy: Authorization, workload: Workload) -> bool:
    if policy.scope is PolicyScope.NAMESPACE and policy.namespace == workload.namespace:
        return True
    return policy.scope is PolicyScope.GLOBAL or policy.resource_name in workload.authorization_policies


def _field[T](wanted: Sequence[T], unwanted: Sequence[T], test: Callable[[T], bool | None]) -> bool | None:
    excluded = any_of(map(test, unwanted))
    return all_of((not wanted or any_of(map(test, wanted)), None if excluded is None else not excluded))


def _meets(match: Match, connection: Connection | Callers) -> bool | None:
    port = connection.port
    fields = (
        _field(match.namespaces, match.not_namespaces, connection.has_namespace),
        _field(match.principals, match.not_principals, connection.has_principal),
        _field(
            match.service_accounts,
            match.not_service_accounts,
            lambda each: connection.has_account(each.namespace, each.service_account),
        ),
        _field(match.source_ips, match.not_source_ips, connection.comes_from),
        _field(
            match.destination_ips,
            match.not_destination_ips,
            lambda each: _contains(each, connection.destination),
        ),
        _field(
            match.destination_ports, match.not_destination_ports, lambda each: each == port if port else None
        ),
    )
    return match != Match() and all_of(fields)


def _is_like(pattern: StringMatch, text: str) -> bool:
    if pattern.kind is MatchKind.EXACT:
        return text == pattern.value
    fits = text.endswith if pattern.kind is MatchKind.SUFFIX else text.startswith
    return bool(text) and fits(pattern.value)


def _contains(block: AddressBlock, address: bytes | None) -> bool | None:
    network = ipaddress.ip_network((block.address, block.length), strict=False)
    return None if address is None else ipaddress.ip_address(address) in network
