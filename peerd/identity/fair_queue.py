"""A queue that callers share fairly: a caller with many requests does not delay the other callers."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from peerd.transport.fair_share import FairShare


class QueueFullError(Exception):
    """The queue is full, and this caller has the most waiting requests."""


class FairQueue:
    """Lets *at_once* requests run at the same time. Waiting callers take turns, with one request each."""

    def __init__(self, at_once: int) -> None:
        self._at_once = self._free = at_once
        self._waiting: FairShare[asyncio.Future[None]] = FairShare()

    @property
    def taken(self) -> bool:
        """Whether a new request has to wait."""
        return not self._free

    @asynccontextmanager
    async def take(self, caller: str, places: int) -> AsyncIterator[None]:
        """Wait for a turn, and keep it until the end of the `async with` block.

        *places* limits the total number of running and waiting requests.

        Raises QueueFullError: the queue is full. This can also happen during the wait, if this caller has the
        most waiting requests.
        """
        if self._at_once - self._free + len(self._waiting) >= places:
            self._make_room(caller)
        if self._free:
            self._free -= 1
        else:
            await self._wait(caller)
        try:
            yield
        finally:
            self._pass_on()

    async def _wait(self, caller: str) -> None:
        turn: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waiting.put(turn, caller)
        try:
            await turn
        except asyncio.CancelledError:
            if turn.done() and not turn.cancelled() and turn.exception() is None:
                self._pass_on()  # the request got its turn just before it was cancelled
            self._waiting.remove(turn)
            raise

    def _pass_on(self) -> None:
        while self._waiting:
            if not (turn := self._waiting.pop_next()).cancelled():
                turn.set_result(None)
                return
        self._free += 1

    def _make_room(self, caller: str) -> None:
        """Refuse the last request of the caller that has the most waiting requests."""
        waiting = self._waiting
        if not waiting or waiting.weight_of(most := waiting.heaviest()) <= waiting.weight_of(caller) + 1:
            raise QueueFullError
        turn = waiting.newest_of(most)
        waiting.remove(turn)
        if not turn.cancelled():
            turn.set_exception(QueueFullError())
