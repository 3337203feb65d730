"""Speed, latency and cost of writing a flat network's endpoints for istiod, on a real API server.

The benchmark uses peerd's real writer, clock and watch; only derivation is faked. First, all 1,000 Pods of a
peer are replaced at once. Then ten Pods are replaced per second. Last, one Pod switches between failed and
healthy ten times a second.
"""

import asyncio
import random
import sys
import time
from collections.abc import Sequence

from bench._kube_cluster import api_server
from bench.figures import Figures
from peerd.app.parts import SystemClock
from peerd.kube.client import KubeClient
from peerd.kube.http import Credentials, HttpTransport
from peerd.kube.writer import Writer
from peerd.limits import KUBE_WRITES
from peerd.model.changes import GeneratedChange, ObjectChange
from peerd.model.diagnostic import Diagnostic
from peerd.model.generated import Generated, GeneratedWorkloadEntry
from peerd.publish.generated_objects import GeneratedObjects
from peerd.sources.kubernetes import KubernetesSource
from tests.support.apiserver import ApiServer

SEED = 11
PODS = 1_000
RATE, SECONDS = 10, 60  # how many Pods are replaced per second, and for how many seconds
_PATIENCE = 120.0


class Cluster:
    """A `peerd.sources.base.Sink` that tracks the API server's objects, as peerd's watch reports them."""

    def __init__(self, objects: KubeClient, clock: SystemClock) -> None:
        self.writer = Writer(objects, clock=clock, source=random.Random(SEED))
        self.kept = GeneratedObjects(self.writer)
        self.seen: dict[str, float | None] = {}  # when each key was seen; None if it is gone
        self.ready = asyncio.Event()
        self._changed = asyncio.Event()

    def apply(self, changes: Sequence[ObjectChange]) -> None:
        """Ignore users' objects."""

    def apply_generated(self, changes: Sequence[GeneratedChange]) -> None:
        self.kept.observe(changes)
        now = time.monotonic()
        for change in changes:
            self.seen[f"{change.kind}/{change.key}"] = None if change.object is None else now
        self._changed.set()

    def synced(self) -> None:
        self.ready.set()

    def report(self, where: str, diagnostics: tuple[Diagnostic, ...]) -> None:
        for each in diagnostics:
            raise RuntimeError(f"{where}: {each}")

    def want(self, *changes: tuple[str, Generated | None]) -> None:
        self.kept.update(changes)

    async def until(self, keys: set[str], gone: set[str] = frozenset()) -> float:  # type: ignore[assignment]
        """Wait until all objects in *keys* exist and no object in *gone* exists. Return that time."""
        async with asyncio.timeout(_PATIENCE):
            while not all(self.seen.get(key) for key in keys) or any(self.seen.get(key) for key in gone):
                self._changed.clear()
                await self._changed.wait()
        now = time.monotonic()
        await self.writer.idle()  # the watch event may arrive before the write's response
        return now

    @property
    def writes(self) -> int:
        """Return the number of requests that have changed something so far."""
        return sum(count for (_, verb, _), count in self.writer.counts.items() if verb != "get")


def pod(number: int) -> tuple[str, GeneratedWorkloadEntry]:
    entry = GeneratedWorkloadEntry(
        namespace="shop",
        name=f"autogenflat.west.shop.reviews-{number}.{number:012x}",
        cluster="west",
        gateway="istio-system/west",
        network="one-net",
        labels=(("app", "reviews"),),
        address=f"10.8.{number // 250}.{number % 250 + 1}",
        service_account="reviews",
        locality="west/west-a",
    )
    return f"WorkloadEntry/shop/{entry.name}", entry


def main() -> int:
    figures = Figures("writes", SEED)
    with api_server() as server:
        for name in ("istio-system", "shop"):
            server.admin.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
        asyncio.run(measure(server, figures))
    return figures.finish()


async def measure(server: ApiServer, figures: Figures) -> None:
    credentials = Credentials(str(server.kubeconfig()), "")
    await credentials.load()
    transport = HttpTransport(credentials)
    cluster = Cluster(KubeClient(transport), SystemClock())
    source = KubernetesSource(transport, system_namespace="istio-system", random=random.Random(SEED))
    async with asyncio.TaskGroup() as tasks:
        running = [tasks.create_task(each) for each in (source.run(cluster), cluster.writer.run())]
        await cluster.ready.wait()
        cluster.kept.start(frozenset())
        await all_at_once(cluster, figures)
        await one_after_the_other(cluster, figures)
        await fail_and_return(cluster, figures)
        for task in running:
            task.cancel()
    await transport.close()


async def all_at_once(cluster: Cluster, figures: Figures) -> None:
    first, second = (dict(map(pod, range(start, start + PODS))) for start in (0, PODS))
    cluster.want(*first.items())
    await cluster.until(set(first))
    # Wait until the rate limit allows a full burst again.
    await asyncio.sleep(2.0)
    writes, began, cpu = cluster.writes, time.monotonic(), time.process_time()
    cluster.want(*second.items(), *((key, None) for key in first))
    end = await cluster.until(set(second), set(first))
    cpu = time.process_time() - cpu
    count, seconds = cluster.writes - writes, end - began
    figures.figure("replaced-writes", count / PODS, "writes/Pod", at_most=2.0)
    burst = 2 * KUBE_WRITES.value
    figures.figure("replaced-rate", (count - burst) / seconds, "writes/s", at_most=KUBE_WRITES.value)
    # Waiting for the rate limit takes 38 s. The rest of the time is spent in the API server or in peerd.
    figures.figure("replaced-seconds", seconds, "s", within=45.0)
    figures.figure("replaced-cpu", cpu / count * 1000, "ms/write")


async def one_after_the_other(cluster: Cluster, figures: Figures) -> None:
    """Replace ten Pods per second. Measure the time until the watch reports each new endpoint."""
    samples: list[float] = []
    writes, began = cluster.writes, time.monotonic()
    waiting = []

    async def replace(number: int) -> None:
        key, entry = pod(2 * PODS + number)
        old, _ = pod(PODS + number)
        asked = time.monotonic()
        cluster.want((key, entry), (old, None))
        samples.append((await cluster.until({key}, {old}) - asked) * 1000)

    for number in range(RATE * SECONDS):
        await asyncio.sleep(max(0.0, began + number / RATE - time.monotonic()))
        waiting.append(asyncio.ensure_future(replace(number)))
    await asyncio.gather(*waiting)
    figures.figure("rolling-writes", (cluster.writes - writes) / len(samples), "writes/Pod", at_most=2.0)
    figures.quantile("rolling-p50", samples, 0.5, "ms")
    figures.quantile("rolling-p99", samples, 0.99, "ms", within=1000.0)


async def fail_and_return(cluster: Cluster, figures: Figures) -> None:
    """Change one Pod's health ten times a second. The rate limit for each object must slow the writes."""
    key, entry = pod(3 * PODS)
    writes, began = cluster.writes, time.monotonic()
    for step in range(RATE * SECONDS):
        await asyncio.sleep(max(0.0, began + step / RATE - time.monotonic()))
        cluster.want((key, None if step % 2 else entry))
    cluster.want((key, entry))
    figures.figure("flapping-writes", cluster.writes - writes, "writes/min", at_most=12.0)
    await cluster.until({key})


if __name__ == "__main__":
    sys.exit(main())
