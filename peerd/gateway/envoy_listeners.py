"""The listeners of an east-west gateway, as Envoy's messages (docs/reference/gateway.md).

The listener `hbone` terminates TLS 1.3. Callers must belong to a trust domain in the gateway's trust file.
Its requests take the routes of envoy_routes.py.
"""

from collections.abc import Mapping

from google.protobuf.duration_pb2 import Duration
from google.protobuf.wrappers_pb2 import BoolValue, UInt32Value, UInt64Value

from peerd import limits
from peerd.api.envoy import gateway_pb2 as pb
from peerd.gateway import envoy_tls
from peerd.gateway.envoy_clusters import ADS, CONNECTION_WINDOW
from peerd.gateway.envoy_groups import GROUP_HEADER, read_group
from peerd.gateway.envoy_packing import (
    filter_state,
    http_filter,
    manager_filter,
    network_filter,
    number,
    overwrite,
    packed,
    resource,
    seconds,
)
from peerd.gateway.envoy_routes import METADATA, ROUTE_NAME, SERIALS, SERIALS_HEADER, retry_filters
from peerd.gateway.envoy_sockets import SocketOption
from peerd.gateway.open_tunnels import watch_sidecars, watch_tunnels
from peerd.model.gateway_config import (
    ANY_IPV6,
    BRIDGED_CLUSTERS,
    SIDECAR_CLUSTERS,
    GatewayListener,
    ListenerKind,
)
from peerd.model.resource import LISTENER, Resource

PEERS_CLUSTER = "peerd-peers"
"""The bootstrap's cluster for peerd's peer port. CONNECT cannot select it: the name is not `host:port`."""

# A peer's local hop shows its own certificate, and sends the numbers of its caller's. More numbers can only
# lead to a refusal, so any caller may send some.
_ALL_SERIALS = f"{SERIALS}%REQ({SERIALS_HEADER})%"

# Uses the same field names as ztunnel's log where possible.
TUNNEL_LOG = {
    "time": "%START_TIME%",
    "message": "connection complete",
    "direction": "eastwest",
    "src.addr": "%DOWNSTREAM_REMOTE_ADDRESS%",
    "src.identity": "%DOWNSTREAM_PEER_URI_SAN%",
    "src.issuer": f"%DYNAMIC_METADATA({METADATA}:issuer)%",
    "src.baggage": "%REQ(BAGGAGE)%",
    "dst.service": "%REQ(:AUTHORITY)%",
    "dst.group": f"%REQ({GROUP_HEADER})%",
    "dst.hbone_addr": "%UPSTREAM_HOST%",
    "method": "%REQ(:METHOD)%",
    "bytes_sent": "%BYTES_SENT%",
    "bytes_recv": "%BYTES_RECEIVED%",
    "duration": "%DURATION%ms",
    "attempts": "%UPSTREAM_REQUEST_ATTEMPT_COUNT%",
    "code": "%RESPONSE_CODE%",
    "flags": "%RESPONSE_FLAGS%",
    "route": "%ROUTE_NAME%",
    "reason": "%RESPONSE_CODE_DETAILS%",
    "ended": f"%DYNAMIC_METADATA({METADATA}:ended)%",
}
TLS_LOG = {
    "time": "%START_TIME%",
    "message": "connection refused",
    "direction": "eastwest",
    "src.addr": "%DOWNSTREAM_REMOTE_ADDRESS%",
    "src.identity": "%DOWNSTREAM_PEER_URI_SAN%",
    "duration": "%DURATION%ms",
    "route": "tls",
    "reason": "%DOWNSTREAM_TRANSPORT_FAILURE_REASON%",
}
# Matches refused TLS handshakes, but not broken connections: a caller that hangs up was not refused.
_REFUSED = (
    "connection.transport_failure_reason != ''"
    " && (!connection.transport_failure_reason.contains('system_library')"
    " || connection.transport_failure_reason.contains('SSL_routines'))"
)
STREAM_LOG = {
    "time": "%START_TIME%",
    "message": "connection complete",
    "src.addr": "%DOWNSTREAM_REMOTE_ADDRESS%",
    "dst.addr": "%UPSTREAM_HOST%",
    "bytes_sent": "%BYTES_SENT%",
    "bytes_recv": "%BYTES_RECEIVED%",
    "duration": "%DURATION%ms",
    "flags": "%RESPONSE_FLAGS%",
}
_PEERS_LOG = {**STREAM_LOG, "direction": "peering"}
_SIDECARS_LOG = {
    **STREAM_LOG,
    "direction": "eastwest",
    "dst.service": "%REQUESTED_SERVER_NAME%",
    "route": "sidecar",
    "ended": "%CONNECTION_TERMINATION_DETAILS%",
}
_ISTIO_MTLS = ("istio", "istio-peer-exchange", "istio-http/1.0", "istio-http/1.1", "istio-h2")
"""In Istio's mutual TLS, a caller offers at least one of these protocols (ALPN)."""
# Load balancers forget a quiet connection, some of them after four minutes.
_KEEPALIVE = pb.TcpKeepalive(
    keepalive_time=UInt32Value(value=45),
    keepalive_interval=UInt32Value(value=15),
    keepalive_probes=UInt32Value(value=4),
)


def encode_listener(listener: GatewayListener) -> Resource:
    """Return the listener for one port of one gateway. Replicas with the same bind address share it."""
    if listener.kind is ListenerKind.PEERS:
        chains = [_peers_chain()]
    elif listener.kind is ListenerKind.SIDECARS:
        chains = [_sidecar_chain(SIDECAR_CLUSTERS, listener.max_age)]
    else:
        manager = hbone_manager(TUNNEL_LOG)
        manager.http_filters.insert(0, read_group())
        for each in retry_filters():
            manager.http_filters.insert(-1, each)
        chains = [hbone_chain(manager, ROUTE_NAME)]
        chains += [_sidecar_chain(BRIDGED_CLUSTERS, listener.max_age)] if listener.bridges else []
    return encode_chains(listener, chains)


def encode_chains(listener: GatewayListener, chains: list[pb.FilterChain]) -> Resource:
    reads_hello = listener.bridges or listener.kind is ListenerKind.SIDECARS
    address = pb.SocketAddress(
        address=listener.bind, port_value=listener.port, ipv4_compat=listener.bind == ANY_IPV6
    )
    # Callers may be far away. So this limits only the data that is not sent yet, not the data on its way.
    unsent = SocketOption.TCP_NOTSENT_LOWAT.set_to(limits.GATEWAY_SOCKET_BYTES.value)
    message = pb.Listener(
        name=listener.name,
        address=pb.Address(socket_address=address),
        filter_chains=chains,
        listener_filters=[_TLS_INSPECTOR] if reads_hello else [],
        listener_filters_timeout=seconds(limits.GATEWAY_HANDSHAKE_S) if reads_hello else None,
        per_connection_buffer_limit_bytes=number(limits.GATEWAY_BUFFER_BYTES),
        access_log=[refused_handshakes(TLS_LOG)],
        tcp_keepalive=_KEEPALIVE,
        socket_options=[unsent],
    )
    return resource(listener.name, LISTENER, message, groups=(listener.group,))


def hbone_manager(log: Mapping[str, str]) -> pb.HttpConnectionManager:
    """Return the filter that ends HBONE tunnels, without its routes. *log* has the access log's fields."""
    lua = http_filter("lua.v3.Lua")
    lua.disabled = True  # it runs only for routes that turn it on, and they also bring the script
    return pb.HttpConnectionManager(
        codec_type=pb.HttpConnectionManager.HTTP2,
        stat_prefix="hbone",
        http_filters=[lua, http_filter("router.v3.Router", pb.Router(suppress_envoy_headers=True))],
        http2_protocol_options=pb.Http2ProtocolOptions(
            allow_connect=True,
            max_concurrent_streams=number(limits.GATEWAY_STREAMS),
            initial_stream_window_size=number(limits.GATEWAY_WINDOW_BYTES),
            initial_connection_window_size=CONNECTION_WINDOW,
            max_outbound_control_frames=number(limits.GATEWAY_CONTROL_FRAMES),
            max_consecutive_inbound_frames_with_empty_payload=number(limits.GATEWAY_EMPTY_FRAMES),
            max_inbound_priority_frames_per_stream=number(limits.GATEWAY_PRIORITY_FRAMES),
            stream_reset_burst=UInt64Value(value=limits.GATEWAY_RESET_RATE.value),
            stream_reset_rate=UInt64Value(value=limits.GATEWAY_RESET_RATE.value),
            # Keepalive pings detect callers that vanished behind a firewall. Envoy then ends their tunnels.
            connection_keepalive=pb.KeepaliveSettings(
                interval=Duration(seconds=30), timeout=Duration(seconds=20)
            ),
        ),
        access_log=[access_log(log)],
        generate_request_id=BoolValue(value=False),
        skip_xff_append=True,
        upgrade_configs=[pb.HttpConnectionManager.UpgradeConfig(upgrade_type="CONNECT")],
        stream_idle_timeout=seconds(limits.GATEWAY_IDLE_TUNNEL_S),
        max_request_headers_kb=number(limits.GATEWAY_HEADER_KIB),
        common_http_protocol_options=pb.HttpProtocolOptions(
            idle_timeout=seconds(limits.GATEWAY_IDLE_CONNECTION_S),
            max_connection_duration=seconds(limits.GATEWAY_CONNECTION_AGE_S),
            max_headers_count=number(limits.GATEWAY_HEADERS),
        ),
        request_headers_timeout=seconds(limits.GATEWAY_HEAD_S),
        early_header_mutation_extensions=[set_headers({SERIALS_HEADER: _ALL_SERIALS})],
    )


def hbone_chain(manager: pb.HttpConnectionManager, routes: str) -> pb.FilterChain:
    watch_tunnels(manager, inbound=routes == ROUTE_NAME)
    manager.rds.CopyFrom(pb.Rds(config_source=ADS, route_config_name=routes))
    return pb.FilterChain(
        filters=[manager_filter(manager)],
        transport_socket=envoy_tls.as_server(["h2"]),
        transport_socket_connect_timeout=seconds(limits.GATEWAY_HANDSHAKE_S),
    )


def set_headers(headers: Mapping[str, str]) -> pb.TypedExtensionConfig:
    """Return the extension that overwrites *headers* before a route is chosen."""
    mutations = pb.HeaderMutations()
    for key, value in headers.items():
        mutations.mutations.add(append=overwrite(key, value))
    name = "extensions.http.early_header_mutation.header_mutation.v3.HeaderMutation"
    return pb.TypedExtensionConfig(
        name="envoy.http.early_header_mutation.header_mutation", typed_config=packed(name, mutations)
    )


def _peers_chain() -> pb.FilterChain:
    """Return the chain that forwards TLS unchanged: peerd itself authenticates the peer (decision D14)."""
    proxy = pb.TcpProxy(
        stat_prefix="peers",
        cluster=PEERS_CLUSTER,
        access_log=[access_log(_PEERS_LOG)],
        # Heartbeats come every 15 s (decision D17), so a stream that is silent for 300 s is dead.
        idle_timeout=Duration(seconds=300),
    )
    return pb.FilterChain(filters=[network_filter("tcp_proxy.v3.TcpProxy", proxy)])


def _sidecar_chain(prefix: str, max_age: int) -> pb.FilterChain:
    """Return the chain that forwards Istio's mutual TLS to the Envoy cluster `<prefix><SNI>`.

    Other TLS connections are refused, because a sidecar might pass them on to its application.
    """
    choose = filter_state("envoy.tcp_proxy.cluster", f"{prefix}%REQUESTED_SERVER_NAME%", factory="")
    proxy = pb.TcpProxy(
        stat_prefix="sidecars",
        cluster=prefix,  # the previous filter chooses the real cluster
        access_log=[access_log(_SIDECARS_LOG)],
        max_connect_attempts=UInt32Value(value=4),
        idle_timeout=seconds(limits.GATEWAY_IDLE_TUNNEL_S),
    )
    if max_age:  # as for tunnels: between 80 and 100 per cent of it
        proxy.max_downstream_connection_duration.FromMilliseconds(800 * max_age)
        proxy.max_downstream_connection_duration_jitter_percentage.value = 25
    note, judge = watch_sidecars()
    return pb.FilterChain(
        filter_chain_match=pb.FilterChainMatch(application_protocols=_ISTIO_MTLS),
        filters=[
            network_filter("set_filter_state.v3.Config", pb.SetFilterState(on_new_connection=[choose, note])),
            network_filter("rbac.v3.RBAC", judge),
            network_filter("tcp_proxy.v3.TcpProxy", proxy),
        ],
    )


def refused_handshakes(fields: Mapping[str, str]) -> pb.AccessLog:
    log, only = access_log(fields), pb.ExpressionFilter(expression=_REFUSED)
    chosen = log.filter.extension_filter
    chosen.name = "envoy.access_loggers.extension_filters.cel"
    chosen.typed_config.CopyFrom(packed("extensions.access_loggers.filters.cel.v3.ExpressionFilter", only))
    return log


def access_log(fields: Mapping[str, str]) -> pb.AccessLog:
    """Log to standard output as JSON. JSON escapes a caller's text, so callers cannot forge other fields."""
    log = pb.StdoutAccessLog(log_format=pb.SubstitutionFormatString(omit_empty_values=True))
    log.log_format.json_format.update(fields)
    config = packed("extensions.access_loggers.stream.v3.StdoutAccessLog", log)
    return pb.AccessLog(name="envoy.access_loggers.stdout", typed_config=config)


_TLS_INSPECTOR = pb.Extension(
    name="envoy.filters.listener.tls_inspector",
    typed_config=packed("extensions.filters.listener.tls_inspector.v3.TlsInspector"),
)
