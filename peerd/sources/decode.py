"""Turn one object, given as a parsed tree, into a record. Errors name the field and its type.

An API server has already checked the objects that it sends. This module checks objects from files before it
decodes them. It also checks all policies, whatever their source.
"""

import re
from collections.abc import Mapping
from typing import Any

import msgspec

from peerd.model.diagnostic import Diagnostic
from peerd.model.kube.kinds import Kind
from peerd.model.kube.meta import KubeObject, ObjectKey
from peerd.model.problems.sources import SourceProblem
from peerd.sources.faulty_policies import POLICIES, check_policy, restrict, restriction
from peerd.sources.faulty_restrictions import keep_restrictions
from peerd.sources.malformed import mapping_at
from peerd.sources.validation import Fault, check_fields, without_nulls


class DecodeError(Exception):
    """A field of an object has the wrong type."""

    def __init__(self, diagnostic: Diagnostic, other_faults: tuple[Fault, ...] = ()) -> None:
        super().__init__(str(diagnostic))
        self.diagnostic = diagnostic
        self.other_faults = other_faults


def decode_tree(kind: Kind, tree: object, where: str = "") -> KubeObject:
    """Decode one object from a tree of dicts, lists and scalars. Raises DecodeError."""
    return _convert(kind, without_nulls(tree), where)


def decode_checked(
    kind: Kind, tree: dict[Any, Any], where: str = ""
) -> tuple[KubeObject, tuple[Fault, ...], tuple[Diagnostic, ...]]:
    """Decode one object that no API server has checked.

    Returns:
        The object, the faults of its fields, and its problems. There is a problem only if the object is a
        policy that could not be read in full. Such a policy never allows a caller that the policy's author
        meant to refuse.

    Raises:
        DecodeError: a field that peerd reads has the wrong type. A policy never causes this error.
    """
    checked, faults = check_fields(kind.name, tree)
    tree = keep_restrictions(kind.name, tree, checked, faults)
    effect = ""
    if kind.name in POLICIES:
        faults += check_policy(kind.name, tree)
        tree, effect = restrict(kind.name, tree, faults)
    try:
        value = _convert(kind, tree, where)
    except DecodeError as error:
        others = tuple(fault for fault in faults if fault.field != error.diagnostic.field)
        raise DecodeError(error.diagnostic, others) from error
    return value, tuple(faults), (restriction(_label(kind, tree), effect, where),) if effect else ()


def _convert(kind: Kind, tree: Any, where: str) -> KubeObject:
    try:
        return msgspec.convert(tree, kind.type)
    except msgspec.ValidationError as error:
        raise DecodeError(_explain(kind, tree, str(error), where)) from error


def _label(kind: Kind, tree: object) -> str:
    metadata = mapping_at(tree, "metadata")
    namespace = str(metadata.get("namespace", "default")) if kind.namespaced else ""
    return f"{kind.name}/{ObjectKey(namespace, str(metadata.get('name', '?')))}"


_ERROR = re.compile(r"^(?P<what>.*?)(?: - at (?P<key>`key` in )?`\$\.?(?P<path>.*)`)?$", re.DOTALL)
_WRONG_TYPE = re.compile(r"^Expected `(?P<expected>[^`]+)`, got `(?P<actual>[^`]+)`")
_PYTHON_TYPES = {"str": str, "int": int, "bool": bool, "array": list, "object": dict}
_TYPES = {
    "str": "a string", "int": "a whole number", "float": "a number", "bool": "true or false",
    "array": "a list", "object": "a mapping", "null": "empty", "int | str": "a number or a string",
}  # fmt: skip


def _explain(kind: Kind, tree: object, error: str, where: str) -> Diagnostic:
    label = _label(kind, tree)
    match = _ERROR.match(error)
    what, path = (match["what"], match["path"] or "") if match is not None else (error, "")
    types = _WRONG_TYPE.match(what)
    if types is None:
        fix = "see the field's type in the API"
        return SourceProblem.WrongType(label, path or "(whole object)", what, fix, where=where)
    expected, actual = types["expected"], types["actual"]
    path = f"{path} (a key)" if match is not None and match["key"] else _insert_key(tree, path, expected)
    expected_type, actual_type = _TYPES.get(expected, expected), _TYPES.get(actual, actual)
    quotes = expected == "str" and actual in {"bool", "int", "float"}
    fix = 'write it in quotes: "…"' if quotes else f"write it as {expected_type}"
    text = f"is {actual_type}, not {expected_type}"
    return SourceProblem.WrongType(label, path or "(whole object)", text, fix, where=where)


def _insert_key(tree: object, path: str, expected: str) -> str:
    """Replace msgspec's mark `[...]` in *path* with the first key whose value has the wrong type."""
    if "[...]" not in path or expected not in _PYTHON_TYPES:
        return path
    head, _, tail = path.partition("[...]")
    parent: object = tree
    for step in re.findall(r"[^.\[\]]+", head):
        if isinstance(parent, Mapping):
            parent = parent.get(step)
        elif isinstance(parent, list) and step.isdigit() and int(step) < len(parent):
            parent = parent[int(step)]
        else:
            return path
    if isinstance(parent, Mapping) and not tail:
        for key, value in parent.items():
            if type(value) is not _PYTHON_TYPES[expected]:
                return f"{head}[{key}]"
    return path
