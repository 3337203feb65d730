"""The resources that gateways receive, decoded with Envoy's own message types."""

import re
import socket

import pytest
from envoy.config.cluster.v3 import cluster_pb2
from envoy.config.endpoint.v3 import endpoint_pb2
from envoy.config.listener.v3 import listener_pb2
from envoy.config.route.v3 import route_pb2
from envoy.extensions.filters.network.http_connection_manager.v3 import http_connection_manager_pb2
from envoy.extensions.transport_sockets.tls.v3 import tls_pb2
from envoy.extensions.upstreams.http.v3.http_protocol_options_pb2 import HttpProtocolOptions

from peerd import limits
from peerd.gateway.envoy_clusters import encode_cluster, encode_endpoints
from peerd.gateway.envoy_hop import encode_target
from peerd.gateway.envoy_listeners import PEERS_CLUSTER, encode_listener
from peerd.gateway.envoy_routes import AUTHORITY, encode_route
from peerd.model.address import Locality
from peerd.model.gateway_config import (
    CHOSEN_CLUSTERS,
    PAST_WAYPOINT,
    SIDECAR_CLUSTERS,
    GatewayCluster,
    GatewayEndpoint,
    GatewayEndpoints,
    GatewayListener,
    GatewayPlace,
    ListenerKind,
)
from peerd.model.hop import HopTarget
from peerd.model.subset_addresses import subset_target
from peerd.xds.core.protobuf import decode_frame

NAME = "reviews.shop.mesh.internal:80"


def test_a_cluster_is_named_after_its_authority_and_finds_its_endpoints_by_service():
    resource = encode_cluster(GatewayCluster(NAME, "shop/reviews:80"))
    cluster = cluster_pb2.Cluster.FromString(decode_frame(resource.frame).payload)
    assert (resource.name, cluster.name, cluster.eds_cluster_config.service_name) == (
        NAME,
        NAME,
        "shop/reviews:80",
    )
    assert cluster.type == cluster_pb2.Cluster.EDS
    assert cluster.eds_cluster_config.eds_config.HasField("ads")
    assert cluster.alt_stat_name == "reviews_shop_mesh_internal_80"
    assert cluster.circuit_breakers.thresholds[0].max_connections.value == limits.GATEWAY_TUNNELS.value
    assert cluster.outlier_detection.max_ejection_percent.value == 50
    assert len(resource.frame) < 512


@pytest.mark.skipif(not hasattr(socket, "TCP_USER_TIMEOUT"), reason="needs Linux")
@pytest.mark.parametrize("prefix", ["", CHOSEN_CLUSTERS, PAST_WAYPOINT, SIDECAR_CLUSTERS])
def test_a_busy_tunnel_to_a_silent_pod_ends_but_a_sidecar_may_stop_reading(prefix):
    resource = encode_cluster(GatewayCluster(prefix + NAME, "endpoints"))
    cluster = cluster_pb2.Cluster.FromString(decode_frame(resource.frame).payload)
    with socket.socket() as connection:
        for option in cluster.upstream_bind_config.socket_options:
            connection.setsockopt(option.level, option.name, option.int_value)
        milliseconds = connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT)
    assert milliseconds == (0 if prefix == SIDECAR_CLUSTERS else 30_000)


@pytest.mark.parametrize(
    ("key", "least", "most"), [("subsets/west", 2, 4), (subset_target("a/west"), 10, 12)]
)
def test_the_hop_leaves_a_silent_peer_sooner_than_subsets_do(key, least, most):
    resource = encode_target(key, HopTarget((("192.0.2.1", 15008),), ("spiffe://a/ns/b/sa/c",)))
    cluster = cluster_pb2.Cluster.FromString(decode_frame(resource.frame).payload)
    (packed,) = cluster.typed_extension_protocol_options.values()
    http = HttpProtocolOptions.FromString(packed.value).explicit_http_config
    pings = http.http2_protocol_options.connection_keepalive
    assert least <= pings.timeout.seconds < most - pings.interval.seconds


def test_endpoints_have_a_locality_and_a_weight():
    places = (
        GatewayPlace(
            Locality("us", "us-1"),
            (
                GatewayEndpoint(b"\x0a\0\0\1", 15008, 1),
                GatewayEndpoint(b"\xfd" + b"\0" * 14 + b"\1", 15008, 3),
            ),
        ),
    )
    payload = decode_frame(encode_endpoints(GatewayEndpoints("shop/reviews:80", places)).frame).payload
    assignment = endpoint_pb2.ClusterLoadAssignment.FromString(payload)
    (place,) = assignment.endpoints
    assert (place.locality.region, place.locality.zone) == ("us", "us-1")
    sockets = [each.endpoint.address.socket_address for each in place.lb_endpoints]
    assert [(each.address, each.port_value) for each in sockets] == [("10.0.0.1", 15008), ("fd00::1", 15008)]
    assert [each.HasField("load_balancing_weight") for each in place.lb_endpoints] == [False, True]


def test_a_service_without_endpoints_is_sent_too():
    """Envoy waits for the endpoints of each cluster."""
    resource = encode_endpoints(GatewayEndpoints("shop/reviews:80"))
    assignment = endpoint_pb2.ClusterLoadAssignment.FromString(decode_frame(resource.frame).payload)
    assert (assignment.cluster_name, len(assignment.endpoints)) == ("shop/reviews:80", 0)


def listener(kind):
    resource = encode_listener(GatewayListener("istio-system/ew", kind, "0.0.0.0", 15008))
    assert resource.groups == ("gateway/istio-system/ew/0.0.0.0",)
    return listener_pb2.Listener.FromString(decode_frame(resource.frame).payload)


@pytest.mark.parametrize(("bind", "both"), [("::", True), ("0.0.0.0", False), ("fd00::1", False)])
def test_the_ipv6_wildcard_address_also_accepts_ipv4(bind, both):
    resource = encode_listener(GatewayListener("istio-system/ew", ListenerKind.HBONE, bind, 15008))
    listener = listener_pb2.Listener.FromString(decode_frame(resource.frame).payload)
    assert listener.address.socket_address.address == bind
    assert listener.address.socket_address.ipv4_compat == both


def test_the_hbone_port_wants_tls_1_3_and_a_certificate_of_files():
    """The xDS messages contain only the paths of files, and no secrets (D37)."""
    (chain,) = listener(ListenerKind.HBONE).filter_chains
    tls = tls_pb2.DownstreamTlsContext()
    assert chain.transport_socket.typed_config.Unpack(tls)
    assert tls.require_client_certificate.value
    common = tls.common_tls_context
    assert common.tls_params.tls_minimum_protocol_version == 4
    assert list(common.alpn_protocols) == ["h2"]
    sources = [*common.tls_certificate_sds_secret_configs, common.validation_context_sds_secret_config]
    assert [each.sds_config.path_config_source.path for each in sources] == [
        "./sds/identity.yaml",
        "./sds/trust.yaml",
    ]
    assert not common.tls_certificates


def test_the_hbone_port_takes_connect_and_routes_by_the_one_route():
    """Unless a route says otherwise, the router is the only HTTP filter that sees the traffic (D38)."""
    (chain,) = listener(ListenerKind.HBONE).filter_chains
    manager = http_connection_manager_pb2.HttpConnectionManager()
    assert chain.filters[0].typed_config.Unpack(manager)
    assert [each.name for each in manager.http_filters if not each.disabled] == [
        "open-tunnels",
        "envoy.filters.http.header_to_metadata",
        "envoy.filters.http.router",
    ]
    assert [each.upgrade_type for each in manager.upgrade_configs] == ["CONNECT"]
    assert manager.rds.route_config_name == encode_route().name


def test_the_peers_port_has_no_tls_of_its_own():
    (chain,) = listener(ListenerKind.PEERS).filter_chains
    assert not chain.HasField("transport_socket")
    assert PEERS_CLUSTER.encode() in chain.filters[0].typed_config.value


def test_the_route_names_no_service():
    routes = route_pb2.RouteConfiguration.FromString(decode_frame(encode_route().frame).payload)
    (host,) = routes.virtual_hosts
    assert list(host.domains) == ["*"]
    assert [each.name for each in host.routes] == [
        "past-waypoint",  # once the copy is chosen
        "past-waypoint",
        "waypoint-refused",
        "egress-denied",
        "exported",  # for Envoys, once the copy is chosen
        "exported",  # for Envoys
        "exported",
        "malformed-authority",
        "not-connect",
    ]
    assert host.routes[6].route.cluster_header == ":authority"


@pytest.mark.parametrize("name", [NAME, "a.b:1", "x-1.y.z.example:65535", "a.b.svc.cluster.local:80"])
def test_a_host_of_several_labels_with_its_port_is_an_authority(name):
    assert re.fullmatch(AUTHORITY, name)


@pytest.mark.parametrize(
    "name",
    [
        "peerd-xds",
        PEERS_CLUSTER,
        "admin",
        "admin:80",
        "10.0.0.1:15008",
        "[::1]:80",
        "Reviews.shop.mesh.internal:80",
        "reviews.shop.mesh.internal",
        "reviews.shop.mesh.internal.:80",
        "reviews.shop.mesh.internal:",
        "reviews.shop.mesh.internal:080",
        ".shop.mesh.internal:80",
        "reviews.shop.mesh.internal:80 ",
        "",
    ],
)
def test_other_names_are_no_authority(name):
    assert not re.fullmatch(AUTHORITY, name)
