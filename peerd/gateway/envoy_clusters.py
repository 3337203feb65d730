"""Encode a gateway's clusters and their endpoints as Envoy's messages.

Each Envoy cluster is named after the authority that callers request, `<host>:<port>`. A single CONNECT route
selects the cluster by the `:authority` header, so a new service needs a cluster and its endpoints, but no new
route.
"""

import ipaddress
from collections.abc import Iterator

from google.protobuf.duration_pb2 import Duration
from google.protobuf.wrappers_pb2 import UInt32Value

from peerd.api.envoy import gateway_pb2 as pb
from peerd.gateway import envoy_tls
from peerd.gateway.envoy_groups import BY_GROUP, group_metadata
from peerd.gateway.envoy_packing import number, packed
from peerd.gateway.envoy_sockets import SocketOption
from peerd.limits import GATEWAY_POD_BUFFER_BYTES, GATEWAY_SOCKET_BYTES, GATEWAY_TUNNELS, GATEWAY_WINDOW_BYTES
from peerd.model.address import Locality
from peerd.model.bridge import Way
from peerd.model.gateway_config import (
    CHOSEN_CLUSTERS,
    FOR_ENVOYS,
    PAST_WAYPOINT,
    GatewayCluster,
    GatewayEndpoint,
    GatewayEndpoints,
    statistics_name,
)
from peerd.model.resource import CLUSTER, ENDPOINT, Resource, ResourceChange
from peerd.xds.core.protobuf import any_header, frame, version_of

ADS = pb.ConfigSource(ads=pb.AggregatedConfigSource(), resource_api_version=pb.V3)

CONNECTION_WINDOW = UInt32Value(value=2**31 - 1)
"""The largest window of HTTP/2. Stalled tunnels would use up a smaller one, and block all other tunnels."""

_TUNNELS = number(GATEWAY_TUNNELS)
# The common part of all clusters, serialised once. Protobuf messages can be merged by joining their bytes.
_COMMON = pb.Cluster(
    type=pb.Cluster.EDS,
    eds_cluster_config=pb.Cluster.EdsClusterConfig(eds_config=ADS),
    # The timeout is short, because a local Pod answers within milliseconds, and a retry must start before the
    # caller gives up.
    connect_timeout=Duration(nanos=500_000_000),
    per_connection_buffer_limit_bytes=number(GATEWAY_POD_BUFFER_BYTES),
    upstream_bind_config=pb.BindConfig(
        socket_options=[
            option.set_to(GATEWAY_SOCKET_BYTES.value)
            for option in (SocketOption.SO_RCVBUF, SocketOption.SO_SNDBUF)
        ]
    ),
    lb_policy=pb.Cluster.ROUND_ROBIN,
    circuit_breakers=pb.CircuitBreakers(
        thresholds=[
            pb.Thresholds(
                max_connections=_TUNNELS,
                # Above this limit, callers get an error at once instead of waiting.
                max_pending_requests=UInt32Value(value=1_024),
                max_requests=_TUNNELS,
                max_retries=UInt32Value(value=1_000),
            )
        ]
    ),
    # Envoy counts the reset of an open tunnel like a failed connect, so failures in a row prove nothing. An
    # endpoint is ejected only if it also accepted no connection during a whole interval.
    outlier_detection=pb.OutlierDetection(
        split_external_local_origin_errors=True,
        enforcing_consecutive_local_origin_failure=UInt32Value(value=0),
        enforcing_local_origin_success_rate=UInt32Value(value=0),
        enforcing_failure_percentage_local_origin=UInt32Value(value=100),
        failure_percentage_threshold=UInt32Value(value=100),
        failure_percentage_request_volume=UInt32Value(value=3),
        failure_percentage_minimum_hosts=UInt32Value(value=1),
        interval=Duration(seconds=5),
        base_ejection_time=Duration(seconds=10),
        max_ejection_percent=UInt32Value(value=50),
    ),
    # A node that has vanished sends nothing. TCP keepalive detects this after 30 s of silence and three
    # unanswered probes, 5 s apart.
    upstream_connection_options=pb.UpstreamConnectionOptions(
        tcp_keepalive=pb.TcpKeepalive(
            keepalive_time=UInt32Value(value=30),
            keepalive_interval=UInt32Value(value=5),
            keepalive_probes=UInt32Value(value=3),
        )
    ),
).SerializeToString(deterministic=True)

# Keepalive rests while data is unacknowledged, so a busy tunnel would hang for 15 minutes. This ends any
# tunnel after 30 s of silence. It also counts a Pod that reads nothing, so it suits only HBONE, which always
# reads. A sidecar stops reading while its application does.
_TO_HBONE = pb.Cluster(
    upstream_bind_config=pb.BindConfig(socket_options=[SocketOption.TCP_USER_TIMEOUT.set_to(30_000)]),
    upstream_connection_options=pb.UpstreamConnectionOptions(
        tcp_keepalive=pb.TcpKeepalive(keepalive_time=UInt32Value(value=10))
    ),
).SerializeToString(deterministic=True)

_HTTP_OPTIONS = "extensions.upstreams.http.v3.HttpProtocolOptions"
_HTTP2 = pb.UpstreamHttpOptions(
    explicit_http_config=pb.UpstreamHttpOptions.ExplicitHttpConfig(
        http2_protocol_options=pb.Http2ProtocolOptions(
            allow_connect=True,
            max_concurrent_streams=UInt32Value(value=100),  # a waypoint takes no more on one connection
            initial_stream_window_size=number(GATEWAY_WINDOW_BYTES),
            initial_connection_window_size=CONNECTION_WINDOW,
        )
    )
)

_FEWEST_TUNNELS = pb.Cluster(
    lb_policy=pb.Cluster.LEAST_REQUEST,
    least_request_lb_config=pb.Cluster.LeastRequestLbConfig(
        choice_count=UInt32Value(value=256),  # so many random choices nearly always include each Pod
        # Endpoints with different weights, as in a canary of waypoints, keep exactly these.
        active_request_bias=pb.Cluster.RuntimeDouble(default_value=0, runtime_key="peerd.request_bias"),
    ),
)

_BALANCERS = b"".join(each.SerializeToString(deterministic=True) for each in (_FEWEST_TUNNELS, BY_GROUP))
_CLUSTER_TYPE = any_header(CLUSTER)
_ENDPOINT_TYPE = any_header(ENDPOINT)


def _carries_hbone(name: str) -> bool:
    """Return whether a cluster passes its callers' own HBONE on, unlike those for sidecars and bridges."""
    return "/" not in name.removeprefix(CHOSEN_CLUSTERS).removeprefix(PAST_WAYPOINT)


def copy_for_envoys(name: str, cluster: GatewayCluster | None) -> Iterator[ResourceChange]:
    """Yield the change of a cluster's copy for peers' Envoys (choose_balancer.lua).

    Sidecars need none. Nor does the way into a waypoint: its Pods are in no group, and the tunnels to one
    name say little about their load.
    """
    if _carries_hbone(name):
        copy = encode_cluster(cluster, for_envoys=True) if cluster and not cluster.enters_waypoint else None
        yield ResourceChange(CLUSTER, FOR_ENVOYS + name, copy)


def encode_cluster(cluster: GatewayCluster, *, for_envoys: bool = False) -> Resource:
    """Encode a cluster with round robin, or its copy that prefers the Pod with the fewest tunnels."""
    own = pb.Cluster(
        name=cluster.authority,
        # Without this field, Envoy uses the text before the first dot as the cluster's name in statistics.
        alt_stat_name=statistics_name(cluster.authority.removeprefix(CHOSEN_CLUSTERS)),
        eds_cluster_config=pb.Cluster.EdsClusterConfig(service_name=cluster.endpoints),
    )
    if _carries_hbone(cluster.authority):
        own.lb_subset_config.CopyFrom(BY_GROUP)
    if for_envoys:
        own.name = FOR_ENVOYS + own.name
        own.MergeFrom(_FEWEST_TUNNELS)
    if cluster.way is not None:
        callees = [pb.StringMatcher(prefix=each) for each in cluster.callees]
        is_hbone = cluster.way is Way.FROM_SIDECARS
        own.transport_socket.CopyFrom(envoy_tls.as_client("h2" if is_hbone else "istio", callees))
        if is_hbone:
            speak_http(own, _HTTP2)
    timeouts = _TO_HBONE if _carries_hbone(cluster.authority) else b""
    payload = _COMMON + timeouts + own.SerializeToString(deterministic=True)
    version = version_of(payload)
    return Resource(own.name, version, frame(own.name, version, _CLUSTER_TYPE, payload))


def speak_http(cluster: pb.Cluster, options: pb.UpstreamHttpOptions) -> None:
    cluster.typed_extension_protocol_options[f"envoy.{_HTTP_OPTIONS}"].CopyFrom(
        packed(_HTTP_OPTIONS, options)
    )


def encode_endpoints(endpoints: GatewayEndpoints) -> Resource:
    """Envoy waits for this resource, so it is needed even if there are no endpoints."""
    merged: dict[tuple[int, Locality], list[GatewayEndpoint]] = {}
    for place in endpoints.places:
        merged.setdefault((place.priority, place.locality), []).extend(place.endpoints)
    message = pb.ClusterLoadAssignment(
        cluster_name=endpoints.name,
        endpoints=[_place(*key, sorted(members)) for key, members in sorted(merged.items())],
    )
    if endpoints.bridge:
        inside = pb.Address(
            envoy_internal_address=pb.EnvoyInternalAddress(server_listener_name=endpoints.bridge)
        )
        message.endpoints.add(lb_endpoints=[pb.LbEndpoint(endpoint=pb.Endpoint(address=inside))])
    payload = message.SerializeToString(deterministic=True)
    version = version_of(payload + _unseen(endpoints))
    return Resource(endpoints.name, version, frame(endpoints.name, version, _ENDPOINT_TYPE, payload))


def _unseen(endpoints: GatewayEndpoints) -> bytes:
    """Return data that is not in the message, but must still affect the message's version.

    Envoy gets the endpoints again if the version is new. The data includes hosts and ports, because a new
    host or port creates a new cluster, for which Envoy needs the endpoints again. The data also includes the
    fields that determine the order of the endpoints. That order depends on the gateway's place, so it is
    computed only when the endpoints are sent.
    """
    parts = [_BALANCERS, _TO_HBONE]  # an upgrade may add or change these clusters
    parts += [b"waypoint"] if endpoints.of_waypoint else []  # without one, the clusters get their copies
    parts += [f"{scope:d}".encode() for scope in endpoints.prefers]
    parts += [host.encode() for host in endpoints.hosts]
    parts += [b"%d" % port for port in endpoints.ports]
    for place in endpoints.places:
        if place.node:
            parts += [place.node.encode(), *(endpoint.address for endpoint in place.endpoints)]
    return b"\n".join(parts)


def _place(priority: int, locality: Locality, endpoints: list[GatewayEndpoint]) -> pb.LocalityLbEndpoints:
    return pb.LocalityLbEndpoints(
        locality=pb.Locality(region=locality.region, zone=locality.zone, sub_zone=locality.subzone),
        lb_endpoints=[_endpoint(endpoint) for endpoint in endpoints],
        priority=priority,
    )


def _endpoint(endpoint: GatewayEndpoint) -> pb.LbEndpoint:
    address = pb.SocketAddress(address=str(ipaddress.ip_address(endpoint.address)), port_value=endpoint.port)
    weight = UInt32Value(value=endpoint.weight) if endpoint.weight != 1 else None
    return pb.LbEndpoint(
        endpoint=pb.Endpoint(address=pb.Address(socket_address=address)),
        load_balancing_weight=weight,
        metadata=group_metadata(endpoint.group) if endpoint.group else None,
    )
