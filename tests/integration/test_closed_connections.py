"""Closed connections are freed without the garbage collector, because full collections are very rare."""

import gc
from collections import Counter
from contextlib import suppress

import pytest

from peerd.model.resource import ADDRESS, DELTA_METHOD
from peerd.transport.address import split_address
from peerd.transport.base import StreamClosed
from peerd.transport.http2 import Http2Channel
from peerd.xds.core.messages import Node, delta_request
from tests.support.builders.mesh_certs import Authority
from tests.support.rigs.ads import running_ads
from tests.support.rigs.peering import service
from tests.support.waiting import until

NODE = Node("ztunnel~10.0.0.1~z.istio-system~istio-system.svc.cluster.local", "", {})
LARGE = {"DeltaServer", "Http2Connection", "Http2Stream", "PeerSession", "TlsConnection"}


@pytest.fixture(autouse=True)
def _no_collector():
    gc.collect(0)
    gc.disable()
    yield
    gc.enable()


def alive():
    """Count the objects of connections that this test made. They all stay in the youngest generation."""
    return Counter(name for each in gc.get_objects(0) if (name := type(each).__name__) in LARGE)


async def all_freed():
    await until(alive, lambda found: not found)


@pytest.mark.parametrize("ending", ["the client leaves", "a bad request", "the server drains"])
async def test_the_stream_of_a_ztunnel_is_freed(ending):
    async def ztunnel(ads):
        channel = Http2Channel(*split_address(ads.address), tls=None)
        stream = await channel.open(DELTA_METHOD)
        await stream.send(delta_request(ADDRESS, node=NODE))
        await stream.receive()
        assert alive()["DeltaServer"] == 1
        if ending != "the client leaves":
            await (stream.send(b"\xff") if ending == "a bad request" else ads.service.drain(0))
            with suppress(StreamClosed):
                await stream.receive()
        await channel.close()

    async with running_ads() as ads:
        await ztunnel(ads)
        await all_freed()


@pytest.mark.parametrize("ending", ["the server stops", "the link is removed"])
async def test_both_ends_of_a_link_are_freed(ending, new_peer):
    east, west = new_peer("east"), new_peer("west")
    await east.start()
    await west.start(service("reviews"))
    key = await east.sync_with(west)
    assert alive().keys() == LARGE
    await (west.hang_up() if ending == "the server stops" else east.dialer.unlink(key))
    await all_freed()


async def test_a_connection_whose_handshake_fails_is_freed(new_peer):
    east, west = new_peer("east"), new_peer("west", Authority("west", Authority("another root")))
    await east.start()
    await west.start()
    key = east.link(west)
    await east.until(lambda: east.row(key).attempts > 0)
    await all_freed()
