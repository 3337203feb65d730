"""The fields of every kind that peerd reads, as a real API server knows them.

They are in `fields.json`, which `manifests/fields.py` writes.
"""

from functools import cache
from importlib import resources
from typing import NamedTuple

import msgspec

TIME = "a time such as 2026-01-31T08:00:00Z"


class Field(NamedTuple):
    """The type of one field."""

    type_name: str  # as in error messages
    python_type: type | None = None  # values of this type need no further check
    object: ObjectType | None = None  # the type of the value, if it is an object with named fields
    items: Field | None = None  # the type of the items of a list or map
    words: tuple[str, ...] = ()  # the values of an enum


class ObjectType:
    """The type of an object with named fields."""

    __slots__ = ("fields", "required")

    def __init__(self) -> None:
        self.fields: dict[object, Field] = {}
        self.required: tuple[str, ...] = ()


_SIMPLE = {
    "string": Field("a string", str),
    "integer": Field("a whole number", int),
    "number": Field("a number", float),
    "boolean": Field("true or false", bool),
    "integer or string": Field("a number or a name", int),
    "time": Field(TIME),
    "any": Field("anything"),
}
_object_types: dict[str, ObjectType] = {}


@cache
def specifications() -> dict[str, dict[str, str]]:
    raw = resources.files("peerd.sources").joinpath("fields.json").read_bytes()
    return msgspec.json.decode(raw, type=dict[str, dict[str, str]])


def object_type(name: str) -> ObjectType:
    """*name* is a kind, or an object that is nested in a kind."""
    if name not in _object_types:
        # Register the type before building its fields, because some types contain themselves.
        result = _object_types[name] = ObjectType()
        specification = specifications()[name]
        result.fields.update({field.removesuffix("!"): _field(text) for field, text in specification.items()})
        result.required = tuple(field.removesuffix("!") for field in specification if field.endswith("!"))
    return _object_types[name]


def _field(specification: str) -> Field:
    if specification in _SIMPLE:
        return _SIMPLE[specification]
    shape, _, rest = specification.partition(" of ")
    if shape == "one":
        return Field("a word", words=tuple(rest.split("|")))
    if shape in {"list", "map"}:
        return Field("a list" if shape == "list" else "a mapping", items=_field(rest))
    return Field("a mapping", object=object_type(specification))


@cache
def field_parents(kind: str) -> dict[str, str]:
    """Return, for every field name in *kind*, the path of the outermost object with such a field."""
    parents: dict[str, str] = {}
    seen = set()
    level = [("", kind)]
    while level:
        next_level = []
        for path, name in level:
            if name in seen:
                continue
            seen.add(name)
            for field, specification in specifications()[name].items():
                plain = field.removesuffix("!")
                parents.setdefault(plain, path)
                child = specification.rpartition(" of ")[2]
                if child in specifications():
                    next_level.append((f"{path}.{plain}".lstrip("."), child))
        level = next_level
    return parents
