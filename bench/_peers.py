"""Fake peers for `bench.peering`: many clusters in one process, each with its own CA and address."""

import asyncio
import gc
import logging
import os
import random
import time
from pathlib import Path

import msgspec
import structlog

from bench._processes import Command, Helper, serve, usage
from peerd.app.parts import SystemClock
from peerd.identity import pem
from peerd.identity.ca_bundle import parse_bundle
from peerd.identity.ca_create import load_root, make_cluster_ca
from peerd.identity.own_certificate import identity_certificate
from peerd.model.address import Locality
from peerd.model.federation import (
    SUSPECTS_CAPABILITY,
    Capacity,
    DataPlaneAddress,
    FederatedPort,
    FederatedService,
    Member,
    Neighbour,
    PeerInfo,
    SharedView,
)
from peerd.model.identity import parse_spiffe_id
from peerd.model.resource import DELTA_METHOD
from peerd.model.steps import run_to_end
from peerd.peering.access import PeerAuthorizer
from peerd.peering.core.heartbeat import HeartbeatRules
from peerd.peering.core.members import CAPABILITY, VIEW_CAPABILITY
from peerd.peering.core.messages import HEARTBEAT_METHOD, Hello, encode_heartbeat
from peerd.peering.core.session import PeerSession, ResumeState
from peerd.peering.exports import ExportView, PeerExports
from peerd.peering.server import PeerService
from peerd.transport.base import ClientStream, StreamClosed
from peerd.transport.http2 import Http2Channel, Http2Server
from peerd.transport.tls import FixedTls, TlsMaterial

IDENTITY = "spiffe://cluster.local/ns/istio-system/sa/peerd"
PORT = 15012
TOLD = 200
"""How many clusters each peer announces when automatic links are on."""


def address(number: int) -> str:
    return f"127.20.{number >> 8}.{number & 255}"


def tls(root: Path, cluster: str, clock: float | None = None, identity: str = IDENTITY) -> FixedTls:
    """Make a cluster's CA and control plane certificate. *clock* is the certificate's Unix issue time."""
    issuer = load_root(root)
    now = time.time()
    files = make_cluster_ca(issuer, cluster, now)
    bundle = parse_bundle(files, root, now)
    own = identity_certificate(bundle, identity, now if clock is None else clock)
    roots = pem.write_certificates(issuer.certificate)
    return FixedTls(TlsMaterial(own.certificate_chain, own.private_key, roots))


def namespace_of(number: int, size: int) -> str:
    """Return the namespace of a service, if each has *size* of them."""
    return "bench" if number < size else f"bench-{number // size}"


def service(cluster: int, name: str, healthy: int, namespace: str = "bench") -> FederatedService:
    return FederatedService(
        name=name,
        namespace=namespace,
        global_host=f"{name}.{namespace}.mesh.internal",
        local_host=f"{name}.{namespace}.svc.cluster.local",
        ports=(FederatedPort(80, "http"),),
        identities=(f"spiffe://cluster.local/ns/{namespace}/sa/{name}",),
        capacity=(Capacity(f"net-{cluster}", Locality("r", f"z-{cluster % 3}", ""), healthy),),
        created="2026-01-01T00:00:00Z",
    )


def member(cluster: int) -> Member:
    """Return the record with which other members announce *cluster*."""
    gateway_address = DataPlaneAddress("IPAddress", address(cluster), 15008, PORT)
    identity = parse_spiffe_id(IDENTITY)
    return Member(
        f"c{cluster}",
        f"net-{cluster}",
        identity.trust_domain,
        identity.namespace,
        identity.service_account,
        f"{cluster:064x}",
        (gateway_address,),
    )


class SameExports(PeerExports):
    """Gives all peers the same exports. That makes the setup four times faster."""

    def __init__(self, epoch: str, lineage: str) -> None:
        super().__init__(epoch, lineage)
        self._views = {(True, True): self._views[True, True]}

    def view(self, *, same_segment: bool, same_network: bool) -> ExportView:  # noqa: ARG002
        return self._views[True, True]


class Peers:
    def __init__(self) -> None:
        self.services: list[PeerService] = []
        self.names: list[list[str]] = []
        self.held: list[object] = []

    async def handle(self, command: Command) -> Command:
        match command["op"]:
            case "serve":
                root = Path(command["root"])
                await self.serve(
                    root,
                    command["peers"],
                    command["names"],
                    distinct=command["distinct"],
                    healthy=command.get("healthy", 3),
                    namespace_size=command.get("namespace_size") or command["names"],
                )
                return {}
            case "scale":
                peer, name, now = command["peer"], command["name"], time.monotonic()
                scaled = service(peer, name, command["healthy"], command.get("namespace", "bench"))
                self.services[peer].commit([(f"{scaled.namespace}/{name}", scaled)])
                return {"at": now}
            case "change":
                rate, seconds, seed = command["rate"], command["seconds"], command["seed"]
                return {"sent": await self.change(rate, seconds, seed, command.get("first", 10))}
            case "dial":
                await self.dial(Path(command["root"]), command["peers"], command["port"])
                return {}
            case _:
                return usage()

    async def serve(
        self, root: Path, peers: int, names: int, *, distinct: bool, healthy: int, namespace_size: int
    ) -> None:
        gc.disable()  # scanning these millions of permanent objects would delay the changes
        for number in range(peers):
            authorizer = PeerAuthorizer(lambda: parse_spiffe_id(IDENTITY), f"c{number}")
            peer = PeerService(
                authorizer=authorizer, clock=SystemClock(), epoch=f"e{number}", lineage=f"lineage-{number}"
            )
            peer._exports = SameExports(f"e{number}", f"lineage-{number}")  # noqa: SLF001
            own = [f"s{number}-{k}" if distinct else f"s{k}" for k in range(names)]
            exports = (
                service(number, name, healthy, namespace_of(k, namespace_size)) for k, name in enumerate(own)
            )
            peer.commit([(export.resource_name, export) for export in exports])
            info = PeerInfo(
                f"c{number}",
                f"net-{number}",
                "cluster.local",
                f"lineage-{number}",
                capabilities=(SUSPECTS_CAPABILITY,),
            )
            if os.environ.get("PEERD_LINKING") == "automatic":
                info = msgspec.structs.replace(
                    info,
                    capabilities=(*info.capabilities, CAPABILITY, VIEW_CAPABILITY),
                    addresses=member(number).addresses,
                )
                others = [(number + each) % peers for each in range(1, min(peers, TOLD))]
                peer.commit_members([(f"c{each}", member(each)) for each in others])
                peer.commit_view(
                    SharedView(names, 0, tuple(Neighbour(f"c{each}", "live") for each in others))
                )
            peer.commit_info(info)
            peer.sources_synced()
            source = tls(root, f"c{number}")
            server = Http2Server(f"{address(number)}:{PORT}", peer.handlers(), tls=source)
            await server.start()
            self.services.append(peer)
            self.names.append(own)
            self.held.append(server)
        gateways = Helper("bench._gateways")  # it ends with this process
        gateways.ask("serve", root=str(root), peers=peers)
        self.held.append(gateways)
        gc.freeze()
        gc.enable()

    async def change(
        self, rate: int, seconds: float, seed: int, first: int
    ) -> list[tuple[int, str, int, float]]:
        """Commit *rate* changes per second. Return (peer, name, healthy, monotonic time) for each change.

        The number of healthy endpoints counts up from *first*, so that no two changes are equal.
        """
        source = random.Random(seed)
        sent = []
        start = time.monotonic()
        for count in range(int(rate * seconds)):
            await asyncio.sleep(max(0.0, start + count / rate - time.monotonic()))
            peer = source.randrange(len(self.services))
            name = source.choice(self.names[peer])
            sent.append((peer, name, first + count, time.monotonic()))
            self.services[peer].commit([(f"bench/{name}", service(peer, name, first + count))])
        return sent

    async def dial(self, root: Path, peers: int, port: int) -> None:
        """Connect that many *peers* to peerd. Each one subscribes, ACKs responses and sends heartbeats."""
        for number in range(peers):
            channel = Http2Channel("127.0.0.1", port, tls=tls(root, f"in{number}"))
            hello = Hello(f"in{number}", "one")
            stream = await _open(channel, hello)
            session = PeerSession(hello, "istio-system", ResumeState())
            for request in session.open():
                await stream.send(request)
            beats = await channel.open(HEARTBEAT_METHOD, hello.metadata())
            self.held += [
                asyncio.ensure_future(self._follow(stream, session)),
                asyncio.ensure_future(self._beat(beats)),
            ]
        gc.freeze()

    @staticmethod
    async def _follow(stream: ClientStream, session: PeerSession) -> None:
        while (message := await stream.receive()) is not None:
            for request in session.settle(run_to_end(session.receive(message)), {}).requests:
                await stream.send(request)

    @staticmethod
    async def _beat(beats: ClientStream) -> None:
        sequence = 0
        while True:
            sequence += 1
            await beats.send(encode_heartbeat(sequence))
            await beats.receive()
            await asyncio.sleep(HeartbeatRules().interval)


async def _open(channel: Http2Channel, hello: Hello) -> ClientStream:
    """Open a data stream. Retry, because `/ready` succeeds shortly before the peer port opens."""
    deadline = time.monotonic() + 10
    while True:
        try:
            return await channel.open(DELTA_METHOD, hello.metadata())
        except StreamClosed:
            if time.monotonic() > deadline:
                raise
            await asyncio.sleep(0.1)


if __name__ == "__main__":
    # Turn the log off, because standard output is reserved for answers to the benchmark.
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.CRITICAL))
    logging.disable()
    serve(Peers().handle)
