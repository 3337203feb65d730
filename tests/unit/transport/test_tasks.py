"""When one of several tasks ends, the others are cancelled."""

import asyncio

import pytest

from peerd.limits import SLICE_MS
from peerd.transport.tasks import Slice, first_of, run_in_turns


async def _for_ever():
    await asyncio.Event().wait()


async def _failing(error):
    raise error


async def test_the_first_one_to_end_cancels_the_others():
    tasks = [asyncio.ensure_future(_for_ever()), asyncio.ensure_future(asyncio.sleep(0))]
    await first_of(tasks)
    assert tasks[0].cancelled()


async def test_if_several_tasks_fail_at_once_the_first_in_order_counts():
    tasks = [asyncio.ensure_future(_failing(error)) for error in (KeyError("a"), ValueError("b"))]
    with pytest.raises(KeyError, match="a"):
        await first_of(tasks)


async def test_cancelling_it_leaves_no_task_behind():
    tasks = [asyncio.ensure_future(_for_ever()) for _ in range(2)]
    waiting = asyncio.ensure_future(first_of(tasks))
    await asyncio.sleep(0)
    waiting.cancel()
    with pytest.raises(asyncio.CancelledError):
        await waiting
    assert all(task.cancelled() for task in tasks)


async def test_other_tasks_run_at_each_yield_of_long_work():
    seen = []

    def steps():
        for number in range(3):
            seen.append(f"step {number}")
            yield
        return "done"

    async def other():
        for number in range(2):
            seen.append(f"other {number}")
            await asyncio.sleep(0)

    beside = asyncio.ensure_future(other())
    assert await run_in_turns(steps()) == "done"
    await beside
    assert seen == ["step 0", "other 0", "step 1", "other 1", "step 2"]


async def test_an_error_in_long_work_is_raised():
    def steps():
        yield
        raise ValueError("in the second step")

    with pytest.raises(ValueError, match="in the second step"):
        await run_in_turns(steps())


async def test_a_slice_pauses_only_when_it_is_over(monkeypatch):
    now, others = 0.0, []
    monkeypatch.setattr(Slice, "clock", staticmethod(lambda: now))
    work = Slice()
    asyncio.get_running_loop().call_soon(others.append, "ran")
    await work.pause()
    assert not others
    now += SLICE_MS.value / 1000
    await work.pause()
    assert others
    assert not work.is_over()
