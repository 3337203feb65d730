"""Reads views of the dashboard, with Chromium in `make test-browser`, and otherwise with an HTTP client."""

import os

import aiohttp
import pytest
import pytest_asyncio

from tests.support.oracles.html_page import read_page
from tests.support.rigs.browser import chromium

WITH_BROWSER = bool(os.environ.get("PEERD_TEST_BROWSER"))
needs_browser = pytest.mark.skipif(
    not WITH_BROWSER, reason="a part of `make test-browser`: it needs Chromium"
)

_PHONE = 380
_SEEN = """[performance.getEntriesByType("navigation")[0].responseStatus, document.documentElement.outerHTML,
    document.documentElement.scrollWidth - innerWidth]"""


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def browser():
    if WITH_BROWSER:
        async with chromium() as tab:
            yield tab
    else:
        yield None


async def read(browser, url, status=200):
    """Open a view, check it, and return its document."""
    if browser is not None:
        await browser.open(url)
        await browser.resize(_PHONE)
        try:
            await shown(browser, status)
        finally:
            await browser.resize()
        return await shown(browser, status)
    async with aiohttp.request("GET", url) as answer:
        assert answer.status == status, answer.status
        return with_advice(await answer.text())


async def shown(browser, status=200):
    actual, html, overflow = await browser.evaluate(_SEEN)
    assert actual == status, actual
    assert [line for line in browser.console if f"status of {status}" not in line] == [], browser.console
    assert overflow <= 0, "the page is wider than the window"
    return with_advice(html)


def with_advice(html):
    """Return the document. Each warning and error in a row or a list of facts must say what to do."""
    document = read_page(html)
    for row in document.all("tr", "dd"):
        faults = [span for span in row.all("span") if span["class"] in {"badge warning", "badge error"}]
        assert row.text.count("To do: ") >= len(faults), row.text
    return document


def summary(document):
    *_, sentence = next(document.all("header")).all("p")
    return sentence["class"].removeprefix("summary "), sentence.text
