"""One HTTP/2 connection, for client and server: passes frames to its streams, and enforces limits (D2)."""

import asyncio
import random
import time
from collections.abc import Callable, Mapping
from typing import cast

from hpack import Decoder

from peerd.limits import CONTROL_FRAMES, UNTRUSTED_S, hit
from peerd.transport import http2_frames as frames
from peerd.transport.address import join_address
from peerd.transport.base import Allowance, PeerCertificate, StatusCode, StreamClosed
from peerd.transport.http2_frames import DATA, HEAD, MAX_NUMBER, Code, Http2Error, StreamError, frame
from peerd.transport.http2_options import Http2Options
from peerd.transport.http2_stream import Http2Stream
from peerd.transport.tasks import CallbackQueue
from peerd.transport.visitors import Visitor

# After this much estimated work (in µs) within one second, a connection pauses so that other connections get
# a turn.
_TURN_US = 1000
_HEAD_BYTES = HEAD.size
_REQUIRED = (":method", ":scheme", ":path")


class Http2Connection(asyncio.Protocol):
    """The asyncio protocol that handles one HTTP/2 connection.

    A server passes *accept* and *turns*. *accept* receives each new stream with its headers. All connections
    of the server share *turns*. A connection is in *registry* from its handshake until its end. The server
    sets `visitor` before the connection is made.
    """

    def __init__(
        self,
        options: Http2Options,
        *,
        identify: Callable[[asyncio.BaseTransport], PeerCertificate | None],
        accept: Callable[[Http2Stream, Mapping[str, str]], None] | None = None,
        turns: CallbackQueue | None = None,
        registry: set[Http2Connection] | None = None,
    ) -> None:
        self.options = options
        self.is_client = accept is None
        self.certificate: PeerCertificate | None = None
        self.remote = "unknown"
        self.going_away = False
        self.failure: StreamClosed | None = None
        self.closed = asyncio.Event()
        self.streams: dict[int, Http2Stream] = {}
        self.visitor: Visitor | None = None
        self.call_bytes = 0
        """What the streams hold that are not lasting. Streams change it, and then call `weigh`."""
        self._identify = identify
        self._accept = accept
        self._turns = turns or CallbackQueue()
        self._registry = set() if registry is None else registry
        self._transport: asyncio.Transport | None = None
        self._timers: dict[str, asyncio.TimerHandle] = {}
        self._dismissed = False
        self._last_id = 0  # the id of the newest stream
        # Sending.
        self.socket_full = False
        self.send_window = frames.FIRST_WINDOW
        self.far_settings: dict[int, int] = {}
        """Empty until the far end's first SETTINGS frame."""
        # Receiving.
        self._preface = b"" if self.is_client else frames.PREFACE  # the part not received yet
        self._unread = b""
        self._work = 0  # estimated microseconds of work in this turn; -1 while waiting for the next turn
        self._turn_began = time.monotonic()
        self._receive_window = options.connection_window
        self._consumed = 0  # bytes that the next WINDOW_UPDATE gives back to the far end
        self._decoder = Decoder(options.max_headers)
        # An unfinished header block: its stream id, its flags, and the bytes received so far.
        self._block: tuple[int, int, bytes] | None = None
        self._allowed_frames = CONTROL_FRAMES.value
        self._silent_checks = 1

    # asyncio.Protocol

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        self._registry.add(self)
        if name := transport.get_extra_info("peername"):
            self.remote = join_address(*name[:2])
        try:
            self.certificate = self._identify(transport)
        except Exception as error:  # noqa: BLE001 (any fault of a certificate ends its connection)
            self.end(StreamClosed(StatusCode.UNAUTHENTICATED, str(error)))
            return
        options = self.options
        settings = (
            (frames.INITIAL_WINDOW_SIZE, options.stream_window),
            (frames.MAX_HEADER_LIST_SIZE, options.max_headers),
            (frames.MAX_CONCURRENT_STREAMS, options.max_streams),
            (frames.ENABLE_PUSH, 0),
        )
        self.write(
            (frames.PREFACE if self.is_client else b"")
            + frame(frames.SETTINGS, 0, 0, b"".join(frames.SETTING.pack(*each) for each in settings))
            + frame(frames.WINDOW_UPDATE, 0, 0, (options.connection_window - frames.FIRST_WINDOW).to_bytes(4))
        )
        self._later(options.keepalive, self._check_alive)
        if options.max_age:
            self._later(options.max_age * random.uniform(0.9, 1.1), self.retire)  # noqa: S311 (jitter)
        if self.visitor is not None and not options.admits:
            self.visitor.trust()
        elif self.visitor is not None:
            self._later(UNTRUSTED_S.value / 2, self._dismiss)

    def data_received(self, data: bytes) -> None:
        self._silent_checks = 0
        if self.failure is not None:
            return
        self._unread += data
        if self._work >= 0:
            try:
                self._read_frames()
            except Http2Error as error:
                last = 0 if self.is_client else self._last_id
                reason = error.code.to_bytes(4) + str(error).encode()
                self.write(frame(frames.GOAWAY, 0, 0, last.to_bytes(4) + reason))
                self.end(StreamClosed(StatusCode.INTERNAL, f"HTTP/2 protocol error: {error}"))
        if self.visitor is not None and (self.call_bytes or not self.visitor.trusted):
            self.weigh()

    def pause_writing(self) -> None:
        self.socket_full = True

    def resume_writing(self) -> None:
        self.socket_full = False
        self._wake_senders()

    def connection_lost(self, exc: Exception | None) -> None:
        self._transport = None  # break the reference cycle (D61)
        if self.is_client:
            self._take_turn()  # read the server's last frames: they may say why the connection ended
        cause = f": {exc}" if exc is not None else ""
        if self.is_client and self.certificate is not None and not self.far_settings:
            # With TLS 1.3, the server checks our certificate only after our side has finished the handshake.
            cause = f"{cause}; the server sent nothing, so it probably refused our certificate: see its log"
        code = StatusCode.UNAVAILABLE if self.is_client else StatusCode.CANCELLED
        self.end(StreamClosed(code, f"the connection to {self.remote} was lost{cause}"))
        self._unread = b""
        if self.visitor is not None:
            self.visitor.leave()
        self.closed.set()
        self._registry.discard(self)

    # For streams, server and channel.

    def request(self, method: str, authority: str, scheme: str, metadata: Mapping[str, str]) -> Http2Stream:
        """Open a stream on a client.

        Raises StreamClosed if the connection has ended, or if the server allows no more streams.
        """
        if self.failure is not None:
            raise self.failure.copy()
        if len(self.streams) >= self.far_settings.get(frames.MAX_CONCURRENT_STREAMS, MAX_NUMBER):
            raise StreamClosed(StatusCode.UNAVAILABLE, f"{self.remote} allows no more streams")
        self._last_id = (self._last_id + 1) | 1
        pseudo = {":method": "POST", ":scheme": scheme, ":path": method, ":authority": authority}
        lower = {name.lower(): value for name, value in metadata.items()}
        headers = {**pseudo, "te": "trailers", "content-type": "application/grpc", **lower}
        stream = Http2Stream(self, self._last_id, headers)
        stream.send_headers(headers)
        return stream

    def admit(self, allowance: Allowance) -> None:
        if self.visitor is not None:
            self.visitor.admit(allowance)
        if allowance.trusted and (timer := self._timers.pop("_dismiss", None)):
            timer.cancel()

    def weigh(self) -> None:
        """Tell the server how much this connection holds. The server may then drop the connection."""
        if self.visitor is not None:
            self.visitor.holds(self.call_bytes + (0 if self.visitor.trusted else len(self._unread)))

    def write(self, data: bytes) -> None:
        if self._transport is not None and self.failure is None and not self._transport.is_closing():
            self._transport.write(data)

    def send_data(self, stream_id: int, data: bytes | memoryview) -> None:
        """Send one DATA frame, which must fit into `send_window`."""
        self.send_window -= len(data)
        self._allowed_frames += 8  # the far end may answer with window updates, a ping and its next call
        self.write(HEAD.pack(len(data) << 8, 0, stream_id) + data)

    def consume(self, size: int) -> None:
        """Let the far end send *size* more bytes."""
        self._consumed += size
        if self._consumed >= self._receive_window and self._consumed:
            self.write(frame(frames.WINDOW_UPDATE, 0, 0, self._consumed.to_bytes(4)))
            self._receive_window += self._consumed
            self._consumed = 0

    def go_away(self) -> None:
        """Send GOAWAY: the far end opens no more streams, and open ones continue."""
        self.write(frame(frames.GOAWAY, 0, 0, MAX_NUMBER.to_bytes(4) + bytes(4)))

    def end(self, reason: StreamClosed) -> None:
        """Close the connection and end every stream with *reason*. Later calls keep the first reason."""
        if self.failure is None:
            self.failure = reason
            if self._transport is not None:
                self._transport.close()
        while self._timers:
            self._timers.popitem()[1].cancel()
        if self._transport is not None:
            self._later(self.options.keepalive, self.abort)  # the far end may never read the unsent data
        for stream in list(self.streams.values()):
            stream.interrupt(self.failure)

    def abort(self) -> None:
        """Drop the connection without sending buffered data."""
        if self._transport is not None:
            self._transport.abort()

    # Received frames.

    def _read_frames(self) -> None:
        """Handle complete frames until this connection has used up its turn."""
        data, start = self._unread, 0
        if self._preface:
            start = min(len(data), len(self._preface))
            if not self._preface.startswith(data[:start]):
                raise Http2Error("the client does not speak HTTP/2")
            self._preface = self._preface[start:]
        while len(data) >= start + _HEAD_BYTES and self.failure is None:
            first, flags, stream_id = HEAD.unpack_from(data, start)
            size, kind = first >> 8, first & 0xFF
            if size > frames.MAX_PAYLOAD:
                raise Http2Error(f"a frame of {size} bytes", Code.FRAME_SIZE_ERROR)
            end = start + _HEAD_BYTES + size
            if len(data) < end:
                break
            cost = 4 + size // 500 if kind == DATA else 10 + size // 3 + len(self.streams) // 10
            # A new call waits for a new turn, because all ztunnels may call at the same time.
            is_call = kind == frames.HEADERS and not self.is_client
            if self._work and (is_call or self._work + cost > _TURN_US) and self._transport is not None:
                if not is_call and time.monotonic() > self._turn_began + 1:
                    self._work, self._turn_began = 1, time.monotonic()
                    continue
                self._work = -1
                self._transport.pause_reading()
                # All trusted connections are one owner, so each stranger's address delays them by one turn.
                visitor = self.visitor
                self._turns.wait(self._take_turn, "" if visitor is None or visitor.trusted else visitor.host)
                break
            self._work += cost
            self._frame(kind, flags, stream_id & MAX_NUMBER, data[end - size : end])
            start = end
        self._unread = data[start:]

    def _take_turn(self) -> None:
        self._work, self._turn_began = 0, time.monotonic()
        self.data_received(b"")
        if self._work >= 0 and self._transport is not None:
            self._transport.resume_reading()

    def _frame(self, kind: int, flags: int, stream_id: int, payload: bytes) -> None:
        size, stream = len(payload), self.streams.get(stream_id)
        # Nearly all frames are plain DATA frames of an open stream. They do not need these checks.
        if kind != DATA or flags or not size or stream is None or self._block:
            payload = frames.content_of(kind, flags, stream_id, payload)
            self._check(kind, stream_id, counts=kind != DATA or not payload or stream is None)
        try:
            if kind == DATA:
                self._data(stream, payload, size, flags)
            elif kind in {frames.HEADERS, frames.CONTINUATION}:
                self._header_part(stream_id, flags, payload)
            elif not stream_id:
                self._control(kind, flags, payload)
            elif stream is not None and kind == frames.WINDOW_UPDATE:
                stream.widen(_increment(payload, StreamError))
            elif stream is not None and kind == frames.RST_STREAM:
                stream.reset_by_far_end(int.from_bytes(payload))
        except StreamError as error:
            self.write(frame(frames.RST_STREAM, 0, stream_id, error.code.to_bytes(4)))
            if stream := self.streams.get(stream_id):
                stream.interrupt(StreamClosed(StatusCode.INTERNAL, f"HTTP/2 protocol error: {error}"))

    def _check(self, kind: int, stream_id: int, *, counts: bool) -> None:
        """Raise Http2Error if this frame is not allowed now.

        *counts* is true for a frame without message data. The number of such frames is limited.
        """
        self._allowed_frames -= counts
        if self._allowed_frames < 0:
            hit(CONTROL_FRAMES)
            raise Http2Error("too many frames without messages", Code.ENHANCE_YOUR_CALM)
        if not self.far_settings and kind != frames.SETTINGS:
            raise Http2Error("the first frame must be SETTINGS")
        if (stream_id if kind == frames.CONTINUATION else 0) != (self._block[0] if self._block else 0):
            raise Http2Error("the frames of one block of headers must follow each other")
        needs_stream = kind in {DATA, frames.HEADERS, frames.RST_STREAM, frames.WINDOW_UPDATE} and stream_id
        may_open = kind == frames.HEADERS and not self.is_client
        if needs_stream and (not stream_id % 2 or (stream_id > self._last_id and not may_open)):
            raise Http2Error(f"stream {stream_id} was never opened")

    def _data(self, stream: Http2Stream | None, data: bytes, size: int, flags: int) -> None:
        self._receive_window -= size
        if self._receive_window < 0:
            raise Http2Error("more data than the connection's window allows", Code.FLOW_CONTROL_ERROR)
        if stream is None:
            self.consume(size)
            raise StreamError("data of a stream that has ended", Code.STREAM_CLOSED)
        stream.data(data, size)
        if self._consumed >= self._receive_window:
            # Unread data of this stream has used up the connection's window. Refill it for other streams.
            self.consume(0)
        if flags & frames.END_STREAM:
            stream.far_end_closed()

    def _header_part(self, stream_id: int, flags: int, part: bytes) -> None:
        _, first_flags, block = self._block or (stream_id, flags, b"")
        block += part
        if len(block) > self.options.max_headers:
            raise Http2Error(f"headers of more than {self.options.max_headers} bytes", Code.ENHANCE_YOUR_CALM)
        self._block = None if flags & frames.END_HEADERS else (stream_id, first_flags, block)
        if self._block:
            return
        is_new, ends = stream_id > self._last_id, bool(first_flags & frames.END_STREAM)
        self._last_id = max(self._last_id, stream_id)
        self._work += 100 + min(len(block), 300)  # with HPACK, one byte can stand for a whole header
        self._allowed_frames -= len(block) // 1000
        pseudo = (":status",) if self.is_client else (*_REQUIRED, ":authority")
        headers = frames.read_headers(self._decoder, block, pseudo)
        if stream := self.streams.get(stream_id):
            stream.headers(headers, ends=ends)
        elif self._accept is None:
            return  # we have cancelled it
        elif not is_new:
            raise Http2Error(f"stream {stream_id} has ended", Code.STREAM_CLOSED)
        elif not all(map(headers.get, _REQUIRED)):
            raise StreamError("a request needs a method, a scheme and a path")
        elif len(self.streams) >= self.options.max_streams:
            raise StreamError("too many streams", Code.REFUSED_STREAM)
        else:
            stream = Http2Stream(self, stream_id, headers)
            self._accept(stream, headers)
        if ends:
            stream.far_end_closed()

    def _control(self, kind: int, flags: int, payload: bytes) -> None:
        """Handle a frame about the whole connection. Unknown types are ignored."""
        if kind == frames.WINDOW_UPDATE:
            self.send_window = frames.checked_window(self.send_window + _increment(payload, Http2Error))
            self._wake_senders()
        elif kind == frames.PING and not flags & frames.ACK:
            self.write(frame(frames.PING, frames.ACK, 0, payload))
        elif kind == frames.SETTINGS and not flags & frames.ACK:
            self._settings(frames.read_settings(payload))
        elif kind == frames.GOAWAY:
            self.going_away = True
            if code := int.from_bytes(payload[4:8]):
                reason = f"({frames.code_name(code)}) {payload[8:].decode(errors='replace')}".strip()
                self.end(StreamClosed(StatusCode.UNAVAILABLE, f"the far end ended the connection {reason}"))

    def _settings(self, received: Mapping[int, int]) -> None:
        window = frames.INITIAL_WINDOW_SIZE
        before = self.far_settings or {window: frames.FIRST_WINDOW, frames.MAX_CONCURRENT_STREAMS: MAX_NUMBER}
        self.far_settings = {key: received.get(key, value) for key, value in before.items()}
        more = frames.checked_window(self.far_settings[window]) - before[window]
        for stream in self.streams.values():
            stream.widen(more, Http2Error)
        self.write(frame(frames.SETTINGS, frames.ACK, 0))

    def _wake_senders(self) -> None:
        for stream in self.streams.values():
            stream.wake_sender()

    # Timers.

    def _later(self, seconds: float, method: Callable[[], None]) -> None:
        self._timers[method.__name__] = asyncio.get_running_loop().call_later(seconds, method)

    def _check_alive(self) -> None:
        options = self.options
        if not self.socket_full:
            self._allowed_frames = max(CONTROL_FRAMES.value, self._allowed_frames // 2)
        self._silent_checks += 1
        if self._silent_checks == 1:
            self._later(options.keepalive, self._check_alive)
        elif self._silent_checks == 2:
            self.write(frame(frames.PING, 0, 0, b"peerd\0\0\0"))
            self._later(options.keepalive_timeout, self._check_alive)
        else:
            seconds = options.keepalive + options.keepalive_timeout
            reason = f"{self.remote} was silent for {seconds:.0f} seconds"
            self.end(StreamClosed(StatusCode.UNAVAILABLE, reason))
            self.abort()

    def _dismiss(self) -> None:
        """End an untrusted connection in two steps. Between them, a call may finish or make it trusted."""
        if self._dismissed:
            hit(UNTRUSTED_S)
            self.end(StreamClosed(StatusCode.CANCELLED, "no caller with permissions has used the connection"))
            self.abort()
        else:
            self._dismissed = True
            self.go_away()
            self._later(UNTRUSTED_S.value / 2, self._dismiss)

    def retire(self) -> None:
        """Send GOAWAY, and close the connection `age_grace` later."""
        self.go_away()
        reason = StreamClosed(StatusCode.CANCELLED, "the connection has reached its maximum age")
        self._later(self.options.age_grace, lambda: self.end(reason))


def _increment(payload: bytes, error: type[Http2Error]) -> int:
    if increment := int.from_bytes(payload) & MAX_NUMBER:
        return increment
    raise error("a window update of 0 bytes")
