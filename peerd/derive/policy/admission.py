"""Whether a ztunnel admits a connection, and by which policy (wire-contract §2.3).

An answer is True, False, or None if it depends on something that is not known.
"""

import ipaddress
from collections.abc import Callable, Iterable, Sequence
from typing import TypeVar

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

T = TypeVar("T")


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


class Admission(Record, frozen=True):
    """The answer, and the policies that give it. If no ALLOW policy matches, these are all of them."""

    admitted: bool | None
    policies: tuple[Authorization, ...] = ()


def admission(workload: Workload, policies: Iterable[Authorization], connection: Connection) -> Admission:
    return verdict((policy for policy in policies if _applies(policy, workload)), connection)


def verdict(policies: Iterable[Authorization], connection: Connection) -> Admission:
    """*policies* are those that apply to the called workload."""
    matches = {
        policy: _any(
            _all(
                not clause.matches or _any(_meets(match, connection) for match in clause.matches)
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


def _applies(policy: Authorization, workload: Workload) -> bool:
    if policy.scope is PolicyScope.NAMESPACE and policy.namespace == workload.namespace:
        return True
    return policy.scope is PolicyScope.GLOBAL or policy.resource_name in workload.authorization_policies


def _any(answers: Iterable[bool | None]) -> bool | None:
    seen = set(answers)
    return True if True in seen else None if None in seen else False


def _all(answers: Iterable[bool | None]) -> bool | None:
    seen = set(answers)
    return False if False in seen else None if None in seen else True


def _field(wanted: Sequence[T], unwanted: Sequence[T], test: Callable[[T], bool | None]) -> bool | None:
    excluded = _any(map(test, unwanted))
    return _all((not wanted or _any(map(test, wanted)), None if excluded is None else not excluded))


def _meets(match: Match, connection: Connection) -> bool | None:
    who = connection.identity
    namespace, account = ("", "") if who is None else (who.namespace, who.service_account)
    fields = (
        _field(match.namespaces, match.not_namespaces, lambda each: _is_like(each, namespace)),
        _field(match.principals, match.not_principals, lambda each: _names(each, connection)),
        _field(
            match.service_accounts,
            match.not_service_accounts,
            lambda each: (each.namespace, each.service_account) == (namespace, account),
        ),
        _field(match.source_ips, match.not_source_ips, lambda each: _contains(each, connection.source)),
        _field(
            match.destination_ips,
            match.not_destination_ips,
            lambda each: _contains(each, connection.destination),
        ),
        _field(match.destination_ports, match.not_destination_ports, lambda each: each == connection.port),
    )
    return match != Match() and _all(fields)


def _names(pattern: StringMatch, connection: Connection) -> bool | None:
    principal = connection.principal
    if _is_like(pattern, principal):
        return True
    if connection.identity is None or connection.identity.trust_domain:
        return False
    # The unknown trust domain may be the one that the pattern names.
    return None if _is_like(pattern, pattern.value.partition("/")[0] + principal) else False


def _is_like(pattern: StringMatch, text: str) -> bool:
    if pattern.kind is MatchKind.EXACT:
        return text == pattern.value
    fits = text.endswith if pattern.kind is MatchKind.SUFFIX else text.startswith
    return bool(text) and fits(pattern.value)


def _contains(block: AddressBlock, address: bytes | None) -> bool | None:
    network = ipaddress.ip_network((block.address, block.length), strict=False)
    return None if address is None else ipaddress.ip_address(address) in network
