"""Policies as ztunnel receives them: `istio.security.Authorization` (wire-contract §2.3, §4.7, §4.8)."""

from enum import IntEnum

from peerd.model.record import Record


class PolicyScope(IntEnum):
    """Which workloads a policy applies to, besides the workloads that list it in `authorization_policies`."""

    GLOBAL = 0
    NAMESPACE = 1
    WORKLOAD_SELECTOR = 2


class Action(IntEnum):
    """What happens to a connection that matches."""

    ALLOW = 0
    DENY = 1


class MatchKind(IntEnum):
    """Which field is set in the `oneof` of the protobuf message StringMatch."""

    EXACT = 1
    PREFIX = 2
    SUFFIX = 3
    PRESENCE = 4


class StringMatch(Record, frozen=True):
    """A string pattern. PRESENCE has no value."""

    kind: MatchKind
    value: str = ""


class AddressBlock(Record, frozen=True):
    """A CIDR block: 4 or 16 bytes and the length of the prefix."""

    address: bytes
    length: int


class ServiceAccountMatch(Record, frozen=True):
    """A service account of any trust domain."""

    namespace: str
    service_account: str


class Match(Record, frozen=True):
    """Conditions on a connection.

    Every field that is set must match. If a field has several values, one matching value is enough. A Match
    without any field never matches, except in a DENY rule since ztunnel 1.31.6 and 1.32.2.
    """

    namespaces: tuple[StringMatch, ...] = ()
    not_namespaces: tuple[StringMatch, ...] = ()
    principals: tuple[StringMatch, ...] = ()
    not_principals: tuple[StringMatch, ...] = ()
    source_ips: tuple[AddressBlock, ...] = ()
    not_source_ips: tuple[AddressBlock, ...] = ()
    destination_ips: tuple[AddressBlock, ...] = ()
    not_destination_ips: tuple[AddressBlock, ...] = ()
    destination_ports: tuple[int, ...] = ()
    not_destination_ports: tuple[int, ...] = ()
    service_accounts: tuple[ServiceAccountMatch, ...] = ()
    not_service_accounts: tuple[ServiceAccountMatch, ...] = ()


class Clause(Record, frozen=True):
    """A clause applies if any entry of `matches` applies, or if `matches` is empty."""

    matches: tuple[Match, ...] = ()


class Rule(Record, frozen=True):
    """A rule applies if all of its clauses apply."""

    clauses: tuple[Clause, ...] = ()

    def with_empty_matches_met(self) -> Rule:
        return Rule(tuple(clause for clause in self.clauses if Match() not in clause.matches))


class Authorization(Record, frozen=True):
    """One policy. It applies if any of its rules applies. A policy without rules never applies."""

    name: str
    namespace: str
    scope: PolicyScope = PolicyScope.GLOBAL
    action: Action = Action.ALLOW
    rules: tuple[Rule, ...] = ()
    dry_run: bool = False

    @property
    def resource_name(self) -> str:
        """`<namespace>/<name>`, the name on the wire and in `Workload.authorization_policies`."""
        return f"{self.namespace}/{self.name}"
