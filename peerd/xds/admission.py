"""Limits the rate and number of streams, the memory in use, and the size of first answers in progress."""

import asyncio
import resource
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from peerd.limits import (
    FIRST_ANSWER_BYTES,
    FIRST_ANSWERS_WAITING,
    NEW_STREAMS_PER_S,
    STREAMS,
    Limit,
    hit,
)
from peerd.model.clock import Clock
from peerd.transport.base import StatusCode, StreamClosed

_PATIENCE = 1.0  # seconds that a new stream may wait for its turn, as in istiod (wire-contract §5.3)


@dataclass(frozen=True, slots=True)
class AdmissionLimits:
    """The limits for new streams. `memory` limits the process's resident bytes; 0 means no limit."""

    streams_per_second: float = NEW_STREAMS_PER_S.value
    streams: int = STREAMS.value
    memory: int = 0
    first_answer_bytes: int = FIRST_ANSWER_BYTES.value
    first_answers_waiting: int = FIRST_ANSWERS_WAITING.value


class Admission:
    """Accepts or refuses new streams.

    *ready* returns the reason why streams are not served yet, or the empty string once they are. *resident*
    returns the memory in use. *counts_as* is the limit that is reported when `limits.streams` is reached.
    """

    def __init__(
        self,
        limits: AdmissionLimits,
        clock: Clock,
        *,
        ready: Callable[[], str] = lambda: "",
        resident: Callable[[], int] = lambda: 0,
        counts_as: Limit = STREAMS,
    ) -> None:
        self._limits = limits
        self._counts_as = counts_as
        self._clock = clock
        self._ready = ready
        self._resident = resident
        self._draining = False
        self._streams = 0
        # The start time that was given to the newest stream. After a pause, a burst of up to
        # `streams_per_second` streams may start without waiting.
        self._next_turn = 0.0

    def drain(self) -> None:
        self._draining = True

    def check(self) -> None:
        if self._draining:
            raise StreamClosed(StatusCode.UNAVAILABLE, "draining: this replica is stopping, use another")
        if reason := self._ready():
            raise StreamClosed(StatusCode.UNAVAILABLE, f"not ready: {reason}")

    async def enter(self) -> None:
        """Accept a stream, after up to a second of waiting. Call `leave` when it ends.

        Raises:
            StreamClosed: UNAVAILABLE if this replica is draining or is not ready; RESOURCE_EXHAUSTED if a
                limit is reached.
        """
        self.check()
        limits = self._limits
        if self._streams >= limits.streams:
            hit(self._counts_as)
            raise _exhausted(f"{limits.streams} streams are open, which is the limit")
        if limits.memory and (resident := self._resident()) > limits.memory:
            raise _exhausted(f"{resident} bytes of memory are in use, the limit is {limits.memory}")
        now = self._clock.monotonic()
        turn = max(self._next_turn, now - 1.0) + 1.0 / limits.streams_per_second
        if turn - now > _PATIENCE:
            hit(NEW_STREAMS_PER_S)
            raise _exhausted(f"more than {limits.streams_per_second:g} new streams a second")
        self._next_turn = turn
        self._streams += 1
        try:
            await asyncio.sleep(max(0.0, turn - now))
        except BaseException:
            self._streams -= 1
            raise

    def leave(self) -> None:
        self._streams -= 1


class FirstAnswers:
    """Limits the total size of first answers in progress. Answers that do not fit wait in a queue (D9)."""

    def __init__(self, limits: AdmissionLimits) -> None:
        self._limit = limits.first_answer_bytes
        self._places = limits.first_answers_waiting
        self.used = 0  # bytes in flight
        self._waiting: deque[tuple[int, asyncio.Future[None]]] = deque()

    async def take(self, size: int) -> None:
        """Wait until *size* bytes may be written. An answer that is sent alone may exceed the limit.

        Raises:
            StreamClosed: RESOURCE_EXHAUSTED if too many answers are waiting.
        """
        if not self._waiting and self._fits(size):
            self.used += size
            return
        hit(FIRST_ANSWER_BYTES)
        if len(self._waiting) >= self._places:
            hit(FIRST_ANSWERS_WAITING)
            raise _exhausted(f"{self._places} first answers are queued (limit: {self._limit} bytes at once)")
        turn: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        place = (size, turn)
        self._waiting.append(place)
        try:
            await turn
        except asyncio.CancelledError:
            if turn.done() and not turn.cancelled():
                self.give(size)
            elif place in self._waiting:  # `give` may already have dropped the cancelled waiter
                self._waiting.remove(place)
            raise

    def give(self, size: int) -> None:
        """Release *size* bytes after they were written, or after the write failed."""
        self.used -= size
        while self._waiting and self._fits(self._waiting[0][0]):
            waiting, turn = self._waiting.popleft()
            if not turn.done():
                self.used += waiting
                turn.set_result(None)

    def _fits(self, size: int) -> bool:
        return self.used == 0 or self.used + size <= self._limit


def _exhausted(reason: str) -> StreamClosed:
    return StreamClosed(StatusCode.RESOURCE_EXHAUSTED, reason)


_STATM = Path("/proc/self/statm")
_CGROUP = Path("/sys/fs/cgroup/memory.max")
# The share of the container's memory limit that peerd may use before it refuses streams. The rest is a
# margin, because the kernel kills the process at the limit.
_SHARE = 0.9


def resident_bytes(statm: Path = _STATM) -> int:
    """Return 0 if the system does not report the resident size."""
    try:
        return int(statm.read_text().split()[1]) * resource.getpagesize()
    except OSError, ValueError, IndexError:
        return 0


def memory_bound(maximum: Path = _CGROUP) -> int:
    """Return the resident size above which no stream is accepted, or 0 if no memory limit is known."""
    try:
        return int(int(maximum.read_text()) * _SHARE)
    except OSError, ValueError:  # no cgroup v2, or "max"
        return 0
