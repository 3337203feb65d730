"""Wraps Envoy's messages in an Any or in a resource, and limits in messages."""

from google.protobuf.any_pb2 import Any
from google.protobuf.duration_pb2 import Duration
from google.protobuf.message import Message
from google.protobuf.wrappers_pb2 import UInt32Value

from peerd.api.envoy import gateway_pb2 as pb
from peerd.limits import Limit
from peerd.model.resource import Resource
from peerd.xds.core.protobuf import any_header, frame, version_of

_PREFIX = "type.googleapis.com/envoy."


def packed(name: str, message: Message | None = None) -> Any:
    value = b"" if message is None else message.SerializeToString(deterministic=True)
    return Any(type_url=_PREFIX + name, value=value)


def network_filter(name: str, message: Message) -> pb.Filter:
    return pb.Filter(
        name=f"envoy.filters.network.{name.partition('.')[0]}",
        typed_config=packed(f"extensions.filters.network.{name}", message),
    )


def resource(name: str, type_url: str, message: Message, groups: tuple[str, ...] = ()) -> Resource:
    payload = message.SerializeToString(deterministic=True)
    version = version_of(payload)
    return Resource(name, version, frame(name, version, any_header(type_url), payload), groups=groups)


def number(limit: Limit) -> UInt32Value:
    return UInt32Value(value=limit.value)


def seconds(limit: Limit) -> Duration:
    return Duration(seconds=limit.value)
