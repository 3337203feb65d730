"""Decode an API server's lists and watch events. Only the fields needed to follow objects are decoded."""

from typing import Any, NamedTuple

import msgspec

from peerd.kube.base import EXPIRED, Response
from peerd.model.kube.meta import KubeObject, ObjectKey
from peerd.model.record import Record, shared


class MalformedResponseError(Exception):
    """An API server sent something that is neither an event nor a list. The message says what it sent."""


class ObjectVersion(Record, frozen=True):
    """One version of one object: `version` is its `resourceVersion`."""

    key: ObjectKey
    uid: str
    version: str


class Event(Record, frozen=True):
    """One line of a watch.

    `type` is ADDED, MODIFIED, DELETED, BOOKMARK or ERROR. For a BOOKMARK, `head` holds only a version.
    `ends_list` is true for the BOOKMARK that ends a streamed list. For an ERROR, `error` has the event's
    Status. An object is either already decoded, in `object`, or still in `line` (see `object_in`).
    """

    type: str
    head: ObjectVersion
    ends_list: bool = False
    error: Response | None = None
    object: KubeObject | None = None
    line: bytes = b""


class Page(NamedTuple):
    """One page of a list. `next` is the token for the next page, and is empty on the last page."""

    version: str
    next: str
    items: tuple[Event, ...]


class _Annotations(Record, frozen=True):
    ends_list: str = msgspec.field(name="k8s.io/initial-events-end", default="")


class _Metadata(Record, frozen=True, rename="camel"):
    name: str = ""
    namespace: str | None = ""
    uid: str = ""
    resource_version: str = ""
    annotations: _Annotations | None = None


class _Details(Record, frozen=True, rename="camel"):
    retry_after_seconds: int = 0


class _Object(Record, frozen=True):
    metadata: _Metadata = _Metadata()


class _Status(Record, frozen=True):
    code: int = 0
    message: str = ""
    reason: str = ""
    details: _Details | None = None


class _Line(Record, frozen=True):
    type: str
    object: _Object


class _ListMetadata(Record, frozen=True, rename="camel"):
    resource_version: str = ""
    next: str = msgspec.field(name="continue", default="")


class _List(Record, frozen=True):
    metadata: _ListMetadata
    items: tuple[msgspec.Raw, ...] | None = ()


_line = msgspec.json.Decoder(_Line)
_list = msgspec.json.Decoder(_List)
_objects: dict[type, msgspec.json.Decoder[Any]] = {}  # the decoders of events, by the type of their object

_NO_OBJECT = ObjectKey("", "")


def read_event(line: bytes) -> Event:
    """Decode one line of a watch; raises MalformedResponseError."""
    try:
        read = _line.decode(line)
        metadata = read.object.metadata
        if read.type == "ERROR":
            return _error(object_in(line, _Status))
        if read.type == "BOOKMARK":
            ends_list = metadata.annotations is not None and metadata.annotations.ends_list == "true"
            return Event(read.type, ObjectVersion(_NO_OBJECT, "", metadata.resource_version), ends_list)
        if read.type not in {"ADDED", "MODIFIED", "DELETED"}:
            raise MalformedResponseError(f"an event of unknown type {read.type!r}")
        return Event(read.type, _version(metadata), line=line)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        shown = line[:60].decode(errors="replace")
        raise MalformedResponseError(f"a line that is not an event ({error}): {shown!r}") from error


def object_in[T](line: bytes, type_: type[T]) -> T:
    """Decode the object of an event; raises msgspec.ValidationError."""
    if type_ not in _objects:
        event = msgspec.defstruct("Event", [("object", type_)], frozen=True, gc=False)
        _objects[type_] = msgspec.json.Decoder(event)
    found: T = _objects[type_].decode(line).object
    return found


def read_page(body: bytes) -> Page:
    """Decode one page into the events that a streamed list would have; raises MalformedResponseError."""
    try:
        read = _list.decode(body)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise MalformedResponseError(f"a response that is not a list ({error})") from error
    if not read.metadata.resource_version:
        raise MalformedResponseError("a list without resourceVersion")
    items = tuple(read_event(b'{"type":"ADDED","object":%b}' % raw) for raw in read.items or ())
    return Page(read.metadata.resource_version, read.metadata.next, items)


def version_number(version: str) -> int:
    """Return *version* as a number, or 0 if it is not numeric. Later versions have greater numbers."""
    return int(version) if version.isdecimal() else 0


def _version(metadata: _Metadata) -> ObjectVersion:
    if not metadata.name:
        raise MalformedResponseError("an object without a name")
    key = ObjectKey(shared(metadata.namespace or ""), metadata.name)
    return ObjectVersion(key, metadata.uid, metadata.resource_version)


def _error(status: _Status) -> Event:
    code = status.code or (EXPIRED if status.reason in {"Expired", "Gone"} else 500)
    retry_after = float(status.details.retry_after_seconds) if status.details is not None else 0.0
    response = Response(code, msgspec.json.encode(status), retry_after)
    return Event("ERROR", ObjectVersion(_NO_OBJECT, "", ""), error=response)
