"""The routes of the local hop: whom it admits, and where it sends each name (docs/optional/local-hop.md).

A header, not the authority, selects the virtual host. Each request starts in one that only refuses. If our CA
has signed the caller's certificate, admit_caller.lua changes that header. So the checks are written once,
however many names there are.
"""

from collections.abc import Iterable, Iterator, Sequence

from google.protobuf.duration_pb2 import Duration
from google.protobuf.wrappers_pb2 import UInt32Value

from peerd.api.envoy import gateway_pb2 as pb
from peerd.gateway.envoy_packing import resource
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

ROUTE_NAME = "hop"
RELAY_CLUSTER = "hop-relay"

# Names of routes, for the access log.
IMPORTED, NOT_IMPORTED, OTHER_CLUSTER, PEERD = "imported", "not-imported", "caller-of-other-cluster", "peerd"

_BAGGAGE = "x-peerd-baggage"
HEADERS = {
    CLUSTER_HEADER: "unchecked",
    CALLER_HEADER: "%DOWNSTREAM_PEER_URI_SAN%,",
    _BAGGAGE: ",%REQ(baggage)%,",
}
"""The listener sets these headers, whatever the caller has sent."""


def attempts_cluster(keys: Sequence[str]) -> str:
    """Return the name of the Envoy cluster that tries these targets in turn."""
    return f"hop-attempts/{','.join(keys)}"


def encode_routes(
    callers: HopCallers, peerd: SpiffeId, revoked: Iterable[str], hosts: Iterable[pb.VirtualHost]
) -> Resource:
    first, last = refusals(revoked)
    checked = refusal(OTHER_CLUSTER, 403, _from(f"spiffe://{callers.trust_domain}/"))
    checked.metadata.filter_metadata[LUA_FILTER].update({OTHER_NAMES: ",".join(callers.issuers)})
    unchecked = [*first, checked, refusal(OTHER_CLUSTER, 403, connect()), *last]
    relay = pb.RouteAction(cluster=RELAY_CLUSTER, timeout=Duration())
    relay.upgrade_configs.add(upgrade_type="CONNECT").connect_config.SetInParent()
    unknown = [
        pb.Route(name=PEERD, match=_from(f"{peerd},"), route=relay),
        refusal(NOT_IMPORTED, 503, connect()),
    ]
    routes = pb.RouteConfiguration(
        name=ROUTE_NAME,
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
    return resource(ROUTE_NAME, ROUTE, routes)


def virtual_host(route: HopRoute, authorities: Iterable[str]) -> pb.VirtualHost:
    near = [_forward(choices, *_from_place(place)) for place, choices in route.by_place]
    of_envoys = [] if route.of_envoys is None else [_forward(route.of_envoys, FROM_ENVOY)]
    return pb.VirtualHost(
        name=IMPORTED,
        domains=sorted(CHOSEN_CLUSTERS + each for each in authorities),
        routes=[*of_envoys, *near, _forward(route.choices)],
    )


def _from(prefix: str) -> pb.RouteMatch:
    """Only the first URI is the caller's identity. Placeholders follow it (D63)."""
    return connect(pb.HeaderMatcher(name=CALLER_HEADER, string_match=pb.StringMatcher(prefix=prefix)))


def _from_place(place: Sequence[str]) -> Iterator[pb.HeaderMatcher]:
    """A ztunnel names the caller's region and zone, if it has them."""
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
