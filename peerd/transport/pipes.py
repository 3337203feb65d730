"""Connections that can be stacked: TCP, and TLS over any other pipe.

A tunnel (tunnels.py) is a pipe too. So an inner tunnel is built from the same parts as the outer one.
"""

import asyncio
import contextlib
import ssl
from typing import Protocol

from peerd.transport.base import PeerCertificate
from peerd.transport.tls import TlsError, TlsMaterial, peer_certificate, peer_uris

_CHUNK = 65_536


class HboneError(Exception):
    """A request got no answer. The text says where it failed."""


class Pipe(Protocol):
    """A connection that carries bytes both ways."""

    async def read(self) -> bytes:
        """Return the received data, at least one byte. Once the far end has closed, return empty bytes."""

    async def write(self, data: bytes) -> None:
        """Send the data."""

    async def close(self) -> None:
        """Close this pipe and the one below it. Never raises."""

    def abort(self) -> None:
        """Like `close`, but wait for nothing, and drop what has not been sent."""


class SocketPipe:
    """A TCP connection."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader = reader
        self._writer = writer

    async def read(self) -> bytes:
        """Return the next bytes. Raises OSError."""
        return await self._reader.read(_CHUNK)

    async def write(self, data: bytes) -> None:
        """Send bytes. Raises OSError."""
        if self._writer.is_closing():  # uvloop would raise RuntimeError
            raise ConnectionResetError("the connection has ended")
        self._writer.write(data)
        await self._writer.drain()

    async def close(self) -> None:
        self._writer.close()
        with contextlib.suppress(OSError):
            await self._writer.wait_closed()

    def abort(self) -> None:
        self._writer.transport.abort()


class TlsPipe:
    """TLS over a pipe. Call `handshake` first; then `uris` has the identity of the far end."""

    def __init__(self, pipe: Pipe, context: ssl.SSLContext, material: TlsMaterial, *, server: bool) -> None:
        self._pipe = pipe
        self._material = material
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_side=server)
        self.uris: tuple[str, ...] = ()

    async def handshake(self) -> None:
        """Do the TLS handshake. Raises HboneError if one end refuses the other."""
        try:
            while True:
                try:
                    self._tls.do_handshake()
                    break
                except ssl.SSLWantReadError:
                    await self._flush()
                    if not await self._fill():
                        raise HboneError("the connection ended before a certificate was shown") from None
            await self._flush()
            # A Pod's certificate may have placeholders after its identity (D63).
            self.uris = peer_uris(self._tls, self._material, first_uri=True)
        except (ssl.SSLError, TlsError) as error:
            with contextlib.suppress(OSError, HboneError):
                await self._flush()  # send the alert to the far end
            raise HboneError(f"TLS: {error}") from error

    def certificate(self) -> PeerCertificate:
        """Return the far end's certificate. Raises TlsError if the far end has several identities."""
        return peer_certificate(self._tls, self._material)

    async def read(self) -> bytes:
        """Return the next bytes. Raises HboneError if the far end refuses us."""
        while True:
            try:
                return self._tls.read(_CHUNK)
            except ssl.SSLWantReadError:
                await self._flush()
                if not await self._fill():
                    return b""
            except ssl.SSLZeroReturnError:
                return b""
            except ssl.SSLError as error:
                raise HboneError(f"TLS: {error}") from error

    async def write(self, data: bytes) -> None:
        self._tls.write(data)
        await self._flush()

    async def close(self) -> None:
        with contextlib.suppress(ssl.SSLError, OSError, HboneError):
            self._tls.unwrap()
        with contextlib.suppress(OSError, HboneError):
            await self._flush()
        await self._pipe.close()

    def abort(self) -> None:
        self._pipe.abort()

    async def _flush(self) -> None:
        data = self._outgoing.read()
        if data:
            await self._pipe.write(data)

    async def _fill(self) -> bool:
        data = await self._pipe.read()
        if data:
            self._incoming.write(data)
        else:
            self._incoming.write_eof()
        return bool(data)
