"""Retry delays and rate limits. The caller supplies the random numbers and the current time."""

from typing import Protocol


class Random(Protocol):
    """The part of `random.Random` that is needed here."""

    def uniform(self, a: float, b: float, /) -> float:
        """Return a random number from *a* to *b*."""


def retry_wait(
    failures: int, random: Random, *, first: float = 1.0, longest: float = 60.0, least: float = 0.5
) -> float:
    """Return the seconds to wait after *failures* earlier failures in a row.

    The wait is random so that the clients of a restarted server do not all return at once.
    """
    bound = min(longest, first * 2.0 ** min(failures, 10))
    return random.uniform(bound * least, bound)


class Backoff:
    """Counts failures and returns longer and longer delays (`retry_wait`) until `reset` is called."""

    __slots__ = ("_first", "_least", "_longest", "_random", "failures")

    def __init__(self, random: Random, *, first: float, longest: float, least: float = 0.5) -> None:
        self._random = random
        self._first = first
        self._longest = longest
        self._least = least
        self.failures = 0

    def next(self, at_least: float = 0.0) -> float:
        """Count a failure and return the seconds to wait. *at_least* is a server's `Retry-After`."""
        wait = retry_wait(
            self.failures, self._random, first=self._first, longest=self._longest, least=self._least
        )
        self.failures += 1
        return max(at_least, wait)

    def reset(self) -> None:
        self.failures = 0


class TokenBucket:
    """Holds up to *burst* tokens and gains *rate* tokens per second. Times are monotonic seconds."""

    __slots__ = ("_burst", "_level", "_rate", "_updated")

    def __init__(self, rate: float, burst: float, now: float) -> None:
        self._rate = rate
        self._burst = burst
        self._level = burst
        self._updated = now

    def wait(self, now: float, tokens: float = 1.0) -> float:
        """Return the seconds until the bucket holds *tokens* tokens."""
        missing = tokens - self._filled(now)
        return missing / self._rate if missing > _ROUNDING else 0.0

    def take(self, now: float, tokens: float = 1.0) -> None:
        """Take tokens from the bucket.

        The number of tokens may go below 0. `wait(now, 0)` then says how long it takes to reach 0.
        """
        self._level = self._filled(now) - tokens
        self._updated = now

    def is_full(self, now: float) -> bool:
        return self._filled(now) >= self._burst - _ROUNDING

    def _filled(self, now: float) -> float:
        return min(self._burst, self._level + (now - self._updated) * self._rate)


# If fewer tokens than this are missing, it is a rounding error. Waiting for them would never end.
_ROUNDING = 1e-6
