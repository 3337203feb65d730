"""Hostile control planes that dial us are disconnected with a reason. An honest peer is not affected."""

import asyncio
from contextlib import suppress

import pytest

from peerd.limits import NAMES_PER_STREAM, PEER_METADATA_CHARACTERS, PEER_REST_S, hits
from peerd.model.resource import DELTA_METHOD, FEDERATED_SERVICE, PEER_INFO
from peerd.peering.core.heartbeat import HeartbeatRules
from peerd.peering.core.messages import HEARTBEAT_METHOD, Hello, encode_heartbeat
from peerd.transport.base import StatusCode, StreamClosed
from peerd.transport.http2 import split_address
from peerd.xds.core.messages import delta_request
from tests.support.fakes.hostile import healthy
from tests.support.fakes.stepping import SteppedTime
from tests.support.rigs.peering import inbound, service
from tests.support.rigs.streams import ending
from tests.support.waiting import until


@pytest.fixture
async def clusters(new_peer):
    """Return three clusters. East is an honest peer that dials west. The third cluster is not started."""
    west, east, other = (new_peer(name) for name in ("west", "east", "other"))
    await west.start(service("reviews", 3))
    await east.start()
    await east.sync_with(west)
    return west, east, other


async def dial(west, other, hello):
    channel = other.connect(*split_address(west.address))
    return channel, await channel.open(DELTA_METHOD, hello.metadata())


@pytest.mark.parametrize(
    ("message", "code", "words"),
    [
        (b"\xff" * 100, StatusCode.INVALID_ARGUMENT, "not a DeltaDiscoveryRequest"),
        (delta_request(""), StatusCode.INVALID_ARGUMENT, "without type_url"),
        (b"\0" * (5 << 20), StatusCode.RESOURCE_EXHAUSTED, "over the limit of 4194304"),
        (
            delta_request(FEDERATED_SERVICE, subscribe=tuple(f"shop/s{n}" for n in range(50_001))),
            StatusCode.RESOURCE_EXHAUSTED,
            "50001 names in one request, the limit is 50000; subscribe to the wildcard instead",
        ),
    ],
    ids=["rubbish", "no-type", "huge-message", "names-without-end"],
)
async def test_a_dialler_that_breaks_the_protocol_is_told_why(clusters, message, code, words):
    west, east, other = clusters
    channel, stream = await dial(west, other, Hello("other", "one"))
    with suppress(StreamClosed):  # a large message is refused while it is still being sent
        await stream.send(message)
    closed = await ending(stream)
    assert (closed.code, words in closed.message) == (code, True), closed.message
    await channel.close()
    assert [peer.hello.cluster for peer in inbound(west.service)] == ["east"]
    await healthy(east, west)
    assert NAMES_PER_STREAM.value == 50_000


async def test_a_dialler_with_too_long_names_is_refused_with_the_reason(clusters):
    west, east, other = clusters
    before = hits(PEER_METADATA_CHARACTERS)
    channel, stream = await dial(west, other, Hello("x" * 20_000, "one"))
    closed = await ending(stream)
    assert closed.code is StatusCode.INVALID_ARGUMENT
    assert "longer than 253" in closed.message
    assert hits(PEER_METADATA_CHARACTERS) == before + 1
    await channel.close()
    await healthy(east, west)


async def test_a_dialler_that_never_acknowledges_is_disconnected_despite_heartbeats(new_peer):
    """It gets one response, and is disconnected only after the minutes that a busy one may need."""
    clock = SteppedTime()
    rules = HeartbeatRules(PEER_REST_S.value / 4, PEER_REST_S.value / 2)
    west = new_peer("west", clock=clock, rules=rules)
    other = new_peer("other")
    await west.start(service("reviews", 3))
    hello = Hello("other", "one")
    channel, stream = await dial(west, other, hello)
    await stream.send(delta_request(PEER_INFO, subscribe=("*",)))
    beats = await channel.open(HEARTBEAT_METHOD, hello.metadata())
    assert await stream.receive() is not None
    ended = asyncio.ensure_future(ending(stream))
    before = hits(PEER_REST_S)
    beat = 0
    while not ended.done():
        beat += 1
        assert beat < 20, "the dialler was not disconnected"
        await beats.send(encode_heartbeat(beat))
        await beats.receive()
        await clock.advance(rules.interval)
        west.service.commit([("shop/reviews", service("reviews", 3 + beat))])  # a change wakes the stream
        await asyncio.wait({ended}, timeout=0.05 if clock.monotonic() < PEER_REST_S.value else 2)
    closed = ended.result()
    assert closed.code is StatusCode.ABORTED
    assert "no ACK of" in closed.message
    assert beat * rules.interval >= 600
    assert hits(PEER_REST_S) == before + 1
    await channel.close()


async def test_a_dialler_that_flaps_leaves_nothing_behind(clusters):
    west, east, other = clusters

    async def flap(number):
        channel, stream = await dial(west, other, Hello("other", f"one-{number % 3}"))
        await stream.send(delta_request(FEDERATED_SERVICE, subscribe=("*",)))
        await channel.close()

    for _ in range(10):
        await asyncio.gather(*(flap(number) for number in range(10)))
    await healthy(east, west)
    await until(lambda: [peer.hello.cluster for peer in inbound(west.service)] == ["east"])
    key = east.gateway(west).key
    assert east.row(key).attempts == 0, "the honest peer must not lose its stream"
