"""Edits `serviceScopeConfigs` in the text of a mesh configuration, and prints that list as istiod's values.

A rule is added or removed as whole lines, so the owner's comments stay.
"""

import json
import re
from collections.abc import Iterable
from contextlib import suppress
from typing import Any

import msgspec

from peerd.derive.names.takeover_rules import TAKEOVER_RULES, sharing_rules
from peerd.model.mesh import MeshConfig, ScopeRule
from peerd.operate.install.running_istio import as_istiod_reads
from peerd.operate.join.istiod import where_to_add

_FIELD = "serviceScopeConfigs"
_LIST = re.compile(rf"^{_FIELD}: *\n(?P<indent> *)- .*(\n[ -].*)*", re.MULTILINE)
_ITEM = re.compile(r"\n( *)- .*(\n\1 .*)*")


def rules_in(text: str) -> tuple[ScopeRule, ...]:
    """Return the rules that a mesh configuration lists, or none if it cannot be read."""
    config = _parsed(text)
    return config.service_scope_configs if config else ()


def missing_rules(text: str) -> list[ScopeRule]:
    """Return the rules for takeovers that a mesh configuration lacks."""
    present = rules_in(text)
    return [rule for rule in TAKEOVER_RULES if rule not in present]


def with_rules(text: str) -> str:
    """Return a mesh configuration with the rules for takeovers, if its own are a list of lines."""
    if (found := _LIST.search(text)) is None:
        return text
    missing = missing_rules(text)
    changed = text[: found.end()] + _lines(missing, found["indent"]) + text[found.end() :]
    return _checked(text, changed, (*rules_in(text), *missing))


def without_rules(text: str) -> str:
    """Return a mesh configuration without the rules for takeovers, also if Helm has reformatted them."""

    def keep(item: re.Match[str]) -> str:
        return "" if any(rule in TAKEOVER_RULES for rule in rules_in(f"{_FIELD}:{item[0]}")) else item[0]

    return _checked(text, _ITEM.sub(keep, text), sharing_rules(rules_in(text)))


def as_values(manager: str, rules: Iterable[ScopeRule]) -> str:
    """Return the end of a sentence that shows *rules* as values of an istiod with this *manager*.

    They must be all rules, because Helm replaces a list whole, also that of Istio's ambient profile.
    """
    head = where_to_add(manager, {"meshConfig": {_FIELD: []}}).removesuffix(" []")
    indent = head.rpartition("\n")[2].removesuffix(f"{_FIELD}:")
    lines = _lines(rules, indent)
    return f"{head} # the whole list, which replaces any that you have{lines}" if lines else f"{head} []"


def _checked(text: str, changed: str, rules: tuple[ScopeRule, ...]) -> str:
    """Return *changed* if it differs from *text* only by having these *rules*, and otherwise *text*."""
    before = _parsed(text)
    is_right = before and _parsed(changed) == msgspec.structs.replace(before, service_scope_configs=rules)
    return changed if is_right else text


def _lines(rules: Iterable[ScopeRule], indent: str) -> str:
    return "".join(f"\n{indent}- {json.dumps(_without_empty(msgspec.to_builtins(rule)))}" for rule in rules)


def _without_empty(tree: Any) -> Any:
    """Drop empty maps and lists. An empty string stays, because it can be the value of a label."""
    if isinstance(tree, dict):
        fields = ((name, _without_empty(value)) for name, value in tree.items())
        return {name: value for name, value in fields if value or isinstance(value, str)}
    return list(map(_without_empty, tree)) if isinstance(tree, list | tuple) else tree


def _parsed(text: str) -> MeshConfig | None:
    with suppress(ValueError):
        return as_istiod_reads(text)
    return None
