"""One peerd on a real API server with 50,000 Pods: time to ready, memory, and latency of Pod changes.

The API server and its etcd (`make apiserver`) run on the same cores as peerd. peerd has exactly the rights of
manifests/base. Its requests to the API server are counted in the audit log. For another number of Pods, run
for example `python -m bench.kubernetes 1000`.
"""

import asyncio
import contextlib
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path

import aiohttp

from bench import _kube_cluster as cluster
from bench._control_planes import Running, run_peerd
from bench._peerd import cpu_seconds, make_cas
from bench._ztunnel import Ztunnel
from bench.figures import Figures
from peerd.xds.core.messages import DeltaResponse
from tests.support.apiserver import ApiServer, Request
from tests.support.oracles import rbac

STARTS = 3
QUIET_SECONDS = 30.0
REST_SECONDS = 5.0
RATES = ((1.0, 60), (10.0, 1000))  # each pair is (changes per second, number of changes)
_WRITES = frozenset({"create", "update", "patch", "delete", "deletecollection"})
# These are created, but never stored.
_ASKING = frozenset({"tokenreviews", "subjectaccessreviews", "selfsubjectaccessreviews"})


class Arrivals(Ztunnel):
    """Records the latest arrival time of each resource. It does not decode the resources."""

    def __init__(self, port: int) -> None:
        super().__init__(port)
        self.seen: dict[str, float] = {}
        self.first = asyncio.Event()

    def take(self, response: DeltaResponse, now: float) -> None:
        self.seen.update(dict.fromkeys((each.name for each in response.resources), now))
        self.first.set()

    async def until(self, name: str, later_than: float) -> float:
        """Wait until the resource *name* has an arrival time after *later_than*. Return the arrival time."""
        async with asyncio.timeout(30):
            while self.seen.get(name, 0.0) <= later_than:
                self.changed.clear()
                await self.changed.wait()
        return self.seen[name]


def main(pods: int = cluster.PODS) -> int:
    figures = Figures("kubernetes")
    with cluster.api_server() as server, tempfile.TemporaryDirectory(prefix="bench-") as folder:
        make_cas(Path(folder))
        asyncio.run(measure(server, Path(folder), figures, pods))
    return figures.finish()


async def measure(server: ApiServer, root: Path, figures: Figures, pods: int) -> None:
    services = min(cluster.SERVICES, pods)
    async with cluster.session(server) as api:
        before = time.perf_counter()
        await cluster.fill(api, min(cluster.NODES, pods), services, pods)
        print(f"made {pods} Pods in {time.perf_counter() - before:.0f} s", flush=True)
        kubeconfig = rbac.install(server)
        starts = []
        figures.begin()
        for number in range(STARTS):
            mark = server.audit.mark()
            peerd = await asyncio.to_thread(run_peerd, root, kubeconfig)
            starts.append(peerd)
            if number < STARTS - 1:
                await asyncio.to_thread(peerd.stop)
        try:
            figures.quantile("ready", [each.ready_seconds for each in starts], 1.0, "s", within=10.0)
            figures.quantile("ready-cpu", [each.ready_cpu for each in starts], 0.5, "s")
            figures.figure("ready-rss", peerd.mib("VmRSS"), "MiB", at_most=500.0)
            figures.figure("start-requests", len(begun(server.audit.requests(rbac.USER, mark))), "requests")
            await serve(server, api, peerd, figures, (pods, services))
        finally:
            await asyncio.to_thread(peerd.stop)


async def serve(
    server: ApiServer, api: aiohttp.ClientSession, peerd: Running, figures: Figures, size: tuple[int, int]
) -> None:
    """Measure latency to a ztunnel, and load on the API server. *size* is (Pods, Services)."""
    ztunnel = Arrivals(peerd.plain)
    with following(ztunnel):
        connected = time.monotonic()
        async with asyncio.timeout(60):
            await ztunnel.first.wait()
        figures.figure("first-answer", time.monotonic() - connected, "s")
        figures.figure("resources", len(ztunnel.seen), "resources")
        figures.figure("rss", peerd.mib("VmRSS"), "MiB", at_most=500.0)
        figures.figure("rss-most", peerd.mib("VmHWM"), "MiB")
        figures.figure("first-writes", await at_rest(server), "writes")
        mark = server.audit.mark()
        await asyncio.sleep(QUIET_SECONDS)
        quiet = begun(server.audit.requests(rbac.USER, mark))
        figures.figure("quiet-requests", len(quiet) / QUIET_SECONDS * 60, "requests/min")
        number = 0
        for rate, count in RATES:
            mark = server.audit.mark()
            cpu = cpu_seconds(peerd.process.pid)
            began = time.monotonic()
            samples = await changes(api, ztunnel, range(number, number + count), rate, size)
            seconds = time.monotonic() - began
            number += count
            name = f"change-at-{rate:.0f}"
            figures.quantile(f"{name}-p50", samples, 0.5, "ms", within=25.0)
            figures.quantile(f"{name}-p99", samples, 0.99, "ms", within=50.0)
            figures.figure(f"{name}-cpu", (cpu_seconds(peerd.process.pid) - cpu) / seconds * 100, "%core")
            seen = begun(server.audit.requests(rbac.USER, mark))
            per_thousand = 1000 / count
            figures.figure(f"{name}-requests", len(seen) * per_thousand, "per-1000-changes")
            written = [each for each in seen if writes(each)]
            # The Lease is renewed on a timer, not because of changes.
            renewed = [each for each in written if each.resource == "leases"]
            figures.figure(f"{name}-lease-renewals", len(renewed) * per_thousand, "per-1000-changes")
            other = (len(written) - len(renewed)) * per_thousand
            figures.figure(f"{name}-writes", other, "per-1000-changes", at_most=0.0)
            kinds = Counter(f"{each.verb} {each.resource}" for each in seen)
            print(f"requests during the changes: {dict(kinds)}", flush=True)


async def at_rest(server: ApiServer) -> int:
    """Wait until peerd's first writes (roots, entries, status) are done. Return their number."""
    count = 0
    while True:
        mark = server.audit.mark()
        await asyncio.sleep(REST_SECONDS)
        new = [each for each in server.audit.requests(rbac.USER, mark) if writes(each)]
        new = [each for each in new if each.resource != "leases"]
        if not new:
            return count
        count += len(new)


async def changes(
    api: aiohttp.ClientSession, ztunnel: Arrivals, numbers: range, rate: float, size: tuple[int, int]
) -> list[float]:
    """Change the readiness of Pods at *rate*. Return the latency of each change in milliseconds.

    The latency starts when the API server answers the write, and ends when the ztunnel receives the change.
    The Pods become unready one by one. When all are unready, they become ready again one by one.
    """
    pods, services = size
    waiting = []
    began = time.monotonic()
    for step, change in enumerate(numbers):
        number, ready = change % pods, bool(change // pods % 2)
        await asyncio.sleep(max(0.0, began + step / rate - time.monotonic()))
        uid = cluster.workload(number, services)
        asked = time.monotonic()
        answered = await cluster.set_ready(api, number, services, ready=ready)
        waiting.append((answered, asyncio.ensure_future(ztunnel.until(uid, asked))))
    return [(await arrival - answered) * 1000 for answered, arrival in waiting]


def begun(requests: Sequence[Request]) -> list[Request]:
    """Remove duplicates: the audit log lists each watch twice, when it starts and when it ends."""
    return [each for each in requests if each.verb != "watch" or not each.finished]


def writes(request: Request) -> bool:
    return request.verb in _WRITES and request.resource not in _ASKING


@contextlib.contextmanager
def following(ztunnel: Ztunnel) -> Iterator[None]:
    task = asyncio.ensure_future(ztunnel.run())
    try:
        yield
    finally:
        task.cancel()


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:2])))
