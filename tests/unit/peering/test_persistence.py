"""Imports that are saved on disk."""

import asyncio

import msgspec

from peerd.model.federation import Answers, GatewayHistory, PeerInfo
from peerd.model.kube.meta import ObjectKey
from peerd.model.resource import FEDERATED_SERVICE, PEER_INFO
from peerd.peering import persistence
from peerd.peering.core.storage import StoredPeer, StoredResource
from peerd.peering.core.validation import LocalCluster, check_resource
from peerd.peering.persistence import ImportJournal
from peerd.state.journal import StateError
from peerd.state.keyed_log import KeyedLog
from tests.support.waiting import cancel

WEST = ObjectKey("istio-system", "peer-west")
NORTH = ObjectKey("istio-system", "peer-north")


def stored(name, peer=WEST, type_url=FEDERATED_SERVICE, payload=b"x"):
    return StoredResource(peer, type_url, name, "v1", payload)


def reopened(journal, path):
    journal.close()
    again = ImportJournal(path)
    try:
        return again.load()
    finally:
        again.close()


def test_saved_entries_survive_a_restart(tmp_path):
    path = tmp_path / "imports"
    journal = ImportJournal(path)
    journal.put(stored("shop/a"), replaces=False)
    journal.put(stored("self", type_url=PEER_INFO, payload=bytes(range(256))), replaces=False)
    journal.put(stored("shop/b", NORTH), replaces=False)
    journal.set_heartbeat(WEST, 1234.5)
    assert reopened(journal, path) == [
        StoredPeer(NORTH, 0.0, (stored("shop/b", NORTH),)),
        StoredPeer(
            WEST, 1234.5, (stored("shop/a"), stored("self", type_url=PEER_INFO, payload=bytes(range(256))))
        ),
    ]


def test_deleted_and_forgotten_things_are_gone(tmp_path):
    path = tmp_path / "imports"
    journal = ImportJournal(path)
    for name in ("shop/a", "shop/b"):
        journal.put(stored(name), replaces=False)
    journal.put(stored("shop/c", NORTH), replaces=False)
    journal.set_heartbeat(NORTH, 5.0)
    journal.delete(WEST, FEDERATED_SERVICE, "shop/a")
    journal.forget(NORTH, 2)
    assert reopened(journal, path) == [StoredPeer(WEST, 0.0, (stored("shop/b"),))]


def test_an_interrupted_first_sync_is_distinguished_from_a_complete_one(tmp_path):
    """After an interrupted sync, the saved imports are marked as incomplete (decision D13)."""
    path = tmp_path / "imports"
    journal = ImportJournal(path)
    for peer in (WEST, NORTH):
        journal.put(stored("shop/a", peer), replaces=False)
        journal.set_complete(peer, complete=True)
    journal.set_complete(NORTH, complete=False)
    assert [(each.peer, each.complete) for each in reopened(journal, path)] == [(NORTH, False), (WEST, True)]


def test_removing_a_gateway_keeps_others_whose_names_begin_the_same(tmp_path):
    path = tmp_path / "imports"
    journal = ImportJournal(path)
    longer = ObjectKey("istio-system", "peer-west-2")
    journal.put(stored("shop/a"), replaces=False)
    journal.put(stored("shop/a", longer), replaces=False)
    journal.forget(WEST, 1)
    assert [peer.peer for peer in reopened(journal, path)] == [longer]


def test_heartbeats_are_noted_at_their_pace_and_when_the_clock_was_set_back(tmp_path):
    noted = []
    for last in range(1, 6):
        journal = ImportJournal(tmp_path / f"imports-{last}")
        for at in (100.0, 101.0, 109.0, 115.0, 50.0)[:last]:
            journal.set_heartbeat(WEST, at)
        noted.append(reopened(journal, tmp_path / f"imports-{last}")[0].last_heartbeat)
    assert noted == [100.0, 100.0, 100.0, 115.0, 50.0]


def test_a_full_disk_loses_nothing_and_stops_nothing(tmp_path, monkeypatch):
    path = tmp_path / "imports"
    journal = ImportJournal(path)
    journal.put(stored("shop/a"), replaces=False)
    full = True
    write = journal._log._journal.append

    def append(records, *, sync=True):
        if full:
            raise StateError(path, "cannot be written: No space left on device", "make room")
        return write(records, sync=sync)

    monkeypatch.setattr(journal._log._journal, "append", append)
    journal.flush()
    journal.put(stored("shop/b"), replaces=False)
    journal.flush()
    full = False
    journal.flush()
    assert [resource.name for resource in reopened(journal, path)[0].resources] == ["shop/a", "shop/b"]


async def test_many_entries_are_written_in_slices_so_that_others_can_run(tmp_path, monkeypatch):
    monkeypatch.setattr(persistence, "LAG", 0.0)
    monkeypatch.setattr(persistence, "_WRITE_BATCH", 100)
    path = tmp_path / "imports"
    journal = ImportJournal(path)
    for number in range(450):
        journal.put(stored(f"shop/{number}"), replaces=False)
    keeping = asyncio.ensure_future(journal.run())
    sizes = []
    while journal._log.dirty:
        await asyncio.sleep(0)
        if path.stat().st_size not in sizes:
            sizes.append(path.stat().st_size)
    await cancel(keeping)
    assert len(sizes) == 6, "another task sees the size at the start and after each of five slices"
    (west,) = reopened(journal, path)
    assert len(west.resources) == 450


async def test_a_grown_log_is_compacted_while_work_goes_on(tmp_path, monkeypatch):
    monkeypatch.setattr(persistence, "LAG", 0.0)
    path = tmp_path / "imports"
    journal = ImportJournal(path)
    steady = [stored(f"shop/{number}", NORTH, payload=b"n" * 100) for number in range(300)]
    for each in steady:
        journal.put(each, replaces=False)
    for number in range(4000):
        journal.put(stored("shop/a", payload=b"%06d" % number * 20), replaces=number > 0)
        journal.flush(sync=False)
    grown = path.stat().st_size
    keeping = asyncio.ensure_future(journal.run())
    number = 4000
    while path.stat().st_size > grown / 4:
        journal.put(stored("shop/a", payload=b"%06d" % number * 20), replaces=True)
        number += 1
        await asyncio.sleep(0)
    await cancel(keeping)
    north, west = reopened(journal, path)
    assert {each.name for each in north.resources} == {each.name for each in steady}
    assert [each.payload for each in west.resources] == [b"%06d" % (number - 1) * 20]


HISTORY = GatewayHistory(
    link=("203.0.113.7",), previous=(("203.0.113.7", 15008),), data=Answers((("203.0.113.9", 15008),), ())
)


def test_a_gateways_history_survives_a_restart(tmp_path):
    path = tmp_path / "imports"
    journal = ImportJournal(path)
    journal.set_history(WEST, GatewayHistory())
    journal.set_history(WEST, HISTORY)
    journal.set_history(NORTH, HISTORY)
    journal.forget(NORTH, 0)
    assert reopened(journal, path) == [StoredPeer(WEST, 0.0, history=HISTORY)]


def test_version_0_1_0_can_read_the_file_after_a_rollback(tmp_path):
    path = tmp_path / "imports"
    journal = ImportJournal(path)
    journal.set_history(WEST, HISTORY)
    journal.close()
    log = KeyedLog(path)
    ((name, value),) = log.load()[str(WEST)].items()
    log.close()
    assert name not in {"heartbeat", "complete"}
    type_url, _, resource = name.partition("\0")
    version, payload = msgspec.msgpack.decode(value, type=tuple[str, bytes])
    info = PeerInfo("west", "west-net", "cluster.local", "lineage")
    local = LocalCluster("east", "istio-system", "lineage-of-east")
    assert check_resource(type_url, resource, payload, info, local).error
    assert version == ""

    journal = ImportJournal(path)
    journal.load()
    journal.delete(WEST, type_url, resource)  # as with refused resources
    assert reopened(journal, path) == [StoredPeer(WEST, 0.0)]


def test_a_history_of_a_newer_version_is_forgotten(tmp_path):
    path = tmp_path / "imports"
    journal = ImportJournal(path)
    journal.put(stored("shop/a"), replaces=False)
    journal.put(stored("history", type_url="gateway", payload=b"\x91\x01"), replaces=False)
    assert reopened(journal, path) == [StoredPeer(WEST, 0.0, (stored("shop/a"),))]
