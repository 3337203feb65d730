"""Opens peerd's own connections to some peers through a proxy: the local hop (docs/optional/local-hop.md).

So probes take the same path as calls, and only gateways need to reach other clusters. The proxy gets a
CONNECT request over mutual TLS. The TLS with the peer runs inside that, from end to end.
"""

import asyncio
import socket
import ssl
from collections.abc import Awaitable, Callable, Iterable, Mapping
from contextlib import suppress
from functools import lru_cache

from peerd.transport.address import join_address
from peerd.transport.tasks import first_of
from peerd.transport.tls import TlsError, TlsMaterial, TlsSource, client_context, peer_certificate

_Resolve = Callable[[str], Awaitable[list[str]]]
_Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]

_PROXY_SECONDS = 1.0  # proxies are near, and a probe must have time for another one


class Relay:
    """Until it has proxies and `tls`, our certificate for them, all connections are direct."""

    def __init__(self) -> None:
        self.tls: TlsSource | None = None
        self._proxies: dict[tuple[str, int], str] = {}  # their identities; the first is tried first
        self._hosts: dict[str, list[str]] = {}  # their IP addresses
        self._tasks: set[asyncio.Task[None]] = set()

    def configure(self, proxies: Mapping[tuple[str, int], str], hosts: Iterable[str]) -> None:
        """*hosts* are the IP addresses and host names whose connections take a proxy."""
        self._proxies = dict(proxies)
        self._hosts = {host: self._hosts.get(host, [host]) for host in hosts}

    def watching(self, resolve: _Resolve) -> _Resolve:
        """Return a resolver from which the relay learns the addresses of its host names."""

        async def resolve_and_note(host: str) -> list[str]:
            ips = await resolve(host)
            if host in self._hosts:
                self._hosts[host] = ips
            return ips

        return resolve_and_note

    def is_for(self, ip: str) -> bool:
        return any(ip in ips for ips in self._hosts.values())

    async def open(self, ip: str, port: int) -> socket.socket | None:
        """Return a socket that leads to an address, or None if the caller should connect directly.

        Raises OSError if a proxy answers, but does not make the connection.
        """
        proxy = await self._reach_proxy(self.tls.current()) if self.is_for(ip) and self.tls else None
        if proxy is None:
            return None
        try:
            await _request(proxy, join_address(ip, port))
            theirs, ours = socket.socketpair()
        except BaseException:
            proxy[1].transport.abort()
            raise
        theirs.setblocking(False)
        ours.setblocking(False)
        copies = [asyncio.ensure_future(each) for each in (_send(ours, proxy[1]), _receive(proxy[0], ours))]
        task = asyncio.ensure_future(_close_after(copies, ours, proxy[1]))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return theirs

    async def _reach_proxy(self, material: TlsMaterial) -> _Streams | None:
        for address, identity in list(self._proxies.items()):
            with suppress(OSError):
                async with asyncio.timeout(_PROXY_SECONDS):
                    reader, writer = await asyncio.open_connection(*address, ssl=_context(material))
                with suppress(TlsError):
                    if identity in peer_certificate(writer.get_extra_info("ssl_object"), material).uris:
                        return reader, writer
                writer.transport.abort()
            if address in self._proxies:
                self._proxies[address] = self._proxies.pop(address)
        return None


@lru_cache(maxsize=1)
def _context(material: TlsMaterial) -> ssl.SSLContext:
    context = client_context(material)
    context.set_alpn_protocols(["http/1.1"])
    return context


async def _request(proxy: _Streams, authority: str) -> None:
    reader, writer = proxy
    writer.write(f"CONNECT {authority} HTTP/1.1\r\nHost: {authority}\r\n\r\n".encode())
    try:
        status = (await reader.readuntil(b"\r\n\r\n"))[9:12].decode("ascii", "replace")
    except OSError, EOFError, asyncio.LimitOverrunError:
        raise OSError("our local hop ended the connection") from None
    if status != "200":
        raise OSError(f"our local hop {'cannot connect to it' if status == '503' else f'answers {status}'}")


async def _send(source: socket.socket, writer: asyncio.StreamWriter) -> None:
    while data := await asyncio.get_running_loop().sock_recv(source, 1 << 16):
        writer.write(data)
        await writer.drain()


async def _receive(reader: asyncio.StreamReader, target: socket.socket) -> None:
    while data := await reader.read(1 << 16):
        await asyncio.get_running_loop().sock_sendall(target, data)


async def _close_after(
    copies: list[asyncio.Task[None]], ours: socket.socket, writer: asyncio.StreamWriter
) -> None:
    try:
        with suppress(OSError, RuntimeError):  # uvloop raises the second for a closed transport
            await first_of(copies)
    finally:
        writer.transport.abort()
        ours.close()
