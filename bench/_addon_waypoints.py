"""The parts of `bench.addon` whose Services are behind waypoints (`bench._waypoint_mesh`)."""

import asyncio
import contextlib
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import AsyncIterator
from dataclasses import dataclass
from functools import partial
from operator import not_
from pathlib import Path
from typing import Any

from bench import _kube_cluster as cluster
from bench import _waypoint_mesh as mesh
from bench._addon_clusters import Site, site
from bench._control_planes import Running
from bench._needs import other_checkout
from bench._peerd import cpu_seconds
from bench._processes import Helper
from bench._waypoint_clients import Clients
from bench.figures import Figures
from peerd.model.mirror_secret import mirror_secret
from tests.support.apiserver import crds
from tests.support.builders.kube_objects import SYSTEM, kube_object
from tests.support.logs import json_lines
from tests.support.rigs.bare_istiod.objects import create
from tests.support.waiting import until

_HERE = Path(__file__).parents[1]
_PATIENCE, _QUIET_SECONDS = 900, 5
_THIS, _OTHER, _GATEWAYS = "this", "other", "only-gateways"
_ROUTES = {
    ("networking.istio.io", "DestinationRule"),
    ("networking.istio.io", "VirtualService"),
    ("gateway.networking.k8s.io", "HTTPRoute"),
}
_LACKING_SUBSETS = 'peerd_problems{code="SubsetLacksPeer",severity="warning"}'
_FIRST_IS_LIVE = 'peerd_peer_state{gateway="istio-system/peer-0",state="live"}'
_UNITS = {"memory": "MiB", "heap": "MiB", "events": "events", "objects": "objects"}  # others are seconds
# As a part of release 0.9.0, by the numbers of Services and clusters.
_BARS = {(2_000, 3): {"death-clients": 0.5, "return-cpu": 0.5}, (2_000, 10): {"peerd-memory": 0.75}}


@dataclass
class Started:
    """A peerd with its istiod, whose clients call all peers."""

    peerd: Running
    istiod: Running
    clients: Clients
    notes: Path

    async def rest(self) -> None:
        """Wait until peerd has written all status, and istiod has nothing to push."""
        before = None
        while (pushes := await self.istiod.metric("pilot_xds_pushes")) != before or await self._is_writing():
            before = pushes
            await asyncio.sleep(_QUIET_SECONDS)

    async def _is_writing(self) -> bool:
        return await self.peerd.metric("peerd_writes_pending") > 0 or not await self.peerd.metric(
            "peerd_writes"
        )

    async def verdicts(self, last: str, since: float) -> list[dict[str, Any]]:
        """Return the notes of `bench._timed_peerd`, once the first peer has the health *last*."""

        def read() -> list[dict[str, Any]]:
            return [note for note in json_lines(self.notes) if note["at"] > since]

        await until(
            read, lambda notes: notes and notes[-1]["health"] == last, what=last, seconds=_PATIENCE, pause=0.2
        )
        return read()


@contextlib.asynccontextmanager
async def linked_clusters(root: Path, services: int, clusters: int) -> AsyncIterator[tuple[Site, Helper]]:
    """Yield our cluster and its fake peers."""
    if 0 < services < mesh.IN_NAMESPACE or clusters < 2:
        sys.exit(f"give at least {mesh.IN_NAMESPACE} Services and two clusters")
    # peerd probes the Pods and cluster IPs of our own gateway. This network namespace is the benchmark's.
    await asyncio.to_thread(
        subprocess.check_call, ["ip", "route", "replace", "local", "10.0.0.0/8", "dev", "lo"]
    )
    peers = Helper("bench._waypoint_peers")
    try:
        peers.tell("serve", root=str(root / "certs"), peers=clusters - 1, services=services)
        namespaces, *others = mesh.objects(services, "ours")
        async with site(root, "bench", "ours", [namespaces]) as ours:
            crds.install(ours.server.admin, crds.wanted(ours.server.binaries.crds, _ROUTES))
            await cluster.create(ours.api, *others)
            ours.link(clusters - 1, peers.answer()["pins"])
            yield ours, peers
    finally:
        peers.stop()


@contextlib.asynccontextmanager
async def _started(
    ours: Site, services: int, checkout: Path, way: str = "services"
) -> AsyncIterator[Started]:
    notes = Path(tempfile.mkdtemp(dir=ours.root), "verdicts")
    await asyncio.to_thread(notes.touch)
    program = (
        "env",
        f"PYTHONPATH={checkout}",
        sys.executable,
        "-P",
        f"{_HERE}/bench/_timed_peerd.py",
        str(notes),
        way,
    )
    gateway = "--gateway-addr=127.0.0.1:15016", "--gateway-image=peerd:0"
    async with ours.addon(*gateway, global_names="asked", program=program) as peerd:
        await until(ours.mirror_ids, what="the Secret of the mirrors", seconds=_PATIENCE, pause=1)
        await until(partial(peerd.metric, _FIRST_IS_LIVE), what="a live peer", seconds=_PATIENCE, pause=1)
        async with ours.istiod() as istiod, asyncio.TaskGroup() as tasks:
            started = Started(peerd, istiod, Clients(services), notes)
            following = tasks.create_task(started.clients.run(istiod.plain))
            await started.clients.until(calling=True)
            lacking = partial(peerd.metric, _LACKING_SUBSETS)
            await until(lacking, not_, what="peers in all subsets", seconds=_PATIENCE, pause=2)
            await started.rest()
            yield started
            following.cancel()
    # Otherwise the next peerd would try to wake an istiod that has gone.
    ours.server.admin.delete(kube_object("Secret", mirror_secret(""), SYSTEM))


async def _fail_over(started: Started, peers: Helper) -> AsyncIterator[tuple[str, float]]:
    """Let the first peer's gateway die and return. Times count from the probe's verdict."""
    yield "mirrored-objects", await started.peerd.metric("peerd_mirror_objects")
    yield "istiod-memory", started.istiod.mib("VmRSS")
    yield "istiod-live-heap", await started.istiod.live_heap()
    processes = {"all-peerd": started.peerd.process.pid, "istiod": started.istiod.process.pid}
    for step, dead, health in (("death", [0], "FAILING"), ("return", [], "GOOD")):
        before, began = {name: cpu_seconds(pid) for name, pid in processes.items()}, time.monotonic()
        peers.ask("cut", peers=dead)
        verdicts = await started.verdicts(health, began)
        # A return may wait for its turn, and then has no event before its note is written.
        moving = next((verdict for verdict in verdicts if verdict["events"]), verdicts[-1])
        followed = await started.clients.until(calling=not dead)
        await asyncio.sleep(_QUIET_SECONDS)
        first = {"first-event": moving["first_event"]} if moving["events"] else {}
        for name, at in (followed | {"clients": max(followed.values())} | first).items():
            yield f"{step}-{name}", at - moving["at"]
        for name in ("events", "cpu"):  # from each verdict until its last event
            yield f"{step}-{name}", sum(verdict[name] for verdict in verdicts)
        for name, pid in processes.items():  # with the wait for the verdicts
            yield f"{step}-{name}-cpu", cpu_seconds(pid) - before[name]
    yield "peerd-memory", started.peerd.mib("VmRSS")
    yield "peerd-peak-memory", started.peerd.mib("VmHWM")


async def waypoints(
    figures: Figures,
    root: Path,
    services: int = 2_000,
    clusters: int = 3,
    runs: int = 3,
    *,
    trial: bool = False,
) -> None:
    """Measure memory and a fail-over. Each run has a new peerd and a new istiod, and the ways take turns."""
    ways = {_THIS: (_HERE, "services")} | ({_GATEWAYS: (_HERE, "gateways")} if trial else {})
    if other := other_checkout():
        ways = {_OTHER: (other, "services")} | ways
    samples: dict[tuple[str, str], list[float]] = defaultdict(list)
    async with linked_clusters(root, services, clusters) as (ours, peers):
        for way in [*ways] * runs:
            async with _started(ours, services, *ways[way]) as started:
                async for row, value in _fail_over(started, peers):
                    print(f"{way}: {row} {value:.4g}", flush=True)
                    samples[way, row].append(value)
    for (way, row), values in samples.items():
        unit, bar = (
            _UNITS.get(row.rpartition("-")[2], "s"),
            0.5 if (way, row) == (_THIS, "death-first-event") else None,
        )
        figures.quantile(f"waypoints-{way}-{row}", values, 0.5, unit, at_most=bar)
    for (way, row), values in samples.items():
        if way != _THIS and (theirs := statistics.median(values)):
            bar = _BARS.get((services, clusters), {}).get(row) if way == _OTHER else None
            figures.figure(
                f"waypoints-{row}-over-{way}",
                statistics.median(samples[_THIS, row]) / theirs,
                "x",
                at_most=bar,
            )


async def soak(figures: Figures, root: Path, minutes: int = 30, services: int = 200) -> None:
    """Each second, one Service rolls to a new version in all three clusters. The peers die in turns."""
    async with (
        linked_clusters(root, services, 3) as (ours, peers),
        _started(ours, services, _HERE) as started,
    ):
        began, memory = time.monotonic(), list[float]()
        while (elapsed := time.monotonic() - began) < 60 * minutes:
            earlier, service = divmod(len(memory), services)
            old, new = (mesh.pods_of(service, services, release) for release in (earlier, earlier + 1))
            rules = mesh.subsets_of(service, earlier + 1)
            await cluster.create(ours.api, new)
            create(ours.server, *rules)
            peers.ask("change", put=[*new, *rules], gone=old)
            await cluster.delete_pods(ours.api, old)
            peers.ask("cut", peers=[int(elapsed // 60) % 2] if elapsed % 60 < 15 else [])
            memory.append(started.peerd.mib("VmRSS"))
            await asyncio.sleep(began + elapsed + 1 - time.monotonic())
        deaths = sum(note["health"] == "FAILING" for note in await started.verdicts("GOOD", began))
        await started.clients.until(calling=True)
    half, window = len(memory) // 2, max(1, len(memory) // 30)
    middle, end = statistics.median(memory[:half][-window:]), statistics.median(memory[-window:])
    figures.figure("soak-rollouts", len(memory), "rollouts")
    figures.figure("soak-deaths-of-the-first-peer", deaths, "deaths", at_least=max(1, minutes // 4))
    figures.figure("soak-peerd-memory", end, "MiB", samples=memory)
    figures.figure("soak-growth-in-second-half", 100 * (end / middle - 1), "%", at_most=5)
