"""Small messages of peers are imported in rounds."""

import asyncio

from peerd.limits import PEER_ROUND_MS
from peerd.peering.rounds import Rounds
from tests.support.virtual import virtual

ROUND = PEER_ROUND_MS.value


async def history(*links):
    """Each link is (millisecond, messages). Return when each message was imported, and each publication."""
    loop, events = asyncio.get_running_loop(), []
    began = loop.time()

    async def note(event="published"):
        events.append((round((loop.time() - began) * 1000), event))

    async def link(arrival, messages):
        await asyncio.sleep(arrival / 1000)
        for message in messages:
            await rounds.wait()
            await note(message)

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
async def test_messages_that_follow_share_the_next_round_even_if_one_link_has_several():
    events = await history((0, "a"), (1, "bc"), (ROUND - 1, "d"))
    assert events[2:] == [(ROUND, "b"), (ROUND, "c"), (ROUND, "d"), (ROUND, "published")]
