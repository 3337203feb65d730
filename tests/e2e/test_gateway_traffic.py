"""Requests between clusters reach the right Pod through real Envoys that peerd configures."""

import asyncio
import re
import ssl
from contextlib import AsyncExitStack

import pytest

from peerd.demo.hbone import Caller
from peerd.model.federation import PeerState
from peerd.model.resource import CLUSTER, ENDPOINT, LISTENER, ROUTE
from peerd.observe import debug
from peerd.transport.pipes import HboneError
from peerd.transport.tunnels import RefusedError
from tests.e2e.gateway_clusters import SIDECAR, clusters, revocation_list, tls
from tests.support.builders import manifests
from tests.support.fakes.balancer import Balancer
from tests.support.rigs.gateways import (
    GATEWAY_IDENTITY,
    HBONE_PORT,
    PEERS_PORT,
)
from tests.support.waiting import PATIENCE, eventually, until

__all__ = ["clusters"]

HOST = "reviews.shop.mesh.internal"


async def joined(east, *others):
    """Start each cluster with one gateway replica. Link *others* with east, and wait for the sync."""
    for cluster in (east, *others):
        cluster.own_gateway(1)
        await cluster.start()
        await cluster.replica(1)
    for other in others:
        east.link_through(other, 1)
        other.link_through(east, 1)
    for other in others:
        await east.until_peer(other.name, lambda peer: peer.status.state is PeerState.LIVE)
        await other.until_peer("east", lambda peer: peer.status.state is PeerState.LIVE)
    await east.connect()


async def until_capacity(east, count):
    """Wait until east's ztunnel knows of *count* healthy endpoints behind gateways."""
    client = east.discovery
    assert client is not None

    def capacity():
        remote = client.remote(f"shop/{HOST}")
        return sum(1 if each.capacity is None else each.capacity for each in remote)

    await client.until(lambda: capacity() == count, PATIENCE, f"capacity {count}")


async def until_answered(east, by, host=HOST):
    """Wait for an answer that begins with *by*. Other answers and refusals may come first."""
    return await until(lambda: east.request(host), lambda seen: seen.startswith(by), retry=HboneError)


async def test_a_request_arrives_at_the_right_pod_and_the_answer_returns(clusters):
    """Both tunnels check identities. The gateway logs the caller, the service and the Pod's address."""
    east, west, _ = clusters
    await west.deploy("reviews", 10, 11)
    await west.deploy("ratings", 20, everywhere=False)
    await joined(east, west)
    await until_capacity(east, 2)

    answers = {await east.request(HOST) for _ in range(6)}

    assert answers == {f"west {west.block}.{number} hello" for number in (10, 11)}
    authority, caller, network = west.receivers[f"{west.block}.10"].served[0]
    assert (authority, network) == (f"{HOST}:80", "east-net")
    assert caller == "spiffe://cluster.local/ns/web/sa/front"
    gateway = west.replicas[0]
    entry = (await gateway.until_logged(6, route="exported", code=200))[0]
    assert entry["src.identity"] == "spiffe://cluster.local/ns/web/sa/front"
    assert entry["dst.service"] == f"{HOST}:80"
    assert str(entry["dst.hbone_addr"]).startswith(west.block)
    assert int(str(entry["bytes_sent"])) > 0 < int(str(entry["bytes_recv"]))
    assert "envoy_http_downstream_rq_total" in gateway.stats()
    # `proxy-status` has a row for the gateway, with Envoy's types (D38).
    assert west.peerd is not None

    def statuses():
        rows = {each["proxy"]: each["resources"] for each in debug.syncz(west.peerd.snapshot())}
        return {url: each["status"] for url, each in rows[f"gateway-{gateway.address}.istio-system"].items()}

    await until(statuses, dict.fromkeys((CLUSTER, ENDPOINT, LISTENER, ROUTE), "SYNCED").__eq__)

    # When east's CA is revoked, the gateway refuses east's workloads, even over an open connection.
    assert await east.request(HOST, node=1)
    west.write("revoked", revocation_list(east))
    with pytest.raises(RefusedError) as refused:
        await until(lambda: east.request(HOST, node=1), lambda _: False)
    assert refused.value.status == 403
    west.delete("revoked")
    assert await until_answered(east, "west")


async def test_mutual_tls_is_passed_on_to_a_sidecar_by_its_sni(clusters, tmp_path):
    """The caller acts as a sidecar of another cluster."""
    _, west, _ = clusters
    address = f"{west.block}.10"
    west.write(
        "legacy", manifests.service("legacy", 7, everywhere=True) + "---\n" + SIDECAR.format(address=address)
    )
    west.own_gateway(1)
    await west.start()
    gateway = await west.replica(1)

    async def answer(_reader, writer):
        caller = writer.get_extra_info("peercert")["subjectAltName"][0][1]
        writer.write(f"hello {caller}".encode())
        writer.close()

    server = await asyncio.start_server(
        answer, address, 8080, ssl=tls(west.material("legacy"), tmp_path, True)
    )

    async def call(sni, protocol="istio"):
        context = tls(west.front, tmp_path, False)
        context.set_alpn_protocols([protocol])
        try:
            reader, writer = await asyncio.open_connection(
                gateway.address, 15443, ssl=context, server_hostname=sni
            )
            async with asyncio.timeout(PATIENCE):
                reply = await reader.read()
            writer.close()
        except ssl.SSLError, OSError:
            return ""
        return reply.decode()

    sni = "outbound_.80_._.legacy.shop.mesh.internal"
    reply = await until(lambda: call(sni), pause=0.1)
    assert reply == "hello spiffe://cluster.local/ns/web/sa/front"
    for other in ("outbound_.81_._.legacy.shop.mesh.internal", "admin", "peerd-xds", "peerd-peers"):
        assert not await call(other)
    assert not await call(sni, "h2"), "a sidecar might pass other TLS on to its application"
    await gateway.until_logged(route="sidecar", **{"dst.service": sni, "dst.addr": f"{address}:8080"})
    server.close()


async def test_scaled_to_zero_and_back(clusters):
    """Without Pods, ztunnel has no endpoint. A caller that asks the gateway anyway gets 503."""
    east, west, _ = clusters
    await west.deploy("reviews", 10)
    await joined(east, west)
    await until_capacity(east, 1)
    await until_answered(east, "west")

    await west.deploy("reviews")
    await until_capacity(east, 0)

    gateway = west.replicas[0]
    caller = Caller(gateway.hbone, east.front, GATEWAY_IDENTITY, "east-net")
    logged = {"code": 503, "flags": "UH", "reason": "no_healthy_upstream"}
    before, statuses = len(gateway.entries()), set()
    async with asyncio.timeout(PATIENCE):
        while not any(logged.items() <= entry.items() for entry in gateway.entries()[before:]):
            try:  # the gateway may get the change later than east
                await caller.request(f"{HOST}:80", ("spiffe://cluster.local/ns/shop/sa/reviews",), b"")
            except RefusedError as refused:
                statuses.add(refused.status)
            await asyncio.sleep(0.05)
    assert 503 in statuses
    await caller.close()

    await west.deploy("reviews", 11)
    await until_capacity(east, 1)
    assert await until_answered(east, "west") == f"west {west.block}.11 hello"


async def test_a_service_moves_to_a_third_cluster_and_fails_over_to_it(clusters):
    """The service runs in west and north, then only in north, then only in west.

    East always gets an answer.
    """
    east, west, north = clusters
    await west.deploy("reviews", 10)
    await north.deploy("reviews", 10, 11)
    await joined(east, west, north)
    await until_capacity(east, 3)

    seen = {(await east.request(HOST)).split()[0] for _ in range(30)}
    assert seen == {"west", "north"}

    await west.deploy("reviews")
    await until_capacity(east, 2)
    assert {(await east.request(HOST)).split()[0] for _ in range(6)} == {"north"}

    await north.deploy("reviews")
    await until_capacity(east, 0)
    await west.deploy("reviews", 12, 13)
    await until_capacity(east, 2)
    await until_answered(east, "west")
    assert {(await east.request(HOST)).split()[0] for _ in range(6)} == {"west"}


async def test_no_request_fails_when_a_pod_dies_unnoticed(clusters):
    """The control plane still lists the dead Pod, so the gateway retries the request with another Pod."""
    east, west, _ = clusters
    await west.deploy("reviews", 10, 11, 12)
    await joined(east, west)
    await until_capacity(east, 3)
    await until_answered(east, "west")
    await west.receivers[f"{west.block}.10"].stop()

    answers = [await east.request(HOST) for _ in range(30)]

    assert {answer.split()[1] for answer in answers} == {f"{west.block}.11", f"{west.block}.12"}
    await west.replicas[0].until_logged(31, route="exported", code=200)
    retried = [entry for entry in west.replicas[0].entries() if entry.get("attempts", 1) != 1]
    assert retried
    assert re.search(r"envoy_cluster_upstream_rq_retry\{.*reviews.*\} [1-9]", west.replicas[0].stats())


async def test_one_of_two_replicas_drains_under_load_and_no_request_fails(clusters):
    """East sends requests through a load balancer, which drops the replica once that is not ready."""
    east, west, _ = clusters
    await west.deploy("reviews", 10, 11, 12)
    west.own_gateway(1, 2, 9)
    await west.start()
    # long enough for a slow load balancer to notice, and for open requests to end
    drain = {"drain-notice-seconds": "5", "drain-seconds": "50"}
    replicas = [await west.replica(number, **drain) for number in (1, 2)]
    east.own_gateway(1)
    await east.start()
    balancers = {port: Balancer([port]) for port in (HBONE_PORT, PEERS_PORT)}
    async with AsyncExitStack() as stack:
        for port, balancer in balancers.items():
            balancer.hosts = [each.address for each in replicas]
            await balancer.start(f"{west.block}.9", port)
            stack.push_async_callback(balancer.close)
        east.link_through(west, 9)
        await east.connect()
        await until_capacity(east, 3)
        load = Load(east)
        stack.push_async_callback(load.stop)
        await load.make(50)
        assert len(balancers[HBONE_PORT].used) == 2

        def probe():
            eventually(lambda: replicas[0].status() != 200)
            for balancer in balancers.values():
                balancer.hosts = [replicas[1].address]

        code, _ = await asyncio.gather(replicas[0].stop(), asyncio.to_thread(probe))
        await load.make(20)
        assert (code, load.failed) == (0, []), "no request may fail during a drain"

        # Then a Pod is killed. The only requests that may fail are those that this Pod was answering.
        victim = west.receivers[f"{west.block}.12"]
        await victim.stop()
        await load.make(50)
    assert len(load.failed) <= victim.cut, load.failed


class Load:
    """Eight callers on four nodes. Each waits for its answer, so a slow machine builds up no backlog."""

    def __init__(self, cluster):
        self.done = 0
        self.failed: list[str] = []
        self._stopped = False
        self._callers = asyncio.gather(*(self._call(cluster, number % 4) for number in range(8)))

    async def make(self, requests):
        wanted = self.done + requests
        await until(lambda: self.done >= wanted, seconds=3 * PATIENCE)

    async def stop(self):
        self._stopped = True
        await self._callers

    async def _call(self, cluster, node):
        while not self._stopped:
            try:
                answer = await asyncio.wait_for(cluster.request(HOST, node=node), PATIENCE)
            except (HboneError, OSError) as error:
                answer = repr(error)
            if not answer.startswith("west"):
                self.failed.append(answer)
            self.done += 1
            await asyncio.sleep(0.3)
