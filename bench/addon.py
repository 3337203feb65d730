"""Mode addon: what peers cost a real istiod and a real peerd through mirrors, and through remote secrets.

Set ISTIOD to the path of `pilot-discovery`. The benchmark needs root, for a network namespace of its own.
`python -m bench.addon` runs all of these parts, or the one that you name:

    all-shared [PODS]          two peers share all their Services of ten Pods
    few-shared [PODS]          two peers share a tenth of their Services of five Pods
    prefer-close [SERVICES]    calls stay here, and two fake peers get ten times as many Pods
    fake PEERS SERVICES NAMES  many fake peers or Services; with NAMES 1, also with global names

In the first two parts, each peer is a real API server with a peerd. Our cluster has only the shared Services
and their Pods. "mirrors" has the README's `global-names: asked`, and "global-names" has the default.

These parts have a waypoint in each namespace, and run only if you name them:

    waypoints [SERVICES [CLUSTERS [RUNS]]]  memory, and the time until clients leave a dead peer and return
    gateways [SERVICES [CLUSTERS [RUNS]]]   the same, and a trial that withdraws only that peer's Gateways
    soak [MINUTES [SERVICES]]               peerd's memory under rollouts, new versions and flapping peers

If OTHER_CHECKOUT names a checkout of another release, the first two also measure its peerd, and give ratios.
istiod logs that it has no template for waypoints, which is harmless here.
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
from random import Random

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
    template,
)
from bench._addon_waypoints import soak, waypoints
from bench._needs import prepare_for_istiod
from bench._peerd import cpu_seconds, make_cas
from bench._peers import PORT, address, namespace_of
from bench._processes import Helper
from bench._ztunnel import Ztunnel
from bench.figures import Figures
from bench.kubernetes import following
from peerd.api.istio import workload_pb2
from peerd.xds.core.messages import DeltaResponse
from tests.support.apiserver import ApiServer
from tests.support.rigs.bare_istiod import create, remote_secret
from tests.support.waiting import until

PEERS, REPLICAS = 2, 2
FAKE = ((2, 5_000, 0), (100, 20, 0), (30, 20, 1))  # peers, Services, global names
STARTS = 3  # of istiod for a figure with a bar, because its memory depends on when it collected garbage
CHANGES = 3
SETTLE_SECONDS, PATIENCE = 5.0, 600.0
ALONE, SECRETS, MIRRORS, NAMES = "alone", "remote-secrets", "mirrors", "global-names"
BARS = {  # as a part of what remote secrets add
    ("all-shared", MIRRORS, "istiod-memory"): 0.6,
    ("all-shared", MIRRORS, "istiod-start-cpu"): 1.0,
    ("few-shared", MIRRORS, "all-memory"): 0.6,
    ("few-shared", MIRRORS, "added-memory"): 0.2,
    ("few-shared", NAMES, "added-memory"): 0.2,
}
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
        return await self._until(lambda: self.weights[key] if key else self.weights.total(), weight)

    async def until_endpoints(self, count: int) -> float:
        return await self._until(lambda: len(+self.weights), count)

    async def _until(self, look: Callable[[], int], wanted: int) -> float:
        what = f"{wanted} at the ztunnel"
        await until(look, wanted.__eq__, what=what, seconds=PATIENCE, changed=self.changed)
        return self._last


Changes = Callable[[Weights], AsyncIterator[tuple[str, float]]]
"""Changes peer 0 and restores it. Yields the name of each change, and the seconds until the ztunnel knew."""


class Trial:
    """The samples of our cluster, for each way to give istiod the same peers.

    Each peer must get the *weight* in each Service. With None, any weight will do.
    """

    def __init__(
        self, ours: Site, peers: int, services: int, weight: int | None, changes: Changes | None = None
    ) -> None:
        self._ours, self._peers, self._services = ours, peers, services
        self._weight, self._changes = weight, changes
        self._samples: dict[tuple[str, str], list[float]] = defaultdict(list)
        self._units: dict[str, str] = {}

    async def alone(self, global_names: str, starts: int = STARTS) -> None:
        async with self._ours.addon(global_names=global_names) as peerd:
            await self._istiods(ALONE, starts)
            self._note(ALONE, "peerd-memory", peerd.mib("VmRSS"), "MiB")
        self._ours.link(self._peers)

    async def remote_secrets(self, peers: Sequence[Site]) -> None:
        secrets = [remote_secret(peer.name, peer.server) for peer in peers]
        create(self._ours.server, *secrets)
        await self._istiods(SECRETS, STARTS)
        for secret in secrets:
            self._ours.server.admin.delete(secret)

    async def mirrors(self, way: str, global_names: str, starts: int = STARTS, entries: float = 0) -> None:
        """Measure once peerd has written so many *entries* for each Service."""
        async with self._ours.addon(global_names=global_names) as peerd:
            objects = 3 * self._peers * self._services  # a Service, a Pod and a slice
            await _at_least(partial(peerd.metric, "peerd_mirror_objects"), objects)
            self._note(way, "peerd-start-cpu", cpu_seconds(peerd.process.pid), "s")
            await _at_least(self._ours.mirror_ids, self._peers)
            if entries:
                async with self._ours.istiod():  # it gives the ServiceEntries their addresses
                    await _at_least(self._ours.generated, round(self._services * entries))
                    await asyncio.sleep(SETTLE_SECONDS)
            await self._istiods(way, starts)
            self._note(way, "peerd-memory", peerd.mib("VmRSS"), "MiB")
            self._note(way, "written-entries", await self._ours.generated(), "objects")

    def median(self, way: str, row: str) -> float:
        return statistics.median(self._samples[way, row])

    def added(self, way: str, row: str) -> float:
        return self.median(way, row) - self.median(ALONE, row)

    def report(self, figures: Figures, prefix: str) -> None:
        for (way, row), samples in self._samples.items():
            figures.quantile(f"{prefix}-{way}-{row}", samples, 0.5, self._units[row])

    async def _istiods(self, way: str, starts: int) -> None:
        for _ in range(starts - 1):
            await self._istiod(way, None)
        await self._istiod(way, None if way == ALONE else self._changes)

    async def _has_all(self, ztunnel: Weights) -> float:
        count = self._peers * self._services
        return await (ztunnel.until(count * self._weight) if self._weight else ztunnel.until_endpoints(count))

    async def _istiod(self, way: str, changes: Changes | None) -> None:
        note = partial(self._note, way)
        async with self._ours.istiod() as istiod:
            with following(ztunnel := Weights(istiod.plain)):
                note("istiod-ready", istiod.ready_seconds, "s")
                if way != ALONE:
                    note("all-at-ztunnel", await self._has_all(ztunnel) - istiod.started, "s")
                await asyncio.sleep(SETTLE_SECONDS)
                note("load", os.getloadavg()[0], "tasks")
                note("istiod-start-cpu", cpu_seconds(istiod.process.pid), "s")
                note("istiod-memory", istiod.mib("VmRSS"), "MiB")
                note("istiod-live-heap", await istiod.live_heap(), "MiB")
                if changes:
                    async for row, seconds in changes(ztunnel):
                        note(row, seconds * 1000, "ms")
                    await self._has_all(ztunnel)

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
async def real_peers(root: Path, objects: ApiServer) -> AsyncIterator[tuple[list[Site], float]]:
    """Also yield the MiB that a peerd in mode addon needs in such a cluster before it has any peer."""
    async with contextlib.AsyncExitStack() as stack:
        enter = stack.enter_async_context
        peers = [await enter(site(root, f"c{n}", f"net-{n}", copy_of=objects)) for n in range(PEERS)]
        async with peers[0].addon(global_names="asked") as peerd:
            await asyncio.sleep(SETTLE_SECONDS)
            fixed = peerd.mib("VmRSS")
        for number, peer in enumerate(peers):
            await enter(peer.peerd(f"--peer-addr={address(number)}:{PORT}", "--log-level=error"))
        with helper("bench._gateways", root, peers=PEERS):
            yield peers, fixed


def fake_peers(root: Path, peers: int, services: int) -> contextlib.AbstractContextManager[Helper]:
    shape = {"distinct": False, "healthy": PODS_OF_A_SERVICE, "namespace_size": NAMESPACE_SIZE}
    return helper("bench._peers", root, peers=peers, names=services, **shape)


def ratio(figures: Figures, name: str, one: float, other: float, bar: float | None) -> None:
    figures.figure(name, one / other, f"x ({one:.4g} to {other:.4g})", at_most=bar)


async def compare(figures: Figures, part: str, trial: Trial, peers: Sequence[Site], fixed: float) -> None:
    """Divide what mirrors add by what remote secrets add. peerd's *fixed* memory does not grow with peers."""
    await trial.alone("asked")
    await trial.remote_secrets(peers)
    await trial.mirrors(MIRRORS, "asked")
    await trial.mirrors(NAMES, "on", starts=1, entries=1)
    trial.report(figures, part)
    figures.figure(f"{part}-peerd-fixed-memory", fixed, "MiB")
    for way in (NAMES, MIRRORS):
        rows = "istiod-start-cpu", "istiod-live-heap", "istiod-memory"
        pairs = {row: (trial.added(way, row), trial.added(SECRETS, row)) for row in rows}
        added, theirs = pairs["istiod-memory"]
        added += REPLICAS * trial.added(way, "peerd-memory")
        pairs |= {"added-memory": (added, theirs), "all-memory": (added + REPLICAS * fixed, theirs)}
        for row, pair in pairs.items():
            ratio(figures, f"{part}-{way}-{row}-over-{SECRETS}", *pair, BARS.get((part, way, row)))


async def all_shared(figures: Figures, root: Path, pods: int = 2_000) -> None:
    each = 10
    async with (
        template(ordinary(pods, each, step=1)) as objects,
        real_peers(root, objects) as (peers, fixed),
        site(root, "bench", "ours", copy_of=objects) as ours,
    ):
        await compare(figures, "all-shared", Trial(ours, PEERS, pods // each, each), peers, fixed)


async def few_shared(figures: Figures, root: Path, pods: int = 10_000) -> None:
    services = pods // PODS_OF_A_SERVICE // cluster.GLOBAL_SHARE
    async with (
        template(ordinary(pods)) as objects,
        real_peers(root, objects) as (peers, fixed),
        site(root, "bench", "ours", ordinary(pods, only_global=True)) as ours,
    ):
        trial = Trial(ours, PEERS, services, PODS_OF_A_SERVICE, partial(delete_pods, peers[0], pods))
        await compare(figures, "few-shared", trial, peers, fixed)


async def prefer_close(figures: Figures, root: Path, services: int = 200) -> None:
    """Compare what peers with 10 and with 100 Pods for each Service cost while calls stay here.

    A Service's size varies by a tenth in each peer, because equal peers are the cheapest case.
    """
    random = Random(0)
    sizes = {(peer, n): random.uniform(0.9, 1.1) for peer in range(PEERS) for n in range(services)}
    with fake_peers(root, PEERS, services) as fake:
        async with site(root, "bench", "ours", like_fake_peers(services, "PreferClose")) as ours:
            trial = Trial(ours, PEERS, services, None)
            await trial.alone("off")
            for pods in (10, 100):
                for (peer, n), size in sizes.items():
                    space = namespace_of(n, NAMESPACE_SIZE)
                    fake.ask("scale", peer=peer, namespace=space, name=f"s{n}", healthy=round(pods * size))
                await asyncio.sleep(2 * SETTLE_SECONDS)  # a peer delays a new number of Pods
                await trial.mirrors(f"{pods}-pods", "off")
    trial.report(figures, "prefer-close")
    for row, bar in (("istiod-start-cpu", None), ("istiod-live-heap", 1.2), ("istiod-memory", 1.2)):
        pair = trial.added("100-pods", row), trial.added("10-pods", row)
        ratio(figures, f"prefer-close-100-pods-{row}-over-10-pods", *pair, bar)


async def with_fake_peers(figures: Figures, root: Path, peers: int, services: int, names: int) -> None:
    with fake_peers(root, peers, services) as fake:
        async with site(root, "bench", "ours", like_fake_peers(services)) as ours:
            trial = Trial(ours, peers, services, PODS_OF_A_SERVICE, partial(empty_services, fake))
            await trial.alone("off", starts=1)
            await trial.mirrors(MIRRORS, "off", starts=1)
            if names:
                await trial.mirrors(NAMES, "on", starts=1, entries=1)
    trial.report(figures, f"{peers}-peers-{services}-services")


_PARTS = {"all-shared": all_shared, "few-shared": few_shared, "prefer-close": prefer_close}


async def measure(figures: Figures, root: Path, arguments: Sequence[str]) -> None:
    match arguments:
        case []:
            for run in _PARTS.values():
                await run(figures, root)
            for shape in FAKE:
                await with_fake_peers(figures, root, *shape)
        case ["fake", peers, services, names]:
            await with_fake_peers(figures, root, int(peers), int(services), int(names))
        case ["waypoints" | "gateways" as part, *numbers] if len(numbers) <= 3:
            await waypoints(figures, root, *map(int, numbers), trial=part == "gateways")
        case ["soak", *numbers] if len(numbers) <= 2:
            await soak(figures, root, *map(int, numbers))
        case [part] | [part, _] if part in _PARTS:
            await _PARTS[part](figures, root, *map(int, arguments[1:]))
        case _:
            sys.exit(__doc__)


def main(*arguments: str) -> int:
    prepare_for_istiod("bench.addon", arguments)
    figures = Figures("-".join(("addon", *arguments[:1])))
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        make_cas(Path(folder), ("bench", *(f"c{n}" for n in range(PEERS))))
        asyncio.run(measure(figures, Path(folder), arguments))
    return figures.finish()


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
