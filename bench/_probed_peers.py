"""Fake peers for `bench.probes`, whose gateways lead to workloads."""

import asyncio
import logging
import time
from pathlib import Path

import structlog

from bench._peers import IDENTITY, Peers, address
from bench._processes import Command, serve
from peerd.identity.ca_bundle import parse_bundle
from peerd.identity.ca_create import load_root, make_cluster_ca
from peerd.identity.own_certificate import identity_certificate
from peerd.transport.tls import TlsMaterial
from tests.support.fakes.fault_proxy import FaultProxy
from tests.support.fakes.tunnel_ends import TunnelEnds, Workload, ztunnel_with


class ProbedPeers(Peers):
    def __init__(self) -> None:
        super().__init__()
        self._proxies: list[FaultProxy] = []
        self._probes: list[bytes] = []
        self._workloads: dict[str, Workload] = {}
        self._dead: set[int] = set()

    async def handle(self, command: Command) -> Command:
        match command["op"]:
            case "gateway":
                return {"address": await self._gateway(Path(command["root"]), command["peer"])}
            case "count":
                return {"bytes": sum(each.carried for each in self._proxies), "probes": len(self._probes)}
            case "stop workloads":
                self._dead.add(command["peer"])
                return {}
            case _:
                return await super().handle(command)

    async def _gateway(self, root: Path, peer: int) -> str:
        now = time.time()
        bundle = parse_bundle(make_cluster_ca(load_root(root), f"c{peer}", now), root, now)

        def material(identity: str) -> TlsMaterial:
            own = identity_certificate(bundle, identity, now)
            return TlsMaterial(own.certificate_chain, own.private_key, bundle.roots_pem)

        for name in set(self.names[peer]) - self._workloads.keys():
            shown = material(f"spiffe://cluster.local/ns/bench/sa/{name}")
            self._workloads[name] = ztunnel_with(shown, self._probes)

        def find(authority: str) -> Workload | None:
            return None if peer in self._dead else self._workloads[authority.partition(".")[0]]

        ends = TunnelEnds(material(IDENTITY), find)
        server = await asyncio.start_server(ends.serve, "127.0.0.1", 0)
        proxy = FaultProxy(f"127.0.0.1:{server.sockets[0].getsockname()[1]}")
        await proxy.start(address(peer))
        self.held.append(server)
        self._proxies.append(proxy)
        return proxy.address


if __name__ == "__main__":
    # Standard output is reserved for answers to the benchmark.
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.CRITICAL))
    serve(ProbedPeers().handle)
