"""How a port's application protocol follows from its name or from its declared protocol."""

import pytest

from peerd.derive.local.protocols import declared, for_ztunnels, of_service_port
from peerd.model.address import AppProtocol
from peerd.model.kube.core import ServicePort
from tests.support.builders.drafts import BY_RULE, EAST, WEST, Draft
from tests.support.rigs.drafted import Drafted

BOUND = BY_RULE | {"istio.io/use-waypoint": "waypoint"}


@pytest.mark.parametrize(
    ("port", "expected"),
    [
        (ServicePort(80, "http"), AppProtocol.HTTP11),
        (ServicePort(80, "HTTP-web"), AppProtocol.HTTP11),
        (ServicePort(80, "http2"), AppProtocol.HTTP2),
        (ServicePort(80, "grpc-web"), AppProtocol.UNKNOWN),
        (ServicePort(80, "grpc-x"), AppProtocol.GRPC),
        (ServicePort(80, "web"), AppProtocol.UNKNOWN),
        (ServicePort(80, "tcp-x", "UDP"), AppProtocol.UNKNOWN),
        (ServicePort(80, "tcp-x", "TCP", "http"), AppProtocol.HTTP11),
        (ServicePort(80, "x", "TCP", "kubernetes.io/ws"), AppProtocol.HTTP11),
        (ServicePort(80, "x", "TCP", "kubernetes.io/wss"), AppProtocol.TLS),
        (ServicePort(3306, "db"), AppProtocol.TCP),
        (ServicePort(3306, "mysql"), AppProtocol.UNKNOWN),
        (ServicePort(3306, "thrift-db"), AppProtocol.TCP),
        (ServicePort(53, "udp-dns"), AppProtocol.UNKNOWN),
        (ServicePort(53, "http"), AppProtocol.HTTP11),
    ],
)
def test_the_protocol_is_read_from_app_protocol_or_port_name(port, expected):
    """appProtocol wins over the port name's prefix. Four well-known ports default to TCP."""
    assert for_ztunnels(of_service_port(port)) is expected


def test_declared_protocols_ignore_case():
    """Protocols that ztunnel has no value for, such as `MONGO`, become UNKNOWN."""
    assert [for_ztunnels(declared(p)) for p in ("HTTPS", "http", "MONGO", "")] == [
        AppProtocol.TLS,
        AppProtocol.HTTP11,
        AppProtocol.UNKNOWN,
        AppProtocol.UNKNOWN,
    ]


def of_global_name(*, east=(), west=(), labels=BOUND, pods=0):
    """Return the protocol of each port of east's entry. West's Service is the older one."""
    draft, clusters = Draft("data", 0), Drafted([WEST])
    draft.waypoint(EAST)
    if east:
        draft.service(EAST, labels=labels, ports=east)
        draft.pods(EAST, pods)
    if west:
        draft.service(WEST, ports=west)
        draft.services[WEST]["app"]["metadata"]["creationTimestamp"] = "2001-01-01T00:00:00Z"
    clusters.show([draft])
    entry = clusters.east.generated["ServiceEntry/data/autogen.data.app"]
    return {port.number: port.protocol for port in entry.ports}


def test_a_global_name_has_the_protocols_of_its_service():
    """Otherwise the waypoint would wait for the client on these ports, also for the ordinary name."""
    ports = [
        {"port": 3306, "name": "mysql"},
        {"port": 6379, "name": "redis-cache"},
        {"port": 27017, "name": "http", "appProtocol": "Mongo"},
        {"port": 53, "name": "dns-tcp"},
        {"port": 53, "name": "dns", "protocol": "UDP"},
        {"port": 80, "name": "grpc-web-api"},
        {"port": 81, "name": "http-x", "appProtocol": "example.com/own"},
    ]
    ours = {3306: "MYSQL", 6379: "REDIS", 27017: "MONGO", 53: "TCP", 80: "GRPC-WEB", 81: ""}
    assert of_global_name(east=ports) == ours
    assert of_global_name(west=ports) == {3306: "TCP", 6379: "TCP", 27017: "TCP", 53: "TCP", 80: "", 81: ""}


@pytest.mark.parametrize("number", [3306, 5432])
def test_a_peer_gives_our_waypoint_no_port_or_protocol(number):
    ours, theirs = {"port": 3306, "name": "mysql"}, {"port": number, "name": "http"}
    assert of_global_name(east=[ours], west=[theirs]) == {3306: "MYSQL"}


@pytest.mark.parametrize(("pods", "expected"), [(1, {3306: "MYSQL"}), (0, {3306: "MYSQL", 9000: "HTTP"})])
def test_a_peer_opens_no_port_of_our_pods(pods, expected):
    ours, theirs = {"port": 3306, "name": "mysql"}, {"port": 9000, "name": "http"}
    assert of_global_name(east=[ours], west=[theirs], labels=BY_RULE, pods=pods) == expected
