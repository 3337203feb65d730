"""How long it takes to build the page at /, and how long that delays other tasks.

The cluster has 2,000 peers, 20,000 global names and 5,000 clients. Two peers serve each name. The page's data
comes from a real derivation, and the HTTP server is peerd's own. While the page is built, a task on the same
event loop records how late it wakes up. A ztunnel or a heartbeat would wait just as long.

For comparison, two other loads are measured. The first is a request for all names from `/debug/names`. The
second is a thread that only increments a counter for half a second. This thread shows how late tasks wake up
on this machine even without the page. The bar for the page's delay is the delay measured with this thread,
plus 50 ms.
"""

import asyncio
import importlib
import re
import time
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager
from typing import Any
from urllib.parse import urlencode

import aiohttp

from bench.derive import put
from bench.figures import Figures
from peerd.app.parts import SystemClock
from peerd.app.run import freeze_objects
from peerd.app.views import Views
from peerd.identity.authentication import chain
from peerd.identity.authorisation import Authorisation
from peerd.identity.debug_access import DebugAccess
from peerd.model.changes import Change, ImportChange, PeerChange
from peerd.model.federation import GatewayNamespaces, RemotePeer
from peerd.model.identity import Caller, CallerKind, SpiffeId
from peerd.model.kube.kinds import GATEWAY, NAMESPACE
from peerd.model.resource import ADDRESS, AUTHORIZATION
from peerd.observe.debug import Snapshot, StreamView
from peerd.observe.http import Query
from peerd.peering.core.importer import Importer
from peerd.peering.core.validation import LocalCluster
from peerd.peering.peers import PeerTable
from peerd.xds.connections import ConnectionRegistry, TypeView

world: Any = importlib.import_module("bench.global")  # `global` is a keyword, so `import` cannot name it

PEERS, NAMES, CLIENTS = 2_000, 20_000, 5_000
TIMES = 5
PAGE_SECONDS, SLICE_MS = 2.0, 50.0


def _changes() -> Iterator[Change]:
    yield put(
        NAMESPACE,
        b'{"metadata": {"name": "istio-system", "labels": {"topology.istio.io/network": "home"}}}',
    )
    for peer in range(PEERS):
        yield put(GATEWAY, world.gateway(peer))
        yield PeerChange(world.key(peer), world.view(peer))
    for number in range(NAMES):
        for peer in (number % PEERS, (number * 7 + 1) % PEERS):
            service = world.federated(world.SAME, peer, number)
            yield ImportChange(world.key(peer), service.resource_name, service)


def _table(clock: SystemClock) -> PeerTable:
    importer = Importer(LocalCluster("home", "istio-system", "lineage"), lambda _changes: None)
    table = PeerTable(importer, clock)
    for peer in range(PEERS):
        key = world.key(peer)
        remote = RemotePeer(
            key, f"cluster-{peer}", f"net-{peer}", ("198.18.0.1",), 15012, "td", "istio-system", "peerd"
        )
        importer.configure(key, remote, clock.time())
        table.put(remote)
    return table


def _registry(clock: SystemClock) -> ConnectionRegistry:
    registry = ConnectionRegistry()
    now = clock.time()
    caller = Caller(CallerKind.WORKLOAD, SpiffeId("td", "istio-system", "ztunnel"))
    views = tuple(TypeView(kind, "n", now, "n", now) for kind in (ADDRESS, AUTHORIZATION))
    for number in range(CLIENTS):
        registry.add(caller, f"10.0.{number >> 8}.{number & 255}:4000", now, lambda: views)
    return registry


async def _no_probe(_query: Query) -> object:
    raise NotImplementedError


async def _latest(stop: asyncio.Event) -> float:
    """Sleep for 1 ms again and again until *stop* is set. Return the longest extra delay, in seconds."""
    worst = 0.0
    while not stop.is_set():
        before = time.perf_counter()
        await asyncio.sleep(0.001)
        worst = max(worst, time.perf_counter() - before - 0.001)
    return worst


async def _timed(ask: Callable[[], Any]) -> tuple[float, float]:
    """Return how long *ask* took, and the longest delay of another task, in seconds."""
    stop = asyncio.Event()
    watching = asyncio.create_task(_latest(stop))
    await asyncio.sleep(0.01)
    before = time.perf_counter()
    await ask()
    took = time.perf_counter() - before
    stop.set()
    return took, await watching


def _count() -> None:
    end, number = time.perf_counter() + 0.5, 0
    while time.perf_counter() < end:
        number += 1


async def _get(session: aiohttp.ClientSession, url: str) -> bytes:
    async with session.get(url) as response:
        body = await response.read()
        if response.status != 200:
            raise AssertionError(f"{url}: {response.status} {body[:200]!r}")
        return body


async def _all_names(session: aiohttp.ClientSession, url: str) -> None:
    after, seen = "", 0
    while True:
        # Do not parse the whole body: that would block the server, which runs in this process.
        body = await _get(session, f"{url}?{urlencode({'after': after})}")
        seen += body.count(b'"host"')
        match = re.search(rb'"next": "([^"]*)"', body[:1000])
        after = match[1].decode() if match else ""
        if not after:
            break
    if seen != NAMES:
        raise AssertionError(f"{seen} names")


@asynccontextmanager
async def serving() -> AsyncIterator[str]:
    clock = SystemClock()
    stage = world.Stage()
    await stage.run(list(_changes()))
    table, registry = _table(clock), _registry(clock)
    freeze_objects()  # as peerd does after the first sync

    def snapshot(streams: tuple[StreamView, ...] = ()) -> Snapshot:
        now = clock.time()
        return Snapshot(
            "home",
            "home",
            "td",
            "l",
            "i",
            1,
            now,
            now,
            streams=streams,
            peers=table.snapshot(),
            system_namespace="istio-system",
            gateway_namespaces=GatewayNamespaces(remote=("istio-system",)),
        )

    views = Views(
        snapshot,
        registry=registry,
        store=stage.store,
        names=stage.world.served_names,
        probe=_no_probe,
        not_ready=str,
    )
    access = DebugAccess(chain(), Authorisation((), "istio-system"), loopback=True)
    try:
        yield await views.serve("127.0.0.1:0", access)
    finally:
        await views.close()


async def measure() -> dict[str, list[tuple[float, float]]]:
    results: dict[str, list[tuple[float, float]]] = {"page": [], "search": [], "names": [], "counting": []}
    async with serving() as address, aiohttp.ClientSession() as session:
        url = f"http://{address}"
        for _ in range(TIMES):
            results["page"].append(await _timed(lambda: _get(session, f"{url}/")))
            results["search"].append(await _timed(lambda: _get(session, f"{url}/?q=svc-777")))
            results["names"].append(await _timed(lambda: _all_names(session, f"{url}/debug/names")))
            results["counting"].append(await _timed(lambda: asyncio.to_thread(_count)))
    return results


def main() -> int:
    figures = Figures("page")
    results = asyncio.run(measure())
    noise = 1000 * max(waited for _, waited in results["counting"])
    for name, samples in results.items():
        took, waited = zip(*samples, strict=True)
        is_page = name in {"page", "search"}
        figures.quantile(f"{name}_worst", took, 1.0, "s", within=PAGE_SECONDS if is_page else None)
        figures.quantile(
            f"{name}_others_waited_worst",
            [1000 * each for each in waited],
            1.0,
            "ms",
            at_most=SLICE_MS + noise if is_page else None,
        )
    return figures.finish()
