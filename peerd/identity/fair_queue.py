"""A queue that callers share fairly: a caller with many requests does not delay the other callers."""

import asyncio
from collections import deque
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager


class QueueFullError(Exception):
    """The queue is full, and this caller has the most waiting requests."""


class FairQueue:
    """Lets *at_once* requests run at the same time. Waiting callers take turns, with one request each."""

    def __init__(self, at_once: int) -> None:
        self._at_once = self._free = at_once
        self._waiting = 0
        # The waiting requests of each caller. The first caller in the dict gets the next turn.
        self._queues: dict[str, deque[asyncio.Future[None]]] = {}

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
        if self._at_once - self._free + self._waiting >= places:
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
        self._queues.setdefault(caller, deque()).append(turn)
        self._waiting += 1
        try:
            await turn
        except asyncio.CancelledError:
            if turn.done() and not turn.cancelled() and turn.exception() is None:
                self._pass_on()  # the request got its turn just before it was cancelled
            elif turn in self._queues.get(caller, ()):
                self._leave(caller, turn)
            raise

    def _pass_on(self) -> None:
        while self._queues:
            caller, queue = next(iter(self._queues.items()))
            turn = queue[0]
            self._leave(caller, turn)
            if turn.cancelled():
                continue
            if caller in self._queues:
                self._queues[caller] = self._queues.pop(caller)  # this caller moves to the end of the line
            turn.set_result(None)
            return
        self._free += 1

    def _make_room(self, caller: str) -> None:
        """Refuse the last request of the caller that has the most waiting requests."""
        most = max(self._queues, key=lambda each: len(self._queues[each]), default=caller)
        if len(self._queues.get(most, ())) <= len(self._queues.get(caller, ())) + 1:
            raise QueueFullError
        turn = self._queues[most][-1]
        self._leave(most, turn)
        if not turn.cancelled():
            turn.set_exception(QueueFullError())

    def _leave(self, caller: str, turn: asyncio.Future[None]) -> None:
        queue = self._queues[caller]
        queue.remove(turn)
        self._waiting -= 1
        if not queue:
            del self._queues[caller]
