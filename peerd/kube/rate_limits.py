"""How fast peerd writes: a rate limit for each object, and a pause for an overloaded API server."""

import asyncio
import random
from collections.abc import Awaitable, Callable, Hashable
from itertools import islice

from peerd.kube.base import TOO_MANY_REQUESTS, ApiError, ApiUnreachableError
from peerd.model.clock import Clock
from peerd.model.retry import TokenBucket, retry_wait
from peerd.transport.tasks import is_set_within

_LONGEST_PAUSE = 60.0  # in seconds; this limit holds even if the server asks for a longer wait


class ObjectLimits[Key: Hashable]:
    """A token bucket for each object that was written lately. Times are monotonic."""

    def __init__(self, rate: float, burst: float) -> None:
        self._rate = rate
        self._burst = burst
        self._buckets: dict[Key, TokenBucket] = {}  # the most recently used one is last

    def wait(self, key: Key, now: float) -> float:
        bucket = self._buckets.get(key)
        return 0.0 if bucket is None else bucket.wait(now)

    def take(self, key: Key, now: float) -> None:
        bucket = self._buckets.pop(key, None) or TokenBucket(self._rate, self._burst, now)
        # Each write drops up to two buckets that are full again, so that unused buckets do not pile up.
        for old in [old for old, unused in islice(self._buckets.items(), 2) if unused.is_full(now)]:
            del self._buckets[old]
        self._buckets[key] = bucket
        bucket.take(now)


class Overload:
    """Pauses all writes while the API server rejects everything.

    A request is rejected if the server is unreachable or answers with status 429. The pause begins only after
    requests for several different objects are rejected in a row, because a 429 for one object may come from a
    webhook.
    """

    def __init__(self, clock: Clock, source: random.Random) -> None:
        self._clock = clock
        self._random = source
        # The objects whose requests were rejected since the last success.
        self._rejected: set[Hashable] = set()
        self._until = 0.0

    def succeeded(self) -> None:
        self._rejected.clear()

    def failed(self, key: Hashable, error: Exception) -> float:
        """Count a failed request for object *key*; return the seconds that the server asks us to wait."""
        status, requested = (error.status, error.retry_after) if isinstance(error, ApiError) else (0, 0.0)
        requested = min(requested, _LONGEST_PAUSE)
        if isinstance(error, ApiUnreachableError) or status == TOO_MANY_REQUESTS:
            self._rejected.add(key)
            others = len(self._rejected) - 1
            if others:
                self._until = self._clock.monotonic() + max(requested, retry_wait(others - 1, self._random))
        return requested

    def wait(self) -> float:
        return max(0.0, self._until - self._clock.monotonic())


async def keep_working(work: Callable[[], Awaitable[float | None]], wake: asyncio.Event) -> None:
    """Call *work* in a loop. Between calls, wait for *wake*; *work* returns the timeout for that wait."""
    while True:
        wake.clear()
        wait = await work()
        await is_set_within(wake, wait)
