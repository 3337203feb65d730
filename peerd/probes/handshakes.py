"""One check of an address at a peer: does it answer a TLS handshake with the expected identity? (D60).

Each probe opens a new connection, as a ztunnel does. An open connection would not notice a firewall that
refuses only new ones. A TCP connection alone would not notice a load balancer with nothing behind it.
"""

import asyncio
import os
import socket
import ssl
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any, Protocol

from peerd.transport.dial import DialError, connected
from peerd.transport.tls import TlsError, TlsSource, peer_certificate, shared_client_context

SECONDS = 3.5
"""A check fails if no attempt has succeeded after this time."""

_WAITS = (1.0, 1.0, SECONDS - 2.0)  # how long each attempt may take before the next one starts beside it
_AFTER_FAILURE = 0.2
_HANDSHAKE_RECORD = b"\x16"  # RFC 8446 §5.1

Attempt = Callable[[], Coroutine[Any, Any, str]]
"""Returns why the attempt failed, or the empty string."""


class ProbeError(Exception):
    """There was no answer, or the server cannot be trusted. The error message gives the reason."""


class Probe(Protocol):
    """Two ways to ask an IP address and port. Both raise ProbeError."""

    async def handshake(self, ip: str, port: int) -> tuple[str, ...]:
        """Return the URI SANs of the server."""

    async def partial_handshake(self, ip: str, port: int) -> None:
        """Begin a handshake, and hang up at the first byte of the answer. That saves all cryptography."""


class TlsProbe:
    """The real Probe. It shows our control plane's certificate."""

    def __init__(self, source: TlsSource) -> None:
        self._source = source
        self._hello = _client_hello(source)

    async def handshake(self, ip: str, port: int) -> tuple[str, ...]:
        material = self._source.current()
        try:
            async with connected(ip, port, material) as (_, writer):
                # A Pod's certificate may have placeholders after its identity (D63).
                return peer_certificate(writer.get_extra_info("ssl_object"), material, first_uri=True).uris
        except (DialError, TlsError) as error:
            raise ProbeError(str(error)) from error

    async def partial_handshake(self, ip: str, port: int) -> None:
        loop = asyncio.get_running_loop()
        try:
            with socket.socket(socket.AF_INET6 if ":" in ip else socket.AF_INET) as connection:
                connection.setblocking(False)
                await loop.sock_connect(connection, (ip, port))
                await loop.sock_sendall(connection, self._hello)
                answer = await loop.sock_recv(connection, 1)
        except OSError as error:
            raise ProbeError(os.strerror(error.errno) if error.errno else str(error)) from error
        if answer != _HANDSHAKE_RECORD:
            raise ProbeError("it accepts connections, but does not answer a TLS handshake")


def _client_hello(source: TlsSource) -> bytes:
    """The same bytes can be sent again and again, because these handshakes are never finished."""
    sent = ssl.MemoryBIO()
    with suppress(ssl.SSLWantReadError):
        shared_client_context(source.current()).wrap_bio(ssl.MemoryBIO(), sent).do_handshake()
    return sent.read()


async def find_failure(probe: Probe, ip: str, port: int, identity: str | None) -> str:
    """Return why an address fails, or the empty string. Without *identity*, the handshake is partial."""
    try:
        if identity is None:
            await probe.partial_handshake(ip, port)
            return ""
        uris = await probe.handshake(ip, port)
    except Exception as error:  # noqa: BLE001 (whatever a far end sends, it must not stop peerd)
        return str(error) or type(error).__name__
    if identity in uris:
        return ""
    return f"its certificate names {', '.join(uris) or 'no identity'}, not {identity}"


async def check(attempt: Attempt, *, patiently: bool) -> str:
    """Return why an address fails, or the empty string.

    A patient check makes up to three attempts, so that lost packets do not count. They overlap, so that the
    check takes no longer than one attempt. Each wait starts anew, so a pause of our own process cannot use up
    the time of all three.
    """
    running: list[asyncio.Task[str]] = []
    failure = ""
    try:
        for seconds in _WAITS if patiently else (SECONDS,):
            if failure and not running:
                await asyncio.sleep(_AFTER_FAILURE)
            running.append(asyncio.ensure_future(attempt()))
            end = asyncio.get_running_loop().time() + seconds
            while running and (left := end - asyncio.get_running_loop().time()) > 0:
                done, _ = await asyncio.wait(running, timeout=left, return_when=asyncio.FIRST_COMPLETED)
                if not done:
                    break
                results = [task.result() for task in running if task in done]
                if not all(results):
                    return ""
                failure, running = results[0], [task for task in running if task not in done]
    finally:
        for task in running:
            task.cancel()
    return failure or f"no answer within {SECONDS} s"
