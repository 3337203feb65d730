"""The complete peering part of a cluster inside the test's process, with real sockets and TLS."""

import asyncio
import random
import uuid
from collections.abc import Awaitable, Callable, Sequence
from contextlib import nullcontext

import msgspec
from msgspec.structs import replace

from peerd.app.parts import SystemClock
from peerd.model.address import Locality, Port, ServicePorts, TunnelProtocol, Workload
from peerd.model.changes import Change, ImportChange, ImportedWorkloadChange, PeerChange
from peerd.model.clock import Clock
from peerd.model.federation import (
    Capacity,
    DataPlaneAddress,
    FederatedPort,
    FederatedService,
    Member,
    PeerInfo,
    PeerState,
    RemotePeer,
)
from peerd.model.identity import parse_spiffe_id
from peerd.model.kube.meta import ObjectKey
from peerd.model.resource import DELTA_METHOD
from peerd.peering.access import PeerAuthorizer, PeerLocations
from peerd.peering.core.heartbeat import HeartbeatRules
from peerd.peering.core.importer import Importer
from peerd.peering.core.messages import Hello
from peerd.peering.core.storage import ImportStorage
from peerd.peering.core.validation import LocalCluster
from peerd.peering.dialer import Dialer
from peerd.peering.link import LinkParts
from peerd.peering.peers import PeerSnapshot, PeerTable
from peerd.peering.server import PeerService
from peerd.peering.targets import resolve_host
from peerd.transport.address import split_address
from peerd.transport.base import Channel
from peerd.transport.http2 import Http2Channel, Http2Server
from peerd.transport.tls import TlsMaterial
from peerd.xds.connections import ConnectionRegistry
from tests.support.builders.mesh_certs import PEERD, Authority
from tests.support.waiting import PATIENCE, until


async def _nothing() -> None:
    """Stand in for a derivation that has nothing to do."""


def link_parts(**given) -> LinkParts:
    """Return the parts of links. Unless *given* says otherwise, nothing is derived and no CA is followed."""
    defaults = {
        "resolve": resolve_host,
        "owner": lambda _address: "",
        "rules": HeartbeatRules(),
        "derived": _nothing,
        "publish": given.get("derived", _nothing),
        "automatic": False,
        "trusting": lambda _certificate: nullcontext(),
        "open": lambda channel, _remote, hello: channel.open(DELTA_METHOD, hello.metadata()),
    }
    return LinkParts(**defaults | given)


class TestTls:
    """TLS material that a test can replace while it is in use."""

    __test__ = False

    def __init__(self, material: TlsMaterial) -> None:
        self.material = material

    def current(self) -> TlsMaterial:
        return self.material


def service(
    name: str, healthy: int = 1, *, namespace: str = "shop", network: str = "net", **fields: object
) -> FederatedService:
    """Return the summary of an exported service, as derivation makes it. *fields* override the defaults."""
    default = FederatedService(
        name=name,
        namespace=namespace,
        global_host=f"{name}.{namespace}.mesh.internal",
        local_host=f"{name}.{namespace}.svc.cluster.local",
        ports=(FederatedPort(80, "http"),),
        identities=(f"spiffe://cluster.local/ns/{namespace}/sa/{name}",),
        capacity=(Capacity(network, Locality("r", "z", ""), healthy),) if healthy else (),
        created="2026-01-01T00:00:00Z",
    )
    return msgspec.structs.replace(default, **fields)  # type: ignore[arg-type]


def workload(
    cluster: str, number: int, *services: str, network: str = "", namespace: str = "shop", **fields: object
) -> Workload:
    """Return a Pod of *cluster* as derivation exports it; *services* default to `reviews`."""
    name = f"pod-{number}"
    default = Workload(
        uid=f"{cluster}//Pod/{namespace}/{name}",
        name=name,
        namespace=namespace,
        addresses=(bytes([10, 1, number >> 8, number & 255]),),
        network=network or f"{cluster}-net",
        tunnel_protocol=TunnelProtocol.HBONE,
        service_account="reviews",
        cluster_id=cluster,
        services=tuple(
            ServicePorts(f"{namespace}/{each}.{namespace}.mesh.internal", (Port(80, 8080),))
            for each in services or ("reviews",)
        ),
    )
    return msgspec.structs.replace(default, **fields)  # type: ignore[arg-type]


class PeeringCluster:
    """One cluster. `imports` and `views` record the input that derivation would receive."""

    def __init__(
        self,
        name: str,
        authority: Authority,
        *,
        lineage: str = "",
        storage: ImportStorage | None = None,
        instance: str = "",
        clock: Clock | None = None,
        connect: Callable[[str, int], Channel] | None = None,
        rules: HeartbeatRules | None = None,
        derived: Callable[[], Awaitable[None]] = _nothing,
        registry: ConnectionRegistry | None = None,
    ) -> None:
        self.name = name
        self.authority = authority
        self.clock = clock or SystemClock()
        self.lineage = lineage or str(uuid.uuid5(uuid.NAMESPACE_DNS, name))
        self.tls = TestTls(authority.leaf())
        self.imports: dict[ObjectKey, dict[str, FederatedService]] = {}
        self.workloads: dict[ObjectKey, dict[str, Workload]] = {}
        self.views: dict[ObjectKey, object] = {}
        self.changes: list[Change] = []
        self.moved = asyncio.Event()
        self.info = PeerInfo(name, f"{name}-net"[:63], "cluster.local", self.lineage, version="test")
        local = LocalCluster(name, "istio-system", self.lineage)
        self.importer = Importer(local, self._changed, storage, rules)
        self.table = PeerTable(self.importer, self.clock, lambda _key: self.moved.set())
        self.authorizer = PeerAuthorizer(lambda: parse_spiffe_id(PEERD), name)
        self.epoch = f"{random.getrandbits(48):012x}"  # the same length as a real epoch
        self.locations = PeerLocations()
        self.service = PeerService(
            authorizer=self.authorizer,
            clock=self.clock,
            epoch=self.epoch,
            lineage=self.lineage,
            registry=registry,
            locations=self.locations,
            rules=rules,
        )
        shared = link_parts(
            hello=Hello(name, instance or f"peerd-{name}", software="test"),
            namespace="istio-system",
            connect=connect or self.connect,
            importer=self.importer,
            table=self.table,
            clock=self.clock,
            source=random.Random(7),
            rules=rules or HeartbeatRules(),
            derived=derived,
        )
        self.dialer = Dialer(shared)
        self.address = ""
        self._server: Http2Server | None = None

    def connect(self, host: str, port: int) -> Channel:
        return Http2Channel(host, port, tls=self.tls, connect_timeout=2.0)

    def export(self, *changes: tuple[str, Workload | None]) -> None:
        """Announce endpoints to peers of the same network, in all segments."""
        for same_segment in (False, True):
            self.service.commit_workloads(changes, same_segment=same_segment)

    async def start(self, *services: FederatedService, synced: bool = True) -> None:
        self.service.commit([(s.resource_name, s) for s in services])
        self.service.commit_info(self.info)
        self.importer.set_network(self.info.network)
        self.dialer.update_hello("", self.info.network)
        if synced:
            self.service.sources_synced()
        await self.listen()
        self.dialer.start()

    async def listen(self, address: str = "127.0.0.1:0") -> None:
        self._server = Http2Server(address, self.service.handlers(), tls=self.tls)
        self.address = await self._server.start()

    async def hang_up(self) -> None:
        """Close the server and its connections. To peers, the process seems to have ended."""
        await self._server.close(0)

    async def stop(self) -> None:
        await self.dialer.close()
        if self._server is not None:
            self.service.drain()
            await self._server.close(1.0)

    def gateway(self, other: PeeringCluster | str, **fields: object) -> RemotePeer:
        """Return the peer described by an istio-remote Gateway that leads to *other* (cluster or address)."""
        if isinstance(other, PeeringCluster):
            host, port = split_address(other.address)
            name, network = other.name, other.info.network
        else:
            host, port = split_address(other)
            name, network = "", ""
        remote = RemotePeer(
            key=ObjectKey("istio-system", f"peer-{name or 'x'}"),
            cluster=name,
            network=network,
            addresses=(host,),
            port=port,
            trust_domain="cluster.local",
            namespace="istio-system",
            service_account="peerd",
        )
        return msgspec.structs.replace(remote, **fields)  # type: ignore[arg-type]

    def link(self, other: PeeringCluster | str, **fields: object) -> ObjectKey:
        remote = self.gateway(other, **fields)
        self.dialer.configure([(remote.key, remote)])
        return remote.key

    def row(self, key: ObjectKey) -> PeerSnapshot:
        return next(row for row in self.table.snapshot() if row.key == key)

    async def until(self, condition: Callable[[], bool], what: str = "", seconds: float = PATIENCE) -> None:
        """Wait until *condition* is true. It is checked whenever imports or peers of this cluster change."""
        await until(
            condition, what=lambda: f"{what} {self.table.snapshot()}", seconds=seconds, changed=self.moved
        )

    async def until_state(self, key: ObjectKey, state: PeerState) -> None:
        await self.until(lambda: self.row(key).status.state is state, state.name)

    async def sync_with(self, other: PeeringCluster | str, **fields: object) -> ObjectKey:
        """Link to *other*, and wait until the link is live."""
        key = self.link(other, **fields)
        await self.until_state(key, PeerState.LIVE)
        return key

    def _changed(self, changes: Sequence[Change]) -> None:
        self.changes += changes
        for change in changes:
            match change:
                case ImportChange(peer, name, None):
                    self.imports.get(peer, {}).pop(name, None)
                case ImportChange(peer, name, imported):
                    self.imports.setdefault(peer, {})[name] = imported
                case ImportedWorkloadChange(peer, uid, None):
                    self.workloads.get(peer, {}).pop(uid, None)
                case ImportedWorkloadChange(peer, uid, record):
                    self.workloads.setdefault(peer, {})[uid] = record
                case PeerChange(peer, view):
                    self.views[peer] = view
        self.moved.set()


def renamed(info: PeerInfo, **fields: object) -> PeerInfo:
    return msgspec.structs.replace(info, **fields)  # type: ignore[arg-type]


def member(cluster, address="", *, issuer="", **fields):
    """A cluster with a CA and an address of its own."""
    default = Member(
        cluster,
        f"{cluster}-net"[:63],
        "cluster.local",
        "istio-system",
        "peerd",
        issuer or cluster.encode().hex().ljust(64, "0"),
        (DataPlaneAddress("IPAddress", address or f"192.0.2.{len(cluster)}", 15008, 15012),),
    )
    return replace(default, **fields)


def inbound(service):
    """Return the data streams that a PeerService serves."""
    return tuple(session for _, session in sorted(service._sessions.items()))
