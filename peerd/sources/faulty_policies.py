"""Read a faulty policy safely: it must never allow a caller that the intended policy would refuse.

The intended content of a faulty field is unknown: the author may have meant a selector, an action or an
additional condition. So the rest of the policy is read in the way that allows the fewest callers. The policy
is marked `doubtful`, so that derivation also chooses the reading that allows the fewest callers.
"""

import re
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from peerd.model.address import parse_ip, parse_number
from peerd.model.diagnostic import Diagnostic
from peerd.model.kube.kinds import AUTHORIZATION_POLICY, PEER_AUTHENTICATION
from peerd.model.problems.policies import PolicyProblem
from peerd.sources.malformed import mapping_at
from peerd.sources.validation import Fault, FaultKind, Path

POLICIES = (AUTHORIZATION_POLICY.name, PEER_AUTHENTICATION.name)

Tree = dict[str, Any]


def restrict(kind: str, tree: Tree, faults: Iterable[Fault]) -> tuple[Tree, str]:
    """Return the safe part of a policy, and a text about its effect (empty if nothing was restricted)."""
    serious = [fault for fault in faults if fault.kind is not FaultKind.CORRECTED]
    for fault in reversed(serious):  # backwards, so that a removal does not shift other list indexes
        if fault.kind is FaultKind.INVALID and fault.path[0] != "spec":
            tree = _without(tree, fault.path)
    faults = [fault for fault in serious if fault.path[0] not in {"metadata", "status"}]
    if not faults:
        return tree, ""
    # Drop each field that contains a fault, because its meaning is unknown. `rules` is an exception: a fault
    # inside one rule affects only that rule.
    faulty = {_faulty_field(fault.path) for fault in faults}
    spec = {name: value for name, value in mapping_at(tree, "spec").items() if name not in faulty}
    if kind == PEER_AUTHENTICATION.name:
        restricted = {"selector": spec["selector"]} if _has_selector(spec) else {}
        effect = f"callers without an identity are refused {_affected(spec)}"
    else:
        restricted, effect = _restrict_authorization(spec, faults)
    return {**tree, "spec": {**restricted, "doubtful": True}}, effect


def restriction(label: str, effect: str, where: str = "") -> Diagnostic:
    """Return the diagnostic for a policy that `restrict` has changed. Each fault is reported separately.

    If the policy comes from a file (*where*) and has a last good state, that state is used instead of the
    restricted policy (peerd/sources/directory.py).
    """
    kept = "its last good state stays, or, if there is none, " if where else ""
    return PolicyProblem.PolicyUnreadable(label, "spec", kept + effect, where=where)


def _restrict_authorization(spec: Tree, faults: list[Fault]) -> tuple[Tree, str]:
    for targets in ("targetRefs", "targetRef"):
        if spec.get(targets):
            return {targets: spec[targets]}, "without an istiod, its Services refuse every caller"
    action = spec.get("action", "ALLOW")
    if action == "CUSTOM":
        restricted, effect = _restrict_rules(spec, "DENY", faults)
        return {**restricted, "action": action}, f"without an istiod, {effect}"
    if action not in {"ALLOW", "DENY"}:
        return {"action": action}, f"ztunnel does not enforce the action {action}"
    return _restrict_rules(spec, action, faults)


def _restrict_rules(spec: Tree, action: str, faults: list[Fault]) -> tuple[Tree, str]:
    rules = list(spec.get("rules", ()))
    widened = [_widen(rule, index, faults) for index, rule in enumerate(rules)]
    if any(_faulty_field(fault.path) or fault.kind is FaultKind.MISPLACED for fault in faults):
        # The selector, the action or the rules may be misspelt or misplaced.
        selector = {"selector": spec["selector"]} if _has_selector(spec) else {}
        if action == "DENY" and rules:
            effect = f"every caller that its rules might match is refused {_affected(spec)}"
            return {**selector, "action": "DENY", "rules": widened}, effect
        return {**selector, "action": "DENY", "rules": [{}]}, f"every caller is refused {_affected(spec)}"
    if action == "DENY":
        return {**spec, "rules": widened}, "rules with faulty fields deny all callers they might match"
    faulty = {fault.path[2] for fault in faults}
    good = [rule for index, rule in enumerate(rules) if index not in faulty]
    return {**spec, "rules": good}, "rules with faulty fields allow no caller"


def _faulty_field(path: Path) -> str:
    """Return the field of `spec` that has the fault, or the empty string if the fault is inside a rule."""
    if path[0] != "spec" or len(path) < 2:
        return str(path[0])
    return "" if path[1] == "rules" and len(path) > 2 else str(path[1])


def _widen(rule: Any, index: int, faults: list[Fault]) -> Tree:
    """Return a DENY rule without its invalid conditions, so that the rule denies more callers."""
    invalid = {
        fault.path[3:4] for fault in faults if fault.kind is FaultKind.INVALID and fault.path[2:3] == (index,)
    }
    if not isinstance(rule, dict):
        return {}
    return {name: value for name, value in rule.items() if (name,) not in invalid}


def _has_selector(spec: Tree) -> bool:
    return bool(mapping_at(spec, "selector").get("matchLabels"))


def _affected(spec: Tree) -> str:
    if _has_selector(spec):
        return "by the workloads that the policy selects"
    return "in its whole namespace, or in the whole mesh if the policy is in the root namespace"


def _without(value: Any, path: Path) -> Any:
    head = path[0].strip("[]") if isinstance(path[0], str) else path[0]
    if isinstance(value, dict) and head in value:
        rest = {key: child for key, child in value.items() if key != head}
        return {**rest, head: _without(value[head], path[1:])} if path[1:] else rest
    if isinstance(value, list) and isinstance(head, int) and head < len(value):
        kept = [_without(value[head], path[1:])] if path[1:] else []
        return [*value[:head], *kept, *value[head + 1 :]]
    return value


_ATTRIBUTES = re.compile(
    r"(source\.(ip|namespace|serviceAccount|principal|trustDomain)|remote\.ip|destination\.(ip|port)"
    r"|connection\.sni|request\.auth\.(principal|audiences|presenter)"
    r"|(request\.headers|request\.auth\.claims|experimental\.envoy\.filters\.[^\[]*)\[.+)"
)
"""The valid keys in a `when` entry, from Istio's reference page on authorization policy conditions."""


def check_policy(kind: str, tree: Tree) -> Iterator[Fault]:
    """Find values that have the right type but no meaning, such as an unknown key or an impossible port."""
    spec = mapping_at(tree, "spec")
    if kind != AUTHORIZATION_POLICY.name:
        for port in mapping_at(spec, "portLevelMtls"):
            if not _is_port(port):
                path: Path = ("spec", "portLevelMtls", f"[{port}]")
                yield Fault(path, FaultKind.INVALID, f"{port!r} is not a port", "write its number")
        return
    denies = spec.get("action") in ("DENY", "CUSTOM")
    rules = spec.get("rules")
    for index, rule in enumerate(rules if isinstance(rules, list) else ()):
        for clause, part in (("from", "source"), ("to", "operation"), ("when", "")):
            entries = rule.get(clause) if isinstance(rule, dict) else None
            for position, entry in enumerate(entries if isinstance(entries, list) else ()):
                if isinstance(entry, dict):
                    path = ("spec", "rules", index, clause, position)
                    yield from _check_entry(path, entry, part, denies=denies)


def _check_entry(path: Path, entry: Tree, part: str, *, denies: bool) -> Iterator[Fault]:
    """Check an entry of `from`, `to` or `when`. If *part* is set, the conditions are under that key."""
    conditions = entry.get(part, {}) if part else entry
    if not isinstance(conditions, dict):
        return
    if not any(value for name, value in conditions.items() if name != "key"):
        yield Fault(path, FaultKind.INVALID, "has no condition", "write one, or remove it")
        return
    key = entry.get("key") if not part else None
    key = key if isinstance(key, str) else ""
    if key and not _ATTRIBUTES.fullmatch(key):
        message = f"{key!r} is not an attribute that Istio knows"
        yield Fault((*path, "key"), FaultKind.INVALID, message, "see Istio's conditions")
    for name, values in conditions.items():
        if name.startswith("not") == denies or not isinstance(values, list) or not values:
            continue  # derivation reports these, and never allows more callers because of them
        is_valid, expected = _value_check(name, key)
        if not any(isinstance(value, str) and is_valid(value) for value in values):
            field = (*path, part, name) if part else (*path, name)
            message = f"has no {expected}: {', '.join(map(repr, values))}"
            yield Fault(field, FaultKind.INVALID, message, f"write a {expected}")


def _value_check(name: str, key: str) -> tuple[Callable[[str], bool], str]:
    if name in {"ports", "notPorts"} or key == "destination.port":
        return _is_port, "port"
    if name in {"ipBlocks", "notIpBlocks"} or key in {"source.ip", "destination.ip"}:
        return _is_block, "CIDR block"
    return (lambda _text: True), ""


def _is_port(text: object) -> bool:
    return isinstance(text, str) and parse_number(text) is not None


def _is_block(text: str) -> bool:
    address, slash, bits = text.partition("/")
    packed = parse_ip(address)
    if packed is None or not slash:
        return packed is not None
    return re.fullmatch(r"0|[1-9][0-9]{0,2}", bits) is not None and int(bits) <= 8 * len(packed)
