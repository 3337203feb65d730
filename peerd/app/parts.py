"""The external dependencies of one peerd: clock, randomness, network, disk and the source of objects.

`peerd serve` uses the real parts, and the simulation replaces them. All other code is the same.
"""

import os
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from random import Random, SystemRandom
from time import monotonic, time
from typing import TYPE_CHECKING, Protocol

from peerd.model.clock import Clock
from peerd.model.diagnostic import Diagnostic
from peerd.peering.targets import resolve_host
from peerd.probes.base import Probe
from peerd.probes.handshakes import TlsProbe
from peerd.sources.base import Source
from peerd.state.journal import Disk
from peerd.transport.base import Channel, Handler, Server
from peerd.transport.handshakes import HANDSHAKE_SHARE
from peerd.transport.http2 import Http2Channel, Http2Server
from peerd.transport.http2_options import FOR_PEERS, FOR_ZTUNNELS
from peerd.transport.relay import Relay
from peerd.transport.tasks import CallbackQueue
from peerd.transport.tls import TlsSource

if TYPE_CHECKING:  # `peerd gateway` uses this module, and needs no client of the API server
    from peerd.app.kube import Kube
    from peerd.inventories.choose import Inventory


class Network(Protocol):
    """Listeners and connections."""

    relay: Relay
    """Connections to peers and probes ask it first."""

    def listen(self, address: str, handlers: Mapping[str, Handler], tls: TlsSource | None) -> Server:
        """Return a server for ztunnels and command-line tools. It requests no client certificate."""

    def listen_peers(self, address: str, handlers: Mapping[str, Handler], tls: TlsSource) -> Server:
        """Return a server that requires a client certificate."""

    def connect(self, host: str, port: int, tls: TlsSource) -> Channel: ...

    def probe(self, tls: TlsSource) -> Probe:
        """Return what checks who answers at an address of a peer."""


class SystemClock:
    """The clocks of this machine."""

    time = staticmethod(time)
    monotonic = staticmethod(monotonic)


class SystemNetwork:
    """HTTP/2 on this machine's network (decision D2)."""

    def __init__(self) -> None:
        self._dialled_handshakes = CallbackQueue(HANDSHAKE_SHARE)
        self.relay = Relay()

    def listen(self, address: str, handlers: Mapping[str, Handler], tls: TlsSource | None) -> Server:
        return Http2Server(address, handlers, tls=tls, options=FOR_ZTUNNELS)

    def listen_peers(self, address: str, handlers: Mapping[str, Handler], tls: TlsSource) -> Server:
        return Http2Server(address, handlers, tls=tls, options=FOR_PEERS)

    def connect(self, host: str, port: int, tls: TlsSource) -> Channel:
        return Http2Channel(host, port, tls=tls, turns=self._dialled_handshakes, relay=self.relay)

    def probe(self, tls: TlsSource) -> Probe:
        return TlsProbe(tls, self.relay)


@dataclass(frozen=True, slots=True)
class Parts:
    """The external dependencies of one peerd, which the simulation replaces."""

    source: Source
    clock: Clock = field(default_factory=SystemClock)
    random: Random = field(default_factory=SystemRandom)
    network: Network = field(default_factory=SystemNetwork)
    resolve: Callable[[str], Awaitable[list[str]]] = resolve_host
    """Returns the addresses of a host name."""
    kube: Kube | None = None
    """The API server, if the objects come from one."""
    disk: Disk = field(default_factory=Disk)
    pod: str = field(default_factory=lambda: os.environ.get("POD_NAME", ""))
    """The name of the Pod in which this peerd runs, if it runs in one."""
    inventories: tuple[Inventory, ...] = ()
    memory_problems: Callable[[], tuple[Diagnostic, ...]] = tuple
    """Returns a warning while the process is near its memory limit."""
    memory_bytes: Callable[[], int] = int
    """Returns the resident size of the process, or 0 if that is not known."""
