"""Chooses a few of a peer's many addresses, and replaces those that fail.

A cluster may announce 64 nodes, and each service gets an endpoint for each address in use. So calls use the
*usual* eight, which a hash selects. The others are reserves, which are probed only while an address fails
(`peerd/probes/reserves.py`).

| the probes say | calls use |
| --- | --- |
| nothing, or that no address is silent | the usual addresses |
| that some are silent, while others answer | up to eight that answer, the usual ones first |
| that only second addresses answer, and those nodes are gone | the second addresses of the new nodes |
| that all fail | the same as before, because the peer itself is probably down |
"""

from collections.abc import Callable, Iterable, Sequence
from enum import IntEnum
from heapq import nsmallest
from itertools import chain
from typing import NamedTuple

import xxhash

from peerd.limits import TOLD_GATEWAYS, TOLD_NODES
from peerd.model.federation import DataPlaneAddress, GatewayHistory, HostPort, PeerInfo
from peerd.model.gateway_history import host_port


def select_addresses[Address](addresses: Sequence[Address], limit: int) -> tuple[Address, ...]:
    """Return at most *limit* of *addresses*, in their order.

    The rank of an address depends only on that address, so adding or removing a node does not change the
    order of the other nodes.
    """
    if len(addresses) <= limit:
        return tuple(addresses)
    selected = set(nsmallest(limit, addresses, key=lambda each: _rank("", each)))
    return tuple(address for address in addresses if address in selected)


def _rank(home: str, address: object) -> int:
    return xxhash.xxh64_intdigest(f"{home} {address}".encode())


def _ranked(addresses: Iterable[DataPlaneAddress], home: str) -> list[DataPlaneAddress]:
    """Each cluster passes its own id as *home*, so that different clusters choose different nodes."""
    return nsmallest(
        TOLD_NODES.value,
        dict.fromkeys(addresses),
        key=lambda each: _rank(home, (each.type, each.value, each.port)),
    )


def place_of(address: DataPlaneAddress) -> HostPort:
    return host_port(address.value, address.port)


class _Kind(IntEnum):
    """A firewall or a route usually treats all addresses of one kind alike."""

    ANNOUNCED = 0
    WRITTEN = 1  # only in the link
    INTERNAL = 2  # the second address of an announced node


class _Candidate(NamedTuple):
    address: DataPlaneAddress
    kind: _Kind
    turn: int  # among its kind; 0 if the link has it, because an operator has probably tried that


class Choice(NamedTuple):
    """What `choose` makes of a peer's addresses. A reserve is neither `usual` nor `best`."""

    usual: tuple[DataPlaneAddress, ...]
    best: tuple[DataPlaneAddress, ...]  # for calls
    reserves: tuple[DataPlaneAddress, ...]  # the most promising first
    announced: tuple[DataPlaneAddress, ...]  # all that come from the peer, those that answer first
    refused: tuple[str, ...]  # they would be usual, but cannot belong to the peer


def choose(
    info: PeerInfo,
    written: Sequence[DataPlaneAddress],
    history: GatewayHistory,
    usable: Callable[[str], bool],
    home: str,
) -> Choice:
    """Choose among the addresses that *info* announces and that are *usable*, and the *written* ones."""

    def is_valid(address: DataPlaneAddress) -> bool:
        return 0 < address.port < 65536 and 0 <= address.control_port < 65536 and usable(address.value)

    ranked = _ranked(info.addresses, home)
    valid = list(filter(is_valid, ranked))
    first, refused = set(valid[: TOLD_GATEWAYS.value]), set(ranked[: TOLD_GATEWAYS.value]).difference(valid)
    usual = tuple(each for each in dict.fromkeys(info.addresses) if each in first)
    internal = list(filter(is_valid, _ranked(info.internal_addresses, home)))
    candidates = _candidates([*usual, *valid[TOLD_GATEWAYS.value :]], internal, written)

    answers = history.data
    places = set(answers.answering)
    answering = sorted((each for at, each in candidates.items() if at in places), key=lambda each: each.kind)
    kinds = {each.kind for each in answering}
    if _Kind.ANNOUNCED in kinds:  # otherwise a node could get calls at both of its addresses
        answering = [each for each in answering if each.kind is not _Kind.INTERNAL]
        kinds.discard(_Kind.INTERNAL)
    proven = tuple(each.address for each in answering[: TOLD_GATEWAYS.value])
    if places and not proven and places.isdisjoint(history.previous):
        # What answered was never a first address. So new nodes are probably reached only at their second one.
        proven, kinds = tuple(internal[: TOLD_GATEWAYS.value]), {_Kind.INTERNAL}
    # While any address is silent, a new one probably fails too. So it must answer before it gets calls.
    best = proven if answers.silent and proven else usual

    promising = sorted(candidates.values(), key=lambda each: (each.kind not in kinds, each.turn, each.kind))
    in_order = dict.fromkeys(chain(best, (each.address for each in promising)))
    taken, told = {*usual, *best}, {*valid, *internal}
    return Choice(
        usual,
        best,
        tuple(each for each in in_order if each not in taken),
        tuple(each for each in in_order if each in told),
        tuple(each.value for each in dict.fromkeys(info.addresses) if each in refused),
    )


def _candidates(
    announced: Sequence[DataPlaneAddress],
    internal: Sequence[DataPlaneAddress],
    written: Sequence[DataPlaneAddress],
) -> dict[HostPort, _Candidate]:
    in_link, candidates = set(map(place_of, written)), dict[HostPort, _Candidate]()
    for kind, addresses in (_Kind.ANNOUNCED, announced), (_Kind.INTERNAL, internal), (_Kind.WRITTEN, written):
        for turn, address in enumerate(addresses, 1):
            place = place_of(address)
            candidates.setdefault(place, _Candidate(address, kind, 0 if place in in_link else turn))
    return candidates
