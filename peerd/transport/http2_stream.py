"""One gRPC stream over HTTP/2, for client and server."""

import asyncio
import zlib
from collections.abc import Mapping
from contextlib import suppress
from struct import Struct
from typing import TYPE_CHECKING, NoReturn
from urllib.parse import quote, unquote

from peerd.limits import COMPRESSED_BYTES, Limit, hit
from peerd.transport import http2_frames as frames
from peerd.transport.base import Allowance, Shortcut, StatusCode, StreamClosed
from peerd.transport.http2_frames import Code, Http2Error, StreamError, frame
from peerd.transport.reservations import Reservation

if TYPE_CHECKING:
    from peerd.transport.http2_connection import Http2Connection

_PREFIX = Struct(">BI")  # precedes each message: a compression flag and the message's length
_PIECE = frames.MAX_PAYLOAD - frames.HEAD.size  # a frame with this much payload fills one TLS record
_PIECES_AT_ONCE = 16  # send this many pieces, then let other tasks run
_CALL_BYTES = 6 << 10  # about the size of a stream's objects and of its handler's task
_HEADER_BYTES = 150  # the same for one header
_UNRESERVED_BYTES = 16 << 10  # a lasting stream receives a message of this size without a reservation
_PLAIN_SECONDS = 3.0  # how long a plain HTTP client may take to send its request, or to take the answer
_RESPONSE = {":status": "200", "content-type": "application/grpc"}
_UNQUOTED_CHARACTERS = "".join(chr(c) for c in range(0x20, 0x7F) if c != ord("%"))
_STATUS_OF_TEXT = {str(code.value): code for code in StatusCode}
# github.com/grpc/grpc: doc/http-grpc-status-mapping.md and PROTOCOL-HTTP2.md
_STATUS_OF_HTTP = {
    "400": StatusCode.INTERNAL,
    "401": StatusCode.UNAUTHENTICATED,
    "403": StatusCode.PERMISSION_DENIED,
    "404": StatusCode.UNIMPLEMENTED,
    **dict.fromkeys(("429", "502", "503", "504"), StatusCode.UNAVAILABLE),
}
_STATUS_OF_RESET: dict[int, StatusCode] = {
    Code.CANCEL: StatusCode.CANCELLED,
    Code.NO_ERROR: StatusCode.CANCELLED,
    Code.REFUSED_STREAM: StatusCode.UNAVAILABLE,
    Code.ENHANCE_YOUR_CALM: StatusCode.RESOURCE_EXHAUSTED,
    Code.INADEQUATE_SECURITY: StatusCode.PERMISSION_DENIED,
}


class Http2Stream:
    """One stream, on client or server (transport/base.py, rules 1 to 7). *request* has its headers."""

    def __init__(self, connection: Http2Connection, stream_id: int, request: Mapping[str, str]) -> None:
        self.method = request[":path"]
        self.metadata = {
            name: value
            for name, value in request.items()
            if not name.startswith(":") and not name.endswith("-bin") and name not in {"te", "content-type"}
        }
        self.certificate = connection.certificate
        self.remote = connection.remote
        self.handler: asyncio.Task[None] | None = None
        self._id = stream_id
        self._connection = connection
        self._closed: StreamClosed | None = None  # why the stream ended early
        self._status: StreamClosed | None = None  # the server's status, None for OK
        # Sending.
        self._send_window = connection.far_settings.get(frames.INITIAL_WINDOW_SIZE, frames.FIRST_WINDOW)
        self._sending = asyncio.Lock()
        self._senders = 0  # tasks in `send`
        self._sender: asyncio.Future[None] | None = None
        self._headers_sent = False
        self._ended_here = False
        # Receiving.
        self._buffer = bytearray()
        self._received = 0  # bytes of all data
        self._held = 0  # received bytes that count against the window until they are read
        self._consumed = 0  # bytes that the next WINDOW_UPDATE gives back to the far end
        self._receiver: asyncio.Future[None] | None = None
        self._shortcut: Shortcut | None = None
        self._headers_received = not connection.is_client
        self._far_end_done = False  # it half-closed
        self._window = connection.options.stream_window
        # What the caller may hold, on a server.
        self._allowance = Allowance("", connection.options.max_message)
        self._reservation: Reservation | None = None
        self._reservation_used = False
        self._is_call = connection.visitor is not None and connection.options.admits
        self._weight = 0  # this stream's part of the connection's `call_bytes`
        connection.streams[stream_id] = self
        if self._is_call:
            self._weigh(_CALL_BYTES + sum(_HEADER_BYTES + len(k) + len(v) for k, v in request.items()))

    def admit(self, allowance: Allowance) -> None:
        self._allowance = allowance
        self._connection.admit(allowance)
        if allowance.lasting:
            self._weigh(-self._weight)
            self._is_call = False
        self._connection.weigh()

    async def receive(self, shortcut: Shortcut | None = None) -> bytes | None:
        if self._reservation is not None and self._reservation_used:
            self._end_reservation()  # the handler has finished with the last message
        while (message := self._message()) is None:
            if self._closed is not None:
                raise self._closed.copy()
            if self._far_end_done:
                if self._status is not None:
                    raise self._status.copy()
                if self._buffer:
                    raise StreamClosed(StatusCode.INTERNAL, "the stream ended within a message")
                return None
            await self._more_data(shortcut)
        self._consume(self._held - len(self._buffer))
        return message

    async def send(self, message: bytes) -> None:
        if self.try_send(message):
            return
        self._senders += 1
        try:
            async with self._sending:
                if not self._headers_sent:
                    self.send_headers(_RESPONSE)
                # Copy only the start of the message, because many streams may send the same large message.
                start = _PIECE - _PREFIX.size
                await self.send_body(_PREFIX.pack(0, len(message)) + message[:start])
                await self.send_body(memoryview(message)[start:])
        finally:
            self._senders -= 1

    def try_send(self, message: bytes) -> bool:
        size, connection = _PREFIX.size + len(message), self._connection
        fits = size <= _PIECE and size <= self._send_window and size <= connection.send_window
        if not fits or connection.socket_full or self._ended_here or self._senders or not self._headers_sent:
            return False
        self._send_window -= size
        connection.send_data(self._id, _PREFIX.pack(0, len(message)) + message)
        return True

    async def half_close(self) -> None:
        async with self._sending:
            if not self._ended_here:
                self._ended_here = True
                self._connection.write(frame(frames.DATA, frames.END_STREAM, self._id))

    async def cancel(self) -> None:
        self._reset(Code.CANCEL, StreamClosed(StatusCode.CANCELLED, "cancelled here"))

    def send_headers(self, headers: Mapping[str, str], *, end: bool = False) -> None:
        if not self._ended_here:
            self._headers_sent, self._ended_here = True, end
            self._connection.write(b"".join(frames.header_frames(self._id, headers, end=end)))

    def finish(self, code: StatusCode, message: str) -> None:
        """End the stream with a status. Only a server calls this."""
        trailers = {"grpc-status": str(code.value)}
        if message:
            trailers["grpc-message"] = quote(message.strip(" "), _UNQUOTED_CHARACTERS, errors="replace")
        self.send_headers(trailers if self._headers_sent else _RESPONSE | trailers, end=True)
        self._reset(Code.NO_ERROR, StreamClosed(code, message))

    def refuse_more_streams(self) -> None:
        """Make the client open a new connection for its next request. Open streams continue."""
        self._connection.go_away()

    def retire_connection(self) -> None:
        self._connection.retire()

    async def skip_request(self) -> None:
        """Read and drop the rest of the request. If we answer earlier, curl may report only a reset."""
        with suppress(TimeoutError):
            async with asyncio.timeout(_PLAIN_SECONDS):
                while not self._far_end_done and self._closed is None:
                    self._buffer.clear()
                    await self._more_data()

    async def answer_plain_http(self) -> None:
        """Answer a request that is not gRPC."""
        await self.skip_request()
        with suppress(TimeoutError):
            async with asyncio.timeout(_PLAIN_SECONDS):
                self.send_headers({":status": "415", "content-type": "text/plain"})
                await self.send_body(b"This port speaks only gRPC.\n")
        raise StreamClosed(StatusCode.INVALID_ARGUMENT, "not a gRPC request")

    # Called by the connection.

    def headers(self, headers: Mapping[str, str], *, ends: bool) -> None:
        if self._far_end_done:
            raise StreamError("headers after the end of the stream", Code.STREAM_CLOSED)
        if self._headers_received and (not ends or any(name.startswith(":") for name in headers)):
            raise StreamError("trailers must end the stream, and have no pseudo headers")
        if self._connection.is_client:
            defaults = {**_RESPONSE, "grpc-status": ""} if self._headers_received else {}
            self._status = _status_of({**defaults, **headers})
        self._headers_received = True

    def data(self, data: bytes, size: int) -> None:
        """Add received bytes. *size* is their length including padding."""
        self._held += size
        self._received += len(data)
        if self._far_end_done or not self._headers_received:
            raise StreamError("data before the start or after the end of the stream", Code.STREAM_CLOSED)
        if self._held + self._consumed > self._window:
            raise StreamError("more data than the stream's window allows", Code.FLOW_CONTROL_ERROR)
        if self._shortcut is not None and not self._buffer:
            message = data[_PREFIX.size :]
            if data.startswith(_PREFIX.pack(0, len(message))) and self._shortcut(message):
                self._consume(size)
                return
        self._buffer += data
        self._weigh(len(data))
        _wake(self._receiver)

    def far_end_closed(self) -> None:
        if self.metadata.get("content-length") not in {None, str(self._received)}:
            raise StreamError("the header content-length is wrong")
        self._far_end_done = True
        if self._connection.is_client:
            # The server's status ends the stream in both directions. The client can send nothing more, but it
            # can still read the messages that it has received.
            self._release()
        _wake(self._receiver)

    def widen(self, size: int, error: type[Http2Error] = StreamError) -> None:
        self._send_window = frames.checked_window(self._send_window + size, error)
        _wake(self._sender)

    def wake_sender(self) -> None:
        _wake(self._sender)

    def reset_by_far_end(self, code: int) -> None:
        status = _STATUS_OF_RESET.get(code, StatusCode.INTERNAL)
        self.interrupt(StreamClosed(status, f"the far end reset the stream ({frames.code_name(code)})"))

    def interrupt(self, reason: StreamClosed) -> None:
        """End the stream. A handler notices this only while it receives or sends, so cancel it otherwise."""
        receives = self._receiver is not None and not self._receiver.done()
        if self.handler is not None and not receives and not self._senders:
            self.handler.cancel()
        self._closed = self._closed or reason
        self._release()

    def _reset(self, code: Code, reason: StreamClosed) -> None:
        if self._closed is None and not self._far_end_done:
            self._connection.write(frame(frames.RST_STREAM, 0, self._id, code.to_bytes(4)))
        self._closed = self._closed or reason
        self._buffer.clear()
        self._release()

    def _release(self) -> None:
        self._ended_here, self.handler = True, None
        self._connection.streams.pop(self._id, None)
        self._connection.consume(self._held)
        self._held = 0
        self._end_reservation()
        if self._weight:
            self._weigh(-self._weight)
            self._connection.weigh()
        self._is_call = False
        _wake(self._receiver)
        _wake(self._sender)

    def _consume(self, size: int) -> None:
        """Let the far end send *size* more bytes."""
        if size > 0:
            self._held -= size
            self._consumed += size
            self._connection.consume(size)
            if self._consumed >= self._window // 2:
                self._connection.write(frame(frames.WINDOW_UPDATE, 0, self._id, self._consumed.to_bytes(4)))
                self._consumed = 0

    async def _more_data(self, shortcut: Shortcut | None = None) -> None:
        if self._reservation is None or self._reservation.granted:
            self._consume(self._held)
        self._receiver, self._shortcut = asyncio.get_running_loop().create_future(), shortcut
        try:
            await self._receiver
        finally:
            self._receiver = self._shortcut = None

    def _message(self) -> bytes | None:
        if len(self._buffer) < _PREFIX.size:
            return None
        compressed, length = _PREFIX.unpack_from(self._buffer)
        if compressed and self.metadata.get("grpc-encoding") not in {"gzip", "deflate"}:
            self._refuse(StatusCode.UNIMPLEMENTED, "compressed messages are not supported")
        self._check_size(length, self._max_message)
        if len(self._buffer) < (end := _PREFIX.size + length):
            if length > _UNRESERVED_BYTES and self._allowance.lasting and self._closed is None:
                self._reserve(length)
            return None
        if self._reservation is not None:
            self._reservation.received()
            self._reservation_used = True
        message = bytes(memoryview(self._buffer)[_PREFIX.size : end])
        del self._buffer[:end]
        return self._decompress(message) if compressed else message

    @property
    def _max_message(self) -> Limit:
        return min(self._allowance.message, self._connection.options.max_message, key=_value)

    def _weigh(self, more: int) -> None:
        """Count bytes that a call holds. A call has few messages, and they count until it ends."""
        if self._is_call:
            self._weight += more
            self._connection.call_bytes += more

    def _reserve(self, length: int) -> None:
        """Ask for the memory of the message that has begun. Once it is granted, widen the window."""
        visitor = self._connection.visitor
        if self._reservation is None and visitor is not None:
            self._reservation = Reservation(self._allowance.caller, length, lambda: _wake(self._receiver))
            visitor.reservations.request(self._reservation, self._window)
        if self._reservation is None:
            return
        if limit := self._reservation.refused:
            self._refuse(StatusCode.RESOURCE_EXHAUSTED, f"no memory for the request (limit {limit.name})")
        more = self._connection.options.reserved_window - self._window
        if self._reservation.granted and more > 0:
            self._window += more
            self._connection.write(frame(frames.WINDOW_UPDATE, 0, self._id, more.to_bytes(4)))

    def _end_reservation(self) -> None:
        reservation, self._reservation, self._reservation_used = self._reservation, None, False
        if reservation is not None and self._connection.visitor is not None:
            self._connection.visitor.reservations.release(reservation)

    def _decompress(self, message: bytes) -> bytes:
        decompressor = zlib.decompressobj(32 + zlib.MAX_WBITS)  # accepts a gzip or zlib header
        limit = min(self._max_message, COMPRESSED_BYTES, key=_value)
        with suppress(zlib.error):
            message = decompressor.decompress(message, limit.value + 1)
        self._check_size(len(message), limit)
        if not decompressor.eof:
            self._refuse(StatusCode.INTERNAL, "a compressed message is damaged")
        self._weigh(len(message))
        self._connection.weigh()
        return message

    def _check_size(self, size: int, limit: Limit) -> None:
        if size > limit.value:
            hit(limit)
            if status := self._allowance.too_large:
                self._refuse(status.code, status.message)
            reason = f"a message of {size} bytes is over the limit of {limit.value}"
            self._refuse(StatusCode.RESOURCE_EXHAUSTED, reason)

    def _refuse(self, code: StatusCode, message: str) -> NoReturn:
        if not self._connection.is_client:
            self.finish(code, message)
        # Prefer the server's status: the refused data may be just the body of an HTTP error response.
        reason = self._status or StreamClosed(code, message)
        self._reset(Code.CANCEL, reason)
        raise reason.copy()

    async def send_body(self, data: bytes | memoryview) -> None:
        """Send bytes as they are, without the prefix of a gRPC message."""
        pieces = 0
        while data:
            if self._ended_here:
                reason = self._closed or self._status or StreamClosed(StatusCode.CANCELLED, "it has ended")
                raise reason.copy()
            size = min(len(data), self._send_window, self._connection.send_window, _PIECE)
            if size <= 0 or self._connection.socket_full:
                self._sender = asyncio.get_running_loop().create_future()
                await self._sender
                continue
            self._send_window -= size
            self._connection.send_data(self._id, data[:size])
            data, pieces = data[size:], pieces + 1
            if not pieces % _PIECES_AT_ONCE:
                await asyncio.sleep(0)


def _value(limit: Limit) -> int:
    return limit.value


def _wake(waiter: asyncio.Future[None] | None) -> None:
    if waiter is not None and not waiter.done():
        waiter.set_result(None)


def _status_of(headers: Mapping[str, str]) -> StreamClosed | None:
    status, text = headers.get(":status", ""), headers.get("grpc-status", "0")
    if status != "200":
        code = _STATUS_OF_HTTP.get(status, StatusCode.UNKNOWN)
        return StreamClosed(code, f"the far end answered HTTP status {status}")
    if not headers.get("content-type", "").startswith("application/grpc"):
        return StreamClosed(StatusCode.UNKNOWN, "the far end's answer is not gRPC")
    message = unquote(headers.get("grpc-message", ""), errors="replace")
    if text not in _STATUS_OF_TEXT:
        return StreamClosed(StatusCode.UNKNOWN, f"unknown grpc-status {text!r}: {message}")
    return None if text == "0" else StreamClosed(_STATUS_OF_TEXT[text], message)
