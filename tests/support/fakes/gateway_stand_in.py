"""Answers on the HBONE port of a peer that has no Envoy, so that data plane probes succeed (decision D33)."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from peerd.transport.http2 import Http2Server
from peerd.transport.tls import FixedTls, TlsMaterial


@asynccontextmanager
async def gateway_of(shown: TlsMaterial, port: int = 0) -> AsyncIterator[int]:
    """Run an HTTP/2 server on loopback that presents the certificate *shown* and refuses every request."""
    server = Http2Server(f"127.0.0.1:{port}", {}, tls=FixedTls(shown))
    address = await server.start()
    try:
        yield int(address.rpartition(":")[2])
    finally:
        await server.close(0)
