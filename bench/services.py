"""What thousands of idle Services behind waypoints cost a real gateway, and what one more costs.

    python -m bench.services [SERVICES]

The benchmark needs root, for a network namespace of its own. If OTHER_CHECKOUT names a checkout of release
0.11.0, its peerd and its gateway run beside ours. Each peerd reads both gateways, as two replicas do, but
only ours has the Lease and writes statuses. All figures are CPU times or memory, so the machine may be busy.
"""

import asyncio
import contextlib
import statistics
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator
from itertools import product, starmap
from pathlib import Path

from bench._addon_waypoints import linked_clusters
from bench._many_services import (
    AS_WAYPOINT,
    PATIENCE,
    Release,
    Services,
    add_replicas,
    authority_of,
    pod_ip,
    release,
)
from bench._needs import enter_own_network, need_envoy, other_checkout
from bench._peerd import exact_cpu_seconds, make_cas
from bench.figures import Figures
from tests.support.fakes import hand_made
from tests.support.waiting import until

FEW, MANY, MOST = 200, 2_000, 5_000
ARRIVALS, CALLED_SHARE = 40, 10
ROUNDS, ROUND_SECONDS, QUIET_SECONDS = 3, 10, 12
TURNS, CONNECTIONS, DOWNLOAD_MIB = 9, 30, 16
_THIS, _OTHER = "this", "other"
# Our figure as a part of the other release's. The last two leave room for noise.
_BARS = {"gateway-rest": 0.2, "gateway-memory": 0.6, "gateway-connection": 1.1, "gateway-download": 1.1}


class Bench:
    def __init__(self, figures: Figures, services: Services, releases: dict[str, Release]) -> None:
        self._figures, self._services, self._releases = figures, services, releases
        self._called = 0
        self.values: dict[tuple[str, str, int], float] = {}  # by release, row and number of Services

    def _note(self, way: str, row: str, size: int, value: float, unit: str) -> None:
        self.values[way, row, size] = value
        self._figures.figure(f"{size}-{way}-{row}", value, unit)

    @contextlib.contextmanager
    def _cpu(self) -> Iterator[dict[tuple[str, str], float]]:
        """Yield a table that gets the CPU seconds of the block, by release and program."""
        pids = {(way, "peerd"): each.peerd.process.pid for way, each in self._releases.items()}
        pids |= {(way, "gateway"): each.envoy for way, each in self._releases.items()}
        used = {key: exact_cpu_seconds(pid) for key, pid in pids.items()}
        yield used
        used |= {key: exact_cpu_seconds(pid) - used[key] for key, pid in pids.items()}

    async def grow(self, size: int) -> None:
        """Add Services until there are *size*, and call a tenth of them as a ztunnel and as a waypoint."""
        services = self._services
        await services.add(*await services.prepare(size - len(services.numbers)))
        for each in self._releases.values():
            await until(each.grants, size.__eq__, what="grants", seconds=PATIENCE, pause=2, retry=(OSError,))
        called, self._called = services.numbers[self._called :: CALLED_SHARE], size
        for first in range(0, len(called), 10):
            some = product(called[first : first + 10], ({}, AS_WAYPOINT))
            await asyncio.gather(*starmap(self._call, some))

    async def _call(self, number: int, headers: dict[str, str]) -> None:
        for each in self._releases.values():
            if headers:
                await each.until_granted(number)
            await each.until_served(self._services.caller(number), number, headers)

    async def settle(self) -> None:
        """Wait until our peerd has written all statuses."""
        quiet = 0
        while quiet < QUIET_SECONDS:
            quiet = 0 if await self._releases[_THIS].peerd.metric("peerd_writes_pending") else quiet + 4
            await asyncio.sleep(4)

    async def rest(self, size: int) -> None:
        await self.settle()
        for (way, program), share in (await self._shares_at_rest()).items():
            self._note(way, f"{program}-rest", size, 100 * share, "%core")
        for way, each in self._releases.items():
            self._note(way, "gateway-memory", size, each.envoy_mib(), "MiB")
            self._note(way, "peerd-memory", size, each.peerd.mib("VmRSS"), "MiB")

    async def _shares_at_rest(self) -> dict[tuple[str, str], float]:
        """Return the part of a core that each program uses: the median of some rounds of readings."""
        rounds = []
        for _ in range(ROUNDS):
            with self._cpu() as used:
                await asyncio.sleep(ROUND_SECONDS)
            rounds.append(used)
        return {key: statistics.median(each[key] for each in rounds) / ROUND_SECONDS for key in used}

    async def arrivals(self, size: int) -> None:
        """Add single Services, and call each. What the programs use at rest does not count."""
        numbers = await self._services.prepare(ARRIVALS)
        await self.settle()
        began = time.monotonic()
        with self._cpu() as used:
            for number in numbers:
                await self._services.add(number)
                await asyncio.sleep(0.5)
                await self._call(number, AS_WAYPOINT)
            await asyncio.sleep(QUIET_SECONDS)
        seconds = time.monotonic() - began
        await self.rest(size)
        costs = {
            (way, program): (1000 * spent - 10 * self.values[way, f"{program}-rest", size] * seconds)
            / ARRIVALS
            for (way, program), spent in used.items()
        }
        for way in self._releases:
            for program in ("peerd", "gateway"):
                self._note(way, f"{program}-arrival", size, costs[way, program], "ms")
            self._note(way, "arrival", size, costs[way, "peerd"] + costs[way, "gateway"], "ms")

    async def data_path(self, size: int) -> None:
        """Measure a waypoint's connections and downloads. Only those that pass ours reach these Pods."""
        number, page = self._services.numbers[0], bytes(1 << 20)
        samples: dict[tuple[str, str], list[float]] = defaultdict(list)

        async def send(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            with contextlib.closing(writer), contextlib.suppress(ConnectionError):
                for _ in range(DOWNLOAD_MIB if await reader.read(1) else 0):
                    writer.write(page)
                    await writer.drain()
                await reader.read()

        pods = [pod_ip(number, each) for each in range(3)]
        async with await asyncio.start_server(send, pods, 15008, reuse_port=True):
            for way, each in [*self._releases.items()] * TURNS:
                call = each.hbone, self._services.caller(number), authority_of(number)
                began = exact_cpu_seconds(each.envoy, workers=True)
                for headers in [{}, AS_WAYPOINT] * (CONNECTIONS // 2):
                    await hand_made.connect(*call, headers=headers)
                connected, left = exact_cpu_seconds(each.envoy, workers=True), DOWNLOAD_MIB << 20
                async with hand_made.open_tunnel(*call, AS_WAYPOINT) as tunnel, asyncio.timeout(120):
                    await tunnel.write(b"?")
                    while left:
                        left -= len(await tunnel.read()) or sys.exit("the download has not reached a Pod")
                ended = exact_cpu_seconds(each.envoy, workers=True)
                samples[way, "gateway-connection"].append(1000 * (connected - began) / CONNECTIONS)
                samples[way, "gateway-download"].append(1000 * (ended - connected) / DOWNLOAD_MIB)
        for (way, row), values in samples.items():
            self._note(way, row, size, statistics.median(values), "ms/MiB" if "download" in row else "ms")


async def _measure(figures: Figures, root: Path, most: int) -> None:
    checkouts = {_THIS: Path(__file__).parents[1]} | ({_OTHER: other} if (other := other_checkout()) else {})
    async with linked_clusters(root, 0, 3) as (ours, peers), contextlib.AsyncExitStack() as stack:
        releases: dict[str, Release] = {}
        for (way, checkout), address in zip(
            checkouts.items(), add_replicas(ours, len(checkouts)), strict=True
        ):
            releases[way] = await stack.enter_async_context(release(ours, checkout, address))
        bench = Bench(figures, Services(ours, peers), releases)
        for size in (size for size in (FEW, MANY) if size <= most):
            await bench.grow(size)
            await bench.arrivals(size)
        if most > size + ARRIVALS:
            await bench.grow(size := most)
            await bench.rest(size)
        await bench.data_path(size)
    values = bench.values
    for way in checkouts if most >= MANY else ():
        growth = values[way, "arrival", MANY] / values[way, "arrival", FEW]
        figures.figure(f"{way}-arrival-{MANY}-over-{FEW}", growth, "x", at_most=2 if way == _THIS else None)
    for row, bar in _BARS.items() if other else ():
        ratio = values[_THIS, row, size] / values[_OTHER, row, size]
        figures.figure(f"{row}-over-other", ratio, "x", at_most=bar if size >= MOST else None)


def main(most: int = MOST) -> int:
    if most < FEW:
        sys.exit(f"give at least {FEW} Services")
    need_envoy()
    other_checkout()
    enter_own_network("bench.services", [most])
    figures = Figures("services")
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        make_cas(Path(folder))
        asyncio.run(_measure(figures, Path(folder), most))
    return figures.finish()


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
