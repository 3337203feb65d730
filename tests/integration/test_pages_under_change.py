"""All pages of a whole peerd answer while random changes arrive, with threads that switch very often."""

import asyncio
import sys
from random import Random

import pytest

from peerd.app import collector
from peerd.model.federation import PeerState
from tests.support.builders.manifests import own_gateway
from tests.support.waiting import background

CHANGES = 10
HOST = "reviews.shop.mesh.internal"
LINK = "istio-system/peer-west"


@pytest.fixture
async def _restless_threads(monkeypatch):
    """Also run the collector's checks, which look at the objects of all threads."""
    monkeypatch.setattr(collector, "_YOUNG_CHECK_SECONDS", 0.001)
    usual = sys.getswitchinterval()
    sys.setswitchinterval(1e-5)
    async with background(collector.collect_young_objects()):
        yield
    sys.setswitchinterval(usual)


@pytest.mark.usefixtures("_restless_threads")
async def test_every_page_answers_while_services_change_and_peers_are_drained(new_peerd):
    clusters = east, *peers = [new_peerd(name) for name in ("east", "west", "north")]
    for cluster in clusters:
        cluster.service("reviews", 5)
    for peer in peers:
        east.link(peer.name, peer.peer_port)
    await asyncio.gather(*(cluster.start() for cluster in clusters))
    for peer in peers:
        await east.until_peer(peer.name, lambda row: row.status.state is PeerState.LIVE)
    await east.ztunnel()
    # `probe` reads no table after it has begun, and waits for seconds between two answers.
    paths = [f"/debug/{name}?host={HOST}" for name in await east.page("/debug") if name != "probe"]
    paths += "/", f"/?name=shop/{HOST}", f"/?peer={LINK}", "/metrics"
    random = Random(1)
    for _ in range(CHANGES):
        revision = east.peerd.store.head
        while east.peerd.store.head == revision:
            drained, scaled = random.choice(peers), random.choice(clusters)
            weight = {"solo.io/draining-weight": random.choice(["0", "10", "75", "100"])}
            drained.write("gateway", own_gateway(drained.name, (), weight))
            scaled.service("reviews", random.randrange(6))
            scaled.service("ratings", random.randrange(3), everywhere=random.random() < 0.5, first=20)
            await asyncio.gather(*map(east.page, paths))
