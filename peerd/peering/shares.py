"""Shares the limited number of inbound streams among peers, so that no peer can keep another one out."""

import asyncio
from collections.abc import AsyncIterator, Hashable, Sequence
from contextlib import asynccontextmanager

from peerd.limits import PEER_REPLICAS, PEERS_INBOUND, hit
from peerd.transport.base import PeerCertificate, StatusCode, StreamClosed

_Owner = Sequence[Hashable]


class _Branch:
    __slots__ = ("below", "streams")

    def __init__(self) -> None:
        self.streams: dict[asyncio.Timeout, _Owner] = {}  # of all branches below, the oldest first
        self.below: dict[Hashable, _Branch] = {}

    def get(self, step: Hashable) -> _Branch:
        return self.below.get(step) or _Branch()

    def largest(self) -> _Branch:
        return max(self.below.values(), key=lambda each: len(each.streams), default=_Branch())


class Places:
    """Counts streams by their owner, which is a path: root, CAs, certificate, cluster id.

    A peer can invent any number of names below the key that it has, so owners are compared level by level
    from the top. A fixed quota for each CA would not do, because thousands of clusters may share one.
    """

    def __init__(self) -> None:
        self._top = _Branch()

    @asynccontextmanager
    async def take(self, certificate: PeerCertificate, cluster: str) -> AsyncIterator[None]:
        """Run a block while it has a place. Raises StreamClosed if it gets none, or must give it up."""
        authorities = certificate.authorities or (certificate.issuer_key_sha256,)
        owner = (*authorities, certificate.serials[:1], cluster)
        self._make_room(owner)
        stop = asyncio.timeout(None)
        try:
            async with stop:
                self._add(stop, owner)
                yield
        except TimeoutError:
            if not stop.expired():
                raise
            raise _exhausted("this CA or certificate has more than its share of the streams") from None
        finally:
            self._remove(stop)

    def _make_room(self, owner: _Owner) -> None:
        branch = self._top
        for step in owner:
            branch = branch.get(step)
        if len(branch.streams) >= PEER_REPLICAS.value:
            hit(PEER_REPLICAS)
            raise _exhausted(f"{PEER_REPLICAS.value} streams with this certificate are open")
        if len(self._top.streams) < PEERS_INBOUND.value:
            return
        hit(PEERS_INBOUND)
        stop = self._surplus(owner)
        if stop is None:
            raise _exhausted(f"{PEERS_INBOUND.value} peers are being served")
        self._remove(stop)
        stop.reschedule(0)

    def _surplus(self, owner: _Owner) -> asyncio.Timeout | None:
        """Return the stream that must make room for *owner*, or None if *owner* has its share already."""
        branch = self._top
        for step in owner:
            own, largest = branch.get(step), branch.largest()
            # With a difference of one, two owners would take the place from each other for ever.
            if len(largest.streams) > len(own.streams) + 1:
                while largest.below:
                    largest = largest.largest()
                return next(reversed(largest.streams))
            branch = own
        return None

    def _add(self, stop: asyncio.Timeout, owner: _Owner) -> None:
        branch = self._top
        branch.streams[stop] = owner
        for step in owner:
            branch = branch.below.setdefault(step, _Branch())
            branch.streams[stop] = owner

    def _remove(self, stop: asyncio.Timeout) -> None:
        branch = self._top
        for step in branch.streams.pop(stop, ()):
            above, branch = branch, branch.below[step]
            del branch.streams[stop]
            if not branch.streams:
                del above.below[step]


def _exhausted(reason: str) -> StreamClosed:
    return StreamClosed(StatusCode.RESOURCE_EXHAUSTED, reason)
