"""Thousands of links that start together must leave room for local changes."""

import asyncio
from contextlib import AsyncExitStack
from itertools import pairwise

from peerd.limits import PEER_SYNCS
from peerd.peering.syncs import Syncs


async def fill(stack, syncs):
    for _ in range(PEER_SYNCS.value):
        await stack.enter_async_context(syncs.importing())


async def dial(syncs):
    async with syncs.dialling():
        return asyncio.get_running_loop().time()


async def test_links_dial_one_after_another():
    syncs = Syncs()
    times = await asyncio.gather(*(dial(syncs) for _ in range(5)))
    assert all(later - earlier >= 0.01 for earlier, later in pairwise(times))


async def test_no_link_dials_while_there_is_no_room_for_its_services(monkeypatch):
    monkeypatch.setattr("peerd.peering.syncs._LONGEST_TURN", 60)
    syncs = Syncs()
    async with AsyncExitStack() as stack:
        await fill(stack, syncs)
        dialling = asyncio.create_task(dial(syncs))
        await asyncio.sleep(0.05)
        assert not dialling.done()
    await dialling


async def test_imports_that_never_end_keep_no_peer_away():
    syncs = Syncs()
    async with AsyncExitStack() as stack, asyncio.timeout(10):
        await fill(stack, syncs)
        assert await dial(syncs)
