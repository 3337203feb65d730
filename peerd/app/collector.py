"""All settings of Python's garbage collector (D61).

A full collection stops peerd for up to a second, so it runs only about once a day. Young objects are
collected all the time. This gives one rule:

**What belongs to a connection must not be in a reference cycle when the connection ends.** Its buffers would
stay until the next full collection, and clients decide how many connections end. Mark the line that breaks
such a cycle with "(D61)". `tests/integration/test_closed_connections.py` finds the cycles that remain.
"""

import asyncio
import gc
from collections.abc import Awaitable, Callable

_THRESHOLDS = (2_500, 3, 100_000)
_FIRST_AFTER_SECONDS = 5.0  # after peerd is ready, so that waiting ztunnels are served first
_YOUNG_CHECK_SECONDS = 1.0


def suspend() -> None:
    """Stop collecting until `manage` takes over. Almost all that a start makes stays in use."""
    gc.disable()


async def manage(ready: Callable[[], Awaitable[object]]) -> None:
    """Run the collector from shortly after *ready* until cancelled."""
    await ready()
    await asyncio.sleep(_FIRST_AFTER_SECONDS)
    freeze_objects()
    await collect_young_objects()


async def collect_young_objects() -> None:
    """Until cancelled, collect the young generations whenever they have grown large.

    Python counts new objects minus freed ones. With thousands of connections, new objects replace old ones,
    so this count stays low while the young generation grows. One collection would then take 70 ms or more.
    """
    while True:
        await asyncio.sleep(_YOUNG_CHECK_SECONDS)
        if _count_young_objects() > _THRESHOLDS[0]:
            gc.collect(1)


def _count_young_objects() -> int:
    """Make, measure and free their list in one call, during which no other thread runs.

    The list also refers to tuples that another thread is still filling, as `tuple(generator)` does. If that
    thread finished one while the list exists, it would get a SystemError, and a debug page would answer 500.
    """
    return next(map(len, map(gc.get_objects, (0,))))


def freeze_objects() -> None:
    """Exclude all existing objects from garbage collection, as they are long-lived. Make collections rare."""
    gc.collect()
    gc.freeze()
    gc.set_threshold(*_THRESHOLDS)
    gc.enable()
