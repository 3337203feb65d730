"""Compare peerd with a real istiod on the same API server.

The results are ratios: 0.5 means that peerd needs half as much time or memory as istiod.

Set ISTIOD to the path of `pilot-discovery`. The benchmark runs peerd and istiod one after the other, with the
same clients. It needs root, to run in a network namespace of its own. `python -m bench.istiod 1000 200` uses
1,000 Pods, and 200 ztunnels in the round with many of them. With 0 ztunnels, it only compares the starts.
"""

import asyncio
import contextlib
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Mapping
from pathlib import Path

import aiohttp

from bench import _kube_cluster as cluster
from bench._control_planes import Running, run_istiod, run_peerd
from bench._needs import prepare_for_istiod
from bench._peerd import cpu_seconds, make_cas
from bench._processes import Helper
from bench.figures import Figures, quantile
from bench.kubernetes import Arrivals, changes, following
from tests.support.apiserver import ApiServer
from tests.support.oracles import rbac

STARTS = 3
LISTS = {"streamed": ("true", 0.45), "paged": ("false", 0.8)}
"""For each way to read lists: the API server's feature gate WatchList, and the bar for a start's time."""
FEW, MANY = 20, 1_000  # ztunnels
SLOW = 20  # how many Pods are changed at the slow rate of one per second
RATES = {
    "change": (SLOW, 1.0),
    "change-fast": (100, 10.0),
    "change-faster": (200, 20.0),
}  # each value is (number of changes, changes per second)
FAST_MS = 28.0  # the bar for peerd at 10 changes/s

Samples = dict[str, list[float]]
Rows = Mapping[str, tuple[float, str, float | None]]
ROWS: Rows = {
    "change": (0.5, "ms", 0.2),  # median latency of a Pod change, with few ztunnels and 1 change/s
    # istiod pushes after 100 ms without a change. At 10 changes/s such a pause occurs only by chance, so this
    # ratio has no bar.
    "change-fast": (0.99, "ms", None),
    "change-faster": (0.99, "ms", 0.01),  # 99th percentile, with 20 changes/s
    "change-many": (0.5, "ms", 0.4),  # median latency, with many ztunnels over TLS and 1 change/s
    "message-cpu": (0.5, "us", 0.7),  # processor time per message, with many ztunnels
}
"""For each figure: its quantile, its unit, and the highest allowed ratio of peerd to istiod."""


class Comparison:
    def __init__(self, server: ApiServer, api: aiohttp.ClientSession, root: Path) -> None:
        self._api = api
        self._root = root
        self._peerd, self._admin = rbac.install(server), server.kubeconfig()
        self._token = server.token("istio-system", "ztunnel", audiences=["istio-ca"])
        self._changed = 0
        self.samples: dict[str, Samples] = {name: defaultdict(list) for name in ("peerd", "istiod")}

    async def turn(self, name: str, pods: int, ztunnels: int = 0) -> None:
        """If *ztunnels* is 0, use `FEW`."""
        rows = self.samples[name]
        running = await asyncio.to_thread(self._start, name)
        try:
            if ztunnels:
                await self._many(running, rows, pods, ztunnels)
            else:
                await self._few(running, rows, pods)
        finally:
            await asyncio.to_thread(running.stop)
        last = {row: round(samples[-1], 2) for row, samples in rows.items() if samples}
        print(f"{name}, {pods} Pods: {last}", flush=True)

    async def cold_start(self, name: str) -> None:
        """Measure the time until it is ready, and its memory after the first ztunnel has connected."""
        running, rows = await asyncio.to_thread(self._start, name), self.samples[name]
        try:
            with following(ztunnel := Arrivals(running.plain)):
                async with asyncio.timeout(60):
                    await ztunnel.first.wait()
                await asyncio.sleep(2)
                rows["memory"].append(running.mib("VmRSS"))
        finally:
            await asyncio.to_thread(running.stop)
        rows["ready"].append(running.ready_seconds)
        rows["ready-cpu"].append(running.ready_cpu)
        print(f"{name}: ready after {running.ready_seconds:.1f} s, CPU {running.ready_cpu:.1f} s", flush=True)

    def _start(self, name: str) -> Running:
        if name == "peerd":
            return run_peerd(self._root, self._peerd)
        return run_istiod(self._root, self._admin)

    async def _few(self, running: Running, rows: Samples, pods: int) -> None:
        with contextlib.ExitStack() as stack:
            ztunnels = [Arrivals(running.plain) for _ in range(FEW)]
            for ztunnel in ztunnels:
                stack.enter_context(following(ztunnel))
                async with asyncio.timeout(60):
                    await ztunnel.first.wait()
            await asyncio.sleep(5)
            size = (pods, min(cluster.SERVICES, pods))
            for row, (number, rate) in RATES.items():
                rows[row] += await changes(self._api, ztunnels[0], self._next(number), rate, size)

    async def _many(self, running: Running, rows: Samples, pods: int, ztunnels: int) -> None:
        load = Helper("bench._tls_ztunnels", str(self._root / "certs" / "bench" / "root-cert.pem"))
        try:
            options = {"port": running.tls, "count": ztunnels, "token": self._token}
            await asyncio.to_thread(load.ask, "connect", **options)
            await asyncio.sleep(5)
            before, began, written = cpu_seconds(running.process.pid), time.monotonic(), {}
            for step, number in enumerate(self._next(SLOW)):
                await asyncio.sleep(max(0.0, began + step - time.monotonic()))
                name, ready = cluster.workload(number % pods, pods), bool(number // pods % 2)
                written[name] = await cluster.set_ready(self._api, number % pods, pods, ready=ready)
            await asyncio.sleep(2)
            used = cpu_seconds(running.process.pid) - before
            arrived = (await asyncio.to_thread(load.ask, "arrivals"))["arrivals"]
        finally:
            load.stop()
        took = [(each - written[name]) * 1000 for name in written for each in arrived.get(name, ())]
        print(f"{len(took)} messages about {SLOW} changes reached {ztunnels} ztunnels", flush=True)
        rows["change-many"] += took
        rows["message-cpu"].append(used / len(took) * 1e6)

    def _next(self, number: int) -> range:
        self._changed += number
        return range(self._changed - number, self._changed)


async def compare_changes(figures: Figures, server: ApiServer, root: Path, pods: int, ztunnels: int) -> None:
    """Fill the cluster, and compare how changes reach ztunnels. *ztunnels* is for the round with many."""
    few = min(cluster.SERVICES, pods)
    async with cluster.session(server) as api:
        await cluster.fill(api, few, few, few)
        comparison = Comparison(server, api, root)
        # Each ztunnel first receives all Pods. With many ztunnels and 50,000 Pods that takes most of an hour.
        for name in comparison.samples if ztunnels else ():
            await comparison.turn(name, few, ztunnels)
        await cluster.add_pods(api, range(few, pods), few)
        if not ztunnels:
            return
        for name in comparison.samples:
            await comparison.turn(name, pods)
    print(f"{pods} Pods; the large round has {ztunnels} ztunnels and {few} Pods")
    _report(figures, comparison.samples, ROWS)
    figures.quantile("change-fast", comparison.samples["peerd"]["change-fast"], 0.99, "ms", within=FAST_MS)


async def compare_starts(figures: Figures, filled: ApiServer, root: Path, lists: str) -> None:
    """Compare the starts on a copy of the stopped server *filled*. *lists* is a key of `LISTS`."""
    can_stream, bar = LISTS[lists]
    with cluster.api_server(filled, [f"--feature-gates=WatchList={can_stream}"]) as server:
        async with cluster.session(server) as api:
            comparison = Comparison(server, api, root)
            for _ in range(STARTS):
                for name in comparison.samples:
                    await comparison.cold_start(name)
    rows = {"ready": (0.5, "s", bar), "ready-cpu": (0.5, "s", None), "memory": (0.5, "MiB", 0.2)}
    _report(figures, comparison.samples, rows, f"-{lists}")


def _report(figures: Figures, samples: dict[str, Samples], rows: Rows, suffix: str = "") -> None:
    for row, (share, unit, bar) in rows.items():
        ours, theirs = (quantile(samples[name][row], share) for name in ("peerd", "istiod"))
        text = f"x ({ours:.4g} to {theirs:.4g} {unit})"
        figures.figure(f"{row}{suffix}-over-istiod", ours / theirs, text, at_most=bar)


def main(pods: int = cluster.PODS, ztunnels: int = MANY) -> int:
    prepare_for_istiod("bench.istiod", (pods, ztunnels))
    figures = Figures("istiod")
    figures.begin()
    with cluster.api_server() as server, tempfile.TemporaryDirectory(prefix="bench-") as folder:
        make_cas(Path(folder))
        asyncio.run(compare_changes(figures, server, Path(folder), pods, ztunnels))
        server.stop()
        for lists in LISTS:
            asyncio.run(compare_starts(figures, server, Path(folder), lists))
    return figures.finish()


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:3])))
