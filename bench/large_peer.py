"""One large peer: what its changes cost, and how long they delay a change from another peer.

First the peer has 20,000 services. Then it is on our own network, and has 100 services with 50,000 endpoints.
The benchmark runs peerd's derivation, store and allocator in this process. The bars are relative to the time
that the same run needs to import everything from the peer.
"""

import asyncio
import tempfile
import time
from collections.abc import Sequence
from importlib import import_module
from itertools import count
from pathlib import Path

import msgspec

from bench.derive import put
from bench.figures import Figures
from peerd.app.parts import SystemClock
from peerd.app.pipeline import Pipeline
from peerd.app.run import freeze_objects
from peerd.derive.addresses import choose_allocation
from peerd.derive.world import World
from peerd.limits import PEER_RESOURCES, PEER_WORKLOADS
from peerd.model.address import Port, ServicePorts, TunnelProtocol, Workload
from peerd.model.changes import Change, ImportChange, ImportedWorkloadChange, PeerChange
from peerd.model.federation import Freshness
from peerd.model.kube.kinds import GATEWAY
from peerd.model.mesh import Settings
from peerd.model.resource import ADDRESS, AUTHORIZATION
from peerd.peering.core.importer import IMPORT_BATCH
from peerd.publish.allocator import DiskAllocator
from peerd.publish.disk_allocations import DiskAllocations
from peerd.publish.disk_takeovers import DiskTakeovers
from peerd.state.keyed_log import Table
from peerd.xds.core.store import ResourceStore

peers = import_module("bench.global")  # `global` is a keyword, so `import` cannot name it
LARGE, SMALL = 0, 1
FLAT_SERVICES = 100
_capacities = count(10)


def imported(peer: int, number: int, healthy: int = 3) -> ImportChange:
    service = peers.federated(peers.DISTINCT, peer, number, healthy=healthy)
    return ImportChange(peers.key(peer), service.resource_name, service)


def endpoint(number: int) -> ImportedWorkloadChange:
    info, service = peers.view(LARGE).info, peers.federated(peers.DISTINCT, LARGE, number % FLAT_SERVICES)
    workload = Workload(
        uid=f"{info.cluster}//Pod/shop/web-{number}",
        name=f"web-{number}",
        namespace="shop",
        addresses=(b"\x0a" + number.to_bytes(3),),
        network=info.network,
        tunnel_protocol=TunnelProtocol.HBONE,
        cluster_id=info.cluster,
        services=(ServicePorts(f"shop/{service.global_host}", (Port(80, 8080),)),),
    )
    return ImportedWorkloadChange(peers.key(LARGE), workload.uid, workload)


async def cpu_of(pipeline: Pipeline, changes: Sequence[Change], batch: int) -> float:
    """Submit *changes* in batches, as a link does. Return the processor time in seconds."""
    before = time.process_time()
    for start in range(0, len(changes), batch):
        pipeline.submit(changes[start : start + batch])
        await pipeline.derived()
    await pipeline.idle()
    return time.process_time() - before


async def delay_by(pipeline: Pipeline, change: Change) -> float:
    """Submit *change*, then a change from the small peer. Return the second change's latency in seconds."""
    pipeline.submit([change])
    await asyncio.sleep(0)
    before = time.monotonic()
    pipeline.submit([imported(SMALL, 0, next(_capacities))])
    await pipeline.derived()
    delay = time.monotonic() - before
    await pipeline.idle()
    return delay


async def measure(figures: Figures, state: Path, *, flat: bool) -> None:
    prefix, network = ("flat-", peers.view(LARGE).info.network) if flat else ("", "")
    clock = SystemClock()
    allocator = DiskAllocator(
        DiskAllocations(Table(state / "allocations"), choose_allocation, clock),
        DiskTakeovers(Table(state / "takeovers")),
        retry=lambda: pipeline.submit(()),
    )
    store = ResourceStore((ADDRESS, AUTHORIZATION), "bench")
    pipeline: Pipeline = Pipeline(World(Settings(network=network)), store, clock, allocator.record)
    running = asyncio.create_task(pipeline.run())
    for peer in (LARGE, SMALL):
        pipeline.submit([put(GATEWAY, peers.gateway(peer)), PeerChange(peers.key(peer), peers.view(peer))])
    if flat:
        endpoints = [endpoint(number) for number in range(PEER_WORKLOADS.value)]
        healthy = len(endpoints) // FLAT_SERVICES
        services = [imported(LARGE, number, healthy) for number in range(FLAT_SERVICES)]
    else:
        endpoints, services = [], [imported(LARGE, number) for number in range(PEER_RESOURCES.value)]
    freeze_objects()
    base = await cpu_of(pipeline, [imported(SMALL, 0), *services, *endpoints], IMPORT_BATCH)
    figures.figure(f"{prefix}import-cpu", base, "s")
    expected = len(services) + len(endpoints or services)  # on another network, one endpoint per service
    figures.figure(f"{prefix}resources", store.gathered, "resources", at_least=expected)

    gateway = peers.gateway(LARGE)
    drained = gateway.replace(b'"annotations":{', b'"annotations":{"solo.io/draining-weight":"50",')
    stale = msgspec.structs.replace(peers.view(LARGE), freshness=Freshness.STALE)
    for name, change in (
        ("stale", PeerChange(peers.key(LARGE), stale)),
        ("drained", put(GATEWAY, drained)),
        ("other-address", put(GATEWAY, drained.replace(b"198.18.", b"198.19."))),
    ):
        figures.figure(f"{prefix}delay-{name}", await delay_by(pipeline, change), "s", at_most=0.02 * base)
    removals: list[Change] = [msgspec.structs.replace(each, workload=None) for each in endpoints]
    removals += [msgspec.structs.replace(each, service=None) for each in services]
    figures.figure(
        f"{prefix}withdrawal-cpu", await cpu_of(pipeline, removals, IMPORT_BATCH), "s", at_most=base
    )
    running.cancel()


def main() -> int:
    figures = Figures("large-peer")
    for flat in (False, True):
        with tempfile.TemporaryDirectory() as folder:
            asyncio.run(measure(figures, Path(folder), flat=flat))
    return figures.finish()
