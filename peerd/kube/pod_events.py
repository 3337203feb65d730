"""Decode the lists and watch events of Pods that an API server sends as protobuf.

peerd asks for Pods as protobuf because they are the most common objects. Protobuf costs less to process than
JSON, both for peerd and for the API server.
"""

from collections.abc import Iterator
from datetime import UTC, datetime
from functools import lru_cache

import msgspec
from google.protobuf.message import DecodeError, Message

from peerd.api.kubernetes import pods_pb2 as pb
from peerd.kube.messages import Event, MalformedResponseError, ObjectVersion, read_event
from peerd.model.key import concerns_peerd
from peerd.model.kube import core
from peerd.model.kube.meta import ObjectKey, ObjectMeta, OwnerReference
from peerd.model.record import shared

_MAGIC = b"k8s\x00"
_ADDED = b"\n\x05ADDED\x12"  # how the event of a new Pod begins: its type, then the tag of `object`
_LONGEST_HEAD = 24  # bytes before `_MAGIC`
_ENDS_LIST = "k8s.io/initial-events-end"

# Pods of one Deployment have equal labels, ports and owners, so each such value is decoded and stored only
# once. A list is sorted by name, so these Pods follow each other, and a small cache is enough.
_recent = lru_cache(maxsize=256)

_UNREADABLE = (DecodeError, ValueError, LookupError, ArithmeticError, OSError)  # OSError: a bad time
_Containers = tuple[core.Container, ...]


def read_pod_event(message: bytes) -> Event:
    """Decode one event and store its Pod in `Event.object`; raises MalformedResponseError."""
    try:
        if message.startswith(_ADDED) and (start := message.find(_MAGIC, 0, _LONGEST_HEAD)) > 0:
            # A fast path for ADDED events, which make up a streamed list. It skips the outer message, because
            # decoding that message would copy the Pod three more times.
            pod = pb.PodEnvelope.FromString(message[start + len(_MAGIC) :]).raw
            return _event("ADDED", pod)
        event = pb.WatchEvent.FromString(message)
        raw = event.object.raw
        if event.type == "ERROR":
            return read_event(b'{"type":"ERROR","object":%b}' % read_status(raw))
        pod = pb.PodEnvelope.FromString(raw.removeprefix(_MAGIC)).raw
        version = pod.metadata.resourceVersion
        if event.type == "BOOKMARK":
            ends_list = dict(map(_pair, pod.metadata.annotations)).get(_ENDS_LIST) == "true"
            return Event(event.type, ObjectVersion(ObjectKey("", ""), "", version), ends_list)
        return _event(event.type, pod)
    except _UNREADABLE as error:
        raise MalformedResponseError(f"a Pod event that cannot be read ({error})") from error


def is_protobuf(body: bytes) -> bool:
    return body.startswith(_MAGIC)


def read_pod_page(body: bytes) -> tuple[str, str, Iterator[Event]]:
    """Return a page's version, the token of the next page, and its Pods; raises MalformedResponseError.

    Each Pod is decoded only when it is needed, so that the caller can ask for the next page first.
    """
    try:
        page = pb.PodListEnvelope.FromString(body[len(_MAGIC) :]).raw
    except DecodeError as error:
        raise MalformedResponseError(f"a response that is not a list of Pods ({error})") from error
    if not page.metadata.resourceVersion:
        raise MalformedResponseError("a list without resourceVersion")
    return _text(page.metadata.resourceVersion), _text(page.metadata.next), map(_listed, page.items)


def _listed(pod: bytes) -> Event:
    try:
        return _event("ADDED", pb.Pod.FromString(pod))
    except _UNREADABLE as error:
        raise MalformedResponseError(f"a listed Pod that cannot be read ({error})") from error


def _event(type_: str, pod: pb.Pod) -> Event:
    converted = _pod(pod)
    meta = converted.metadata
    if type_ not in {"ADDED", "MODIFIED", "DELETED"} or not meta.name:
        raise MalformedResponseError(f"a Pod event with an invalid type or name: {type_!r}, {meta.name!r}")
    head = ObjectVersion(ObjectKey(meta.namespace, meta.name), meta.uid, pod.metadata.resourceVersion)
    return Event(type_, head, object=converted)


def read_status(raw: bytes) -> bytes:
    """Convert a protobuf Status to JSON. Return any other bytes unchanged."""
    try:
        status = pb.StatusEnvelope.FromString(raw.removeprefix(_MAGIC)).raw
    except DecodeError:
        return raw
    return msgspec.json.encode(
        {
            "code": status.code,
            "message": status.message,
            "reason": status.reason,
            "details": {"retryAfterSeconds": status.details.retryAfterSeconds},
        }
    )


def _pod(pod: pb.Pod) -> core.Pod:
    meta = pod.metadata
    # Copying a repeated field with `[:]` is faster than iterating over it.
    # In an encoded message, the first string (such as an annotation's key) begins at the third byte, after
    # its tag and length.
    # peerd does not read most annotations, so skip the unused ones before decoding.
    annotations = tuple([each for each in meta.annotations[:] if _is_kept(each[2 : 2 + each[1]])])
    return core.Pod(
        ObjectMeta(
            meta.name,
            shared(meta.namespace),
            meta.uid,
            _time(meta.creationTimestamp),
            _time(meta.deletionTimestamp),
            _text(meta.generateName),
            meta.generation,
            _mapping(tuple(meta.labels[:])),
            _mapping(annotations),
            _owners(tuple(meta.ownerReferences[:])),
        ),
        _spec(pod.spec),
        _status(pod.status),
    )


def _spec(spec: pb.PodSpec) -> core.PodSpec:
    node, hostname = spec.nodeName, spec.hostname
    spec.ClearField("nodeName")
    if hostname:
        spec.ClearField("hostname")
    return core.PodSpec(node, *_shared_spec(_known_fields(spec)), _text(hostname))


def _status(status: pb.PodStatus) -> core.PodStatus:
    ip = _text(status.podIP)
    ips = tuple([core.PodIP(str(each[2 : 2 + each[1]], "utf-8", "replace")) for each in status.podIPs[:]])
    status.ClearField("podIP")
    status.ClearField("podIPs")
    phase, conditions = _shared_status(_known_fields(status))
    return core.PodStatus(phase, ip, ips, conditions)


def _known_fields(message: Message) -> bytes:
    """Encode the fields that peerd reads, as the key of a cache. That is faster than reading each field."""
    message.DiscardUnknownFields()
    return message.SerializeToString()


@_recent
def _shared_spec(encoded: bytes) -> tuple[str, bool, _Containers, _Containers, str]:
    spec = pb.PodSpec.FromString(encoded)
    containers = tuple(map(_container, spec.containers))
    init_containers = tuple(map(_container, spec.initContainers))
    return spec.serviceAccountName, spec.hostNetwork, containers, init_containers, _text(spec.subdomain)


def _container(container: pb.Container) -> core.Container:
    ports = [
        core.ContainerPort(each.containerPort, _text(each.name), _text(each.protocol))
        for each in container.ports
    ]
    image = _text(container.image)
    if not container.lifecycle.HasField("preStop"):
        return core.Container(tuple(ports), container.restartPolicy, image=image)
    hook = container.lifecycle.preStop
    sleep = core.SleepAction(hook.sleep.seconds) if hook.HasField("sleep") else None
    pre_stop = core.LifecycleHandler(core.ExecAction(tuple(map(_text, hook.exec.command))), sleep)
    return core.Container(tuple(ports), container.restartPolicy, core.Lifecycle(pre_stop), image)


@_recent
def _shared_status(encoded: bytes) -> tuple[str, tuple[core.Condition, ...]]:
    status = pb.PodStatus.FromString(encoded)
    conditions = [core.Condition(_text(each.type), _text(each.status)) for each in status.conditions]
    return _text(status.phase), tuple(conditions)


@_recent
def _mapping(entries: tuple[bytes, ...]) -> dict[str, str]:
    return dict(map(_pair, entries))


@_recent
def _is_kept(annotation: bytes) -> bool:
    return concerns_peerd(_text(annotation))


@_recent
def _owners(references: tuple[bytes, ...]) -> tuple[OwnerReference, ...]:
    decoded = map(pb.OwnerReference.FromString, references)
    return tuple([OwnerReference(_text(each.kind), _text(each.name), each.controller) for each in decoded])


def _pair(entry: bytes) -> tuple[str, str]:
    decoded = pb.Entry.FromString(entry)
    return _text(decoded.key), _text(decoded.value)


def _text(value: str | bytes) -> str:
    """Protobuf returns bytes for a text that is not valid UTF-8."""
    return value.decode(errors="replace") if isinstance(value, bytes) else value


@lru_cache(maxsize=4096)  # Pods that were created in the same second need not follow each other
def _time(time: bytes) -> str:
    """Return a time in RFC 3339, as the JSON API does; empty if there is none."""
    seconds = pb.Time.FromString(time).seconds
    return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%dT%H:%M:%SZ}" if seconds else ""
