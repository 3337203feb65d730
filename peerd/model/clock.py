"""The interface of a clock. It is passed to code that must not read the system time directly."""

from typing import Protocol


class Clock(Protocol):
    """Seconds as floats."""

    def time(self) -> float:
        """Return the wall-clock time, in seconds since 1970."""

    def monotonic(self) -> float:
        """Return the seconds since an arbitrary moment. The value never decreases."""
