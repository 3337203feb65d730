"""Removing a peer with many imports takes many steps, and other tasks run between them."""

import asyncio
import random

import msgspec
import pytest

from peerd.model.changes import ImportChange
from peerd.model.federation import Freshness, PeerState
from peerd.model.resource import FEDERATED_SERVICE, PEER_INFO
from peerd.peering.core.importer import IMPORT_BATCH, Importer
from peerd.peering.core.messages import Hello
from peerd.peering.core.resources import encode_federated_service, encode_peer_info
from peerd.peering.core.session import PeerEvent
from peerd.peering.dialer import Dialer
from peerd.peering.peers import PeerTable
from tests.support.fakes.memory_transport import MemoryNetwork
from tests.support.rigs.delta import FakeClock
from tests.support.rigs.peering import link_parts, service
from tests.support.waiting import until
from tests.unit.peering.west import EAST, INFO, KEY, REMOTE, received

MANY = 3 * IMPORT_BATCH


class Stage:
    """A peer with many services. `turns` has the number of services removed in each run of derivation."""

    def __init__(self):
        self.clock = FakeClock()
        self.turns = []
        self.dialled = []
        self.held_up = asyncio.Event()
        self.held_up.set()
        self._network = MemoryNetwork()
        self._gone = 0
        self.importer = Importer(EAST, self._tell)
        self.table = PeerTable(self.importer, self.clock)
        shared = link_parts(
            hello=Hello("east", "peerd-0"),
            namespace="istio-system",
            connect=self._connect,
            importer=self.importer,
            table=self.table,
            clock=self.clock,
            source=random.Random(7),
            resolve=_itself,
            derived=self._derived,
        )
        self.dialer = Dialer(shared)
        self.dialer.configure([(KEY, REMOTE)])
        self.importer.put(KEY, PEER_INFO, [received(encode_peer_info(INFO))])
        self.importer.heartbeat(KEY, self.clock.time())
        resources = [encode_federated_service(service(f"s{number}")) for number in range(MANY)]
        self.importer.put(KEY, FEDERATED_SERVICE, [received(each) for each in resources])
        self.importer.mark_synced(KEY)

    def _tell(self, changes):
        self._gone += sum(1 for each in changes if isinstance(each, ImportChange) and each.service is None)

    async def _derived(self):
        self.turns.append(self._gone)
        self._gone = 0
        await self.held_up.wait()

    def _connect(self, host, port):
        self.dialled.append(host)
        return self._network.channel(f"{host}:{port}")


async def _itself(host):
    return [host]


async def _others_run():
    for _ in range(10):
        await asyncio.sleep(0)


@pytest.fixture
async def stage():
    stage = Stage()
    yield stage
    stage.held_up.set()
    await stage.dialer.close()


async def test_a_leaving_peer_is_withdrawn_in_steps_with_a_derivation_after_each(stage):
    await stage.dialer.unlink(KEY)
    assert sum(stage.turns) + stage._gone == MANY
    assert max(stage.turns) <= IMPORT_BATCH
    assert len(stage.turns) >= MANY / IMPORT_BATCH
    assert stage.importer.resource_count(KEY) == 0


async def test_a_leaving_peer_is_neither_shown_nor_dialled(stage):
    stage.held_up.clear()
    leaving = asyncio.ensure_future(stage.dialer.unlink(KEY))
    await _others_run()
    assert 0 < stage.importer.resource_count(KEY) < MANY
    assert stage.table.snapshot() == ()
    stage.dialled.clear()
    other = msgspec.structs.replace(REMOTE, addresses=("elsewhere",))
    stage.dialer.configure([(KEY, other)])
    await _others_run()
    assert stage.dialled == []
    assert stage.table.snapshot() == ()
    stage.held_up.set()
    await leaving
    stage.dialer.configure([(KEY, None)])
    stage.dialer.configure([(KEY, other)])
    await _others_run()
    assert stage.dialled == ["elsewhere"]
    assert stage.table.state(KEY) is PeerState.CONNECTING


async def test_a_leaving_peer_does_not_age(stage):
    stage.held_up.clear()
    leaving = asyncio.ensure_future(stage.dialer.unlink(KEY))
    await _others_run()
    stage.clock.now += 100.0
    stage.dialer.start()
    await _others_run()
    assert stage.importer.freshness(KEY) is Freshness.FRESH
    stage.held_up.set()
    await leaving


async def test_deleting_the_gateway_completes_a_leave(stage):
    stage.held_up.clear()
    leaving = asyncio.ensure_future(stage.dialer.unlink(KEY))
    await _others_run()
    stage.dialer.configure([(KEY, None)])
    stage.held_up.set()
    await leaving
    assert stage._gone + sum(stage.turns) == MANY
    await stage.dialer.unlink(KEY)  # it no longer exists


async def test_an_expired_peer_is_shown_at_once_and_withdrawn_in_steps(stage):
    stage.held_up.clear()
    stage.table.fire(KEY, PeerEvent.GREW_STALE)
    stage.clock.now += 90_000.0
    stage.dialer.start()
    await _others_run()
    assert stage.table.state(KEY) is PeerState.EXPIRED
    assert stage.importer.resource_count(KEY) > MANY - IMPORT_BATCH - 2
    stage.held_up.set()
    await until(lambda: not stage.importer.must_withdraw(KEY), pause=0)
    assert max(stage.turns) <= IMPORT_BATCH
    assert sum(stage.turns) + stage._gone == MANY
    await _others_run()
    assert stage.dialer._withdrawing == {}
