"""HTTP/2 CONNECT tunnels over a pipe, as in HBONE. Probes, the demo and the tests use them.

HTTP/2 comes from the library h2, because our own serves only gRPC.
"""

import asyncio
import contextlib
from collections.abc import Callable, Coroutine, Iterable, Mapping
from typing import Any

import h2.config
import h2.connection
import h2.errors
import h2.events
import h2.exceptions
from hyperframe.frame import Frame, GoAwayFrame

from peerd.transport.pipes import HboneError, Pipe
from peerd.transport.tasks import cancel_all

Accept = Callable[["Tunnel"], Coroutine[Any, Any, None]]
"""Handles a tunnel that the far end opens."""


class DrainingConnection(h2.connection.H2Connection):
    """An h2 connection whose open streams keep working after a graceful GOAWAY."""

    def _receive_goaway_frame(self, frame: GoAwayFrame) -> tuple[list[Frame], list[h2.events.Event]]:
        event = h2.events.ConnectionTerminated()
        event.error_code = frame.error_code
        event.last_stream_id = frame.last_stream_id
        event.additional_data = frame.additional_data or None
        return [], [event]


class RefusedError(HboneError):
    """The answer to CONNECT has a status other than 200."""

    def __init__(self, where: str, authority: str, status: int, reason: str = "") -> None:
        super().__init__(f"{where} answers CONNECT {authority} with {status}{reason and ': '}{reason}")
        self.status = status


class Http2:
    """One end of HTTP/2 over a pipe. Each stream is a CONNECT tunnel. A background task reads the pipe."""

    def __init__(self, pipe: Pipe, *, client: bool, name: str = "") -> None:
        self._pipe = pipe
        self._name = name
        self._state = DrainingConnection(h2.config.H2Configuration(client_side=client))
        self._tunnels: dict[int, Tunnel] = {}  # those on which the far end may still send
        self._accept: Accept | None = None
        self._tasks: set[asyncio.Task[None]] = set()
        self._ended = ""
        self._room = asyncio.Event()
        self._pong = asyncio.Event()
        self._state.initiate_connection()
        self._runner: asyncio.Task[None] | None = None

    async def begin(self, accept: Accept | None = None) -> None:
        """Start HTTP/2 and the background task. *accept* handles each tunnel that the far end opens."""
        self._accept = accept
        await self.flush()
        self._runner = asyncio.ensure_future(self._run())

    @property
    def leaving(self) -> bool:
        """Whether the far end accepts no new tunnels, or is gone."""
        return bool(self._ended)

    async def finished(self) -> None:
        if self._runner is not None:
            await asyncio.wait({self._runner})

    async def connect(self, authority: str, headers: Mapping[str, str]) -> Tunnel:
        """Open a tunnel. Raises RefusedError if the status is not 200, and HboneError if no answer comes."""
        if self._runner is not None and self._runner.done():
            raise HboneError(f"no answer to CONNECT {authority}: {self._ended}")
        stream = self._state.get_next_available_stream_id()
        tunnel = self._tunnels[stream] = Tunnel(self, stream, authority, headers)
        self._state.send_headers(
            stream, [(":method", "CONNECT"), (":authority", authority), *headers.items()]
        )
        await self.flush()
        status = await tunnel.answered()
        if status != 200:
            reason = ""
            with contextlib.suppress(HboneError):
                reason = (await tunnel.read()).decode("utf-8", "replace")
            tunnel.abort()
            raise RefusedError(self._name, authority, status, reason)
        return tunnel

    async def ping(self) -> bool:
        """Return True when the far end answers a PING, or False if it is leaving."""
        if not self._ended:
            self._pong.clear()
            self._state.ping(bytes(8))
            await self.flush()
            await self._pong.wait()
        return not self._ended

    async def answer(self, stream: int, status: int) -> None:
        self._state.send_headers(stream, [(":status", str(status))], end_stream=status != 200)
        await self.flush()

    async def send(self, stream: int, data: bytes) -> None:
        """Send data on a tunnel, as fast as flow control allows."""
        while data:
            try:
                room = min(self._state.local_flow_control_window(stream), self._state.max_outbound_frame_size)
                if room > 0:
                    self._state.send_data(stream, data[:room])
                    data = data[room:]
            except h2.exceptions.ProtocolError as error:
                raise HboneError(f"{self._name}: the tunnel is closed: {self._ended or error}") from error
            await self.flush()
            if data and room <= 0:
                self._room.clear()
                await self._room.wait()

    async def end_stream(self, stream: int) -> None:
        """Close our sending side of a tunnel."""
        with contextlib.suppress(h2.exceptions.ProtocolError, OSError, HboneError):
            self._state.end_stream(stream)
            await self.flush()

    def reset_stream(self, stream: int) -> None:
        """End a tunnel in both directions. The far end learns of it with the next write."""
        if tunnel := self._tunnels.pop(stream, None):
            tunnel.finish("cancelled")
        with contextlib.suppress(h2.exceptions.ProtocolError):
            self._state.reset_stream(stream, h2.errors.ErrorCodes.CANCEL)

    def abort(self) -> None:
        """Drop the connection at once. No other method may be called afterwards."""
        for task in filter(None, (self._runner, *self._tasks)):
            task.cancel()
        self._finish("cancelled")
        self._pipe.abort()
        # Both would leave a reference cycle (see peerd/app/collector.py).
        self._runner = None
        vars(self._state).clear()

    async def close(self) -> None:
        """Close all tunnels and the connection. Never raises."""
        with contextlib.suppress(h2.exceptions.ProtocolError, OSError, HboneError):
            self._state.close_connection()
            await self.flush()
        await cancel_all(*self._tasks)
        await cancel_all(self._runner)
        await self._pipe.close()

    async def flush(self) -> None:
        data = self._state.data_to_send()
        if data:
            await self._pipe.write(data)

    async def _run(self) -> None:
        try:
            while data := await self._pipe.read():
                for event in self._state.receive_data(data):
                    self._take(event)
                await self.flush()
            self._finish("the far end closed the connection")
        except (OSError, HboneError, h2.exceptions.H2Error, ValueError) as error:
            self._finish(str(error) or type(error).__name__)

    def _take(self, event: h2.events.Event) -> None:
        tunnel = self._tunnels.get(getattr(event, "stream_id", 0))
        match event:
            case h2.events.RequestReceived():
                headers = _text(event.headers)
                tunnel = Tunnel(self, event.stream_id or 0, headers.get(":authority", ""), headers)
                self._tunnels[tunnel.stream] = tunnel
                if self._accept is not None:
                    task = asyncio.ensure_future(self._accept(tunnel))
                    self._tasks.add(task)
                    task.add_done_callback(self._tasks.discard)
            case h2.events.ResponseReceived() if tunnel:
                tunnel.respond(int(_text(event.headers)[":status"]))
            case h2.events.DataReceived() if tunnel:
                tunnel.feed(event.data or b"")
                self._state.acknowledge_received_data(event.flow_controlled_length or 0, tunnel.stream)
            case h2.events.StreamEnded() if tunnel:
                self._tunnels.pop(tunnel.stream).finish("")
            case h2.events.StreamReset() if tunnel:
                code = event.error_code
                name = code.name if isinstance(code, h2.errors.ErrorCodes) else str(code)
                self._tunnels.pop(tunnel.stream).finish(f"reset: {name}")
            case h2.events.WindowUpdated() | h2.events.RemoteSettingsChanged():
                self._room.set()
            case h2.events.PingAckReceived():
                self._pong.set()
            case h2.events.ConnectionTerminated():
                self._pong.set()
                self._ended = self._ended or "sent away by GOAWAY"
                if self._state.config.client_side:
                    for stream in [each for each in self._tunnels if each > (event.last_stream_id or 0)]:
                        self._tunnels.pop(stream).finish(self._ended)

    def _finish(self, reason: str) -> None:
        self._ended = self._ended or reason
        self._room.set()
        self._pong.set()
        for tunnel in self._tunnels.values():
            tunnel.finish(self._ended)
        self._tunnels.clear()


class Tunnel:
    """One CONNECT stream as a pipe, with the `authority` and the `headers` of its request."""

    def __init__(self, http: Http2, stream: int, authority: str, headers: Mapping[str, str]) -> None:
        self._http = http
        self.stream = stream
        self.authority = authority
        self.headers = headers
        self._buffer = bytearray()
        self._changed = asyncio.Event()
        self._ended: str | None = None
        self._status = 0

    async def answered(self) -> int:
        """Wait for the answer, and return its status. Raises HboneError if the tunnel ends first."""
        while not self._status:
            if self._ended is not None:
                raise HboneError(f"no answer to CONNECT {self.authority}: {self._ended or 'ended'}")
            self._changed.clear()
            await self._changed.wait()
        return self._status

    async def accept(self, status: int = 200) -> None:
        await self._http.answer(self.stream, status)

    async def read(self) -> bytes:
        """Return the next bytes. Raises HboneError if the tunnel was reset."""
        while not self._buffer and self._ended is None:
            self._changed.clear()
            await self._changed.wait()
        if not self._buffer and self._ended:
            raise HboneError(f"tunnel to {self.authority}: {self._ended}")
        data, self._buffer = bytes(self._buffer), bytearray()
        return data

    async def write(self, data: bytes) -> None:
        await self._http.send(self.stream, data)

    async def close(self) -> None:
        await self._http.end_stream(self.stream)

    def abort(self) -> None:
        self._http.reset_stream(self.stream)

    def respond(self, status: int) -> None:
        self._status = status
        self._changed.set()

    def feed(self, data: bytes) -> None:
        self._buffer += data
        self._changed.set()

    def finish(self, reason: str) -> None:
        """*reason* is empty if the tunnel ended normally."""
        if self._ended is None:
            self._ended = reason
        self._changed.set()


def _text(headers: Iterable[tuple[bytes, bytes]] | None) -> dict[str, str]:
    return {name.decode("latin-1"): value.decode("latin-1") for name, value in headers or ()}
