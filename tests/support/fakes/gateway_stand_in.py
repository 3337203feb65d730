"""Answers on the HBONE port of a peer that has no Envoy, so that data plane probes succeed (decision D33)."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from functools import cache

from peerd.transport.tcp_server import TcpServer
from peerd.transport.tls import TlsMaterial
from peerd.transport.tunnels import Tunnel
from tests.support.apiserver import ApiServer
from tests.support.apiserver.client import ApiFailure
from tests.support.fakes.tunnel_ends import TunnelEnds, Workload, ztunnel_with
from tests.support.rigs.ports import unused_ports

Find = Callable[[str], Workload | None]


@asynccontextmanager
async def gateway_of(shown: TlsMaterial, port: int = 0, find: Find = lambda _: None) -> AsyncIterator[int]:
    """Run a gateway on loopback that presents *shown*. *find* returns the workload of an authority."""
    server, port = TcpServer(TunnelEnds(shown, find).serve), port or unused_ports(1)[0]
    await server.start("127.0.0.1", port)
    try:
        yield port
    finally:
        await server.close()


def pods_of(api: ApiServer, certificate: Callable[[str, str], TlsMaterial]) -> Find:
    """Let a Pod of each Service answer, with the *certificate* of its namespace and account."""

    @cache
    def ztunnel(name: str, namespace: str) -> Workload:
        base = f"/api/v1/namespaces/{namespace}"
        selector = api.admin.request("GET", f"{base}/services/{name}")["spec"]["selector"]
        labels = ",".join(map("=".join, selector.items()))
        pod = api.admin.request("GET", f"{base}/pods?limit=1&labelSelector={labels}")["items"][0]
        return ztunnel_with(certificate(namespace, pod["spec"].get("serviceAccountName", "default")), [])

    async def serve(tunnel: Tunnel) -> None:
        try:
            workload = await asyncio.to_thread(ztunnel, *tunnel.authority.split(".")[:2])
        except ApiFailure, LookupError, OSError:
            await tunnel.accept(503)
        else:
            await workload(tunnel)

    return lambda _authority: serve
