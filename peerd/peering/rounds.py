"""Lets all links import their small messages together, in rounds (decision D54)."""

import asyncio
from collections.abc import Awaitable, Callable

from peerd.limits import PEER_ROUND_MS


class Rounds:
    """The first message after an idle period starts a round at once. Later ones wait for the next round.

    *publish* sends the changes of a round to clients, without waiting for the merge window.
    """

    def __init__(self, publish: Callable[[], Awaitable[None]]) -> None:
        self._publish = publish
        self._wanted = asyncio.Event()
        self._open = asyncio.Event()

    def must_wait(self, quiet: float) -> bool:
        """Return whether a link must call `wait`. Its previous message arrived *quiet* seconds ago.

        A busy peer already delays its changes until it gets our ACK, and a round would delay them a second
        time. So a busy link waits only if another link is already waiting for the next round.
        """
        return quiet >= PEER_ROUND_MS.value / 1000 or (self._wanted.is_set() and not self._open.is_set())

    async def wait(self) -> None:
        """Wait for a round. The changes of all earlier rounds are then published."""
        self._wanted.set()
        await self._open.wait()

    async def run(self) -> None:
        while True:
            await self._wanted.wait()
            self._open.set()
            await asyncio.sleep(0)  # the waiting links run now
            self._open.clear()
            self._wanted.clear()
            await self._publish()
            await asyncio.sleep(PEER_ROUND_MS.value / 1000)
