"""Helpers for tasks: wait for them, cancel them, and let other tasks run during long work.

Long work has two ways to let other tasks run (D3). A coroutine awaits `Slice.pause` in its loop. The core has
no event loop and no clock, so there the work is a generator, which `run_in_turns` runs.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Generator, Sequence
from contextlib import suppress
from time import monotonic
from typing import Any

from peerd.limits import SLICE_MS


async def cancel_all(*tasks: asyncio.Future[Any] | None) -> None:
    """Cancel *tasks*, and wait until they have ended. Their errors are dropped."""
    for task in filter(None, tasks):
        task.cancel()
    await asyncio.gather(*filter(None, tasks), return_exceptions=True)


async def is_set_within(event: asyncio.Event, seconds: float | None) -> bool:
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            return await event.wait()
    return False


async def first_of(tasks: Sequence[asyncio.Task[None]]) -> None:
    """Wait until one of *tasks* ends, then cancel the others and wait for them.

    If the task that ended has failed, its error is raised. If several tasks failed at once, their order in
    *tasks* decides which error is raised.
    """
    # Since Python 3.14, a cancelled `asyncio.wait` leaves a reference cycle with its tasks.
    ended = asyncio.Event()
    for task in tasks:
        task.add_done_callback(lambda _: ended.set())
    try:
        await ended.wait()
        done = [task for task in tasks if task.done()]
    finally:
        await cancel_all(*tasks)
    try:
        for task in done:
            task.result()
    finally:
        del tasks, done, task  # a task holds the error: avoid a reference cycle with this frame (D61)


class Slice:
    """The time for which a task may work before other tasks run."""

    clock = staticmethod(monotonic)  # the simulation puts a counter here, so that a seed always runs the same

    def __init__(self) -> None:
        self._began = self.clock()

    def is_over(self) -> bool:
        return self.clock() - self._began >= SLICE_MS.value / 1000

    async def pause(self) -> None:
        """If the slice is over, let other tasks run, and begin the next slice."""
        if self.is_over():
            await asyncio.sleep(0)
            self._began = self.clock()


async def run_in_turns[T](steps: Generator[None, None, T]) -> T:
    """Run a generator to its end and return its result. Other tasks run at each `yield`."""
    while True:
        try:
            next(steps)
        except StopIteration as end:
            result: T = end.value
            return result
        await asyncio.sleep(0)


_ACCEPT_TURNS = 3  # turns of the event loop between accepting a connection and starting its handler


async def stop_listening(server: asyncio.Server) -> None:
    """Stop accepting connections. Return when every accepted connection has been given to its protocol.

    asyncio accepts a connection in one turn of the loop, and sets it up in a task of the next turn. If the
    server were closed between these two turns, that task would fail, and the socket would stay open until it
    is garbage-collected.
    """
    loop = asyncio.get_running_loop()
    for listener in server.sockets:
        loop.remove_reader(listener.fileno())
    for _ in range(_ACCEPT_TURNS):
        await asyncio.sleep(0)
    server.close()


class CallbackQueue:
    """Runs one waiting callback in each turn of the event loop.

    As a result, many busy connections delay other tasks no more than a single busy connection does. Each turn
    also runs the fraction *share* of the other waiting callbacks, so that a long queue empties quickly.
    """

    def __init__(self, share: float = 0.0) -> None:
        self._share = share
        self._count = 0
        self._waiting: dict[str, deque[Callable[[], None]]] = {}  # the first owner is next

    def wait(self, callback: Callable[[], None], owner: str = "") -> None:
        """Call *callback* after the callbacks of *owner* that are already waiting. Owners take turns."""
        if not self._count:
            asyncio.get_running_loop().call_soon(self._run_next)
        self._count += 1
        self._waiting.setdefault(owner, deque()).append(callback)

    def _run_next(self) -> None:
        callback, soon = self._pop(), asyncio.get_running_loop().call_soon
        for _ in range(int(self._count * self._share)):
            soon(self._pop())
        if self._count:
            soon(self._run_next)
        callback()

    def _pop(self) -> Callable[[], None]:
        owner = next(iter(self._waiting))
        callbacks = self._waiting.pop(owner)
        if len(callbacks) > 1:
            self._waiting[owner] = callbacks
        self._count -= 1
        return callbacks.popleft()
