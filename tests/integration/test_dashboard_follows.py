"""The dashboard of a whole peerd, while its user changes the clusters east and west.

`make test` reads the pages with an HTTP client. `make test-browser` reads them in Chromium, at the widths of
a desktop and a phone, and also tests the script that refreshes them.
"""

import json
import time
from contextlib import AsyncExitStack

import pytest
import pytest_asyncio

from peerd.identity.ca_bundle import load_bundle
from peerd.observe.page import frame
from tests.support.builders import kube_objects, manifests
from tests.support.builders.identities import material
from tests.support.fakes.gateway_stand_in import gateway_of
from tests.support.rigs.page_reader import browser, needs_browser, read, shown, summary  # noqa: F401
from tests.support.rigs.peerds import Cluster
from tests.support.waiting import until

pytestmark = pytest.mark.asyncio(loop_scope="module")
HOST = "catalog.shop.svc.cluster.local"
GATEWAY = "spiffe://cluster.local/ns/istio-system/sa/istio-eastwest"


class Pair:
    """East links to west. Both serve `catalog`, with the label istio.io/global."""

    def __init__(self, tab, root, certificates):
        self.tab = tab
        self.east, self.west = (Cluster(name, root / name, certificates) for name in ("east", "west"))

    @property
    def url(self):
        return f"http://{self.east.bound['--http-addr']}/"

    def serve(self, cluster, *, ready=True, ports=(80,), **annotations):
        annotations = {f"peering.peerd.io/{key}": value for key, value in annotations.items()}
        labels = {"istio.io/global": "true"}
        service = kube_objects.service("catalog", labels, ports=ports, annotations=annotations)
        pod = kube_objects.pod("catalog-1", "catalog", "10.244.0.1", ready=ready, node="")
        cluster.write("catalog", "\n---\n".join(map(json.dumps, (service, pod))))

    async def view(self, query="", holds=bool, status=200):
        """Open a view again and again until its document *holds*."""
        return await until(lambda: read(self.tab, f"{self.url}?{query}", status), holds, pause=0.3)

    async def follows(self, holds):
        """Wait until the open page has refreshed itself."""
        return await until(lambda: shown(self.tab), holds, pause=0.3)


@pytest_asyncio.fixture(loop_scope="module")
async def pair(browser, tmp_path, certificates, monkeypatch):  # noqa: F811
    monkeypatch.setattr(frame, "REFRESH_SECONDS", 1)
    both = Pair(browser, tmp_path, certificates)
    async with AsyncExitStack() as stack:
        gateway = gateway_of(material(load_bundle(certificates / "west", time.time()), GATEWAY))
        link = manifests.remote_gateway("west", ["127.0.0.1"], both.west.peer_port)
        both.east.write("peer-west", link.replace("15008", str(await stack.enter_async_context(gateway))))
        for cluster in (both.west, both.east):
            stack.push_async_callback(cluster.close)
            both.serve(cluster)
            await cluster.start()
        await both.view(holds=lambda page: "west" in page.find(id="names").text and "✓ live" in page.text)
        await both.view(holds=lambda page: "checking" not in page.find(id="peers").text)
        yield both
        if browser is not None:
            await browser.open("about:blank")


def title(page):
    return next(page.all("h1")).text


def row_of(page, cluster):
    return next(row.text for row in page.find(id="clusters").all("tr") if row.text.startswith(cluster))


async def test_the_page_opens_with_a_name_whose_calls_have_moved_or_fail(pair):
    pair.serve(pair.east, ready=False)
    await pair.view(holds=lambda page: "have moved" in summary(page)[1])
    assert summary(await pair.view(f"name={HOST}"))[1].startswith("Moved: east has Pods, but none")
    pair.serve(pair.west, ready=False)
    page = await pair.view(holds=lambda page: summary(page)[1].startswith("Calls to 2 names fail"))
    assert (summary(page)[0], HOST in summary(page)[1]) == ("error", True)
    assert next(page.all("section"))["id"] == "calls"
    assert 'peerd_troubled_names{state="not-ready"} 2.0' in await pair.east.page("/metrics")
    page = await pair.view(f"name={HOST}")
    assert summary(page)[0] == "error"
    assert "--contexts" not in page.text.partition("To look at Pods")[0], "a page has no options"


async def test_the_headline_names_a_dead_peer_and_its_effect_on_calls(pair):
    await pair.west.stop()
    page = await pair.view(holds=lambda page: "peer west (not connected)" in summary(page)[1])
    assert "No calls are known to fail" in summary(page)[1]
    link = (await pair.view("peer=west")).find(id="link").text
    assert ("does not answer" in link, "answers in" in link) == (True, False)


async def test_a_name_that_a_peer_withdraws_stays_with_our_cluster(pair):
    pair.west.delete("catalog")
    page = await pair.view(holds=lambda page: "west – withdrawn" in page.find(id="changes").text)
    assert HOST in [link.text for link in page.find(id="names").all("a")]
    page = await pair.view(f"name=shop/{HOST}")
    assert "✓ serving 1 100%" in row_of(page, "east")
    assert "west" not in page.find(id="clusters").text
    assert "west – withdrawn" in page.find(id="changes").text


async def test_peers_and_names_are_found_as_users_write_them(pair):
    for peer in ("west", "West", "peer-west", "istio-system/peer-west"):
        assert title(await pair.view(f"peer={peer}")) == "Peer west"
    for name in (HOST, f"{HOST}:80", "catalog", "catalog.shop", "shop/catalog"):
        assert title(await pair.view(f"name={name}")) == f"Ordinary name {HOST}"
    assert HOST in (await pair.view("q=west")).find(id="names").text
    unknown = next((await pair.view("name=catal.shop", status=404)).all("header"))
    assert "/?q=catal" in [link["href"] for link in unknown.all("a")]


async def test_a_peer_without_the_port_has_that_reason(pair):
    pair.serve(pair.east, ports=(80, 90))
    page = await pair.view(f"name={HOST}&port=90", lambda page: "has port 90" in page.text)
    assert "port 90" in row_of(page, "west")
    assert "no ready endpoint" not in page.text


async def test_a_share_is_the_same_number_in_each_view(pair):
    pair.serve(pair.east, weights="east=999,west=1")
    await pair.view(holds=lambda page: "gets 99.9%" in page.find(id="names").text)
    page = await pair.view(f"name={HOST}")
    assert ("99.9%" in row_of(page, "east"), "0.1%" in row_of(page, "west")) == (True, True)
    assert "99%" not in page.text


@pytest.mark.parametrize(
    ("query", "hint"),
    [("from=shop/catalgo-1", "shop/catalog-1"), ("from=x/y&port=81", "call port 80"), ("port=http", "65535")],
)
async def test_a_mistake_in_the_form_gets_a_hint_and_leaves_the_headline(pair, query, hint):
    usual, page = await pair.view(f"name={HOST}"), await pair.view(f"name={HOST}&{query}")
    assert summary(page) == summary(usual) == ("ok", "Served.")
    assert hint in str([line.text for line in page.all("p") if line["class"] == "hint"])


@needs_browser
@pytest.mark.parametrize(("view", "field"), [("#peers", "#q"), (f"?name={HOST}#call", "[name=from]")])
async def test_an_open_page_follows_the_mesh_and_keeps_what_is_typed(pair, view, field):
    tab, typed = pair.tab, f"document.querySelector({field!r})"
    await tab.open("about:blank")
    await tab.open(pair.url + view)
    await tab.evaluate(f"{typed}.focus()")
    await tab.send("Input.insertText", text="shop/cat")
    await pair.west.stop()
    await pair.follows(lambda page: "not connected" in page.find(id="changes").text)
    await tab.send("Input.insertText", text="alog")
    assert await tab.evaluate(f"{typed}.value") == "shop/catalog"
    await pair.east.stop()
    headline = "document.querySelector('.summary').className + document.title"
    await until(lambda: tab.evaluate(headline), lambda text: text.startswith("summary unknown?"), pause=0.3)
