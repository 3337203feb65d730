"""Kiali reads a running peerd, and peerd reads a Prometheus."""

import re
from contextlib import AsyncExitStack
from pathlib import Path

import aiohttp
import msgspec
from aiohttp import web

from tests.support.fakes.http_server import serving
from tests.support.oracles.html_page import read_page
from tests.support.rigs.peerds import Cluster
from tests.support.rigs.ports import unused_ports

RECORDED = Path(__file__).parents[1] / "unit" / "observe" / "prometheus-traffic.json"


class Watched(Cluster):
    prometheus = ""
    kiali = "127.0.0.1:0"

    def config(self):
        return msgspec.structs.replace(
            super().config(), kiali_addr=self.kiali, prometheus_url=self.prometheus
        )

    async def page(self, path, flag="--http-addr"):
        """Fetch a page over loopback, like a port-forward. Return JSON for debug pages, else text."""
        url = f"http://{self.bound[flag]}{path}"
        async with aiohttp.ClientSession() as session, session.get(url) as response:
            assert response.status == 200
            return await (response.json() if path.startswith("/debug") else response.text())


async def test_kiali_and_the_page_have_what_they_need(tmp_path, certificates):
    """Kiali needs /debug/syncz, a version with three numbers, and /ready on a separate port."""

    async def answer(_request):
        return web.FileResponse(RECORDED)

    ports = unused_ports(2)
    east, west = (
        Watched(name, tmp_path / name, certificates, port)
        for name, port in zip(("east", "west"), ports, strict=True)
    )
    async with AsyncExitStack() as stack:
        east.prometheus = await stack.enter_async_context(serving({"/api/v1/query": answer}))
        for cluster in (east, west):
            stack.push_async_callback(cluster.close)
        await east.start()
        west.kiali = east.bound["--kiali-addr"]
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
