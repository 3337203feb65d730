"""Read and write YAML, and read JSON.

An input file may use any Unicode encoding, hold several documents, and have fields that are written twice.
YAML is written in a form that kubectl and helm cannot misread.
"""

import codecs
import contextlib
import json
import re
from collections.abc import Iterable
from typing import Any

import msgspec
import yaml

from peerd import limits
from peerd.model.record import Record


class UnreadableFileError(Exception):
    """A file cannot be used at all. The message says what is wrong, and where in the file."""


class DuplicateField(Record, frozen=True):
    """An extra key in a parsed mapping. It holds the earlier value of a field that is written twice."""

    name: str
    line: int = 0  # where the field is written again; 0 if unknown


def read_json(raw: bytes) -> list[Any]:
    """Return all JSON values of a file. `kubectl get -o json >> file` writes several, one after another.

    Raises:
        UnreadableFileError: the file is not JSON. The message gives the position of the error.
    """
    with contextlib.suppress(msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        value = msgspec.json.decode(raw)
        if _has_all_fields(value, raw):
            return [value]
    text = _decode(raw, "JSON")
    values: list[Any] = []
    position = _BLANK.match(text).end()  # type: ignore[union-attr]  # it matches anything
    try:
        while position < len(text):
            value, position = _JSON.raw_decode(text, position)
            values.append(value)
            position = _BLANK.match(text, position).end()  # type: ignore[union-attr]
    except json.JSONDecodeError as error:
        place = f"line {error.lineno}, column {error.colno}"
        raise UnreadableFileError(f"is not valid JSON: {place}: {error.msg}") from error
    except (ValueError, RecursionError) as error:
        raise UnreadableFileError(f"is not valid JSON: {error}") from error
    return values


def read_yaml(raw: bytes) -> list[Any]:
    """Return all documents of a YAML file.

    Raises:
        UnreadableFileError: the file is not YAML, or its aliases expand too far. The message gives the
            position of a syntax error.
    """
    if raw.startswith(_ALL_MARKS) or b"\0" in raw or codecs.BOM_UTF8 in raw:
        # Concatenated files have byte order marks in the middle.
        raw = _decode(raw, "YAML").replace("\n\ufeff", "\n").encode()
    try:
        documents = list(yaml.load_all(raw, Loader=_Loader))
    except yaml.MarkedYAMLError as error:
        mark = error.problem_mark
        reason = str(error.problem or error.context)
        if mark is not None:
            reason = f"line {mark.line + 1}, column {mark.column + 1}: {reason}{_hint(raw, mark.line)}"
        raise UnreadableFileError(f"is not valid YAML: {reason}") from error
    except (LookupError, AttributeError) as error:  # PyYAML raises these for `!!bool x` and `!!timestamp x`
        raise UnreadableFileError(
            "is not valid YAML: a value does not fit its !!tag; remove the tag"
        ) from error
    except (yaml.YAMLError, ValueError, RecursionError) as error:
        text = _decode(raw, "YAML")  # if the encoding is the cause, this call raises a clearer error
        reason = (str(error).splitlines() or [type(error).__name__])[0]
        if isinstance(error, yaml.reader.ReaderError):
            reason = f"line {text.count(chr(10), 0, error.position) + 1}: {reason}"
        raise UnreadableFileError(f"is not valid YAML: {reason}") from error
    if b"&" in raw and b"*" in raw:
        _check_aliases(documents, limits.SOURCE_ALIASES.value * len(raw))
    return documents


def read_settings(raw: bytes) -> Any:
    """Return the only document of a YAML file, or None if the file is empty.

    Raises:
        UnreadableFileError: `read_yaml` fails, or the file has several documents.
    """
    documents = read_yaml(raw)
    if len(documents) > 1:
        raise UnreadableFileError("has several documents; write only one")
    return documents[0] if documents else None


def write_yaml(documents: Iterable[Any], *, marked: bool = True) -> str:
    """Return YAML with non-ASCII characters escaped. With *marked*, each document begins with `---`."""
    return str(yaml.dump_all(documents, Dumper=_Dumper, sort_keys=False, explicit_start=marked, width=110))


class _Dumper(yaml.SafeDumper):
    """A dumper that also quotes strings such as 12e5, 0o7 and y, which Go reads as numbers or booleans."""

    def represent_text(self, text: str) -> yaml.Node:
        return self.represent_scalar(_STRING, text, style="'" if _LOOKS_OTHER.fullmatch(text) else None)


_Dumper.add_representer(str, _Dumper.represent_text)
_LOOKS_OTHER = re.compile(r"[-+]?[0-9][0-9._]*[eE][-+]?[0-9]+|[-+]?0o[0-7_]+|[yYnN]", re.ASCII)

_HINTS = (
    (re.compile(r"[ ]*\t"), "is indented with a tab; use spaces"),
    (re.compile(r".*\xa0"), "has a non-breaking space; write an ordinary one"),
    (re.compile(r"```"), "is Markdown; delete it"),
)


def _hint(raw: bytes, line: int) -> str:
    """Return a hint if *line* or the line before it has a common hidden mistake. Otherwise return ''."""
    lines = raw.decode(errors="replace").splitlines()
    for number in (line, line - 1):
        for pattern, hint in _HINTS:
            if 0 <= number < len(lines) and pattern.match(lines[number]):
                return f" (line {number + 1} {hint})"
    return ""


_ENCODINGS = (
    (codecs.BOM_UTF32_LE, "utf-32"),  # must come first, because BOM_UTF32_LE begins with BOM_UTF16_LE
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
    (codecs.BOM_UTF8, "utf-8-sig"),
)
_ALL_MARKS = tuple(mark for mark, _ in _ENCODINGS)


def _decode(raw: bytes, language: str) -> str:
    encoding = next((encoding for mark, encoding in _ENCODINGS if raw.startswith(mark)), "")
    if not encoding and b"\0" in raw:
        line = raw.count(b"\n", 0, raw.index(b"\0")) + 1
        raise UnreadableFileError(
            f"is not valid {language}: line {line} has a zero byte, as in UTF-16 without a byte-order mark;"
            " save it as UTF-8"
        )
    try:
        return raw.decode(encoding or "utf-8")
    except UnicodeDecodeError as error:
        line = raw.count(b"\n", 0, error.start) + 1
        raise UnreadableFileError(
            f"is not valid {language}: line {line} is not UTF-8 text (byte 0x{raw[error.start]:02x});"
            " save it as UTF-8"
        ) from error


_SPACED_COLON = re.compile(rb'"\s+:')
_BLANK = re.compile(r"[ \t\r\n\ufeff]*")


def _has_all_fields(value: Any, raw: bytes) -> bool:
    """Whether *value* certainly has all fields of *raw*. If a field is written twice, msgspec drops one."""
    return msgspec.json.encode(value).count(b'":') == raw.count(b'":') and _SPACED_COLON.search(raw) is None


def _mapping(pairs: list[tuple[str, Any]]) -> dict[Any, Any]:
    tree: dict[Any, Any] = dict(pairs)
    if len(tree) != len(pairs):
        seen: dict[str, Any] = {}
        for name, value in pairs:
            if name in seen:
                tree[DuplicateField(name)] = seen[name]
            seen[name] = value
    return tree


def _refuse_constant(word: str) -> None:
    raise ValueError(f"{word} is not a number in JSON")


_JSON = json.JSONDecoder(object_pairs_hook=_mapping, parse_constant=_refuse_constant)


class _Loader(yaml.CSafeLoader):
    """Parse YAML as Kubernetes does: times stay text, and `12:30` is text, not a base-60 number.

    This class builds the values itself. PyYAML would take three times as long, and would drop the earlier
    value of a field that is written twice.
    """

    def construct_document(self, node: yaml.Node) -> Any:
        self._values: dict[yaml.Node, Any] = {}
        return self._value(node)

    def _value(self, node: yaml.Node) -> Any:
        if type(node) is yaml.ScalarNode:
            return node.value if node.tag == _STRING else self.construct_object(node)
        if node in self._values:  # an alias
            return self._values[node]
        if type(node) is yaml.MappingNode and node.tag == _MAP:
            tree = self._values[node] = {}
            self._fill(tree, node)
            return tree
        if type(node) is yaml.SequenceNode and node.tag == _LIST:
            items = self._values[node] = []
            items.extend([self._value(item) for item in node.value])
            return items
        return self.construct_object(node, deep=True)

    def _fill(self, tree: dict[Any, Any], node: yaml.MappingNode) -> None:
        pairs = node.value
        if any(key.tag == _MERGE for key, _ in pairs):
            own = sum(key.tag != _MERGE for key, _ in pairs)
            self.flatten_mapping(node)  # puts merged fields first
            pairs = node.value[len(node.value) - own :]
            for key_node, value_node in node.value[: len(node.value) - own]:
                tree[self._key(key_node)] = self._value(value_node)
        written = set()
        for key_node, value_node in pairs:
            key = key_node.value if key_node.tag == _STRING else self._key(key_node)
            value = self._value(value_node)
            if key in written:
                tree[DuplicateField(str(key), key_node.start_mark.line + 1)] = tree[key]
            written.add(key)
            tree[key] = value

    def _key(self, node: yaml.Node) -> Any:
        key = self._value(node)
        if isinstance(key, dict | list):
            raise yaml.constructor.ConstructorError(
                None, None, "a field's name must be text", node.start_mark
            )
        return key


_STRING, _MAP, _LIST, _MERGE = (f"tag:yaml.org,2002:{name}" for name in ("str", "map", "seq", "merge"))
_REPLACED_TAGS = {f"tag:yaml.org,2002:{name}" for name in ("timestamp", "int", "float")}
_INT = re.compile(r"^[-+]?(?:0b[01_]+|0x[0-9a-fA-F_]+|0o?[0-7_]+|[1-9][0-9_]*|0)$")
_FLOAT = re.compile(
    r"^[-+]?(?:[0-9]+\.[0-9]*|\.[0-9]+|[0-9]+)(?:[eE][-+]?[0-9]+)?$"
    r"|^[-+]?\.(?:inf|Inf|INF)$|^\.(?:nan|NaN|NAN)$"
)
_Loader.yaml_implicit_resolvers = {
    first: [(tag, pattern) for tag, pattern in resolvers if tag not in _REPLACED_TAGS]
    for first, resolvers in yaml.CSafeLoader.yaml_implicit_resolvers.items()
}
_Loader.add_implicit_resolver("tag:yaml.org,2002:int", _INT, list("-+0123456789"))
_Loader.add_implicit_resolver("tag:yaml.org,2002:float", _FLOAT, list("-+0123456789."))


def _check_aliases(documents: list[Any], budget: int) -> None:
    """Raise UnreadableFileError if the documents have more than *budget* values, or contain themselves."""
    pending: list[Any] = [documents]
    while pending:
        value = pending.pop()
        budget -= 1
        if budget < 0:
            limits.hit(limits.SOURCE_ALIASES)
            raise UnreadableFileError(
                "has aliases that expand to far more than the file, or to themselves; write them out"
            )
        if isinstance(value, dict):
            pending.extend(value.values())
        elif isinstance(value, list):
            pending.extend(value)
