"""The protocol of a port, as Istio reads it (wire-contract §4.4).

A protocol is named as in a ServiceEntry. If it is empty, Envoys wait for the client's first bytes to detect
it, so a server that speaks first is never heard.
"""

from peerd.model.address import AppProtocol
from peerd.model.kube.core import ServicePort

# ztunnels and peers know only these.
_NUMBERED = {
    "HTTP": AppProtocol.HTTP11,
    "HTTP2": AppProtocol.HTTP2,
    "GRPC": AppProtocol.GRPC,
    "TLS": AppProtocol.TLS,
    "TCP": AppProtocol.TCP,
}
_NAMES = {number: name for name, number in _NUMBERED.items()}
_FOR_ZTUNNELS = _NUMBERED | {"HTTPS": AppProtocol.TLS}
_FOR_PEERS = _FOR_ZTUNNELS | dict.fromkeys(("MONGO", "MYSQL", "REDIS"), AppProtocol.TCP)
_KNOWN = {*_FOR_PEERS, "GRPC-WEB", "HTTP_PROXY", "UDP"}
_KUBERNETES = {"kubernetes.io/h2c": "HTTP2", "kubernetes.io/ws": "HTTP", "kubernetes.io/wss": "HTTPS"}
# The ports of SMTP, DNS, MySQL and MongoDB count as TCP unless the Service declares a known protocol.
_WELL_KNOWN_TCP = {25, 53, 3306, 27017}


def declared(text: str) -> str:
    return text.upper() if text.upper() in _KNOWN else ""


def of_service_port(port: ServicePort) -> str:
    if port.protocol == "UDP":
        return "UDP"
    name = _KUBERNETES.get(port.app_protocol, port.app_protocol or port.name).upper()
    if name.startswith("GRPC-WEB"):
        return "GRPC-WEB"
    return declared(name.partition("-")[0]) or ("TCP" if port.port in _WELL_KNOWN_TCP else "")


def for_ztunnels(protocol: str) -> AppProtocol:
    return _FOR_ZTUNNELS.get(protocol, AppProtocol.UNKNOWN)


def for_peers(protocol: str) -> AppProtocol:
    """Return the protocol that peers are told.

    A database counts as TCP, so that the peer's Envoys let its server speak first.
    """
    return _FOR_PEERS.get(protocol, AppProtocol.UNKNOWN)


def of_peer(protocol: AppProtocol) -> str:
    return _NAMES.get(protocol, "")
