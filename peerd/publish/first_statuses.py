"""Delays the first status of a Service until it has stopped changing.

A new Service changes several times, as its endpoints arrive and those of each peer. Each write of its status
makes istiod, kube-proxy and DNS read it again. The more Services appear together, the longer they all need.
So the Services of a namespace also wait while more of them appear.
"""

from collections import deque
from typing import NamedTuple

from peerd.kube.objects import Ref
from peerd.limits import FIRST_STATUS_S, hit

_SECONDS_FOR_EACH = 0.2  # each Service that waits, or has appeared lately, makes the pause this much longer
_LEAST_SECONDS = 1.0
_PATIENCE = 3  # a status that keeps changing is written after this number of pauses


class _Waiting(NamedTuple):
    status: object
    appeared: float
    changed: float


class FirstStatuses:
    """Times are monotonic."""

    def __init__(self) -> None:
        self._waiting: dict[Ref, _Waiting] = {}
        self._arrivals: deque[float] = deque(maxlen=round(FIRST_STATUS_S.value / _SECONDS_FOR_EACH))
        self._latest: dict[str, float] = {}  # by namespace: when its last Service appeared

    def __len__(self) -> int:
        return len(self._waiting)

    def must_wait(self, ref: Ref, status: object, now: float) -> bool:
        """Note the latest *status* of an object that has none yet."""
        waiting = self._waiting.get(ref)
        if waiting is None:
            if len(self._arrivals) == self._arrivals.maxlen:
                hit(FIRST_STATUS_S)
            self._arrivals.append(now)
            self._latest[ref.namespace] = now
            waiting = _Waiting(status, now, now)
        elif waiting.status != status:
            waiting = _Waiting(status, waiting.appeared, now)
        self._waiting[ref] = waiting
        return now < self._due(ref, self._pause(now))

    def forget(self, ref: Ref) -> None:
        self._waiting.pop(ref, None)

    def settled(self, now: float) -> list[Ref]:
        pause = self._pause(now)
        self._latest = {ref.namespace: self._latest[ref.namespace] for ref in self._waiting}
        return [ref for ref in self._waiting if self._due(ref, pause) <= now]

    def _pause(self, now: float) -> float:
        """Return for how long a status must have stayed the same."""
        while self._arrivals and self._arrivals[0] < now - FIRST_STATUS_S.value:
            self._arrivals.popleft()
        seconds = max(len(self._arrivals), len(self._waiting)) * _SECONDS_FOR_EACH
        return min(max(_LEAST_SECONDS, seconds), FIRST_STATUS_S.value)

    def _due(self, ref: Ref, pause: float) -> float:
        waiting = self._waiting[ref]
        changed = max(waiting.changed, self._latest[ref.namespace])
        return min(changed + pause, waiting.appeared + _PATIENCE * pause)
