"""Envoy's bootstrap: its identity, peerd's address, and ports that need no xDS (docs/reference/gateway.md).

The configuration of services comes over xDS. Until listeners and clusters have arrived, Envoy accepts no
traffic and is not ready.
"""

import json
from typing import Any

from google.protobuf.json_format import MessageToDict

from peerd.api.envoy import gateway_pb2 as pb
from peerd.gateway.companion_settings import GatewaySettings
from peerd.gateway.envoy_listeners import PEERS_CLUSTER
from peerd.gateway.envoy_overload import overload_manager
from peerd.gateway.envoy_packing import TYPES
from peerd.gateway.envoy_routes import XDS_CLUSTER
from peerd.gateway.envoy_tls import ROOTS_FILE, client_context
from peerd.gateway.open_tunnels import RULES
from peerd.limits import GATEWAY_BUFFER_BYTES, GATEWAY_CONNECTIONS, GATEWAY_RESETS
from peerd.model.gateway_config import (
    ANY_IPV6,
    BIND_ADDRESS,
    GATEWAY_NAME,
    HEALTH_PORT,
    PLACE,
    PROBE_STATISTICS,
    READY_PATH,
    STATS_PATH,
    STATS_PORT,
)
from peerd.transport.address import split_address

ADMIN_SOCKET = "admin.sock"

# Envoy visits each of its statistics for a reading, also those that were never used. So a name has only
# these, which Envoy creates at its first call.
_OF_A_NAME = (
    "cx_(active|total|connect_fail|connect_timeout|none_healthy|[rt]x_bytes_total)",
    "rq_(total|[25]xx|retry|pending_active|(pending|active)_overflow)",
)
_STATISTICS = (
    r"([^c]|c[^l]|cluster[^.]).*",  # all that are not about one cluster
    r"cluster\.[^._]+\..*",  # the clusters that are no names; `statistics_name` gives a name underscores
    rf"cluster\.[^.]+\.(upstream_({'|'.join(_OF_A_NAME)})|{PROBE_STATISTICS}\.upstream_rq_5xx)",
)
_HTTP_MANAGER = f"{TYPES}extensions.filters.network.http_connection_manager.v3.HttpConnectionManager"
_INTERNAL_LISTENERS = {  # bridges are such listeners
    "name": "envoy.bootstrap.internal_listener",
    "typed_config": {"@type": f"{TYPES}extensions.bootstrap.internal_listener.v3.InternalListener"},
}
_ADS = {"ads": {}, "resource_api_version": "V3", "initial_fetch_timeout": "0s"}
# Envoy's default back-off grows to 30 s. So it would reconnect late after an outage, and miss new Pods.
_REDIAL = {"retry_back_off": {"base_interval": "0.5s", "max_interval": "2s"}}


def bootstrap(settings: GatewaySettings) -> str:
    """Return the bootstrap as JSON. File paths in it are relative to Envoy's working directory."""
    locality = settings.locality
    kept = [{"safe_regex": {"regex": each}} for each in _STATISTICS]
    tree = {
        "admin": {"address": {"pipe": {"path": f"./{ADMIN_SOCKET}", "mode": 0o600}}},
        "node": {
            "id": f"router~{settings.ip.partition(',')[0]}~{settings.pod}.{settings.namespace}"
            f"~{settings.namespace}.svc.cluster.local",
            "cluster": f"{settings.name}.{settings.namespace}",
            "locality": {"region": locality.region, "zone": locality.zone, "sub_zone": locality.subzone},
            "metadata": {
                "NAME": settings.pod,
                "NAMESPACE": settings.namespace,
                "SERVICE_ACCOUNT": settings.identity.service_account,
                "INSTANCE_IPS": settings.ip,
                "CLUSTER_ID": settings.cluster_id,
                GATEWAY_NAME: settings.name,
                BIND_ADDRESS: settings.own_bind,
                PLACE: "/".join((locality.region, locality.zone, locality.subzone)).rstrip("/"),
            },
        },
        "dynamic_resources": {
            "ads_config": {
                "api_type": "DELTA_GRPC",
                "transport_api_version": "V3",
                "set_node_on_first_message_only": True,
                "grpc_services": [{"envoy_grpc": {"cluster_name": XDS_CLUSTER, "retry_policy": _REDIAL}}],
            },
            "cds_config": _ADS,
            "lds_config": _ADS,
        },
        "static_resources": {
            "clusters": [
                _xds_cluster(settings),
                _peers_cluster(settings),
                _cluster("admin", "STATIC", "1s", {"pipe": {"path": f"./{ADMIN_SOCKET}"}}),
            ],
            "listeners": [_health_listener(settings), _stats_listener(settings), _rules_listener()],
        },
        "bootstrap_extensions": [_INTERNAL_LISTENERS],
        "layered_runtime": {"layers": [{"name": "limits", "static_layer": _limits()}]},
        "overload_manager": overload_manager(settings.memory_bytes),
        # There may be thousands of clusters, but few are used. So a worker creates a cluster, and Envoy its
        # statistics, at the first call. Envoy collects the statistics only on request.
        "cluster_manager": {"enable_deferred_cluster_creation": True},
        "deferred_stat_options": {"enable_deferred_creation_stats": True},
        "stats_flush_on_admin": True,
        "stats_config": {"stats_matcher": {"inclusion_list": {"patterns": kept}}},
    }
    return json.dumps(tree, indent=1) + "\n"


def _xds_cluster(settings: GatewaySettings) -> dict[str, Any]:
    context = client_context("h2", [pb.StringMatcher(exact=str(settings.control_plane))], ROOTS_FILE)
    tls = {
        "@type": f"{TYPES}extensions.transport_sockets.tls.v3.UpstreamTlsContext",
        **MessageToDict(context, preserving_proto_field_name=True),
    }
    keepalive = {"interval": "30s", "timeout": "10s"}
    return {
        **_cluster(XDS_CLUSTER, "STRICT_DNS", "5s", _address(settings.xds)),
        "transport_socket": {"name": "envoy.transport_sockets.tls", "typed_config": tls},
        "typed_extension_protocol_options": {
            "envoy.extensions.upstreams.http.v3.HttpProtocolOptions": {
                "@type": f"{TYPES}extensions.upstreams.http.v3.HttpProtocolOptions",
                "explicit_http_config": {"http2_protocol_options": {"connection_keepalive": keepalive}},
            }
        },
    }


def _peers_cluster(settings: GatewaySettings) -> dict[str, Any]:
    """Lift Envoy's default of 1,024 connections, because peerd limits its peers itself."""
    most = GATEWAY_CONNECTIONS.value
    return {
        **_cluster(PEERS_CLUSTER, "STRICT_DNS", "5s", _address(settings.peers)),
        "circuit_breakers": {"thresholds": [{"max_connections": most, "max_pending_requests": most}]},
        "per_connection_buffer_limit_bytes": GATEWAY_BUFFER_BYTES.value,
    }


def _cluster(name: str, kind: str, timeout: str, address: dict[str, Any]) -> dict[str, Any]:
    return {
        "name": name,
        "type": kind,
        "connect_timeout": timeout,
        "load_assignment": {
            "cluster_name": name,
            "endpoints": [{"lb_endpoints": [{"endpoint": {"address": address}}]}],
        },
    }


def _limits() -> dict[str, int]:
    return {
        "overload.premature_reset_total_stream_count": GATEWAY_RESETS.value,
        "overload.premature_reset_min_stream_lifetime_seconds": 1,
        # A pattern may hold a trust domain of 255 characters. Envoy's default allows about 70.
        "re2.max_program_size.error_level": 1_000,
    }


def _health_listener(settings: GatewaySettings) -> dict[str, Any]:
    """Return the listener for the readiness probe.

    The listener answers "ready" from the time Envoy is fully configured until the drain begins.
    """
    check = {
        "name": "envoy.filters.http.health_check",
        "typed_config": {
            "@type": f"{TYPES}extensions.filters.http.health_check.v3.HealthCheck",
            "pass_through_mode": False,
            "headers": [{"name": ":path", "string_match": {"exact": READY_PATH}}],
        },
    }
    return _http_listener("health", settings.listening(settings.health, HEALTH_PORT), [], check)


def _stats_listener(settings: GatewaySettings) -> dict[str, Any]:
    route = {
        "match": {"path": STATS_PATH, "headers": [{"name": ":method", "string_match": {"exact": "GET"}}]},
        "route": {"cluster": "admin"},
    }
    return _http_listener("stats", settings.listening(settings.stats, STATS_PORT), [route])


def _rules_listener() -> dict[str, Any]:
    """Nothing connects to it. It only asks for the rules for open tunnels."""
    routes = {"route_config_name": RULES, "config_source": {**_ADS, "initial_fetch_timeout": "1s"}}
    manager = {"@type": _HTTP_MANAGER, "stat_prefix": RULES, "rds": routes}
    return {"name": RULES, "internal_listener": {}, "filter_chains": _chains(manager)}


def _chains(manager: dict[str, Any]) -> list[dict[str, Any]]:
    return [{"filters": [{"name": "envoy.filters.network.http_connection_manager", "typed_config": manager}]}]


def _http_listener(
    name: str, address: str, routes: list[dict[str, Any]], *filters: dict[str, Any]
) -> dict[str, Any]:
    router = {
        "name": "envoy.filters.http.router",
        "typed_config": {"@type": f"{TYPES}extensions.filters.http.router.v3.Router"},
    }
    nothing = {"match": {"prefix": "/"}, "direct_response": {"status": 404}}
    manager = {
        "@type": _HTTP_MANAGER,
        "codec_type": "HTTP1",
        "stat_prefix": name,
        "request_headers_timeout": "5s",
        "stream_idle_timeout": "30s",
        "common_http_protocol_options": {"idle_timeout": "30s"},
        "http_filters": [*filters, router],
        "route_config": {"virtual_hosts": [{"name": name, "domains": ["*"], "routes": [*routes, nothing]}]},
    }
    return {
        "name": name,
        "per_connection_buffer_limit_bytes": GATEWAY_BUFFER_BYTES.value,
        "address": _address(address),
        "filter_chains": _chains(manager),
        # Operators must be able to reach this listener even when the gateway is at its limits.
        "ignore_global_conn_limit": True,
        "bypass_overload_manager": True,
    }


def _address(text: str) -> dict[str, Any]:
    host, port = split_address(text)
    address: dict[str, Any] = {"address": host, "port_value": port}
    return {"socket_address": address | ({"ipv4_compat": True} if host == ANY_IPV6 else {})}
