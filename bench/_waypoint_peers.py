"""The fake peers of `bench.addon waypoints`, and all gateways as far as probes see them.

One derivation of `bench._waypoint_mesh` gives all peers their exports.
"""

import asyncio
import gc
import logging
import time
from collections.abc import Callable, Iterable, Sequence
from functools import cache
from pathlib import Path

from cryptography import x509
from msgspec.structs import replace

from bench import _waypoint_mesh as mesh
from bench._peers import IDENTITY, PORT, SameExports, address
from bench._processes import Command, serve
from peerd.app.parts import SystemClock
from peerd.derive.commit import Commit
from peerd.identity import pem
from peerd.identity.ca_bundle import parse_bundle
from peerd.identity.ca_create import load_root, make_cluster_ca
from peerd.identity.own_certificate import identity_certificate
from peerd.model.changes import Change, IstiodChange
from peerd.model.federation import SUSPECTS_CAPABILITY, FederatedService
from peerd.model.generated import IstiodFlags
from peerd.model.identity import parse_spiffe_id
from peerd.model.mesh import Settings
from peerd.model.mode import RunMode
from peerd.model.protection import grant_for
from peerd.model.subset_addresses import FIRST_SUBSET_PORT
from peerd.modes import new_world
from peerd.peering.access import PeerAuthorizer
from peerd.peering.server import PeerService
from peerd.transport.http2 import Http2Server
from peerd.transport.tls import FixedTls, TlsMaterial, public_key_sha256
from tests.support.builders.kube_objects import SYSTEM
from tests.support.fakes.tunnel_ends import TunnelEnds, Workload, ztunnel_with
from tests.support.rigs.clusters import gone, put_all

_spiffe_id = "spiffe://cluster.local/ns/{}/sa/{}".format
_Signer = Callable[[str, str], TlsMaterial]


def _signer(root: Path, cluster: str) -> _Signer:
    """Return a function that gives a namespace and an account their certificate from one new CA."""
    issuer = load_root(root)
    bundle = parse_bundle(make_cluster_ca(issuer, cluster, time.time()), root, time.time())

    def sign(namespace: str, account: str) -> TlsMaterial:
        own = identity_certificate(bundle, _spiffe_id(namespace, account), time.time())
        return TlsMaterial(own.certificate_chain, own.private_key, pem.write_certificates(issuer.certificate))

    return sign


def _gateway(sign: _Signer, account: str, has_waypoint: Callable[[int], bool]) -> TunnelEnds:
    @cache
    def workload(namespace: str, name: str) -> Workload:
        return ztunnel_with(sign(namespace, name), [])

    def find(authority: str) -> Workload:
        name, namespace, _ = authority.split(".", 2)
        return workload(namespace, "waypoint" if has_waypoint(int(name.removeprefix("app-"))) else name)

    return TunnelEnds(sign(SYSTEM, account), find)


class Peers:
    importer = "bench"

    def __init__(self) -> None:
        self._world = new_world(Settings(cluster_id="c0", mode=RunMode.ADDON, only_asked_names=True))
        self._peers: list[PeerService] = []
        self._gateways: dict[str, TunnelEnds] = {}  # by address; ours has any other
        self._connections: dict[asyncio.StreamWriter, str] = {}
        self._dead: set[str] = set()
        self._servers: list[object] = []
        self._signers: list[_Signer] = []

    async def handle(self, command: Command) -> Command:
        match command:
            case {"op": "serve", "root": root, "peers": peers, "services": services}:
                return {"pins": await self._serve(Path(root), peers, services)}
            case {"op": "cut", "peers": peers}:
                self._dead = set(map(address, peers))
                for writer in [writer for writer, to in self._connections.items() if to in self._dead]:
                    writer.transport.abort()
            case {"op": "change", "put": put, "gone": pods}:
                names = ((pod["metadata"]["namespace"], pod["metadata"]["name"]) for pod in pods)
                self._export([*put_all(*put), *(gone("Pod", *name) for name in names)])
            case {"op": "sign", "namespace": namespace, "account": account}:  # in the first peer
                own = self._signers[0](namespace, account)
                return {
                    "pem": [each.decode() for each in (own.certificate_chain, own.private_key, own.roots)]
                }
        return {}

    async def _serve(self, root: Path, peers: int, services: int) -> list[str]:
        """Start the peers, and return the digest of each one's CA."""
        for name in (f"c{number}" for number in range(peers)):
            authorizer = PeerAuthorizer(lambda: parse_spiffe_id(IDENTITY), name)
            peer = PeerService(authorizer=authorizer, clock=SystemClock(), epoch=name, lineage=name)
            peer._exports = SameExports(name, name)  # noqa: SLF001
            self._peers.append(peer)
        trees = (tree for group in mesh.objects(services, "net-0") for tree in group)
        info, pins = self._export([IstiodChange(IstiodFlags(safe=True)), *put_all(*trees)]).info, []
        assert info is not None
        info = replace(info, capabilities=(*info.capabilities, SUSPECTS_CAPABILITY))
        for number, peer in enumerate(self._peers):
            peer.commit_info(
                replace(info, cluster=f"c{number}", network=f"net-{number}", lineage=f"c{number}")
            )
            peer.sources_synced()
            sign = _signer(root, f"c{number}")
            self._signers.append(sign)
            own = sign(SYSTEM, "peerd")
            server = Http2Server(f"{address(number)}:{PORT}", peer.handlers(), tls=FixedTls(own))
            await server.start()
            self._servers.append(server)
            self._gateways[address(number)] = _gateway(sign, "peerd", self._has_waypoint)
            pins.append(public_key_sha256(x509.load_pem_x509_certificates(own.certificate_chain)[1]))
        self._gateways[""] = _gateway(_signer(root, "bench"), "eastwest", self._has_waypoint)
        for port in (15008, FIRST_SUBSET_PORT):  # the benchmark has a network namespace of its own
            self._servers.append(await asyncio.start_server(self._answer, "0.0.0.0", port, reuse_port=True))
        gc.freeze()
        return pins

    async def _answer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        dialled = self._connections[writer] = writer.get_extra_info("sockname")[0]
        try:
            if dialled not in self._dead:
                await self._gateways.get(dialled, self._gateways[""]).serve(reader, writer)
        finally:
            del self._connections[writer]
            writer.close()

    def _export(self, changes: Iterable[Change]) -> Commit:
        self._world.apply(changes)
        self._world.work()
        commit = self._world.commit()
        for number, peer in enumerate(self._peers):
            peer.commit([(key, export and self._of_peer(number, export)) for key, export in commit.exports])
        return commit

    def _has_waypoint(self, service: int) -> bool:
        return mesh.has_waypoint(service)

    def _owners(self, _export: FederatedService) -> Sequence[int]:
        return range(len(self._peers))

    def _of_peer(self, number: int, export: FederatedService) -> FederatedService | None:
        """Return an export in a peer's own network, with a grant for the waypoint of each other cluster."""
        if number not in (owners := self._owners(export)):
            return None
        others = (self.importer, *(f"c{other}" for other in owners if other != number))
        grants = (grant_for(to, _spiffe_id(export.namespace, "waypoint")) for to in others if export.waypoint)
        return replace(
            export,
            capacity=tuple(replace(pods, network=f"net-{number}") for pods in export.capacity),
            protection=replace(export.protection, grants=tuple(sorted(grants))),
        )


if __name__ == "__main__":
    logging.disable()  # connections are cut on purpose
    serve(Peers().handle)
