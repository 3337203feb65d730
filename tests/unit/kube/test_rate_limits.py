"""The writer's loop, and the limit on how often each object is written."""

import asyncio

from peerd.kube.rate_limits import ObjectLimits, keep_working


def test_an_object_may_be_written_in_a_burst_and_then_at_a_rate():
    limits = ObjectLimits(0.1, 3)
    for _ in range(3):
        assert limits.wait("a", 0.0) == 0
        limits.take("a", 0.0)
    assert 9.9 < limits.wait("a", 0.0) <= 10
    assert limits.wait("b", 0.0) == 0
    assert limits.wait("a", 10.0) == 0


def test_only_objects_that_were_written_lately_are_remembered():
    limits = ObjectLimits(0.1, 5)
    for number in range(1000):
        limits.take(number, float(number))
    assert len(limits._buckets) <= 12


async def test_the_loop_works_when_it_is_due_and_when_it_is_woken():
    """`work` returns the seconds until its next run. A wake-up starts that run earlier."""
    wake, answers, done = asyncio.Event(), [0.0, 0.0, None, None], asyncio.Event()
    calls = 0

    async def work():
        nonlocal calls
        calls += 1
        if answers[calls - 1] is None:
            done.set()
        return answers[calls - 1]

    running = asyncio.ensure_future(keep_working(work, wake))
    await asyncio.wait_for(done.wait(), 30)
    assert calls == 3
    done.clear()
    wake.set()
    await asyncio.wait_for(done.wait(), 30)
    assert calls == 4
    running.cancel()


async def test_a_wake_up_during_the_work_is_not_lost():
    wake, second = asyncio.Event(), asyncio.Event()
    calls = 0

    async def work():
        nonlocal calls
        calls += 1
        if calls == 1:
            wake.set()
        else:
            second.set()

    running = asyncio.ensure_future(keep_working(work, wake))
    await asyncio.wait_for(second.wait(), 30)
    running.cancel()
