"""A record of a peer's addresses, kept in a Gateway whose own addresses are outdated (decision D46).

If peerd has lost its state directory, it reads the peer's addresses from this record. The record consists of
extra entries in `status.addresses`, with types that other programs ignore.
"""

from collections.abc import Iterable

from peerd.model.address import parse_ip, parse_number
from peerd.model.federation import Answers, DataPlaneAddress, GatewayHistory, GatewayRecord, HostPort
from peerd.model.gateway_history import host_port, host_port_text

_CURRENT = "peering.peerd.io/current"
_PREVIOUS = "peering.peerd.io/former"
_MOST = 16  # entries in `status.addresses`
_LONGEST = 253  # characters; with a longer value, an API server would refuse the whole status

Entry = tuple[str, str]
"""Type and value of an address."""


def write_record(record: GatewayRecord, others: int) -> tuple[Entry, ...]:
    """Return the entries of *record* that fit into `status.addresses`. *others* counts ordinary entries."""
    space = max(0, _MOST - others)
    texts = (f"{host_port_text((each.value, each.port))},{each.control_port}" for each in record.current)
    current = [(_CURRENT, text) for text in texts if len(text) <= _LONGEST]
    previous = [(_PREVIOUS, host_port_text(place)) for place in record.previous]
    kept = current[: max(space // 2, space - len(previous))]
    return (*kept, *previous[: space - len(kept)])


def read_record(entries: Iterable[Entry]) -> GatewayRecord:
    """Return the record. Entries that cannot be read are ignored."""
    current: list[DataPlaneAddress] = []
    previous: list[HostPort] = []
    for kind, value in entries:
        text, _, control_text = value.partition(",")
        host, _, port_text = text.rpartition(":")
        port, control_port = parse_number(port_text), parse_number(control_text)
        host = host.removeprefix("[").removesuffix("]")
        if kind not in {_CURRENT, _PREVIOUS} or not host or port is None:
            continue
        if kind == _PREVIOUS:
            previous.append(host_port(host, port))
        elif control_port is not None:
            type_ = "Hostname" if parse_ip(host) is None else "IPAddress"
            current.append(DataPlaneAddress(type_, host, port, control_port))
    return GatewayRecord(tuple(current), tuple(previous))


def recorded_history(record: GatewayRecord, link: tuple[str, ...]) -> GatewayHistory:
    """Rebuild the address history of a link from its *record*. *link* holds the Gateway's addresses."""
    if record == GatewayRecord():
        return GatewayHistory()
    answering = tuple(host_port(each.value, each.port) for each in record.current)
    return GatewayHistory(link, record.previous, Answers(answering))
