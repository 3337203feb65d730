"""Turns xDS resources into plain trees, also those with types that only Istio's own Envoy knows."""

from collections.abc import Iterator
from functools import lru_cache
from importlib import import_module
from pkgutil import iter_modules
from typing import Any

from google.protobuf import descriptor_pool, message_factory
from google.protobuf.json_format import MessageToDict


@lru_cache(maxsize=20_000)
def tree_of(type_url: str, payload: bytes) -> Any:
    """Equal payloads share one tree, so do not change it."""
    kind = message_type(type_url.rpartition("/")[2])
    return payload.decode("latin-1") if kind is None else _plain(kind.FromString(payload))


@lru_cache
def message_type(name: str) -> Any:
    package = name.rpartition(".")[0]
    try:
        if name.startswith(("envoy.", "udpa.", "xds.")):
            for module in iter_modules(import_module(package).__path__):
                if module.name.endswith("_pb2"):
                    import_module(f"{package}.{module.name}")
        return message_factory.GetMessageClass(descriptor_pool.Default().FindMessageTypeByName(name))
    except ModuleNotFoundError, KeyError:
        return None


def _plain(value: Any) -> Any:
    if isinstance(value, bytes):
        return value.hex()
    if isinstance(value, str | int | float):
        return value
    if not hasattr(value, "DESCRIPTOR"):
        return (
            {key: _plain(value[key]) for key in sorted(value)}
            if hasattr(value, "items")
            else [*map(_plain, value)]
        )
    if value.DESCRIPTOR.full_name == "google.protobuf.Any":
        return tree_of(value.type_url, value.value)
    if value.DESCRIPTOR.full_name.startswith("google.protobuf."):
        return MessageToDict(value)
    return {field.name: _plain(part) for field, part in value.ListFields()}


def fields_of(tree: Any, *fields: str) -> Iterator[tuple[str, Any]]:
    """Yield these fields with their values, at any depth."""
    for key, part in tree.items() if isinstance(tree, dict) else enumerate(tree):
        if key in fields:
            yield key, part
        if isinstance(part, dict | list):
            yield from fields_of(part, *fields)


def values_of(tree: Any, field: str) -> list[Any]:
    return [value for _, value in fields_of(tree, field)]
