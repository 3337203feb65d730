"""The simulated network has exactly the faults that a test sets."""

import asyncio
from random import Random

import pytest

from peerd.transport.base import StatusCode, StreamClosed
from tests.simulation.loop import run
from tests.simulation.network import Fabric, Host
from tests.support.rigs.streams import echo
from tests.support.rigs.virtual import virtual

METHOD = "/x/Echo"


async def opened():
    fabric = Fabric(Random(1), latency=(1.0, 1.0))
    server = Host(fabric, "b").listen("b:1", {METHOD: echo}, None)
    await server.start()
    return fabric, await Host(fabric, "a").connect("b", 1).open(METHOD)


def now():
    return round(asyncio.get_running_loop().time(), 2)


def test_a_message_takes_its_time():
    async def main():
        _, stream = await opened()
        start = now()
        await stream.send(b"x")
        assert await stream.receive() == b"x"
        return round(now() - start, 1)

    assert run(main()) == 2.0


@virtual
async def test_as_in_tcp_messages_on_a_cut_link_arrive_once_it_is_mended():
    fabric, stream = await opened()
    link = fabric.link("b", "a")
    link.cut = True
    await stream.send(b"x")
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(60):
            await stream.receive()
    link.mend()
    assert await stream.receive() == b"x"


@virtual
async def test_nobody_connects_across_a_cut():
    fabric, _ = await opened()
    fabric.link("b", "a").cut = True
    with pytest.raises(StreamClosed) as caught:
        await Host(fabric, "a").connect("b", 1).open(METHOD)
    assert caught.value.code is StatusCode.UNAVAILABLE


@virtual
async def test_a_half_open_connection_is_lost_at_one_end_only():
    fabric, stream = await opened()
    (connection,) = fabric.between("a", "b")
    connection.vanish("b")
    await stream.send(b"into the void")
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(600):
            await stream.receive()


@virtual
async def test_a_dropped_connection_is_noticed_by_both_ends():
    fabric, stream = await opened()
    (connection,) = fabric.between("a", "b")
    connection.drop()
    with pytest.raises(StreamClosed) as caught:
        await stream.receive()
    assert caught.value.code is StatusCode.UNAVAILABLE
    await asyncio.sleep(5)
    assert not fabric.connections


def test_a_throttled_link_takes_as_long_as_the_bytes_need():
    async def main():
        fabric, stream = await opened()
        fabric.link("a", "b").bytes_per_second = 10.0
        start = now()
        await stream.send(b"x" * 100)
        await stream.receive()
        return round(now() - start)

    assert run(main()) == 12
