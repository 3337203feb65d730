"""The flows of the whole mesh, from our own totals and those of peers: in JSON, on the page, in the CLI."""

import msgspec

from peerd.limits import MESH_FLOWS
from peerd.model.federation import PeerState
from peerd.model.printable import json_lines
from peerd.model.traffic import EncodedTotals, Pair, Totals
from peerd.observe.flows import traffic_page
from peerd.observe.page.frame import Facts
from peerd.observe.page.page import page
from peerd.observe.page.table import Choice
from peerd.observe.traffic import Traffic
from peerd.operate.pages import TRAFFIC
from peerd.operate.proxy_status import flow_notes, flow_rows
from peerd.peering.core.shared_traffic import encode_totals
from tests.support.builders.page_facts import NAMES, NORTH, NOW, WEST, peer, shows, snapshot
from tests.support.oracles.html_page import read_page


def flow(source, destination, opened, failed=0):
    return Pair(source, destination, "source", opened, failed, 100 * opened, 1000 * opened)


def shares(row, *pairs, age=20, seconds=300, partial=False):
    row = peer(row) if isinstance(row, str) else row
    payload = encode_totals(row.cluster, Totals(seconds, pairs, partial))
    return msgspec.structs.replace(row, totals=EncodedTotals(payload, NOW - age))


def ours(*pairs):
    return Traffic("", pairs, counted=True, at=NOW - 5)


def opened(own, *peers):
    flows = traffic_page(snapshot(peers=peers), own)["flows"]
    return [(each["source"], each["destination"], each["opened"], each["countedIn"]) for each in flows]


def show(own, *peers):
    return read_page(page(Facts(snapshot(peers=peers), NAMES), Choice({}), own).decode())


def test_a_flow_that_both_ends_report_counts_once_as_its_callers_count_it():
    west = shares("west", flow("west", "north", 70), flow("east", "west", 9), flow("west", "east", 30))
    north = shares("north", flow("west", "north", 60))
    assert opened(ours(flow("east", "west", 10), flow("west", "east", 28)), west, north) == [
        ("west", "north", 70, "west"),
        ("west", "east", 30, "west"),
        ("east", "west", 10, "east"),
    ]


def test_the_called_cluster_counts_if_the_calling_one_has_nothing_current():
    north = shares("north", flow("west", "north", 60))
    old = shares("west", flow("west", "north", 70), age=400)
    for west in (peer("west"), shares("west"), shares("west", seconds=0), old):
        assert opened(None, west, north) == [("west", "north", 60, "north")]
    idle = ours(flow("east", "west", 0))  # waypoints and sidecars call without their cluster's ztunnels
    assert opened(idle, shares("west", flow("east", "west", 9))) == [("east", "west", 9, "west")]


def test_a_peer_can_neither_hide_nor_invent_failures_that_we_count():
    own = ours(flow("west", "east", 20, 20), flow("east", "west", 10))
    west = shares("west", flow("west", "east", 10**9, 20), flow("east", "west", 500, 500))
    assert opened(own, west) == [("west", "east", 20, "east"), ("east", "west", 10, "east")]


def test_old_numbers_are_stale_and_not_in_the_picture():
    gone = shares(peer("west", PeerState.STALE), flow("west", "east", 70), age=50)
    for west, age in ((gone, "50 s"), (shares("west", flow("west", "east", 70), age=600), "10 min")):
        document = show(ours(), west)
        assert (
            f"west to east counted in west ? stale 70 0 7.0 kB 70.0 kB {age}"
            in document.find(id="traffic").text
        )
        assert "Numbers:" not in document.find(id="cluster").text


def test_missing_numbers_are_not_zero():
    peers = (peer("west"), shares("north", seconds=0))
    answer = traffic_page(snapshot(peers=peers), None)
    assert answer["flows"] is answer["pairs"] is None
    states = [(each["cluster"], each["state"], each["ageSeconds"]) for each in answer["clusters"]]
    assert states == [("east", "missing", None), ("north", "failed", None), ("west", "missing", None)]
    text = show(None, *peers).find(id="traffic").text
    assert "From and to north ? unknown ? ? ? ?" in text
    assert "No numbers from east, west." in text


def test_a_cluster_that_shares_nothing_is_no_fault():
    assert show(ours(), peer("west"), peer("north")).find(class_="summary ok")
    assert "Traffic" not in show(None, peer("west")).text


def test_incomplete_numbers_say_so():
    west = shares("west", flow("west", "north", 7), seconds=90, partial=True)
    own = msgspec.structs.replace(ours(), gap="1 ztunnel (z-1: it has restarted)")
    text = show(own, west).find(id="traffic").text
    assert "west to north counted in west, over 90 s ✓ works ≥7 ≥0 ≥700 B" in text
    assert "From and to west ? incomplete" in text
    assert "not counted: 1 ztunnel (z-1: it has restarted)" in text


def test_failures_between_other_clusters_are_a_warning_and_a_number_in_the_picture():
    west = shares(shows("west", WEST), flow("west", "north", 70, 70))
    document = show(ours(), west, shares(shows("north", NORTH), flow("north", "west", 5)))
    assert "west to north counted in west ! 100% fail 70 70" in document.find(id="traffic").text
    assert document.find(class_="number warning").text == "75"


def test_many_peers_share_the_room_equally():
    pairs = [flow("c", f"d{number}", number + 1) for number in range(100)]
    totals = shares("c", *pairs).totals
    peers = [msgspec.structs.replace(peer(f"c{number}"), totals=totals) for number in range(250)]
    answer = traffic_page(snapshot(peers=tuple(peers)), None)
    assert len(answer["flows"]) == MESH_FLOWS.value
    assert {each["more"] for each in answer["clusters"][1:]} == {20}
    assert min(each["opened"] for each in answer["flows"]) == 21
    assert len(flow_rows(TRAFFIC.decode(answer).flows)) == 51
    assert flow_notes(TRAFFIC.decode(answer))[0] == "19,950 more flows are in --output=json."


def test_the_command_shows_flows_and_what_is_lacking():
    west = shares("west", flow("west", "north", 1000), age=400)
    north = shares("north", Pair("north", "east", "source", 3, 1), seconds=60, partial=True)
    answer = msgspec.json.decode(json_lines(traffic_page(snapshot(peers=(west, north)), None)))
    assert flow_rows(TRAFFIC.decode(answer).flows)[1:] == [
        ["north", "east", ">=3", ">=1", "?", "?", "1m", "north", "20s"],
        ["west", "north", "1,000", "0", "100,000", "1,000,000", "5m", "west", "6m40s (STALE)"],
    ]
    assert flow_notes(TRAFFIC.decode(answer)) == [
        "No current traffic numbers from east, west.",
        "Incomplete traffic numbers from north.",
    ]
