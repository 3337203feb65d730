"""What callers may hold in a server's memory, and for how long. Connections have no sockets here."""

import asyncio
import gzip
import struct
from functools import partial

import pytest
from hpack import Decoder, Encoder

from peerd import limits
from peerd.transport import http2_frames as frames
from peerd.transport.base import Allowance, StatusCode, StreamClosed
from peerd.transport.http2 import _run
from peerd.transport.http2_connection import Http2Connection
from peerd.transport.http2_frames import frame
from peerd.transport.http2_options import FOR_ZTUNNELS
from peerd.transport.tasks import CallbackQueue
from peerd.transport.visitors import Visitor, Visitors
from tests.support.rigs.virtual import virtual
from tests.support.waiting import until

KIB, MIB = 1 << 10, 1 << 20
TENANT = Allowance("namespace shop")


def ztunnel(name):
    return Allowance(name, limits.REQUEST_BYTES, trusted=True, lasting=True)


class Client(asyncio.Transport):
    """A client that answers pings. Its calls get *allowance*; with None they wait for authentication."""

    def __init__(self, port, allowance, host="10.0.0.1"):
        super().__init__()
        self.allowance, self.is_open, self.told_to_go = allowance, True, False
        self.received, self.status, self.windows = [], {}, {}
        self._encoder, self._last, self._paused = Encoder(), -1, False
        self.server = Http2Connection(FOR_ZTUNNELS, identify=lambda _: None, accept=self._accept)
        self.server.visitor = Visitor(port, host, f"{host}:1", self.abort)
        self.server.connection_made(self)
        self.server.data_received(frames.PREFACE + frame(frames.SETTINGS, 0, 0))

    def _accept(self, stream, _headers):
        async def handle(stream):
            if self.allowance is None:
                await asyncio.Event().wait()
            stream.admit(self.allowance)
            while (message := await stream.receive()) is not None:
                self.received.append(len(message))

        stream.handler = asyncio.create_task(_run(handle, stream))

    def write(self, data):
        kind, flags, stream = data[3], data[4], int.from_bytes(data[5:9])
        if kind == frames.HEADERS:
            self.status[stream] = StatusCode(int(dict(Decoder().decode(data[9:]))["grpc-status"]))
        elif kind == frames.WINDOW_UPDATE and stream:
            self.windows[stream] += int.from_bytes(data[9:])
        elif kind == frames.PING and not flags:
            pong = frame(frames.PING, frames.ACK, 0, data[9:])
            asyncio.get_running_loop().call_soon(self.server.data_received, pong)
        self.told_to_go |= kind == frames.GOAWAY

    def abort(self):
        if self.is_open:
            self.is_open = False
            asyncio.get_running_loop().call_soon(self.server.connection_lost, None)

    close = abort

    def is_closing(self):
        return not self.is_open

    def get_extra_info(self, _name):
        return None

    def pause_reading(self):
        self._paused = True

    def resume_reading(self):
        self._paused = False

    async def _deliver(self, data):
        self.server.data_received(data)
        await asyncio.sleep(0)
        await until(lambda: not (self._paused and self.is_open), pause=0)
        await asyncio.sleep(0)

    async def call(self, length, sent=0, *headers):
        """Open a stream, announce a message of *length* bytes, and send *sent* of them."""
        self._last += 2
        request = [(":method", "POST"), (":scheme", "http"), (":path", "/m"), *headers]
        self.windows[self._last] = FOR_ZTUNNELS.stream_window
        await self._deliver(
            frame(frames.HEADERS, 4, self._last, self._encoder.encode(request, huffman=False))
        )
        if length is not None:
            await self.send(self._last, struct.pack(">BI", 0, length) + bytes(sent))
        return self._last

    async def send(self, stream, data):
        """Send as much as flow control allows, and return how many bytes that was."""
        rest = memoryview(data)
        while (size := min(len(rest), self.windows[stream], 16_384)) and stream not in self.status:
            self.windows[stream] -= size
            await self._deliver(frame(frames.DATA, 0, stream, rest[:size]))
            rest = rest[size:]
        return len(data) - len(rest)

    async def may_send(self, stream):
        """Whether the server takes more than the first window."""
        return await self.send(stream, bytes(100 * KIB)) == 100 * KIB


def new_port():
    return Visitors(lambda _visitor, _reason: None)


async def test_a_request_is_refused_at_its_length_prefix():
    client = Client(new_port(), TENANT)
    large = await client.call(limits.SMALL_REQUEST_BYTES.value + 1)
    await client.call(limits.SMALL_REQUEST_BYTES.value, limits.SMALL_REQUEST_BYTES.value)
    assert client.status == {large: StatusCode.RESOURCE_EXHAUSTED}
    assert client.received == [limits.SMALL_REQUEST_BYTES.value]


async def test_a_compressed_request_has_the_same_limit():
    client, packed = Client(new_port(), TENANT), gzip.compress(bytes(MIB))
    stream = await client.call(None, 0, ("grpc-encoding", "gzip"))
    await client.send(stream, struct.pack(">BI", 1, len(packed)) + packed)
    assert client.status == {stream: StatusCode.RESOURCE_EXHAUSTED}


async def test_a_handler_may_choose_the_status_for_a_large_request():
    client = Client(new_port(), Allowance("x", too_large=StreamClosed(StatusCode.PERMISSION_DENIED)))
    assert client.status[await client.call(MIB)] is StatusCode.PERMISSION_DENIED


@pytest.mark.parametrize(
    "held", [(100 * KIB, 99 * KIB), (None, 0, ("a", "b" * 16_000))], ids=["data", "headers"]
)
async def test_a_caller_has_one_budget_for_all_its_connections_and_addresses(monkeypatch, held):
    monkeypatch.setattr(
        "peerd.transport.visitors.CALLER_CALL_BYTES", limits.CALLER_CALL_BYTES._replace(value=MIB)
    )
    port = new_port()
    other = Client(port, Allowance("namespace other"))
    await other.call(*held)
    flood = [Client(port, TENANT, f"10.0.1.{number}") for number in range(12)]
    for client in flood:
        for _ in range(5):
            await client.call(*held)
    assert MIB / 2 < port.calls.weight_of((TENANT.caller,)) <= MIB
    assert not all(client.is_open for client in flood)
    assert other.is_open


async def test_callers_who_never_authenticate_share_the_budget_of_the_server(monkeypatch):
    monkeypatch.setattr("peerd.transport.visitors.CALL_BYTES", limits.CALL_BYTES._replace(value=MIB))
    port = new_port()
    honest = [Client(port, None, host) for host in ("10.0.0.1", "10.0.0.2")]
    for client in honest:
        await client.call(MIB, 60 * KIB)
    flood = [Client(port, None, "10.0.0.2") for _ in range(8)]
    for client in flood:
        for _ in range(4):
            await client.call(MIB, 60 * KIB)
    assert port.calls.total <= MIB
    assert [client.is_open for client in flood].count(True) == 3
    assert all(client.is_open for client in honest)


async def test_subscriptions_and_finished_calls_count_nothing():
    port = new_port()
    await Client(port, ztunnel("a")).call(MIB, MIB)
    await Client(port, TENANT).call(MIB)
    assert port.calls.total == 0


@virtual
async def test_a_connection_stays_only_if_a_caller_with_rights_uses_it():
    port = new_port()
    silent, waiting, tenant = Client(port, None), Client(port, None), Client(port, TENANT)
    prompt, late = Client(port, ztunnel("a")), Client(port, ztunnel("b"))
    for client in (waiting, tenant, prompt):
        await client.call(10)
    await asyncio.sleep(limits.UNTRUSTED_S.value - 1)
    await late.call(10)
    assert all(client.told_to_go and client.is_open for client in (silent, waiting, tenant))
    await asyncio.sleep(2)
    assert not any(client.is_open for client in (silent, waiting, tenant))
    assert (len(port.untrusted), port.calls.total) == (0, 0)
    await asyncio.sleep(600)
    assert (prompt.is_open, prompt.told_to_go, late.is_open) == (True, False, True)


async def test_the_calls_of_a_crowded_address_do_not_delay_a_call_of_another():
    turns, served = CallbackQueue(), []
    for host in ["flood"] * 100 + ["honest"]:
        turns.wait(partial(served.append, host), host)
    await until(lambda: len(served) >= 101, pause=0)
    assert served.index("honest") == 1


async def test_a_callers_large_requests_wait_for_each_other_but_delay_nobody_else():
    port, size = new_port(), limits.CALLER_REQUEST_BYTES.value // 2 + 1
    greedy, other = Client(port, ztunnel("a")), Client(port, ztunnel("b"))
    first, second = await greedy.call(size), await greedy.call(size)
    assert [await greedy.may_send(first), await greedy.may_send(second)] == [True, False]
    assert await other.may_send(await other.call(size))


async def test_large_requests_beyond_the_budget_wait_and_all_arrive(monkeypatch):
    budget = limits.LARGE_REQUEST_BYTES._replace(value=600 * KIB)
    monkeypatch.setattr("peerd.transport.reservations.LARGE_REQUEST_BYTES", budget)
    port, size = new_port(), 300 * KIB
    clients = [Client(port, ztunnel(str(number))) for number in range(6)]
    for client in clients:
        await client.call(size)
    sent = [await client.send(1, bytes(size - 1)) for client in clients]
    assert [each == size - 1 for each in sent] == [True] * 2 + [False] * 4
    for client, begun in zip(clients, sent, strict=True):
        await client.send(1, bytes(size - begun))
        await asyncio.sleep(0)
    assert [client.received for client in clients] == [[size]] * 6


async def test_the_caller_with_the_most_waiting_requests_loses_one(monkeypatch):
    budget = limits.WAITING_REQUEST_BYTES._replace(value=3 * FOR_ZTUNNELS.stream_window)
    monkeypatch.setattr("peerd.transport.reservations.WAITING_REQUEST_BYTES", budget)
    port, size = new_port(), limits.REQUEST_BYTES.value
    await Client(port, ztunnel("a")).call(size)
    greedy, other = Client(port, ztunnel("b")), Client(port, ztunnel("c"))
    for _ in range(5):
        await greedy.call(size)
    assert list(greedy.status.values()) == [StatusCode.RESOURCE_EXHAUSTED]
    await other.call(size)
    await asyncio.sleep(0)
    assert (len(greedy.status), other.status) == (2, {})


@virtual
async def test_a_slow_request_loses_its_memory_only_when_another_one_needs_it():
    port, size = new_port(), limits.REQUEST_BYTES.value
    slow = [Client(port, ztunnel(name)) for name in "ab"]
    for client in slow:
        await client.call(size)
    await asyncio.sleep(10 * limits.LARGE_REQUEST_S.value)
    assert [client.status for client in slow] == [{}, {}]
    honest = Client(port, ztunnel("c"))
    stream = await honest.call(MIB)
    await asyncio.sleep(2)
    assert await honest.may_send(stream)
    assert [code for client in slow for code in client.status.values()] == [StatusCode.RESOURCE_EXHAUSTED]
