"""TLS with small buffers: how much data a connection keeps, and handshakes that never end."""

import asyncio
import contextlib
import gc
from contextlib import asynccontextmanager
from functools import partial

import pytest
import uvloop

from peerd import limits
from peerd.app.parts import SystemNetwork
from peerd.transport.address import split_address
from peerd.transport.base import StatusCode, StreamClosed
from peerd.transport.http2 import Http2Channel, Http2Server
from peerd.transport.http2_options import Http2Options
from peerd.transport.tasks import CallbackQueue
from peerd.transport.tls import FixedTls, client_context, server_context
from peerd.transport.tls_protocol import TlsConnection, connect
from tests.support.builders.mesh_certs import Authority
from tests.support.rigs.streams import echo
from tests.support.waiting import until

ECHO = "/t.T/Echo"


@pytest.fixture(scope="module")
def tls():
    return FixedTls(Authority("east", Authority("root")).leaf())


async def no_stream(_stream):
    raise AssertionError("a stream came through")


@asynccontextmanager
async def serving(tls, handler=echo, **options):
    server = Http2Server("127.0.0.1:0", {ECHO: handler}, tls=tls, options=Http2Options(**options))
    yield server, split_address(await server.start())
    await server.close(0)


@asynccontextmanager
async def channel_to(address, tls):
    channel = Http2Channel(*address, tls=tls)
    yield channel
    await channel.close()


async def answer(stream, message):
    await stream.send(message)
    return await stream.receive()


class Wire(asyncio.Transport):
    """A TCP connection in memory. Its far end reads when the test calls `take`."""

    def __init__(self):
        super().__init__()
        self.sent = b""
        self.aborted = False

    def write(self, data):
        self.sent += data

    def get_write_buffer_size(self):
        return len(self.sent)

    def close(self):
        pass

    pause_reading = resume_reading = close

    def is_closing(self):
        return self.aborted

    def abort(self):
        self.aborted = True

    def take(self):
        sent, self.sent = self.sent, b""
        return sent


class End(asyncio.Protocol):
    """Stores the received data. If *answer* is given, sends it when the first data arrives, and closes."""

    def __init__(self, answer=b""):
        self.answer = answer
        self.received = b""

    def connection_made(self, transport):
        self.transport = transport

    def data_received(self, data):
        self.received += data
        if self.answer:
            self.transport.write(self.answer)
            self.transport.close()


def connected(tls, client, server):
    """Connect two protocols, and return the Wire that each of them writes to."""
    context = server_context(tls, pytest.fail)
    near = TlsConnection(client, client_context(tls.current()), server_side=False, handshake_timeout=9)
    far = TlsConnection(server, context, server_side=True, handshake_timeout=9)
    wires = Wire(), Wire()
    near.connection_made(wires[0])
    far.connection_made(wires[1])
    while wires[0].sent:
        far.data_received(wires[0].take())
        near.data_received(wires[1].take())
    return wires


async def test_other_tasks_run_between_the_handshakes_with_many_dialled_peers(tls):
    """This server answers all ten clients in the same turn of the loop."""
    loop, network = asyncio.get_running_loop(), SystemNetwork()
    context = server_context(tls, pytest.fail)
    async with await loop.create_server(asyncio.Protocol, "127.0.0.1", 0, ssl=context) as server:
        channels = [network.connect(*server.sockets[0].getsockname(), tls) for _ in range(10)]
        opening = [asyncio.ensure_future(channel.open(ECHO)) for channel in channels]
        opened = [0]
        while opened[-1] < len(channels):
            await asyncio.sleep(0)
            opened.append(sum(each.done() for each in opening))
        await asyncio.gather(*opening)
        await asyncio.gather(*(channel.close() for channel in channels))
    assert set(opened) == set(range(11))


async def test_a_long_queue_of_turns_needs_few_turns_and_keeps_its_order():
    turns, called = CallbackQueue(1 / 32), []
    for number in range(2000):
        turns.wait(partial(called.append, number))
    for _ in range(200):
        before = len(called)
        await asyncio.sleep(0)
        assert len(called) - before <= 64
    assert called == list(range(2000))


async def test_an_end_in_the_middle_of_received_data_drops_nothing_that_was_sent(tls):
    """The client keeps sending after the server has closed. An error here would drop the queued answer."""
    client, server = End(), End(answer=b"bye")
    near, far = connected(tls, client, server)
    for text in (b"one", b"two", b"three"):
        client.transport.write(text)
    server.transport.data_received(near.take())
    client.transport.write(b"four")
    server.transport.data_received(near.take())
    assert (server.received, far.aborted) == (b"one", False)
    client.transport.data_received(far.take())
    assert client.received == b"bye"


async def test_a_far_end_that_sends_but_never_reads_is_disconnected(tls, monkeypatch):
    monkeypatch.setattr(
        "peerd.transport.tls_protocol.PEER_UNREAD_BYTES", limits.PEER_UNREAD_BYTES._replace(value=1000)
    )
    before = limits.hits(limits.PEER_UNREAD_BYTES)
    server = End()
    _, far = connected(tls, End(), server)
    server.transport.pause_writing()
    server.transport.write(bytes(500))
    assert not far.aborted
    server.transport.write(bytes(500))
    assert far.aborted
    assert limits.hits(limits.PEER_UNREAD_BYTES) == before + 1


async def test_a_connection_that_ended_is_freed_at_once(tls):
    """OpenSSL's buffers are large, and the garbage collector does not see them."""
    async with serving(tls) as (server, address):
        gc.disable()
        try:
            async with channel_to(address, tls) as channel:
                assert await answer(await channel.open(ECHO), b"x") == b"x"
                assert len(server._accepted) == 1
            await until(lambda: not server._accepted)
        finally:
            gc.enable()


async def test_a_connection_that_is_cancelled_as_it_begins_logs_nothing(tls, monkeypatch):
    begin = TlsConnection.connection_made

    def cancelled(self, transport):
        begin(self, transport)
        task.cancel()

    logged = []
    asyncio.get_running_loop().set_exception_handler(lambda _loop, context: logged.append(context))
    server = await asyncio.start_server(lambda _reader, writer: writer.close(), "127.0.0.1", 0)
    port = server.sockets[0].getsockname()[1]
    monkeypatch.setattr(TlsConnection, "connection_made", cancelled)
    context = client_context(tls.current())
    task = asyncio.ensure_future(connect(End(), "127.0.0.1", port, context, handshake_timeout=9))
    with pytest.raises(asyncio.CancelledError):
        await task
    await asyncio.sleep(0.01)
    gc.collect()
    assert logged == []
    server.close()
    await server.wait_closed()


async def test_a_client_without_tls_is_logged_once(tls, logs):
    async with serving(tls, no_stream) as (_, address):
        reader, writer = await asyncio.open_connection(*address)
        writer.write(bytes(200_000))
        with contextlib.suppress(ConnectionResetError):
            assert await reader.read() == b""
        writer.close()
    (line,) = logs
    assert line["reason"].startswith("TLS handshake failed: ")


async def test_an_end_within_a_large_record_is_an_orderly_one(tls):
    client, server = End(), End(answer=b"bye")
    to_server, to_client = connected(tls, client, server)
    client.transport.write(bytes(16 << 10))
    server.transport.data_received(to_server.take())
    client.transport.data_received(to_client.take())
    server.transport.data_received(to_server.take())  # the client's own close
    assert client.received == b"bye"
    assert not to_client.aborted


async def test_openssl_gets_at_most_4_kib_at_once(tls):
    sizes = []

    class Measured:
        pending = 0

        def write(self, data):
            sizes.append(len(data))

    context = client_context(tls.current())
    connection = TlsConnection(asyncio.Protocol(), context, server_side=False, handshake_timeout=1.0)
    connection._incoming = Measured()
    connection.data_received(bytes(100_000))
    assert max(sizes) <= 4 << 10
    assert sum(sizes) == 100_000


async def test_an_end_is_answered_at_once(tls):
    """The far end waits for our close_notify before it closes its connection."""
    async with serving(tls) as (_, address):
        context = client_context(tls.current())
        reader, writer = await asyncio.open_connection(*address, ssl=context, server_hostname="")
        await reader.read(1)  # the server has completed its handshake
        writer.close()
        async with asyncio.timeout(20):  # without an answer, asyncio gives up after 30 s
            await writer.wait_closed()


# -- on both event loops ---------------------------------------------------------------------------------


def on_both_loops(test):
    @pytest.mark.parametrize("make_loop", [asyncio.new_event_loop, uvloop.new_event_loop])
    def run(make_loop, tls):
        with asyncio.Runner(loop_factory=make_loop) as runner:
            runner.run(test(tls))

    return run


@on_both_loops
async def test_messages_of_any_size_arrive_whole_in_both_directions(tls):
    async with serving(tls) as (_, address), channel_to(address, tls) as channel:
        stream = await channel.open(ECHO)
        for size in (0, 8 << 10, (8 << 10) + 1, 3 << 20):
            message = bytes(index % 251 for index in range(size))
            assert await answer(stream, message) == message


@on_both_loops
async def test_a_client_that_starts_no_handshake_is_disconnected(tls):
    async with serving(tls, no_stream, handshake_timeout=0.05) as (_, address):
        reader, writer = await asyncio.open_connection(*address)
        assert await reader.read() == b""
        writer.close()


@on_both_loops
async def test_a_stopping_server_disconnects_clients_in_a_handshake(tls):
    async with serving(tls, no_stream, handshake_timeout=1000) as (_, address):
        early = await asyncio.open_connection(*address)
        await asyncio.sleep(0.05)  # the server has accepted the connection by now
        late = await asyncio.open_connection(*address)  # perhaps not accepted yet
    async with asyncio.timeout(20):
        for reader, writer in (early, late):
            with contextlib.suppress(ConnectionResetError):
                assert await reader.read() == b""
            writer.close()


@on_both_loops
async def test_a_server_that_answers_no_handshake_is_unavailable_and_disconnected(tls):
    received = asyncio.get_running_loop().create_future()

    async def listen(reader, writer):
        received.set_result(await reader.read())  # read to the end: the client has disconnected
        writer.close()

    async with await asyncio.start_server(listen, "127.0.0.1", 0) as server:
        port = server.sockets[0].getsockname()[1]
        with pytest.raises(StreamClosed) as closed:
            await Http2Channel("127.0.0.1", port, tls=tls, connect_timeout=1.0).open(ECHO)
        assert closed.value.code is StatusCode.UNAVAILABLE
        assert (await received)[:1] == b"\x16"  # a TLS handshake record


@on_both_loops
async def test_a_server_without_tls_is_unavailable(tls):
    async def reply(_reader, writer):
        writer.write(b"HTTP/1.1 400 Bad Request\r\n\r\n")
        writer.close()

    async with await asyncio.start_server(reply, "127.0.0.1", 0) as server:
        port = server.sockets[0].getsockname()[1]
        with pytest.raises(StreamClosed, match=r"TLS with .* failed") as closed:
            await Http2Channel("127.0.0.1", port, tls=tls).open(ECHO)
        assert closed.value.code is StatusCode.UNAVAILABLE


@on_both_loops
async def test_a_client_that_drops_its_connection_does_not_affect_others(tls):
    """The client sends neither close_notify nor FIN."""
    async with serving(tls) as (_, address), channel_to(address, tls) as channel:
        stream = await channel.open(ECHO)
        context = client_context(tls.current())
        _, writer = await asyncio.open_connection(*address, ssl=context, server_hostname="")
        writer.transport.abort()
        assert await answer(stream, b"still here") == b"still here"
