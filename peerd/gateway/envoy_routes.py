"""The routes of an east-west gateway: which requests it forwards, and for whom (docs/reference/gateway.md).

A CONNECT request with a valid authority goes to the Envoy cluster that the authority names. So the routes
list only the names that not every cluster may call. For those, admit_caller.lua checks the caller's CA.
"""

from collections.abc import Iterable, Mapping
from importlib import resources

from google.protobuf.duration_pb2 import Duration
from google.protobuf.wrappers_pb2 import BoolValue, UInt32Value

from peerd.api.envoy import gateway_pb2 as pb
from peerd.gateway import unknown_cas
from peerd.gateway.envoy_groups import GROUP_HEADER, chosen_group
from peerd.gateway.envoy_packing import http_filter, overwrite, packed, resource
from peerd.limits import GATEWAY_ISSUERS, UNKNOWN_CA_S
from peerd.model.audience import Audience
from peerd.model.gateway_config import CHOSEN_CLUSTERS, FOR_ENVOYS, PAST_WAYPOINT, TRUST_FILE
from peerd.model.resource import ROUTE, Resource

ROUTE_NAME = "hbone"
XDS_CLUSTER = "peerd-xds"

AUTHORITY = "[a-z0-9][a-z0-9.-]*[.][a-z][a-z0-9-]*:[1-9][0-9]*"
"""Matches `host:port`, where the host has several lower-case labels, no trailing dot, and is not an IP."""

# Names of routes. They appear in the access log and say what happened to a request.
EXPORTED, MALFORMED, NOT_CONNECT, REVOKED = "exported", "malformed-authority", "not-connect", "revoked"
NOT_CHOSEN, FROM_WAYPOINT = "cluster-not-chosen", "past-waypoint"
WAYPOINT_REFUSED, EGRESS_DENIED = "waypoint-refused", "egress-denied"

SERIALS_HEADER = "x-peerd-serials"
"""This header has the serial numbers of the caller's certificate and its issuers. Pods do not get it."""

SERIALS = ",%DOWNSTREAM_PEER_CHAIN_SERIALS%,"

CALLER_HEADER = "x-peerd-caller"
"""A local hop puts the URIs of its caller here. The hops of older versions remove it."""

LUA_FILTER = "envoy.filters.http.lua"
METADATA = "peerd"
"""The script puts its result into dynamic metadata of this name. Unlike a header, no caller can set that."""

CLUSTER_HEADER = "x-peerd-cluster"
_CHOSEN_HEADER, _NOTE_CHOICE, _LEAVE_COPY = "x-peerd-chosen", "note-choice", "leave-copy"
OTHER_NAMES = "other names"
_RETRIES = 3
_RETRY = "extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate"
_RETRY_PRIORITY = "extensions.retry.priority.previous_priorities.v3.PreviousPrioritiesConfig"
# If all Pods in one place are dead, the next retry goes to another place.
_OTHER_PLACE = pb.Extension(
    name="envoy.retry_priorities.previous_priorities",
    typed_config=packed(_RETRY_PRIORITY, pb.PreviousPrioritiesConfig(update_frequency=1)),
)

FROM_ENVOY = pb.HeaderMatcher(
    name="x-istio-source", string_match=pb.StringMatcher(safe_regex=pb.RegexMatcher(regex=".+"))
)
"""Matches the tunnels of waypoints and ingress gateways. ztunnels do not send this header."""

_VALID_AUTHORITY = pb.HeaderMatcher(
    name=":authority", string_match=pb.StringMatcher(safe_regex=pb.RegexMatcher(regex=AUTHORITY))
)


def encode_route(
    revoked: Iterable[str] = (),
    importers: Audience | None = None,
    audiences: Mapping[str, Audience] | None = None,
) -> Resource:
    """Return the only route configuration. Envoy applies it to each request, also on open connections.

    Args:
        revoked: serial numbers of certificates.
        importers: who may call the names that are not in *audiences*; None means every cluster.
        audiences: who may call a name, by `<host>:<port>`.
    """
    first, last = refusals(revoked)
    for route in _forward_envoys(CLUSTER_HEADER):
        route.name = FROM_WAYPOINT
        first.append(_if_script_says("past_waypoint", route))  # watch_tunnel.lua
    first.append(_if_script_says("waypoint_refused", refusal(WAYPOINT_REFUSED, 503, connect())))
    first.append(_if_script_says("egress_denied", refusal(EGRESS_DENIED, 403, connect())))
    if importers is None:
        others = [*_forward_envoys(":authority"), _forward(":authority")]
    else:
        others = _checked(":authority", {OTHER_NAMES: ",".join(importers.issuers)})
    hosts = [pb.VirtualHost(name=ROUTE_NAME, domains=["*"], routes=[*first, *others, *last])]
    if audiences:
        chosen = _checked(CLUSTER_HEADER, audience_lists(audiences))
        hosts.append(
            pb.VirtualHost(name="chosen", domains=sorted(audiences), routes=[*first, *chosen, *last])
        )
    return resource(ROUTE_NAME, ROUTE, pb.RouteConfiguration(name=ROUTE_NAME, virtual_hosts=hosts))


def bridge_routes(cluster: str, revoked: Iterable[str]) -> pb.RouteConfiguration:
    """Return routes that lead all tunnels to one *cluster*."""
    first, last = refusals(revoked)
    forward = _forward("")
    forward.route.cluster = cluster
    host = pb.VirtualHost(name="bridge", domains=["*"], routes=[*first, forward, *last])
    # Otherwise Envoy refuses the whole listener for good, if the cluster still waits for its endpoints.
    return pb.RouteConfiguration(virtual_hosts=[host], validate_clusters=BoolValue(value=False))


def refusals(revoked: Iterable[str]) -> tuple[list[pb.Route], list[pb.Route]]:
    """Return the routes that come before those that forward, and the routes that come after them."""
    first = [refusal(REVOKED, 403, connect(_has_serial(serial))) for serial in revoked]
    last = [refusal(MALFORMED, 404, connect()), refusal(NOT_CONNECT, 405, pb.RouteMatch(prefix="/"))]
    return first, last


def audience_lists(audiences: Mapping[str, Audience]) -> dict[str, str]:
    """Map each authority to the name of a list, and that name to the issuers. Authorities share the lists."""
    names: dict[Audience, str] = {}
    lists = {
        authority: names.setdefault(audience, f"list-{len(names)}")
        for authority, audience in sorted(audiences.items())
    }
    return lists | {name: ",".join(audience.issuers) for audience, name in names.items()}


def _checked(cluster_header: str, lists: Mapping[str, str]) -> list[pb.Route]:
    """Return routes on whose last each request starts. Only the script can move it to one that forwards."""
    # The status is that of a name that is not exported, so that a caller cannot guess which names exist.
    refused = refusal(NOT_CHOSEN, 503, connect(_VALID_AUTHORITY))
    refused.metadata.filter_metadata[LUA_FILTER].update(lists)
    add_script(refused, admitting_script(unknown_cas.METHOD))
    _enable_retry_filters(refused)  # requests start on this route, so it decides which filters run
    forwards = *_forward_envoys(cluster_header), _forward(cluster_header)
    return [*(_if_script_says("allowed", route) for route in forwards), refused]


def _if_script_says(key: str, route: pb.Route) -> pb.Route:
    path = [pb.MetadataMatcher.PathSegment(key=key)]
    route.match.dynamic_metadata.add(filter=METADATA, path=path).value.bool_match = True
    return route


def add_script(route: pb.Route, source: pb.InlineString, name: str = LUA_FILTER) -> None:
    config = packed("extensions.filters.http.lua.v3.LuaPerRoute", pb.LuaPerRoute(source_code=source))
    route.typed_per_filter_config[name].CopyFrom(config)


def admitting_script(method: str) -> pb.InlineString:
    """Return the script that admits the listed CAs. It asks peerd about any other, at *method*."""
    return script(
        "caller_issuer",
        "ask_peerd",
        "admit_caller",
        XDS_CLUSTER=XDS_CLUSTER,
        ASK_METHOD=method,
        ASK_MILLISECONDS=1000 * (UNKNOWN_CA_S.value + 1),
        ISSUER_HEADER=unknown_cas.ISSUER_HEADER,
        AUTHORITY_HEADER=unknown_cas.AUTHORITY_HEADER,
        ADMITTED=unknown_cas.ADMITTED,
    )


def script(*files: str, **more: str | int) -> pb.InlineString:
    """Join Lua files of this package, and define their constants. *more* has further ones, in ASCII."""
    constants = {
        "CALLER_HEADER": CALLER_HEADER,
        "CHOSEN_CLUSTERS": CHOSEN_CLUSTERS,
        "CLUSTER_HEADER": CLUSTER_HEADER,
        "NAMESPACE": METADATA,
        "OTHER_NAMES": OTHER_NAMES,
        "PAST_WAYPOINT": PAST_WAYPOINT,
        "REMEMBERED": GATEWAY_ISSUERS.value,
        "SERIALS_HEADER": SERIALS_HEADER,
        "TRUST_FILE": TRUST_FILE,
        **more,
    }
    # They share the first line, so that the line numbers in Envoy's messages are those of the first file.
    head = "".join(f"local {name} = {value!r} " for name, value in constants.items())
    texts = (resources.files("peerd.gateway").joinpath(f"{name}.lua").read_text("utf-8") for name in files)
    return pb.InlineString(inline_string=head + "".join(texts))


def _forward(cluster_header: str) -> pb.Route:
    return pb.Route(
        name=EXPORTED,
        match=connect(_VALID_AUTHORITY),
        route=pb.RouteAction(
            cluster_header=cluster_header,
            timeout=Duration(),  # tunnels have no time limit
            upgrade_configs=[
                pb.RouteAction.UpgradeConfig(
                    upgrade_type="CONNECT", connect_config=pb.RouteAction.UpgradeConfig.ConnectConfig()
                )
            ],
            # If Envoy could not connect to a Pod, it has sent nothing yet, so it can safely try another Pod.
            retry_policy=retries("connect-failure", _RETRIES, _OTHER_PLACE),
        ),
    )


def _forward_envoys(cluster_header: str) -> tuple[pb.Route, pb.Route]:
    """Return two routes for the tunnels of Envoys. The script of the second may choose the cluster's copy.

    Envoy does not ask that script again for a retry, but since 1.39 it takes an untried weighted cluster.
    So the first route then takes over: the copy has almost all weight, and the retries use round robin.
    """
    in_copy, route = _if_script_says("uses_copy", _forward("")), _forward(cluster_header)
    for each in (in_copy, route):
        each.match.headers.append(FROM_ENVOY)
        each.response_headers_to_add.append(chosen_group())
    for header, weight in [(_CHOSEN_HEADER, 10**9), *[(cluster_header, 1)] * _RETRIES]:
        in_copy.route.weighted_clusters.clusters.add(cluster_header=header, weight=UInt32Value(value=weight))
    in_copy.route.retry_policy.refresh_cluster_on_retry = True
    _enable_retry_filters(route)
    source = script(
        "choose_balancer", NAME_HEADER=cluster_header, FOR_ENVOYS=FOR_ENVOYS, GROUP_HEADER=GROUP_HEADER
    )
    plugin = route.route.inline_cluster_specifier_plugin.extension
    plugin.name = "envoy.router.cluster_specifier_plugin.lua"
    config = pb.LuaClusterSpecifier(source_code=source)
    plugin.typed_config.CopyFrom(packed("extensions.router.cluster_specifiers.lua.v3.LuaConfig", config))
    return in_copy, route


def retry_filters() -> list[pb.Filter]:
    """Return the last filters before the router. They run only if a request's first route enables them."""
    filters = [
        http_filter("header_mutation.v3.HeaderMutation", name=_NOTE_CHOICE),
        http_filter("lua.v3.Lua", name=_LEAVE_COPY),
    ]
    for each in filters:
        each.disabled = True
    return filters


def _enable_retry_filters(route: pb.Route) -> None:
    note = pb.HeaderMutationPerRoute()
    # Remove the header first. If there is no cluster, nothing overwrites it, and the caller could choose one.
    note.mutations.request_mutations.add(remove=_CHOSEN_HEADER)
    note.mutations.request_mutations.add(append=overwrite(_CHOSEN_HEADER, "%UPSTREAM_CLUSTER_RAW%"))
    kind = "extensions.filters.http.header_mutation.v3.HeaderMutationPerRoute"
    route.typed_per_filter_config[_NOTE_CHOICE].CopyFrom(packed(kind, note))
    add_script(route, script("leave_copy", CHOSEN_HEADER=_CHOSEN_HEADER, FOR_ENVOYS=FOR_ENVOYS), _LEAVE_COPY)


def retries(causes: str, count: int, priority: pb.Extension | None = None) -> pb.RetryPolicy:
    """Return a policy that soon tries an endpoint which it has not tried yet."""
    return pb.RetryPolicy(
        retry_on=causes,
        num_retries=UInt32Value(value=count),
        retry_priority=priority,
        retry_host_predicate=[
            pb.Extension(name="envoy.retry_host_predicates.previous_hosts", typed_config=packed(_RETRY))
        ],
        host_selection_retry_max_attempts=10,
        retry_back_off=pb.RetryPolicy.RetryBackOff(
            base_interval=Duration(nanos=25_000_000), max_interval=Duration(nanos=250_000_000)
        ),
    )


def refusal(name: str, status: int, match: pb.RouteMatch) -> pb.Route:
    return pb.Route(name=name, match=match, direct_response=pb.DirectResponseAction(status=status))


def connect(*headers: pb.HeaderMatcher) -> pb.RouteMatch:
    return pb.RouteMatch(connect_matcher=pb.RouteMatch.ConnectMatcher(), headers=headers)


def _has_serial(serial: str) -> pb.HeaderMatcher:
    return pb.HeaderMatcher(name=SERIALS_HEADER, string_match=pb.StringMatcher(contains=f",{serial},"))
