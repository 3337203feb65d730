"""Mode addon: what peers cost a real istiod and a real peerd through mirrors, and through remote secrets.

Two peers are real API servers with a peerd each. They have 10,000 Pods in Services of five, and every tenth
Service is global. Our cluster has only those. Then fake peers show more Services and more peers.

Set ISTIOD to the path of `pilot-discovery`. The benchmark needs root, for a network namespace of its own.
`python -m bench.addon PODS` runs only the comparison, and `python -m bench.addon PEERS SERVICES NAMES` only
fake peers. With NAMES 1, global names are measured too.
"""

import asyncio
import contextlib
import os
import re
import statistics
import sys
import tempfile
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from functools import partial
from pathlib import Path

from bench import _kube_cluster as cluster
from bench._addon_clusters import (
    NAMESPACE_SIZE,
    PODS_OF_A_SERVICE,
    Site,
    by_service,
    helper,
    like_fake_peers,
    ordinary,
    site,
)
from bench._control_planes import prepare_for_istiod
from bench._peerd import cpu_seconds, make_cas
from bench._peers import PORT, address
from bench._processes import Helper
from bench._ztunnel import Ztunnel
from bench.figures import Figures
from bench.kubernetes import following
from peerd.api.istio import workload_pb2
from peerd.xds.core.messages import DeltaResponse
from tests.support.rigs.bare_istiod import create, remote_secret
from tests.support.waiting import until

PODS, PEERS, REPLICAS = 10_000, 2, 2
BAR = 0.2
FAKE = ((2, 5_000, 0), (100, 20, 0), (30, 20, 1))  # peers, Services, global names
CHANGES = 3
SETTLE_SECONDS, PATIENCE = 5.0, 600.0
ALONE, SECRETS, MIRRORS, NAMES = "alone", "remote-secrets", "mirrors", "global-names"
_HOST = re.compile(r"[^/]+/(app-|s)(\d+)\.[^.]+\.svc\.cluster\.local")


class Weights(Ztunnel):
    """Knows the weight of each peer in each ordinary name."""

    def __init__(self, port: int) -> None:
        super().__init__(port)
        self._workloads: dict[str, dict[tuple[int, int], int]] = {}
        self.weights: Counter[tuple[int, int]] = Counter()  # by the numbers of the peer and the Service
        self._last = 0.0

    def take(self, response: DeltaResponse, now: float) -> None:
        for name in (*response.removed, *(resource.name for resource in response.resources)):
            self.weights.subtract(self._workloads.pop(name, {}))
        for resource in response.resources:
            workload = workload_pb2.Address.FromString(resource.payload).workload
            if peer := re.search(r"\d+$", workload.network):
                hosts = filter(None, map(_HOST.fullmatch, workload.services))
                own = {(int(peer[0]), int(host[2])): workload.capacity.value for host in hosts}
                self._workloads[resource.name] = own
                self.weights.update(own)
        self._last = now

    async def until(self, weight: int, key: tuple[int, int] | None = None) -> float:
        """Wait until *key* has this weight, or all have it together. Return when the response arrived."""
        await until(
            lambda: self.weights[key] if key else self.weights.total(),
            weight.__eq__,
            what=f"the weight {weight} at the ztunnel",
            seconds=PATIENCE,
            changed=self.changed,
        )
        return self._last


Changes = Callable[[Weights], AsyncIterator[tuple[str, float]]]
"""Changes peer 0 and restores it. Yields the name of each change, and the seconds until the ztunnel knew."""


class Trial:
    """The samples of our cluster, for each way to give istiod the same peers."""

    def __init__(self, ours: Site, peers: int, services: int, changes: Changes) -> None:
        self._ours, self._peers, self._services = ours, peers, services
        self._changes = changes
        self._weight = peers * services * PODS_OF_A_SERVICE
        self._samples: dict[tuple[str, str], list[float]] = defaultdict(list)
        self._units: dict[str, str] = {}

    async def alone(self) -> None:
        async with self._ours.addon(global_names=False) as peerd:
            await self._istiod(ALONE)
            self._note(ALONE, "peerd-memory", peerd.mib("VmRSS"), "MiB")
        self._ours.link(self._peers)

    async def remote_secrets(self, peers: Sequence[Site]) -> None:
        secrets = [remote_secret(peer.name, peer.server) for peer in peers]
        create(self._ours.server, *secrets)
        await self._istiod(SECRETS)
        for secret in secrets:
            self._ours.server.admin.delete(secret)

    async def mirrors(self, way: str, entries: int = 0) -> None:
        """Measure once peerd has written so many *entries* for each Service."""
        async with self._ours.addon(global_names=way == NAMES) as peerd:
            await _at_least(partial(peerd.metric, "peerd_mirror_objects"), self._weight)
            self._note(way, "peerd-start-cpu", cpu_seconds(peerd.process.pid), "s")
            await _at_least(self._ours.mirror_ids, self._peers)
            if entries:
                async with self._ours.istiod():  # it gives the ServiceEntries their addresses
                    await _at_least(self._ours.generated, self._services * entries)
                    await asyncio.sleep(SETTLE_SECONDS)
            await self._istiod(way)
            self._note(way, "peerd-memory", peerd.mib("VmRSS"), "MiB")
            self._note(way, "written-entries", await self._ours.generated(), "objects")

    def added(self, way: str, row: str) -> float:
        return statistics.median(self._samples[way, row]) - statistics.median(self._samples[ALONE, row])

    def report(self, figures: Figures, prefix: str = "") -> None:
        for (way, row), samples in self._samples.items():
            figures.quantile(f"{prefix}{way}-{row}", samples, 0.5, self._units[row])

    async def _istiod(self, way: str) -> None:
        note = partial(self._note, way)
        async with self._ours.istiod() as istiod:
            with following(ztunnel := Weights(istiod.plain)):
                note("istiod-ready", istiod.ready_seconds, "s")
                if way != ALONE:
                    note("all-at-ztunnel", await ztunnel.until(self._weight) - istiod.started, "s")
                await asyncio.sleep(SETTLE_SECONDS)
                note("load", os.getloadavg()[0], "tasks")
                note("istiod-start-cpu", cpu_seconds(istiod.process.pid), "s")
                note("istiod-memory", istiod.mib("VmRSS"), "MiB")
                note("istiod-live-heap", await istiod.live_heap(), "MiB")
                if way != ALONE:
                    async for row, seconds in self._changes(ztunnel):
                        note(row, seconds * 1000, "ms")
                    await ztunnel.until(self._weight)

    def _note(self, way: str, row: str, value: float, unit: str) -> None:
        print(f"{way}: {row} {value:.4g} {unit}", flush=True)
        self._samples[way, row].append(value)
        self._units[row] = unit


async def _at_least(look: Callable[[], Awaitable[float]], count: int) -> None:
    await until(look, lambda seen: seen >= count, what=f"{count} of {look}", seconds=PATIENCE, pause=1)


async def delete_pods(peer: Site, pods: int, ztunnel: Weights) -> AsyncIterator[tuple[str, float]]:
    services, members = pods // PODS_OF_A_SERVICE, by_service(ordinary(pods, only_global=True)[3])
    for number in range(0, services, cluster.GLOBAL_SHARE)[:CHANGES]:
        first, *others, last = range(number, pods, services)
        deleted = await cluster.delete_pod(peer.api, first, services)
        yield "one-pod-of-five-gone", await ztunnel.until(PODS_OF_A_SERVICE - 1, (0, number)) - deleted
        for other in others:
            await cluster.delete_pod(peer.api, other, services)
        await asyncio.sleep(1)
        deleted = await cluster.delete_pod(peer.api, last, services)
        yield "last-pod-gone", await ztunnel.until(0, (0, number)) - deleted
        await cluster.create(peer.api, members[f"app-{number}"])
        await asyncio.sleep(1)


async def empty_services(peers: Helper, ztunnel: Weights) -> AsyncIterator[tuple[str, float]]:
    for number in range(CHANGES):
        emptied = peers.ask("scale", peer=0, name=f"s{number}", healthy=0)["at"]
        yield "last-pod-gone", await ztunnel.until(0, (0, number)) - emptied
        peers.ask("scale", peer=0, name=f"s{number}", healthy=PODS_OF_A_SERVICE)
        await asyncio.sleep(1)


@contextlib.asynccontextmanager
async def real_peers(root: Path, pods: int) -> AsyncIterator[tuple[list[Site], float]]:
    """Also yield the MiB that a peerd in mode addon needs in such a cluster before it has any peer."""
    async with contextlib.AsyncExitStack() as stack:
        enter = stack.enter_async_context
        peers = [await enter(site(root, f"c{n}", f"net-{n}", ordinary(pods))) for n in range(PEERS)]
        async with peers[0].addon(global_names=False) as peerd:
            await asyncio.sleep(SETTLE_SECONDS)
            fixed = peerd.mib("VmRSS")
        for number, peer in enumerate(peers):
            await enter(peer.peerd(f"--peer-addr={address(number)}:{PORT}", "--log-level=error"))
        with helper("bench._gateways", root, peers=PEERS):
            yield peers, fixed


async def compare(figures: Figures, peers: Sequence[Site], pods: int, fixed: float) -> None:
    """The bar is for what the peers add. peerd's *fixed* memory does not grow with them."""
    services = pods // PODS_OF_A_SERVICE // cluster.GLOBAL_SHARE
    async with site(peers[0].root, "bench", "ours", ordinary(pods, only_global=True)) as ours:
        trial = Trial(ours, len(peers), services, partial(delete_pods, peers[0], pods))
        await trial.alone()
        await trial.remote_secrets(peers)
        await trial.mirrors(MIRRORS)
        await trial.mirrors(NAMES, entries=1)
    trial.report(figures)
    figures.figure("peerd-fixed-memory", fixed, "MiB")
    theirs = trial.added(SECRETS, "istiod-memory")
    for way in (MIRRORS, NAMES):
        added = trial.added(way, "istiod-memory") + REPLICAS * trial.added(way, "peerd-memory")
        for name, mib, bar in (("added", added, BAR), ("added-and-fixed", added + REPLICAS * fixed, None)):
            unit = f"x ({mib:.0f} to {theirs:.0f} MiB)"
            figures.figure(f"{way}-{name}-memory-over-{SECRETS}", mib / theirs, unit, at_most=bar)


async def with_fake_peers(figures: Figures, root: Path, peers: int, services: int, names: int) -> None:
    shape = {"distinct": False, "healthy": PODS_OF_A_SERVICE, "namespace_size": NAMESPACE_SIZE}
    with helper("bench._peers", root, peers=peers, names=services, **shape) as fake:
        async with site(root, "bench", "ours", like_fake_peers(services)) as ours:
            trial = Trial(ours, peers, services, partial(empty_services, fake))
            await trial.alone()
            await trial.mirrors(MIRRORS)
            if names:
                await trial.mirrors(NAMES, entries=1 + peers)
    trial.report(figures, f"{peers}-peers-{services}-services-")


async def measure(figures: Figures, root: Path, runs: Sequence[Sequence[int]]) -> None:
    for sizes in runs:
        match sizes:
            case [pods]:
                async with real_peers(root, pods) as (peers, fixed):
                    await compare(figures, peers, pods, fixed)
            case _:
                await with_fake_peers(figures, root, *sizes)


def main(*sizes: int) -> int:
    if len(sizes) not in {0, 1, 3}:
        sys.exit("give PODS, or PEERS SERVICES NAMES")
    prepare_for_istiod("bench.addon", sizes)
    figures = Figures("addon")
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        make_cas(Path(folder), ("bench", *(f"c{n}" for n in range(PEERS))))
        asyncio.run(measure(figures, Path(folder), [sizes] if sizes else [(PODS,), *FAKE]))
    return figures.finish()


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
