"""Kiali reads a running peerd, and peerd reads a Prometheus."""

import re
from pathlib import Path

from aiohttp import web

from tests.support.fakes.http_server import serving
from tests.support.oracles.html_page import read_page

RECORDED = Path(__file__).parents[1] / "unit" / "observe" / "prometheus-traffic.json"


async def test_kiali_and_the_page_have_what_they_need(new_peerd):
    """Kiali needs /debug/syncz, a version with three numbers, and /ready on a separate port."""

    async def answer(_request):
        return web.FileResponse(RECORDED)

    async with serving({"/api/v1/query": answer}) as url:
        east = new_peerd("east", kiali_addr="127.0.0.1:0", prometheus_url=url)
        await east.start()
        west = new_peerd("west", kiali_addr=east.bound["--kiali-addr"])
        # The chart always sets the Kiali port, so peerd must start even if that port is in use.
        await west.start()
        assert "--kiali-addr" not in west.bound
        await east.ztunnel()
        assert await east.page("/ready", "--kiali-addr") == "ready\n"
        assert re.search(r"\d+\.\d+\.\d+", await east.page("/version"))
        (proxy,) = await east.page("/debug/syncz")
        assert proxy["cluster_id"] == "east"
        assert re.fullmatch(r"[^.]+\.istio-system", proxy["proxy"])
        traffic = await east.page("/debug/traffic")
        while traffic["fault"] == "it has not answered yet":
            traffic = await east.page("/debug/traffic")
        assert [pair["destination"] for pair in traffic["pairs"]] == ["north", "unknown", "west", "east"]
        document = read_page(await east.page("/"))
        assert "east to north" in document.find(id="traffic").text
