"""Does an address at a peer show the expected identity, and accept ours? (D60).

Each handshake has a new connection, as a ztunnel does. An open connection would not notice a firewall that
refuses only new ones. A TCP connection alone would not notice a load balancer with nothing behind it.
"""

import asyncio
import os
import ssl
from collections.abc import Sequence
from contextlib import suppress

from cryptography import x509

from peerd.probes.base import GatewayConnection, Probe, ProbeError, SynCount, identity_problem
from peerd.probes.syn_counts import count_syns, socket_for
from peerd.probes.tunnels import Pool, greet_workload
from peerd.transport.dial import DialError, DialStep, connect, greet
from peerd.transport.relay import Relay
from peerd.transport.tls import TlsSource, extension, shared_client_context

_HANDSHAKE_RECORD = b"\x16"  # RFC 8446 §5.1
_NO_KEY_USAGE = "; our CA writes no key usage, which a gateway may require"


class TlsProbe:
    """The real Probe. It shows our control plane's certificate."""

    def __init__(self, source: TlsSource, relay: Relay | None = None) -> None:
        self._relay = relay
        self._source = source
        self._hello = _client_hello(source)
        self._pool = Pool(relay)

    async def enter(self, ip: str, port: int, identity: str, *, new: bool) -> GatewayConnection:
        return await self._pool.take((ip, port, identity), self._source.current(), new=new)

    def close(self) -> None:
        self._pool.close()

    async def handshake(
        self, ip: str, port: int, *, is_workload: bool = False, issuers: Sequence[str] = ()
    ) -> tuple[str, ...]:
        material = self._source.current()
        try:
            tls = await connect(ip, port, material, self._relay)
            try:
                if issuers and tls.certificate().issuer_key_sha256 not in issuers:
                    raise ProbeError("its certificate is not from the link's pinned CA")
                await (greet_workload(tls, material) if is_workload else greet(tls))
            finally:
                tls.abort()
        except DialError as error:
            leaf = x509.load_pem_x509_certificate(material.certificate_chain)
            is_suspect = error.step is DialStep.ANSWER and extension(leaf, x509.KeyUsage) is None
            raise ProbeError(f"{error}{_NO_KEY_USAGE if is_suspect else ''}") from error
        return tls.uris

    async def partial_handshake(self, ip: str, port: int) -> None:
        loop = asyncio.get_running_loop()
        try:
            relayed = None if self._relay is None else await self._relay.open(ip, port)
            with relayed or socket_for(ip) as connection:
                if relayed is None:
                    await loop.sock_connect(connection, (ip, port))
                await loop.sock_sendall(connection, self._hello)
                answer = await loop.sock_recv(connection, 1)
        except OSError as error:
            raise ProbeError(os.strerror(error.errno) if error.errno else str(error)) from error
        if answer != _HANDSHAKE_RECORD:
            raise ProbeError("it accepts connections, but does not answer a TLS handshake")

    async def count_syns(self, ip: str, port: int, connections: int) -> SynCount:
        return await count_syns(ip, port, connections)

    async def knock(self, ip: str, port: int) -> None:
        if self._relay is None or not self._relay.is_for(ip):
            with suppress(OSError), socket_for(ip) as connection:
                await asyncio.get_running_loop().sock_connect(connection, (ip, port))


def _client_hello(source: TlsSource) -> bytes:
    """Return the first message of a TLS handshake.

    The same bytes can be sent again and again, because these handshakes are never finished.
    """
    sent = ssl.MemoryBIO()
    with suppress(ssl.SSLWantReadError):
        shared_client_context(source.current()).wrap_bio(ssl.MemoryBIO(), sent).do_handshake()
    return sent.read()


async def find_failure(
    probe: Probe,
    ip: str,
    port: int,
    identity: str | None,
    *,
    is_workload: bool = False,
    issuers: Sequence[str] = (),
) -> str:
    """Return why an address fails, or the empty string. Without *identity*, the handshake is partial."""
    try:
        if identity is None:
            await probe.partial_handshake(ip, port)
            return ""
        uris = await probe.handshake(ip, port, is_workload=is_workload, issuers=issuers)
    except Exception as error:  # noqa: BLE001 (whatever a far end sends, it must not stop peerd)
        return str(error) or type(error).__name__
    return identity_problem(uris, (identity,))
