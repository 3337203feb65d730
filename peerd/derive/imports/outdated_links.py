"""Find outdated addresses in links, and their replacements (decision D46).

A link is a copy of the addresses and ports of the peer's gateway. The user may have a good reason to write
addresses that the peer does not announce, for example to use a private connection, a NAT or a host name. So
an address is outdated only if the peer has stopped announcing it, or if the address fails while an announced
address answers.
"""

from collections.abc import Iterable, Sequence

from peerd.limits import TOLD_NODES
from peerd.model.federation import DataPlaneAddress, GatewayHistory, HostPort, PeerInfo
from peerd.model.gateway_history import announced_places, host_port, host_port_text
from peerd.model.printable import some
from peerd.model.record import Record


class LinkAddresses(Record, frozen=True):
    """The addresses that an istio-remote Gateway gives for the peer's gateway."""

    data: tuple[DataPlaneAddress, ...]  # for HBONE; empty if the announced addresses are used anyway
    addresses: tuple[str, ...]
    control_port: int


class OutdatedLink(Record, frozen=True):
    """Why a link is outdated, and which HBONE addresses are used until it is corrected."""

    message: str
    fix: str
    used: tuple[DataPlaneAddress, ...]


def find_outdated(
    link: LinkAddresses,
    info: PeerInfo,
    usable: Sequence[DataPlaneAddress],
    history: GatewayHistory,
    *,
    keeps_addresses: bool = False,
) -> OutdatedLink | None:
    """Return the outdated parts of a *link*, or None.

    *usable* are the addresses of *info* that may be used here. With *keeps_addresses*, no address is
    replaced, because istiod uses that of the Gateway.
    """
    if not usable:
        return None
    announced = announced_places(info)
    # A peer with many nodes announces a changing subset of them, so its earlier announcements are ignored.
    previous = history.previous if len(info.addresses) < TOLD_NODES.value else ()
    answering = [each for each in usable if host_port(each.value, each.port) in history.data.answering]
    written = {host_port(each.value, each.port): each for each in link.data}
    dialled = [host_port(each, link.control_port) for each in link.addresses]
    gone = _gone((*written, *dialled), announced, previous)
    silent = {*(history.data.silent if answering else ()), *history.control.silent} - announced
    data = [place for place in written if place in gone or place in silent]
    old = dict.fromkeys((*data, *(place for place in dialled if place in gone or place in silent)))
    if not old:
        return None
    new = answering or usable
    old_names, new_names = _names(data or tuple(old), new, control=not data)
    if gone.issuperset(old):
        message = f"the gateway of cluster {info.cluster} is no longer at {old_names} but at {new_names}"
    else:
        message = f"{old_names} does not answer; cluster {info.cluster} announces {new_names}, which answers"
    used = link.data
    if not data:
        message += "; peerd still tries the old address until this is corrected"
    elif keeps_addresses:
        message += "; istiod uses the old address until this is corrected"
    elif answering:
        message += "; peerd uses the new address until this is corrected"
        kept = [written[place] for place in written if place not in data]
        used = (*kept, *(each for each in answering if each not in kept))
    else:
        message += "; the new address has not answered yet, so peerd uses the old one"
    return OutdatedLink(message, _fix(link, old_names, new_names, new[0]), used)


def _gone(
    places: Iterable[HostPort], announced: frozenset[HostPort], previous: Sequence[HostPort]
) -> frozenset[HostPort]:
    """Return the *places* that the peer has stopped announcing, either as a host or as a host and port."""
    hosts, previous_hosts = {host for host, _ in announced}, {host for host, _ in previous}
    return frozenset(
        place
        for place in places
        if place not in announced
        and (place in previous or (place[0] in previous_hosts and place[0] not in hosts))
    )


def _names(old: Sequence[HostPort], new: Sequence[DataPlaneAddress], *, control: bool) -> tuple[str, str]:
    """Return the old and the new addresses as text. Ports are included if no host has changed."""
    places = [host_port(each.value, each.control_port if control else each.port) for each in new]
    if {host for host, _ in old} <= {host for host, _ in places}:
        return _text(map(host_port_text, old)), _text(map(host_port_text, places))
    return _text(host for host, _ in old), _text(host for host, _ in places)


def _text(names: Iterable[str]) -> str:
    return some(list(dict.fromkeys(names)))


def _fix(link: LinkAddresses, old: str, new: str, first: DataPlaneAddress) -> str:
    steps: list[str] = []
    if host_port(first.value, 0)[0] not in {host_port(each, 0)[0] for each in link.addresses}:
        steps.append(f"write {new} instead of {old}")
    if link.data and first.port != link.data[0].port:
        steps.append(f"set the port of the HBONE listener to {first.port}")
    if first.control_port and first.control_port != link.control_port:
        steps.append(f"set the port of listener xds-tls to {first.control_port}")
    return f"{' and '.join(steps) or f'remove {old}'}, or run `peerd multicluster link`"
