"""Server and channel over HTTP/2 with Python's TLS, for all gRPC ports and for links to peers (D2)."""

import asyncio
import contextlib
import socket
import ssl
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from weakref import WeakSet

import structlog

from peerd.limits import WAITING_CONNECTIONS
from peerd.transport.address import join_address, split_address
from peerd.transport.base import Handler, LastStream, PeerCertificate, StatusCode, StreamClosed
from peerd.transport.handshakes import HANDSHAKE_SHARE, Handshakes
from peerd.transport.http2_connection import Http2Connection
from peerd.transport.http2_options import Http2Options
from peerd.transport.http2_stream import Http2Stream
from peerd.transport.lobby import Arrival, Lobby
from peerd.transport.log_limit import LogLimit
from peerd.transport.relay import Relay
from peerd.transport.tasks import CallbackQueue
from peerd.transport.tls import (
    TlsError,
    TlsSource,
    handshake_failure,
    is_alert,
    peer_certificate,
    refusal,
    server_context,
    shared_client_context,
    untrusted_chain,
)
from peerd.transport.tls_protocol import TlsConnection, connect
from peerd.transport.visitors import Visitor, Visitors

log = structlog.get_logger("peerd.transport")

_OPTIONS = Http2Options()


class Http2Server:
    """Listens on `host:port` and runs one handler per stream. *handlers* maps method paths to handlers.

    If the port is 0, the OS chooses a port. With *tls*, each new connection uses the newest TLS material.
    A server that checks no client certificates may pass its own *context* instead. With neither, connections
    are plaintext. *plain* answers all requests in place of the gRPC handlers, and gets their HTTP method.
    """

    def __init__(
        self,
        address: str,
        handlers: Mapping[str, Handler],
        *,
        tls: TlsSource | None = None,
        options: Http2Options = _OPTIONS,
        context: ssl.SSLContext | None = None,
        plain: Callable[[Http2Stream, str], Awaitable[None]] | None = None,
    ) -> None:
        self._plain = plain
        self._host, self._port = split_address(address)
        self._handlers = dict(handlers)
        self._tls = tls
        self._options = options
        self._context = context
        self._connections: set[Http2Connection] = set()
        # Unlike `_connections`, this set includes connections that are still in their TLS handshake.
        self._accepted: WeakSet[TlsConnection] = WeakSet()
        self._turns = CallbackQueue()
        self._handshake_turns = CallbackQueue(HANDSHAKE_SHARE)
        self._opening: set[asyncio.Task[None]] = set()
        self._tasks: set[asyncio.Task[None]] = set()
        self._log_limit = LogLimit()
        self._visitors = Visitors(self._refused)
        seconds = options.handshake_timeout
        self._lobby = (
            Lobby(places=WAITING_CONNECTIONS, seconds=seconds, most_bytes=0, heard=self._open)
            if tls is None and context is None
            else Handshakes(seconds, self._open, self._refused).lobby
        )

    async def start(self) -> str:
        """Return the bound `host:port`. Raises OSError, or TlsError if the TLS material cannot be used."""
        mutual = self._options.mutual_tls
        if self._tls is not None:
            self._context = server_context(self._tls, partial(log.warning, "%s"), mutual=mutual)
        # On a port for ztunnels, the hosts `0.0.0.0` and `::` each mean both IPv4 and IPv6, as in istiod.
        host = "" if not mutual and self._host in {"::", "0.0.0.0"} else self._host  # noqa: S104
        _, port = await self._lobby.start(host, self._port)
        return join_address(self._host, port)

    async def close(self, grace: float) -> None:
        """Stop serving (rule 8 in `base.py`)."""
        self._lobby.close()
        if self._opening:
            await asyncio.wait(self._opening)
        for connection in self._connections:
            connection.go_away()
        if self._tasks and grace > 0:
            await asyncio.wait(self._tasks, timeout=grace)
        for task in self._tasks:
            task.cancel()
        if self._tasks:
            await asyncio.wait(self._tasks)
        for connection in list(self._connections):
            connection.end(StreamClosed(StatusCode.UNAVAILABLE, "the server has stopped"))
        await asyncio.gather(*map(_wait_closed, self._connections))
        # Wait with a timeout, because an event loop may drop a connection and never call `connection_lost`.
        accepted = list(self._accepted)
        for tls in accepted:
            tls.abort()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(1.0):
                await asyncio.gather(*(tls.wait_lost() for tls in accepted))

    def _refused(self, client: Arrival | Visitor, reason: str) -> None:
        if (fields := self._log_limit.allow(client.host)) is not None:
            log.warning("client_refused", remote=client.remote, reason=reason, **fields)

    def _open(self, arrival: Arrival) -> None:
        task = asyncio.create_task(self._connect(arrival, self._lobby.take(arrival)))
        self._opening.add(task)
        task.add_done_callback(self._opening.discard)

    async def _connect(self, arrival: Arrival, tcp: socket.socket) -> None:
        """Give a connection from the lobby to its protocols."""
        loop = asyncio.get_running_loop()
        connection = Http2Connection(
            self._options,
            identify=lambda transport: self._identify(transport, visitor),
            accept=self._accept,
            turns=self._turns,
            registry=self._connections,
        )
        outer: Http2Connection | TlsConnection = connection
        done = loop.create_future()
        if self._context is not None:
            outer = TlsConnection(
                connection,
                self._context,
                server_side=True,
                handshake_timeout=self._options.handshake_timeout,
                done=done,
                turns=self._handshake_turns,
                received=arrival.data,
            )
            self._accepted.add(outer)
        visitor = connection.visitor = Visitor(self._visitors, arrival.host, arrival.remote, outer.abort)
        done.add_done_callback(partial(self._end_handshake, visitor))
        try:
            tcp.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            await loop.connect_accepted_socket(lambda: outer, tcp)
        except OSError:  # the client has left
            visitor.leave()
            tcp.close()

    def _end_handshake(self, visitor: Visitor, done: asyncio.Future[None]) -> None:
        if (error := done.exception()) is None:
            return
        visitor.leave()
        if isinstance(error, ssl.SSLError | ConnectionAbortedError):
            self._refused(visitor, handshake_failure(error, self._tls.current() if self._tls else None))

    def _identify(self, transport: asyncio.BaseTransport, visitor: Visitor) -> PeerCertificate | None:
        try:
            return identify(transport, self._tls if self._options.mutual_tls else None)
        except TlsError as error:
            self._refused(visitor, str(error))
            raise

    def _accept(self, stream: Http2Stream, headers: Mapping[str, str]) -> None:
        if (plain := self._plain) is not None:
            self._start(stream, lambda stream: plain(stream, headers[":method"]))
            return
        content = headers.get("content-type", "")
        is_grpc = headers[":method"] == "POST" and content.startswith("application/grpc")
        handler = self._handlers.get(stream.method) if is_grpc else Http2Stream.answer_plain_http
        if handler is None:
            stream.finish(StatusCode.UNIMPLEMENTED, f"unknown method {stream.method[:200]}")
            return
        if is_grpc and "content-length" in headers:  # curl sends this header; gRPC libraries do not
            handler = partial(_handle_to_the_end, handler)
        self._start(stream, handler)

    def _start(self, stream: Http2Stream, handler: Callable[[Http2Stream], Awaitable[None]]) -> None:
        task = stream.handler = asyncio.create_task(_run(handler, stream))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)


class Http2Channel:
    """One connection to `host:port`. `open` connects if there is no connection.

    The server's host name is not checked. The caller must check the server's identity in `stream.certificate`
    (decision D14). Channels that share *turns* do their TLS handshakes a few at a time.
    """

    def __init__(
        self,
        host: str,
        port: int,
        *,
        tls: TlsSource | None = None,
        options: Http2Options = _OPTIONS,
        connect_timeout: float = 10.0,
        turns: CallbackQueue | None = None,
        relay: Relay | None = None,
    ) -> None:
        self._relay = relay
        self._host = host
        self._port = port
        self._scheme, self._authority = "http" if tls is None else "https", join_address(host, port)
        self._tls = tls
        self._options = options
        self._timeout = connect_timeout
        self._turns = turns
        self._connection: Http2Connection | None = None
        self._connecting = asyncio.Lock()

    async def open(self, method: str, metadata: Mapping[str, str] | None = None) -> Http2Stream:
        """Open a stream.

        Raises StreamClosed: UNAVAILABLE without a connection, UNAUTHENTICATED if the far end's certificate is
        refused.
        """
        async with self._connecting:
            connection = self._connection
            if connection is None or connection.failure is not None or connection.going_away:
                connection = self._connection = await self._connect()
        return connection.request(method, self._authority, self._scheme, metadata or {})

    async def close(self) -> None:
        connection, self._connection = self._connection, None
        if connection is None:
            return
        connection.end(StreamClosed(StatusCode.CANCELLED, "the channel was closed"))
        await _wait_closed(connection)

    async def _connect(self) -> Http2Connection:
        target = join_address(self._host, self._port)
        try:
            connection = Http2Connection(self._options, identify=partial(identify, tls=self._tls))
            async with asyncio.timeout(self._timeout):
                await self._dial(connection)
        except ssl.SSLCertVerificationError as error:
            reason = ""
            if self._tls is not None:
                material = self._tls.current()
                reason = refusal(
                    error, material, await untrusted_chain(error, self._host, self._port, material)
                )
            raise StreamClosed(
                StatusCode.UNAUTHENTICATED, f"the certificate of {target} is refused: {reason}"
            ) from None
        except (TlsError, ssl.SSLError) as error:
            # A connection that breaks, or a proxy's error page, is no refusal.
            broke = isinstance(error, ssl.SSLError) and not is_alert(error)
            code = StatusCode.UNAVAILABLE if broke else StatusCode.UNAUTHENTICATED
            raise StreamClosed(code, f"TLS with {target} failed: {error}") from None
        except TimeoutError:
            raise StreamClosed(
                StatusCode.UNAVAILABLE, f"{target} did not answer within {self._timeout:g} s"
            ) from None
        except OSError as error:
            raise StreamClosed(
                StatusCode.UNAVAILABLE, f"{target} cannot be reached: {str(error) or type(error).__name__}"
            ) from None
        if connection.failure is not None:
            raise connection.failure.copy()
        return connection

    async def _dial(self, connection: Http2Connection) -> None:
        if self._tls is None:
            await asyncio.get_running_loop().create_connection(lambda: connection, self._host, self._port)
            return
        await connect(
            connection,
            self._host,
            self._port,
            shared_client_context(self._tls.current()),
            handshake_timeout=self._options.handshake_timeout,
            turns=self._turns,
            relay=self._relay,
        )


async def _wait_closed(connection: Http2Connection) -> None:
    try:
        async with asyncio.timeout(1.0):
            await connection.closed.wait()
    except TimeoutError:
        connection.abort()
        await connection.closed.wait()


def identify(transport: asyncio.BaseTransport, tls: TlsSource | None) -> PeerCertificate | None:
    """Return the far end's certificate. Raises TlsError if peerd refuses the far end."""
    if tls is None:
        return None
    connection = transport.get_extra_info("ssl_object")
    if connection.selected_alpn_protocol() != "h2":
        raise TlsError("the far end does not speak HTTP/2 (ALPN h2)")
    return peer_certificate(connection, tls.current())


async def _handle_to_the_end(handler: Callable[[Http2Stream], Awaitable[None]], stream: Http2Stream) -> None:
    """Run *handler*, and hold its status back until the whole request has arrived."""
    try:
        await handler(stream)
    except StreamClosed:
        await stream.skip_request()
        raise
    await stream.skip_request()


async def _run(handler: Callable[[Http2Stream], Awaitable[None]], stream: Http2Stream) -> None:
    try:
        await handler(stream)
    except StreamClosed as closed:
        if isinstance(closed, LastStream):
            stream.retire_connection()
        stream.finish(closed.code, closed.message)
        closed.__traceback__ = closed.__context__ = None  # avoid a reference cycle with the stream (D61)
    except asyncio.CancelledError:
        stream.finish(StatusCode.UNAVAILABLE, "the server is stopping")
        raise
    except Exception:
        log.exception("handler_failed", method=stream.method)
        stream.finish(StatusCode.INTERNAL, "internal error")
    else:
        stream.finish(StatusCode.OK, "")
