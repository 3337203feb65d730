"""A tunnel through a peer's gateway, and a TLS handshake with the workload at its end.

A call would go on with a second CONNECT inside that TLS. A probe ends before it. So the workload's proxy asks
no policy, and opens no connection to the application.
"""

import asyncio
import ssl
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from h2 import events
from h2.connection import H2Connection
from h2.errors import ErrorCodes
from h2.exceptions import H2Error

from peerd.limits import PROBE_FRAMES, hit
from peerd.probes.base import GatewayError, ProbeError, identity_problem
from peerd.transport.dial import DialError, connect
from peerd.transport.http2_frames import MAX_PAYLOAD
from peerd.transport.relay import Relay
from peerd.transport.tls import (
    TlsError,
    TlsMaterial,
    handshake_failure,
    peer_uris,
    shared_client_context,
)

_IDLE_SECONDS = 6.0  # longer than the time between two checks, and shorter than a gateway waits for a ping
_IDLE_CONNECTIONS = 16  # to one gateway address
_LAST_STREAM = 2_000  # h2 remembers closed streams, so a connection must not live for ever
_UNFINISHED = 2  # tunnels that may stay half open
_FRAME_HEAD = 9
_NO_WORKLOAD = frozenset({b"502", b"503", b"504"})


_Gateway = tuple[str, int, str]  # IP address, port and identity


class Connection:
    """An HTTP/2 connection to a gateway. It carries one tunnel at a time, and is read only meanwhile.

    After each tunnel, *keep* gets the connection if it can carry another one. Otherwise it is closed.
    """

    def __init__(
        self,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
        material: TlsMaterial,
        keep: Callable[["Connection"], None],
    ) -> None:
        self._reader = reader
        self._writer = writer
        self.material = material
        self._keep = keep
        self._http = H2Connection()
        self._stream = 0
        self._frames = 0  # read for this tunnel

    @property
    def is_new(self) -> bool:
        return not self._stream

    async def start(self, identity: str) -> None:
        """Wait for the gateway's first frame. Only that shows that it accepts our certificate."""
        uris = peer_uris(self._writer.get_extra_info("ssl_object"), self.material)
        if problem := identity_problem(uris, (identity,)):
            raise GatewayError(problem)
        self._http.initiate_connection()
        await self._read_frame()

    async def handshake(self, authority: str) -> tuple[str, ...]:
        works = False
        try:
            status = await self._open(authority)
            works = True
            if status == b"200":
                return await self._shake_hands()
            text = f"the gateway answers with status {status[:3].decode('ascii', 'replace')}"
            raise ProbeError(text) if status in _NO_WORKLOAD else GatewayError(text)
        except (GatewayError, H2Error) as error:
            works = False
            raise GatewayError(str(error) or "it does not speak HTTP/2") from None
        finally:
            if works and self._stream < _LAST_STREAM:
                self._keep(self)
            else:
                self.close()

    def close(self) -> None:
        self._writer.transport.abort()
        vars(self._http).clear()  # h2 refers to itself (see peerd/app/collector.py)

    async def _open(self, authority: str) -> bytes:
        """Return the status of the answer."""
        # End an older tunnel if the workload has not. A reset of the last one could overtake its last bytes.
        if self._stream > 2 * _UNFINISHED:
            with suppress(H2Error):
                self._http.reset_stream(self._stream - 2 * _UNFINISHED, ErrorCodes.CANCEL)
        self._stream, self._frames = self._http.get_next_available_stream_id(), 0
        headers = {":method": "CONNECT", ":authority": authority, "user-agent": "peerd-probe"}
        self._http.send_headers(self._stream, list(headers.items()))
        while True:
            for event in await self._read_frame():
                if isinstance(event, events.ResponseReceived):
                    return bytes(dict(event.headers)[b":status"])
                if isinstance(event, events.StreamReset):
                    raise GatewayError("it takes no tunnel")

    async def _shake_hands(self) -> tuple[str, ...]:
        received, to_send = ssl.MemoryBIO(), ssl.MemoryBIO()
        tls = shared_client_context(self.material).wrap_bio(received, to_send)
        try:
            while not _has_finished(tls):
                if to_send.pending:
                    self._http.send_data(self._stream, to_send.read())
                for event in await self._read_frame():
                    if isinstance(event, events.DataReceived):
                        received.write(event.data)
                    elif isinstance(event, (events.StreamEnded, events.StreamReset)):
                        raise ProbeError("the tunnel ended before a certificate was shown")
            self._http.send_data(self._stream, to_send.read(), end_stream=True)
            self._send()
            return peer_uris(tls, self.material, first_uri=True)
        except (ssl.SSLError, TlsError) as error:
            raise ProbeError(handshake_failure(error, self.material)) from None

    async def _read_frame(self) -> list[events.Event]:
        """Return what the next frame means for the present tunnel."""
        self._send()
        self._frames += 1
        if self._frames > PROBE_FRAMES.value:
            hit(PROBE_FRAMES)
            raise GatewayError("it sends too many frames")
        try:
            head = await self._reader.readexactly(_FRAME_HEAD)
            size = int.from_bytes(head[:3])
            if size > MAX_PAYLOAD:
                raise GatewayError("it does not speak HTTP/2")
            found = self._http.receive_data(head + await self._reader.readexactly(size))
        except (OSError, EOFError):
            raise GatewayError(
                "it ended the connection: it refuses our certificate, or is stopping"
            ) from None
        for event in found:
            if isinstance(event, events.ConnectionTerminated):
                raise GatewayError("it takes no more tunnels")
            if isinstance(event, events.DataReceived):
                self._http.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
        return [event for event in found if getattr(event, "stream_id", None) == self._stream]

    def _send(self) -> None:
        if (data := self._http.data_to_send()) and not self._writer.is_closing():
            self._writer.write(data)


def _has_finished(tls: ssl.SSLObject) -> bool:
    try:
        tls.do_handshake()
    except ssl.SSLWantReadError:
        return False
    return True


class Pool:
    """Keeps connections to gateways between probes, which halves the cost of a probe."""

    def __init__(self, relay: Relay | None = None) -> None:
        self._relay = relay
        self._idle: dict[_Gateway, dict[Connection, asyncio.TimerHandle]] = {}
        self._is_closed = False

    async def take(self, gateway: _Gateway, material: TlsMaterial, *, new: bool) -> Connection:
        """Raises GatewayError."""
        last = None if new else next(reversed(self._idle.get(gateway, {})), None)
        if last is not None and last.material is material:
            return self._remove(gateway, last)
        ip, port, identity = gateway
        try:
            connection = Connection(
                *await connect(ip, port, material, self._relay), material, partial(self._keep, gateway)
            )
            try:
                await connection.start(identity)
            except BaseException:
                connection.close()
                raise
        except (DialError, TlsError, H2Error) as error:
            raise GatewayError(str(error)) from None
        return connection

    def close(self) -> None:
        self._is_closed = True
        for gateway, idle in list(self._idle.items()):
            for connection in list(idle):
                self._discard(gateway, connection)

    def _keep(self, gateway: _Gateway, connection: Connection) -> None:
        if self._is_closed or len(self._idle.get(gateway, ())) >= _IDLE_CONNECTIONS:
            connection.close()
        else:
            timer = asyncio.get_running_loop().call_later(_IDLE_SECONDS, self._discard, gateway, connection)
            self._idle.setdefault(gateway, {})[connection] = timer

    def _discard(self, gateway: _Gateway, connection: Connection) -> None:
        self._remove(gateway, connection).close()

    def _remove(self, gateway: _Gateway, connection: Connection) -> Connection:
        self._idle[gateway].pop(connection).cancel()
        if not self._idle[gateway]:
            del self._idle[gateway]
        return connection
