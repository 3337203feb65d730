"""The transport contract (peerd/transport/base.py), tested with every implementation.

To test another implementation, add a `Kit` to KITS. A `Kit` says how to listen and how to connect, and its
server must have a small message limit.
"""

import asyncio
from collections.abc import Callable, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from random import Random

import pytest
from structlog.testing import capture_logs

from peerd.limits import PEER_MESSAGE_BYTES
from peerd.transport.address import split_address
from peerd.transport.base import Channel, Handler, Server, StatusCode, StreamClosed
from peerd.transport.grpcaio import GrpcChannel
from peerd.transport.http2 import Http2Channel, Http2Server
from peerd.transport.http2_options import Http2Options
from tests.simulation.network import Fabric, Host, SimChannel
from tests.support.fakes.memory_transport import MemoryNetwork, MemoryServer
from tests.support.rigs.streams import echo, ending
from tests.support.waiting import until

METHOD = "/peerd.test.Service/Method"
LIMIT = 64 * 1024  # the largest message that the servers of these tests accept
BIG = 1024 * 1024  # larger than a window
SOON = 30.0  # for things that should happen at once; only failures wait this long


@dataclass(frozen=True)
class Kit:
    """A transport: a server and a channel to it, both without TLS."""

    name: str
    server: Callable[[Mapping[str, Handler]], Server]
    channel: Callable[[str], Channel]
    nobody: str  # an address without a server


def _server(handlers):
    options = Http2Options(max_message=PEER_MESSAGE_BYTES._replace(value=LIMIT))
    return Http2Server("127.0.0.1:0", handlers, options=options)


def _grpc():
    return Kit("grpc.aio", _server, GrpcChannel, "127.0.0.1:1")


def _http2():
    return Kit("http2", _server, lambda address: Http2Channel(*split_address(address)), "127.0.0.1:1")


def _memory():
    network = MemoryNetwork()
    return Kit(
        "memory",
        lambda handlers: MemoryServer(network, "server:1", handlers, max_message=LIMIT),
        network.channel,
        "nobody:1",
    )


def _simulated():
    fabric = Fabric(Random(1), latency=(0.0, 0.002))
    client, server = Host(fabric, "client"), Host(fabric, "server")
    return Kit(
        "simulated",
        lambda handlers: server.listen("server:1", handlers, None, LIMIT),
        lambda address: SimChannel(client, address),
        "nobody:1",
    )


KITS = {"grpc.aio": _grpc, "http2": _http2, "memory": _memory, "simulated": _simulated}


@pytest.fixture(params=KITS)
def kit(request):
    return KITS[request.param]()


@asynccontextmanager
async def running(kit, handler):
    """Run a server with one handler, and open a channel to it. Check that no task is left at the end."""
    before = asyncio.all_tasks()
    server = kit.server({METHOD: handler})
    channel = kit.channel(await server.start())
    try:
        yield channel, server
    finally:
        await channel.close()
        await server.close(0)

    def tasks_left():
        return [task for task in asyncio.all_tasks() - before if "poll" not in repr(task).lower()]

    await until(tasks_left, lambda left: not left, seconds=5)


@asynccontextmanager
async def opened(kit, handler):
    async with running(kit, handler) as (channel, _):
        yield await channel.open(METHOD)


async def within(awaitable):
    return await asyncio.wait_for(awaitable, SOON)


async def test_rule_1_messages_arrive_whole_and_in_order(kit):
    messages = [b"", b"a", bytes(range(256)) * 200, b"", b"z" * (LIMIT - 100)]
    async with opened(kit, echo) as stream:
        for message in messages:
            await within(stream.send(message))
            assert await within(stream.receive()) == message


async def test_rule_1_many_messages_keep_their_order(kit):
    async with opened(kit, echo) as stream:

        async def write():
            for number in range(500):
                await stream.send(b"%d" % number)
            await stream.half_close()

        writing = asyncio.create_task(write())
        received = []
        while (message := await within(stream.receive())) is not None:
            received.append(int(message))
        await writing
        assert received == list(range(500))


async def test_rule_1_shortcut_and_try_send_keep_the_order(kit):
    taken = []

    async def handler(stream):
        def echo_even(message):
            taken.append(int(message) % 2 == 0 and stream.try_send(message))
            return taken[-1]

        while (message := await stream.receive(echo_even)) is not None:
            await stream.send(message)

    async with opened(kit, handler) as stream:
        for burst in ([b"1"], [b"2"], [b"3", b"4"], [b"6", b"7", b"8"]):
            for message in burst:
                await stream.send(message)
            assert [await within(stream.receive()) for _ in burst] == burst
    assert True in taken


async def test_rule_2_a_half_close_is_none_and_the_other_way_stays_open(kit):
    async def handler(stream):
        assert await stream.receive() == b"last"
        assert await stream.receive() is None
        assert await stream.receive() is None, "the stream stays closed"
        await stream.send(b"after")

    async with opened(kit, handler) as stream:
        await stream.send(b"last")
        await stream.half_close()
        assert await within(stream.receive()) == b"after"
        assert await within(stream.receive()) is None
        assert await within(stream.receive()) is None


@pytest.mark.parametrize(
    "code",
    [StatusCode.RESOURCE_EXHAUSTED, StatusCode.UNAVAILABLE, StatusCode.PERMISSION_DENIED, StatusCode.ABORTED],
)
async def test_rule_2_the_far_end_s_status_arrives_after_what_it_sent(kit, code):
    text = "limit: 5 % of streams\nnächste Zeile"

    async def handler(stream):
        await stream.send(b"before")
        raise StreamClosed(code, text)

    async with opened(kit, handler) as stream:
        assert await within(stream.receive()) == b"before"
        closed = await within(ending(stream))
        assert (closed.code, closed.message) == (code, text)
        again = await within(ending(stream))
        assert again.code == code, "the stream stays closed"


async def test_rule_2_a_handler_learns_that_its_client_cancelled(kit):
    """`receive` raises StreamClosed, so the handler does not confuse this with a cancelled task."""
    seen = asyncio.get_running_loop().create_future()
    reading = asyncio.Event()

    async def handler(stream):
        await stream.receive()
        reading.set()
        try:
            await stream.receive()
        except StreamClosed as closed:
            seen.set_result(closed)
            raise

    async with opened(kit, handler) as stream:
        await stream.send(b"x")
        await within(reading.wait())
        await stream.cancel()
        closed = await within(seen)
        assert closed.code in {StatusCode.CANCELLED, StatusCode.UNAVAILABLE}


async def test_rule_2_the_side_that_cancels_sees_a_cancelled_stream(kit):
    async with opened(kit, echo) as stream:
        await stream.send(b"x")
        assert await within(stream.receive()) == b"x"
        await stream.cancel()
        await stream.cancel()
        assert (await within(ending(stream))).code is StatusCode.CANCELLED


async def test_a_handler_that_returns_ends_the_stream_with_ok(kit):
    async def handler(stream):
        await stream.receive()

    async with opened(kit, handler) as stream:
        await stream.send(b"x")
        assert await within(stream.receive()) is None


async def test_a_handler_that_fails_ends_its_stream_with_internal_and_no_other(kit):
    async def handler(stream):
        if await stream.receive() == b"fail":
            raise RuntimeError("secret detail")
        await stream.send(b"fine")

    with capture_logs() as logs:
        async with running(kit, handler) as (channel, _):
            bad, good = await channel.open(METHOD), await channel.open(METHOD)
            await bad.send(b"fail")
            closed = await within(ending(bad))
            assert closed.code is StatusCode.INTERNAL
            assert "secret" not in closed.message, "the far end must not see details of an internal error"
            await good.send(b"go on")
            assert await within(good.receive()) == b"fine"
    assert [(each["event"], each["exc_info"]) for each in logs] == [("handler_failed", True)]


async def test_an_unknown_method_is_unimplemented(kit):
    async with running(kit, echo) as (channel, _):
        stream = await channel.open("/peerd.test.Service/Other")
        assert (await within(ending(stream))).code is StatusCode.UNIMPLEMENTED


async def test_nobody_listening_is_unavailable(kit):
    channel = kit.channel(kit.nobody)
    try:
        with pytest.raises(StreamClosed) as caught:
            await within(channel.open(METHOD))
        assert caught.value.code is StatusCode.UNAVAILABLE
    finally:
        await channel.close()


async def test_an_address_that_is_taken_is_an_os_error(kit):
    first = kit.server({METHOD: echo})
    address = await first.start()
    taken = Http2Server(address, {}) if kit.server is _server else kit.server({})
    with pytest.raises(OSError, match=r"."):
        await taken.start()
    await first.close(0)


async def test_rule_3_a_far_end_that_does_not_read_makes_send_wait(kit):
    """The sender goes on when the far end reads. Until then, the transport does not queue more messages."""
    sent = 0

    async def handler(stream):
        nonlocal sent
        await stream.receive()
        for _ in range(30):
            await stream.send(b"x" * BIG)
            sent += 1

    async with opened(kit, handler) as stream:
        await stream.send(b"go")
        before = -1
        while before != sent:  # wait until the handler stops sending
            before = sent
            await asyncio.sleep(0.3)
        assert sent < 20, "flow control lets a few windows through, not everything"
        for _ in range(30):
            assert await within(stream.receive()) == b"x" * BIG
        assert await within(stream.receive()) is None


async def test_rule_3_a_waiting_send_fails_when_the_stream_ends(kit):
    ended = asyncio.get_running_loop().create_future()

    async def handler(stream):
        await stream.receive()
        try:
            while True:
                await stream.send(b"x" * BIG)
        except StreamClosed as closed:
            ended.set_result(closed.code)
            raise

    async with opened(kit, handler) as stream:
        await stream.send(b"go")
        await asyncio.sleep(0.1)
        await stream.cancel()
        assert await within(ended) in {StatusCode.CANCELLED, StatusCode.UNAVAILABLE}


async def test_rule_3_sending_on_an_ended_stream_raises(kit):
    async def handler(stream):
        raise StreamClosed(StatusCode.ABORTED, "no")

    async with opened(kit, handler) as stream:
        assert (await within(ending(stream))).code is StatusCode.ABORTED
        with pytest.raises(StreamClosed):
            await within(stream.send(b"late"))


async def test_rule_4_one_task_receives_while_another_sends(kit):
    async def handler(stream):
        async def push():
            for number in range(50):
                await stream.send(b"%d" % number)

        pushing = asyncio.create_task(push())
        count = 0
        while await stream.receive() is not None:
            count += 1
        await pushing
        await stream.send(b"%d received" % count)

    async with opened(kit, handler) as stream:

        async def write():
            for _ in range(50):
                await stream.send(b"x")
            await stream.half_close()

        writing = asyncio.create_task(write())
        received = []
        while (message := await within(stream.receive())) is not None:
            received.append(message)
        await writing
        assert received == [*(b"%d" % number for number in range(50)), b"50 received"]


async def test_rule_4_a_task_that_is_cancelled_while_it_receives_is_cancelled(kit):
    """The task must not mistake the cancellation for the end of the stream, or it would never stop."""
    async with opened(kit, echo) as stream:
        receiving = asyncio.create_task(stream.receive())
        await asyncio.sleep(0.05)
        receiving.cancel()
        with pytest.raises(asyncio.CancelledError):
            await receiving
        await stream.cancel()


async def test_a_handler_may_end_its_stream_while_another_of_its_tasks_receives(kit):
    """To end the stream of a silent client, a service cancels the reading task and raises StreamClosed."""

    async def handler(stream):
        await stream.receive()
        reading = asyncio.create_task(stream.receive())
        await asyncio.sleep(0.05)
        reading.cancel()
        with pytest.raises(asyncio.CancelledError):
            await reading
        raise StreamClosed(StatusCode.ABORTED, "overdue")

    async with opened(kit, handler) as stream:
        await stream.send(b"x")
        closed = await within(ending(stream))
        assert (closed.code, closed.message) == (StatusCode.ABORTED, "overdue")


async def test_a_handler_may_turn_its_own_cancellation_into_a_status(kit):
    async def handler(stream):
        await stream.receive()
        task = asyncio.current_task()
        asyncio.get_running_loop().call_later(0.05, task.cancel)
        try:
            await stream.receive()
        except asyncio.CancelledError:
            task.uncancel()
            raise StreamClosed(StatusCode.ABORTED, "overdue") from None

    async with opened(kit, handler) as stream:
        await stream.send(b"x")
        closed = await within(ending(stream))
        assert (closed.code, closed.message) == (StatusCode.ABORTED, "overdue")


async def test_rule_5_metadata_arrives_in_lower_case_without_what_is_not_ours(kit):
    seen = {}

    async def handler(stream):
        seen.update(stream.metadata)
        await stream.send(f"{stream.method} {bool(stream.remote)}".encode())

    async with running(kit, handler) as (channel, _):
        stream = await channel.open(METHOD, {"authorization": "Bearer a.b-c", "clusterid": "Kubernetes"})
        assert await within(stream.receive()) == f"{METHOD} True".encode()
        assert stream.metadata["clusterid"] == "Kubernetes"
        assert stream.method == METHOD
    assert seen["authorization"] == "Bearer a.b-c"
    assert seen["clusterid"] == "Kubernetes"
    assert not [key for key in seen if key.startswith(":") or key.endswith("-bin") or key != key.lower()]


async def test_rule_6_nobody_shows_a_certificate_on_plaintext(kit):
    seen = []

    async def handler(stream):
        seen.append(stream.certificate)

    async with opened(kit, handler) as stream:
        assert await within(stream.receive()) is None
        assert stream.certificate is None
    assert seen == [None]


async def test_rule_7_a_message_past_the_limit_ends_the_stream_with_resource_exhausted(kit):
    async with running(kit, echo) as (channel, _):
        other = await channel.open(METHOD)
        stream = await channel.open(METHOD)
        # The refusal may arrive during the send, as both sides run in one process.
        with suppress(StreamClosed):
            await within(stream.send(b"x" * (LIMIT + 1)))
        assert (await within(ending(stream))).code is StatusCode.RESOURCE_EXHAUSTED
        await other.send(b"fine")
        assert await within(other.receive()) == b"fine"


async def test_rule_8_close_lets_handlers_end_within_its_grace(kit):
    entered, finish = asyncio.Event(), asyncio.Event()

    async def handler(stream):
        entered.set()
        await finish.wait()
        await stream.send(b"done")

    async with running(kit, handler) as (channel, server):
        stream = await channel.open(METHOD)
        await within(entered.wait())
        closing = asyncio.create_task(server.close(SOON))
        await asyncio.sleep(0.1)
        assert not closing.done()
        finish.set()
        assert await within(stream.receive()) == b"done"
        assert await within(stream.receive()) is None
        await within(closing)


async def test_rule_8_after_its_grace_close_cancels_handlers(kit):
    entered = asyncio.Event()
    ended = []

    async def handler(stream):
        entered.set()
        try:
            await asyncio.Event().wait()
        finally:
            ended.append("ended")

    async with running(kit, handler) as (channel, server):
        stream = await channel.open(METHOD)
        await within(entered.wait())
        await within(server.close(0.1))
        assert ended == ["ended"]
        closed = await within(ending(stream))
        assert closed.code in {StatusCode.UNAVAILABLE, StatusCode.CANCELLED}


async def test_rule_8_a_closed_server_takes_no_new_streams(kit):
    server = kit.server({METHOD: echo})
    address = await server.start()
    await within(server.close(0))
    await within(server.close(0))
    channel = kit.channel(address)
    with pytest.raises(StreamClosed) as caught:
        await within(channel.open(METHOD))
    assert caught.value.code is StatusCode.UNAVAILABLE
    await channel.close()


async def test_a_closed_channel_ends_its_streams(kit):
    async with running(kit, echo) as (channel, _):
        stream = await channel.open(METHOD)
        await stream.send(b"x")
        assert await within(stream.receive()) == b"x"
        await channel.close()
        await channel.close()
        assert (await within(ending(stream))).code in {StatusCode.CANCELLED, StatusCode.UNAVAILABLE}


async def test_streams_of_one_channel_do_not_wait_for_each_other(kit):
    """One stream is blocked because its client does not read. A second stream still gets its answer."""

    async def handler(stream):
        first = await stream.receive()
        while first == b"flood":
            await stream.send(b"x" * 100_000)
        await stream.send(b"pong")

    async with running(kit, handler) as (channel, _):
        flooded = await channel.open(METHOD)
        await flooded.send(b"flood")
        await asyncio.sleep(0.1)
        stream = await channel.open(METHOD)
        await stream.send(b"ping")
        assert await within(stream.receive()) == b"pong"
        await flooded.cancel()
