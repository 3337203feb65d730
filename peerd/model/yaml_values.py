"""Builds values from the events of libyaml's parser, as Kubernetes reads them, within limits (D7).

PyYAML's own loader has no limit on aliases, and silently drops the first of two equal keys.
Here each level and each alias is checked before it is used. Times stay text, `12:30` is not a base-60 number,
and the earlier value of a field that is written twice is kept for a warning.
"""

import re
from typing import Any

import yaml
from yaml.constructor import ConstructorError

from peerd import limits
from peerd.model.record import Record


class UnreadableFileError(Exception):
    """A file cannot be used at all. The message says what is wrong, and where in the file."""


class DuplicateField(Record, frozen=True):
    """An extra key in a parsed mapping. It holds the earlier value of a field that is written twice."""

    name: str
    line: int = 0  # where the field is written again; 0 if unknown


def too_deep() -> str:
    limits.hit(limits.DOCUMENT_DEPTH)
    return f"has more than {limits.DOCUMENT_DEPTH.value} levels of maps and lists; use fewer"


def documents_of(raw: bytes, *, strict: bool) -> list[Any]:
    """Parse all documents of a YAML file.

    Raises UnreadableFileError if a limit is reached, and yaml.YAMLError if *raw* is not YAML.
    """
    parser = yaml.CSafeLoader(raw)
    try:
        return _Builder(parser, len(raw), strict=strict).documents()
    finally:
        parser.dispose()


_TAG = "tag:yaml.org,2002:"
_TEXT_TAGS = {f"{_TAG}str", f"{_TAG}value"}
_SCALAR_TAGS = {_TAG + name for name in ("null", "bool", "int", "float", "binary", "timestamp")}
_MAP_TAGS = {None, "!", f"{_TAG}map", f"{_TAG}set"}
_LIST_TAGS = {None, "!", f"{_TAG}seq", f"{_TAG}omap", f"{_TAG}pairs"}
_MERGE = object()  # the key `<<`
_WORDS = {
    spelling: value
    for words, value in (
        (("yes", "true", "on"), True),
        (("no", "false", "off"), False),
        (("null", "~", ""), None),
    )
    for word in words
    for spelling in (word, word.capitalize(), word.upper())
}
_NUMBER_STARTS = frozenset("-+.0123456789")
_INT = re.compile(r"[-+]?(?:0b[01_]+|0x[0-9a-fA-F_]+|0o?[0-7_]+|[1-9][0-9_]*|0)")
_FLOAT = re.compile(
    r"[-+]?(?:[0-9]+\.[0-9]*|\.[0-9]+|[0-9]+)(?:[eE][-+]?[0-9]+)?|[-+]?\.(?:inf|Inf|INF)|\.(?:nan|NaN|NAN)"
)
_LONGEST_NUMBER = 100  # characters; converting longer ones takes quadratic time
_TEXT_PER_VALUE = 16  # this many characters count as one more value


class _Builder:
    def __init__(self, parser: yaml.CSafeLoader, size: int, *, strict: bool) -> None:
        self._parser = parser
        self._next: Any = parser.get_event
        self._strict = strict
        relative = limits.SOURCE_ALIASES.value * size
        is_small = relative <= limits.ALIAS_VALUES.value
        self._limit = limits.SOURCE_ALIASES if is_small else limits.ALIAS_VALUES
        self._budget = min(relative, limits.ALIAS_VALUES.value)  # the values that aliases may still add
        self._values = 0  # all values so far, with aliases expanded
        self._deepest = 0  # the deepest level within the anchored value that is being built
        # For each anchor: its value, its size and its levels. None while the value is being built.
        self._anchors: dict[str, tuple[Any, int, int] | None] = {}

    def documents(self) -> list[Any]:
        documents = []
        while (event := self._next()) is not None:
            if type(event) is yaml.DocumentStartEvent:
                self._anchors.clear()
                documents.append(self._value(self._next(), 0))
        return documents

    def _value(self, event: Any, depth: int) -> Any:
        """Build the value that begins with *event*. It is inside *depth* maps and lists."""
        if type(event) is yaml.AliasEvent:
            return self._alias(event, depth)
        if event.anchor is None:
            return self._scalar(event) if type(event) is yaml.ScalarEvent else self._collection(event, depth)
        anchor, event.anchor = event.anchor, None
        self._anchors[anchor] = None
        before, deepest, self._deepest = self._values, self._deepest, depth
        value = self._value(event, depth)
        self._anchors[anchor] = value, self._values - before, self._deepest - depth
        self._deepest = max(deepest, self._deepest)
        return value

    def _alias(self, event: Any, depth: int) -> Any:
        if event.anchor not in self._anchors:
            raise _invalid(event, "found undefined alias")
        value, size, levels = self._anchors[event.anchor] or (None, self._budget + 1, 0)
        self._budget -= size
        if self._budget < 0:
            limits.hit(self._limit)
            raise UnreadableFileError(
                "has aliases that expand to far more than the file, or to themselves"
                f" (line {event.start_mark.line + 1}); write them out"
            )
        self._values += size
        self._reach(event, depth + levels)
        return value

    def _reach(self, event: Any, depth: int) -> None:
        if depth > limits.DOCUMENT_DEPTH.value:
            raise UnreadableFileError(f"{too_deep()} (line {event.start_mark.line + 1})")
        self._deepest = max(self._deepest, depth)

    def _collection(self, event: Any, depth: int) -> Any:
        self._values += 1
        if depth >= self._deepest:
            self._reach(event, depth + 1)
        is_map = type(event) is yaml.MappingStartEvent
        if event.tag not in (_MAP_TAGS if is_map else _LIST_TAGS):
            raise _invalid(event, f"the tag {event.tag!r} is not known for a map or list; remove it")
        if is_map:
            return self._map(depth + 1)
        items = []
        while type(event := self._next()) is not yaml.SequenceEndEvent:
            items.append(self._value(event, depth + 1))
        return items

    def _map(self, depth: int) -> dict[Any, Any]:
        tree: dict[Any, Any] = {}
        merged: dict[Any, Any] = {}
        while type(event := self._next()) is not yaml.MappingEndEvent:
            key = self._key(event, depth)
            value = self._value(self._next(), depth)
            if key is _MERGE:
                _merge(merged, value, event)
                continue
            if key in tree and self._strict:
                tree[DuplicateField(str(key), event.start_mark.line + 1)] = tree[key]
            tree[key] = value
        return merged | tree if merged else tree

    def _key(self, event: Any, depth: int) -> Any:
        is_merge = type(event) is yaml.ScalarEvent and event.value == "<<"
        if is_merge and (event.implicit[0] or event.tag == f"{_TAG}merge"):
            return _MERGE
        key = self._value(event, depth)
        if type(key) is not str and isinstance(key, dict | list):
            raise _invalid(event, "a field's name must be text")
        return key

    def _scalar(self, event: Any) -> Any:
        text = event.value
        self._values += 1 + len(text) // _TEXT_PER_VALUE
        if not event.implicit[0]:  # it has quotes or a tag
            is_text = event.tag in _TEXT_TAGS or event.tag in {None, "!"}
            return text if is_text else self._convert(event, event.tag)
        if text in _WORDS:
            return _WORDS[text]
        if text[0] in _NUMBER_STARTS and len(text) <= _LONGEST_NUMBER:
            if _INT.fullmatch(text):
                return self._convert(event, f"{_TAG}int")
            if _FLOAT.fullmatch(text):
                return self._convert(event, f"{_TAG}float")
        return text

    def _convert(self, event: Any, tag: str) -> Any:
        if tag not in _SCALAR_TAGS:
            raise _invalid(event, f"the tag {tag!r} is not known for a single value; remove it")
        misfit = "a value does not fit its !!tag; remove the tag"
        if len(event.value) > _LONGEST_NUMBER and tag != f"{_TAG}binary":
            raise _invalid(event, misfit)
        node = yaml.ScalarNode(tag, event.value, event.start_mark, event.end_mark)
        try:
            value = self._parser.yaml_constructors[tag](self._parser, node)
        except (LookupError, AttributeError, ValueError) as error:
            if event.tag is None:  # such as `0x_`
                return event.value
            raise _invalid(event, misfit) from error
        # Larger numbers fit no field. As keys they could all have the same hash, which takes quadratic time.
        return event.value if type(value) is int and value.bit_length() > 64 else value


def _merge(merged: dict[Any, Any], value: Any, event: Any) -> None:
    """Add the fields of a map, or of a list of maps in which the earlier ones win."""
    for tree in reversed(value) if isinstance(value, list) else (value,):
        if not isinstance(tree, dict):
            raise _invalid(event, "<< needs a map, or a list of maps")
        merged.update((key, each) for key, each in tree.items() if type(key) is not DuplicateField)


def _invalid(event: Any, problem: str) -> ConstructorError:
    return ConstructorError(None, None, problem, event.start_mark)
