"""The small messages that several parts of Envoy's configuration need, and the wrappers around messages."""

from google.protobuf.any_pb2 import Any
from google.protobuf.duration_pb2 import Duration
from google.protobuf.message import Message
from google.protobuf.wrappers_pb2 import UInt32Value

from peerd.api.envoy import gateway_pb2 as pb
from peerd.limits import Limit
from peerd.model.resource import Resource
from peerd.xds.core.protobuf import any_header, frame, version_of

TYPES = "type.googleapis.com/envoy."


def packed(name: str, message: Message | None = None) -> Any:
    value = b"" if message is None else message.SerializeToString(deterministic=True)
    return Any(type_url=TYPES + name, value=value)


def network_filter(name: str, message: Message) -> pb.Filter:
    return pb.Filter(
        name=f"envoy.filters.network.{name.partition('.')[0]}",
        typed_config=packed(f"extensions.filters.network.{name}", message),
    )


def http_filter(kind: str, message: Message | None = None, name: str = "") -> pb.Filter:
    return pb.Filter(
        name=name or f"envoy.filters.http.{kind.partition('.')[0]}",
        typed_config=packed(f"extensions.filters.http.{kind}", message),
    )


def lua_filter(name: str, source: pb.InlineString) -> pb.Filter:
    return http_filter("lua.v3.Lua", pb.Lua(default_source_code=source), name)


def manager_filter(manager: pb.HttpConnectionManager) -> pb.Filter:
    return network_filter("http_connection_manager.v3.HttpConnectionManager", manager)


def filter_state(key: str, text: str, factory: str = "envoy.string") -> pb.SetFilterState.FilterStateValue:
    value = pb.SubstitutionFormatString(text_format_source=pb.InlineString(inline_string=text))
    return pb.SetFilterState.FilterStateValue(object_key=key, factory_key=factory, format_string=value)


def allow_only(name: str, principal: pb.Principal) -> pb.Rbac.Rules:
    policy = pb.Rbac.Policy(permissions=[pb.Rbac.Permission(any=True)], principals=[principal])
    return pb.Rbac.Rules(policies={name: policy})


def overwrite(key: str, value: str) -> pb.HeaderValueOption:
    action = pb.HeaderValueOption.OVERWRITE_IF_EXISTS_OR_ADD
    return pb.HeaderValueOption(header=pb.HeaderValue(key=key, value=value), append_action=action)


def resource(name: str, type_url: str, message: Message, groups: tuple[str, ...] = ()) -> Resource:
    payload = message.SerializeToString(deterministic=True)
    version = version_of(payload)
    return Resource(name, version, frame(name, version, any_header(type_url), payload), groups=groups)


def number(limit: Limit) -> UInt32Value:
    return UInt32Value(value=limit.value)


def seconds(limit: Limit) -> Duration:
    return Duration(seconds=limit.value)
