"""Which streams may start, and how many bytes of first answers may be in transit at once."""

import asyncio

import pytest

from peerd.limits import FIRST_ANSWER_BYTES, FIRST_ANSWERS_WAITING, NEW_STREAMS_PER_S, STREAMS, hits
from peerd.transport.base import StatusCode, StreamClosed
from peerd.xds.admission import Admission, AdmissionLimits, FirstAnswers
from tests.support.rigs.delta import FakeClock
from tests.support.waiting import cancel


async def refused(admission):
    with pytest.raises(StreamClosed) as caught:
        await admission.enter()
    return caught.value


async def test_new_streams_are_rate_limited_with_a_burst_of_one_second():
    clock = FakeClock()
    admission = Admission(AdmissionLimits(streams_per_second=1000, streams=10_000), clock)
    before = hits(NEW_STREAMS_PER_S)
    for _ in range(1000):
        await admission.enter()
    waiting = [asyncio.ensure_future(admission.enter()) for _ in range(1000)]
    await asyncio.sleep(0)
    closed = await refused(admission)
    assert closed.code is StatusCode.RESOURCE_EXHAUSTED
    assert "1000 new streams a second" in closed.message
    assert hits(NEW_STREAMS_PER_S) == before + 1
    await cancel(*waiting)
    clock.now += 2
    await admission.enter()


async def test_open_streams_are_bounded_and_places_are_given_back():
    admission = Admission(AdmissionLimits(streams=1), FakeClock())
    before = hits(STREAMS)
    await admission.enter()
    assert (await refused(admission)).code is StatusCode.RESOURCE_EXHAUSTED
    assert hits(STREAMS) == before + 1
    admission.leave()
    await admission.enter()


async def test_memory_in_use_refuses_new_streams():
    used = 99
    admission = Admission(AdmissionLimits(memory=100), FakeClock(), resident=lambda: used)
    await admission.enter()
    used = 101
    closed = await refused(admission)
    assert closed.code is StatusCode.RESOURCE_EXHAUSTED
    assert "101 bytes of memory" in closed.message


async def test_not_ready_and_draining_are_unavailable_with_the_reason():
    reason = "the sources have not been read yet"
    admission = Admission(AdmissionLimits(), FakeClock(), ready=lambda: reason)
    closed = await refused(admission)
    assert (closed.code, closed.message) == (StatusCode.UNAVAILABLE, f"not ready: {reason}")
    reason = ""
    await admission.enter()
    admission.drain()
    closed = await refused(admission)
    assert closed.code is StatusCode.UNAVAILABLE
    assert closed.message.startswith("draining")


async def test_first_answers_wait_in_turn_for_bytes():
    answers = FirstAnswers(AdmissionLimits(first_answer_bytes=100))
    before = hits(FIRST_ANSWER_BYTES)
    await answers.take(60)
    order = []

    async def take(size):
        await answers.take(size)
        order.append(size)

    tasks = [asyncio.ensure_future(take(size)) for size in (50, 10, 40)]
    await asyncio.sleep(0)
    assert order == [], "the request for 10 would fit, but it must wait for the earlier one"
    answers.give(60)
    await asyncio.gather(*tasks)
    assert order == [50, 10, 40]
    assert hits(FIRST_ANSWER_BYTES) == before + 3
    assert answers.used == 100


async def test_one_answer_larger_than_the_bound_may_go_alone():
    answers = FirstAnswers(AdmissionLimits(first_answer_bytes=10))
    await answers.take(1000)
    assert answers.used == 1000


async def test_with_a_full_queue_a_stream_is_asked_to_retry_later():
    answers = FirstAnswers(AdmissionLimits(first_answer_bytes=10, first_answers_waiting=1))
    await answers.take(10)
    waiting = asyncio.ensure_future(answers.take(10))
    await asyncio.sleep(0)
    before = hits(FIRST_ANSWERS_WAITING)
    with pytest.raises(StreamClosed) as caught:
        await answers.take(10)
    assert caught.value.code is StatusCode.RESOURCE_EXHAUSTED
    assert hits(FIRST_ANSWERS_WAITING) == before + 1
    await cancel(waiting)


async def test_a_stream_that_is_cancelled_just_before_its_turn_ends_as_cancelled():
    answers = FirstAnswers(AdmissionLimits(first_answer_bytes=10))
    await answers.take(10)
    waiting = asyncio.ensure_future(answers.take(10))
    await asyncio.sleep(0)
    waiting.cancel()
    answers.give(10)
    await asyncio.wait({waiting})
    assert waiting.cancelled()
    assert answers.used == 0


async def test_a_stream_that_ends_while_it_waits_leaves_no_bytes_behind():
    answers = FirstAnswers(AdmissionLimits(first_answer_bytes=10))
    await answers.take(10)
    early, late = (asyncio.ensure_future(answers.take(10)) for _ in range(2))
    await asyncio.sleep(0)
    await cancel(early)
    answers.give(10)
    late.cancel()  # cancelled at the moment when its turn comes
    await asyncio.gather(late, return_exceptions=True)
    assert answers.used == 0
