"""Every view of the dashboard in every state, from peerd's HTTP server.

`make test` reads the pages with an HTTP client. `make test-browser` opens them in one Chromium.
"""
# ruff: noqa: F811 (the fixture `browser` is imported)

from itertools import product

import pytest
from msgspec.structs import replace

from peerd.derive.commit import Commit
from peerd.model.changes import IstiodChange
from peerd.model.federation import PeerState
from peerd.model.generated import IstiodFlags
from peerd.model.mode import RunMode
from peerd.model.routing import CallShare, ClusterShare, PathQuality, Reason
from peerd.observe.page import pages
from peerd.status.gateway_conditions import Path
from tests.support.builders.page_facts import SHARED, Names
from tests.support.rigs.dashboard import WEST, Dashboard
from tests.support.rigs.page_reader import browser, needs_browser, read, shown, summary  # noqa: F401

pytestmark = pytest.mark.asyncio(loop_scope="module")

ORDINARY, GLOBAL = "reviews.shop.svc.cluster.local", "reviews.shop.mesh.internal"
PEER, NAME = f"peer={WEST}", f"name=shop/{ORDINARY}"
VIEWS = ("", PEER, NAME, f"name=shop/{GLOBAL}")
CODES = {
    PeerState.CONNECTING: "PeerUnreachable",
    PeerState.STALE: "PeerStale",
    PeerState.EXPIRED: "PeerExpired",
    PeerState.REFUSED: "PeerRefused",
    Path.UNKNOWN: "PeerGatewayUnknown",
    Path.RECOVERING: "PeerRecovering",
    Path.LOSSY: "PeerPathIsLossy",
    Path.UNREACHABLE: "PeerFailsProbes",
    Path.WORKLOADS_UNREACHABLE: "PeerPodsSilent",
    Path.GATEWAY_NEEDED: "PeerGatewayNeeded",
    Path.UNTRUSTED: "PeerDistrustsUs",
    Path.RENEWING: "PeerAwaitsRenewal",
}


async def show(browser, dashboard, query="", status=200):
    return await read(browser, f"{dashboard.url}/?refresh=off&{query}", status)


async def check_state(browser, dashboard, state, path):
    dashboard.put_west(state, path, "timed out" if state in CODES else "")
    front, of_peer, *_ = [await show(browser, dashboard, query) for query in VIEWS]
    expected = {CODES[cause] for cause in (state, path) if cause in CODES}
    for document, section in ((front, "peers"), (of_peer, "link")):
        text = document.find(id=section).text
        assert {code for code in CODES.values() if code in text} == expected, (state, path)
        assert (summary(document)[0] in {"warning", "error"}) == bool(expected), document.text


@pytest.mark.provokes("PeerGatewayUnknown", "PeerRecovering", "PeerFailsProbes", "PeerPodsSilent")
@pytest.mark.provokes("PeerGatewayNeeded", "PeerDistrustsUs", "PeerAwaitsRenewal")
@pytest.mark.parametrize("state", PeerState)
async def test_addon_shows_each_state_of_a_peer_with_each_path(browser, state):
    async with Dashboard() as dashboard:
        for path in Path:
            await check_state(browser, dashboard, state, path)


async def test_standalone_shows_each_state_of_a_peer_and_each_path(browser):
    async with Dashboard(RunMode.STANDALONE) as dashboard:
        for pair in dict.fromkeys([*product(PeerState, [Path.REACHED]), *product([PeerState.LIVE], Path)]):
            await check_state(browser, dashboard, *pair)


async def test_each_view_shows_the_round_trip_and_the_loss(browser):
    async with Dashboard() as dashboard:
        dashboard.change(qualities={WEST: PathQuality(0.031, 0.04)})
        for query, section in (("", "peers"), (PEER, "link"), (NAME, "call")):
            text = (await show(browser, dashboard, query)).find(id=section).text
            assert ("31 ms" in text, "4%" in text) == (True, True), text


async def test_each_reason_for_a_clusters_share_is_shown(browser, monkeypatch):
    async with Dashboard() as dashboard:
        served = dashboard.names.get(f"shop/{ORDINARY}")
        for reason in Reason:
            call_share = ClusterShare("west", str(WEST), CallShare(reason, 0, last=True))
            clusters = tuple(replace(cluster, reason=reason) for cluster in served.clusters)
            names = Names(replace(served, clusters=clusters))
            monkeypatch.setattr(dashboard.names, "get", names.get)
            commit = Commit(1, call_shares=(((f"shop/{ORDINARY}", call_share.peer), call_share),))
            dashboard.history.committed(commit, is_starting=False)
            *_, of_name = [await show(browser, dashboard, query) for query in ("", PEER, NAME)]
            assert reason.replace("-", " ") in of_name.find(id="clusters").text


@pytest.mark.parametrize("hosts", [[ORDINARY, GLOBAL], [ORDINARY]])
async def test_the_ordinary_name_leads_and_says_where_its_calls_go(browser, hosts):
    async with Dashboard(global_names=GLOBAL in hosts) as dashboard:
        dashboard.put_west(path=Path.WORKLOADS_UNREACHABLE)
        names = (await show(browser, dashboard)).find(id="names")
    assert [link.text for link in names.all("a")] == hosts
    _, ordinary, *others = (row.text for row in names.all("tr"))
    assert "calls go to east, north To do: check the Pods and ztunnels of west" in ordinary
    assert all("calls go to east To do" in row for row in others), "istiod gives a global name only our Pods"


async def test_a_live_peer_is_not_called_well_unless_istiod_uses_it(browser):
    async with Dashboard() as dashboard:
        assert "reads all peers" in (await show(browser, dashboard)).find(id="cluster").text
        dashboard.let_istiod_read("north")
        assert summary(await show(browser, dashboard, PEER))[1].startswith("Mirror not read")
        assert summary(await show(browser, dashboard, "peer=istio-system/north")) == ("ok", "Live.")
        dashboard.mesh.east.apply([IstiodChange(IstiodFlags(safe=False, problem="a flag is missing"))])
        assert "wrong flags" in (await show(browser, dashboard)).find(id="cluster").text
        assert summary(await show(browser, dashboard, "peer=istio-system/north"))[0] == "error"


@pytest.mark.parametrize(
    ("mode", "command", "label"),
    [
        (RunMode.ADDON, "peerd join", "istio.io/global=true"),
        (RunMode.STANDALONE, "peerd multicluster link", "istio.io/global=true"),
    ],
)
async def test_an_empty_cluster_gets_the_first_steps_of_its_mode(browser, mode, command, label):
    async with Dashboard() as dashboard:
        dashboard.change(mode=mode, peers=())
        dashboard.names = Names()
        document = await show(browser, dashboard)
        for query in (PEER, NAME):
            assert "does not know it" in (await show(browser, dashboard, query, 404)).text
    assert command in document.find(id="peers").text
    assert label in document.find(id="names").text
    assert ("istiod serves the ztunnels" in document.find(id="clients").text) == mode.has_istiod


async def test_the_broken_link_of_another_cluster_has_advice_too(browser):
    async with Dashboard() as dashboard:
        dashboard.change(peers=SHARED.peers, paths=SHARED.paths, view=SHARED.view)
        assert "links broken" in (await show(browser, dashboard)).find(id="mesh").text


@needs_browser
@pytest.mark.parametrize("width", [380, 840])
async def test_links_and_forms_work_on_a_narrow_screen(browser, width):
    async with Dashboard() as dashboard:
        dashboard.put_west(PeerState.STALE, Path.UNREACHABLE)
        await show(browser, dashboard)
        await browser.resize(width)
        for selector, title in (
            (".tools button", "Cluster east"),
            ("#peers a", "Peer west"),
            ("#names a", f"Ordinary name {ORDINARY}"),
            (".call button", f"Ordinary name {ORDINARY}"),
            ("header a", "Cluster east"),
        ):
            await browser.click(selector)
            assert next((await shown(browser)).all("h1")).text == title
        await browser.resize()


@needs_browser
async def test_these_checks_notice_a_refused_style_and_a_failed_view(browser, monkeypatch):
    async with Dashboard() as dashboard:
        monkeypatch.setattr(pages, "POLICY", "default-src 'none'")
        with pytest.raises(AssertionError):
            await show(browser, dashboard)
        assert "Content Security Policy" in str(browser.console)
        dashboard.change(paths={})
        with pytest.raises(AssertionError, match="500"):
            await show(browser, dashboard, PEER)
