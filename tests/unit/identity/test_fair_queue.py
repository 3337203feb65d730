"""A FairQueue shares its turns equally among callers, not among requests."""

import asyncio

import pytest

from peerd.identity.fair_queue import FairQueue, QueueFullError
from tests.support.waiting import cancel


class Work:
    """Requests to a FairQueue. Each one records the start of its turn, which lasts until `end` is called."""

    def __init__(self, at_once=1):
        self.turns = FairQueue(at_once)
        self.order = []
        self.go_on = asyncio.Semaphore(0)

    def ask(self, caller, places=100):
        return asyncio.ensure_future(self._ask(caller, places))

    async def end(self, count):
        for _ in range(count):
            self.go_on.release()
            for _ in range(5):
                await asyncio.sleep(0)

    async def _ask(self, caller, places):
        async with self.turns.take(caller, places):
            self.order.append(caller)
            await self.go_on.acquire()


async def test_a_frequent_caller_waits_only_behind_its_own_requests():
    work = Work()
    asked = [work.ask(caller) for caller in ("a", "a", "a", "a", "b", "c", "b")]
    await asyncio.sleep(0)
    await work.end(len(asked))
    await asyncio.gather(*asked)
    assert work.order == ["a", "a", "b", "c", "a", "b", "a"]
    assert not work.turns.taken


async def test_a_full_queue_drops_a_request_of_the_caller_with_the_most():
    work = Work()
    greedy = [work.ask("a", places=4) for _ in range(4)]
    await asyncio.sleep(0)
    refused = work.ask("a", places=4)
    honest = work.ask("b", places=4)
    await asyncio.sleep(0)
    late = work.ask("c", places=4)
    await work.end(4)
    outcomes = await asyncio.gather(*greedy, refused, honest, late, return_exceptions=True)
    assert [type(each) for each in outcomes] == [
        type(None),
        type(None),
        QueueFullError,
        QueueFullError,
        QueueFullError,
        type(None),
        type(None),
    ]


@pytest.mark.parametrize("at_once", [1, 2])
async def test_a_caller_that_leaves_frees_its_places(at_once):
    work = Work(at_once)
    asked = [work.ask(caller) for caller in ("a", "b", "c", "d")]
    await asyncio.sleep(0)
    asked[2].cancel()
    work.go_on.release()
    await asyncio.sleep(0)
    await cancel(*asked)
    assert not work.turns.taken
    last = work.ask("e")
    await work.end(1)
    await last
