"""Measures the round trip and the packet loss of a path, and decides whether it is lossy (decision D112).

A measurement opens several TCP connections at the same moment. If all lose a packet, the path may simply be
cut, which checks.py judges. So only a measurement with some answer counts, and no outage looks like loss.

A NAT may give a node only 64 ports for one address, and keep each for 30 s. It drops further SYNs, which
looks like loss. The checks need half of these ports, so measurements follow each other quickly only while
more than one sign points to loss, and never once the path counts as lossy.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable
from math import inf

from peerd.limits import MEASURED_PATHS
from peerd.model.clock import Clock
from peerd.model.routing import PathQuality
from peerd.probes.base import SynCount
from peerd.probes.rate_limits import Rate
from peerd.transport.tasks import is_set_within

CLEAN_SECONDS = 60.0
"""How long a lossy path must be clean before it is good again."""
# The seconds between two measurements:
_RESTING_SECONDS = 30.0
_LOSSY_SECONDS = 11.0
_HINTED_SECONDS = 16.0  # after one hint: a slow check, or lost packets
_SUSPECT_SECONDS = 4.0  # after two
_PORT_SECONDS = 31.0  # for which a NAT keeps the port of a closed connection
_IN_PORT_SECONDS = 3  # measurements that fit into that time. Only lost packets may cause the last one
_MANY_SLOW_CHECKS = 5  # between two measurements
_CONNECTIONS = 8
_WINDOW = 8  # measurements, for the figure that users see
# A measurement may lose one round trip. Further ones add up to an excess, and a clean one lowers it.
_TOLERATED, _MOST_AT_ONCE = 1, 3
_LOSING, _LOSSY = 2, 4  # of that excess
_CUT = 2  # measurements in a row without any answer
_AFTER_TIMEOUT = 2  # measurements in a row must rule out that lost packets have failed a check
_SIGNS_OF_LIFE = (2, 4, 10)  # connections, until one is answered


class Loss:
    """The latest measurements of one IP address. Times are monotonic."""

    def __init__(self) -> None:
        self._lost: deque[int] = deque(maxlen=_WINDOW)
        self._ends = deque([-inf] * _IN_PORT_SECONDS, _IN_PORT_SECONDS)  # of the last measurements
        self._excess = 0
        self._silent = 0
        self._owed = 0  # measurements
        self._slow_checks = self._slow_spells = 0  # since the last measurement
        self._lossy_until = -inf
        self.round_trip: float | None = None
        self.is_measured = False
        self.may_be_cut = False
        self.changed = asyncio.Event()

    @property
    def quality(self) -> PathQuality | None:
        """The figures for users, or None while the path does not answer."""
        if self.round_trip is None or self.is_cut:
            return None
        return PathQuality(self.round_trip, sum(self._lost) / (_CONNECTIONS * len(self._lost)))

    @property
    def is_cut(self) -> bool:
        return self._silent >= _CUT

    @property
    def is_losing(self) -> bool:
        """Whether the latest measurements look like a lossy path. They are too few to move calls alone."""
        return self._excess >= _LOSING and not self.is_cut

    @property
    def is_undecided(self) -> bool:
        """Whether lost packets may be the reason why a check has timed out."""
        return self._owed > 0 and self.is_measured

    def is_lossy(self, now: float) -> bool:
        return now < self._lossy_until

    def due(self, now: float) -> float:
        """Return when the next measurement begins."""
        last = self._ends[-1]
        if self._owed or self.may_be_cut:
            return last
        if self.is_lossy(now) and not self.is_cut:
            return last + _LOSSY_SECONDS
        if self.is_resting(now):
            return last + _RESTING_SECONDS
        hints = 1 + self._slow_checks if self._excess else self._slow_spells
        due = last + (_SUSPECT_SECONDS if hints > 1 else _HINTED_SECONDS)
        is_clear = self.is_losing or (self._slow_spells > 1 and self._slow_checks >= _MANY_SLOW_CHECKS)
        return due if is_clear else max(due, self._ends[0 if self._excess else 1] + _PORT_SECONDS)

    def is_resting(self, now: float) -> bool:
        """Return whether nothing hints at loss."""
        has_hint = self._excess or self._slow_spells or self.is_lossy(now)
        return not (self._owed or self.may_be_cut) and (self.is_cut or not has_hint)

    def mark_lossy(self, now: float) -> None:
        self._lossy_until, self._owed = now + CLEAN_SECONDS, 0

    def note_slow_check(self, *, is_first: bool) -> None:
        """Measure sooner. The time of a check alone never counts against the path.

        Lost packets delay some checks, and a busy gateway all. So only the first in a row is a new hint.
        """
        self._slow_checks, self._slow_spells = self._slow_checks + 1, self._slow_spells + is_first
        self.changed.set()

    def note_timeout(self) -> None:
        """Measure at once whether a path that has timed out is cut, lossy or only slow."""
        if self.is_losing:
            self.may_be_cut = True
        else:
            self._owed = _AFTER_TIMEOUT
        self.changed.set()

    def check_since(self, since: float) -> bool:
        """Return whether the path has been measured after that time. If not, measure at once."""
        if self.is_measured and self._ends[-1] <= since and not self._owed:
            self._owed = 1
            self.changed.set()
        return not self.is_undecided

    def note_return(self, now: float) -> None:
        """Measure at once if the path was cut, because it may be another one now."""
        if self.is_cut:
            self._silent, self._owed = 0, 1
            if not self.is_lossy(now):
                self._lost.clear()
                self._excess, self.round_trip = 0, None
            self.changed.set()

    def note_cut(self) -> None:
        self._silent = _CUT

    def note(self, count: SynCount, now: float) -> None:
        self._ends.append(now)
        self._slow_checks = self._slow_spells = 0
        if self._owed:
            self._owed = _AFTER_TIMEOUT if 0 < count.lost < count.sent else self._owed - 1
        if count.lost == count.sent:
            self._silent += 1
            return
        self._silent, self.round_trip = 0, count.round_trip
        self._lost.append(count.lost)
        added = min(count.lost - _TOLERATED, _MOST_AT_ONCE) if count.lost or self.is_lossy(now) else -_LOSING
        self._excess = min(_LOSSY, max(0, self._excess + added))
        if self._excess >= (_LOSING if self.is_lossy(now) or self._owed else _LOSSY):
            self.mark_lossy(now)


class LossMeter:
    """Measures each path twice a minute, and more often while it may be lossy."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        # Thousands of clean or dead paths must not delay the verdict on a lossy one.
        self._routine = Rate(clock, MEASURED_PATHS, _RESTING_SECONDS)
        self._urgent = Rate(clock, MEASURED_PATHS)

    async def follow(self, loss: Loss, count_syns: Callable[[int], Awaitable[SynCount]]) -> None:
        loss.is_measured, now = True, self._clock.monotonic
        while True:
            while (wait := loss.due(now()) - now()) > 0:
                loss.changed.clear()
                if not await is_set_within(loss.changed, wait):
                    break
            await (self._routine if loss.is_resting(now()) else self._urgent).acquire()
            if loss.may_be_cut:
                await _look_for_life(loss, count_syns)
            else:
                loss.note(await count_syns(_CONNECTIONS), now())


async def _look_for_life(loss: Loss, count_syns: Callable[[int], Awaitable[SynCount]]) -> None:
    """Find out with few connections whether a lossy path still answers at all."""
    for connections in _SIGNS_OF_LIFE:
        count = await count_syns(connections)
        if count.lost < count.sent:
            break
    else:
        loss.note_cut()
    loss.may_be_cut = False
