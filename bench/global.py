"""Derivation of 200,000 services from 2,000 peers, and then of one change at a time.

In the first case, all services have different names. In the second case, all peers export the same 100 names.
The benchmark uses peerd's own World, Pipeline and ResourceStore. Each case runs in a separate process, so
that its memory can be measured. Each peer has its own network and gateway. A peer exports two identities for
each service: one that all clusters share, and one that only this peer has. In the second case this cluster
has the 100 Services too, so 2,001 clusters serve each name. A change is timed from when it enters the World
until its resources are encoded.
"""

# ruff: noqa: N999 (the module is named after the word that users type: `make bench NAME=global`)

import asyncio
import gc
import json
import random
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from typing import Any

import msgspec

from bench.derive import put, resident
from bench.figures import Figures
from peerd.app.pipeline import Pipeline
from peerd.derive.addresses import choose_allocation
from peerd.derive.commit import Commit
from peerd.derive.world import World
from peerd.model.address import Locality
from peerd.model.changes import AllocationChange, Change, ImportChange, PeerChange
from peerd.model.federation import Capacity, FederatedPort, FederatedService, Freshness, PeerInfo, PeerView
from peerd.model.kube.kinds import GATEWAY, NAMESPACE, SERVICE
from peerd.model.kube.meta import ObjectKey
from peerd.model.mesh import Settings
from peerd.model.resource import ADDRESS, AUTHORIZATION, FEDERATED_SERVICE
from peerd.peering.core.imports import ImportedResource
from peerd.peering.core.resources import encode_federated_service
from peerd.peering.core.validation import LocalCluster, check_resource
from peerd.xds.core.address import encode_address
from peerd.xds.core.protobuf import decode_frame
from peerd.xds.core.store import ResourceStore

PEERS, SERVICES = 2_000, 100
CHANGES = 1_000
_AT_ONCE = 20
SEED = 20_261_121
DISTINCT, SAME = "distinct", "same"


def _name(case: str, peer: int, number: int) -> str:
    return f"svc-{number}" if case == SAME else f"svc-{peer}-{number}"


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


def own_service(number: int) -> bytes:
    """This cluster's own Service, with the same name as a service of the peers."""
    return msgspec.json.encode(
        {
            "metadata": {
                "name": f"svc-{number}",
                "namespace": "shop",
                "creationTimestamp": "2026-11-21T00:00:00Z",
                "labels": {"solo.io/service-scope": "global-only"},
            },
            "spec": {
                "clusterIPs": [f"10.96.0.{number + 1}"],
                "selector": {"app": f"svc-{number}"},
                "ports": [{"name": "http", "port": 80, "targetPort": 8080, "protocol": "TCP"}],
            },
        }
    )


def federated(case: str, peer: int, number: int, *, healthy: int = 3, extra: str = "") -> FederatedService:
    name = _name(case, peer, number)
    identities = {
        f"spiffe://cluster.local/ns/shop/sa/{who}" for who in (name, f"{name}-of-{peer}", extra) if who
    }
    return FederatedService(
        name=name,
        namespace="shop",
        global_host=f"{name}.shop.mesh.internal",
        local_host=f"{name}.shop.svc.cluster.local",
        ports=(FederatedPort(80, "http", target=8080),),
        identities=tuple(sorted(identities)),
        capacity=(Capacity(f"net-{peer}", Locality("eu-west", "eu-west-1a"), healthy),),
        distribution="PreferNetwork",  # as the label implies
        created="2026-11-21T00:00:00Z",
    )


def view(peer: int) -> PeerView:
    return PeerView(
        key(peer),
        PeerInfo(f"cluster-{peer}", f"net-{peer}", "cluster.local", f"lineage-{peer}"),
        Freshness.FRESH,
    )


class Stage:
    """The application's own derivation and store. Addresses are allocated on demand."""

    def __init__(self) -> None:
        self.world = World(Settings())
        self.store = ResourceStore((ADDRESS, AUTHORIZATION), "bench")
        self.pipeline = Pipeline(self.world, self.store, _Clock(), self._allocate)
        self._taken: set[bytes] = set()

    async def run(self, changes: Sequence[Change]) -> None:
        """Submit changes, and wait until they and all follow-up changes are in the store."""
        running = asyncio.create_task(self.pipeline.run())
        self.pipeline.submit(changes)
        quiet = asyncio.create_task(self.pipeline.idle())
        await asyncio.wait({quiet, running}, return_when=asyncio.FIRST_COMPLETED)
        if running.done():
            running.result()
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)

    async def _allocate(self, commit: Commit) -> Sequence[Change]:
        changes: list[Change] = []
        for host, pool in commit.wanted_hosts:
            allocation = None if pool is None else choose_allocation(host, pool, self._taken)
            if allocation is not None:
                self._taken |= {allocation.ipv4, allocation.ipv6}
            changes.append(AllocationChange(host, allocation))
        return changes


class _Clock:
    def time(self) -> float:
        return time.time()

    def monotonic(self) -> float:
        return time.monotonic()


def _changes(case: str) -> Iterator[Change]:
    yield put(
        NAMESPACE,
        b'{"metadata": {"name": "istio-system", "labels": {"topology.istio.io/network": "home"}}}',
    )
    if case == SAME:
        for number in range(SERVICES):
            yield put(SERVICE, own_service(number))
    for peer in range(PEERS):
        yield put(GATEWAY, gateway(peer))
        yield PeerChange(key(peer), view(peer))
        for number in range(SERVICES):
            service = federated(case, peer, number)
            yield ImportChange(key(peer), service.resource_name, service)


def one_change(stage: Stage, peer: int, service: FederatedService, resources: int) -> float:
    """Return the milliseconds from a changed import to the encoded resources.

    *resources* is the number of resources that must change.
    """
    before = time.perf_counter()
    stage.world.apply([ImportChange(key(peer), service.resource_name, service)])
    stage.world.work()
    encoded = [encode_address(record) for _, record in stage.world.commit().addresses if record is not None]
    after = time.perf_counter()
    if len(encoded) != resources:
        raise AssertionError(f"{len(encoded)} resources changed, not {resources}")
    return (after - before) * 1000


async def measure(case: str) -> dict[str, Any]:
    chance = random.Random(SEED)
    stage = Stage()
    changes = list(_changes(case))
    gc.collect()
    without = resident()
    started, started_cpu = time.perf_counter(), time.process_time()
    await stage.run(changes)
    total, total_cpu = time.perf_counter() - started, time.process_time() - started_cpu
    stage.store.close_window()
    del changes
    gc.collect()
    memory = resident()
    gc.freeze()  # as the application does after the first sync
    served = stage.store.collection(ADDRESS)
    sample = served.get(f"shop/{_name(case, 0, 0)}.shop.mesh.internal")
    if sample is None or b"-of-0" not in sample.frame:
        raise AssertionError("the services of peers are not served")
    picks = [divmod(pick, SERVICES) for pick in chance.sample(range(PEERS * SERVICES), CHANGES)]
    # The global service changes. In the case SAME, the local service changes too (takeover).
    services = 2 if case == SAME else 1
    capacity = [
        one_change(stage, peer, federated(case, peer, number, healthy=4 + turn), 1)
        for turn, (peer, number) in enumerate(picks)
    ]
    identities = [
        one_change(
            stage, peer, federated(case, peer, number, healthy=4 + turn, extra=f"new-{turn}"), services
        )
        for turn, (peer, number) in enumerate(picks)
    ]
    return {
        "seconds": total,
        "cpu": total_cpu,
        "inputs": without,
        "memory": memory,
        "capacity": capacity,
        "identities": identities,
    }


def reading(*, changed: bool) -> float:
    """Return how many microseconds it takes to decode and check a peer's service.

    If *changed* is true, an earlier version of the service is already known.
    """
    info, local = view(0).info, LocalCluster("home", "istio-system", "own")
    if info is None:
        raise AssertionError("the peer has no PeerInfo")
    name = federated(DISTINCT, 0, 0).resource_name
    first, second = (
        decode_frame(encode_federated_service(federated(DISTINCT, 0, 0, healthy=healthy)).frame).payload
        for healthy in (3, 4)
    )
    checked = check_resource(FEDERATED_SERVICE, name, first, info, local)
    known = ImportedResource("", 0, checked.record, checked.summary) if changed else None
    times = []
    for _ in range(CHANGES):
        before = time.process_time()
        for _ in range(_AT_ONCE):
            check_resource(FEDERATED_SERVICE, name, second, info, local, known=known)
        times.append(time.process_time() - before)
    return min(times) / _AT_ONCE * 1_000_000  # slower runs include noise


def _in_own_process(case: str) -> dict[str, Any]:
    done = subprocess.run(
        [sys.executable, "-m", "bench.global", case], stdout=subprocess.PIPE, check=True, text=True
    )
    figures: dict[str, Any] = json.loads(done.stdout)
    return figures


def main() -> int:
    figures = Figures("global", SEED)
    for case in (DISTINCT, SAME):
        measured = _in_own_process(case)
        figures.figure(f"{case}_derive_encode_200000", measured["seconds"], "s")
        figures.figure(f"{case}_derive_encode_200000_cpu", measured["cpu"], "s")
        figures.figure(f"{case}_memory_inputs", measured["inputs"], "MiB")
        figures.figure(f"{case}_memory", measured["memory"], "MiB")
        figures.quantile(f"{case}_capacity_change", measured["capacity"], 0.5, "ms", within=1.0)
        figures.quantile(f"{case}_capacity_change_p99", measured["capacity"], 0.99, "ms")
        figures.quantile(f"{case}_identities_change", measured["identities"], 0.5, "ms", within=10.0)
        figures.quantile(f"{case}_identities_change_p99", measured["identities"], 0.99, "ms")
    whole = reading(changed=False)
    figures.figure("read_service", whole, "us")
    figures.figure("read_changed_capacity", reading(changed=True) / whole, "of that", at_most=0.7)
    return figures.finish()


if __name__ == "__main__":
    print(json.dumps(asyncio.run(measure(sys.argv[1]))))
