"""How tests wait for a state that has no event: `until` in a coroutine, `eventually` elsewhere."""

import asyncio
import inspect
import time

PATIENCE = 60.0  # seconds; a test that passes never waits that long


async def until(look, holds=bool, *, what="", seconds=PATIENCE, pause=0.02, retry=()):
    """Call *look*, which may be asynchronous, until *holds* accepts its result. Return that result.

    The errors in *retry* mean "not yet". *what* is a text for the failure, or a function that makes one.
    """
    last = None
    try:
        async with asyncio.timeout(seconds):
            while True:
                try:
                    result = look()
                    last = await result if inspect.iscoroutine(result) else result
                    if holds(last):
                        return last
                except retry as error:
                    last = error
                await asyncio.sleep(pause)
    except TimeoutError as error:
        raise _failure(what, seconds, last) from error


def eventually(look, what="", *, seconds=3 * PATIENCE, pause=0.1):
    """Call *look* until its result is true, and return that result."""
    end = time.monotonic() + seconds
    while not (last := look()):
        if time.monotonic() > end:
            raise _failure(what, seconds, last)
        time.sleep(pause)
    return last


def _failure(what, seconds, last):
    return AssertionError(
        f"not within {seconds:g} s: {what() if callable(what) else what}; last seen: {last!r}"
    )


async def cancel(*tasks):
    """Cancel the tasks, and wait until they have ended."""
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
