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

    async def wait(self, previous: float) -> float:
        """Wait for a round, and return the current time. The link passes it as *previous* in its next call.

        A link does not wait if its last message arrived less than one round ago. The peer already delays
        its changes until it gets our ACK, so a round would delay them a second time.
        """
        now = asyncio.get_running_loop().time
        if now() - previous >= PEER_ROUND_MS.value / 1000:
            self._wanted.set()
            await self._open.wait()
        return now()

    async def run(self) -> None:
        while True:
            await self._wanted.wait()
            self._wanted.clear()
            self._open.set()
            await asyncio.sleep(0)  # the waiting links run now
            self._open.clear()
            await self._publish()
            await asyncio.sleep(PEER_ROUND_MS.value / 1000)
