"""What the counters of our gateways make suspect, and when peers can rely on that."""

import asyncio
import socket

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer
from structlog.testing import capture_logs

from peerd.limits import GATEWAY_COUNTERS_BYTES
from peerd.model.changes import GatewayReading
from peerd.probes.failed_tunnels import READ_SECONDS, FailedTunnels, read_failures
from tests.simulation.loop import run
from tests.support.builders.identities import material
from tests.support.rigs.envoys import StaticEnvoy
from tests.support.rigs.plain_tunnels import Pod, echo, passes
from tests.support.rigs.ports import address_block
from tests.support.waiting import background


def test_new_failures_at_any_pod_count_for_a_while_and_a_closed_pod_ends_the_promise():
    pods, told = {"a": {"old": 7}, "b": {}}, []

    async def read(ip):
        await asyncio.sleep(0.01)
        if ip not in pods:
            raise OSError("Connection refused")
        return pods[ip]

    async def after(seconds):
        await asyncio.sleep(seconds)
        return told[-1].hosts, told[-1].reading is GatewayReading.COMPLETE

    async def main():
        tunnels = FailedTunnels(read, told.extend)
        tunnels.watch(pods)
        running = asyncio.create_task(tunnels.run())
        assert await after(11) == (set(), True)
        pods["b"] = {"web": 1}
        assert await after(5) == await after(25) == ({"web"}, True)
        del pods["a"]
        assert await after(15) == (set(), True)
        pods["b"] = {"web": 2}
        assert await after(25) == ({"web"}, False)
        tunnels.watch(pods)
        assert await after(60) == (set(), True)
        running.cancel()
        await asyncio.wait([running])

    run(main())
    assert len(told) == 7


def test_a_gateway_that_answers_late_causes_no_probes_and_loses_no_failure():
    told, delay, failures = [], 0, {}

    async def read(_ip):
        await asyncio.sleep(delay)
        return failures

    async def main():
        nonlocal delay, failures
        tunnels = FailedTunnels(read, told.extend)
        tunnels.watch(["a"])
        async with background(tunnels.run()):
            await asyncio.sleep(6)
            delay, failures = 6, {"web": 1}
            await asyncio.sleep(600)
            delay = 0
            await asyncio.sleep(10)

    with capture_logs() as logs:
        run(main())
    assert [(change.hosts, change.reading is GatewayReading.COMPLETE) for change in told] == [
        (set(), True),
        ({"web"}, True),
    ]
    assert [line["event"] for line in logs] == ["gateway_not_read"]


async def test_a_port_that_takes_no_connection_is_no_late_answer():
    """A full backlog drops the first packet, as a NetworkPolicy does."""
    address = f"{address_block()}.1", 15020
    with (
        socket.create_server(address, backlog=0),
        socket.create_connection(address),
        pytest.raises(OSError, match="Connection timeout") as raised,
    ):
        await asyncio.wait_for(read_failures(address[0]), 10 * READ_SECONDS)
    assert not isinstance(raised.value, TimeoutError)


async def test_a_real_envoy_names_the_hosts_that_calls_could_not_reach_and_counts_no_probe(tmp_path):
    block = address_block()
    clusters = {"web.shop:80": [f"{block}.10"], "dead-1.shop:80": [f"{block}.11"], "empty.shop:80": []}
    gateway = StaticEnvoy(tmp_path, clusters)
    caller = material(gateway.ca, "spiffe://cluster.local/ns/web/sa/front")
    async with Pod(f"{block}.10", echo), gateway.running():
        for headers, failed in (
            ({"user-agent": "peerd-probe"}, {}),
            ({}, {"dead-1_shop": 1, "empty_shop": 1}),
        ):
            for authority in (*clusters, "made-up.shop:80"):
                has_passed = await passes(gateway.hbone, caller, authority, **headers)
                assert has_passed is (authority == "web.shop:80")
            assert await read_failures(gateway.hbone[0]) == failed


@pytest.mark.parametrize(
    ("status", "size", "error"), [(404, 0, "404"), (200, GATEWAY_COUNTERS_BYTES.value + 1, "too long")]
)
async def test_a_bad_answer_does_not_pass_for_a_gateway_without_failures(status, size, error):
    async def answer(_request):
        return web.Response(status=status, body=bytes(size))

    async with RawTestServer(answer, host=f"{address_block()}.1", port=15020) as server:
        with pytest.raises(OSError, match=error):
            await read_failures(server.host)
