"""Checks where ztunnel sends new connections while a cluster is drained (D47). Uses complete peerds."""

import asyncio
import random
from collections import Counter

import pytest

from peerd.model.federation import PeerState
from tests.support.builders.manifests import own_gateway
from tests.support.oracles.ztunnel_choice import Client, Ztunnel
from tests.support.reported import Reported
from tests.support.waiting import PATIENCE

HOST = "reviews.shop.mesh.internal"


@pytest.fixture
async def clusters(new_peerd):
    """East links to west and north, which each have twenty Pods of `reviews`."""
    by_name = {name: new_peerd(name) for name in ("east", "west", "north")}
    for name in ("west", "north"):
        by_name[name].service("reviews", 20)
        by_name["east"].link(name, by_name[name].peer_port)
    return by_name


def drain(cluster, weight):
    cluster.write("gateway", own_gateway(cluster.name, (), {"solo.io/draining-weight": weight}))


def connections(client, count=10_000):
    """Return how many of *count* new connections from east go to each cluster."""
    ztunnel = Ztunnel([*client.services.values(), *client.workloads.values()])
    targets = ztunnel.request(Client(network="east-net", cluster="east"), HOST, 80)
    weights = [float(each.share) for each in targets]
    names = [each.workload.cluster_id for each in targets]
    return Counter(random.Random(1).choices(names, weights, k=count))


async def test_an_annotation_takes_traffic_away_from_a_cluster_and_gives_it_back(clusters):
    east, west = clusters["east"], clusters["west"]
    await asyncio.gather(*(cluster.start() for cluster in clusters.values()))
    for name in ("west", "north"):
        await east.until_peer(name, lambda peer: peer.status.state is PeerState.LIVE)
    client = await east.ztunnel()

    async def until(share, what):
        def reached():
            counts = connections(client) if client.remote(f"shop/{HOST}") else Counter()
            return bool(counts["north"]) and abs(counts["west"] / counts.total() - share) < 0.015

        await client.until(reached, PATIENCE, what)

    await until(0.5, "both serve alike")
    drain(west, "75")
    await until(0.125, "a quarter of its half is left")
    assert east.peer("west").remote.draining == 75
    drain(west, "100")
    await until(0.0, "nothing is left")
    drain(west, "all")
    await until(0.5, "a wrong value drains nothing")
    assert Reported("InvalidKeyValue", "'all'") in west.peerd.problems.present()
