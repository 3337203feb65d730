"""A tunnel through a peer's gateway, and a connection to the workload's proxy at its end.

A call would go on with a second CONNECT in that connection. A probe ends before it. So the proxy asks
no policy, and opens no connection to the application.
"""

import asyncio
from collections import deque
from collections.abc import Callable
from functools import partial
from urllib.parse import urlsplit

from cryptography import x509
from h2.exceptions import H2Error

from peerd.limits import PROBE_FRAMES, hit
from peerd.model.gateway_config import PROBE_AGENT
from peerd.probes.base import TUNNEL_REFUSED, GatewayError, ProbeError, identity_problem
from peerd.transport.dial import OURS_NOT_VALID, DialError, connect, greet, start_tls
from peerd.transport.http2_frames import MAX_PAYLOAD
from peerd.transport.pipes import HboneError, Pipe, TlsPipe
from peerd.transport.relay import Relay
from peerd.transport.tls import TlsMaterial, extension
from peerd.transport.tunnels import Http2, RefusedError, Tunnel

_IDLE_SECONDS = 6.0  # longer than the time between two checks
_IDLE_CONNECTIONS = 16  # to one gateway address
_MOST_TUNNELS = 1_000  # h2 remembers closed streams, so a connection must not live for ever
_UNFINISHED = 2  # tunnels that may stay half open
_FRAME_HEAD = 9
_LONGEST_REASON = 1_000  # characters; h2 quotes what the gateway has sent

_Gateway = tuple[str, int, str]  # IP address, port and identity


async def greet_workload(tls: TlsPipe, material: TlsMaterial) -> None:
    """Greet a workload's proxy.

    Raises DialError if the workload's proxy would refuse a call from this cluster.

    A proxy in another trust domain admits our Pods by their placeholders (D63), and peerd's own certificate
    has none. So there, only a refusal of our CA counts.
    """
    try:
        await greet(tls)
    except DialError as error:
        if error.cause in OURS_NOT_VALID or _is_in_our_domain(tls.uris, material):
            raise


def _is_in_our_domain(uris: tuple[str, ...], material: TlsMaterial) -> bool:
    names = extension(x509.load_pem_x509_certificate(material.certificate_chain), x509.SubjectAlternativeName)
    ours = names.get_values_for_type(x509.UniformResourceIdentifier) if names else []
    return len({urlsplit(uri).netloc for uri in (*ours[:1], *uris)}) == 1


class _CountedFrames:
    """A pipe that gives one frame of HTTP/2 at a time. It limits what a gateway can make us do and hold."""

    def __init__(self, pipe: Pipe) -> None:
        self._pipe = pipe
        self._unread = b""
        self.write, self.close, self.abort = pipe.write, pipe.close, pipe.abort
        self.count = 0

    async def read(self) -> bytes:
        while len(self._unread) < (size := _FRAME_HEAD + int.from_bytes(self._unread[:3])):
            if size > _FRAME_HEAD + MAX_PAYLOAD:
                raise HboneError("it does not speak HTTP/2")
            if not (data := await self._pipe.read()):
                return b""
            self._unread += data
        self.count += 1
        if self.count > PROBE_FRAMES.value:
            hit(PROBE_FRAMES)
            raise HboneError("it sends too many frames")
        frame, self._unread = self._unread[:size], self._unread[size:]
        return frame


class Connection:
    """An HTTP/2 connection to a gateway. It carries one probe at a time.

    After each probe, *keep* gets the connection if it can carry another one. Otherwise it is closed.
    """

    def __init__(self, tls: TlsPipe, material: TlsMaterial, keep: Callable[[Connection], None]) -> None:
        self.material = material
        self._keep = keep
        self._frames = _CountedFrames(tls)
        self._http = Http2(self._frames, client=True, name="the gateway")
        self._opened = 0
        self._recent: deque[Tunnel] = deque()

    @property
    def is_new(self) -> bool:
        return not self._opened

    @property
    def is_usable(self) -> bool:
        return not self._http.leaving and self._opened < _MOST_TUNNELS

    async def handshake(self, authority: str) -> tuple[str, ...]:
        has_answered = False
        try:
            tunnel = await self._open(authority)
            has_answered = True
            tls = await start_tls(tunnel, self.material)
            await greet_workload(tls, self.material)
            await tls.close()
        except RefusedError as error:
            has_answered = True
            raise ProbeError(f"{TUNNEL_REFUSED} {error.status!s:.3}") from None
        except (DialError, HboneError, H2Error, OSError) as error:
            is_of_gateway = self._http.leaving or isinstance(error, (H2Error, OSError))
            raise (GatewayError if is_of_gateway else ProbeError)(str(error)[:_LONGEST_REASON]) from None
        finally:
            if has_answered and self.is_usable:
                self._keep(self)
            else:
                self.close()
        return tls.uris

    async def ping(self) -> bool:
        try:
            await self._begin_probe()
            return await self._http.ping()
        except HboneError, H2Error, OSError:
            return False

    def close(self) -> None:
        self._http.abort()

    async def _begin_probe(self) -> None:
        if self.is_new:
            await self._http.begin()
        self._opened, self._frames.count = self._opened + 1, 0

    async def _open(self, authority: str) -> Tunnel:
        await self._begin_probe()
        # End an older tunnel if the workload has not. A reset of the last one could overtake its last bytes.
        if len(self._recent) > _UNFINISHED:
            self._recent.popleft().abort()
        self._recent.append(await self._http.connect(authority, {"user-agent": PROBE_AGENT}))
        return self._recent[-1]


class Pool:
    """Keeps connections to gateways between probes, which halves the cost of a probe."""

    def __init__(self, relay: Relay | None = None) -> None:
        self._relay = relay
        self._idle: dict[_Gateway, dict[Connection, asyncio.TimerHandle]] = {}
        self._is_closed = False

    async def take(self, gateway: _Gateway, material: TlsMaterial, *, new: bool) -> Connection:
        """Return an idle connection to a gateway, or a new one. Raises GatewayError."""
        last = None if new else next(reversed(self._idle.get(gateway, {})), None)
        if last is not None and last.material is material and last.is_usable:
            return self._remove(gateway, last)
        ip, port, identity = gateway
        try:
            tls = await connect(ip, port, material, self._relay)
        except DialError as error:
            raise GatewayError(str(error)) from None
        if problem := identity_problem(tls.uris, (identity,)):
            tls.abort()
            raise GatewayError(problem)
        return Connection(tls, material, partial(self._keep, gateway))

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
