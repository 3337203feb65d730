"""The addresses of a peer's gateway: written in the link, announced by the peer or recorded in the status."""

from collections.abc import Callable, Sequence
from heapq import nsmallest
from typing import TypeVar

import msgspec
import xxhash

from peerd.derive.imports.outdated_links import LinkAddresses, OutdatedLink, find_outdated
from peerd.limits import TOLD_GATEWAYS
from peerd.model import keys
from peerd.model.address import is_loopback, parse_ip
from peerd.model.federation import DataPlaneAddress, GatewayHistory, GatewayRecord, HostPort, PeerInfo
from peerd.model.gateway_history import announced_places, host_port
from peerd.model.gateway_record import read_record, recorded_history
from peerd.model.generated import GENERATED_VALUE, LINK_PREFIX
from peerd.model.keys import GENERATED_LABEL, PREFERRED_SERVICE_TYPE
from peerd.model.kube.gateway import Gateway
from peerd.model.record import Record

XDS_LISTENER = "xds-tls"
XDS_PORT = 15012
SIDECAR_PORT = "15443"

_ORDINARY = frozenset({"IPAddress", "Hostname"})
_Address = TypeVar("_Address")


def is_automatic(gateway: Gateway) -> bool:
    """Return whether peerd made the link itself.

    The name alone does not show this, because `peerd multicluster link` gives the same name to a user's link.
    """
    meta = gateway.metadata
    generated = meta.labels.get(GENERATED_LABEL) == GENERATED_VALUE
    return generated and meta.name.startswith(LINK_PREFIX)


def hbone_port(gateway: Gateway) -> int:
    return next((listener.port for listener in gateway.spec.listeners if listener.protocol == "HBONE"), 0)


def sidecar_port(gateway: Gateway) -> int:
    """Return the Gateway's port that forwards TLS to sidecars, or 0. Istio finds the port in the same way."""
    port = gateway.metadata.labels.get(keys.GATEWAY_PORT, SIDECAR_PORT)
    return next(
        (
            listener.port
            for listener in gateway.spec.listeners
            if (listener.protocol, str(listener.port)) == ("TLS", port)
        ),
        0,
    )


def status_addresses(gateway: Gateway, port: int) -> tuple[DataPlaneAddress, ...]:
    return tuple(
        DataPlaneAddress(address.type, address.value, port)
        for address in gateway.status.addresses
        if address.type in _ORDINARY and address.value
    )


def select_addresses(addresses: Sequence[_Address], limit: int, home: str = "") -> tuple[_Address, ...]:
    """Return at most *limit* of *addresses*, in their order.

    The limit is needed because a cluster may have thousands of nodes, and each service gets an endpoint for
    each address. The rank of an address depends only on that address and on *home*, so adding or removing a
    node does not change the order of the other nodes. Each cluster passes its own id as *home*, so that
    different clusters choose different nodes.
    """
    if len(addresses) <= limit:
        return tuple(addresses)
    selected = set(
        nsmallest(limit, addresses, key=lambda each: xxhash.xxh64_intdigest(f"{home} {each}".encode()))
    )
    return tuple(address for address in addresses if address in selected)


def xds_port(gateway: Gateway) -> int:
    return next((each.port for each in gateway.spec.listeners if each.name == XDS_LISTENER), XDS_PORT)


class Entrances(Record, frozen=True):
    """The addresses of a peer's gateway.

    The flag in `used` and `spare` is true if the address comes from the peer, not from the link.
    """

    used: tuple[tuple[DataPlaneAddress, bool], ...] = ()
    spare: tuple[tuple[DataPlaneAddress, bool], ...] = ()  # probed as possible replacements
    announced: tuple[DataPlaneAddress, ...] = ()  # sent by the peer; may replace the link's addresses
    refused: tuple[str, ...] = ()  # announced, but not used because they cannot belong to the peer
    outdated: OutdatedLink | None = None
    record: GatewayRecord = GatewayRecord()  # for the Gateway's status


def find_entrances(
    gateway: Gateway,
    info: PeerInfo | None,
    usable: Callable[[str], bool],
    history: GatewayHistory,
    *,
    home: str = "",
    beside_istiod: bool = False,
    has_mirrors: bool = False,
    cut_off: bool = False,
) -> Entrances:
    """Return the addresses of the peer's gateway for an istio-remote Gateway.

    *info* is the peer's description. An address in *info* is used only if *usable* returns true for its host.
    *home* is our cluster id. If this replica is *cut_off* from the peer, another one may have recorded newer
    addresses in the Gateway's status. Beside an istiod, only mirrors can follow a peer's nodes.

    An automatic link only repeats what clusters have announced. So its addresses count only while the peer
    itself announces them, and they never have the rank of addresses that an operator wrote.
    """
    automatic = is_automatic(gateway)
    port = hbone_port(gateway)
    own = status_addresses(gateway, port) if port else ()
    dialled = tuple(address.value for address in gateway.spec.addresses if address.value)
    cluster = gateway.metadata.labels.get(keys.CLUSTER)
    recorded = recorded_entrances(gateway)
    if recorded.current and (info is None or (cut_off and _is_newer(recorded, info, history))):
        info = info or PeerInfo(cluster or gateway.metadata.name, "", "", "")
        info = msgspec.structs.replace(info, addresses=recorded.current)
        history = recorded_history(recorded, dialled)
    if info is None:
        return Entrances(() if automatic else tuple((address, False) for address in own))
    if automatic:
        # istiod uses the link's addresses even after the peer has moved.
        places = set(map(_place, own)) if beside_istiod else announced_places(info)
        own = tuple(each for each in own if _place(each) in places and (_is_here(each) or usable(each.value)))
    # Use plain tuples, because `select_addresses` hashes their text.
    plain = {(address.type, address.value, address.port): address for address in info.addresses}
    selected = [plain[key] for key in select_addresses(tuple(plain), TOLD_GATEWAYS.value, home)]
    announced = tuple(address for address in selected if _has_ports(address) and usable(address.value))
    has_node_ports = PREFERRED_SERVICE_TYPE.read(gateway.metadata) == "NodePort"
    prefers_announced = has_node_ports or not own
    refused = (
        tuple(address.value for address in selected if address not in announced) if prefers_announced else ()
    )
    follows = (
        bool(announced) and prefers_announced and (not beside_istiod or (has_mirrors and has_node_ports))
    )
    # If a user has edited the Gateway, it may no longer lead to the cluster that announced these addresses.
    is_same = cluster == info.cluster if cluster else history.link == dialled
    current = announced if is_same else ()
    link = LinkAddresses(() if follows else own, dialled, xds_port(gateway))
    outdated = find_outdated(link, info, current, history, beside_istiod=beside_istiod)
    hosts = {host_port(host, 0)[0] for host in dialled}
    previous = tuple(place for place in history.previous if place[0] in hosts)
    record = GatewayRecord() if outdated is None else GatewayRecord(current, previous)
    if follows:
        used_announced = tuple((address, True) for address in announced)
        return Entrances(used_announced, announced=current, refused=refused, outdated=outdated, record=record)
    written = {_place(address) for address in own if not automatic or _is_here(address)}
    known = {_place(address): address for address in (*current, *own)}
    used = {_place(address): address for address in (own if outdated is None else outdated.used)}
    return Entrances(
        tuple((address, place not in written) for place, address in used.items()),
        tuple((known[place], place not in written) for place in known if own and place not in used),
        current,
        refused,
        outdated,
        record,
    )


def _is_newer(record: GatewayRecord, info: PeerInfo, history: GatewayHistory) -> bool:
    """Return whether *record* shows a move of the gateway that this replica has missed."""
    announced = announced_places(info)
    has_left = not announced.isdisjoint(record.previous)
    return has_left or not announced.union(history.previous).issuperset(map(_place, record.current))


def _place(address: DataPlaneAddress) -> HostPort:
    return host_port(address.value, address.port)


def _is_here(address: DataPlaneAddress) -> bool:
    """Peerd writes a loopback address into a link only if both clusters run on this machine."""
    return is_loopback(parse_ip(address.value))


def _has_ports(address: DataPlaneAddress) -> bool:
    return 0 < address.port < 65536 and 0 <= address.control_port < 65536


def recorded_entrances(gateway: Gateway) -> GatewayRecord:
    """Return the entrances that a Gateway's status records.

    The result is empty if the Gateway's addresses have changed since its status was written.
    """
    dialled = tuple(address.value for address in gateway.spec.addresses if address.value)
    addresses = gateway.status.addresses
    if dialled != tuple(address.value for address in addresses if address.type in _ORDINARY):
        return GatewayRecord()
    return read_record((address.type, address.value) for address in addresses)
