"""Fake peers for `bench.probes`, whose gateways lead to workloads."""

import asyncio
import logging
import time
from functools import cache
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

        @cache
        def workload(authority: str) -> Workload:
            name = authority.partition(".")[0]
            return ztunnel_with(material(f"spiffe://cluster.local/ns/bench/sa/{name}"), self._probes)

        ends = TunnelEnds(
            material(IDENTITY), lambda authority: None if peer in self._dead else workload(authority)
        )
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
