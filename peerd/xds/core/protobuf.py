"""Encodes parts of delta responses directly, without protobuf objects.

The frame of a resource is encoded once, when the resource changes. A response is built by joining these
frames and a few fields of its own, so no resource is encoded again for each stream.
"""

from enum import IntEnum
from functools import lru_cache
from typing import Any

import xxhash

from peerd.api.envoy import discovery_pb2 as discovery
from peerd.model.record import Record
from peerd.model.resource import DecodeError


@lru_cache(maxsize=1 << 12)  # nearly all values are lengths of short fields, so they repeat
def varint(value: int) -> bytes:
    out = bytearray()
    while value > 0x7F:
        out.append(value & 0x7F | 0x80)
        value >>= 7
    out.append(value)
    return bytes(out)


def numbered_field(number: int, content: bytes) -> bytes:
    """Encode a length-delimited field. *number* is 1 to 15."""
    return bytes((number << 3 | 2,)) + varint(len(content)) + content


def map_entry(key: str, value: str) -> bytes:
    """Encode an entry of a `map<string, string>` like the usual encoders: first the key, then the value."""
    return numbered_field(1, key.encode()) + numbered_field(2, value.encode())


def read_varint(data: bytes, at: int) -> tuple[int, int]:
    """Return the varint and the position after it. Raises ValueError."""
    value = shift = 0
    while shift < 64:
        if at >= len(data):
            raise ValueError("a varint is cut off")
        byte = data[at]
        at += 1
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            return value, at
        shift += 7
    raise ValueError("a varint is longer than 64 bits")


def read_map_entry(data: bytes) -> tuple[str, str]:
    """Decode a `map<string, string>` entry, whose fields may be absent or in any order. Raises ValueError."""
    key = value = ""
    at = 0
    while at < len(data):
        tag = data[at]
        length, start = read_varint(data, at + 1)
        at = start + length
        if tag & 7 != 2 or at > len(data):
            raise ValueError("a map entry is malformed")
        if tag == 0x0A:
            key = data[start:at].decode()
        elif tag == 0x12:
            value = data[start:at].decode()
    return key, value


def with_fields(frame: bytes, fields: bytes) -> bytes:
    """Add *fields* to the content of a length-delimited *frame*. Raises ValueError."""
    _, start = read_varint(frame, 1)
    content = frame[start:]
    return frame[:1] + varint(len(content) + len(fields)) + content + fields


# Tags (field number << 3 | 2) of length-delimited fields.
_RESOURCES = b"\x12"  # DeltaDiscoveryResponse.resources = 2
_VERSION = b"\x0a"  # Resource.version = 1
_RESOURCE = b"\x12"  # Resource.resource = 2
_NAME = b"\x1a"  # Resource.name = 3
_TYPE_URL = b"\x0a"  # Any.type_url = 1
_VALUE = b"\x12"  # Any.value = 2


class ReceivedResource(Record, frozen=True):
    """One resource of a response. `payload` is the content of its Any."""

    name: str
    version: str
    type_url: str
    payload: bytes
    aliases: tuple[str, ...] = ()


def enum_number(value: IntEnum) -> Any:
    """Cast *value* for mypy. The generated type stubs refuse our enums, although the numbers match."""
    return value


def field(tag: bytes, content: bytes) -> bytes:
    return tag + varint(len(content)) + content


def any_header(type_url: str) -> bytes:
    """Encode the `type_url` field of an Any, which `frame` needs. Call this once for each type."""
    return field(_TYPE_URL, type_url.encode())


def version_of(payload: bytes) -> str:
    """Return the version of *payload*: its xxh64 in lower-case hex, without leading zeros (decision D11)."""
    return f"{xxhash.xxh64_intdigest(payload):x}"


def frame(name: str, version: str, header: bytes, payload: bytes) -> bytes:
    """Encode a resource as field 2 of a DeltaDiscoveryResponse. *header* is the type (`any_header`)."""
    name_bytes, version_bytes = name.encode(), version.encode()
    first, second, third = _between(header, len(version_bytes), len(payload), len(name_bytes))
    return b"".join((first, version_bytes, second, payload, third, name_bytes))


@lru_cache(maxsize=1 << 12)
def _between(header: bytes, version: int, payload: int, name: int) -> tuple[bytes, bytes, bytes]:
    """Return the bytes that precede each of three fields in a frame: version, payload and name.

    *version*, *payload* and *name* are the lengths of these fields.
    """
    value = header + _VALUE + varint(payload)
    first = _VERSION + varint(version)
    second = _RESOURCE + varint(len(value) + payload) + value
    third = _NAME + varint(name)
    return _RESOURCES + varint(len(first + second + third) + version + payload + name) + first, second, third


def decode_frame(data: bytes) -> ReceivedResource:
    """Decode one resource. Raises DecodeError unless *data* is exactly one frame."""
    try:
        resources = discovery.DeltaDiscoveryResponse.FromString(data).resources
    except Exception as error:
        raise DecodeError(f"not a DeltaDiscoveryResponse: {error}") from error
    if len(resources) != 1:
        raise DecodeError(f"{len(resources)} resources in a frame, expected one")
    resource = resources[0]
    return ReceivedResource(
        resource.name, resource.version, resource.resource.type_url, resource.resource.value
    )
