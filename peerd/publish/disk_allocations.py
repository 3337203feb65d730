"""Addresses of host names, recorded in the state directory (decision D28).

A pure function in derivation chooses each address, and only this module records the choice. An address that
is already recorded always wins. A new address is written to disk before derivation receives it. A released
address is not used again for an hour.
"""

from collections.abc import Callable, Iterable, Mapping, Set
from itertools import takewhile

import msgspec

from peerd.model.changes import AllocationChange
from peerd.model.clock import Clock
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import Allocation
from peerd.model.problems.names import NameProblem
from peerd.model.record import Record
from peerd.state.journal import StateError
from peerd.state.keyed_log import Table

REST_SECONDS = 3600.0
"""How long a released address stays unused. This is longer than any client caches a DNS answer."""

Choose = Callable[[str, str, Set[bytes]], Allocation | None]
"""Takes a host, a pool and the addresses in use; returns None if the pool has no free address."""


def exhausted(hosts: Mapping[str, str]) -> tuple[Diagnostic, ...]:
    return tuple(
        NameProblem.NoFreeAddress(f"Host/{host}", "address", pool) for host, pool in sorted(hosts.items())
    )


def addresses_of(allocation: Allocation | _Entry) -> tuple[bytes, ...]:
    return tuple(address for address in (allocation.ipv4, allocation.ipv6) if address)


_UNFINISHED = ""
"""An entry with this key means that the table was lost and is not yet rebuilt.

Until it is rebuilt, names that other clusters use may have no address.
"""


class _Entry(Record, frozen=True, omit_defaults=True):
    """The pool and the addresses of one host.

    `freed` is the Unix time when the addresses were released. It is 0 while they are in use.
    """

    pool: str
    ipv4: bytes
    ipv6: bytes
    freed: float = 0.0


class DiskAllocations:
    """The allocations of one cluster. Raises StateError if the table does not contain allocations."""

    def __init__(self, table: Table, choose: Choose, clock: Clock) -> None:
        self._table = table
        self._choose = choose
        self._clock = clock
        self._entries: dict[str, _Entry] = {}
        self._waiting: dict[str, str] = {}  # wanted hosts without an address, and their pools
        # Derivation receives these changes after they are written to disk.
        self._unreported: dict[str, Allocation | None] = {}
        try:
            for host, raw in table.load().items():
                self._entries[host] = msgspec.msgpack.decode(raw, type=_Entry)
        except msgspec.DecodeError as error:
            raise StateError(table.path, f"holds no allocations ({error})", "move it away") from error
        mark = self._entries.pop(_UNFINISHED, None)
        self.unfinished = not self._entries if mark is None else not mark.freed
        """True if the table was lost and `free_unused` has not been called since.

        If so, some names may lack an address here, although other clusters know them.
        """
        if self.unfinished and mark is None:
            table.put(_UNFINISHED, msgspec.msgpack.encode(_Entry("", b"", b"")), replaces=False)
        resting = sorted((entry.freed, host) for host, entry in self._entries.items() if entry.freed)
        self._resting = {host: None for _, host in resting}  # the oldest first
        self._last_freed = resting[-1][0] if resting else 0.0
        self._used = {address for entry in self._entries.values() for address in addresses_of(entry)}
        self._unclaimed = set(self._entries)  # restored, and not passed to `want` since

    def restore(self) -> list[AllocationChange]:
        """Return every allocation in use, for the first run of derivation."""
        return [
            AllocationChange(host, Allocation(entry.ipv4, entry.ipv6))
            for host, entry in sorted(self._entries.items())
            if not entry.freed
        ]

    @property
    def diagnostics(self) -> tuple[Diagnostic, ...]:
        return exhausted(self._waiting)

    def want(self, hosts: Iterable[tuple[str, str | None]]) -> None:
        """Record the pool from which each host needs an address. None means that the host needs none."""
        for host, pool in hosts:
            self._unclaimed.discard(host)
            if pool is None:
                self._waiting.pop(host, None)
                self._release(host)
            else:
                self._waiting[host] = pool

    def free_unused(self) -> None:
        """Release the addresses that nobody has wanted. Call this when every source and peer is synced."""
        if self.unfinished:
            self.unfinished = False
            self._table.delete(_UNFINISHED)
        self.want([(host, None) for host in sorted(self._unclaimed)])

    def record(self) -> list[AllocationChange]:
        """Choose addresses, write them to disk, and then return the changes for derivation.

        Raises StateError: the write failed. The next call tries again and returns the changes.
        """
        self._forget_rested()
        for host, pool in sorted(self._waiting.items()):
            if self._allocate(host, pool):
                del self._waiting[host]
        self._table.flush()
        changes = [AllocationChange(host, self._unreported[host]) for host in sorted(self._unreported)]
        self._unreported.clear()
        return changes

    def _allocate(self, host: str, pool: str) -> bool:
        """Return whether the host now has an address."""
        entry = self._entries.get(host)
        if entry is not None and not entry.freed:
            return True  # the host keeps its address even if it now asks for a different pool
        if entry is None:
            chosen = self._choose(host, pool, self._used)
            if chosen is None:
                return False
            entry = _Entry(pool, chosen.ipv4, chosen.ipv6)
            self._used.update(addresses_of(entry))
        self._store(host, msgspec.structs.replace(entry, freed=0.0))
        self._unreported[host] = Allocation(entry.ipv4, entry.ipv6)
        return True

    def _release(self, host: str) -> None:
        entry = self._entries.get(host)
        if entry is not None and not entry.freed:
            self._store(host, msgspec.structs.replace(entry, freed=self._clock.time()))
            self._unreported[host] = None

    def _forget_rested(self) -> None:
        now = self._clock.time()
        if now < self._last_freed:
            # The wall clock went back, so some release times are in the future. Restart their one-hour wait,
            # because otherwise it might never end.
            self._last_freed = now
            for host in [host for host in self._resting if self._entries[host].freed > now]:
                self._store(host, msgspec.structs.replace(self._entries[host], freed=now))
        for host in list(
            takewhile(lambda host: now - self._entries[host].freed >= REST_SECONDS, self._resting)
        ):
            del self._resting[host]
            self._table.delete(host)
            self._used.difference_update(addresses_of(self._entries.pop(host)))

    def _store(self, host: str, entry: _Entry) -> None:
        replaces = host in self._entries
        self._entries[host] = entry
        if entry.freed:
            self._resting[host] = None
            self._last_freed = max(self._last_freed, entry.freed)
        else:
            self._resting.pop(host, None)
        self._table.put(host, msgspec.msgpack.encode(entry), replaces=replaces)
