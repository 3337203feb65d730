"""The listener and the clusters of the local hop, as Envoy's messages. envoy_hop_routes.py has its routes.

Each peer is one Envoy cluster, so all names share its connections. A composite cluster gives each attempt of
a request to another of these.
"""

from collections.abc import Sequence

from google.protobuf.duration_pb2 import Duration
from google.protobuf.wrappers_pb2 import UInt32Value

from peerd import limits
from peerd.api.envoy import gateway_pb2 as pb
from peerd.gateway import envoy_tls
from peerd.gateway.envoy_clusters import CONNECTION_WINDOW, speak_http
from peerd.gateway.envoy_groups import GROUP_HEADER, ROUTE_CHOOSES
from peerd.gateway.envoy_hop_routes import (
    CLOSED_HEADER,
    CONFIRM_FILTER,
    HEADERS,
    PORT_HEADER,
    RELAY_CLUSTER,
    ROUTE_NAME,
    SUBSET_ROUTES,
    attempts_cluster,
    target_cluster,
)
from peerd.gateway.envoy_listeners import TUNNEL_LOG, encode_chains, hbone_chain, hbone_manager, set_headers
from peerd.gateway.envoy_packing import filter_state, http_filter, lua_filter, number, packed, resource
from peerd.gateway.envoy_routes import CALLER_HEADER, LUA_FILTER, admitting_script, script
from peerd.gateway.envoy_sockets import SocketOption
from peerd.gateway.unknown_cas import OWN_METHOD
from peerd.model.address import parse_ip
from peerd.model.gateway_config import GatewayListener, ListenerKind
from peerd.model.hop import HopTarget
from peerd.model.resource import CLUSTER, Resource
from peerd.model.subset_addresses import is_subset_target

_TUNNELS = number(limits.GATEWAY_TUNNELS)
_LIMITS = pb.CircuitBreakers(
    thresholds=[
        # When a peer fails, all its new tunnels wait, and are then retried together.
        pb.Thresholds(
            max_connections=_TUNNELS,
            max_pending_requests=_TUNNELS,
            max_requests=_TUNNELS,
            max_retries=_TUNNELS,
        )
    ]
)
# Envoy has no time limit for one attempt of a CONNECT. Only these two notice a silent peer. Both outlast the
# loss of a packet or two.
_CONNECT = Duration(seconds=3)
_PINGS = pb.KeepaliveSettings(interval=Duration(seconds=1), timeout=Duration(seconds=2, nanos=400_000_000))
# Subsets retry in no other cluster, so they gain little by haste. A far and lossy path can need four seconds.
_SUBSET_PINGS = pb.KeepaliveSettings(interval=Duration(seconds=1), timeout=Duration(seconds=10))
# A ping must not wait behind much data, or an upload over a slow network would look like a silent peer.
_UNSENT = SocketOption.TCP_NOTSENT_LOWAT.set_to(65_536)
# Each identity gets its own connections. So if a peer closes one for a caller's fault, no other suffers.
_POOL_KEY = filter_state("peerd.caller", "%DOWNSTREAM_PEER_URI_SAN%", "envoy.hashable_string")
_POOL_KEY.shared_with_upstream = pb.SetFilterState.FilterStateValue.ONCE


def encode_hop_listener(listener: GatewayListener) -> Resource:
    """Return the listener of the local hop, or one behind an address for subsets."""
    manager = hbone_manager({**TUNNEL_LOG, "direction": listener.kind.value})
    manager.stat_prefix = listener.kind.value
    manager.codec_type = pb.HttpConnectionManager.CODEC_AUTO  # peerd speaks HTTP/1.1 here
    manager.early_header_mutation_extensions.append(set_headers(HEADERS))
    # The script is not part of the routes, because these change often, and it would lose what it remembers.
    admit = next(each for each in manager.http_filters if each.name == LUA_FILTER)
    admit.CopyFrom(lua_filter(LUA_FILTER, admitting_script(OWN_METHOD)))
    pools = pb.HttpSetFilterState(on_request_headers=[_POOL_KEY])
    manager.http_filters.insert(0, http_filter("set_filter_state.v3.Config", pools))
    if listener.kind is not ListenerKind.SUBSETS:
        return encode_chains(listener, [hbone_chain(manager, ROUTE_NAME)])
    manager.early_header_mutation_extensions.append(set_headers({PORT_HEADER: str(listener.port)}))
    headers = {"GROUP_HEADER": GROUP_HEADER, "IDENTITY_HEADER": CALLER_HEADER, "CLOSED_HEADER": CLOSED_HEADER}
    source = script("confirm_group", "close_peers", ROUTE_CHOOSES=ROUTE_CHOOSES, **headers)
    manager.http_filters.insert(0, lua_filter(CONFIRM_FILTER, source))
    return encode_chains(listener, [hbone_chain(manager, SUBSET_ROUTES)])


def encode_target(key: str, target: HopTarget) -> Resource:
    name = target_cluster(key)
    addresses = (pb.SocketAddress(address=host, port_value=port) for host, port in target.addresses)
    endpoints = [pb.LbEndpoint(endpoint=pb.Endpoint(address=pb.Address(socket_address=e))) for e in addresses]
    has_names = any(parse_ip(host) is None for host, _ in target.addresses)
    identities = [pb.StringMatcher(exact=each) for each in target.identities]
    cluster = pb.Cluster(
        name=name,
        alt_stat_name=name.replace(".", "_"),
        type=pb.Cluster.STRICT_DNS if has_names else pb.Cluster.STATIC,
        dns_lookup_family=pb.Cluster.V4_PREFERRED,
        load_assignment=pb.ClusterLoadAssignment(
            cluster_name=name, endpoints=[pb.LocalityLbEndpoints(lb_endpoints=endpoints)]
        ),
        connect_timeout=_CONNECT,
        upstream_bind_config=pb.BindConfig(socket_options=[_UNSENT]),
        per_connection_buffer_limit_bytes=number(limits.GATEWAY_BUFFER_BYTES),
        circuit_breakers=_LIMITS,
        transport_socket=envoy_tls.as_client("h2", identities, envoy_tls.ALL_ROOTS_FILE),
    )
    speak_http(cluster, _http2(_SUBSET_PINGS if is_subset_target(key) else _PINGS))
    return resource(name, CLUSTER, cluster)


def _http2(pings: pb.KeepaliveSettings) -> pb.UpstreamHttpOptions:
    return pb.UpstreamHttpOptions(
        common_http_protocol_options=pb.HttpProtocolOptions(idle_timeout=Duration(seconds=300)),  # as ztunnel
        explicit_http_config=pb.UpstreamHttpOptions.ExplicitHttpConfig(
            http2_protocol_options=pb.Http2ProtocolOptions(
                max_concurrent_streams=UInt32Value(value=100),  # more connections reach more of its replicas
                initial_stream_window_size=number(limits.GATEWAY_WINDOW_BYTES),
                initial_connection_window_size=CONNECTION_WINDOW,
                connection_keepalive=pings,
            )
        ),
    )


def encode_relay() -> Resource:
    """Return the cluster that connects peerd to the IP address that it asks for (transport/relay.py)."""
    cluster = pb.Cluster(
        name=RELAY_CLUSTER,
        type=pb.Cluster.ORIGINAL_DST,
        original_dst_lb_config=pb.Cluster.OriginalDstLbConfig(
            use_http_header=True, http_header_name=":authority"
        ),
        lb_policy=pb.Cluster.CLUSTER_PROVIDED,
        circuit_breakers=_LIMITS,
    )
    return resource(RELAY_CLUSTER, CLUSTER, cluster)


def encode_attempts(keys: Sequence[str]) -> Resource:
    members = pb.CompositeCluster(clusters=[pb.CompositeCluster.Entry(name=target_cluster(e)) for e in keys])
    cluster = pb.Cluster(
        name=attempts_cluster(keys),
        alt_stat_name="hop",
        cluster_type=pb.TypedExtensionConfig(
            name="envoy.clusters.composite",
            typed_config=packed("extensions.clusters.composite.v3.ClusterConfig", members),
        ),
        lb_policy=pb.Cluster.CLUSTER_PROVIDED,
        circuit_breakers=_LIMITS,
    )
    return resource(cluster.name, CLUSTER, cluster)
