"""A peer learns of a name only when a real Envoy can serve it (D121)."""

import asyncio
import os
import signal

import pytest

from peerd.peering.core import new_offers
from tests.support.rigs.gateways import GatewayCluster, call_through
from tests.support.waiting import until

HOST, RATINGS = "reviews.shop.mesh.internal", "ratings.shop.mesh.internal"


@pytest.fixture
async def linked(new_peerd):
    east, west = (new_peerd(name, GatewayCluster) for name in ("east", "west"))
    west.own_gateway(1)
    await west.deploy("ratings", 9)
    await west.deploy("reviews", 10, everywhere=False)
    east.link("west", west.peer_port)  # past the gateway, so that east hears of west while Envoy stands still
    await west.start()
    await east.start()
    gateway = await west.replica(1)
    await east.connect()
    await until(lambda: is_known(east, RATINGS))
    return east, west, gateway


def is_known(cluster, host):
    return f"shop/{host}" in cluster.discovery.services


async def test_a_label_reaches_the_peer_only_after_a_slow_gateway(linked):
    east, west, gateway = linked
    os.kill(gateway.envoy, signal.SIGSTOP)
    try:
        await west.deploy("reviews", 10)
        await asyncio.sleep(2)
        assert not is_known(east, HOST)
    finally:
        os.kill(gateway.envoy, signal.SIGCONT)
    await until(lambda: is_known(east, HOST))
    answer = await call_through(
        gateway, east.front, f"{HOST}:80", ["spiffe://cluster.local/ns/shop/sa/reviews"]
    )
    assert answer.startswith(b"west")


async def test_no_export_waits_at_a_start_because_peers_would_take_it_for_withdrawn(linked, monkeypatch):
    east, west, _ = linked
    await west.stop()
    await west.deploy("reviews", 10)
    for wait in ("_SHORTEST_SECONDS", "_LONGEST_SECONDS", "_LONGEST_FOR_NAMES"):
        monkeypatch.setattr(new_offers, wait, 3600)
    await west.start()
    await until(lambda: is_known(east, HOST) and is_known(east, RATINGS))
