"""Two whole peerds, linked over mutual TLS: a ztunnel of one cluster gets the services of the other."""

import asyncio
from ipaddress import ip_address, ip_network

import pytest

from peerd.app.parts import Parts
from peerd.app.peerd import Peerd
from peerd.model.address import NetworkAddress, TunnelProtocol
from peerd.model.federation import PeerState
from peerd.sources.base import SourceError
from peerd.sources.choose import choose
from tests.support.rigs.peerds import received
from tests.support.waiting import PATIENCE

HOST = "reviews.shop.mesh.internal"
NAME = f"shop/{HOST}"
POOLS = (ip_network("240.64.0.0/10"), ip_network("fdf0:6d65:7368::/48"))
IDENTITY = "spiffe://cluster.local/ns/shop/sa/reviews"


@pytest.fixture
async def clusters(new_peerd):
    """East and west, linked but not started. East has a local `web`. West has a global `reviews` (4 Pods)."""
    east, west = new_peerd("east"), new_peerd("west")
    east.service("web", 1, everywhere=False, first=90)
    west.service("reviews", 4)
    east.link("west", west.peer_port)
    west.link("east", east.peer_port)
    return east, west


async def peered(clusters):
    """Start both clusters, wait for the sync, and return a ztunnel of east that knows reviews."""
    east, west = clusters
    await east.start()
    await west.start()
    await east.until_peer("west", lambda peer: peer.status.state is PeerState.LIVE)
    await west.until_peer("east", lambda peer: peer.status.state is PeerState.LIVE)
    client = await east.ztunnel()
    await client.until(lambda: capacity(client) == 4 and NAME in client.services, PATIENCE, "reviews")
    return east, west, client


def remote(client):
    return client.remote(NAME)


def capacity(client):
    return sum(1 if each.capacity is None else each.capacity for each in remote(client))


def held(client):
    return client.services.get(NAME), remote(client)


async def test_ztunnel_gets_all_fields_of_a_service_that_only_a_peer_has(clusters):
    east, _, client = await peered(clusters)
    service = client.services[NAME]
    assert service.hostname == HOST
    vips = [ip_address(each.address) for each in service.addresses]
    assert sorted(vip.version for vip in vips) == [4, 6]
    assert all(any(vip in pool for pool in POOLS) for vip in vips)
    assert [port.service_port for port in service.ports] == [80]
    assert service.subject_alt_names == (IDENTITY,)
    (endpoint,) = remote(client)
    assert endpoint.capacity == 4
    assert endpoint.addresses == ()
    assert endpoint.network == "west-net"
    assert endpoint.tunnel_protocol is TunnelProtocol.HBONE
    gateway = endpoint.network_gateway
    assert gateway.destination == NetworkAddress("west-net", bytes((127, 0, 0, 1)))
    assert gateway.hbone_mtls_port == 15008
    assert {"web.shop.svc.cluster.local"} < {each.hostname for each in client.services.values()}
    assert not [uid for uid in client.workloads if uid.startswith("west//Pod")]
    assert east.peerd.problems.present() == ()

    # Before ztunnel sends data, it checks the outer tunnel's identity against the gateway's Workload.
    gateways = [each for each in client.workloads.values() if each.addresses == (bytes((127, 0, 0, 1)),)]
    assert {(each.network, each.namespace, each.service_account) for each in gateways} == {
        ("west-net", "istio-system", "istio-eastwest")
    }


async def test_scaling_in_a_peer_arrives(clusters):
    """A change from four Pods to two is sent at once (D20), and changes nothing else."""
    _, west, client = await peered(clusters)
    seen = len(client.messages)
    service = client.services[NAME]
    west.service("reviews", 2)
    await client.until(lambda: capacity(client) == 2, PATIENCE, "capacity 2")
    assert client.services[NAME] == service
    assert received(client, seen) == 1


async def test_a_restart_alone_withholds_nothing_of_our_own(clusters):
    """Changes of our own cluster are sent at once, even if a peer is missing (D13)."""
    east, west, client = await peered(clusters)
    before = held(client)
    await west.stop()
    await east.stop()
    east.delete("web")
    await east.start()
    resumed = await east.ztunnel(client)
    assert "east//Pod/shop/web-90" not in resumed.workloads
    assert "shop/web.shop.svc.cluster.local" not in resumed.services
    assert held(resumed) == before


async def test_withheld_removals_are_sent_once_the_peer_has_synced(clusters):
    """West deletes `reviews` while east is down. East learns that from its first sync with west (D13)."""
    east, west, client = await peered(clusters)
    await west.stop()
    await east.stop()
    east.state = east.root / "empty"
    west.delete("reviews")
    await east.start()
    resumed = await east.ztunnel(client)
    assert NAME in resumed.services
    await west.start()
    await resumed.until(lambda: held(resumed) == (None, []), PATIENCE, "the removal that was withheld")


async def test_imports_are_removed_if_their_gateway_was_deleted_while_peerd_was_down(clusters):
    """No remaining peer could own the imports, so the removal is not delayed."""
    east, west, client = await peered(clusters)
    await west.stop()
    await east.stop()
    east.delete("peer-west")
    await east.start()
    resumed = await east.ztunnel(client)
    await resumed.until(lambda: held(resumed) == (None, []), PATIENCE, "the removal")


async def test_a_peer_of_another_network_than_its_gateway_says_is_refused(clusters):
    east, west = clusters
    east.link("west", west.peer_port, network="elsewhere")
    await east.start()
    await west.start()
    row = await east.until_peer("west", lambda peer: peer.status.state is PeerState.REFUSED)
    assert "topology.istio.io/network says 'elsewhere'" in row.status.last_error
    assert "west-net" in row.status.last_error
    client = await east.ztunnel()
    assert NAME not in client.services
    east.link("west", west.peer_port)
    await client.until(lambda: capacity(client) == 4, PATIENCE, "reviews, once the label is right")


async def test_a_service_in_both_clusters_has_local_and_remote_endpoints(clusters):
    east, west = clusters
    east.service("reviews", 1, first=50)
    await east.start()
    await west.start()
    client, other = await east.ztunnel(), await west.ztunnel()
    await client.until(lambda: capacity(client) == 4, PATIENCE, "west's in east")
    await other.until(lambda: capacity(other) == 1, PATIENCE, "east's in west")
    addressed = [each.uid for each in client.endpoints(NAME) if each.addresses]
    assert addressed == ["east//Pod/shop/reviews-50"]
    local = client.endpoints("shop/reviews.shop.svc.cluster.local")
    assert [each.uid for each in local] == addressed


async def test_a_part_that_starts_late_and_fails_ends_peerd(clusters):
    async def broken(_tls):
        raise ZeroDivisionError

    east, _ = clusters
    config = east.config()
    peerd = Peerd(config, Parts(choose(config.source)))
    peerd.paths.run = broken
    try:
        await peerd.start()
        async with asyncio.timeout(PATIENCE):
            with pytest.raises(ZeroDivisionError):
                await peerd.finished()
    finally:
        await peerd.stop(0)


async def test_a_part_that_fails_while_others_still_start_ends_peerd(clusters, tmp_path):
    """`finished` raises the error of a broken source, no matter how early the source failed."""

    class Broken:
        async def run(self, _sink):
            raise SourceError("no such directory")

    east, _ = clusters
    peerd = Peerd(east.config(), Parts(Broken()))
    try:
        await peerd.start()
        async with asyncio.timeout(PATIENCE):
            with pytest.raises(SourceError, match="no such directory"):
                await peerd.finished()
    finally:
        await peerd.stop(0)
