"""What each command, page and kind of edit costs in a usual mesh, and in one that is ten times as large.

    python -m bench.features [SEED [SERVICES]]

It needs root, for a network namespace of its own, and helm and kubectl. The seed draws the shapes of the mesh
(`bench._feature_mesh`). The bars are about CPU time, so the machine may be busy.

If OTHER_CHECKOUT names a checkout of release 0.12.0, it compares `status`, `check` and `explain` instead.
"""

import asyncio
import math
import resource
import statistics
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from dataclasses import astuple, dataclass, replace
from functools import partial
from itertools import product, starmap
from pathlib import Path
from subprocess import PIPE, STDOUT

import aiohttp

from bench import _feature_mesh as shapes
from bench._control_planes import Running
from bench._feature_site import PATIENCE, Cluster, cluster_with, fake_peers
from bench._needs import enter_own_network, need_commands, other_checkout
from bench._peerd import exact_cpu_seconds, make_cas
from bench._processes import Helper
from bench.figures import Figures
from tests.support.apiserver import kubeconfig
from tests.support.waiting import until

FACTOR, READ_BAR, EDIT_BAR = 10, 12, 3
_HERE, _COMPARED_SERVICES = Path(__file__).parents[1], 500
_READS, _COMPARED_READS = 3, 7
_QUIET_SECONDS, _QUIET_SHARE = 0.02, 0.25
_APP = shapes.EDITED[shapes.PLAIN]
_CALLER = shapes.EDITED[shapes.SINGLE].pod(0)["metadata"]["name"]
# Each command, and words that show that it has done its work.
_COMMANDS = {
    "status": ("status", "c1"),
    "status-services": ("status --services", _APP.name),
    "status-namespace": (f"status --namespace {_APP.namespace}", _APP.name),
    "check": ("check", "c1"),
    "precheck": ("check --precheck", "Version Check"),
    "explain": (f"explain {_APP.host}:80 --from {_APP.namespace}/{_CALLER} --no-connect", "c1"),
    "proxy-status": ("proxy-status --all", "c1"),
    "card": ("multicluster card", "BEGIN CERTIFICATE"),
    "drain-plan": ("multicluster drain c0 --dry-run", "c0"),
    "unlink-plan": ("multicluster unlink --cluster c0 --generate", "peer-0"),
    "uninstall-plan": ("uninstall --purge", "Plan:"),
    "join-plan": ("join --image registry.example.com/peerd:1 --dry-run", "Plan:"),
    "leave-plan": ("leave --dry-run", "c1"),
}
_ONLY_WITH_ISTIOD = {"join-plan", "leave-plan"}
_PAGES = {
    "page": "/",
    "page-of-name": f"/?name={_APP.namespace}/{_APP.name}.{_APP.namespace}.mesh.internal",
    "page-of-peer": "/?peer=istio-system/peer-0",
    "metrics": "/metrics",
}
_QUERIES = {
    "call": f"?host={_APP.host}&namespace={_APP.namespace}&pod={_CALLER}",
    "probe": "?gateway=istio-system/peer-0",
}
# A child's `ru_maxrss` includes the memory of its parent, so the command tells its own.
_MAIN = """import atexit, re, sys
atexit.register(lambda: print(re.findall(r"VmHWM:\\s+(\\d+)", open("/proc/self/status").read())[0]))
from peerd.cli.main import main
main(sys.argv[1:])"""


@dataclass(frozen=True, order=True)
class Cost:
    """Seconds of CPU time and on the clock, and the peak memory of the command, or else of peerd.

    `output` has the KiB of a page, or the problems that an edit reports.
    """

    cpu: float
    wall: float
    mib: float
    output: float = math.nan


class Stopwatch:
    """Counts the time of a running peerd from now on, without the share of a core that it uses at *rest*."""

    def __init__(self, peerd: Running, rest: float = 0.0) -> None:
        self._peerd, self._rest = peerd, rest
        Path(f"/proc/{peerd.process.pid}/clear_refs").write_text("5")  # forgets the peak of its memory
        self.began, self._cpu = time.monotonic(), exact_cpu_seconds(peerd.process.pid)

    def is_running(self) -> bool:
        """Return whether peerd has a core, or waits for one."""
        return ") R " in Path(f"/proc/{self._peerd.process.pid}/stat").read_text()

    def read(self) -> Cost:
        wall = time.monotonic() - self.began
        cpu = exact_cpu_seconds(self._peerd.process.pid) - self._cpu
        return Cost(cpu - self._rest * wall, wall, self._peerd.mib("VmHWM"))


class Bench:
    def __init__(self, ours: Cluster, peers: Helper, peerd: Running, mode: str) -> None:
        self._ours, self._peers, self._peerd, self._mode = ours, peers, peerd, mode
        self._rest = 0.0

    async def rows(self, edits: dict[str, shapes.Edit]) -> AsyncIterator[tuple[str, Cost]]:
        yield "start", Cost(self._peerd.ready_cpu, self._peerd.ready_seconds, self._peerd.mib("VmHWM"))
        seconds = []
        for _ in range(5):
            watch = Stopwatch(self._peerd)
            await asyncio.sleep(1)
            seconds.append(watch.read())
        self._rest = _median(seconds).cpu
        yield "second-at-rest", _median(seconds)
        async with aiohttp.ClientSession(
            f"http://127.0.0.1:{self._peerd.http}", raise_for_status=True
        ) as web:
            routes = await (await web.get("/debug")).json()
            pages = _PAGES | {f"debug-{to}": f"/debug/{to}{_QUERIES.get(to, '')}" for to in routes}
            for name, path in pages.items():
                repeats = 1 if name == "debug-probe" else _READS  # a second dial would wait
                yield name, _median([await self._page(web, path) for _ in range(repeats)])
            for name, (line, proof) in _COMMANDS.items():
                if self._mode == "addon" or name not in _ONLY_WITH_ISTIOD:
                    yield name, await self._command(line, proof)
            for name, edit in edits.items():
                yield f"edit-{name}", await self._there_and_back(web, name, edit)

    async def _page(self, web: aiohttp.ClientSession, path: str) -> Cost:
        watch = Stopwatch(self._peerd)
        body = await (await web.get(path)).read()
        return replace(watch.read(), output=len(body) / 1024)

    async def _command(self, line: str, proof: str) -> Cost:
        watch = Stopwatch(self._peerd, self._rest)
        own = await _run_command(f"{line} --kubeconfig {self._ours.site.server.kubeconfig()}", proof)
        return Cost(own.cpu + watch.read().cpu, own.wall, own.mib)

    async def _there_and_back(self, web: aiohttp.ClientSession, name: str, edit: shapes.Edit) -> Cost:
        """Return the mean of an edit and its reversal. Probes add to some runs, so take the quartile."""
        ways, runs, problems = (edit, replace(edit, before=edit.after, after=edit.before)), [], []
        for way in ways * edit.repeats:
            runs.append(await self._edit(name, way))
            if edit.warns:
                problems.append(len(await (await web.get("/debug/diagnostics")).json()))
        cost = _median([sorted(runs[first::2])[edit.repeats // 4] for first in (0, 1)])
        return replace(cost, output=max(problems) - min(problems)) if problems else cost

    async def _edit(self, name: str, edit: shapes.Edit) -> Cost:
        """Make one edit. The time on the clock ends with peerd's last response, if the edit causes one."""
        watch, is_sent = Stopwatch(self._peerd), self._mode in edit.reaches
        if edit.in_peers:
            self._peers.ask("change", put=edit.after, gone=[])
        else:
            self._ours.change(edit)
        await until(partial(self._ours.has_links_of, edit), what=name, seconds=PATIENCE, pause=0.05)
        try:
            await until(lambda: not is_sent or self._ours.heard > watch.began, seconds=20, pause=0.005)
        except AssertionError:
            # A late response to an earlier edit can end a run too soon. Its reversal then changes nothing.
            print(f"  edit-{name}: one run got no response, and counts as endless", flush=True)
            return Cost(math.inf, math.inf, math.nan)
        await self._until_quiet()
        return replace(watch.read(), wall=self._ours.heard - watch.began if is_sent else math.nan)

    async def _until_quiet(self) -> None:
        async def share() -> float:
            watch = Stopwatch(self._peerd, self._rest)
            await asyncio.sleep(_QUIET_SECONDS)
            return 1.0 if watch.is_running() else watch.read().cpu / _QUIET_SECONDS

        await until(share, _QUIET_SHARE.__gt__, what="a quiet peerd", seconds=PATIENCE, pause=0)


def _program(checkout: Path) -> tuple[str, ...]:
    return "env", f"PYTHONPATH={checkout}", sys.executable, "-P", "-c", _MAIN


async def _run_command(line: str, proof: str, checkout: Path = _HERE) -> Cost:
    """Run a command in a new process. It gets no input, so it changes nothing that it would ask about."""
    before, began = resource.getrusage(resource.RUSAGE_CHILDREN), time.monotonic()
    process = await asyncio.create_subprocess_exec(
        *_program(checkout), *line.split(), stdin=PIPE, stdout=PIPE, stderr=STDOUT
    )
    output = (await process.communicate(b"n\n"))[0].decode()
    after, wall = resource.getrusage(resource.RUSAGE_CHILDREN), time.monotonic() - began
    if proof not in output or "Traceback" in output:
        raise RuntimeError(f"peerd {line}: has not printed {proof!r}:\n{output}")
    cpu = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
    return Cost(cpu, wall, int(output.split()[-1]) / 1024)


def _median(costs: list[Cost]) -> Cost:
    return Cost(*map(statistics.median, zip(*map(astuple, costs), strict=True)))


async def _measure(root: Path, seed: int, services: int, blocks: int) -> dict[str, Cost]:
    costs: dict[str, Cost] = {}
    async with fake_peers(root, seed, services, blocks) as (peers, pins):
        links, edits = [*starmap(shapes.link, enumerate(pins[:-1]))], shapes.edits(pins)
        async with cluster_with(root, shapes.OURS, shapes.objects(seed, services * blocks), links) as ours:
            for mode in ("standalone", "addon"):
                print(f"{services * blocks} Services and {len(links)} links in mode {mode}", flush=True)
                async with ours.running(mode) as peerd:
                    await ours.settle(peerd)
                    async for name, cost in Bench(ours, peers, peerd, mode).rows(edits):
                        print(f"  {name}: {1000 * cost.cpu:.1f} ms of CPU time", flush=True)
                        costs[f"{mode}-{name}"] = cost
    return costs


async def _compare(figures: Figures, root: Path, seed: int, other: Path) -> None:
    """Let each checkout's commands ask its own peerds, in three real clusters with 500 Services."""
    samples: dict[tuple[str, Path], list[Cost]] = defaultdict(list)
    async with fake_peers(root, seed, _COMPARED_SERVICES, 0), AsyncExitStack() as stack:
        clusters, objects = [], shapes.objects(seed, _COMPARED_SERVICES)
        for number in range(3):
            links = [shapes.link(peer) for peer in range(3) if peer != number]
            clusters.append(await stack.enter_async_context(cluster_with(root, number, objects, links)))
        file = kubeconfig.write(
            root / "kubeconfig", {to.site.name: to.site.server.access() for to in clusters}
        )
        for checkout in (other, _HERE):
            async with AsyncExitStack() as running:
                starts = (each.running("addon", _program(checkout)) for each in clusters)
                peerds = [await running.enter_async_context(each) for each in starts]
                await asyncio.gather(*map(Cluster.settle, clusters, peerds, strict=True))
                for name in ("status", "check", "explain") * _COMPARED_READS:
                    line = f"{_COMMANDS[name][0]} --contexts c0,c1,c2 --kubeconfig {file}"
                    samples[name, checkout].append(await _run_command(line, "c2", checkout))
    for name, part in product(("status", "check", "explain"), ("cpu", "wall")):
        theirs, ours = (getattr(_median(samples[name, each]), part) for each in (other, _HERE))
        print(f"{name} in three clusters, {part}: {ours:.2f} s, and {theirs:.2f} s with the other checkout")
        bar = 0.5 if part == "cpu" else None
        figures.figure(f"{name}-{part}-over-other", ours / theirs, "x", at_most=bar, samples=(ours, theirs))


def _report(figures: Figures, usual: dict[str, Cost], large: dict[str, Cost]) -> None:
    headings = "CPU time, ms", "on the clock, ms", "peak memory, MiB", "KiB or problems"
    print(f"{'usual, large, ratio':44}", *(f"{each:>24}" for each in headings), sep="")
    for name, few in usual.items():
        parts = zip((1000, 1000, 1, 1), astuple(few), astuple(large[name]), strict=True)
        columns = (
            f"{unit * one:9.1f}{unit * other:9.1f}{_ratio(one, other):6.1f}" for unit, one, other in parts
        )
        print(f"{name:44}", *(each.replace("nan", "  -") for each in columns), sep="")
    for name, few in usual.items():
        many, bar = large[name], EDIT_BAR if "-edit-" in name else READ_BAR
        growth, samples = _ratio(few.cpu, many.cpu), (few.cpu, many.cpu)
        figures.figure(f"{name}-growth", growth, "x", at_most=bar, samples=samples)
        if bar == EDIT_BAR and not math.isnan(few.output):
            figures.figure(f"{name}-growth-per-problem", growth / _ratio(few.output, many.output), "x")


def _ratio(usual: float, large: float) -> float:
    """Return NaN, which misses each bar, if a figure is not positive or has no end."""
    return large / usual if 0 < usual < math.inf and large > 0 else math.nan


def main(seed: int = 1, services: int = 100) -> int:
    if services < 10:
        sys.exit("give at least 10 Services")
    need_commands("helm", "kubectl")
    other = other_checkout()
    enter_own_network("bench.features", [seed, services])
    figures = Figures("features", seed)
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        make_cas(root := Path(folder), ("c0", "c1", "c2", f"c{shapes.OURS}"))
        if other:
            asyncio.run(_compare(figures, root, seed, other))
        else:
            _report(figures, *(asyncio.run(_measure(root, seed, services, each)) for each in (1, FACTOR)))
    return figures.finish()


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
