"""What Envoy does when its memory runs out, or when it is about to stop (docs/reference/gateway.md)."""

from typing import Any

from peerd.gateway.envoy_packing import TYPES
from peerd.limits import GATEWAY_CONNECTIONS, GATEWAY_FULL_PERCENT, GATEWAY_STALLED_PERCENT

STOPPING_FILE = "stopping"
"""The companion writes 0 into this file, and 1 when the replica begins to stop."""

_HEAP = "envoy.resource_monitors.fixed_heap"
_STOPPING = "envoy.resource_monitors.injected_resource"
_CONNECTIONS = "envoy.resource_monitors.global_downstream_max_connections"
# Connections that are open can still fill their buffers. Above this, Envoy closes those that bring more data.
_LAST_RESORT_PERCENT = 80


def overload_manager(memory_bytes: int) -> dict[str, Any]:
    """Return this part of the bootstrap, for an Envoy that is killed if it uses more than *memory_bytes*."""
    stalled, full = GATEWAY_STALLED_PERCENT.value, GATEWAY_FULL_PERCENT.value
    return {
        "refresh_interval": "0.05s",  # a busy Envoy reads 50 MiB in this time
        "resource_monitors": [
            _monitor(_HEAP, "fixed_heap.v3.FixedHeapConfig", max_heap_size_bytes=memory_bytes),
            _monitor(_STOPPING, "injected_resource.v3.InjectedResourceConfig", filename=f"./{STOPPING_FILE}"),
            _monitor(
                _CONNECTIONS,
                "downstream_connections.v3.DownstreamConnectionsConfig",
                max_active_downstream_connections=GATEWAY_CONNECTIONS.value,
            ),
        ],
        # Envoy sorts tunnels into eight classes by their buffered bytes. These begin at 8 KiB, so the first
        # tunnels to be reset have 1 MiB or more.
        "buffer_factory_config": {"minimum_account_to_track_power_of_two": 13},
        "actions": [
            _above(stalled, "overload_actions.shrink_heap"),
            {
                "name": "envoy.overload_actions.reset_high_memory_stream",
                # Envoy acts only when the scaled value changes, so that value must never reach its end.
                "triggers": [
                    {"name": _HEAP, "scaled": {"scaling_threshold": stalled / 100, "saturation_threshold": 1}}
                ],
            },
            _above(full, "overload_actions.reject_incoming_connections"),
            # Callers that are connected may open tunnels a little longer.
            _above(full + 5, "overload_actions.stop_accepting_requests"),
            _go_away(),
        ],
        "loadshed_points": [
            _above(_LAST_RESORT_PERCENT, "load_shed_points.http2_server_go_away_and_close_on_dispatch"),
            _above(_LAST_RESORT_PERCENT, "load_shed_points.tcp_proxy_on_data"),
        ],
    }


def _go_away() -> dict[str, Any]:
    """Envoy's own drain sends GOAWAY only with the next answer. A connection that is too old gets it at once.

    So a stopping replica lowers the greatest age of connections, to a time that is enough for a handshake.
    """
    return {
        "name": "envoy.overload_actions.reduce_timeouts",
        "triggers": [{"name": _STOPPING, "threshold": {"value": 1}}],
        "typed_config": {
            "@type": f"{TYPES}config.overload.v3.ScaleTimersOverloadActionConfig",
            "timer_scale_factors": [{"timer": "HTTP_DOWNSTREAM_CONNECTION_MAX", "min_timeout": "3s"}],
        },
    }


def _monitor(name: str, message: str, **fields: int | str) -> dict[str, Any]:
    config = {"@type": f"{TYPES}extensions.resource_monitors.{message}", **fields}
    return {"name": name, "typed_config": config}


def _above(percent: int, action: str) -> dict[str, Any]:
    return {"name": f"envoy.{action}", "triggers": [{"name": _HEAP, "threshold": {"value": percent / 100}}]}
