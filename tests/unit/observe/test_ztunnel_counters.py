"""Traffic totals from the metrics of ztunnels."""

import asyncio
from collections import Counter
from contextlib import AsyncExitStack
from datetime import UTC, datetime
from ipaddress import ip_address

import msgspec
import pytest
from aiohttp import web

from peerd.derive.local.pod_facts import PodFacts, PodShape
from peerd.model.traffic import Pair
from peerd.observe import ztunnel_counters
from peerd.observe.traffic import pairs_of
from peerd.observe.ztunnel_counters import ZtunnelCounters, add_samples
from tests.support.fakes.http_server import serving
from tests.unit.observe.recorded import COUNTERS, line


def pairs_in(text, cluster="east"):
    counters = Counter()
    add_samples(counters, text, cluster)
    return pairs_of(counters.items(), cluster)


class Nodes:
    """Ztunnels on loopback, and a clock. An answer is a text, or a function that handles the request."""

    def __init__(self, stack):
        self._stack = stack
        self.now = 1_800_000_000.0
        self.pods, self.answers = {}, {}
        self.counters = ZtunnelCounters("east", self.pods, ("istio-system/ztunnel",), self)

    def time(self):
        return self.now

    monotonic = time

    async def add(self, name, answer, age=86_400, namespace="istio-system", port_name="ztunnel-stats"):
        async def handle(request):
            now = self.answers[name]
            return web.Response(text=now) if isinstance(now, str) else await now(request)

        url = await self._stack.enter_async_context(serving({"/metrics": handle}))
        self.answers[name] = answer
        self.pods[name] = PodFacts(
            name=name,
            uid=name,
            shape=PodShape(namespace, (), ((port_name, int(url.rpartition(":")[2])),)),
            addresses=(ip_address("127.0.0.1").packed,),
            service_account="ztunnel",
            node=name,
            workload_name="ztunnel",
            healthy=True,
            captured=False,
            host_network=False,
            created=datetime.fromtimestamp(self.now - age, UTC).isoformat(),
            terminating=False,
        )

    async def count(self, after=30, **answers):
        self.now += after
        self.answers |= answers
        return await self.counters.count()


@pytest.fixture
async def nodes():
    async with AsyncExitStack() as stack:
        yield Nodes(stack)


def opened(traffic):
    (pair,) = traffic.pairs
    return pair.opened


async def fails(_request):
    return web.Response(status=503)


def test_a_real_ztunnel_counts_both_directions():
    calls = [("east", "west", 31), ("north", "west", 181), ("west", "east", 91), ("west", "north", 121)]
    pairs = pairs_in(COUNTERS, "west")
    assert [(each.source, each.destination, each.opened) for each in pairs] == calls
    assert {(each.failed, each.answered / each.opened) for each in pairs} == {(0, 20_115)}


def test_only_connections_between_clusters_count():
    inbound = {"reporter": "destination", "destination_cluster": "east"}
    lost = {"destination_cluster": "unknown", "destination_workload": "unknown"}
    assert not pairs_in(
        line(1, destination_cluster="east")
        + line(1, **lost, destination_service="unknown")  # to the internet
        + line(1, **inbound, source_cluster="unknown", connection_security_policy="unknown")  # from there
        + line(1, "connections_closed")
        + line(1, "connections_failed", response_flags="DENY")
        + line("NaN")
        + line(-1)
    )
    text = line(4, **lost) + line(3, "connections_closed", **lost, response_flags="CONNECT")
    assert pairs_in(text) == (Pair("east", "unknown", "source", 4, 3, reasons={"CONNECT": 3}),)


def test_a_name_that_is_no_cluster_id_is_not_kept():
    text = line(1, destination_cluster="<b>") + line(2, destination_cluster="shop/ pay")
    assert pairs_in(text) == (Pair("east", "unknown", "source", 3, 0),)


async def test_the_growth_of_all_ztunnels_counts_for_five_minutes(nodes):
    await nodes.add("a", line(1000))
    await nodes.add("b", line(500) * 2000)  # larger than one piece of the answer
    first = await nodes.count()
    assert (first.counted, first.fault) == (False, "the first numbers take 30 s")
    traffic = await nodes.count(a=line(1007), b=line(500) * 2000 + line(3, destination_workload="new"))
    assert (opened(traffic), traffic.seconds, traffic.gap, traffic.at) == (10, 30, "", nodes.now)
    del nodes.pods["b"]
    for _ in range(9):
        traffic = await nodes.count()
    assert (opened(traffic), traffic.seconds) == (10, 300)
    traffic = await nodes.count()
    assert (opened(traffic), traffic.seconds) == (0, 300)


async def test_a_new_ztunnel_counts_from_zero_but_an_old_one_does_not(nodes):
    await nodes.add("a", line(0))
    await nodes.count()
    await nodes.add("new", line(7), age=100)
    traffic = await nodes.count()
    assert (opened(traffic), traffic.gap) == (7, "")
    await nodes.add("old", line(9000))
    traffic = await nodes.count()
    assert (opened(traffic), traffic.gap) == (7, "1 ztunnel (old: it was not read before)")


async def test_a_restart_makes_the_numbers_incomplete(nodes):
    await nodes.add("a", line(1000))
    await nodes.count()
    await nodes.count(a=line(2))
    traffic = await nodes.count(a=line(5))
    assert (opened(traffic), traffic.gap) == (3, "1 ztunnel (a: it has restarted)")


async def test_a_silent_ztunnel_is_named_and_catches_up(nodes):
    await nodes.add("a", line(0))
    await nodes.add("b", line(0))
    await nodes.count()
    traffic = await nodes.count(a=line(1), b=fails)
    assert (opened(traffic), traffic.gap) == (1, "1 ztunnel (b: it answered 503 Service Unavailable)")
    assert not (await nodes.count(a=fails)).counted
    assert opened(await nodes.count(a=line(1), b=line(20))) == 21


async def test_the_numbers_begin_anew_after_a_pause_of_the_process(nodes):
    await nodes.add("a", line(0))
    await nodes.count()
    await nodes.count(a=line(5))
    assert not (await nodes.count(3600, a=line(9000))).counted
    assert opened(await nodes.count(a=line(9001))) == 1


async def test_only_ready_ztunnels_of_trusted_accounts_are_read(nodes):
    await nodes.add("tenant", line(1), namespace="shop")
    await nodes.add("closed", line(1), port_name="other")
    await nodes.add("starting", line(1))
    nodes.pods["starting"] = msgspec.structs.replace(nodes.pods["starting"], healthy=False)
    assert await nodes.count() is None


@pytest.mark.parametrize(
    ("answer", "reason"),
    [("<html>\n", "its answer has no metrics of ztunnel"), ("istio_" * 50_000, "a line that is too long")],
    ids=["another server", "long line"],
)
async def test_a_useless_answer_is_not_zero(nodes, answer, reason):
    await nodes.add("a", answer)
    await nodes.count()
    traffic = await nodes.count()
    assert not traffic.counted
    assert reason in traffic.fault


async def test_a_count_ends_in_time(nodes, monkeypatch):
    limit = ztunnel_counters.ZTUNNEL_METRICS_SECONDS
    monkeypatch.setattr(ztunnel_counters, "ZTUNNEL_METRICS_SECONDS", limit._replace(value=0.05))
    await nodes.add("a", lambda _request: asyncio.Event().wait())
    assert (await nodes.count()).fault == "no ztunnel answers (a: not read within 0.05 s)"


async def test_too_many_metrics_are_not_read_again_and_again(nodes, monkeypatch):
    limit = ztunnel_counters.ZTUNNEL_METRICS_BYTES
    monkeypatch.setattr(ztunnel_counters, "ZTUNNEL_METRICS_BYTES", limit._replace(value=1 << 20))
    for name in "ab":
        await nodes.add(name, "istio_\n" * 100_000)
    assert (await nodes.count()).fault == "the ztunnels have more than 1 MiB of metrics"
    assert "1 MiB" in (await nodes.count(a=line(1), b=line(1))).fault
    await nodes.count(600)
    assert (await nodes.count()).counted
