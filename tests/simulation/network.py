"""A simulated network: latency, bandwidth, cuts in one or both directions, and broken connections.

`Fabric` is the whole network. `Host` is one machine's view of the network. It implements
`peerd.app.parts.Network` for that machine's peerd. Connections and streams are in streams.py. There is no
TLS. Each host shows the certificate that the CA of its cluster would have issued.
"""

import asyncio
from collections import Counter

from peerd.probes.base import GatewayError, ProbeError, SynCount
from peerd.transport.base import StatusCode, StreamClosed
from peerd.transport.relay import Relay
from tests.simulation.loop import NEUTRAL, context_of
from tests.simulation.streams import MAX_MESSAGE, Connection, Link, SimStream, answer

_CONNECT_SECONDS = 10.0  # seconds after which an unanswered connection attempt ends
_PROBE_SECONDS = 5.0  # the same for a probe
_SYN_SECONDS = 127.0  # until Linux gives up connecting. A knock has no timeout of its own
_FLIGHTS = (1, 1, 1, 3)  # packets of SYN, SYN-ACK, ClientHello and the server's answer
_CLEAN = 0.0025, 0.0  # the usual delay and loss
_HEAVY_LOSS = 0.1
_RESEND_SECONDS = 0.2  # on an open connection, beside the round trip
GATEWAYS = tuple(
    f"spiffe://cluster.local/ns/istio-system/sa/{account}" for account in ("eastwest", "west-istio-remote")
)
"""The identities of all gateways."""


class Fabric:
    """Hosts, links between them, and every open connection.

    *latency* is the default range of the one-way delay, in seconds. The function *sent* is called with each
    Parcel that goes out. The function *delivered* is called with each Parcel that arrives.
    """

    def __init__(self, random, latency=(0.0, 0.0), delivered=None, sent=None):
        self.random = random
        self.latency = latency
        self.delivered = delivered
        self.sent = sent
        self.servers = {}  # by `host:port`
        self.names = {}  # addresses of load balancers -> the hosts behind them
        self.silent = set()  # addresses at which nothing answers
        self.pods = {}  # by address: the cluster and the identity of each running Pod
        self.blocked = {}  # by cluster: whether packets to its port 15008 "vanish", or it "refuse"s them
        self.unreached = set()  # pairs of a cluster and a Service whose Pods its gateway cannot reach
        self.lossy = {}  # by cluster: the one-way delay and the share of lost packets, for port 15008
        self.halved = set()  # clusters to whose port 15008 half of all connections get no packet through
        self.forgotten = Counter()  # by cluster: how often its firewall has forgotten all open connections
        self.deaths = []  # pairs of a cluster, and a time at which connections of Envoys to its gateway died
        self.queued = Counter()  # by cluster: the seconds by which overload delays an answer there
        self.probes = Counter()  # by cluster: the connections and tunnels that probes have opened to it
        self.events = Counter()  # by kind: the changes that istiods have read from mirrors
        self.blind = set()  # hosts whose packets to any port 15008 vanish
        self.connections = {}
        self.tampered = {}  # functions that change responses, by server and client (lies.py, upgrades.py)
        self.keepalive = {}  # for each host that sends HTTP/2 pings: seconds until it notices a dead peer
        self._links = {}

    def link(self, source, target):
        link = self._links.get((source, target))
        if link is None:
            link = self._links[source, target] = Link((0.0, 0.0) if source == target else self.latency)
        return link

    def route(self, address):
        """Return the host at `address:port`, and its server."""
        name = address.partition(":")[0]
        port = address.removeprefix(name)
        hosts = self.names.get(name, [name])
        alive = [each for each in hosts if each + port in self.servers]
        host = (alive or hosts)[0] if len(alive) < 2 else self.random.choice(alive)
        return host, self.servers.get(host + port)

    def cluster_at(self, address):
        """Return the cluster of a gateway or a Pod, or "". A cluster's first host has the cluster's name."""
        return self.names[address][0] if address in self.names else self.pods.get(address, ("",))[0]

    def fault(self, host, address):
        """Return what happens to a connection to port 15008: "vanish", "refuse", or "" if it works."""
        if host in self.blind:
            return "vanish"
        there = self.cluster_at(address)
        if address in self.silent or (there and (self.link(host, there).cut or self.link(there, host).cut)):
            return "vanish"
        return self.blocked.get(there, "") if there else "refuse"

    def is_lossy(self, cluster):
        """Return whether so many packets to a cluster are lost that calls fail."""
        return cluster in self.halved or self.lossy.get(cluster, _CLEAN)[1] >= _HEAVY_LOSS

    def handshake_seconds(self, address, flights=_FLIGHTS):
        """As in TCP, a lost packet is sent again after a second, and the wait doubles each time."""
        cluster = self.cluster_at(address)
        if cluster in self.halved and self.random.random() < 0.5:
            return _SYN_SECONDS
        delay, loss = self.lossy.get(cluster, _CLEAN)
        seconds = delay * len(flights)
        for packets in flights if loss else ():
            wait = 1.0
            while self.random.random() > (1 - loss) ** packets:
                seconds, wait = seconds + wait, wait * 2
        return seconds

    def between(self, one, other):
        return [each for each in self.connections if {each.client, each.server} == {one, other}]

    def of(self, host):
        return [each for each in self.connections if host in {each.client, each.server}]

    def host_died(self, host, *, silently):
        """End the connections of a host whose process ended. With *silently*, no other host is told."""
        for name in [name for name, server in self.servers.items() if server.host == host]:
            del self.servers[name]
        for connection in self.of(host):
            connection.vanish(host)
            other = connection.other(host)
            if not silently:
                connection.vanish(other, after=True)
            elif other in self.keepalive:
                asyncio.get_running_loop().call_later(
                    self.keepalive[other], connection.vanish, other, context=NEUTRAL
                )


class Host:
    """`peerd.app.parts.Network` of one process. Addresses have the form `host:port`."""

    def __init__(self, fabric, name, process=None, certificate=None):
        self.relay = Relay()
        self.fabric = fabric
        self.name = name
        self.process = process
        self.certificate = certificate

    def listen(self, address, handlers, _tls, max_message=MAX_MESSAGE):
        return SimServer(self, address, handlers, mutual=False, max_message=max_message)

    def listen_peers(self, address, handlers, _tls):
        return SimServer(self, address, handlers, mutual=True)

    def connect(self, host, port, _tls=None):
        return SimChannel(self, f"{host}:{port}")

    def probe(self, _tls=None):
        """In the simulation, a gateway answers behind each load balancer."""
        return self

    async def handshake(self, ip, _port, **_):
        self.fabric.probes[self.fabric.cluster_at(ip)] += 1
        fault = self.fabric.fault(self.name, ip)
        identities = self.fabric.pods[ip][1:] if ip in self.fabric.pods else GATEWAYS
        if fault == "vanish":
            for wait in (1, 2, _PROBE_SECONDS - 3):  # TCP sends the packet again, and may then be refused
                await asyncio.sleep(wait)
                if self.fabric.fault(self.name, ip) == "refuse":
                    break
            raise ProbeError("no answer")
        await asyncio.sleep(
            self.fabric.handshake_seconds(ip) + self.fabric.queued[self.fabric.cluster_at(ip)]
        )
        if fault:
            raise ProbeError("nobody listens")
        return identities

    partial_handshake = handshake

    async def knock(self, ip, _port):
        self.fabric.probes[self.fabric.cluster_at(ip)] += 1
        is_lost = self.fabric.fault(self.name, ip) == "vanish"
        await asyncio.sleep(_SYN_SECONDS if is_lost else self.fabric.handshake_seconds(ip, _FLIGHTS[:2]))

    async def count_syns(self, ip, _port, connections):
        """A refusal is an answer too, but it has no round trip. Overload delays no kernel."""
        self.fabric.probes[self.fabric.cluster_at(ip)] += connections
        fault = self.fabric.fault(self.name, ip)
        times = (self.fabric.handshake_seconds(ip, _FLIGHTS[:2]) for _ in range(connections))
        answered = [] if fault == "vanish" else [seconds for seconds in times if seconds < 1]
        await asyncio.sleep(1)
        return SynCount(
            connections, connections - len(answered), None if fault else min(answered, default=None)
        )

    async def enter(self, ip, port, _identity, *, new):
        connection = GatewayConnection(self, ip, port, is_new=new)
        if new:
            await connection.reach_gateway()
        return connection

    def close(self):
        """Connections to gateways have no state here."""


class GatewayConnection:
    """`peerd.probes.base.GatewayConnection`."""

    def __init__(self, host, ip, port, *, is_new):
        self._host, self._ip, self._port, self.is_new = host, ip, port, is_new
        self._cluster = cluster = host.fabric.cluster_at(ip)
        self._forgotten = host.fabric.forgotten[cluster]
        self._has_bad_route = False if cluster in host.fabric.halved else None  # None: not drawn yet

    async def reach_gateway(self):
        try:
            await self._host.handshake(self._ip, self._port)
        except ProbeError as error:
            raise GatewayError(str(error)) from None

    async def ping(self):
        """TCP sends a lost ping again, and doubles its wait each time."""
        fabric = self._host.fabric
        wait = _RESEND_SECONDS + 2 * fabric.lossy.get(self._cluster, _CLEAN)[0]
        while (fault := fabric.fault(self._host.name, self._ip)) == "vanish" or self._loses_round_trip():
            await asyncio.sleep(wait)
            wait *= 2
        if delay := fabric.queued[self._cluster]:
            await asyncio.sleep(delay)
        return not fault

    def _loses_round_trip(self):
        fabric, cluster = self._host.fabric, self._cluster
        if fabric.forgotten[cluster] != self._forgotten:
            return True
        if cluster in fabric.halved:
            if self._has_bad_route is None:
                self._has_bad_route = fabric.random.random() < 0.5
            return self._has_bad_route
        _, loss = fabric.lossy.get(cluster, _CLEAN)
        return bool(loss) and fabric.random.random() > (1 - loss) ** 2

    def close(self):
        """The far end keeps no state here."""

    async def handshake(self, authority):
        cluster, (service, namespace, *_) = self._host.fabric.cluster_at(self._ip), authority.split(".")
        await self.reach_gateway()
        if (cluster, service) in self._host.fabric.unreached:
            await asyncio.sleep(_PROBE_SECONDS)
            raise ProbeError("no answer")
        return (f"spiffe://cluster.local/ns/{namespace}/sa/{service}-{cluster}",)


class SimServer:
    """`peerd.transport.base.Server`."""

    def __init__(self, at, address, handlers, *, mutual, max_message=MAX_MESSAGE):
        self.host = at.name
        self.process = at.process
        self.certificate = at.certificate if mutual else None
        self.mutual = mutual
        self.max_message = max_message
        self.address = address
        self._fabric = at.fabric
        self._handlers = dict(handlers)
        self._running = {}
        self._open = False

    async def start(self):
        if self.address in self._fabric.servers:
            raise OSError(98, "the address is taken")
        self._fabric.servers[self.address] = self
        self._open = True
        return self.address

    async def close(self, grace):
        if not self._open:
            return
        self._open = False
        if self._fabric.servers.get(self.address) is self:
            del self._fabric.servers[self.address]
        if self._running and grace > 0:
            await asyncio.wait(list(self._running), timeout=grace)
        for task, stream in list(self._running.items()):
            stream.finish(StreamClosed(StatusCode.UNAVAILABLE, "the server has stopped"))
            task.cancel()
        if self._running:
            await asyncio.wait(list(self._running))

    def accept(self, stream):
        """Run the handler of a new stream as a part of this server's process."""
        handler = self._handlers.get(stream.method)
        if not self._open or (self.process is not None and self.process.dead):
            stream.finish(StreamClosed(StatusCode.UNAVAILABLE, "the server has stopped"))
        elif handler is None:
            stream.finish(StreamClosed(StatusCode.UNIMPLEMENTED, f"unknown method {stream.method}"))
        else:
            loop, context = asyncio.get_running_loop(), context_of(self.process)
            task = loop.create_task(answer(handler, stream), context=context)
            self._running[task] = stream
            task.add_done_callback(lambda done: self._running.pop(done, None), context=NEUTRAL)


class SimChannel:
    """`peerd.transport.base.Channel`."""

    def __init__(self, at, address, max_message=MAX_MESSAGE):
        self._at = at
        self._address = address
        self._max_message = max_message
        self._connection = None
        self._server = None

    @property
    def host(self):
        """The host at the other end of the connection, or "" if there is no connection."""
        return "" if self._connection is None else self._connection.server

    @property
    def is_open(self):
        return self._connection is not None and self._connection.usable

    @property
    def has_streams(self):
        return self.is_open and bool(self._connection.streams)

    async def open(self, method, metadata=None):
        if not self.is_open:
            await self._connect()
        connection, server, here = self._connection, self._server, self._at
        metadata = {k.lower(): v for k, v in (metadata or {}).items() if not k.lower().endswith("-bin")}
        client = SimStream(here.fabric, connection, here.name, method=method, metadata=metadata)
        client.certificate, client.most = server.certificate, server.max_message
        far = SimStream(here.fabric, connection, server.host, method=method, metadata=metadata)
        far.certificate, far.most = (here.certificate if server.mutual else None), self._max_message
        far.answering = True
        client.join(far, self._address)
        far.join(client, f"{here.name}:40000")
        connection.streams += [client, far]
        client.post(0, lambda: server.accept(far))
        return client

    async def _connect(self):
        fabric, here = self._at.fabric, self._at.name
        there, server = fabric.route(self._address)
        forth, back = fabric.link(here, there), fabric.link(there, here)
        if forth.cut or back.cut or there in fabric.silent:
            await asyncio.sleep(_CONNECT_SECONDS)
            raise self._unreachable("timed out")
        now = asyncio.get_running_loop().time()
        answered = back.arrival(64, forth.arrival(64, now, fabric.random), fabric.random)
        if answered > now:
            await asyncio.sleep(answered - now)
        if forth.cut or back.cut:
            raise self._unreachable("timed out")
        listens = server is not None and fabric.servers.get(server.address) is server
        if not listens or (server.process is not None and server.process.dead):
            raise self._unreachable("nobody listens")
        self._server = server
        self._connection = Connection(fabric, here, server.host, self._address.rpartition(":")[0])

    def _unreachable(self, reason):
        return StreamClosed(StatusCode.UNAVAILABLE, f"{self._address} cannot be reached: {reason}")

    async def close(self):
        connection, self._connection = self._connection, None
        if connection is None:
            return
        for stream in list(connection.streams):
            if not stream.answering:
                await stream.cancel()
        connection.vanish(connection.client)
        connection.vanish(connection.server, after=True)
