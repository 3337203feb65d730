"""Whether a policy may refuse a caller that it admits when it sees the gateway instead (docs/sidecars.md).

Only the conditions on the caller's identity are read. All others, such as ports and paths, may hold.
"""

from collections.abc import Iterable, Iterator
from itertools import product

from peerd.model.bridge import ANY, Callers
from peerd.model.kube.istio import AuthorizationPolicy, PolicySource
from peerd.model.record import Record

_PRINCIPAL, _NAMESPACE, _ACCOUNT, _DOMAIN = "{domain}/ns/{ns}/sa/{sa}", "{ns}", "{ns}/{sa}", "{domain}"
_KEYS = {"source.principal": _PRINCIPAL, "source.namespace": _NAMESPACE, "source.serviceAccount": _ACCOUNT}


class _Condition(Record, frozen=True):
    form: str  # how the values name a caller
    values: tuple[str, ...]
    not_values: tuple[str, ...]


def is_bypassed(
    policy: AuthorizationPolicy, domain: str, callers: Iterable[Callers], gateways: Iterable[Callers]
) -> bool:
    """*callers* and *gateways* are of the trust domain *domain*.

    An ALLOW rule that admits the gateway admits the bridge. It is bypassed only if it excludes a caller.
    """

    def lists(values: Iterable[str], form: str, who: Callers) -> set[bool | None]:
        if form == _ACCOUNT:
            values = (each if "/" in each else f"{policy.metadata.namespace}/{each}" for each in values)
        text = form.format(domain=domain, ns=who.namespace, sa=who.account)
        return {_matches(value, text) for value in values} - {False}

    def may_match(conditions: Iterable[_Condition], who: Callers) -> bool:
        return all(
            (not each.values or lists(each.values, each.form, who))
            and True not in lists(each.not_values, each.form, who)
            for each in conditions
        )

    cases = product(_alternatives(policy), callers, gateways)
    if policy.spec.action in {"", "ALLOW"}:
        return any(
            may_match(rule, gateway) and any(lists(each.not_values, each.form, caller) for each in rule)
            for rule, caller, gateway in cases
        )
    return policy.spec.action != "AUDIT" and any(
        may_match(rule, caller) and not may_match(rule, gateway) for rule, caller, gateway in cases
    )


def _alternatives(policy: AuthorizationPolicy) -> Iterator[list[_Condition]]:
    """Yield the conditions of each rule, once for each entry of its `from`."""
    for rule in policy.spec.rules:
        when = [_Condition(_KEYS[c.key], c.values, c.not_values) for c in rule.when if c.key in _KEYS]
        for source in [each.source for each in rule.from_] or [PolicySource()]:
            yield [
                _Condition(_PRINCIPAL, source.principals, source.not_principals),
                _Condition(_NAMESPACE, source.namespaces, source.not_namespaces),
                _Condition(_ACCOUNT, source.service_accounts, source.not_service_accounts),
                _Condition(_DOMAIN, source.trust_domains, source.not_trust_domains),
                *when,
            ]


def _matches(pattern: str, callers: str) -> bool | None:
    """Whether *pattern* matches all or none of *callers*; None if it may match some.

    In *callers*, everything from the first ANY is unknown.
    """
    known, is_open, _ = callers.partition(ANY)
    if pattern.endswith("*"):
        start = pattern[:-1]
        return known.startswith(start) or (None if is_open and start.startswith(known) else False)
    if pattern.startswith("*"):
        if not is_open:
            return known.endswith(pattern[1:])
        before_account = pattern[1 : pattern.rfind("/") + 1]
        return None if callers.count(ANY) > 1 or known.endswith(before_account) else False
    return None if is_open and pattern.startswith(known) else pattern == callers
