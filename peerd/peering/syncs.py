"""Limits how many links connect and import at the same time, as after a start (decision D54)."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress
from math import inf

from peerd.limits import PEER_DIALS, PEER_SYNCS, hit

_SHORTEST_TURN = 0.015  # seconds between two dials
_LONGEST_TURN = 0.25  # after these seconds, the next link dials even if imports are waiting


class Syncs:
    """Shared by all links."""

    def __init__(self) -> None:
        self._dials = asyncio.Semaphore(PEER_DIALS.value)
        self._turn = asyncio.Lock()
        self._dialled = -inf
        self._imports = asyncio.Semaphore(PEER_SYNCS.value)

    @asynccontextmanager
    async def dialling(self) -> AsyncIterator[None]:
        """Let links dial one after another, and no faster than their services are imported.

        Otherwise the handshakes of thousands of links would take the CPU time that local changes need.
        """
        if self._dials.locked():
            hit(PEER_DIALS)
        async with self._dials:
            async with self._turn:
                with suppress(TimeoutError):
                    async with asyncio.timeout(_LONGEST_TURN), self._imports:
                        pass
                now = asyncio.get_running_loop().time
                await asyncio.sleep(self._dialled + _SHORTEST_TURN - now())
                self._dialled = now()
            yield

    def importing(self) -> AbstractAsyncContextManager[None]:
        """Wait for room to import a large message."""
        if self._imports.locked():
            hit(PEER_SYNCS)
        return self._imports
