"""Reads the rules of an AuthorizationPolicy. All code that judges a policy takes its conditions from here.

Istio has several spellings for one condition, such as a field of `from` and a key of `when`. They give the
same attribute and values.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from ipaddress import IPv4Network, IPv6Network, ip_network

import msgspec

from peerd.model.address import parse_number
from peerd.model.kube.istio import AuthorizationPolicy, PolicyCondition, PolicyOperation, PolicySource
from peerd.model.record import Record

ALLOW, DENY = "ALLOW", "DENY"

# Attributes are named like the keys of `when`. The first three have no such key.
HOST, METHOD, PATH = "host", "method", "path"
PORT, ADDRESS, SOURCE_ADDRESS = "destination.port", "destination.ip", "source.ip"
PRINCIPAL, NAMESPACE = "source.principal", "source.namespace"
ACCOUNT, TRUST_DOMAIN = "source.serviceAccount", "source.trustDomain"
REMOTE_ADDRESS = "remote.ip"

_ATTRIBUTES = {
    "hosts": HOST,
    "methods": METHOD,
    "paths": PATH,
    "ports": PORT,
    "principals": PRINCIPAL,
    "namespaces": NAMESPACE,
    "service_accounts": ACCOUNT,
    "trust_domains": TRUST_DOMAIN,
    "request_principals": "request.auth.principal",
    "ip_blocks": SOURCE_ADDRESS,
    "remote_ip_blocks": REMOTE_ADDRESS,
}
_HOST_HEADERS = {"request.headers[host]", "request.headers[:authority]"}

FIELDS = {
    part: {
        (_ATTRIBUTES[field.name.removeprefix("not_")], field.name.startswith("not_")): field
        for field in msgspec.structs.fields(part)
    }
    for part in (PolicyOperation, PolicySource)
}
"""The fields of an operation and of a source, by their attribute and by whether they are negated."""


class Condition(Record, frozen=True):
    """One list of values. It holds if any value matches the attribute, or, if it is `negated`, none."""

    field: str
    name: str  # what the policy calls the attribute
    attribute: str
    values: tuple[str, ...]
    negated: bool
    refuses: bool  # with one more value, the policy would refuse more requests

    def lists(self, text: str) -> bool:
        """Return whether any value matches *text*."""
        text = _in_one_case(self.attribute, text)
        return any(self._matches(value, text) for value in self.values)

    def blocks(self) -> Iterator[IPv4Network | IPv6Network]:
        """Yield the values that are addresses or CIDR blocks."""
        for value in self.values:
            with suppress(ValueError):
                yield ip_network(value, strict=False)

    def overlaps(self, block: str) -> bool:
        """Return whether any value has an address of the CIDR *block*."""
        return any(each.overlaps(ip_network(block, strict=False)) for each in self.blocks())

    def _matches(self, pattern: str, text: str) -> bool:
        start, star, end = pattern.partition("*")
        if star and (not start or self.attribute == TRUST_DOMAIN):
            return bool(text) and text.startswith(start) and text[len(start) :].endswith(end)
        return text.startswith(pattern[:-1]) if pattern.endswith("*") else text == pattern


Clause = list[list[Condition]]
"""It holds if all conditions of any one entry hold."""


def action_of(policy: AuthorizationPolicy) -> str:
    return policy.spec.action or ALLOW


def rules_of(policy: AuthorizationPolicy) -> Iterator[list[Clause]]:
    """Yield the clauses of each rule: `to`, `from`, and each entry of `when`. A rule matches if all hold."""
    for number, rule in enumerate(policy.spec.rules):
        clauses: list[Sequence[tuple[str, PolicyOperation | PolicySource | PolicyCondition]]] = [
            [(f"to[{at}].operation", each.operation) for at, each in enumerate(rule.to)],
            [(f"from[{at}].source", each.source) for at, each in enumerate(rule.from_)],
            *([(f"when[{at}]", each)] for at, each in enumerate(rule.when)),
        ]
        yield [
            [list(_read(policy, f"spec.rules[{number}].{field}", entry)) for field, entry in clause]
            for clause in clauses
            if clause
        ]


def conditions_in(rule: list[Clause]) -> list[Condition]:
    return [each for clause in rule for entry in clause for each in entry]


def conditions_of(policy: AuthorizationPolicy) -> list[Condition]:
    return [each for rule in rules_of(policy) for each in conditions_in(rule)]


def _read(
    policy: AuthorizationPolicy, place: str, entry: PolicyOperation | PolicySource | PolicyCondition
) -> Iterator[Condition]:
    if isinstance(entry, PolicyCondition):
        key = entry.key.lower() if entry.key.startswith("request.headers[") else entry.key
        meant = HOST if key in _HOST_HEADERS else key
        lists = [
            ("values", entry.key, meant, False, entry.values),
            ("notValues", entry.key, meant, True, entry.not_values),
        ]
    else:
        lists = [
            (each.encode_name, each.encode_name, *meaning, getattr(entry, each.name))
            for meaning, each in FIELDS[type(entry)].items()
        ]
    allows = action_of(policy) == ALLOW
    for field, name, attribute, negated, written in lists:
        if written:
            values = tuple(_value(attribute, each, policy.metadata.namespace) for each in written)
            yield Condition(f"{place}.{field}", name, attribute, values, negated, negated == allows)


def _value(attribute: str, value: str, namespace: str) -> str:
    if attribute == ACCOUNT and "/" not in value:
        return f"{namespace}/{value}"
    if attribute == PORT:
        return str(parse_number(value) or value)
    if attribute in {ADDRESS, SOURCE_ADDRESS, REMOTE_ADDRESS}:
        address, _, bits = value.partition("/")
        return address if bits == ("128" if ":" in address else "32") else value
    return _in_one_case(attribute, value)


def _in_one_case(attribute: str, text: str) -> str:
    return text.lower() if attribute == HOST else text.upper() if attribute == METHOD else text
