"""The conditions of an AuthorizationPolicy, as waypoints and sidecars read them."""

from collections.abc import Iterator

from peerd.model.kube.istio import AuthorizationPolicy, PolicyOperation, PolicyRule, PolicySource
from peerd.model.record import Record

# Attributes are named like the keys of `when`. The first three have no such key.
HOST, METHOD, PATH = "host", "method", "path"
PORT, ADDRESS = "destination.port", "destination.ip"
PRINCIPAL, NAMESPACE = "source.principal", "source.namespace"
ACCOUNT, TRUST_DOMAIN = "source.serviceAccount", "source.trustDomain"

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
    "ip_blocks": "source.ip",
    "remote_ip_blocks": "remote.ip",
}
_HOST_HEADERS = {"request.headers[host]", "request.headers[:authority]"}


class Condition(Record, frozen=True):
    """One list of values. It holds if any value matches the attribute, or, if it is `negated`, none."""

    field: str
    attribute: str
    values: tuple[str, ...]
    negated: bool
    refuses: bool  # with one more value, the policy would refuse more requests

    def lists(self, text: str) -> bool:
        """Return whether any value matches *text*."""
        if self.attribute == HOST:
            return any(_matches(value.lower(), text.lower()) for value in self.values)
        return any(_matches(value, text) for value in self.values)


Clause = list[list[Condition]]
"""It holds if all conditions of any one entry hold."""


def rules_of(policy: AuthorizationPolicy) -> Iterator[list[Clause]]:
    """Yield the clauses of each rule. A rule matches if all of them hold."""
    allows = policy.spec.action in {"", "ALLOW"}
    for number, rule in enumerate(policy.spec.rules):
        field = f"spec.rules[{number}]"
        sources = ((f"{field}.from[{at}].source", each.source) for at, each in enumerate(rule.from_))
        operations = ((f"{field}.to[{at}].operation", each.operation) for at, each in enumerate(rule.to))
        clauses = [[list(_fields(*each, allows=allows)) for each in part] for part in (sources, operations)]
        yield [*filter(None, clauses), [list(_when(field, rule, allows=allows))]]


def conditions_of(policy: AuthorizationPolicy) -> list[Condition]:
    return [each for rule in rules_of(policy) for clause in rule for entry in clause for each in entry]


def _fields(field: str, entry: PolicySource | PolicyOperation, *, allows: bool) -> Iterator[Condition]:
    for name, written in zip(entry.__struct_fields__, entry.__struct_encode_fields__, strict=True):
        if values := getattr(entry, name):
            attribute, negated = _ATTRIBUTES[name.removeprefix("not_")], name.startswith("not_")
            yield Condition(f"{field}.{written}", attribute, values, negated, negated == allows)


def _when(field: str, rule: PolicyRule, *, allows: bool) -> Iterator[Condition]:
    for at, each in enumerate(rule.when):
        attribute = HOST if each.key.lower() in _HOST_HEADERS else each.key
        for name, values, negated in (("values", each.values, False), ("notValues", each.not_values, True)):
            if values:
                yield Condition(f"{field}.when[{at}].{name}", attribute, values, negated, negated == allows)


def _matches(pattern: str, text: str) -> bool:
    if pattern.startswith("*"):
        return bool(text) and text.endswith(pattern[1:])
    return text.startswith(pattern[:-1]) if pattern.endswith("*") else text == pattern
