"""Connections and streams of the simulated network (network.py). They can be slow, lost or half-open.

Streams obey the rules of peerd/transport/base.py, which tests/conformance/test_transport.py checks.
"""

import asyncio
from collections import deque
from typing import NamedTuple

import structlog

from peerd.transport.base import StatusCode, StreamClosed
from tests.simulation.loop import NEUTRAL

log = structlog.get_logger(__name__)

WINDOW = 64 * 1024  # `send` waits when this many bytes are in flight
MAX_MESSAGE = 64 * 1024 * 1024
_QUEUE_SECONDS = 60.0


class Parcel(NamedTuple):
    """A message from host *source* to host *target*, over a connection to the address `dialled` (no port).

    `answer` is true if the message goes from the server to the client.
    """

    source: str
    target: str
    method: str
    message: bytes
    answer: bool
    dialled: str


class Link:
    """One direction between two hosts. As with TCP, messages on a cut link wait until it is mended."""

    def __init__(self, latency=(0.0, 0.0), window=WINDOW):
        self.latency = latency  # minimum and maximum, in seconds
        self.bytes_per_second = 0.0  # 0: no limit
        self.window = window  # the most unread bytes that the receiver accepts; one message always fits
        self.cut = False
        self._free_at = 0.0
        self._waiting = []

    def arrival(self, size, now, random):
        """Return the arrival time of a message of *size* bytes that is sent now."""
        start = max(now, self._free_at)
        if self.bytes_per_second:
            # Buffers are bounded, so the backlog clears quickly when the link becomes fast again.
            start = min(start + size / self.bytes_per_second, now + _QUEUE_SECONDS)
            self._free_at = start
        return start + random.uniform(*self.latency)

    def when_mended(self, go_on):
        self._waiting.append(go_on)

    def mend(self):
        self.cut = False
        waiting, self._waiting = self._waiting, []
        for go_on in waiting:
            go_on()


class Connection:
    """The state that all streams of one connection share.

    One side can lose the connection while the other side notices nothing.
    """

    def __init__(self, fabric, client, server, address):
        self.address = address  # the address that the client dialled, without port
        self.client = client
        self.server = server
        self.streams = []
        self._fabric = fabric
        self._gone = set()
        fabric.connections[self] = None

    def other(self, host):
        return self.server if host == self.client else self.client

    @property
    def usable(self):
        """Whether the client thinks that the connection is open."""
        return self.client not in self._gone

    def vanish(self, host, *, after=False):
        """Let *host* lose the connection, now or *after* a delay. The other side does not notice."""
        if after:
            seconds = self._fabric.random.uniform(*self._fabric.latency)
            asyncio.get_running_loop().call_later(seconds, self.vanish, host, context=NEUTRAL)
            return
        self._gone.add(host)
        for stream in self.streams:
            if stream.host == host:
                stream.lose()
        if len(self._gone) == len({self.client, self.server}):
            self._fabric.connections.pop(self, None)

    def drop(self):
        """Let both sides lose the connection, each after its own delay."""
        self.vanish(self.client, after=True)
        self.vanish(self.server, after=True)


class SimStream:
    """One side of a stream (`peerd.transport.base.ClientStream`)."""

    def __init__(self, fabric, connection, host, *, method, metadata):
        self.method = method
        self.metadata = metadata
        self.host = host
        self.certificate = None
        self.most = MAX_MESSAGE  # the largest message that the other side accepts
        self.remote = ""
        self.answering = False
        self.when_ended = None  # called when the stream ends
        self._fabric = fabric
        self._connection = connection
        self._inbox = deque()
        self._shortcut = None
        self._finished = False  # the other side has half-closed
        self._closed = None
        self._under_way = deque()  # per message: its size, a callback for its arrival, and its arrival time
        self._pumping = False
        self._unread = 0  # bytes that the other side has not read yet
        self._last_arrival = 0.0
        self._waiting = []

    def join(self, far, remote):
        self._far = far
        self._link = self._fabric.link(self.host, far.host)
        self.remote = remote

    def admit(self, allowance):
        self._far.most = min(self._far.most, allowance.message.value)

    async def receive(self, shortcut=None):
        while not self._inbox:
            if self._closed is not None and self._closed.code is not StatusCode.OK:
                raise StreamClosed(self._closed.code, self._closed.message)
            if self._closed is not None or self._finished:
                return None
            self._shortcut = shortcut
            try:
                await self._changed()
            finally:
                self._shortcut = None
        message = self._inbox.popleft()
        self._far.was_read(len(message))
        return message

    async def send(self, message):
        if len(message) > self.most:
            text = f"a message of {len(message)} bytes is larger than the limit of {self.most}"
            self.finish(StreamClosed(StatusCode.RESOURCE_EXHAUSTED, text))
        while not self.try_send(message):
            if self._closed is not None:
                raise StreamClosed(self._closed.code, self._closed.message)
            await self._changed()

    def try_send(self, message):
        is_full = self._unread and self._unread + len(message) > self._link.window
        if is_full or self._closed is not None or len(message) > self.most:
            return False
        self._unread += max(1, len(message))
        tamper = self._fabric.tampered.get((self.host, self._far.host)) if self.answering else None
        if tamper is not None:
            message = tamper(self.method, message)
        if self._fabric.sent is not None:
            self._fabric.sent(self._parcel(message))
        self.post(len(message), lambda: self._far.arrived(message))
        return True

    def burst(self, messages):
        self._unread += sum(max(1, len(each)) for each in messages)

        def arrive():
            for each in messages:
                self._far.arrived(each)

        self.post(sum(map(len, messages)), arrive)

    async def half_close(self):
        self.post(0, self._far.half_closed)

    async def cancel(self):
        self.finish(StreamClosed(StatusCode.CANCELLED, "the far end went away"))

    # -- called by the network ---------------------------------------------------------------------------

    def finish(self, closed):
        """End this side with a status, which the other side receives after all earlier messages."""
        if self._closed is None:
            self.end(closed)
            self.post(0, lambda: self._far.end(closed))

    def lose(self):
        self._under_way.clear()
        self.end(StreamClosed(StatusCode.UNAVAILABLE, "the connection was lost"))

    def end(self, closed):
        if self._closed is None:
            self._closed = closed
            if self in self._connection.streams:
                self._connection.streams.remove(self)
            if self.when_ended is not None:
                self.when_ended()
            self._notify()

    def was_read(self, size):
        self._unread -= max(1, size)
        self._notify()

    def arrived(self, message):
        if self._closed is not None:
            return
        if self._fabric.delivered is not None:
            self._fabric.delivered(self._far._parcel(message))
        if not self._inbox and self._shortcut is not None and self._shortcut(message):
            self._far.was_read(len(message))
        else:
            self._inbox.append(message)
            self._notify()

    def half_closed(self):
        self._finished = True
        self._notify()

    def _parcel(self, message):
        dialled = self._connection.address
        return Parcel(self.host, self._far.host, self.method, message, self.answering, dialled)

    def post(self, size, arrive):
        """Send something after all messages that are already in flight."""
        self._add(size, arrive, asyncio.get_running_loop().time())
        self._pump()

    def _add(self, size, arrive, now):
        self._last_arrival = max(self._last_arrival, self._link.arrival(size, now, self._fabric.random))
        self._under_way.append((size, arrive, self._last_arrival))

    def _pump(self):
        if self._pumping or not self._under_way:
            return
        self._pumping = True
        if self._link.cut:
            self._link.when_mended(self._mended)
        else:
            arrival = self._under_way[0][2]
            asyncio.get_running_loop().call_at(arrival, self._deliver, context=NEUTRAL)

    def _mended(self):
        self._pumping = False
        now = self._last_arrival = asyncio.get_running_loop().time()
        held = list(self._under_way)
        self._under_way.clear()
        for size, arrive, _ in held:
            self._add(size, arrive, now)
        self._pump()

    def _deliver(self):
        self._pumping = False
        if self._under_way and not self._link.cut:
            self._under_way.popleft()[1]()
        self._pump()

    def _notify(self):
        waiting, self._waiting = self._waiting, []
        for future in waiting:
            if not future.done():
                future.set_result(None)

    async def _changed(self):
        future = asyncio.get_running_loop().create_future()
        self._waiting.append(future)
        await future


async def answer(handler, stream):
    closed = StreamClosed(StatusCode.OK)
    try:
        await handler(stream)
    except StreamClosed as raised:
        closed = raised
    except asyncio.CancelledError:
        closed = StreamClosed(StatusCode.CANCELLED, "the handler was cancelled")
        raise
    except Exception:
        log.exception("handler_failed", method=stream.method)
        closed = StreamClosed(StatusCode.INTERNAL, "internal error")
    finally:
        stream.finish(closed)
