"""The routes of the local hop: whom it admits, and where it sends each name (docs/optional/local-hop.md).

A header, not the authority, selects the virtual host. Each request starts in one that only refuses. If our CA
has signed the caller's certificate, admit_caller.lua changes that header. So the checks are written once,
however many names there are.
"""

from collections.abc import Iterable, Iterator, Sequence

from google.protobuf.duration_pb2 import Duration
from google.protobuf.wrappers_pb2 import UInt32Value

from peerd.api.envoy import gateway_pb2 as pb
from peerd.gateway.envoy_groups import GROUP_HEADER
from peerd.gateway.envoy_packing import overwrite, resource
from peerd.gateway.envoy_routes import (
    CALLER_HEADER,
    CLUSTER_HEADER,
    FROM_ENVOY,
    LUA_FILTER,
    OTHER_NAMES,
    connect,
    refusal,
    refusals,
    retries,
)
from peerd.model.gateway_config import CHOSEN_CLUSTERS
from peerd.model.hop import HopCallers, HopChoice, HopRoute
from peerd.model.identity import SpiffeId
from peerd.model.resource import ROUTE, Resource
from peerd.model.subset_addresses import Refusals, SubsetRoute

ROUTE_NAME = "hop"
RELAY_CLUSTER = "hop-relay"
SUBSET_ROUTES = "subsets"
CONFIRM_FILTER = "confirm-group"
PORT_HEADER = "x-peerd-port"
"""A listener for subsets puts its port here, whatever the caller has sent."""
CLOSED_HEADER = "x-peerd-closed"
"""close_peers.lua lists the targets here that the caller may not use, between commas."""

# Names of routes, for the access log.
IMPORTED, NOT_IMPORTED, OTHER_CLUSTER, PEERD = "imported", "not-imported", "caller-of-other-cluster", "peerd"
EGRESS_POLICY = "egress-policy"

_BAGGAGE = "x-peerd-baggage"
HEADERS = {
    CLUSTER_HEADER: "unchecked",
    CALLER_HEADER: "%DOWNSTREAM_PEER_URI_SAN%,",
    _BAGGAGE: ",%REQ(baggage)%,",
}
"""The listener sets these headers, whatever the caller has sent."""


def target_cluster(key: str) -> str:
    """No authority has this form, so a peer cannot call another peer through our gateway."""
    return f"hop/{key}"


def attempts_cluster(keys: Sequence[str]) -> str:
    """Return the name of the Envoy cluster that tries these targets in turn."""
    return f"hop-attempts/{','.join(keys)}"


def encode_routes(
    callers: HopCallers, peerd: SpiffeId, revoked: Iterable[str], hosts: Iterable[pb.VirtualHost]
) -> Resource:
    """Return the routes of the local hop. *peerd* may also call any address."""
    relay = pb.RouteAction(cluster=RELAY_CLUSTER, timeout=Duration())
    relay.upgrade_configs.add(upgrade_type="CONNECT").connect_config.SetInParent()
    return _routes(
        ROUTE_NAME, callers, revoked, hosts, pb.Route(name=PEERD, match=_from(f"{peerd},"), route=relay)
    )


def encode_subset_routes(
    callers: HopCallers, revoked: Iterable[str], hosts: Iterable[pb.VirtualHost], closed: Refusals
) -> Resource:
    """Return the routes of all listeners for subsets."""
    return _routes(SUBSET_ROUTES, callers, revoked, hosts, closed=closed)


def _routes(
    table: str,
    callers: HopCallers,
    revoked: Iterable[str],
    hosts: Iterable[pb.VirtualHost],
    *others: pb.Route,
    closed: Refusals | None = None,
) -> Resource:
    """Return routes that admit only *callers*. *others* apply to the names that *hosts* lack."""
    first, last = refusals(revoked)
    checked = refusal(OTHER_CLUSTER, 403, _from(f"spiffe://{callers.trust_domain}/"))
    checked.metadata.filter_metadata[LUA_FILTER].update({OTHER_NAMES: ",".join(callers.issuers)})
    for caller, targets in (closed or {}).items():
        checked.metadata.filter_metadata[CONFIRM_FILTER].update({caller: f",{','.join(targets)},"})
    unchecked = [*first, checked, refusal(OTHER_CLUSTER, 403, connect()), *last]
    unknown = [*others, refusal(NOT_IMPORTED, 503, connect())]
    routes = pb.RouteConfiguration(
        name=table,
        vhost_header=CLUSTER_HEADER,
        request_headers_to_remove=[
            name for name in HEADERS if name != CALLER_HEADER or not callers.are_named
        ],
        virtual_hosts=[
            pb.VirtualHost(name="unchecked", domains=["*"], routes=unchecked),
            pb.VirtualHost(name="unknown", domains=[f"{CHOSEN_CLUSTERS}*"], routes=unknown),
            *hosts,
        ],
    )
    if closed is not None:
        routes.request_headers_to_remove.append(CLOSED_HEADER)
    return resource(table, ROUTE, routes)


def virtual_host(route: HopRoute, authorities: Iterable[str]) -> pb.VirtualHost:
    near = [_forward(choices, *_from_place(place)) for place, choices in route.by_place]
    of_envoys = [] if route.of_envoys is None else [_forward(route.of_envoys, FROM_ENVOY)]
    return pb.VirtualHost(
        name=IMPORTED,
        domains=sorted(CHOSEN_CLUSTERS + each for each in authorities),
        routes=[*of_envoys, *near, _forward(route.choices)],
    )


def subset_host(
    authorities: Iterable[str], routes: Iterable[SubsetRoute], restricted: frozenset[str]
) -> pb.VirtualHost:
    """Return the routes of some names on the listeners for subsets. A port without a group is refused.

    *restricted* are the targets that some caller may not use. Only their routes look at CLOSED_HEADER.
    """
    forwards = [forward for route in routes for forward in _forward_group(route, restricted)]
    has_closed = pb.HeaderMatcher(
        name=CLOSED_HEADER, string_match=pb.StringMatcher(exact=","), invert_match=True
    )
    return pb.VirtualHost(
        name=IMPORTED,
        domains=sorted(CHOSEN_CLUSTERS + each for each in authorities),
        routes=[
            *forwards,
            refusal(EGRESS_POLICY, 403, connect(has_closed)),
            refusal(NOT_IMPORTED, 503, connect()),
        ],
    )


def _forward_group(route: SubsetRoute, restricted: frozenset[str]) -> Iterator[pb.Route]:
    """Yield the routes that lead one port to a peer. confirm_group.lua reads their metadata."""
    on_port = pb.HeaderMatcher(name=PORT_HEADER, string_match=pb.StringMatcher(exact=str(route.port)))
    action = pb.RouteAction(
        cluster=target_cluster(route.target), timeout=Duration(), retry_policy=retries("5xx", 2)
    )
    ask = overwrite(GROUP_HEADER, route.selector)
    is_open = pb.HeaderMatcher(
        name=CLOSED_HEADER, string_match=pb.StringMatcher(contains=f",{route.target},"), invert_match=True
    )
    conditions = [on_port, is_open] if route.target in restricted else [on_port]
    for match in [_from(f"{identity},") for identity in route.only_for] or [connect()]:
        match.headers.extend(conditions)
        forward = pb.Route(name=IMPORTED, match=match, route=action, request_headers_to_add=[ask])
        forward.metadata.filter_metadata[CONFIRM_FILTER].update({GROUP_HEADER: route.selector})
        yield forward
    if route.only_for:
        yield pb.Route(name=IMPORTED, match=connect(*conditions), route=action)


def _from(prefix: str) -> pb.RouteMatch:
    """Only the first URI is the caller's identity. Placeholders follow it (D63)."""
    return connect(pb.HeaderMatcher(name=CALLER_HEADER, string_match=pb.StringMatcher(prefix=prefix)))


def _from_place(place: Sequence[str]) -> Iterator[pb.HeaderMatcher]:
    """Yield the matchers for callers in one region or zone.

    A ztunnel names the caller's region and zone, if it has them.
    """
    for key, value in zip(("cloud.region", "cloud.availability_zone"), place, strict=False):
        text = pb.StringMatcher(contains=f",{key}={value}," if value else f",{key}=")
        yield pb.HeaderMatcher(name=_BAGGAGE, string_match=text, invert_match=not value)


def _forward(choices: Sequence[HopChoice], *headers: pb.HeaderMatcher) -> pb.Route:
    if not choices:
        return refusal(NOT_IMPORTED, 503, connect(*headers))
    clusters = [
        pb.WeightedCluster.Entry(name=attempts_cluster(each.attempts), weight=UInt32Value(value=each.weight))
        for each in choices
    ]
    action = pb.RouteAction(
        weighted_clusters=pb.WeightedCluster(clusters=clusters),
        timeout=Duration(),
        # This includes resets and failed connects. A caller sends nothing before the answer, so any failure
        # until then can safely be retried.
        retry_policy=retries("5xx", max(len(each.attempts) for each in choices) - 1),
    )
    return pb.Route(name=IMPORTED, match=connect(*headers), route=action)
