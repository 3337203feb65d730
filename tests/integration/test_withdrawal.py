"""A whole peerd changes the services of a large peer in small batches, so other peers need not wait."""

import asyncio
import contextlib
import itertools
import time

import pytest

from peerd.app.parts import Parts, SystemClock
from peerd.app.peerd import Peerd
from peerd.limits import GRADUAL_READERS
from peerd.model.address import Locality, Workload, ip_text
from peerd.model.changes import ObjectChange
from peerd.model.config import ServeConfig
from peerd.model.federation import Capacity, PeerInfo
from peerd.model.kube.meta import ObjectKey
from peerd.model.resource import ADDRESS, FEDERATED_SERVICE, PEER_INFO
from peerd.peering.core.importer import IMPORT_BATCH
from peerd.peering.core.resources import encode_federated_service, encode_peer_info
from peerd.peering.core.subscription import Put
from peerd.sources.base import Sink
from peerd.xds.core.address import decode_address
from peerd.xds.core.protobuf import decode_frame
from tests.support.rigs.clusters import remote_gateway
from tests.support.rigs.peering import service
from tests.support.waiting import until

LARGE, SMALL = ObjectKey("istio-system", "large"), ObjectKey("istio-system", "small")
MANY = GRADUAL_READERS.value * 3 // 2
PER_SERVICE = 2  # resources per service: one Service, and one Workload behind the peer's gateway


class Source:
    def __init__(self):
        self.sink: Sink

    async def run(self, sink):
        self.sink = sink
        sink.apply([gateway(LARGE), gateway(SMALL)])
        sink.synced()
        await asyncio.Event().wait()


class Cluster:
    """A peerd whose peers never answer; the test feeds its importer directly.

    `batches` lists the changed Address resources of each batch.
    """

    def __init__(self, peerd, source):
        self.peerd = peerd
        self.source = source
        self.importer = peerd.federation._importer
        self.batches: list[dict[str, object]] = []
        committed = peerd.federation.committed

        def see(commit):
            if commit.addresses:
                self.batches.append(dict(commit.addresses))
            committed(commit)

        peerd.federation.committed = see

    async def feed(self, key, *services):
        info = PeerInfo(key.name, f"{key.name}-net", "cluster.local", f"lineage-of-{key.name}")
        self.importer.put(key, PEER_INFO, [_put(encode_peer_info(info))])
        self.importer.heartbeat(key, time.time())
        puts = [_put(encode_federated_service(each)) for each in services]
        assert self.importer.put(key, FEDERATED_SERVICE, puts) == {}
        self.importer.mark_synced(key)
        await self.quiet()

    async def quiet(self):
        async with asyncio.timeout(60):
            await self.peerd.derived()
            await self.peerd.ads.window.published()

    def served(self, peer):
        names = self.peerd.store.collection(ADDRESS).names()
        return sum(1 for name in names if f".{peer.name}." in name)

    async def gone(self, peer):
        await until(lambda: not self.served(peer) and not self.importer.resource_count(peer), pause=0)


def _put(resource):
    return Put(resource.name, resource.version, decode_frame(resource.frame).payload)


def gateway(key, address="127.0.0.1", **metadata):
    """Return a link to an address where nobody listens."""
    return remote_gateway(key.name, f"{key.name}-net", address, control=1, **metadata)


@pytest.fixture
async def cluster(tmp_path):
    source = Source()
    config = ServeConfig(
        source="dir:none",
        state_dir=str(tmp_path / "state"),
        cluster_id="home",
        probe_failover=False,  # no gateway runs here
        xds_addr="127.0.0.1:0",
        peer_addr="127.0.0.1:0",
        http_addr="127.0.0.1:0",
    )
    peerd = Peerd(config, Parts(source, clock=SystemClock()))
    await peerd.start()
    async with asyncio.timeout(60):
        await peerd.ready()
    await until(lambda: peerd.federation._connections is not None, pause=0)
    cluster = Cluster(peerd, source)
    named = [service(f"s{number}-of-large", 3, network="large-net") for number in range(MANY)]
    await cluster.feed(LARGE, *named)
    await cluster.feed(SMALL, service("only", 3, network="small-net"))
    cluster.batches.clear()
    yield cluster
    await peerd.stop(0.1)


async def _keep_changing(cluster, waits):
    """Change the small peer's service again and again. Note for how many other batches each change waits."""
    for endpoints in itertools.count(4):
        before = len(cluster.batches)
        changed = service("only", endpoints, network="small-net")
        cluster.importer.put(SMALL, FEDERATED_SERVICE, [_put(encode_federated_service(changed))])
        await cluster.peerd.pipeline.derived()
        waits.append(
            [any(".small." in name for name in each) for each in cluster.batches[before:]].index(True)
        )


@contextlib.asynccontextmanager
async def _beside(cluster):
    """Change the small peer's service while the large peer is removed, and check that batches stay small."""
    waits: list[int] = []
    changing = asyncio.ensure_future(_keep_changing(cluster, waits))
    yield
    await cluster.gone(LARGE)
    assert changing.cancel(), changing.exception()
    await asyncio.gather(changing, return_exceptions=True)
    await cluster.quiet()
    gone = [sum(1 for record in batch.values() if record is None) for batch in cluster.batches]
    assert sum(gone) >= MANY * PER_SERVICE
    assert max(gone) <= (IMPORT_BATCH + 1) * PER_SERVICE
    assert max(waits) <= 1, "the other peer's changes wait for one batch at most"
    assert len(waits) >= MANY / IMPORT_BATCH / 2 - 1, "so at least every second batch has one"
    assert cluster.served(SMALL) == 1


async def test_a_large_peer_is_unlinked_in_small_batches(cluster):
    """The peer's gateway is removed too, but only after all endpoints behind it."""
    async with _beside(cluster):
        cluster.source.sink.apply([ObjectChange("Gateway", LARGE, None)])
    its_gateway = "NetworkGateway/large-net/127.0.0.1/15008"
    last = next(batch for batch in reversed(cluster.batches) if its_gateway in batch)
    assert not any(".large." in name for name in last)
    assert cluster.peerd.federation.table.row(LARGE) is None


async def test_a_large_peer_that_is_linked_again_meanwhile_counts_as_new(cluster):
    cluster.source.sink.apply([ObjectChange("Gateway", LARGE, None)])
    await until(lambda: cluster.importer.resource_count(LARGE) <= MANY - IMPORT_BATCH, pause=0)
    assert cluster.importer.resource_count(LARGE) > 0
    cluster.source.sink.apply([gateway(LARGE)])
    await cluster.gone(LARGE)
    await until(lambda: cluster.peerd.federation.table.row(LARGE) is not None, pause=0)
    again = [service(f"s{number}-of-large", 3, network="large-net") for number in range(5)]
    await cluster.feed(LARGE, *again)
    assert cluster.served(LARGE) == 5


async def test_a_large_peer_expires_in_small_batches(cluster):
    cluster.source.sink.apply([gateway(LARGE, annotations={"peering.peerd.io/expire-after": "24h"})])
    await cluster.quiet()
    async with _beside(cluster):
        cluster.importer._peers[LARGE].last_heartbeat -= 90_000
    assert cluster.importer.counts(LARGE).freshness.value == "expired"


async def test_a_large_peer_that_becomes_stale_loses_its_calls_in_several_batches(cluster):
    await cluster.feed(
        SMALL, *(service(f"s{number}-of-large", 3, network="small-net") for number in range(MANY))
    )
    cluster.batches.clear()
    cluster.importer.update_freshness(LARGE, time.time() + 60)
    cluster.importer._peers[LARGE].last_heartbeat -= 60
    await cluster.quiet()
    assert list(map(len, cluster.batches)) == [GRADUAL_READERS.value, MANY - GRADUAL_READERS.value]
    assert {workload.services for batch in cluster.batches for workload in batch.values()} == {()}


async def test_a_large_peer_gets_its_new_locality_in_several_batches(cluster):
    nowhere = (Capacity("large-net", Locality(), 3),)
    await cluster.feed(LARGE, *(service(f"s{number}-of-large", capacity=nowhere) for number in range(MANY)))
    cluster.batches.clear()
    cluster.source.sink.apply([gateway(LARGE, labels={"topology.kubernetes.io/region": "north"})])
    await cluster.quiet()
    regions = [
        [each.locality.region for name, each in batch.items() if each and ".large." in name]
        for batch in cluster.batches
    ]
    assert regions == [["north"] * GRADUAL_READERS.value, ["north"] * (MANY - GRADUAL_READERS.value)]


async def test_an_old_gateway_is_removed_at_once_if_another_gateway_takes_its_address(cluster):
    """A ztunnel finds a gateway by its address, so two Workloads must never share an address."""
    other = [remote_gateway("other", "large-net", each, data=15009) for each in ("127.0.0.9", "127.0.0.1")]
    cluster.source.sink.apply([other[0]])
    await cluster.quiet()
    cluster.batches.clear()
    cluster.source.sink.apply([gateway(LARGE, "127.0.0.2"), other[1]])
    await cluster.quiet()
    assert len(cluster.batches) > 1
    assert cluster.batches[0]["NetworkGateway/large-net/127.0.0.1/15008"] is None
    assert cluster.batches[0]["NetworkGateway/large-net/127.0.0.1/15009"] is not None


@pytest.mark.parametrize("addresses", [["127.0.0.2"], ["127.0.0.2", "127.0.0.3"], ["127.0.0.2", "127.0.0.1"]])
async def test_a_large_peer_moves_in_several_batches_and_endpoints_always_have_a_gateway(cluster, addresses):
    """The gateway moves to each of *addresses* in turn. A second move begins before the first is complete."""
    collection = cluster.peerd.store.collection(ADDRESS)
    served = {
        name: decode_address(decode_frame(collection.get(name).frame).payload) for name in collection.names()
    }
    for address in addresses:
        cluster.source.sink.apply([gateway(LARGE, address)])
        await cluster.peerd.pipeline.derived()
    await cluster.quiet()
    assert len(cluster.batches) > 1
    for batch in cluster.batches:
        assert sum(".large." in name for name in batch) <= 2 * GRADUAL_READERS.value  # old and new uid
        served |= batch
        workloads = [
            each for each in served.values() if isinstance(each, Workload) and each.network == "large-net"
        ]
        gateways = {ip_text(address) for each in workloads for address in each.addresses}
        named = [
            ip_text(each.network_gateway.destination.address) for each in workloads if each.network_gateway
        ]
        assert len(named) == MANY
        assert set(named) <= gateways
    assert set(named) == gateways == {addresses[-1]}
