"""HTTP/2 between istiod and the mirrors, over the simulated network.

The first byte of each message of an answer says which frame it stands for.
"""

import asyncio
from contextlib import asynccontextmanager

from peerd.transport.base import StreamClosed
from tests.simulation.network import SimChannel, SimServer

_HEADERS, _DATA, _GOAWAY = b"H", b"D", b"G"
# The times of client-go, in seconds.
_HANDSHAKE = 10.0
_PING_AFTER, _PING_TIMEOUT = 30.0, 15.0


class HttpServer(SimServer):
    """Stands in for an `Http2Server` with the handler *plain*."""

    def __init__(self, host, address, _handlers, *, plain, **_options):
        super().__init__(host, address, {"GET": self._get, "PING": _pong}, mutual=False)
        self._plain = plain

    async def _get(self, stream):
        stream.when_ended = asyncio.current_task().cancel
        try:
            await self._plain(_ServerStream(stream), "GET")
        finally:
            stream.when_ended = None


async def _pong(_stream):
    """The end of the stream is the answer."""


class _ServerStream:
    """The part of `Http2Stream` that the mirrors use."""

    def __init__(self, stream):
        self._stream = stream
        self.method, self.metadata = stream.metadata[":path"], stream.metadata
        self.admit, self.half_close, self.remote = stream.admit, stream.half_close, stream.remote

    def send_headers(self, headers):
        self._stream.try_send(_HEADERS + headers[":status"].encode())

    def refuse_more_streams(self):
        self._stream.try_send(_GOAWAY)

    async def send_body(self, data):
        await self._stream.send(_DATA + data)


class HttpClient:
    """Sends all requests over one connection, until that breaks, misses a ping or gets GOAWAY."""

    def __init__(self, host, address, token):
        self._host, self._address, self._token = host, address, token
        self.fabric = host.fabric
        self._channel = None  # for new requests
        self._channels = []
        self._dialling = asyncio.Lock()

    async def ping(self):
        """Run until cancelled, and then close all connections."""
        try:
            while True:
                await asyncio.sleep(_PING_AFTER)
                for channel in list(self._channels):
                    is_used = channel is self._channel or channel.has_streams
                    if not (is_used and channel.is_open and await _answers(channel, _PING_TIMEOUT)):
                        self._channels.remove(channel)
                        await channel.close()
        finally:
            for channel in self._channels:
                await channel.close()

    @asynccontextmanager
    async def get(self, path):
        """Yield the host that answers, the status, and the pieces of the body. Raises OSError."""
        channel = await self._connected()
        stream = await channel.open("GET", {":path": path, "authorization": f"Bearer {self._token}"})
        host, frames = channel.host, self._frames(channel, stream)
        try:
            yield host, int(await anext(frames)), frames
        finally:
            await stream.cancel()
            await frames.aclose()

    async def _frames(self, channel, stream):
        try:
            while (frame := await stream.receive()) is not None:
                if frame != _GOAWAY:
                    yield frame[1:]
                elif channel is self._channel:
                    self._channel = None
        except StreamClosed:
            await channel.close()
            raise ConnectionResetError from None

    async def _connected(self):
        async with self._dialling:
            if self._channel is None or not self._channel.is_open:
                channel = SimChannel(self._host, self._address)
                if not await _answers(channel, _HANDSHAKE):
                    error = TimeoutError if channel.host else ConnectionRefusedError
                    await channel.close()
                    raise error
                self._channel = channel
                self._channels.append(channel)
            return self._channel


async def _answers(channel, seconds):
    try:
        async with asyncio.timeout(seconds):
            await (await channel.open("PING")).receive()
    except StreamClosed, TimeoutError:
        return False
    return True
