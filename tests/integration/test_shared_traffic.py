"""Traffic totals: both sources count the same connections, and whole peerds share them with their view."""

import itertools
from collections import Counter

import yaml
from aiohttp import web

from peerd.observe import own_traffic
from peerd.observe.prometheus_query import query
from peerd.observe.ztunnel_counters import add_samples
from tests.support.builders import kube_objects
from tests.support.fakes.http_server import serving
from tests.support.oracles.prometheus import Recording, check_values
from tests.support.waiting import until
from tests.unit.observe.recorded import COUNTERS, line


def test_prometheus_selects_the_series_that_peerd_reads_itself(tmp_path):
    lost = {"source_cluster": "west", "destination_cluster": "unknown", "destination_workload": "unknown"}
    inbound = {"reporter": "destination", "source_cluster": "unknown"}
    text = (
        COUNTERS
        + line(1, "connections_closed", **lost, response_flags="CONNECT")
        + line(1, "sent_bytes", **lost, destination_service="unknown")
        + line(1, "sent_bytes", **inbound, connection_security_policy="unknown")
        + line(1, **inbound)
    )
    recording, counters = Recording(), Counter()
    for _ in range(2):
        recording.add({"west": text})
    add_samples(counters, text, "west")
    assert len(counters) == 14
    names = ("count", "reporter", "source_cluster", "destination_cluster", "response_flags")
    series = {
        ",".join(f'{name}="{value}"' for name, value in zip(names, each, strict=True)): 0 for each in counters
    }
    check_values(recording, {query("west"): series}, tmp_path)


async def until_traffic(cluster, holds):
    return await until(lambda: cluster.page("/debug/traffic"), holds, pause=0.1)


async def test_east_sees_the_calls_from_west_to_north_while_west_shares_its_view(monkeypatch, new_peerd):
    monkeypatch.setattr(own_traffic, "COUNT_EVERY", 0.2)
    numbers = itertools.count(1000, 7)

    async def metrics(_request):
        return web.Response(text=line(next(numbers), source_cluster="west", destination_cluster="north"))

    settings = {"share_view": "on", "count_traffic": "on", "heartbeat_seconds": 1}
    east, west = new_peerd("east", **settings), new_peerd("west", **settings)
    async with serving({"/metrics": metrics}) as url:
        ports = {"ztunnel-stats": int(url.rpartition(":")[2])}
        pod = kube_objects.pod(
            "z", "ztunnel", "127.0.0.1", namespace="istio-system", ambient=False, ports=ports
        )
        west.write("ztunnel", yaml.safe_dump(pod))
        east.link("west", west.peer_port)
        for cluster in (west, east):
            await cluster.start()
        (flow,) = (await until_traffic(east, lambda traffic: traffic["flows"]))["flows"]
        assert (flow["source"], flow["destination"], flow["countedIn"]) == ("west", "north", "west")
        assert flow["opened"] in range(7, 71, 7)

        await west.stop()
        await until_traffic(east, lambda traffic: traffic["flows"][0]["state"] == "stale")
        west.settings["share_view"] = "off"
        await west.start()
        await until_traffic(west, lambda traffic: traffic["pairs"])
        first = await east.until_peer("west", lambda peer: peer.totals is None)
        later = first.counts.last_heartbeat + 1.5
        await east.until_peer("west", lambda peer: peer.counts.last_heartbeat > later)
        assert (await east.page("/debug/traffic"))["clusters"][1]["state"] == "missing"
