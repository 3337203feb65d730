"""The addresses that generated ServiceEntries have in their spec (decision D28).

Derivation proposes an address by the hash of the host. But callers remember addresses, so an entry keeps the
one that it has, also if istiod gave it, and also when it moves to another namespace. And a new entry must
not take the address of another.
"""

from collections import Counter
from collections.abc import Mapping
from ipaddress import ip_address
from typing import Any

from msgspec.structs import replace

from peerd.derive.addresses import GLOBAL_POOL, choose_allocation
from peerd.model.address import ip_text
from peerd.model.generated import GeneratedServiceEntry, recorded_addresses


class EntryAddresses:
    """Entries are keyed by `ServiceEntry/<namespace>/<name>`."""

    def __init__(self, system_namespace: str) -> None:
        self._system_namespace = system_namespace
        self._addresses: dict[str, tuple[bytes, ...]] = {}
        self._taken: Counter[bytes] = Counter()
        self._is_written: dict[str, bool] = {}  # of each entry that needs an address in its spec
        self._in_spec: set[str] = set()  # the entries that keep it there even if their ports need none

    def observe(self, key: str, tree: Mapping[str, Any]) -> bool:
        """Return whether the entry must now be written with another address.

        Another replica may have chosen first, so the first address in the spec wins. Later edits are undone.
        """
        before, is_in_spec = self._addresses.get(key), bool((tree.get("spec") or {}).get("addresses"))
        recorded = tuple(next(iter(recorded_addresses(tree).values()), ()))
        if key not in self._is_written:
            if is_in_spec and before is None:
                self._in_spec.add(key)  # an earlier process or another replica has written it
            self._set(key, recorded)
        elif is_in_spec and not self._is_written[key]:
            self._is_written[key] = True
            self._set(key, recorded)
            return recorded != before
        return False

    def follow_move(self, key: str, entry: GeneratedServiceEntry) -> None:
        """Give a new entry the addresses that it had in its service's namespace, or in the system namespace.

        An entry of the same name elsewhere is not ours, so it must not choose the address.
        """
        if not entry.address_bytes or key in self._addresses:
            return
        for namespace in (entry.service.partition("/")[0], self._system_namespace):
            if earlier := self._addresses.get(f"ServiceEntry/{namespace}/{entry.name}"):
                self._set(key, earlier)
                self._in_spec.add(key)
                return

    def assign(self, key: str, entry: GeneratedServiceEntry) -> GeneratedServiceEntry:
        """Return *entry* with the address to write."""
        self.follow_move(key, entry)
        size = len(ip_address(entry.address).packed) if entry.address else entry.address_bytes
        if not size or not (entry.address or key in self._in_spec):
            self._is_written.pop(key, None)
            return entry
        self._in_spec.add(key)
        self._is_written.setdefault(key, False)
        address = next((each for each in self._addresses.get(key, ()) if len(each) == size), None)
        if address is None:
            free = choose_allocation(entry.hosts[0], GLOBAL_POOL, self._taken.keys())
            if free is None:
                return entry
            address = free.ipv4 if size == 4 else free.ipv6
        self._set(key, (address,))
        return replace(entry, address=ip_text(address))

    def forget(self, key: str) -> None:
        self._set(key, ())
        self._is_written.pop(key, None)
        self._in_spec.discard(key)

    def _set(self, key: str, addresses: tuple[bytes, ...]) -> None:
        for address in self._addresses.pop(key, ()):
            self._taken[address] -= 1
            if not self._taken[address]:
                del self._taken[address]
        if addresses:
            self._addresses[key] = addresses
            self._taken.update(addresses)
