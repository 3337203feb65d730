"""The first sync with 2,000 peers: its CPU time and memory, and how long a local change waits meanwhile.

Each fake peer has 100 services, first with names of its own and then with the same names as the others. With
BASELINE=/path/to/peerd, that program of an earlier version takes turns with this checkout, and the benchmark
compares them. The Pods are in a real API server. `python -m bench.first_sync 200` uses 200 peers.
"""

import asyncio
import os
import statistics
import sys
import tempfile
import time
from pathlib import Path

import aiohttp
import yaml

from bench import _kube_cluster as cluster
from bench._control_planes import run_peerd
from bench._peerd import PEERD, make_cas
from bench._peers import PORT, address
from bench._processes import Helper
from bench.figures import Figures, quantile
from bench.kubernetes import Arrivals, changes, following
from bench.peering import GATEWAY, SERVICES, resident, synced
from tests.support.oracles import rbac

PEERS, RUNS = 2_000, 3
PODS, RATE = 1_000, 20  # the changes of one run each take another Pod
_LOCAL_SERVICES = 20


async def measure_cost(figures: Figures, root: Path, peers: int, case: str) -> None:
    """Report the medians of CPU time and memory, and their ratios to those of the baseline."""
    baseline = os.environ.get("BASELINE")
    programs = {"": PEERD} | ({"-baseline": Path(baseline)} if baseline else {})
    seconds: dict[str, list[float]] = {name: [] for name in programs}
    memory: dict[str, list[float]] = {name: [] for name in programs}
    for run in range(RUNS):
        for name, program in programs.items():
            async with synced(root, f"{case}{name}-{run}", peers, program) as peerd:
                seconds[name].append(peerd.cpu_seconds)
                memory[name].append(resident(peerd.pid))
            print(f"{case}{name}: {peerd.seconds:.1f} s, CPU {peerd.cpu_seconds:.1f} s", flush=True)
    for what, samples, unit, bar in (("cpu", seconds, "s", 0.6), ("memory", memory, "MiB", 1.0)):
        for name in programs:
            figures.quantile(f"{what}-{case}{name}", samples[name], 0.5, unit)
        if baseline:
            ratio = statistics.median(samples[""]) / statistics.median(samples["-baseline"])
            figures.figure(f"{what}-{case}-ratio", ratio, "x", at_most=bar)


async def measure_local_changes(figures: Figures, root: Path, peers: int, case: str) -> None:
    """Report the median of the runs' 99th percentiles."""
    links = yaml.safe_load_all("".join(GATEWAY % (n, n, n, address(n), PORT) for n in range(peers)))
    with cluster.api_server() as filled:
        async with cluster.session(filled) as api:
            await cluster.fill(api, _LOCAL_SERVICES, _LOCAL_SERVICES, PODS)
            await cluster.create(api, links)
        filled.stop()
        slowest = []
        for _ in range(RUNS):
            with cluster.api_server(filled) as server:
                async with cluster.session(server) as api:
                    took = await _change_pods(api, root, rbac.install(server), peers)
            slowest.append(quantile(took, 0.99))
            print(
                f"{case}: {len(took)} changes, {quantile(took, 0.5):.0f} and {slowest[-1]:.0f} ms", flush=True
            )
    figures.quantile(f"local-change-p99-{case}", slowest, 0.5, "ms", at_most=250.0)


async def _change_pods(api: aiohttp.ClientSession, root: Path, kubeconfig: Path, peers: int) -> list[float]:
    """Start a peerd, and change Pods until a ztunnel has all imports or each Pod has changed.

    Different names get their addresses one write at a time, so the ztunnel would need hours to have them all.
    """
    peerd = await asyncio.to_thread(run_peerd, root, kubeconfig, flags=["--log-level=error"])
    took: list[float] = []
    try:
        with following(ztunnel := Arrivals(peerd.plain)):
            await ztunnel.first.wait()
            print(f"local Services were served after {time.monotonic() - peerd.started:.1f} s", flush=True)
            while len(took) < PODS and len(ztunnel.seen) < peers * SERVICES:
                numbers = range(len(took), len(took) + RATE)
                took += await changes(api, ztunnel, numbers, RATE, (PODS, _LOCAL_SERVICES))
    finally:
        peerd.process.kill()
        peerd.process.wait()
    return took


def main(peers: int = PEERS) -> int:
    figures = Figures("first-sync")
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        make_cas(root)
        for case in ("distinct", "same"):
            helper = Helper("bench._peers")
            try:
                certs, is_distinct = str(root / "certs"), case == "distinct"
                helper.ask("serve", root=certs, peers=peers, names=SERVICES, distinct=is_distinct)
                asyncio.run(measure_cost(figures, root, peers, case))
                asyncio.run(measure_local_changes(figures, root, peers, case))
            finally:
                helper.stop()
    return figures.finish()


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:2])))
