"""Compare peering with Istio's remote secrets: three real istiods and three peerds on the same API servers.

Each cluster has 10,000 Pods of 1,000 Services, and every tenth Service is global. No controllers run, so
there are no EndpointSlices, which istiod would also fetch from other clusters.

Set ISTIOD to the path of `pilot-discovery`. The benchmark needs root, for a network namespace of its own.
`python -m bench.remote_secrets 1000` uses 1,000 Pods in each cluster.
"""

import asyncio
import contextlib
import math
import statistics
import sys
import tempfile
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Iterator, Sequence
from pathlib import Path

from bench import _kube_cluster as cluster
from bench._control_planes import Running
from bench._needs import prepare_for_istiod
from bench._peerd import cpu_seconds
from bench._three_clusters import PODS_OF_A_SERVICE, Site, three_clusters
from bench._ztunnel import Ztunnel
from bench.figures import Figures
from bench.kubernetes import begun, following
from peerd.api.istio import workload_pb2
from peerd.xds.core.messages import DeltaResponse

PODS = 10_000
PROGRAMS = ("istiod", "peerd")  # istiod runs first, or it would read the ServiceEntries that peerd writes
STARTS, LOSSES = 3, 9
SETTLE_SECONDS, REST_SECONDS, LOSS_SECONDS = 10.0, 30.0, 15.0
ROLLED_SHARE, ROLLED_A_SECOND = 20, 10  # a rollout replaces a twentieth of west's Pods, ten a second
LOST = 0  # the global Service that loses its last Pod in west

ROWS = {
    "memory-alone": ("MiB", None),
    "memory-for-each-cluster": ("MiB", 0.1),
    "start": ("s", None),  # until a ztunnel has the services of both peers
    "start-bytes": ("KiB", None),
    "start-without-west": ("s", None),  # until a ztunnel has north's services
    "rest-bytes": ("KiB", None),
    "rest-bytes-without-probes": ("KiB", None),
    "rollout-bytes": ("KiB", None),
    "rollout-bytes-without-probes": ("KiB", 0.01),
    "rollout-control-plane-cpu": ("s", None),
    "rollout-api-server-cpu": ("s", None),
    "rollout-watch-events": ("events", None),
    "rollout-requests": ("requests", None),
    "last-pod-deleted": ("ms", 0.5),
    "last-pod-unready": ("ms", None),  # infinite if the ztunnel is not told
}
"""For each figure: its unit, and the highest allowed ratio of peerd to istiod."""


class Endpoints(Ztunnel):
    """Knows which Services have a ready endpoint in which network."""

    def __init__(self, port: int) -> None:
        super().__init__(port)
        self._ready: dict[str, tuple[str, set[str]]] = {}  # a workload's network and Services, by its name
        self._last = 0.0

    def take(self, response: DeltaResponse, now: float) -> None:
        for name in response.removed:
            self._ready.pop(name, None)
        for resource in response.resources:
            self._ready.pop(resource.name, None)
            workload = workload_pb2.Address.FromString(resource.payload).workload
            if workload.status == workload_pb2.HEALTHY and workload.network != "east-net":
                services = {key.partition("/")[2].partition(".")[0] for key in workload.services}
                self._ready[resource.name] = workload.network, services
        self._last = now

    def services(self, site: Site) -> set[str]:
        return {each for network, names in self._ready.values() if network == site.network for each in names}

    async def until(self, site: Site, count: int, seconds: float = 120.0) -> float:
        """Wait until *count* Services have endpoints in *site*. Return when the response arrived."""
        async with asyncio.timeout(seconds):
            while len(self.services(site)) != count:
                self.changed.clear()
                await self.changed.wait()
        return self._last


class Turn:
    """All measurements of one program. *number* counts the turns, each of which makes Pods with new names."""

    def __init__(self, number: int, sites: Sequence[Site], pods: int) -> None:
        self._number, self._program = number, PROGRAMS[number]
        self._sites = sites
        self._east, self._west, self._north = sites
        self._pods, self._services = pods, pods // PODS_OF_A_SERVICE
        self._global = self._services // cluster.GLOBAL_SHARE
        self.samples: dict[str, list[float]] = defaultdict(list)

    async def run(self) -> None:
        east, west, north = self._sites
        east.link((), self._program)
        for _ in range(STARTS):
            async with self._running(east) as running, _ztunnel_of(running):
                await asyncio.sleep(SETTLE_SECONDS)
                self._note("memory-alone", running.mib("VmRSS"))
        for site in self._sites:
            site.link([peer for peer in self._sites if peer is not site], self._program)
        async with self._running(west) as in_west, self._running(north) as in_north:
            await asyncio.sleep(SETTLE_SECONDS)
            for _ in range(STARTS):
                await self._start()
            async with self._running(east) as in_east, _ztunnel_of(in_east) as ztunnel:
                await ztunnel.until(west, self._global)
                await asyncio.sleep(REST_SECONDS)  # peerds that dial east wait ever longer while it is away
                with self._bytes("rest"):
                    await asyncio.sleep(REST_SECONDS)
                await self._rollout((in_east, in_west, in_north))
                await self._losses(ztunnel)
            for _ in range(STARTS):
                await self._start_without_west()

    async def _start(self) -> None:
        with self._bytes("start"):
            async with self._running(self._east) as running, _ztunnel_of(running) as ztunnel:
                await ztunnel.until(self._west, self._global)
                self._note("start", await ztunnel.until(self._north, self._global) - running.started)
                await asyncio.sleep(SETTLE_SECONDS)
                added = running.mib("VmRSS") - statistics.median(self.samples["memory-alone"])
                self._note("memory-for-each-cluster", added / (len(self._sites) - 1))

    async def _start_without_west(self) -> None:
        with self._west.unreachable():
            async with self._running(self._east) as running, _ztunnel_of(running) as ztunnel:
                arrived = await ztunnel.until(self._north, self._global)
                self._note("start-without-west", arrived - running.started)
                print(f"the ztunnel has {len(ztunnel.services(self._west))} services of west", flush=True)

    async def _rollout(self, control_planes: Sequence[Running]) -> None:
        """Replace the Pods of some Services. They take turns, so that each Service changes all the time."""
        rolled = range(self._services - self._services // ROLLED_SHARE, self._services)
        first = [copy * self._services + service for copy in range(PODS_OF_A_SERVICE) for service in rolled]
        marks = [site.server.audit.mark() for site in self._sites]
        before = await self._load(control_planes)
        with self._bytes("rollout"):
            async with asyncio.TaskGroup() as group:
                for pod in first:
                    group.create_task(self._replace(pod + self._number * self._pods))
                    await asyncio.sleep(1 / ROLLED_A_SECOND)
            await asyncio.sleep(SETTLE_SECONDS)
        for row, value in (await self._load(control_planes)).items():
            self._note(f"rollout-{row}", value - before[row])
        requests = [
            f"{each.verb} {each.resource}"
            for site, mark in zip(self._sites, marks, strict=True)
            for each in begun(site.server.audit.requests(since=mark))
        ]
        print(f"requests during the rollout: {dict(Counter(requests))}", flush=True)
        self._note("rollout-requests", len(requests))

    async def _replace(self, old: int) -> None:
        api, new = self._west.api, old + self._pods
        await cluster.start_pod(api, new, self._services)
        await asyncio.sleep(1)
        await cluster.set_ready(api, new, self._services, ready=True)
        await asyncio.sleep(1)
        await cluster.set_ready(api, old, self._services, ready=False)
        await asyncio.sleep(1)
        await cluster.delete_pod(api, old, self._services)

    async def _load(self, control_planes: Sequence[Running]) -> dict[str, float]:
        servers = [await site.load() for site in self._sites]
        return {
            "control-plane-cpu": sum(cpu_seconds(each.process.pid) for each in control_planes),
            "api-server-cpu": sum(cpu for cpu, _ in servers),
            "watch-events": sum(events for _, events in servers),
        }

    async def _losses(self, ztunnel: Endpoints) -> None:
        """Let the last ready Pod of one Service in west go, again and again. It returns after each loss."""
        api, west = self._west.api, self._west
        for row, times in (("last-pod-deleted", LOSSES), ("last-pod-unready", STARTS)):
            for _ in range(times):
                await asyncio.sleep(3)
                if row == "last-pod-deleted":
                    lost = await cluster.delete_pod(api, LOST, self._services)
                else:
                    lost = await cluster.set_ready(api, LOST, self._services, ready=False)
                try:
                    told = await ztunnel.until(west, self._global - 1, LOSS_SECONDS)
                except TimeoutError:
                    told = math.inf
                self._note(row, (told - lost) * 1000)
                await asyncio.sleep(1)
                if row == "last-pod-deleted":
                    await cluster.start_pod(api, LOST, self._services)
                await cluster.set_ready(api, LOST, self._services, ready=True)
                await ztunnel.until(west, self._global)

    @contextlib.asynccontextmanager
    async def _running(self, site: Site) -> AsyncIterator[Running]:
        running = await site.start(self._program)
        try:
            yield running
        finally:
            await asyncio.to_thread(running.stop)

    @contextlib.contextmanager
    def _bytes(self, phase: str) -> Iterator[None]:
        """Count the bytes between all clusters, in both directions."""
        before = {way: way.carried for site in self._sites for way in site.ways}
        yield
        kib = {way: (way.carried - count) / 1024 for way, count in before.items()}
        probes = sum(kib[site.to_gateway] for site in self._sites)
        self._note(f"{phase}-bytes", sum(kib.values()))
        self._note(f"{phase}-bytes-without-probes", sum(kib.values()) - probes)

    def _note(self, row: str, value: float) -> None:
        print(f"{self._program}: {row} {value:.4g}", flush=True)
        self.samples[row].append(value)


@contextlib.asynccontextmanager
async def _ztunnel_of(running: Running) -> AsyncIterator[Endpoints]:
    ztunnel = Endpoints(running.plain)
    with following(ztunnel):
        yield ztunnel


async def compare(root: Path, pods: int) -> list[Turn]:
    async with three_clusters(root, pods) as sites:
        services = pods // PODS_OF_A_SERVICE
        for pod in range(LOST + services, pods, services):
            await cluster.delete_pod(sites[1].api, pod, services)
        print(f"made three clusters of {pods} Pods", flush=True)
        turns = [Turn(number, sites, pods) for number in range(len(PROGRAMS))]
        for turn in turns:
            await turn.run()
        return turns


def main(pods: int = PODS) -> int:
    prepare_for_istiod("bench.remote_secrets", (pods,))
    figures = Figures("remote-secrets")
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        istiod, peerd = asyncio.run(compare(Path(folder), pods))
    for row, (unit, bar) in ROWS.items():
        ours, theirs = statistics.median(peerd.samples[row]), statistics.median(istiod.samples[row])
        ratio = ours / theirs if theirs else math.inf
        figures.figure(f"{row}-over-istiod", ratio, f"x ({ours:.4g} to {theirs:.4g} {unit})", at_most=bar)
    return figures.finish()


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:2])))
