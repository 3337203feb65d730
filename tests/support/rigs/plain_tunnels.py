"""Cheap callers and Pods for a gateway. It does not look into tunnels, so these carry plain bytes."""

import asyncio
import contextlib
import socket
import ssl
import struct
from collections.abc import AsyncIterator, Callable

import hpack
from hyperframe.frame import Frame, HeadersFrame, PingFrame, SettingsFrame, WindowUpdateFrame

from peerd.demo.hbone import tunnel_through
from peerd.transport.pipes import HboneError, Pipe, SocketPipe
from peerd.transport.tls import TlsMaterial
from peerd.transport.tunnels import Http2
from tests.support.rigs.gateways import GATEWAY_IDENTITY, HBONE_PORT
from tests.support.waiting import cancel

WINDOW = 4 << 20  # of ztunnel's inner tunnel: a sender stops after this many unread bytes
_DOWNLOAD = memoryview(bytes(WINDOW))


class Pod:
    """Runs *serve* for each connection."""

    def __init__(self, address: str, serve: Callable, port: int = HBONE_PORT) -> None:
        self.address = address
        self.accepted = 0
        self._port = port
        self._serve = serve
        self._tasks: set[asyncio.Task] = set()

    async def __aenter__(self) -> Pod:
        self._listener = socket.create_server((self.address, self._port), backlog=4096)
        # All programs of a machine share the kernel's memory for TCP.
        self._listener.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 65_536)
        self._listener.setblocking(False)
        self._accepting = asyncio.ensure_future(self._accept())
        return self

    async def __aexit__(self, *_: object) -> None:
        await cancel(self._accepting)
        self._listener.close()
        await self.reset()

    async def reset(self) -> None:
        """End all connections with a TCP reset."""
        await cancel(*self._tasks)

    async def _accept(self) -> None:
        while True:
            connection, _ = await asyncio.get_running_loop().sock_accept(self._listener)
            self.accepted += 1
            task = asyncio.ensure_future(self._take(connection))
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)

    async def _take(self, connection: socket.socket) -> None:
        with connection, contextlib.suppress(OSError):
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            await self._serve(connection)


async def echo(connection: socket.socket) -> None:
    loop = asyncio.get_running_loop()
    while data := await loop.sock_recv(connection, 65_536):
        await loop.sock_sendall(connection, data)


async def download(connection: socket.socket) -> None:
    await asyncio.get_running_loop().sock_sendall(connection, _DOWNLOAD)
    await echo(connection)


async def never_read(_connection: socket.socket) -> None:
    await asyncio.Event().wait()


@contextlib.asynccontextmanager
async def connected(gateway: tuple[str, int], material: TlsMaterial) -> AsyncIterator[Http2]:
    """Yield an outer connection."""
    pipe = SocketPipe(*await asyncio.open_connection(*gateway))
    http = await tunnel_through(pipe, material, (GATEWAY_IDENTITY,), "the gateway")
    try:
        yield http
    finally:
        await http.close()


async def as_sidecar(gateway: tuple[str, int], sni: str) -> Pipe:
    """Connect to a Pod that echoes. The gateway reads only the first message of TLS, so no more is sent."""
    context, hello = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), ssl.MemoryBIO()
    context.set_alpn_protocols(["istio"])
    with contextlib.suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), hello, server_hostname=sni).do_handshake()
    reader, writer = await asyncio.open_connection(*gateway)
    writer.write(sent := hello.read())
    await reader.readexactly(len(sent))
    return SocketPipe(reader, writer)


async def echoes(pipe: Pipe) -> bool:
    try:
        await pipe.write(b"ping")
        return await pipe.read() == b"ping"
    except HboneError, OSError:
        return False


async def passes(gateway: tuple[str, int], material: TlsMaterial, authority: str, **headers: str) -> bool:
    """Return whether a new caller reaches a Pod that echoes."""
    try:
        async with connected(gateway, material) as http:
            return await echoes(await http.connect(authority, headers))
    except HboneError, OSError:
        return False


class FairShare(contextlib.ExitStack):
    """Callers that open tunnels, and then never read. Its methods block."""

    def __init__(self, gateway: tuple[str, int], context: ssl.SSLContext) -> None:
        super().__init__()
        self._gateway = gateway
        self._context = context
        self.admitted: list[ssl.SSLSocket] = []

    def add(self, callers: int, authority: str, tunnels: int, window: int = 1) -> None:
        """Each of the *callers* opens this many *tunnels*.

        With a small *window*, HTTP/2 stalls, and data waits in Envoy. With a large one, TCP stalls.
        """
        headers = hpack.Encoder().encode([(":method", "CONNECT"), (":authority", authority)])
        frames: list[Frame] = [
            SettingsFrame(settings={SettingsFrame.INITIAL_WINDOW_SIZE: window}),
            WindowUpdateFrame(0, window_increment=4 * window),
            *(HeadersFrame(1 + 2 * number, headers, flags=["END_HEADERS"]) for number in range(tunnels)),
        ]
        opening = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + b"".join(each.serialize() for each in frames)
        for _ in range(callers):
            with contextlib.suppress(OSError), socket.create_connection(self._gateway, 60) as plain:
                connection = self.enter_context(self._context.wrap_socket(plain))
                connection.sendall(opening)
                self.admitted.append(connection)

    def ping(self) -> None:
        """Show that the callers are alive, as ztunnel does every 10 s."""
        frame = PingFrame().serialize()
        for connection in self.admitted:
            with contextlib.suppress(OSError):
                connection.sendall(frame)
