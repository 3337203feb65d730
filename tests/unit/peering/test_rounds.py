"""Small messages of peers are imported in rounds."""

import asyncio

from peerd.limits import PEER_ROUND_MS
from peerd.peering.rounds import Rounds
from tests.support.rigs.virtual import virtual

ROUND = PEER_ROUND_MS.value


async def history(*links):
    """A link is (start, messages) or (start, messages, pause). Times are in milliseconds."""
    loop, events = asyncio.get_running_loop(), []
    began = loop.time()

    async def note(event="published"):
        events.append((round((loop.time() - began) * 1000), event))

    async def link(start, messages, pause=0):
        await asyncio.sleep(start / 1000)
        previous = float("-inf")
        for message in messages:
            if rounds.must_wait(round(loop.time() - previous, 6)):
                await rounds.wait()
            previous = loop.time()
            await note(message)
            await asyncio.sleep(pause / 1000)

    rounds = Rounds(note)
    running = asyncio.create_task(rounds.run())
    await asyncio.gather(*(link(*each) for each in links))
    await asyncio.sleep(1)
    running.cancel()
    return events


@virtual
async def test_a_message_after_a_quiet_time_does_not_wait():
    assert await history((0, "a"), (500, "b")) == [(0, "a"), (0, "published"), (500, "b"), (500, "published")]


@virtual
async def test_messages_of_other_links_that_follow_share_the_next_round():
    events = await history((0, "a"), (1, "b"), (ROUND - 1, "c"))
    assert events[2:] == [(ROUND, "b"), (ROUND, "c"), (ROUND, "published")]


@virtual
async def test_a_busy_link_does_not_wait_if_it_is_alone():
    events = await history((0, "abcd", 10))
    assert events == [(0, "a"), (0, "published"), (10, "b"), (20, "c"), (30, "d")]


@virtual
async def test_a_busy_link_joins_a_round_that_another_link_waits_for():
    events = await history((0, "abcd", 10), (15, "x"))
    assert events[2:] == [(10, "b"), (ROUND, "x"), (ROUND, "c"), (ROUND, "published"), (ROUND + 10, "d")]
