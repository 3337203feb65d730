"""The addresses of a peer's gateway: written in the link, announced by the peer or recorded in the status."""

from collections.abc import Callable, Iterable

import msgspec

from peerd.derive.imports.candidates import choose, place_of
from peerd.derive.imports.outdated_links import LinkAddresses, OutdatedLink, find_outdated
from peerd.limits import PEER_ADDRESSES
from peerd.model import keys
from peerd.model.address import is_loopback, parse_ip
from peerd.model.federation import DataPlaneAddress, GatewayHistory, GatewayRecord, PeerInfo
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


def spec_addresses(gateway: Gateway) -> tuple[str, ...]:
    return tuple(address.value for address in gateway.spec.addresses if address.value)


def status_addresses(gateway: Gateway, port: int) -> tuple[DataPlaneAddress, ...]:
    return tuple(
        DataPlaneAddress(address.type, address.value, port)
        for address in gateway.status.addresses
        if address.type in _ORDINARY and address.value
    )


def xds_port(gateway: Gateway) -> int:
    return next((each.port for each in gateway.spec.listeners if each.name == XDS_LISTENER), XDS_PORT)


class GatewayAddresses(Record, frozen=True):
    """The addresses of a peer's gateway.

    The flag in `used`, `spare` and `reserves` is true if the address comes from the peer, not from the link.
    """

    used: tuple[tuple[DataPlaneAddress, bool], ...] = ()
    spare: tuple[tuple[DataPlaneAddress, bool], ...] = ()  # probed as possible replacements
    reserves: tuple[tuple[DataPlaneAddress, bool], ...] = ()  # the same, but only while another address fails
    announced: tuple[DataPlaneAddress, ...] = ()  # sent by the peer, the most promising first
    refused: tuple[str, ...] = ()  # announced, but not used because they cannot belong to the peer
    outdated: OutdatedLink | None = None
    record: GatewayRecord = GatewayRecord()  # for the Gateway's status


def find_gateway_addresses(
    gateway: Gateway,
    info: PeerInfo | None,
    usable: Callable[[str], bool],
    history: GatewayHistory,
    *,
    home: str,
    has_istiod: bool,
    cut_off: bool,
) -> GatewayAddresses:
    """Return the addresses of the peer's gateway for an istio-remote Gateway.

    *info* is the peer's description. An address in *info* is used only if *usable* returns true for its host.
    *home* is our cluster id. If this replica is *cut_off* from the peer, another one may have recorded newer
    addresses in the Gateway's status. With an istiod, only mirrors can lead calls to other addresses.

    An automatic link only repeats what clusters have announced. So its addresses count only while the peer
    itself announces them, and they never have the rank of addresses that an operator wrote.
    """
    automatic = is_automatic(gateway)
    port = hbone_port(gateway)
    own = status_addresses(gateway, port) if port else ()
    dialled = spec_addresses(gateway)
    cluster = gateway.metadata.labels.get(keys.CLUSTER)
    recorded = recorded_gateway_addresses(gateway)
    if recorded.current and (info is None or (cut_off and _is_newer(recorded, info, history))):
        info = info or PeerInfo(cluster or gateway.metadata.name, "", "", "")
        info = msgspec.structs.replace(info, addresses=recorded.current)
        history = recorded_history(recorded, dialled)
    if info is None:
        return GatewayAddresses(() if automatic else tuple((address, False) for address in own))
    if automatic:
        # istiod uses the link's addresses even after the peer has moved.
        places = set(map(place_of, own)) if has_istiod else announced_places(info)
        own = tuple(
            each for each in own if place_of(each) in places and (_is_here(each) or usable(each.value))
        )
    has_node_ports = PREFERRED_SERVICE_TYPE.read(gateway.metadata) == "NodePort"
    written = _written_nodes(gateway, own, info) if has_node_ports and not automatic else ()
    choice = choose(info, written, history, usable, home)
    prefers_announced = has_node_ports or not own
    refused = choice.refused if prefers_announced else ()
    follows = bool(choice.usual) and prefers_announced and (not has_istiod or has_node_ports)
    # If a user has edited the Gateway, it may no longer lead to the cluster that announced these addresses.
    is_same = cluster == info.cluster if cluster else history.link == dialled
    announced = choice.announced if is_same else ()
    current = tuple(each for each in choice.best if each in announced) or (choice.usual if is_same else ())
    link = LinkAddresses(() if follows else own, dialled, xds_port(gateway))
    silent = set(history.data.silent)
    # Mirrors leave only a dead address, because Envoys may be unable to dial the port of the new one.
    stays = has_istiod and not silent.issuperset(map(place_of, own))
    outdated = find_outdated(link, info, current, history, keeps_addresses=stays)
    hosts = {host_port(host, 0)[0] for host in dialled}
    previous = tuple(place for place in history.previous if place[0] in hosts)
    record = GatewayRecord() if outdated is None else GatewayRecord(current, previous)

    used = choice.best if follows else own if outdated is None else outdated.used
    if not follows and used and silent.issuperset(map(place_of, used)):
        # The peer still announces these addresses, so the link is not outdated. But only others answer.
        used = tuple(each for each in current if place_of(each) in history.data.answering) or used
    has_choice = follows or (is_same and bool(own))
    spare = (*choice.usual, *choice.best) if has_choice else ()
    # The addresses that the peer announces never have the rank of written ones, unless the link has them too.
    trusted = {place_of(each) for each in (*own, *written) if not automatic or _is_here(each)}
    if follows:
        trusted -= set(map(place_of, choice.announced))
    seen = set[tuple[str, int]]()

    def flagged(addresses: Iterable[DataPlaneAddress]) -> tuple[tuple[DataPlaneAddress, bool], ...]:
        """Leave out the addresses of the earlier calls."""
        new = {place: each for each in addresses if (place := place_of(each)) not in seen}
        seen.update(new)
        return tuple((each, place not in trusted) for place, each in new.items())

    return GatewayAddresses(
        used=flagged(used),
        spare=flagged(spare if follows else (*spare, *own)),
        reserves=flagged(choice.reserves if has_choice else ()),
        announced=announced,
        refused=refused,
        outdated=outdated,
        record=record,
    )


def _written_nodes(
    gateway: Gateway, own: Iterable[DataPlaneAddress], info: PeerInfo
) -> tuple[DataPlaneAddress, ...]:
    """Return the link's addresses, also with the node port of the peer: a link need not have that one."""
    with_node_port = (
        DataPlaneAddress(each.type or "IPAddress", each.value, node.port)
        for node in info.addresses[:1]
        for each in gateway.spec.addresses[: PEER_ADDRESSES.value]
        if (each.type or "IPAddress") in _ORDINARY and each.value
    )
    return (*with_node_port, *own)


def _is_newer(record: GatewayRecord, info: PeerInfo, history: GatewayHistory) -> bool:
    """Return whether *record* shows a move of the gateway that this replica has missed."""
    announced = announced_places(info).union(map(place_of, info.internal_addresses))
    has_left = not announced.isdisjoint(record.previous)
    return has_left or not announced.union(history.previous).issuperset(map(place_of, record.current))


def _is_here(address: DataPlaneAddress) -> bool:
    """Peerd writes a loopback address into a link only if both clusters run on this machine."""
    return is_loopback(parse_ip(address.value))


def recorded_gateway_addresses(gateway: Gateway) -> GatewayRecord:
    """Return the gateway addresses that a Gateway's status records.

    The result is empty if the Gateway's addresses have changed since its status was written.
    """
    addresses = gateway.status.addresses
    if spec_addresses(gateway) != tuple(address.value for address in addresses if address.type in _ORDINARY):
        return GatewayRecord()
    return read_record((address.type, address.value) for address in addresses)
