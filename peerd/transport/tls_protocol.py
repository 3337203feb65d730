"""A TLS layer between TCP and an asyncio protocol, made for thousands of mostly idle connections (D2)."""

import asyncio
import ssl
from contextlib import suppress
from typing import Any, cast

from peerd.limits import PEER_UNREAD_BYTES, hit
from peerd.transport.relay import Relay
from peerd.transport.tasks import CallbackQueue

_SLICE = 4 << 10
"""Received data goes to OpenSSL in pieces of this size. Keep it small: OpenSSL's buffer never shrinks."""
_RECORD = 16 << 10
"""The size of the longest TLS record, in bytes. Records are written and read whole."""
_CLOSE_SECONDS = 30.0


class TlsConnection(asyncio.Protocol, asyncio.Transport):
    """Acts as the protocol of a TCP connection and, after the handshake, as the transport of *protocol*.

    This class replaces the TLS layers of asyncio and uvloop. The layer of asyncio needs more processor time
    for each message, and the layer of uvloop keeps up to 256 KiB for each connection.

    A handshake takes milliseconds of processor time. If *turns* is given, handshakes wait in that queue, so
    that a burst of new connections does not block the established ones.

    *received* has the bytes that were read from the socket before this protocol took over.
    """

    def __init__(
        self,
        protocol: asyncio.Protocol,
        context: ssl.SSLContext,
        *,
        server_side: bool,
        handshake_timeout: float,
        done: asyncio.Future[None] | None = None,
        turns: CallbackQueue | None = None,
        received: bytes = b"",
    ) -> None:
        super().__init__()
        self._turns = turns
        self._protocol = protocol
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._incoming.write(received)
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_side=server_side)
        self._timeout = handshake_timeout
        self._done = done
        self._tcp: asyncio.Transport | None = None
        self._timer: asyncio.TimerHandle | None = None  # the timeout of the handshake or of the shutdown
        self._established = False
        self._closing = False
        self._socket_full = False
        self._failure: Exception | None = None
        self._lost = asyncio.Event()

    # asyncio.Protocol

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._tcp = cast("asyncio.Transport", transport)
        if self._closing:
            self._tcp.abort()
            return
        late = ConnectionAbortedError(f"the TLS handshake took longer than {self._timeout:g} seconds")
        self._timer = asyncio.get_running_loop().call_later(self._timeout, self._fail, late)
        self._read()

    def data_received(self, data: bytes) -> None:
        if self._established or self._turns is None:
            self._receive(data)
        else:
            self.pause_reading()
            self._turns.wait(lambda: self._take_turn(data))

    def _take_turn(self, data: bytes) -> None:
        if self._closing:
            return
        self.resume_reading()
        try:
            self._receive(data)
        except Exception as error:  # asyncio does the same if `data_received` fails
            self._fail(error)
            raise

    def _receive(self, data: bytes) -> None:
        if len(data) <= _SLICE:
            self._incoming.write(data)
            self._read()
            return
        view = memoryview(data)
        for start in range(0, len(data), _SLICE):
            if self._failure is not None:
                return
            self._incoming.write(view[start : start + _SLICE])
            self._read()

    def pause_writing(self) -> None:
        self._socket_full = True
        if self._established:
            self._protocol.pause_writing()

    def resume_writing(self) -> None:
        self._socket_full = False
        if self._established:
            self._protocol.resume_writing()

    def connection_lost(self, exc: Exception | None) -> None:
        self._closing = True
        self._stop_timer()
        reason = self._failure or exc
        if self._established:
            self._protocol.connection_lost(reason)
        elif self._done is not None and not self._done.done():
            self._done.set_exception(reason or ConnectionResetError("the connection ended in the handshake"))
        self._lost.set()

    # asyncio.Transport

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        if name == "ssl_object":
            return self._tls
        return default if self._tcp is None else self._tcp.get_extra_info(name, default)

    def is_closing(self) -> bool:
        return self._closing

    def pause_reading(self) -> None:
        """Stop reading from the socket. Data that has already been read is still delivered."""
        if self._tcp is not None and not self._tcp.is_closing():
            self._tcp.pause_reading()

    def resume_reading(self) -> None:
        if self._tcp is not None and not self._tcp.is_closing():
            self._tcp.resume_reading()

    def write(self, data: bytes | bytearray | memoryview) -> None:
        if self._closing:
            return
        if len(data) <= _RECORD:
            self._tls.write(data)
            self._flush()
            return
        view = memoryview(data)
        for start in range(0, len(data), _RECORD):
            self._tls.write(view[start : start + _RECORD])
            self._flush()

    def close(self) -> None:
        """Start the TLS shutdown. The far end gets `_CLOSE_SECONDS` to read the rest and to answer."""
        if self._closing:
            return
        self._closing = True
        if not self._established or self._tcp is None:
            self.abort()
            return
        self._end_tls()

    def abort(self) -> None:
        self._closing = True
        if self._tcp is not None:
            self._tcp.abort()

    async def wait_lost(self) -> None:
        await self._lost.wait()

    def _read(self) -> None:
        """Continue the handshake, or give the data of all complete records to the protocol."""
        try:
            if not self._established:
                self._tls.do_handshake()
                self._start()
            while self._incoming.pending:
                data = self._tls.read(_RECORD)
                if not data:
                    self._far_end_closed()
                    break
                if not self._closing:  # data that arrives after we close is dropped
                    self._protocol.data_received(data)
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLZeroReturnError:
            self._far_end_closed()
        except ssl.SSLError as error:
            self._fail(error)
            return
        self._flush()

    def _start(self) -> None:
        self._stop_timer()
        self._flush()
        self._established = True
        self._protocol.connection_made(self)
        if self._done is not None and not self._done.done():
            self._done.set_result(None)

    def _flush(self) -> None:
        if self._outgoing.pending and self._tcp is not None:
            self._tcp.write(self._outgoing.read())
            if self._socket_full and self._tcp.get_write_buffer_size() > PEER_UNREAD_BYTES.value:
                hit(PEER_UNREAD_BYTES)
                self._fail(ConnectionAbortedError("the far end sends, but does not read"))

    def _end_tls(self) -> None:
        """Send close_notify. A far end that does not answer, or does not read, is disconnected later."""
        # Take the unread data out first, or `unwrap` would read it and leave an error in OpenSSL's error
        # queue. Creating the next SSL context would then fail.
        unread = self._incoming.read()
        with suppress(ssl.SSLError):  # usually SSLWantReadError: the answer is not here yet
            self._tls.unwrap()
        self._incoming.write(unread)  # put the data back, or the next record could not be decrypted
        self._flush()
        self._timer = asyncio.get_running_loop().call_later(_CLOSE_SECONDS, self.abort)

    def _far_end_closed(self) -> None:
        if not self._closing:
            self._closing = True
            self._end_tls()
        if self._tcp is not None:
            self._tcp.close()

    def _fail(self, error: Exception) -> None:
        """Drop the connection after an error. No TLS alert is sent, so the far end does not learn why."""
        self._failure = self._failure or error.with_traceback(None)  # avoid a reference cycle (D61)
        self.abort()

    def _stop_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None


async def connect(
    protocol: asyncio.Protocol,
    host: str,
    port: int,
    context: ssl.SSLContext,
    *,
    handshake_timeout: float,
    turns: CallbackQueue | None = None,
    relay: Relay | None = None,
) -> None:
    """Connect *protocol* to `host:port`. Return after the handshake and `connection_made`.

    Raises OSError if connecting fails, if the handshake fails (ssl.SSLError), or if the handshake takes too
    long (ConnectionAbortedError).
    """
    loop = asyncio.get_running_loop()
    done: asyncio.Future[None] = loop.create_future()
    tls = TlsConnection(
        protocol, context, server_side=False, handshake_timeout=handshake_timeout, done=done, turns=turns
    )
    try:
        if relay is not None and (relayed := await relay.open(host, port)):
            await loop.create_connection(lambda: tls, sock=relayed)
        else:
            await loop.create_connection(lambda: tls, host, port)
        await done
    except BaseException:
        done.cancel()  # otherwise asyncio would log the exception of `done`, which nobody awaits now
        tls.abort()
        del done, tls  # they hold the error, so they would form a reference cycle with this frame (D61)
        raise
