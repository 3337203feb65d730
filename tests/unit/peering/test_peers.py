"""The table of dialled peers: only one link at a time may write to a row."""

import pytest

from peerd.model.federation import PeerState
from peerd.peering.core.importer import Importer
from peerd.peering.core.session import PeerEvent
from peerd.peering.peers import PeerTable, PeerTraffic
from tests.support.rigs.delta import FakeClock
from tests.unit.peering.west import EAST, KEY, REMOTE


@pytest.fixture
def table():
    importer = Importer(EAST, lambda _changes: None)
    importer.configure(KEY, REMOTE, 7.0)
    table = PeerTable(importer, FakeClock())
    table.put(REMOTE)
    return table


def test_a_link_writes_the_row_of_its_gateway(table):
    own = table.attach(KEY)
    table.report(own, PeerEvent.OPENED)
    own.traffic = PeerTraffic("192.0.2.1:15012", 5)
    own.attempts, own.next_attempt = 3, 9.0
    (row,) = table.snapshot()
    assert (row.status.state, row.traffic.received_bytes) == (PeerState.SYNCING, 5)
    assert (row.attempts, row.next_attempt) == (3, 9.0)


@pytest.mark.parametrize("how", ["another link", "leave", "drop", "drop and put"])
def test_updates_of_a_replaced_link_are_dropped(table, how):
    own = table.attach(KEY)
    if how == "another link":
        table.attach(KEY)
    elif how == "leave":
        table.detach(KEY)
    else:
        table.drop(KEY)
        if how == "drop and put":
            table.put(REMOTE)
    before = table.snapshot()
    table.report(own, PeerEvent.OPENED)
    own.traffic = PeerTraffic("192.0.2.9:15012", 5)
    own.attempts, own.next_attempt = 3, 9.0
    assert table.snapshot() == before


def test_a_new_link_starts_with_figures_of_its_own(table):
    table.attach(KEY).traffic = PeerTraffic("192.0.2.1:15012", 5)
    table.attach(KEY)
    assert table.snapshot()[0].traffic == PeerTraffic()
