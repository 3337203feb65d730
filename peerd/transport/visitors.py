"""Limits what the connections of one port may hold before, or without, proving any permissions (D2)."""

from collections.abc import Callable, Hashable

from peerd.limits import CALL_BYTES, CALLER_CALL_BYTES, PEER_HANDSHAKES, Limit, hit
from peerd.transport.base import Allowance
from peerd.transport.fair_share import FairShare
from peerd.transport.reservations import Reservations


class Visitors:
    """All connections of a port that have left its lobby. *refused* is told why one of them is dropped."""

    def __init__(self, refused: Callable[[Visitor, str], None]) -> None:
        self.refused = refused
        self.untrusted: FairShare[Visitor] = FairShare()
        self.calls: FairShare[Visitor] = FairShare()
        """Weighs each connection by the bytes of its unfinished calls. Lasting streams do not count."""
        self.reservations = Reservations()


class Visitor:
    """One connection. It is untrusted until a handler admits a caller with rights on one of its streams."""

    __slots__ = ("_abort", "_all", "_caller", "host", "remote", "trusted")

    def __init__(self, visitors: Visitors, host: str, remote: str, abort: Callable[[], None]) -> None:
        self.host = host
        self.remote = remote
        self.trusted = False
        self._all = visitors
        self._abort: Callable[[], None] | None = abort
        self._caller = ""
        untrusted = visitors.untrusted
        untrusted.put(self, host)
        if len(untrusted) > PEER_HANDSHAKES.value:
            untrusted.oldest_of(untrusted.heaviest()).drop(PEER_HANDSHAKES)

    @property
    def reservations(self) -> Reservations:
        return self._all.reservations

    def admit(self, allowance: Allowance) -> None:
        self._caller = allowance.caller
        if allowance.trusted:
            self.trust()

    def trust(self) -> None:
        self.trusted = True
        self._all.untrusted.remove(self)

    def holds(self, size: int) -> None:
        """Record that the connection's calls hold *size* bytes. This may drop it, or another connection."""
        calls = self._all.calls
        if not size or self._abort is None:
            calls.remove(self)
            return
        owner: Hashable = (self._caller,) if self._caller else self.host
        calls.put(self, owner, size)
        # An address has no limit of its own, because thousands of ztunnels may be behind it.
        while self._caller and not self.trusted and calls.weight_of(owner) > CALLER_CALL_BYTES.value:
            calls.largest_of(owner).drop(CALLER_CALL_BYTES)
        while calls.total > CALL_BYTES.value:
            calls.largest_of(calls.heaviest()).drop(CALL_BYTES)

    def drop(self, limit: Limit) -> None:
        hit(limit)
        abort = self._abort
        self.leave()
        if abort is not None:
            abort()
        self._all.refused(self, f"{self._caller or 'its address'} holds the most (limit {limit.name})")

    def leave(self) -> None:
        self._abort = None
        self._all.untrusted.remove(self)
        self._all.calls.remove(self)
