"""Read and write YAML, and read JSON.

An input file may use any Unicode encoding, hold several documents, and have fields that are written twice.
YAML is written in a form that kubectl and helm cannot misread.
"""

import json
import re
from collections.abc import Iterable
from typing import Any

import yaml

from peerd.files import text_of
from peerd.model.json_depth import is_too_deep
from peerd.model.yaml_values import DuplicateField, UnreadableFileError, documents_of, too_deep

__all__ = [
    "DuplicateField",
    "UnreadableFileError",
    "read_json",
    "read_settings",
    "read_yaml",
    "without_duplicates",
    "write_yaml",
]

_STRING = "tag:yaml.org,2002:str"


def read_json(raw: bytes) -> list[Any]:
    """Return all JSON values of a file. `kubectl get -o json >> file` writes several, one after another.

    Raises:
        UnreadableFileError: the file is not JSON, or is nested too deeply. The message gives the position of
            a syntax error.
    """
    text = _text(raw, "JSON")
    if is_too_deep(text.encode()):
        raise UnreadableFileError(too_deep())
    # Half a surrogate pair cannot be encoded again, for example in a debug page. Kubernetes replaces it too.
    text = _ESCAPE.sub(lambda match: r"\ufffd" if match[1] else match[0], text)
    values: list[Any] = []
    position = _BLANK.match(text).end()  # type: ignore[union-attr]  # it matches anything
    try:
        while position < len(text):
            value, position = _JSON.raw_decode(text, position)
            values.append(value)
            position = _BLANK.match(text, position).end()  # type: ignore[union-attr]
    except json.JSONDecodeError as error:
        place, hint = f"line {error.lineno}, column {error.colno}", _hint(text, error.lineno - 1, _OF_JSON)
        raise UnreadableFileError(f"is not valid JSON: {place}: {error.msg}{hint}") from error
    except ValueError as error:
        raise UnreadableFileError(f"is not valid JSON: {error}") from error
    return values


def read_yaml(raw: bytes, *, strict: bool = True) -> list[Any]:
    """Return all documents of a YAML file. Without *strict*, the last value of a repeated field just wins.

    Raises:
        UnreadableFileError: the file is not YAML, is nested too deeply, or its aliases expand too far. The
            message gives the position of the error.
    """
    # Concatenated files have byte order marks in the middle.
    raw = _text(raw, "YAML").replace("\n\ufeff", "\n").encode()
    try:
        return documents_of(raw, strict=strict)
    except yaml.MarkedYAMLError as error:
        mark = error.problem_mark
        reason = str(error.problem or error.context)
        if mark is not None:
            hint = _hint(raw.decode(), mark.line, _OF_YAML)
            reason = f"line {mark.line + 1}, column {mark.column + 1}: {reason}{hint}"
        raise UnreadableFileError(f"is not valid YAML: {reason}") from error
    except (yaml.YAMLError, ValueError) as error:
        reason = (str(error).splitlines() or [type(error).__name__])[0]
        if isinstance(error, yaml.reader.ReaderError):
            line = raw.count(b"\n", 0, error.position) + 1
            reason = f"line {line}: {reason}"
        raise UnreadableFileError(f"is not valid YAML: {reason}") from error


def read_settings(raw: bytes, *, strict: bool = True) -> Any:
    """Return the only document of a YAML file, or None if the file is empty.

    Raises:
        UnreadableFileError: `read_yaml` fails, or the file has several documents.
    """
    documents = read_yaml(raw, strict=strict)
    if len(documents) > 1:
        raise UnreadableFileError("has several documents; write only one")
    return documents[0] if documents else None


def without_duplicates(tree: Any) -> Any:
    """Return *tree*. Raises UnreadableFileError if it has a field that is written twice."""
    for key in tree if isinstance(tree, dict) else ():
        if isinstance(key, DuplicateField):
            raise UnreadableFileError(f"has {key.name} twice (line {key.line}); remove one of the two")
    for value in tree.values() if isinstance(tree, dict) else tree if isinstance(tree, list) else ():
        without_duplicates(value)
    return tree


def write_yaml(documents: Iterable[Any], *, marked: bool = True) -> str:
    """Return YAML with non-ASCII characters escaped. With *marked*, each document begins with `---`."""
    return str(yaml.dump_all(documents, Dumper=_Dumper, sort_keys=False, explicit_start=marked, width=110))


class _Dumper(yaml.SafeDumper):
    """A dumper that also quotes strings such as 12e5, 089 and y, which Go reads as numbers or booleans."""

    def represent_text(self, text: str) -> yaml.Node:
        looks_other = _LOOKS_OTHER.fullmatch(text.replace("_", ""))
        return self.represent_scalar(_STRING, text, style="'" if looks_other else None)


_Dumper.add_representer(str, _Dumper.represent_text)
_LOOKS_OTHER = re.compile(
    r"[-+]?((\.\d+|\d+(\.\d*)?)(e[-+]?\d+)?|0x[\da-f]+|0o[0-7]+|0b[01]+)|[yn]", re.ASCII | re.IGNORECASE
)

_PASTED = {r".*\xa0": "has a non-breaking space; write an ordinary one", r"```": "is Markdown; delete it"}
_OF_YAML = {r"[ ]*\t": "is indented with a tab; use spaces", **_PASTED}
_OF_JSON = {r"\s*(//|/\*|#)": "is a comment; delete it, or write YAML", **_PASTED}


def _hint(text: str, line: int, hints: dict[str, str]) -> str:
    """Return a hint if *line* or the line before it has a common hidden mistake. Otherwise return ''."""
    lines = text.splitlines()
    for number in (line, line - 1):
        for pattern, hint in hints.items():
            if 0 <= number < len(lines) and re.match(pattern, lines[number]):
                return f" (line {number + 1} {hint})"
    return ""


def _text(raw: bytes, language: str) -> str:
    try:
        return text_of(raw)
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        raise UnreadableFileError(
            f"is not valid {language}: line {line} is not {error.encoding.upper()} text"
            f" (byte 0x{error.object[error.start]:02x}); save it as UTF-8"
        ) from error


_ESCAPE = re.compile(r"\\\\|\\u[dD][89abAB]\w\w\\u[dD][c-fC-F]\w\w|(\\u[dD][89a-fA-F][0-9a-fA-F]{2})")
_BLANK = re.compile(r"[ \t\r\n\ufeff]*")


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
