"""One large peer: what its changes cost, and how long they delay a change from another peer.

First the peer has 20,000 services. Then it is on our own network, and has 100 services with 50,000 endpoints.
The benchmark runs peerd's derivation, store and allocator in this process.
"""

import asyncio
import tempfile
import time
from collections.abc import Sequence
from itertools import count
from pathlib import Path

import msgspec

from bench.figures import Figures
from peerd.app.collector import freeze_objects
from peerd.app.parts import SystemClock
from peerd.app.pipeline import Pipeline
from peerd.derive.addresses import choose_allocation
from peerd.derive.world import World
from peerd.limits import PEER_RESOURCES, PEER_WORKLOADS
from peerd.model.address import Locality, Port, ServicePorts, TunnelProtocol, Workload
from peerd.model.changes import Change, ImportChange, ImportedWorkloadChange, ObjectChange, PeerChange
from peerd.model.federation import Capacity, FederatedPort, FederatedService, Freshness, PeerInfo, PeerView
from peerd.model.kube.kinds import GATEWAY
from peerd.model.kube.meta import ObjectKey
from peerd.model.mesh import Settings
from peerd.model.resource import ADDRESS, AUTHORIZATION
from peerd.peering.core.importer import IMPORT_BATCH
from peerd.publish.allocator import DiskAllocator
from peerd.publish.disk_allocations import DiskAllocations
from peerd.publish.disk_takeovers import DiskTakeovers
from peerd.sources.decode import decode_json
from peerd.state.keyed_log import Table
from peerd.xds.core.store import ResourceStore

LARGE, SMALL = 0, 1
FLAT_SERVICES = 100
_capacities = count(10)


def key(peer: int) -> ObjectKey:
    return ObjectKey("istio-system", f"peer-{peer}")


def gateway(peer: int) -> bytes:
    addresses = [{"type": "IPAddress", "value": f"198.18.{peer >> 8}.{peer & 255}"}]
    return msgspec.json.encode(
        {
            "metadata": {
                "name": key(peer).name,
                "namespace": key(peer).namespace,
                "creationTimestamp": "2026-11-21T00:00:00Z",
                "labels": {"topology.istio.io/network": f"net-{peer}"},
                "annotations": {"gateway.istio.io/service-account": "istio-eastwest"},
            },
            "spec": {
                "gatewayClassName": "istio-remote",
                "addresses": addresses,
                "listeners": [{"name": "mesh", "port": 15008, "protocol": "HBONE"}],
            },
            "status": {"addresses": addresses},
        }
    )


def gateway_change(raw: bytes) -> ObjectChange:
    decoded = decode_json(GATEWAY, raw)
    return ObjectChange(GATEWAY.name, decoded.key, decoded)


def federated(peer: int, number: int, healthy: int = 3) -> FederatedService:
    name = f"svc-{peer}-{number}"
    return FederatedService(
        name=name,
        namespace="shop",
        global_host=f"{name}.shop.mesh.internal",
        local_host=f"{name}.shop.svc.cluster.local",
        ports=(FederatedPort(80, "http", target=8080),),
        identities=tuple(f"spiffe://cluster.local/ns/shop/sa/{who}" for who in (name, f"{name}-of-{peer}")),
        capacity=(Capacity(f"net-{peer}", Locality("eu-west", "eu-west-1a"), healthy),),
        distribution="PreferNetwork",  # as the label implies
        created="2026-11-21T00:00:00Z",
    )


def info_of(peer: int) -> PeerInfo:
    return PeerInfo(f"cluster-{peer}", f"net-{peer}", "cluster.local", f"lineage-{peer}")


def view(peer: int, freshness: Freshness = Freshness.FRESH) -> PeerChange:
    return PeerChange(key(peer), PeerView(key(peer), info_of(peer), freshness))


def imported(peer: int, number: int, healthy: int = 3) -> ImportChange:
    service = federated(peer, number, healthy)
    return ImportChange(key(peer), service.resource_name, service)


def endpoint(number: int) -> ImportedWorkloadChange:
    info, service = info_of(LARGE), federated(LARGE, number % FLAT_SERVICES)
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
    return ImportedWorkloadChange(key(LARGE), workload.uid, workload)


async def cpu_of(pipeline: Pipeline, changes: Sequence[Change]) -> float:
    """Submit *changes* in batches, as a link does. Return the processor time in seconds."""
    before = time.process_time()
    for start in range(0, len(changes), IMPORT_BATCH):
        pipeline.submit(changes[start : start + IMPORT_BATCH])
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
    prefix, network = ("flat-", info_of(LARGE).network) if flat else ("", "")
    clock = SystemClock()
    allocator = DiskAllocator(
        DiskAllocations(Table(state / "allocations"), choose_allocation, clock),
        DiskTakeovers(Table(state / "takeovers")),
        retry=lambda: pipeline.submit(()),
    )
    store = ResourceStore((ADDRESS, AUTHORIZATION), "bench")
    pipeline: Pipeline = Pipeline(World(Settings(network=network)), store, allocator.record)
    running = asyncio.create_task(pipeline.run())
    for peer in (LARGE, SMALL):
        pipeline.submit([gateway_change(gateway(peer)), view(peer)])
    if flat:
        endpoints = [endpoint(number) for number in range(PEER_WORKLOADS.value)]
        healthy = len(endpoints) // FLAT_SERVICES
        services = [imported(LARGE, number, healthy) for number in range(FLAT_SERVICES)]
    else:
        endpoints, services = [], [imported(LARGE, number) for number in range(PEER_RESOURCES.value)]
    freeze_objects()
    everything: list[Change] = [imported(SMALL, 0), *services, *endpoints]
    figures.figure(f"{prefix}import-cpu", await cpu_of(pipeline, everything), "s")
    expected = len(services) + len(endpoints or services)  # on another network, one endpoint per service
    figures.figure(f"{prefix}resources", store.gathered, "resources", at_least=expected)

    drained = gateway(LARGE).replace(b'"annotations":{', b'"annotations":{"solo.io/draining-weight":"50",')
    for name, change in (
        ("stale", view(LARGE, Freshness.STALE)),
        ("drained", gateway_change(drained)),
        ("other-address", gateway_change(drained.replace(b"198.18.", b"198.19."))),
    ):
        figures.figure(f"{prefix}delay-{name}", await delay_by(pipeline, change), "s", within=0.15)
    removals: list[Change] = [msgspec.structs.replace(each, workload=None) for each in endpoints]
    removals += [msgspec.structs.replace(each, service=None) for each in services]
    figures.figure(f"{prefix}withdrawal-cpu", await cpu_of(pipeline, removals), "s")
    running.cancel()


def main() -> int:
    figures = Figures("large-peer")
    for flat in (False, True):
        with tempfile.TemporaryDirectory() as folder:
            asyncio.run(measure(figures, Path(folder), flat=flat))
    return figures.finish()
