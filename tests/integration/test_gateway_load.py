"""A real Envoy under load, with Pods that fail, and while it stops. `bench gateway-load` has larger loads."""

import asyncio
import contextlib
import resource
import socket
import sys

import pytest

from peerd.gateway.envoy_admin import calls, drain
from peerd.model.gateway_config import SIDECAR_CLUSTERS
from peerd.transport.pipes import SocketPipe
from peerd.transport.tls import client_context
from tests.support.builders.identities import material
from tests.support.rigs.envoys import StaticEnvoy
from tests.support.rigs.plain_tunnels import (
    WINDOW,
    FairShare,
    Pod,
    as_sidecar,
    connected,
    download,
    echo,
    echoes,
    never_read,
    passes,
)
from tests.support.rigs.ports import address_block
from tests.support.tcp_sockets import ESTABLISHED, sockets_at
from tests.support.waiting import PATIENCE, until

WEB, STORE, BOTH = (f"{name}.shop.mesh.internal:80" for name in ("web", "store", "both"))
SNI = "outbound_.80_._.web.shop.mesh.internal"
MIB = 1 << 20
needs_proc = pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")


class Site:
    """A gateway with a Pod that echoes. Tests start the Pods at the address `other` themselves."""

    def __init__(self, directory):
        block = address_block()
        self.web, self.other = Pod(f"{block}.10", echo), f"{block}.11"
        web = [self.web.address]
        clusters = {WEB: web, SIDECAR_CLUSTERS + SNI: web, STORE: [self.other], BOTH: [*web, self.other]}
        self.gateway = StaticEnvoy(directory, clusters)
        self.host = self.gateway.hbone[0]
        self.front = material(self.gateway.ca, "spiffe://cluster.local/ns/web/sa/front")

    def running(self, **settings):
        return self.gateway.running(peers=f"{self.web.address}:15008", **settings)

    def connected(self):
        return connected(self.gateway.hbone, self.front)

    def crowd(self):
        return FairShare(self.gateway.hbone, client_context(self.front))

    async def until_passing(self):
        await until(lambda: passes(self.gateway.hbone, self.front, WEB))


@pytest.fixture
async def site(tmp_path):
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, 4096), hard))
    made = Site(tmp_path)
    async with made.web:
        yield made


async def test_stalled_downloads_are_reset_and_other_tunnels_stay(site):
    """This reaches GATEWAY_STALLED_PERCENT."""
    async with Pod(site.other, download), site.running(memory_bytes=256 * MIB), site.connected() as http:
        healthy = await http.connect(WEB, {})
        with site.crowd() as crowd:
            await asyncio.to_thread(crowd.add, 1, STORE, 40)
            await site.gateway.until_counted("envoy_envoy_overload_actions_reset_high_memory_stream_count")
            await site.until_passing()
            assert await echoes(healthy)


async def test_a_full_gateway_refuses_callers_stays_ready_and_recovers(site):
    """This reaches GATEWAY_FULL_PERCENT."""
    async with site.running(memory_bytes=48 * MIB):
        with site.crowd() as crowd:
            await asyncio.to_thread(crowd.add, 600, WEB, 1)
            assert 100 < len(crowd.admitted) < 600
            await site.gateway.until_counted("envoy_listener_downstream_cx_overload_reject")
            health = SocketPipe(*await asyncio.open_connection(site.host, 15021))
            await health.write(b"GET /healthz/ready HTTP/1.1\r\nhost: gateway\r\n\r\n")
            assert (await health.read()).startswith(b"HTTP/1.1 200")
            await health.close()
        await site.until_passing()


async def test_stalled_uploads_do_not_block_the_other_tunnels_of_a_caller(site):
    async with Pod(site.other, never_read), site.running(), site.connected() as http:
        healthy = await http.connect(WEB, {})

        async def upload():
            tunnel = await http.connect(STORE, {})
            with contextlib.suppress(TimeoutError):
                while True:
                    await asyncio.wait_for(tunnel.write(bytes(WINDOW // 64)), 1)

        await asyncio.gather(*(upload() for _ in range(8)))
        assert await asyncio.wait_for(echoes(healthy), PATIENCE)


async def test_the_peer_port_forwards_more_than_1024_connections(site):
    async with site.running():
        with contextlib.ExitStack() as stack:
            for _ in range(1_100):
                stack.enter_context(socket.create_connection((site.host, 15012)))
            await until(lambda: site.web.accepted == 1_100)


async def test_resets_of_open_tunnels_eject_no_pod_but_refusals_do(site):
    async with site.running(), site.connected() as http:
        async with Pod(site.other, echo) as other:
            for _ in range(2):
                tunnels = [await http.connect(BOTH, {}) for _ in range(10)]
                assert all([await echoes(each) for each in tunnels])
                await other.reset()
                assert sum([await echoes(each) for each in tunnels]) == 5
        async with asyncio.timeout(PATIENCE):
            while "/failed_outlier_check" not in await site.gateway.admin("/clusters"):
                await (await http.connect(BOTH, {})).close()
                await asyncio.sleep(0.1)


async def test_another_pod_is_tried_when_one_does_not_answer(site):
    """The kernel drops connects to a listener whose queue is full."""
    with socket.create_server((site.other, 15008), backlog=0), socket.create_connection((site.other, 15008)):
        async with site.running(), site.connected() as http:
            for _ in range(2):
                assert await echoes(await http.connect(BOTH, {}))
            assert await site.gateway.counter("envoy_cluster_upstream_cx_connect_timeout")


@needs_proc
@pytest.mark.parametrize("port", [15008, 15012, 15443])
async def test_a_quiet_connection_gets_keepalives(site, port):
    def is_probed_soon():
        timers = (row[5].split(":") for row in sockets_at(site.host, port, ESTABLISHED))
        return any(kind == "02" and int(ticks, 16) < 60 * 100 for kind, ticks in timers)

    async with site.running():
        with socket.create_connection((site.host, port)):
            await until(is_probed_soon)


async def test_a_stop_sends_pooled_connections_away_and_waits_for_every_listener(site, tmp_path):
    async with site.running(), site.connected() as busy, site.connected() as idle:
        assert await calls(tmp_path) == (0, 0)
        peer = SocketPipe(*await asyncio.open_connection(site.host, 15012))
        pipes = [await busy.connect(WEB, {}), peer, await as_sidecar((site.host, 15443), SNI)]
        stop = asyncio.ensure_future(drain(tmp_path, 0, 600))
        await until(lambda: busy.leaving and idle.leaving)
        async with site.connected() as late:  # a load balancer may still send callers
            pipes.append(await late.connect(WEB, {}))
            await idle.finished()
            await asyncio.sleep(0.5)  # now all connections have had their last GOAWAY
            assert await calls(tmp_path) == (4, 4)
            for pipe in pipes:
                assert await echoes(pipe)
                assert not stop.done()
                await pipe.close()
        await asyncio.wait_for(stop, PATIENCE)
