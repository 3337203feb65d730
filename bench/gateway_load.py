"""The memory of a gateway under more load than it can hold, and how soon it serves a healthy call.

Each load gets a new Envoy with the defaults of a gateway's Pod: two workers and 1 GiB. The healthy call comes
from a new caller. It is tried while the load lasts, and if it fails then, after the load has ended.

To enforce the limit, make a cgroup with 1 GiB of memory, and name its folder in CGROUP.
"""

import asyncio
import os
import resource
import socket
import ssl
import tempfile
import time
from pathlib import Path
from typing import Any

from bench._needs import need_envoy
from bench.figures import Figures
from peerd.limits import GATEWAY_POD_BUFFER_BYTES
from peerd.model.gateway_config import MEMORY_BYTES
from peerd.transport.tls import client_context
from tests.support.builders.identities import material
from tests.support.rigs.envoys import StaticEnvoy
from tests.support.rigs.plain_tunnels import WINDOW, FairShare, Pod, download, echo, passes
from tests.support.rigs.ports import address_block

WEB, STORE, GONE = (f"{name}.shop.mesh.internal:80" for name in ("web", "store", "gone"))
# Each load is a list of steps, with the arguments of `FairShare.add`.
LOADS: dict[str, list[tuple[Any, ...]]] = {
    "1000_downloads_of_10_callers": [(10, STORE, 100)],
    "1000_downloads_of_1000_callers": [(500, STORE, 1)] * 2,
    "1000_downloads_on_a_full_link": [(500, STORE, 1, WINDOW)] * 2,
    # Most callers only keep their connection after a call. So the run needs no more than 20,000 open files.
    "20000_callers": [(50, WEB, 1), (450, GONE, 1)] * 40,
}
THREADS = 5
MIB = 1 << 20


async def fast_download(connection: socket.socket) -> None:
    """Have enough data ready to fill each read of the gateway, which is the worst case for its memory."""
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, GATEWAY_POD_BUFFER_BYTES.value)
    await download(connection)


async def measure(name: str, directory: Path, figures: Figures) -> None:
    block = address_block()
    web, store = Pod(f"{block}.10", echo), Pod(f"{block}.11", fast_download)
    gateway = StaticEnvoy(directory, {WEB: [web.address], STORE: [store.address]})
    front = material(gateway.ca, "spiffe://cluster.local/ns/web/sa/front")
    context = client_context(front)
    context.verify_mode = ssl.CERT_NONE  # saves much of the callers' CPU time
    async with web, store, gateway.running(concurrency=2):
        if cgroup := os.environ.get("CGROUP"):
            await asyncio.to_thread(Path(cgroup, "cgroup.procs").write_text, str(gateway.pid))
        with FairShare(gateway.hbone, context) as crowd:
            pinged = time.monotonic()
            for callers, *tunnels in LOADS[name]:
                await asyncio.gather(
                    *(asyncio.to_thread(crowd.add, callers // THREADS, *tunnels) for _ in range(THREADS))
                )
                if time.monotonic() - pinged > 10:
                    await asyncio.to_thread(crowd.ping)
                    pinged = time.monotonic()
            await asyncio.sleep(10)  # the buffers fill
            passed = await passes(gateway.hbone, front, WEB)
            figures.figure(f"{name}.admitted", len(crowd.admitted), "callers")
            figures.figure(
                f"{name}.kept", await gateway.counter("envoy_cluster_upstream_cx_active"), "tunnels"
            )
        ended = time.monotonic()
        while not passed and time.monotonic() - ended < 60:
            await asyncio.sleep(0.1)
            passed = await passes(gateway.hbone, front, WEB)
        figures.figure(f"{name}.healthy_call_after", round(time.monotonic() - ended, 1), "s", at_most=10)
        figures.figure(f"{name}.peak", gateway.peak_bytes() / MIB, "MiB", at_most=MEMORY_BYTES / MIB)


def main() -> int:
    need_envoy()
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    figures = Figures("gateway-load")
    for name in LOADS:
        with tempfile.TemporaryDirectory() as directory:
            asyncio.run(measure(name, Path(directory), figures))
    return figures.finish()
