"""Our HTTP/2 transport in rare cases, and with grpcio as the other side.

tests/conformance/test_transport.py has the rules that every transport follows.
"""

import asyncio

import grpc
import pytest

from peerd.limits import PEER_MESSAGE_BYTES, hits
from peerd.transport.base import StatusCode, StreamClosed
from peerd.transport.http2 import Http2Channel, Http2Server, join_address, split_address
from peerd.transport.http2_options import Http2Options
from peerd.transport.tls import FixedTls
from tests.support.builders.mesh_certs import Authority
from tests.support.rigs.peering import TestTls
from tests.support.rigs.streams import echo
from tests.support.waiting import cancel

ECHO, FAIL, HOLD = "/t.T/Echo", "/t.T/Fail", "/t.T/Hold"


class Service:
    def __init__(self):
        self.held = asyncio.Event()
        self.let_go = asyncio.Event()

    async def hold(self, _stream):
        self.held.set()
        await self.let_go.wait()


@pytest.fixture
def service():
    return Service()


@pytest.fixture
async def server(service):
    server = Http2Server(
        "127.0.0.1:0",
        {ECHO: echo, HOLD: service.hold},
        options=Http2Options(
            max_message=PEER_MESSAGE_BYTES._replace(value=1 << 20),
            stream_window=1 << 16,
            connection_window=1 << 20,
        ),
    )
    address = await server.start()
    yield split_address(address)
    service.let_go.set()
    await server.close(0)


@pytest.fixture
async def channel(server):
    channel = Http2Channel(*server)
    yield channel
    await channel.close()


@pytest.mark.parametrize("size", [0, 1, 16_384, 65_535, 65_536, 1 << 20])
async def test_messages_larger_than_every_window_arrive_whole(channel, size):
    stream = await channel.open(ECHO)
    message = bytes(index % 251 for index in range(size))
    await stream.send(message)
    assert await stream.receive() == message


async def test_a_message_over_the_limit_ends_the_stream_before_it_is_read(channel):
    before = hits(PEER_MESSAGE_BYTES)
    stream = await channel.open(ECHO)
    sending = asyncio.ensure_future(stream.send(b"x" * ((1 << 20) + 1)))
    with pytest.raises(StreamClosed) as closed:
        await stream.receive()
    await asyncio.gather(sending, return_exceptions=True)
    assert closed.value.code is StatusCode.RESOURCE_EXHAUSTED
    assert "a message of 1048577 bytes is over the limit of 1048576" in closed.value.message
    assert hits(PEER_MESSAGE_BYTES) == before + 1
    other = await channel.open(ECHO)
    await other.send(b"the connection goes on")
    assert await other.receive() == b"the connection goes on"


async def test_a_send_that_waits_for_the_far_end_can_be_cancelled(channel, service):
    stream = await channel.open(HOLD)
    await stream.send(b"x" * 60_000)
    second = asyncio.ensure_future(stream.send(b"x" * 60_000))
    await service.held.wait()
    other = await channel.open(ECHO)
    await other.send(b"others pass")
    assert await other.receive() == b"others pass"
    assert not second.done()
    second.cancel()
    with pytest.raises(asyncio.CancelledError):
        await second


async def test_a_cancelled_receive_loses_nothing(channel):
    stream = await channel.open(ECHO)
    waiting = asyncio.ensure_future(stream.receive())
    await asyncio.sleep(0)
    await cancel(waiting)
    await stream.send(b"kept")
    assert await stream.receive() == b"kept"


async def test_a_stream_ends_when_its_connection_is_lost(channel, service, server):
    stream = await channel.open(HOLD)
    await service.held.wait()
    channel._connection.abort()
    with pytest.raises(StreamClosed) as closed:
        await stream.receive()
    assert closed.value.code is StatusCode.UNAVAILABLE
    again = await channel.open(ECHO)
    await again.send(b"a new connection")
    assert await again.receive() == b"a new connection"


async def test_invalid_bytes_on_the_port_do_not_affect_other_clients(server, channel):
    stream = await channel.open(ECHO)
    for rubbish in (
        b"GET / HTTP/1.1\r\n\r\n",
        bytes(range(256)) * 40,
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\xff\xff",
    ):
        reader, writer = await asyncio.open_connection(*server)
        writer.write(rubbish)
        writer.write_eof()
        await reader.read()
        writer.close()
        await writer.wait_closed()
    await stream.send(b"still here")
    assert await stream.receive() == b"still here"


async def test_a_silent_far_end_is_noticed_by_ping():
    accepted = []

    async def swallow(reader, writer):
        accepted.append(writer)
        while await reader.read(4096):
            pass
        writer.close()

    hole = await asyncio.start_server(swallow, "127.0.0.1", 0)
    port = hole.sockets[0].getsockname()[1]
    channel = Http2Channel("127.0.0.1", port, options=Http2Options(keepalive=0.5, keepalive_timeout=0.05))
    stream = await channel.open(ECHO)
    with pytest.raises(StreamClosed) as closed:
        await asyncio.wait_for(stream.receive(), 30)
    assert "silent" in closed.value.message
    await channel.close()
    hole.close()
    for writer in accepted:
        writer.close()


async def test_a_rotated_certificate_serves_the_next_connection():
    root = Authority("root")
    old, new = Authority("old", root), Authority("new", root)

    source = TestTls(old.leaf())
    server = Http2Server("127.0.0.1:0", {ECHO: echo}, tls=source)
    target = split_address(await server.start())
    first = Http2Channel(*target, tls=FixedTls(old.leaf()))
    stream = await first.open(ECHO)
    source.material = new.leaf()
    second = Http2Channel(*target, tls=FixedTls(old.leaf()))
    fresh = await second.open(ECHO)
    assert fresh.certificate is not None
    assert stream.certificate.issuer_key_sha256 == old.key_sha256
    assert fresh.certificate.issuer_key_sha256 == new.key_sha256
    await stream.send(b"the old connection goes on")
    assert await stream.receive() == b"the old connection goes on"
    await first.close()
    await second.close()
    await server.close(0)


# -- grpcio as the foreign side -----------------------------------------------------------------------------


async def test_our_client_works_with_a_grpcio_server():
    async def echo(messages, context):
        async for message in messages:
            yield message

    async def fail(messages, context):
        await context.abort(grpc.StatusCode.PERMISSION_DENIED, "ünd %")
        yield b""

    foreign = grpc.aio.server()
    foreign.add_generic_rpc_handlers(
        [
            grpc.method_handlers_generic_handler(
                "t.T",
                {
                    "Echo": grpc.stream_stream_rpc_method_handler(echo),
                    "Fail": grpc.stream_stream_rpc_method_handler(fail),
                },
            )
        ]
    )
    port = foreign.add_insecure_port("127.0.0.1:0")
    await foreign.start()
    channel = Http2Channel("127.0.0.1", port)
    stream = await channel.open(ECHO)
    for message in (b"", b"one", b"x" * 3_000_000):
        await stream.send(message)
        assert await stream.receive() == message
    await stream.half_close()
    assert await stream.receive() is None
    refused = await channel.open(FAIL)
    with pytest.raises(StreamClosed) as closed:
        await refused.receive()
    assert (closed.value.code, closed.value.message) == (StatusCode.PERMISSION_DENIED, "ünd %")
    await channel.close()
    await foreign.stop(0)


@pytest.mark.parametrize(
    ("text", "parts"), [("127.0.0.1:80", ("127.0.0.1", 80)), ("[::1]:0", ("::1", 0)), (":15012", ("", 15012))]
)
def test_addresses_are_split_and_joined(text, parts):
    assert split_address(text) == parts
    assert join_address(*parts) == text


@pytest.mark.parametrize("text", ["localhost", "1.2.3.4:", "a:b", ""])
def test_an_invalid_address_is_refused(text):
    with pytest.raises(ValueError, match="HOST:PORT"):
        split_address(text)
