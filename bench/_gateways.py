"""The gateways and workloads of the fake peers in `bench._peers`, as far as probes see them.

They have their own process. Otherwise they would miss probes while the peers send their services.
"""

import asyncio
from functools import cache
from pathlib import Path

from bench._peers import address, tls
from bench._processes import Command, serve
from tests.support.fakes.tunnel_ends import TunnelEnds, Workload, ztunnel_with

_SERVERS: list[asyncio.Server] = []


async def handle(command: Command) -> Command:
    root = Path(command["root"])

    @cache
    def workload(authority: str) -> Workload:
        name, namespace, _ = authority.split(".", 2)
        identity = f"spiffe://cluster.local/ns/{namespace}/sa/{name}"
        return ztunnel_with(tls(root, "workloads", identity=identity).current(), [])

    ends = TunnelEnds(tls(root, "gateways").current(), workload)
    addresses = [address(number) for number in range(command["peers"])]
    _SERVERS.append(await asyncio.start_server(ends.serve, addresses, 15008))
    return {}


if __name__ == "__main__":
    serve(handle)
