"""Many imports of a peer are withdrawn in steps: after unlinking, after expiry, and with interruptions."""

import msgspec
import pytest

from peerd.model.changes import ImportChange, PeerChange
from peerd.model.federation import Freshness, PeerView
from peerd.model.identity import PeerRefusedError
from peerd.model.resource import FEDERATED_SERVICE, PEER_INFO
from peerd.peering.core.importer import IMPORT_BATCH, Importer
from peerd.peering.core.resources import encode_federated_service, encode_peer_info
from peerd.peering.persistence import ImportJournal
from tests.support.rigs.peering import service
from tests.unit.peering.west import EAST, INFO, KEY, REMOTE, received

NOW = 1_000_000.0
EXPIRED = NOW + 86_400
MANY = 3 * IMPORT_BATCH
NAMES = {f"shop/s{number}" for number in range(MANY)}


class World:
    """An importer with a journal. Its peer has synced and exports many services."""

    def __init__(self, path):
        self.seen = []
        self.journal = ImportJournal(path)
        self.importer = Importer(EAST, self.seen.extend, self.journal)
        self.importer.restore(self.journal.load())
        self.importer.configure(KEY, REMOTE, NOW)
        self.importer.put(KEY, PEER_INFO, [received(encode_peer_info(INFO))])
        self.importer.heartbeat(KEY, NOW)
        services = [encode_federated_service(service(name.partition("/")[2])) for name in sorted(NAMES)]
        self.importer.put(KEY, FEDERATED_SERVICE, [received(each) for each in services])
        self.importer.mark_synced(KEY)
        self.seen.clear()

    def gone(self):
        """Return the services that were removed since the last call."""
        names = {each.name for each in self.seen if isinstance(each, ImportChange) and each.service is None}
        self.seen.clear()
        return names

    def held(self):
        return set(self.importer.resume_state(KEY).versions.get(FEDERATED_SERVICE, ()))


@pytest.fixture
def path(tmp_path):
    return tmp_path / "imports"


@pytest.fixture
async def world(path):
    return World(path)


async def test_services_of_a_leaving_peer_are_withdrawn_in_steps(world):
    world.importer.start_unlink(KEY)
    assert world.seen == []
    turns = [world.gone()]
    while world.importer.withdraw(KEY, IMPORT_BATCH):
        turns.append(world.gone())
    turns.append(world.gone())
    assert max(map(len, turns)) <= IMPORT_BATCH
    assert len(turns) > MANY / IMPORT_BATCH
    assert set().union(*turns) == NAMES
    assert sum(map(len, turns)) == MANY, "each service is withdrawn once"
    world.importer.configure(KEY, None, NOW)
    assert world.seen == [PeerChange(KEY, None)]


async def test_a_leaving_peer_is_not_waited_for(world):
    """The peer has synced before, so ztunnels receive the removals (D13)."""
    world.importer.start_unlink(KEY)
    world.importer.withdraw(KEY, IMPORT_BATCH)
    assert world.importer.unsynced() == ()


async def test_deleting_the_gateway_withdraws_the_rest_at_once(world):
    world.importer.start_unlink(KEY)
    world.importer.withdraw(KEY, IMPORT_BATCH)
    first = world.gone()
    world.importer.configure(KEY, None, NOW)
    assert world.seen[-1] == PeerChange(KEY, None)
    assert world.gone() == NAMES - first
    assert not world.importer.withdraw(KEY, IMPORT_BATCH)
    assert world.seen == []


async def test_linked_again_after_it_left_a_peer_begins_with_nothing(world):
    world.importer.start_unlink(KEY)
    while world.importer.withdraw(KEY, IMPORT_BATCH):
        pass
    world.importer.configure(KEY, None, NOW)
    world.importer.configure(KEY, REMOTE, NOW)
    assert world.importer.resume_state(KEY).versions == {}
    assert not world.importer.must_withdraw(KEY)
    assert world.importer.unsynced() == (KEY,)


async def test_a_restart_while_a_peer_leaves_withdraws_the_rest(world, path):
    """If the Gateway is gone, the remaining imports are removed. If not, they count as incomplete (D13)."""
    world.importer.start_unlink(KEY)
    world.importer.withdraw(KEY, IMPORT_BATCH)
    left = world.held()
    assert 0 < len(left) < MANY
    world.journal.close()
    journal = ImportJournal(path)
    (stored,) = journal.load()
    assert {each.name for each in stored.resources if each.type_url == FEDERATED_SERVICE} == left
    assert not stored.complete
    seen = []
    again = Importer(EAST, seen.extend, journal)
    again.restore([stored])
    again.withdraw_unlinked()
    assert {each.name for each in seen if isinstance(each, ImportChange)} == left
    assert seen[-1] == PeerChange(KEY, None)
    journal.close()
    assert ImportJournal(path).load() == []


async def test_services_of_an_expired_peer_are_withdrawn_in_steps(world):
    assert world.importer.update_freshness(KEY, EXPIRED) is Freshness.EXPIRED
    assert world.seen == []
    assert world.importer.unsynced() == (), "an expired peer withholds nothing (D13)"
    gone = set()
    turns = 1
    while world.importer.withdraw(KEY, IMPORT_BATCH):
        assert not any(isinstance(each, PeerChange) for each in world.seen)
        part = world.gone()
        assert len(part) <= IMPORT_BATCH
        gone |= part
        turns += 1
    assert world.seen[-1] == PeerChange(KEY, PeerView(KEY, INFO, Freshness.EXPIRED))
    assert gone | world.gone() == NAMES
    assert turns > MANY / IMPORT_BATCH
    assert world.held() == set()
    assert not world.importer.must_withdraw(KEY)


async def test_a_peer_that_returns_in_the_middle_of_its_expiry_keeps_what_is_left(world):
    world.importer.update_freshness(KEY, EXPIRED)
    world.importer.withdraw(KEY, IMPORT_BATCH)
    world.seen.clear()
    left = world.held()
    world.importer.connection_opened(KEY)
    assert not world.importer.withdraw(KEY, IMPORT_BATCH)
    assert world.held() == left
    world.importer.heartbeat(KEY, EXPIRED + 1)
    assert world.seen == [], "derivation never saw the peer expire"
    assert not world.importer.must_withdraw(KEY)
    assert world.importer.unsynced() == (KEY,), "the remaining imports are incomplete"


async def test_another_cluster_that_answers_in_the_middle_of_an_expiry_is_refused_once(world):
    """The remaining imports of the old cluster are not used for the new one."""
    world.importer.update_freshness(KEY, EXPIRED)
    world.importer.withdraw(KEY, IMPORT_BATCH)
    other = msgspec.structs.replace(INFO, lineage="another")
    world.importer.connection_opened(KEY)
    with pytest.raises(PeerRefusedError, match="became another cluster"):
        world.importer.put(KEY, PEER_INFO, [received(encode_peer_info(other))])
    assert world.importer.put(KEY, PEER_INFO, [received(encode_peer_info(other))]) == {}


async def test_a_connection_without_an_answer_only_delays_an_expiry(world):
    world.importer.update_freshness(KEY, EXPIRED)
    world.importer.withdraw(KEY, IMPORT_BATCH)
    world.gone()
    closed = world.importer.connection_opened(KEY)
    assert not world.importer.must_withdraw(KEY)
    closed(EXPIRED + 45)
    left = world.held()
    assert world.importer.must_withdraw(KEY)
    while world.importer.withdraw(KEY, IMPORT_BATCH):
        pass
    assert world.gone() == left


async def test_a_restart_completes_an_expiry(world, path):
    world.importer.update_freshness(KEY, EXPIRED)
    world.importer.withdraw(KEY, IMPORT_BATCH)
    left = world.held()
    world.journal.close()
    journal = ImportJournal(path)
    stored = journal.load()
    assert not stored[0].complete
    seen = []
    again = Importer(EAST, seen.extend, journal)
    again.restore(stored)
    again.configure(KEY, REMOTE, EXPIRED + 60)
    assert {each.name for each in seen if isinstance(each, ImportChange) and each.service is None} == left
    assert again.freshness(KEY) is Freshness.EXPIRED
    assert not again.must_withdraw(KEY)
    journal.close()


async def test_a_clock_that_is_set_back_ends_an_expiry(world):
    """peerd then cannot tell how long the peer has been silent, and removes nothing without proof (D21)."""
    world.importer.update_freshness(KEY, EXPIRED)
    world.importer.withdraw(KEY, IMPORT_BATCH)
    left = world.held()
    world.importer.update_freshness(KEY, NOW - 1)
    assert not world.importer.withdraw(KEY, IMPORT_BATCH)
    assert world.held() == left
    assert world.seen[-1] == PeerChange(KEY, PeerView(KEY, INFO, Freshness.STALE))
