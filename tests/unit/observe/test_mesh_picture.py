"""The picture of the mesh shows the clusters and all known links."""

from itertools import combinations

from peerd.model.diagnostic import Level
from peerd.observe.page.mesh_picture import DrawnLink, Site, draw_mesh, group
from peerd.observe.page.verdicts import badge
from tests.support.oracles.html_page import read_page

LIVE, STALE = badge(Level.OK, "live"), badge(Level.ERROR, "stale")
OWN = Site("", "east", badge(Level.OK, "ready"))


def sites(count, verdict=LIVE):
    return tuple(Site(f"{verdict.state}-{i}", f"c{i}", verdict) for i in range(count))


def draw(others, links):
    return read_page(draw_mesh(OWN, others, links))


def test_clusters_and_links_are_drawn_with_their_states():
    others = (Site("w", "west", LIVE), Site("s", "south", STALE))
    drawn = draw(others, [DrawnLink("", "w", Level.OK), DrawnLink("", "s", Level.ERROR)])
    assert [each["class"] for each in drawn.all("path")] == ["link ok", "link error"]
    assert [each.text for each in drawn.all("text")] == ["east", "ready", "west", "live", "south", "stale"]
    assert drawn.find(id="mesh-text").text == "west: live; south: stale"


def test_links_between_other_clusters_are_drawn_too():
    drawn = draw(
        sites(4), [DrawnLink("live-0", "live-2", Level.OK), DrawnLink("live-0", "unknown", Level.OK)]
    )
    assert len(list(drawn.all("path"))) == 1


def test_boxes_do_not_cover_each_other():
    boxes = [
        tuple(int(each[side]) for side in ("x", "y", "width", "height"))
        for each in draw(sites(8), []).all("rect")
    ]
    assert len(boxes) == 9
    for (x, y, width, height), (other_x, other_y, _, _) in combinations(boxes, 2):
        assert abs(x - other_x) >= width or abs(y - other_y) >= height


def test_many_clusters_are_grouped_by_state():
    grouped = group((*sites(1990), *sites(9, badge(Level.WARNING, "incomplete")), *sites(1, STALE)))
    assert [(site.label, site.verdict.state) for site in grouped] == [
        ("c0", "stale"),
        ("9 peers", "incomplete"),
        ("1,990 peers", "live"),
    ]


def test_a_long_or_hostile_name_fits_its_box():
    drawn = draw((Site("w", "\u202e" + "w" * 90, LIVE), Site("c", "集群" * 9, LIVE)), [])
    assert [each.text for each in drawn.all("text")][2::2] == ["\\u202ewwww…", "集群集群…"]
