"""One cluster's snapshot shows the whole mesh: the views that peers share, and what is unknown."""

import msgspec

from peerd.model.diagnostic import Level
from peerd.model.federation import Neighbour, PeerState, SharedView
from peerd.observe.mesh import mesh, mesh_page
from peerd.observe.page.frame import Facts
from peerd.observe.page.page import page
from peerd.observe.page.table import Choice
from peerd.observe.page.verdicts import member
from tests.support.builders.page_facts import NAMES, NOW, OWN, SHARED, WEST, peer, shows, snapshot


def test_every_cluster_is_there_once_and_also_those_that_only_others_know():
    rows = {row["cluster"]: row for row in mesh_page(SHARED)}
    assert list(rows) == ["east", "far", "north", "west"]
    assert (rows["far"]["knownBy"], rows["far"]["heard"]) == ("north", False)
    assert (rows["north"]["names"], rows["north"]["problems"]) == (3, 1)


def test_a_broken_link_without_a_cluster_name_is_not_a_cluster():
    lost = SharedView(1, 0, (Neighbour("", "connecting", NOW, "no answer"),))
    _, west = mesh_page(snapshot(peers=(shows("west", lost),), view=OWN))
    assert [each["cluster"] for each in west["broken"]] == ["an unknown cluster"]


def test_the_state_of_a_silent_cluster_is_unknown():
    alone = SharedView(2, 0, (Neighbour("east", "live"),))
    gone = shows("west", alone, PeerState.STALE, last_heartbeat=NOW - 500)
    _, west = mesh(snapshot(peers=(gone,), view=OWN))
    assert west.unknown_since == NOW - 500
    assert member(west).severity is Level.UNKNOWN


def test_a_cluster_without_names_links_and_problems_shares_its_view():
    (_, west) = mesh_page(snapshot(peers=(shows("west", SharedView()),), view=OWN))
    assert (west["shown"], west["names"], west["problems"]) == (True, 0, 0)


def test_a_peer_that_no_longer_shares_its_view_shows_nothing():
    silent = msgspec.structs.replace(shows("west", WEST).counts, info=None)
    quiet = msgspec.structs.replace(shows("west", WEST), counts=silent)
    assert mesh(snapshot(peers=(quiet, peer("north")), view=OWN))[1].view is None


def test_the_page_shows_links_of_other_clusters_and_escapes_their_text():
    text = page(Facts(SHARED, NAMES), Choice({})).decode()
    assert "Whole mesh" in text
    assert "links broken" in text
    assert "&lt;b&gt;no&lt;/b&gt;" in text
    assert "<b>no</b>" not in text
    assert "\x1b" not in text
    assert text.count('class="link warning"') == 1, "only the link from west to north has a warning"
    assert "Whole mesh" not in page(Facts(snapshot(), NAMES), Choice({})).decode(), "no peer shares its view"


def test_an_invalid_time_breaks_nothing():
    wild = SharedView(1, 0, (Neighbour("x", "live", 2.0**63),))
    assert mesh_page(snapshot(peers=(shows("west", wild),), view=OWN))[1]["cluster"] == "west"
