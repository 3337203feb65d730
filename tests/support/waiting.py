"""How tests wait for a state: `until` in a coroutine, `eventually` elsewhere."""

import asyncio
import inspect
import time
from contextlib import asynccontextmanager
from pathlib import Path

PATIENCE = 60.0  # seconds; a test that passes never waits that long


async def until(look, holds=bool, *, what="", seconds=PATIENCE, pause=0.02, retry=(), changed=None):
    """Call *look*, which may be asynchronous, until *holds* accepts its result. Return that result.

    The errors in *retry* mean "not yet". *what* is a text for the failure, or a function that makes one.
    With the event *changed*, look whenever it is set, so that no brief state is missed.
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
                if changed is None:
                    await asyncio.sleep(pause)
                else:
                    changed.clear()
                    await changed.wait()
    except TimeoutError as error:
        raise _failure(what, seconds, last) from error


def eventually(look, what="", *, holds=bool, seconds=3 * PATIENCE, pause=0.1):
    """Call *look* until *holds* accepts its result, and return that result."""
    end = time.monotonic() + seconds
    while not holds(last := look()):
        if time.monotonic() > end:
            raise _failure(what, seconds, last)
        time.sleep(pause)
    return last


def eventually_equal(look, expected, what="", *, seconds=PATIENCE):
    return eventually(look, what, holds=lambda seen: seen == expected, seconds=seconds, pause=0.3)


def has_ended(pid):
    """Tell whether a process has ended that is no child of this one."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] == "Z"
    except FileNotFoundError, ProcessLookupError:
        return True


def _failure(what, seconds, last):
    return AssertionError(
        f"not within {seconds:g} s: {what() if callable(what) else what}; last seen: {last!r}"
    )


async def cancel(*tasks):
    """Cancel the tasks, and wait until they have ended."""
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)


@asynccontextmanager
async def background(*coroutines):
    """Run the coroutines during the block. None of them may end by itself."""
    tasks = [asyncio.ensure_future(each) for each in coroutines]
    try:
        yield
        assert not any(task.done() for task in tasks), tasks
    finally:
        await cancel(*tasks)
