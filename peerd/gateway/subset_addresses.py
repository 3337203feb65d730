"""Reserves an address of our gateway for each group of a peer's Pods that a subset needs.

Only the replica with the Lease does this. All replicas read the result from the addresses' Services, so they
agree, also after a restart. Envoys and gateways learn of a change at different times, so an address rests
before it stands for another group of the same Service.

A namespace may hold only a share of the room that is left. So many large ones leave room for a small one.
"""

from collections import Counter
from collections.abc import Collection, Mapping

from msgspec.structs import replace

from peerd.limits import SUBSET_ADDRESS_BYTES, SUBSET_ADDRESS_SHARE, SUBSET_ADDRESSES, hit
from peerd.model.subset_addresses import RemoteGroup, Reservation, Reservations, encode_reservations

REST_SECONDS = 3600
OPENING_SECONDS = 3
"""The nodes and the gateway get this time to open a new address, before any request goes there."""
_ROOM = SUBSET_ADDRESSES.value * SUBSET_ADDRESS_BYTES.value
_SPARE = 2  # open addresses, so that a new version need not wait for one


class AddressReservations:
    """`addresses` has the reservations of each address that must exist. The API server may lag behind."""

    def __init__(self) -> None:
        self.addresses: list[Reservations] = []
        self._seen: dict[int, float] = {}  # since when each address has existed

    def update(self, live: Mapping[int, Reservations], wanted: Collection[RemoteGroup], now: float) -> None:
        """Give each *wanted* group an address, if one is free. *live* is what the API server has."""
        self._seen = {number: self._seen.get(number, 0 if live[number] else now) for number in live}
        last = dict(enumerate(self.addresses))
        before = [last.get(number, {}) | live.get(number, {}) for number in range(SUBSET_ADDRESSES.value)]
        groups = {replace(group, is_spare=False) for group in wanted}
        after = [_aged(reservations, groups, int(now)) for reservations in before]
        known = [RemoteGroup(service, to.link, to.selector) for each in after for service, to in each.items()]
        held = Counter((group.service, group.link) for group in known)
        sizes = [len(encode_reservations(reservations)) for reservations in after]
        used = {number for number, reservations in enumerate(after) if reservations}
        taken = Counter[str]()
        for group in known:
            taken[group.service.partition("/")[0]] += _size(group)
        for is_spare, group in sorted((group not in wanted, group) for group in groups.difference(known)):
            namespace, room = group.service.partition("/")[0], _ROOM - sum(sizes)
            share = room * SUBSET_ADDRESS_SHARE.value // 100
            # Spare groups leave half of the share to those that a route needs.
            if taken[namespace] + _size(group) > (share // 2 if is_spare else share):
                if not is_spare:
                    hit(SUBSET_ADDRESS_SHARE)
                continue
            free = (
                number
                for number, size in enumerate(sizes)
                if group.service not in before[number] and size < SUBSET_ADDRESS_BYTES.value
            )
            number = next(free, None)
            if number is None or held[group.service, group.link] >= SUBSET_ADDRESSES.value // 2:
                if not is_spare:
                    hit(SUBSET_ADDRESSES)
                continue
            added = {group.service: Reservation(group.link, group.selector)}
            used.add(number)
            held[group.service, group.link] += 1
            sizes[number] += _size(group)
            taken[namespace] += _size(group)
            before[number] |= added
            if now - self._seen.get(number, now) >= OPENING_SECONDS:
                after[number] |= added
        self.addresses = after[: max(used) + 1 + _SPARE] if used else []


def _size(group: RemoteGroup) -> int:
    """Return the bytes that a group takes in an annotation."""
    return len(f'"{group.service}":["{group.link}","{group.selector}",0],')


def _aged(reservations: Reservations, wanted: Collection[RemoteGroup], now: int) -> Reservations:
    """Note since when each reservation is unused, and leave out those that have rested long enough."""
    kept = {}
    for service, each in reservations.items():
        since = 0 if RemoteGroup(service, each.link, each.selector) in wanted else each.unused_since or now
        if not since or now - since < REST_SECONDS:
            kept[service] = replace(each, unused_since=since)
    return kept
