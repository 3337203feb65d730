"""One peerd among many peers: time to sync, memory, CPU at a steady rate of changes, latency to a ztunnel.

The benchmark runs one real `peerd serve` and one ztunnel-like client on the loopback address. Fake peers run
in a helper process. Each peer has its own CA, certificate, address and Gateway. For other numbers of peers:
`python -m bench.peering 10 100`. If you set PEERD_LINKING=automatic, all clusters link automatically and
share their views. The metrics are read all the time, as a Prometheus does. The benchmark `first-sync`
compares the sync with that of an earlier version.
"""

import asyncio
import gc
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, NamedTuple
from urllib.request import urlopen

from bench._peerd import PEERD, cpu_seconds, free_ports, make_cas, wait_ready
from bench._peers import PORT, address
from bench._processes import Helper
from bench._ztunnel import Ztunnel
from bench.figures import Figures
from peerd.model.address import Workload
from peerd.transport.tasks import cancel_all
from peerd.xds.core.address import decode_address
from peerd.xds.core.messages import DeltaResponse

SIZES = (10, 100, 500, 2000)
SERVICES = 100
RATE = 200
SECONDS = 20.0
SEED = 7
_HEARTBEAT_SECONDS = 15
_SCRAPE_SECONDS = 15

HEAD = """\
apiVersion: v1
kind: Namespace
metadata: {name: istio-system, labels: {topology.istio.io/network: bench}}
"""
GATEWAY = """\
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: peer-%d
  namespace: istio-system
  labels: {topology.istio.io/network: net-%d, topology.istio.io/cluster: c%d}
  annotations: {gateway.istio.io/service-account: peerd}
spec:
  gatewayClassName: istio-remote
  addresses: [{type: IPAddress, value: %s}]
  listeners:
  - {name: cross-network, port: 15008, protocol: HBONE}
  - {name: xds-tls, port: %d, protocol: TLS, tls: {mode: Passthrough}}
"""


class Latencies(Ztunnel):
    """A ztunnel-like client. For each remote workload, it records when each new capacity value arrived."""

    def __init__(self, port: int) -> None:
        super().__init__(port)
        self.workloads: set[str] = set()
        self.versions: dict[str, str] = {}
        self.seen: dict[tuple[str, int], float] = {}

    def take(self, response: DeltaResponse, now: float) -> None:
        for resource in response.resources:
            self.versions[resource.name] = resource.version
            record = decode_address(resource.payload)
            if isinstance(record, Workload) and record.services:
                self.workloads.add(resource.name)
                host = record.services[0].service.rpartition("/")[2]
                self.seen[f"{record.network}/{host.partition('.')[0]}", record.capacity or 1] = now
        self.workloads.difference_update(response.removed)

    async def until(self, count: int, seconds: float, following: asyncio.Future[None]) -> None:
        """Wait for *count* remote workloads. If the task *following* fails first, raise its error."""
        async with asyncio.timeout(seconds):
            while len(self.workloads) < count:
                if following.done():
                    following.result()
                    raise RuntimeError(f"the stream ended at {len(self.workloads)} workloads")
                self.changed.clear()
                waiting = asyncio.ensure_future(self.changed.wait())
                ends: set[asyncio.Future[Any]] = {waiting, following}
                await asyncio.wait(ends, return_when=asyncio.FIRST_COMPLETED)
                waiting.cancel()

    def milliseconds(self, sent: Iterable[tuple[int, str, int, float]]) -> list[float]:
        """Return the latency of each change that arrived. A change is (peer, service, capacity, time).

        Times are monotonic. A change never arrives if a later change replaces it in the same merge window.
        """
        return [
            (seen - when) * 1000
            for number, name, healthy, when in sent
            if (seen := self.seen.get((f"net-{number}/{name}", healthy))) is not None
        ]


class Synced(NamedTuple):
    """A running peerd whose ztunnel has the services of all peers, and how long that took after the start."""

    pid: int
    http: int
    ztunnel: Latencies
    seconds: float
    cpu_seconds: float


@asynccontextmanager
async def synced(root: Path, kind: str, peers: int, program: Path = PEERD) -> AsyncIterator[Synced]:
    """Start a peerd with links to the running fake peers. Its metrics are read until the block ends."""
    manifests = HEAD + "".join(GATEWAY % (n, n, n, address(n), PORT) for n in range(peers))
    xds, peer, http, plain = free_ports(4)
    process = serve(root, manifests, kind, (xds, peer, http, plain), program)
    try:
        wait_ready(process, http)
        started, started_cpu = time.monotonic(), cpu_seconds(process.pid)
        ztunnel = Latencies(plain)
        following = asyncio.ensure_future(ztunnel.run())
        scraping = asyncio.ensure_future(scrape(http))
        await ztunnel.until(peers * SERVICES, 600, following)
        seconds, spent = time.monotonic() - started, cpu_seconds(process.pid) - started_cpu
        yield Synced(process.pid, http, ztunnel, seconds, spent)
        if scraping.done():
            scraping.result()
        await cancel_all(following, scraping)
    finally:
        process.kill()
        process.wait()


async def dialled(root: Path, figures: Figures, peers: int, *, distinct: bool) -> None:
    """Measure a peerd that dials its peers, during its first sync and afterwards."""
    kind, bars = f"{peers}-{'distinct' if distinct else 'same'}", peers == SIZES[-1]
    helper = Helper("bench._peers")
    try:
        helper.ask("serve", root=str(root / "certs"), peers=peers, names=SERVICES, distinct=distinct)
        figures.begin()
        async with synced(root, kind, peers) as peerd:
            memory = resident(peerd.pid)
            figures.figure(f"resumed-{kind}", peerd.ztunnel.resumed, "streams")
            figures.figure(f"sync-{kind}", peerd.seconds, "s", within=90.0 if bars else None)
            # On a busy machine, CPU time is more reliable than wall time.
            spent = peerd.cpu_seconds / (peers * SERVICES) * 1000
            figures.figure(f"cpu-sync-{kind}", spent, "ms for each service")
            most = 1536.0 if distinct else 1024.0
            figures.figure(f"rss-{kind}", memory, "MiB", at_most=most if bars else None)
            await changing(figures, helper, peerd.ztunnel, peerd.pid, kind, bars=bars)
            # A gateway that misses probes makes all its services cost more.
            figures.figure(f"failing-gateways-{kind}", failing_gateways(peerd.http), "peers", at_most=0)
    finally:
        helper.stop()


async def changing(
    figures: Figures, helper: Helper, ztunnel: Latencies, pid: int, kind: str, *, bars: bool
) -> None:
    """Measure a synced peerd while the services of its peers change."""
    gc.freeze()  # otherwise garbage collection in the client would add to the measured latency
    await asyncio.sleep(10)
    figures.begin()
    before, at = cpu_seconds(pid), time.monotonic()
    sent = await asyncio.to_thread(helper.ask, "change", rate=RATE, seconds=SECONDS, seed=SEED)
    used = (cpu_seconds(pid) - before) / (time.monotonic() - at)
    before = cpu_seconds(pid)
    await asyncio.sleep(_HEARTBEAT_SECONDS)
    resting = (cpu_seconds(pid) - before) / _HEARTBEAT_SECONDS
    figures.figure(f"cpu-change-{kind}", (used - resting) / RATE * 1000, "ms", within=0.7)
    figures.figure(f"cpu-{kind}", used * 100, "%core", within=30.0 if bars else None)
    took = ztunnel.milliseconds(sent["sent"])
    figures.figure(f"changes-seen-{kind}", len(took) / len(sent["sent"]) * 100, "%", at_least=95.0)
    figures.quantile(f"latency-p99-{kind}", took, 0.99, "ms", within=50.0 if bars else None)


async def inbound(root: Path, figures: Figures, peers: int, *, bars: bool) -> None:
    """Measure a peerd whose peers dial it and then send only heartbeats."""
    helper = Helper("bench._peers")
    xds, peer, http, plain = free_ports(4)
    process = serve(root, HEAD, f"in-{peers}", (xds, peer, http, plain))
    try:
        wait_ready(process, http)
        helper.ask("dial", root=str(root / "certs"), peers=peers, port=peer)
        await asyncio.sleep(5)
        figures.begin()
        before, at = cpu_seconds(process.pid), time.monotonic()
        await asyncio.sleep(30)
        used = (cpu_seconds(process.pid) - before) / (time.monotonic() - at)
        figures.figure(f"cpu-inbound-{peers}", used * 100, "%core", within=15.0 if bars else None)
        figures.figure(f"rss-inbound-{peers}", resident(process.pid), "MiB")
    finally:
        process.kill()
        process.wait()
        helper.stop()


def serve(
    root: Path, manifests: str, kind: str, ports: tuple[int, int, int, int], program: Path = PEERD
) -> subprocess.Popen[bytes]:
    """Start `peerd serve` with its own source and state directory. *ports*: xDS, peers, HTTP, plaintext."""
    xds, peer, http, plain = ports
    source = root / f"manifests-{kind}"
    source.mkdir(exist_ok=True)  # the directory may already contain the objects of a cluster
    (source / "all.yaml").write_text(manifests)
    os.utime(source / "all.yaml", (0, 1))
    command = [
        str(program), "serve", "--source", f"dir:{source}", "--cluster-id", "bench",
        "--ca-dir", str(root / "certs" / "bench"), "--state-dir", str(root / f"state-{kind}"),
        "--xds-addr", f"127.0.0.1:{xds}", "--peer-addr", f"127.0.0.1:{peer}",
        "--http-addr", f"127.0.0.1:{http}", "--insecure-plaintext-addr", f"127.0.0.1:{plain}",
        "--log-level", "error",
    ]  # fmt: skip
    return subprocess.Popen(command, env=os.environ | {"MALLOC_MMAP_THRESHOLD_": "131072"})  # as in the image


async def scrape(port: int) -> None:
    while True:
        await asyncio.sleep(_SCRAPE_SECONDS)
        await asyncio.to_thread(failing_gateways, port)


def failing_gateways(port: int) -> int:
    with urlopen(f"http://127.0.0.1:{port}/metrics", timeout=60) as page:
        return sum(line.startswith(b"peerd_peer_data_plane{") and line.endswith(b" 0.0\n") for line in page)


def resident(pid: int) -> float:
    """In MiB."""
    for line in Path(f"/proc/{pid}/status").read_text().splitlines():
        if line.startswith("VmRSS:"):
            return int(line.split()[1]) / 1024
    return float("nan")


def main(sizes: tuple[int, ...] = SIZES) -> int:
    figures = Figures("peering", SEED)
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        make_cas(root)
        for peers in sizes:
            bars = peers == SIZES[-1]
            for distinct in (True, False):
                asyncio.run(dialled(root, figures, peers, distinct=distinct))
            asyncio.run(inbound(root, figures, peers, bars=bars))
    return figures.finish()


if __name__ == "__main__":
    sys.exit(main(tuple(map(int, sys.argv[1:])) or SIZES))
