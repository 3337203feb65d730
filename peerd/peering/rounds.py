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
        self._reads: list[Callable[[], None]] | None = None  # a list during the pause after a round

    def postpone(self, read: Callable[[], None], previous: float) -> bool:
        """Call *read* just before the next round, if a message would have to wait for that round anyway.

        Reading many connections in a row needs less processor time than waking up for each of them. Return
        False if the caller must read now. *previous* is as in `wait`.
        """
        if self._reads is None or _is_recent(previous):
            return False
        self._reads.append(read)
        self._wanted.set()  # start the round right after the reads, without another turn of the event loop
        return True

    async def wait(self, previous: float) -> float:
        """Wait for a round, and return the current time. The link passes it as *previous* in its next call.

        A link does not wait if its last message arrived less than one round ago. The peer already delays
        its changes until it gets our ACK, so a round would delay them a second time.
        """
        if not _is_recent(previous):
            self._wanted.set()
            await self._open.wait()
        return asyncio.get_running_loop().time()

    async def run(self) -> None:
        while True:
            await self._wanted.wait()
            self._open.set()
            await asyncio.sleep(0)  # the waiting links run now
            self._open.clear()
            self._wanted.clear()
            await self._publish()
            await self._pause()

    async def _pause(self) -> None:
        reads = self._reads = []
        try:
            await asyncio.sleep(PEER_ROUND_MS.value / 1000)
        finally:
            self._reads = None
            for read in reads:
                read()


def _is_recent(moment: float) -> bool:
    return asyncio.get_running_loop().time() - moment < PEER_ROUND_MS.value / 1000
