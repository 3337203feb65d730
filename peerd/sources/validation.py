"""Check an object's fields as an API server would: names, types, enums, and required fields.

If a value is wrong but its meaning is clear, it is corrected and reported. Examples are an enum value in the
wrong letter case, a number in quotes, and a time without a zone. Other wrong values are reported but not
corrected.
"""

import datetime as dt
import difflib
import re
from collections.abc import Callable, Iterator, Mapping
from enum import Enum, auto
from typing import Any, NamedTuple

from peerd.model.diagnostic import Diagnostic
from peerd.model.documents import DuplicateField
from peerd.model.kube.kinds import POD
from peerd.model.problems.sources import SourceProblem
from peerd.model.record import Record
from peerd.sources.fields import TIME, Field, ObjectType, field_parents, object_type

Path = tuple[str | int, ...]
"""The path of a field in an object. User-chosen keys, such as label names, are in brackets."""


class FaultKind(Enum):
    """How a fault affects the rest of the object."""

    CORRECTED = auto()
    """The value was wrong but its meaning was clear, so the rest of the object is not affected."""
    UNKNOWN = auto()
    """The object's schema has no such field. The field is either newer than peerd or misspelt."""
    MISPLACED = auto()
    """The object's schema has this field, but at another path."""
    INVALID = auto()
    """The field is missing, is written twice, or has an unusable value."""


class Fault(Record, frozen=True):
    """One thing that an API server would refuse."""

    path: Path
    kind: FaultKind
    message: str
    fix: str

    @property
    def field(self) -> str:
        return path_text(self.path)

    def diagnostic(self, label: str, where: str) -> Diagnostic:
        return SourceProblem.SchemaViolated(label, self.field, self.message, self.fix, where=where)


def path_text(path: Path) -> str:
    """Return a path as text: `spec.ports[0].port`, `metadata.labels[app]`."""
    text = "".join(f"[{part}]" if type(part) is int else f".{part}" for part in path)
    return text.replace(".[", "[").removeprefix(".")


_NAME = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*", re.ASCII)
_LABEL = re.compile(r"([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?", re.ASCII)


def check_names(metadata: Mapping[str, Any]) -> Iterator[Fault]:
    """Find names and labels with characters that an API server refuses, such as spaces and quotes."""
    for field in ("name", "namespace"):
        text = metadata.get(field)
        if isinstance(text, str) and text and not (_NAME.fullmatch(text) and len(text) <= 253):
            message = f"is {text!r}, which Kubernetes does not allow as a name"
            fix = "write lower-case letters, digits and hyphens only"
            yield Fault(("metadata", field), FaultKind.CORRECTED, message, fix)
    labels = metadata.get("labels")
    for name, text in labels.items() if isinstance(labels, dict) else ():
        if type(text) is str and not _LABEL.fullmatch(text):
            message = f"is {text!r}, which Kubernetes does not allow as a label value"
            fix = "write up to 63 letters, digits, hyphens, underscores and dots"
            yield Fault(("metadata", "labels", f"[{name}]"), FaultKind.CORRECTED, message, fix)


def check_fields(kind: str, tree: dict[Any, Any]) -> tuple[dict[str, Any], list[Fault]]:
    """Return the corrected object and its faults. Nulls and unknown fields are removed.

    *tree* is not modified. If there is nothing to correct, the result is *tree* itself.
    """
    # A Pod in a file describes a running Pod, so it may omit required fields such as a container's image.
    checker = _Checker(kind, check_required=kind != POD.name)
    return checker.check_object(tree, object_type(kind), ()), checker.faults


def without_nulls(tree: object) -> Any:
    """Return *tree* without its null fields, and with all keys as strings, as in JSON.

    For example, YAML parses the key `9090` under `portLevelMtls` as a number, but kubectl sends a string.
    """
    if isinstance(tree, dict):
        return {
            _json_key(key): without_nulls(value)
            for key, value in tree.items()
            if value is not None and type(key) is not DuplicateField
        }
    if isinstance(tree, list):
        return [without_nulls(value) for value in tree]
    return tree


def _json_key(key: object) -> object:
    if isinstance(key, bool):
        return "true" if key else "false"
    return str(key) if isinstance(key, int) else key


class _Checker:
    def __init__(self, kind: str, *, check_required: bool) -> None:
        self._kind = kind
        self._check_required = check_required
        self.faults: list[Fault] = []

    def check_object(self, tree: dict[Any, Any], type_: ObjectType, path: Path) -> dict[str, Any]:
        changed: dict[Any, Any] | None = None
        fields = type_.fields
        for key, value in tree.items():
            field = fields.get(key)
            new = None
            if field is not None:
                if type(value) is field.python_type:
                    continue
                if value is not None:
                    new = self._check_value(value, field, (*path, key))
                    if new is value:
                        continue
            elif value is not None or type(key) is DuplicateField:
                self._report_unknown(key, value, tree, type_, path)
            if changed is None:
                changed = dict(tree)
            if new is None:
                del changed[key]
            else:
                changed[key] = new
        result = tree if changed is None else changed
        if type_.required and self._check_required and path[:1] != ("status",):
            for name in type_.required:
                if name not in result:
                    fix = f"write {name}; an API server refuses the object without it"
                    self._report_invalid((*path, name), "is missing", fix)
        return result

    def _check_value(self, value: Any, field: Field, path: Path) -> Any:
        """Return *value* itself if there is nothing to correct."""
        if type(value) is dict:
            if field.object is not None:
                return self.check_object(value, field.object, path)
            if field.type_name == "a mapping" and field.items is not None:
                return self._check_map(value, field.items, path)
        elif type(value) is list and field.items is not None and field.type_name == "a list":
            return self._check_list(value, field.items, path)
        if field.type_name == "anything":
            return without_nulls(value)
        parse = _PARSERS.get(field.type_name)
        parsed = parse(value, field.words) if parse is not None else None
        if parsed is None:
            expected = f"one of {', '.join(field.words)}" if field.words else field.type_name
            actual = repr(value) if field.words and type(value) is str else _TYPES.get(type(value), "empty")
            quotes = field.type_name == "a string" and type(value) in {int, float, bool}
            fix = 'write it in quotes: "…"' if quotes else f"write {expected}"
            self._report_invalid(path, f"is {actual}, not {expected}", fix)
            # Drop an invalid time. A missing creation time is later replaced by the file's modification time.
            return None if field.type_name == TIME else value
        if parsed.message:
            self.faults.append(Fault(path, FaultKind.CORRECTED, parsed.message, parsed.fix))
        return parsed.value

    def _check_list(self, items: list[Any], field: Field, path: Path) -> list[Any]:
        changed = False
        result = []
        for index, item in enumerate(items):
            new = item if type(item) is field.python_type else self._check_value(item, field, (*path, index))
            changed = changed or new is not item
            result.append(new)
        return result if changed else items

    def _check_map(self, tree: dict[Any, Any], field: Field, path: Path) -> dict[str, Any]:
        """Check a mapping with user-chosen keys, such as labels."""
        if all(type(value) is field.python_type and type(key) is str for key, value in tree.items()):
            return tree
        changed: dict[Any, Any] = {}
        for key, value in tree.items():
            if type(key) is DuplicateField:
                self._report_duplicate(key, value, tree, (*path, f"[{key.name}]"))
            elif value is not None:
                name = _json_key(key)
                fits = type(value) is field.python_type
                changed[name] = value if fits else self._check_value(value, field, (*path, f"[{name}]"))
        return changed

    def _report_unknown(
        self, key: object, value: Any, tree: dict[Any, Any], type_: ObjectType, path: Path
    ) -> None:
        if type(key) is DuplicateField:
            self._report_duplicate(key, value, tree, (*path, key.name))
            return
        name = str(_json_key(key))
        parent = field_parents(self._kind).get(name)
        similar = _similar_field(name, [str(field) for field in type_.fields if field not in tree])
        if similar:
            fix = f"write {similar}, if that is meant"
        elif parent:
            fix = f"write it under {parent}, if that is meant"
        elif parent is not None:
            fix = "write it at the top of the object"
        else:
            fix = f"remove it, or write one of {', '.join(sorted(map(str, type_.fields))[:20])}"
        kind = FaultKind.UNKNOWN if parent is None else FaultKind.MISPLACED
        message = f"is not a field of {self._kind} that peerd knows"
        self.faults.append(Fault((*path, name), kind, message, fix))

    def _report_duplicate(self, key: DuplicateField, value: Any, tree: dict[Any, Any], path: Path) -> None:
        line = f" (again in line {key.line})" if key.line else ""
        if value == tree.get(key.name):
            kind, effect = FaultKind.CORRECTED, "with the same value"
        else:
            kind, effect = FaultKind.INVALID, "and the last value is used"
        self.faults.append(Fault(path, kind, f"is written twice{line}, {effect}", "remove one of the two"))

    def _report_invalid(self, path: Path, message: str, fix: str) -> None:
        self.faults.append(Fault(path, FaultKind.INVALID, message, fix))


def _similar_field(name: str, fields: list[str]) -> str:
    lower = {field.lower(): field for field in fields}
    matches = difflib.get_close_matches(name.lower(), lower, 1, 0.7)
    return lower[matches[0]] if matches else ""


_TYPES = {
    str: "a string", int: "a whole number", float: "a number", bool: "true or false", list: "a list",
    dict: "a mapping",
}  # fmt: skip


class _Parsed(NamedTuple):
    """A corrected value. `message` and `fix` are set if an API server would refuse the original."""

    value: Any
    message: str = ""
    fix: str = ""


def _parse_integer(value: Any, _words: tuple[str, ...]) -> _Parsed | None:
    if type(value) is str and re.fullmatch(r"\s*[0-9]{1,18}\s*", value, re.ASCII):
        return _Parsed(int(value), "is a number in quotes", f"write {int(value)} without quotes")
    if type(value) is float and value.is_integer():
        return _Parsed(int(value), "is written with a decimal point or an exponent", f"write {int(value)}")
    return None


def _parse_port(value: Any, words: tuple[str, ...]) -> _Parsed | None:
    """Parse a port number or a port name. A name has at least one letter."""
    if type(value) is str and _PORT_NAME.fullmatch(value):
        return _Parsed(value)
    return _parse_integer(value, words)


def _parse_boolean(value: Any, _words: tuple[str, ...]) -> _Parsed | None:
    text = value.strip().lower() if type(value) is str else ""
    if text not in {"true", "false"}:
        return None
    return _Parsed(text == "true", "is text", f"write {text} without quotes")


def _parse_number(value: Any, _words: tuple[str, ...]) -> _Parsed | None:
    return _Parsed(value) if type(value) in {int, float} else None


def _parse_word(value: Any, words: tuple[str, ...]) -> _Parsed | None:
    if value in words:
        return _Parsed(value)
    text = str(value).strip().lower() if type(value) in {str, bool} else None  # YAML parses True as a boolean
    match = next((word for word in words if word.lower() == text), None)
    if match is None:
        return None
    return _Parsed(match, f'is {value!r} and is read as "{match}"', f'write "{match}"')


_PORT_NAME = re.compile(r"(?=.*[a-z])[a-z0-9]+(-[a-z0-9]+)*", re.ASCII)
_USUAL_TIME = re.compile(r"\d{4}-(0\d|1[0-2])-[0-3]\dT[0-2]\d:[0-5]\d:[0-5]\dZ", re.ASCII)
_KUBERNETES_TIME = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[-+]\d\d:\d\d)", re.ASCII)


def _parse_time(value: Any, _words: tuple[str, ...]) -> _Parsed | None:
    """Convert a time to UTC and to whole seconds, so that times can be compared as text."""
    if type(value) is not str:
        return None
    if _USUAL_TIME.fullmatch(value):
        return _Parsed(value)
    try:
        time = dt.datetime.fromisoformat(value.strip().upper().replace(" UTC", "Z"))
        zoned = time if time.tzinfo is not None else time.replace(tzinfo=dt.UTC)
        utc = zoned.astimezone(dt.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    except ValueError, OverflowError:
        return None
    utc = utc.rjust(20, "0")  # years before 1000
    if _KUBERNETES_TIME.fullmatch(value):
        return _Parsed(utc)
    return _Parsed(utc, f"is {value!r} and is read as {utc}", f"write {utc}")


_PARSERS: dict[str, Callable[[Any, tuple[str, ...]], _Parsed | None]] = {
    "a whole number": _parse_integer,
    "a number": _parse_number,
    "true or false": _parse_boolean,
    "a number or a name": _parse_port,
    "a word": _parse_word,
    TIME: _parse_time,
}
