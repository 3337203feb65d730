"""How our HTTP/2 transport answers when the other side breaks the protocol."""

import asyncio
import shutil
from subprocess import PIPE

import pytest
from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.errors import ErrorCodes
from h2.events import DataReceived, RequestReceived, StreamReset
from hpack import Encoder
from hyperframe.frame import DataFrame
from hypothesis import given
from hypothesis import strategies as st

from peerd.limits import CONTROL_FRAMES
from peerd.transport.address import split_address
from peerd.transport.base import StatusCode, StreamClosed
from peerd.transport.http2 import Http2Channel, Http2Server
from peerd.transport.http2_connection import Http2Connection
from peerd.transport.http2_frames import (
    CONTINUATION,
    DATA,
    HEADERS,
    PING,
    PREFACE,
    PRIORITY,
    RST_STREAM,
    SETTINGS,
    WINDOW_UPDATE,
    frame,
)
from peerd.transport.http2_options import FOR_ZTUNNELS
from peerd.transport.tasks import CallbackQueue
from tests.support.rigs.streams import echo
from tests.support.waiting import until

ECHO = "/t.T/Echo"
LATE = DataFrame(1, b"\0\0\0\0\4late").serialize()
REQUEST = [
    (":method", "POST"),
    (":scheme", "http"),
    (":path", ECHO),
    (":authority", "x"),
    ("content-type", "application/grpc"),
]


class Raw:
    """Sends frames that h2 would refuse to send."""

    def __init__(self, reader, writer, *, client):
        self.reader = reader
        self.writer = writer
        self.h2 = H2Connection(H2Configuration(client_side=client))
        self.h2.initiate_connection()
        self.flush()

    def flush(self, extra=b""):
        self.writer.write(self.h2.data_to_send() + extra)

    async def until(self, kind):
        while data := await asyncio.wait_for(self.reader.read(65_536), 30):
            for event in self.h2.receive_data(data):
                if isinstance(event, kind):
                    return event
            self.flush()
        raise AssertionError(f"the connection ended before {kind.__name__}")


@pytest.fixture
async def server():
    server = Http2Server("127.0.0.1:0", {ECHO: echo})
    yield split_address(await server.start())
    await server.close(0)


async def test_a_client_that_sends_after_its_end_gets_an_error_and_other_streams_continue(server):
    raw = Raw(*await asyncio.open_connection(*server), client=True)
    raw.h2.send_headers(1, REQUEST, end_stream=True)
    raw.flush(LATE)
    raw.h2.send_headers(3, REQUEST)
    raw.flush()
    reset = await raw.until(StreamReset)
    assert isinstance(reset, StreamReset)
    assert (reset.stream_id, reset.error_code) == (1, ErrorCodes.STREAM_CLOSED)
    channel = Http2Channel(*server)
    stream = await channel.open(ECHO)
    await stream.send(b"others go on")
    assert await stream.receive() == b"others go on"
    raw.h2.reset_stream(3)
    raw.flush()
    raw.writer.close()
    await channel.close()


async def test_data_that_a_server_sends_after_its_end_is_rejected():
    answer = asyncio.get_running_loop().create_future()

    async def serve(reader, writer):
        raw = Raw(reader, writer, client=False)
        await raw.until(RequestReceived)
        raw.h2.send_headers(1, [(":status", "200"), ("content-type", "application/grpc")])
        raw.h2.send_headers(1, [("grpc-status", "5"), ("grpc-message", "gone")], end_stream=True)
        raw.flush(LATE)
        reset = await raw.until(StreamReset)
        assert isinstance(reset, StreamReset)
        answer.set_result((reset.stream_id, reset.error_code))
        writer.close()

    listener = await asyncio.start_server(serve, "127.0.0.1", 0)
    channel = Http2Channel("127.0.0.1", listener.sockets[0].getsockname()[1])
    stream = await channel.open(ECHO)
    with pytest.raises(StreamClosed, match="gone") as closed:
        await stream.receive()
    assert closed.value.code is StatusCode.NOT_FOUND
    assert await asyncio.wait_for(answer, 30) == (1, ErrorCodes.STREAM_CLOSED)
    await channel.close()
    listener.close()
    await listener.wait_closed()


async def test_a_request_that_is_not_grpc_gets_an_explanation(server):
    raw = Raw(*await asyncio.open_connection(*server), client=True)
    raw.h2.send_headers(1, [(":method", "GET"), *REQUEST[1:4]], end_stream=True)
    raw.flush()
    assert (await raw.until(DataReceived)).data == b"This port speaks only gRPC.\n"
    raw.writer.close()


@pytest.mark.skipif(not shutil.which("curl"), reason="NO CURL")
@pytest.mark.parametrize("status", [StatusCode.OK, StatusCode.UNAUTHENTICATED])
async def test_curl_gets_the_status_although_the_handler_ends_before_the_body_arrives(status):
    """The script of a machine uses curl. Some versions of curl drop an answer whose stream is reset."""
    handled = asyncio.Event()

    async def answer(_stream):
        handled.set()
        if status is not StatusCode.OK:
            raise StreamClosed(status)

    server = Http2Server("127.0.0.1:0", {ECHO: answer})
    words = ("--silent", "--show-error", "--http2-prior-knowledge", "--noproxy", "*", "--dump-header", "-")
    headers = ("--header", "content-type: application/grpc", "--header", "content-length: 5")
    request = ("--request", "POST", "--upload-file", "-", f"http://{await server.start()}{ECHO}")
    curl = await asyncio.create_subprocess_exec("curl", *words, *headers, *request, stdin=PIPE, stdout=PIPE)
    await asyncio.wait_for(handled.wait(), 30)
    output, _ = await curl.communicate(bytes(5))
    await server.close(0)
    assert (curl.returncode, f"grpc-status: {status.value}" in output.decode()) == (0, True)


@pytest.mark.parametrize("reads", [False, True])
async def test_a_handler_that_waits_for_something_else_ends_with_its_stream(reads):
    """Otherwise a client could open and reset streams, and leave any number of handlers behind."""
    handlers = asyncio.Queue()

    async def wait(stream):
        handlers.put_nowait(asyncio.current_task())
        if reads:
            await stream.receive()
        await asyncio.Event().wait()

    server = Http2Server("127.0.0.1:0", {ECHO: wait})
    channel = Http2Channel(*split_address(await server.start()))
    stream = await channel.open(ECHO)
    handler = await handlers.get()
    await stream.send(b"request")
    await stream.cancel()
    await asyncio.wait([handler], timeout=30)
    assert handler.cancelled()
    await channel.close()
    await server.close(0)


# -- a server's connection without a socket -----------------------------------------------------------------


class Client(asyncio.Transport):
    """A client that sends raw bytes to the ztunnel port. No handler reads the streams that it opens."""

    def __init__(self, data, turns=None):
        super().__init__()
        self.answers, self.paused = [], False
        self.server = Http2Connection(
            FOR_ZTUNNELS, identify=lambda _: None, accept=lambda *_: None, turns=turns
        )
        self.server.connection_made(self)
        self.server.data_received(PREFACE + frame(SETTINGS, 0, 0) + data)

    def write(self, data):
        self.answers.append(data)

    def pause_reading(self):
        self.paused = True

    def resume_reading(self):
        self.paused = False

    def is_closing(self):
        return False

    def close(self):
        pass

    def abort(self):
        pass

    async def last_error(self):
        """Return the last error code: upper case for a connection error, lower case for a stream error."""
        await until(lambda: not self.paused, pause=0)
        if self.server.failure is not None:
            return ErrorCodes(self.answers[-1][16]).name
        resets = [answer for answer in self.answers if answer[3] == RST_STREAM]
        return ErrorCodes(resets[-1][12]).name.lower() if resets else ""


def request(stream=1, headers=REQUEST, flags=4):
    return frame(HEADERS, flags, stream, Encoder().encode(headers, huffman=False))


FLOOD, CALM = CONTROL_FRAMES.value, "ENHANCE_YOUR_CALM"
WRONG = {
    "some pings": (lambda: frame(PING, 0, 0, bytes(8)) * 100, ""),
    "many pings": (lambda: frame(PING, 0, 0, bytes(8)) * FLOOD, CALM),
    "many settings": (lambda: frame(SETTINGS, 0, 0) * FLOOD, CALM),
    "many priorities": (lambda: frame(PRIORITY, 0, 1, bytes(5)) * FLOOD, CALM),
    "many empty frames": (lambda: request() + frame(DATA, 0, 1) * FLOOD, CALM),
    "many resets": (
        lambda: b"".join(request(n) + frame(RST_STREAM, 0, n, bytes(4)) for n in range(1, FLOOD, 2)),
        CALM,
    ),
    "many streams": (lambda: b"".join(map(request, range(1, 2003, 2))), "refused_stream"),
    "endless headers": (lambda: request(flags=0) + frame(CONTINUATION, 0, 1) * FLOOD, CALM),
    "long headers": (lambda: request(flags=0) + frame(CONTINUATION, 0, 1, bytes(16_000)) * 3, CALM),
    "headers that expand": (lambda: request(1, REQUEST + [("a", "b" * 3000)] * 20), "COMPRESSION_ERROR"),
    "interrupted headers": (
        lambda: request() + request(3, flags=0) + frame(DATA, 0, 1, b"x"),
        "PROTOCOL_ERROR",
    ),
    "many table sizes": (lambda: frame(HEADERS, 4, 1, b"\x20" * 16_000), "COMPRESSION_ERROR"),
    "no path": (lambda: request(1, REQUEST[:2]), "protocol_error"),
    "two paths": (lambda: request(1, [REQUEST[2], *REQUEST]), "protocol_error"),
    "a line end in a header": (lambda: request(1, [*REQUEST, ("a", "b\nc")]), "protocol_error"),
    "an old stream id": (lambda: request(3) + request(1), "STREAM_CLOSED"),
    "a server's stream id": (lambda: request(2), "PROTOCOL_ERROR"),
    "data without a stream": (lambda: frame(DATA, 0, 1, b"x"), "PROTOCOL_ERROR"),
    "too much padding": (lambda: request() + frame(DATA, 8, 1, b"\2x"), "PROTOCOL_ERROR"),
    "a large frame": (lambda: request() + frame(DATA, 0, 1, bytes(16_385)), "FRAME_SIZE_ERROR"),
    "a huge window": (lambda: frame(WINDOW_UPDATE, 0, 0, b"\x7f\xff\xff\xff"), "FLOW_CONTROL_ERROR"),
    "beyond a stream's window": (
        lambda: request() + frame(DATA, 0, 1, bytes(16_384)) * 4,
        "flow_control_error",
    ),
    "beyond the connection's window": (
        lambda: b"".join(request(n) + frame(DATA, 0, n, bytes(16_384)) * 3 for n in range(1, 45, 2)),
        "FLOW_CONTROL_ERROR",
    ),
}


@pytest.mark.parametrize(("data", "error"), WRONG.values(), ids=WRONG)
async def test_wrong_frames_end_their_stream_or_their_connection(data, error):
    assert await Client(data()).last_error() == error


async def test_busy_connections_take_turns_and_a_quiet_one_is_answered_at_once():
    turns, ping = CallbackQueue(), frame(PING, 0, 0, bytes(8))
    busy = [Client(ping * 1000, turns) for _ in range(5)]
    assert Client(ping, turns).answers[-1] == frame(PING, 1, 0, bytes(8))
    before = [len(client.answers) for client in busy]
    await asyncio.sleep(0)
    assert [len(client.answers) for client in busy][1:] == before[1:]
    for client in busy:
        await client.last_error()
        assert len(client.answers) == 2 + 1000


async def test_a_connection_that_sends_little_each_second_never_waits():
    client = Client(b"")
    for _ in range(200):
        client.server._turn_began -= 0.1
        client.server.data_received(frame(PING, 0, 0, bytes(8)))
    assert not client.paused


async def test_calls_of_many_connections_start_one_in_each_turn_of_the_loop():
    turns = CallbackQueue()
    clients = [Client(request(), turns) for _ in range(3)]
    for started in (1, 2, 3):
        await asyncio.sleep(0)
        assert sum(len(client.server.streams) for client in clients) == started


_PAYLOADS = st.sampled_from([0, 1, 4, 5, 6, 8, 12]).flatmap(
    lambda size: st.binary(min_size=size, max_size=size)
)


@given(st.lists(st.builds(frame, st.integers(0, 10), st.integers(0, 63), st.integers(0, 3), _PAYLOADS)))
async def test_random_frames_have_the_same_effect_whole_and_byte_by_byte(frames):
    data = request() + b"".join(frames)
    whole, pieces = Client(data), Client(b"")
    for byte in data:
        pieces.server.data_received(bytes([byte]))
    assert await whole.last_error() == await pieces.last_error()
    assert whole.answers == pieces.answers
