"""The addresses that a peer announces for its gateway, and those that it announced before (decision D46)."""

import msgspec

from peerd.limits import TOLD_NODES
from peerd.model.address import ip_text, parse_ip
from peerd.model.federation import GatewayHistory, HostPort, PeerInfo


def host_port(address: str, port: int) -> HostPort:
    """Return an address and a port in normalised form, so that two such pairs can be compared."""
    ip = parse_ip(address)
    return (address.rstrip(".").lower() if ip is None else ip_text(ip), port)


def host_port_text(place: HostPort) -> str:
    host, port = place
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def announced_places(info: PeerInfo) -> frozenset[HostPort]:
    """Return all addresses that a peer announces, for ztunnels and for control planes."""
    return frozenset(
        host_port(each.value, port)
        for each in info.addresses
        for port in (each.port, each.control_port)
        if port
    )


def remember(history: GatewayHistory, before: PeerInfo, now: PeerInfo) -> GatewayHistory:
    present = announced_places(now)
    if now.addresses and not any(each.control_port for each in now.addresses):
        # The peer names no control port now. That does not mean that the port has changed.
        addresses = tuple(msgspec.structs.replace(each, control_port=0) for each in before.addresses)
        before = msgspec.structs.replace(before, addresses=addresses)
    gone = sorted(announced_places(before) - present)
    previous = dict.fromkeys((*(place for place in history.previous if place not in present), *gone))
    return msgspec.structs.replace(history, previous=tuple(previous)[-2 * TOLD_NODES.value :])
