"""Measures the round trip and the packet loss of a path, and decides whether it is lossy (decision D112).

A measurement opens several TCP connections at the same moment. If all lose a packet, the path may simply be
cut, which checks.py judges. So only a measurement with some answer counts, and no outage looks like loss.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from itertools import accumulate

from peerd.limits import MEASURED_PATHS
from peerd.model.clock import Clock
from peerd.model.routing import Health, PathQuality
from peerd.probes.base import SynCount
from peerd.probes.checks import STALLED, Checks
from peerd.probes.pace import Rate
from peerd.transport.tasks import is_set_within

CLEAN_SECONDS = 60.0
"""How long a lossy path must be clean before it is good again."""
_RESTING_SECONDS = 30.0  # between two measurements while nothing hints at loss
_CONNECTIONS = 8
_WINDOW, _LATEST = 20, 3  # measurements
# Shares of round trips. A path that loses 5 % of its packets in each direction loses 10 % of its round trips.
_LOSSY, _CLEAN = 0.2, 0.1
_CUT = 2  # measurements in a row without any answer
_EXCUSED_SECONDS = 30.0  # a lossy path fails if no handshake has succeeded for this long
_SLOW_CHECK = 0.5  # seconds, beside the three round trips that a check needs


class Loss:
    """The latest measurements of one IP address. Times are monotonic."""

    def __init__(self) -> None:
        self._lost: deque[int] = deque(maxlen=_WINDOW)
        self._silent = 0
        self._round_trip: float | None = None
        self._lossy_until = float("-inf")
        self.wanted = asyncio.Event()

    @property
    def quality(self) -> PathQuality | None:
        """The figures for users, or None while the path does not answer."""
        if self._round_trip is None or self.is_cut:
            return None
        return PathQuality(self._round_trip, sum(self._lost) / (_CONNECTIONS * len(self._lost)))

    @property
    def is_cut(self) -> bool:
        return self._silent >= _CUT

    @property
    def is_losing(self) -> bool:
        """Whether the latest measurements look like a lossy path. They are too few to move calls alone.

        The loss may have begun at any of them, so three lucky ones do not outweigh those before.
        """
        sums = enumerate(accumulate(reversed(self._lost)), 1)
        shares = (lost / (_CONNECTIONS * max(count, _LATEST)) for count, lost in sums)
        return not self.is_cut and any(share >= _LOSSY for share in shares)

    def is_lossy(self, now: float) -> bool:
        return now < self._lossy_until

    def is_settled(self, now: float) -> bool:
        """Whether the next measurement can wait."""
        is_clean = not self._silent and not self._share(_LATEST) and self._share(_WINDOW) < _CLEAN
        return self.is_cut or (is_clean and not self.is_losing and not self.is_lossy(now))

    def mark_lossy(self, now: float) -> None:
        self._lossy_until = now + CLEAN_SECONDS

    def note(self, count: SynCount, now: float) -> None:
        if count.lost == count.sent:
            self._silent += 1
            return
        if self.is_cut and not self.is_lossy(now):
            self._lost.clear()  # the path may be another one now
        self._silent, self._round_trip = 0, count.round_trip
        self._lost.append(count.lost)
        if self._share(_WINDOW) >= (_CLEAN if self.is_lossy(now) else _LOSSY):
            self.mark_lossy(now)

    @contextmanager
    def timing_a_check(self) -> Iterator[None]:
        """Ask for a measurement if the check inside is slow. Its time alone never counts against the path."""
        seconds = _SLOW_CHECK + 3 * (self._round_trip or 0.0)
        timer = asyncio.get_running_loop().call_later(seconds, self.wanted.set)
        try:
            yield
        finally:
            timer.cancel()

    def _share(self, measurements: int) -> float:
        """Return the share of lost round trips in the last *measurements*. Missing ones count as clean."""
        return sum(list(self._lost)[-measurements:]) / (_CONNECTIONS * measurements)


class GatewayChecks(Checks):
    """The checks of one IP address of a gateway, together with its loss."""

    __slots__ = ("loss",)

    def __init__(self) -> None:
        super().__init__()
        self.loss = Loss()

    @property
    def is_open(self) -> bool:
        """Whether new connections work, even if old ones may still hang."""
        return self.answers or self.failure == STALLED

    def note_check(self, failure: str, now: float) -> None:
        """Record a check. On a path that loses packets, neither a lucky nor an unlucky one moves calls."""
        loss = self.loss
        if self.failure and not failure:
            loss.wanted.set()
        if (failure or self.health in {Health.FAILING, Health.RECOVERING}) and loss.is_losing:
            loss.mark_lossy(now)
        answered_at = self.answered_at
        answered_lately = self.answers and answered_at is not None and now - answered_at < _EXCUSED_SECONDS
        # A gateway or our hop also hangs up on a handshake that lost packets have delayed.
        is_excused = bool(failure) and loss.is_losing and answered_lately
        self.note("" if is_excused else failure, now, is_pooled=True, is_lossy=loss.is_lossy(now))
        if is_excused:
            self.answered_at = answered_at


class LossMeter:
    """Measures each path twice a minute, and each second while it may be lossy."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        # Thousands of clean or dead paths must not delay the verdict on a lossy one.
        self._routine = Rate(clock, MEASURED_PATHS, _RESTING_SECONDS)
        self._urgent = Rate(clock, MEASURED_PATHS)

    async def follow(self, loss: Loss, count_syns: Callable[[int], Awaitable[SynCount]]) -> None:
        while True:
            await self._routine.turn()
            loss.note(await count_syns(_CONNECTIONS), self._clock.monotonic())
            while not loss.is_settled(self._clock.monotonic()):
                await self._urgent.turn()
                loss.note(await count_syns(_CONNECTIONS), self._clock.monotonic())
            await is_set_within(loss.wanted, _RESTING_SECONDS)
            loss.wanted.clear()
