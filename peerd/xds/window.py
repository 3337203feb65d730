"""The merge window (decision D10): collects changes for a short time, then publishes them together."""

import asyncio
from collections.abc import Callable, Iterable, Iterator, Mapping

from peerd.limits import MERGE_WINDOW_MS
from peerd.transport.tasks import run_in_turns
from peerd.xds.core.collection import Published
from peerd.xds.core.names import Interest
from peerd.xds.core.store import ResourceStore
from peerd.xds.stream import DeltaStream

_BATCH = 200  # wake this many streams, then let other tasks run
_REMEMBERED = 256  # keep the opening times of this many windows, to measure how long changes take
_AT_ONCE = 2_000  # publish at most this many names in one step (5 ms); use slices for larger windows


class MergeWindow:
    """Publishes the commits of a store. The first commit opens a window, which closes after a fixed time.

    *streams* returns the streams to wake. *interest* knows the on-demand subscriptions.
    """

    def __init__(
        self,
        store: ResourceStore,
        interest: Interest,
        streams: Callable[[], Iterable[DeltaStream]],
        *,
        seconds: float = MERGE_WINDOW_MS.value / 1000,
    ) -> None:
        self._store = store
        self._interest = interest
        self._streams = streams
        self._seconds = seconds
        self._timer: asyncio.TimerHandle | None = None
        self._closing: asyncio.Task[None] | None = None
        self._now: Callable[[], float] = lambda: 0.0
        self._opened_at = 0.0
        self._opening_times: dict[int, float] = {}  # revision -> when its window opened; only recent windows
        store.when_opened(self._opened)

    def close(self) -> None:
        self._stop_timer()
        if self._closing is not None:
            self._closing.cancel()
            self._closing = None

    def age(self, revision: int) -> float | None:
        """Return the seconds since the window of *revision* opened, or None if that window is too old."""
        opened = self._opening_times.get(revision)
        return None if opened is None else self._now() - opened

    def publish(self) -> None:
        self._stop_timer()
        if self._closing is not None:
            return  # `_publish_in_slices` starts the next timer
        if self._store.gathered <= _AT_ONCE:
            self._published(self._store.close_window(), self._opened_at)
        else:
            self._closing = asyncio.get_running_loop().create_task(self._publish_in_slices(self._opened_at))

    async def published(self) -> None:
        """Publish everything that is committed now, and wait until streams can see it."""
        head = self._store.head
        while self._store.revision < head:
            self.publish()
            if self._closing is not None:
                await asyncio.wait({self._closing})

    async def _publish_in_slices(self, opened: float) -> None:
        changes = await run_in_turns(self._store.closing())
        self._closing = None
        if self._store.open:
            self._start_timer()
        self._published(changes, opened)

    def _published(self, changes: Mapping[str, tuple[Published, ...]], opened: float) -> None:
        if changes:
            self._opening_times[self._store.revision] = opened
            if len(self._opening_times) > _REMEMBERED:
                del self._opening_times[next(iter(self._opening_times))]
        for type_url, published in changes.items():
            self._interest.publish(type_url, published)
        self._wake(iter(list(self._streams())))

    def _opened(self) -> None:
        self._now = asyncio.get_running_loop().time  # cached, because finding the loop takes a system call
        self._opened_at = self._now()
        self._start_timer()

    def _start_timer(self) -> None:
        if self._closing is None:
            self._timer = asyncio.get_running_loop().call_later(self._seconds, self.publish)

    def _stop_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _wake(self, streams: Iterator[DeltaStream]) -> None:
        for count, stream in enumerate(streams, 1):
            stream.wake()
            if count == _BATCH:
                asyncio.get_running_loop().call_soon(self._wake, streams)
                return
