"""The ways over a bridge, as Envoy's internal listeners (docs/optional/sidecars.md).

Each way ends the caller's TLS, and calls the Service with the gateway's certificate. The handshake fails
unless the caller is on the Service's list.
"""

import re
from collections.abc import Sequence

from google.protobuf.wrappers_pb2 import UInt32Value

from peerd import limits
from peerd.api.envoy import gateway_pb2 as pb
from peerd.gateway import envoy_tls
from peerd.gateway.envoy_listeners import (
    STREAM_LOG,
    TLS_LOG,
    TUNNEL_LOG,
    access_log,
    hbone_manager,
    refused_handshakes,
)
from peerd.gateway.envoy_packing import (
    allow_only,
    filter_state,
    manager_filter,
    network_filter,
    number,
    resource,
    seconds,
)
from peerd.gateway.envoy_routes import SERIALS, bridge_routes
from peerd.model.bridge import ANY, Callers, Way
from peerd.model.gateway_config import BRIDGE_GROUP, GatewayBridge
from peerd.model.resource import LISTENER, Resource

_SERIALS_KEY = "peerd.serials"


def encode_bridge(bridge: GatewayBridge, revoked: Sequence[str] = ()) -> Resource:
    """*revoked* has the serial numbers of certificates. The callee cannot check them any more."""
    fields = {"direction": "bridge", "dst.service": bridge.authority}
    if bridge.way is Way.TO_SIDECARS:
        manager = hbone_manager(TUNNEL_LOG | fields)
        manager.stat_prefix = "bridge"
        manager.route_config.CopyFrom(bridge_routes(bridge.name, revoked))
        filters, protocols = [manager_filter(manager)], ["h2"]
    else:
        # No protocol is chosen, so that a sidecar does not begin with the metadata of Istio's Envoy.
        filters, protocols = [*_refuse(revoked), _tunnel(bridge, fields)], []
    callers = [_matcher(bridge.trust_domain, each) for each in bridge.callers]
    chain = pb.FilterChain(
        filters=filters,
        transport_socket=envoy_tls.as_server(protocols, only=callers),
        transport_socket_connect_timeout=seconds(limits.GATEWAY_HANDSHAKE_S),
    )
    message = pb.Listener(
        name=bridge.name,
        stat_prefix="bridge",
        internal_listener=pb.Listener.InternalListenerConfig(),
        filter_chains=[chain],
        per_connection_buffer_limit_bytes=number(limits.GATEWAY_BUFFER_BYTES),
        access_log=[refused_handshakes(TLS_LOG | fields)],
    )
    return resource(bridge.name, LISTENER, message, groups=(BRIDGE_GROUP,))


def _matcher(trust_domain: str, callers: Callers) -> pb.StringMatcher:
    if callers.namespace == ANY:
        # Any URI may match, so the pattern leaves out placeholders: only they end with an underscore.
        return pb.StringMatcher(
            safe_regex=pb.RegexMatcher(regex=f"spiffe://{re.escape(trust_domain)}/.*[^_]")
        )
    prefix = f"spiffe://{trust_domain}/ns/{callers.namespace}/sa/"
    if callers.account == ANY:
        return pb.StringMatcher(prefix=prefix)
    return pb.StringMatcher(exact=prefix + callers.account)


def _tunnel(bridge: GatewayBridge, fields: dict[str, str]) -> pb.Filter:
    log = STREAM_LOG | fields | {"src.identity": TUNNEL_LOG["src.identity"], "route": "sidecar"}
    proxy = pb.TcpProxy(
        stat_prefix="bridge",
        cluster=bridge.name,
        tunneling_config=pb.TcpProxy.TunnelingConfig(hostname=bridge.authority),
        access_log=[access_log(log)],
        max_connect_attempts=UInt32Value(value=4),
        idle_timeout=seconds(limits.GATEWAY_IDLE_TUNNEL_S),
        # Envoy 1.36 lacks these two fields. It connects at once, but passes no data before the handshake.
        upstream_connect_mode=pb.TcpProxy.ON_DOWNSTREAM_TLS_HANDSHAKE,
        max_early_data_bytes=number(limits.GATEWAY_BUFFER_BYTES),
    )
    return network_filter("tcp_proxy.v3.TcpProxy", proxy)


def _refuse(revoked: Sequence[str]) -> list[pb.Filter]:
    """Envoy 1.36 cannot note the serial numbers of a TCP connection. It then refuses every caller."""
    if not revoked:
        return []
    note = filter_state(_SERIALS_KEY, SERIALS)
    conditions = [_has(","), *(pb.Principal(not_id=_has(f",{serial},")) for serial in revoked)]
    rules = allow_only("not-revoked", pb.Principal(and_ids=pb.Principal.Set(ids=conditions)))
    return [
        network_filter("set_filter_state.v3.Config", pb.SetFilterState(on_downstream_tls_handshake=[note])),
        network_filter("rbac.v3.RBAC", pb.Rbac(stat_prefix="bridge", rules=rules)),
    ]


def _has(text: str) -> pb.Principal:
    match = pb.StringMatcher(contains=text)
    return pb.Principal(filter_state=pb.FilterStateMatcher(key=_SERIALS_KEY, string_match=match))
