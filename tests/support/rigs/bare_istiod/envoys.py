"""Reads from Envoy's messages where it sends the calls to one host."""

from collections import Counter
from dataclasses import dataclass, field
from math import gcd
from typing import Any

from envoy.extensions.transport_sockets.internal_upstream.v3.internal_upstream_pb2 import (
    InternalUpstreamTransport,
)
from envoy.extensions.transport_sockets.tls.v3.tls_pb2 import UpstreamTlsContext

_TUNNELS = {"connect_originate": "hbone", "inner_connect_originate": "double-hbone"}


@dataclass(frozen=True, order=True)
class Endpoint:
    address: str  # host:port; for another network, its gateway
    weight: int
    way: str  # plain, mtls, hbone or double-hbone
    identities: tuple[str, ...]  # that Envoy accepts from the workload; a prefix ends with *
    cluster: str
    locality: str
    priority: int
    healthy: bool


@dataclass(frozen=True)
class Upstream:
    """One of Envoy's clusters. *config* is its message, or None if Envoy does not know the host."""

    endpoints: tuple[Endpoint, ...] = ()
    config: Any = field(default=None, repr=False)

    @property
    def weights(self) -> dict[str, int]:
        """The weight of each healthy address, whatever its priority, in lowest terms: istiod scales them."""
        weights = Counter()
        for endpoint in self.endpoints:
            weights[endpoint.address] += endpoint.weight * endpoint.healthy
        unit = gcd(*weights.values())
        return {address: weight // unit for address, weight in weights.items() if weight}

    @property
    def identities(self) -> set[str]:
        return {identity for endpoint in self.endpoints for identity in endpoint.identities}


def upstream(config: Any, assignment: Any, clusters: dict[str, Any]) -> Upstream:
    """*clusters* are all that this Envoy has, by name. Those of its tunnels check the identities."""
    endpoints = {}
    for group in assignment.endpoints:
        place = f"{group.locality.region}/{group.locality.zone}/{group.locality.sub_zone}".rstrip("/")
        for member in group.lb_endpoints:
            address, metadata = member.endpoint.address, member.metadata.filter_metadata
            if tunnel := address.envoy_internal_address.server_listener_name:
                target, way = address.envoy_internal_address.endpoint_id, _TUNNELS[tunnel]
                accepted = _identities(clusters[tunnel].transport_socket)
            else:
                target = f"{address.socket_address.address}:{address.socket_address.port_value}"
                socket = _socket(config, dict(metadata["envoy.transport_socket_match"].items()))
                way = "mtls" if socket.typed_config.Is(UpstreamTlsContext.DESCRIPTOR) else "plain"
                accepted = _identities(socket)
            cluster = dict(metadata["istio"].items()).get("workload", "").rpartition(";")[2]
            weight, healthy = member.load_balancing_weight.value, member.health_status <= 1
            # Envoy keeps the first of equal addresses. Within a locality, sorting would hide which that is.
            endpoint = Endpoint(target, weight, way, accepted, cluster, place, group.priority, healthy)
            endpoints.setdefault((target, way, place), endpoint)
    return Upstream(tuple(sorted(endpoints.values())), config)


def _socket(config: Any, labels: dict[str, str]) -> Any:
    for choice in config.transport_socket_matches:
        if set(choice.match.items()) <= labels.items():
            return choice.transport_socket
    return config.transport_socket


def _identities(socket: Any) -> tuple[str, ...]:
    if socket.typed_config.Unpack(wrapper := InternalUpstreamTransport()):
        return _identities(wrapper.transport_socket)
    socket.typed_config.Unpack(tls := UpstreamTlsContext())
    rules = tls.common_tls_context.combined_validation_context.default_validation_context
    names = [
        *rules.match_subject_alt_names,
        *(typed.matcher for typed in rules.match_typed_subject_alt_names),
    ]
    return tuple(sorted(name.exact or f"{name.prefix}*" for name in names))
