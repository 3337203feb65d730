"""The page at `/`: its content, the escaping of text, and the contrast of colours."""

import re
from base64 import b64encode
from hashlib import sha256
from itertools import pairwise

import msgspec
import pytest

from peerd import limits
from peerd.model.call_status import CallState
from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.federation import PeerState
from peerd.model.traffic import Pair
from peerd.observe.page import frame, page, tables
from peerd.observe.page.frame import Facts
from peerd.observe.page.script import SCRIPT
from peerd.observe.page.style import CSS
from peerd.observe.page.table import Choice, size
from peerd.observe.traffic import Traffic
from peerd.peering.core.session import PeerEvent, PeerStatus, next_status
from peerd.status.gateway_conditions import Path
from tests.support.builders.page_facts import DAY, HEALTHY, NAMES, NOW, Names, name, peer, snapshot, stream
from tests.support.oracles.html_page import read_page

REFUSED = peer("south", PeerState.REFUSED, "the certificate has expired")
PROBLEM = Diagnostic("Service/shop/a", "spec.ports", "is wrong", "correct it")
HARMLESS = " No calls are known to fail or to have moved."
ILL = snapshot(
    peers=(peer("west"), REFUSED, peer("north", PeerState.SYNCING)),
    paths={**HEALTHY.paths, REFUSED.key: Path.REACHED},
    diagnostics=(msgspec.structs.replace(PROBLEM, severity=Level.WARNING, object="Pod/a/b"), PROBLEM),
)


def show(facts=HEALTHY, names=NAMES, traffic=None, **query):
    return read_page(page.page(Facts(facts, names), Choice(query), traffic).decode())


def rows(document, table):
    return [each.text for each in document.find(id=table).all("th") if each["scope"] == "row"]


# -- what it says ----------------------------------------------------------------------------------------


def test_a_healthy_cluster_has_a_summary_of_one_sentence():
    document = show()
    summary = document.find(class_="summary ok")
    assert summary.text == "All is well: 2 peers, 2 names and 1 client."
    assert "east" in next(document.all("title")).text


def test_the_summary_names_what_is_wrong_and_leads_to_it():
    summary = show(ILL).find(class_="summary error")
    assert summary.text == "Something is wrong with peer south (refused) and 1 object field." + HARMLESS
    assert [each["href"] for each in summary.all("a")] == ["#peers", "#problems"]


def test_an_unknown_state_is_never_shown_as_good():
    document = show(snapshot(peers=(peer("west", PeerState.SYNCING), peer("north"))))
    assert document.find(class_="summary unknown").text == "Not known yet: peer west (syncing)." + HARMLESS
    document = show(snapshot(not_ready="reading Pods", peers=(), streams=()), Names())
    assert document.find(class_="summary error").text == "Something is wrong with this cluster."
    assert "reading Pods" in document.find(id="cluster").text
    assert "Not known yet." in document.find(id="peers").text
    assert "Not known yet." in document.find(id="names").text


def test_the_worst_comes_first_in_each_table():
    document = show(ILL, Names(name("a", ("east", 1, False)), name("z", state=CallState.NOT_READY)))
    assert [each.split()[0] for each in rows(document, "peers")] == ["south", "north", "west"]
    assert [each.split()[0] for each in rows(document, "names")] == [
        "z.shop.mesh.internal",
        "a.shop.mesh.internal",
    ]
    assert rows(document, "problems") == ["Service/shop/a", "Pod/a/b"]


def test_a_problem_has_its_reason_and_what_to_do():
    document = show(ILL)
    peers = document.find(id="peers")
    assert "the certificate has expired" in peers.text
    starting = show(snapshot(not_ready="starting")).find(id="cluster")
    assert "docs/reference/checks.md#rights" in [code.text for code in starting.all("code")]
    assert "is wrong To do: correct it" in document.find(id="problems").text


def test_a_peer_shows_ages_and_services():
    text = show().find(id="peers").text
    place = "istio-eastwest/peer-west at 203.0.113.7:15012, network west-net"
    assert f"{place} ✓ live 3 days 4 s unknown unknown 12" in text


def test_a_name_shows_healthy_endpoints_of_each_cluster():
    names = Names(name("a", ("east", 3, False), ("west", 5, True), ("north", None, False)))
    text = show(names=names).find(class_="clusters").text
    assert text == "east 3 west 5 (stale) north ?"


def test_traffic_is_a_table_and_numbers_in_the_picture():
    pairs = (
        Pair("east", "west", "source", 1900, 0, 2_000, 1_500_000),
        Pair("east", "unknown", "source", 40, 40, 0, 0, {"CONNECT": 40}),
        Pair("west", "east", "destination", 100, 9, 5, None, {"DENY": 9}),
    )
    document = show(traffic=Traffic("prometheus:9090", pairs=pairs, counted=True, at=NOW - 9))
    summary = document.find(class_="summary error").text
    assert summary == "Something is wrong with 1 of 3 cluster pairs."
    text = document.find(id="traffic").text
    assert "east to an unknown cluster counted in east ✕ 100% fail 40 40 0 B 0 B" in text
    assert "west to east counted in east ! 9% fail 100 9 5 B ? 9 s failed: 9 DENY" in text
    assert "east to west counted in east ✓ works 1,900 0 2.0 kB 1.5 MB" in text
    assert document.find(class_="number warning").text == "2k"


@pytest.mark.parametrize(
    ("count", "text"),
    [
        (999, "999"),
        (1_234, "1.23k"),
        (999_499, "999k"),
        (999_500, "1M"),
        (999_500_000, "1G"),
        (10**12, "1000G"),
    ],
)
def test_a_count_is_rounded_before_its_unit_is_chosen(count, text):
    pairs = (Pair("east", "west", "source", count, 0, 0, 0),)
    document = show(traffic=Traffic("prometheus:9090", pairs=pairs, counted=True, at=NOW - 9))
    assert document.find(class_="number ok").text == text


def test_a_size_is_rounded_before_its_unit_is_chosen():
    assert [size(each) for each in (999.6, 999_940, 999_960)] == ["1.0 kB", "999.9 kB", "1.0 MB"]


def test_old_connections_in_use_are_not_idle():
    """Connections to a database stay open for days."""
    pairs = (Pair("east", "north", "source", 0, 0, 0, 0), Pair("east", "west", "source", 0, 0, 5, 0))
    text = (
        show(traffic=Traffic("prometheus:9090", pairs=pairs, counted=True, at=NOW - 9))
        .find(id="traffic")
        .text
    )
    assert "east to north counted in east – idle" in text
    assert "east to west counted in east ✓ works 0 0 5 B 0 B 9 s no new connection" in text


@pytest.mark.parametrize(
    ("traffic", "reason"),
    [
        (Traffic("prometheus:9090", fault="connection refused"), "prometheus:9090: connection refused"),
        (Traffic("prometheus:9090"), "has no metrics of this cluster's ztunnels"),
    ],
    ids=["fault", "no metrics"],
)
def test_traffic_that_is_not_known_is_unknown(traffic, reason):
    document = show(traffic=traffic)
    assert document.find(class_="summary unknown").text == "Not known yet: 1 of 1 cluster pair."
    text = document.find(id="traffic").text
    assert "From and to east ? unknown ? ? ? ?" in text
    assert reason in text


# -- search and pages ------------------------------------------------------------------------------------


def many(count):
    return snapshot(peers=tuple(peer(f"c{i:03}") for i in range(count)))


def test_a_long_table_has_pages():
    size = limits.PAGE_ROWS.value
    document = show(many(2 * size + 1), q="c")
    assert len(rows(document, "peers")) == size
    (following,) = document.find(aria_label="Pages of Peers").all("a")
    assert following["href"] == "/?q=c&peers=2#peers"
    last = show(many(2 * size + 1), peers="3")
    assert [each.split()[0] for each in rows(last, "peers")] == [f"c{2 * size}"]


@pytest.mark.parametrize("number", ["0", "-1", "99999999999999999999", "x", "²", "١"])
def test_a_page_number_out_of_range_shows_the_nearest_page(number):
    assert rows(show(peers=number), "peers")


def test_a_search_filters_each_table_but_not_the_summary():
    document = show(ILL, q="WEST")
    assert [each.split()[0] for each in rows(document, "peers")] == ["west"]
    assert [each.split()[0] for each in rows(document, "names")] == ["reviews.shop.mesh.internal"]
    assert "peer south" in document.find(class_="summary error").text
    assert document.find(id="q")["value"] == "WEST"


def test_a_search_finds_names_beyond_those_that_the_page_looks_at(monkeypatch):
    monkeypatch.setattr(tables, "PAGE_NAMES", limits.PAGE_NAMES._replace(value=4))
    names = Names(*(name(f"s{i}", ("east", 1, False)) for i in range(9)))
    document = show(names=names)
    assert rows(document, "names")[0] == "7 more names"
    assert document.find(class_="summary unknown")
    assert [each.split()[0] for each in rows(show(names=names, q="s8"), "names")] == ["s8.shop.mesh.internal"]


def test_the_page_refreshes_itself_until_the_reader_stops_that():
    assert next(next(show().all("footer")).all("a"))["href"] == "/?refresh=off"
    assert [len(list(show(refresh=value).all("script"))) for value in ("", "10", "off")] == [1, 1, 0]


def test_since_goes_on_when_a_lost_peer_becomes_stale():
    status = next_status(PeerStatus(PeerState.LIVE), PeerEvent.LOST, NOW - 50, "reset")
    status = next_status(status, PeerEvent.GREW_STALE, NOW - 5)
    west = msgspec.structs.replace(peer("west"), status=status)
    assert "stale 50 s" in show(snapshot(peers=(west,), paths=HEALTHY.paths)).find(id="peers").text


# -- hostile text ----------------------------------------------------------------------------------------

EVIL = "</style></td><script>alert(1)</script><img src=x onerror=y>\" onclick='x' &lt;\u202egnp.exe\x1b[2J"
HOSTILE = snapshot(
    cluster=EVIL,
    network=EVIL,
    trust_domain=EVIL,
    peers=(peer(EVIL), peer(EVIL + "2", PeerState.REFUSED, EVIL * 20)),
    streams=(stream(EVIL, version=EVIL, cluster=EVIL), stream(EVIL, kind="peer", cluster=EVIL)),
    diagnostics=(Diagnostic(EVIL, EVIL, EVIL, EVIL, where=EVIL),),
    withheld=3,
    withheld_for=(EVIL,),
)


@pytest.mark.parametrize(
    "traffic",
    [
        Traffic(EVIL, fault=EVIL),
        Traffic("", pairs=(Pair(EVIL, "east", EVIL, 9, 9, 9, 9, {EVIL: 9}),), counted=True, at=NOW - 9),
    ],
    ids=["fault", "pair"],
)
def test_all_text_is_escaped(traffic):
    names = Names(name(EVIL, (EVIL, 1, False), conflict=EVIL))
    text = page.page(Facts(HOSTILE, names), Choice({"q": EVIL, "peers": EVIL, EVIL: EVIL}), traffic).decode()
    assert not re.search("[\x00-\x09\x0b-\x1f\x7f-\x9f\u200e\u200f\u202a-\u202e\u2066-\u2069]", text)
    document = read_page(text)
    elements = list(document.all())
    assert {each.name for each in elements} & {"img", "iframe", "object"} == set()
    assert ["".join(each.content) for each in document.all("script")] == [SCRIPT]
    for each in elements:
        assert not [name for name in each.attributes if name.startswith("on") or name == "style"]
    assert next(document.all("h1")).text.startswith("Cluster </style></td><script>alert(1)</script>")
    assert "\\u202egnp.exe\\x1b[2J" in next(document.all("h1")).text


@pytest.mark.parametrize("facts", [HEALTHY, ILL, HOSTILE], ids=["healthy", "ill", "hostile"])
def test_nothing_is_loaded_from_elsewhere(facts):
    document = show(facts, q="a")
    ids = [each["id"] for each in document.all() if each["id"]]
    assert len(ids) == len(set(ids))
    for each in document.all():
        for attribute in ("href", "src", "action"):
            address = each[attribute]
            if address is None or address.startswith("data:image/svg+xml,"):
                continue
            assert re.match(r"/(?!/)|#", address), address
            anchor = address.partition("#")[2]
            assert not anchor or anchor in ids
    assert "url(" not in CSS
    assert "@import" not in CSS


@pytest.mark.parametrize("kind", ["style", "script"])
def test_the_policy_allows_the_style_sheet_and_the_script_and_nothing_else(kind):
    (element,) = show().all(kind)
    digest = b64encode(sha256("".join(element.content).encode()).digest()).decode()
    assert f"{kind}-src 'sha256-{digest}';" in frame.POLICY
    assert frame.POLICY.startswith("default-src 'none';")


# -- for everybody ---------------------------------------------------------------------------------------


@pytest.mark.parametrize("facts", [HEALTHY, ILL, HOSTILE], ids=["healthy", "ill", "hostile"])
def test_the_page_supports_screen_readers(facts):
    document = show(facts)
    assert next(document.all("html"))["lang"] == "en"
    assert next(next(document.all("body")).all("a"))["href"] == "#main"
    assert [len(list(document.all(landmark))) for landmark in ("header", "main", "footer")] == [1, 1, 1]
    levels = [int(each.name[1]) for each in document.all("h1", "h2", "h3")]
    assert levels[0] == 1
    assert all(after - before <= 1 for before, after in pairwise(levels))
    for nav in document.all("nav"):
        assert nav["aria-label"]
    for table in document.all("table"):
        assert next(table.all("caption")).text
        assert all(each["scope"] for each in table.all("th"))
        columns = [each for each in table.all("th") if each["scope"] == "col"]
        for row in next(table.all("tbody")).all("tr"):
            assert len(list(row.all("th", "td"))) == len(columns)
    labelled = {each["for"] for each in document.all("label")}
    assert {each["id"] for each in document.all("input") if each["type"] != "hidden"} <= labelled
    (picture,) = document.all("svg")
    assert picture["role"] == "img"
    assert all(document.find(id=part).text for part in picture["aria-labelledby"].split())


def colours(css):
    return dict(re.findall(r"--([a-z-]+):(#[0-9a-f]{6})", css))


def contrast(one, other):
    """Return the contrast ratio of two colours, as WCAG 2 defines it."""

    def light(colour):
        parts = [int(colour[i : i + 2], 16) / 255 for i in (1, 3, 5)]
        red, green, blue = (c / 12.92 if c <= 0.04045 else ((c + 0.055) / 1.055) ** 2.4 for c in parts)
        return 0.2126 * red + 0.7152 * green + 0.0722 * blue

    brighter, darker = sorted((light(one), light(other)), reverse=True)
    return (brighter + 0.05) / (darker + 0.05)


@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_every_colour_has_enough_contrast(scheme):
    """Text needs a contrast ratio of 4.5 in both colour schemes."""
    palette = colours(CSS.partition("@media")[0] if scheme == "light" else CSS.partition("@media")[2])
    for text in ("text", "soft", "accent", "error", "warning", "unknown", "ok", "info"):
        backgrounds = ["page", "card"] + [f"{text}-back"] * (f"{text}-back" in palette)
        for background in backgrounds:
            assert contrast(palette[text], palette[background]) >= 4.5, (text, background)
    assert contrast(palette["text"], palette["code"]) >= 4.5


def test_ages_are_in_the_unit_that_fits():
    times = [(30, "30 s"), (150, "2 min"), (7200, "2 h"), (1.5 * DAY, "36 h"), (9 * DAY, "9 days")]
    for seconds, text in times:
        facts = snapshot(started_at=HEALTHY.taken_at - seconds)
        assert f"Running for {text}" in show(facts).find(id="cluster").text
