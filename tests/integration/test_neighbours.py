"""Two whole peerds on one network, and a global name that survives its Service's deletion and a restart."""

import pytest

from peerd.model.federation import PeerState
from tests.support.waiting import PATIENCE

NAME = "shop/reviews.shop.mesh.internal"
LOCAL = "shop/reviews.shop.svc.cluster.local"
SYSTEM = """\
apiVersion: v1
kind: Namespace
metadata: {name: istio-system, labels: {topology.istio.io/network: shared}}
"""
TAKEOVER = """\
apiVersion: v1
kind: Service
metadata:
  name: reviews
  namespace: shop
  labels: {solo.io/service-takeover: "true"}
spec:
  clusterIP: 10.96.0.77
  selector: {app: reviews}
  ports: [{name: http, port: 80, targetPort: 8080}]
"""


@pytest.fixture
async def clusters(new_peerd):
    """Return east and west, not yet linked or started. West has a global `reviews` with two Pods."""
    east, west = new_peerd("east"), new_peerd("west")
    west.service("reviews", 2)
    return east, west


async def linked(east, west, network=""):
    """Start both clusters, wait until east is in sync with west, and return a ztunnel of east."""
    east.link("west", west.peer_port, network)
    west.link("east", east.peer_port, network)
    await west.start()
    await east.start()
    await east.until_peer("west", lambda peer: peer.status.state is PeerState.LIVE)
    return await east.ztunnel()


def endpoints(client, name):
    return [each for each in client.workloads.values() if any(s.service == name for s in each.services)]


async def test_on_one_network_each_pod_of_the_neighbour_is_an_endpoint(clusters):
    east, west = clusters
    east.write("system", SYSTEM)
    west.write("system", SYSTEM)
    client = await linked(east, west, "shared")
    await client.until(lambda: len(endpoints(client, NAME)) == 2, PATIENCE, "both Pods")
    assert {each.addresses for each in endpoints(client, NAME)} == {
        (bytes((10, 244, 0, 1)),),
        (bytes((10, 244, 0, 2)),),
    }
    assert {each.uid.rpartition(".")[0] for each in endpoints(client, NAME)} == {
        "autogenflat.west.shop.reviews-1",
        "autogenflat.west.shop.reviews-2",
    }
    west.service("reviews", 2, first=5)
    await client.until(
        lambda: {each.addresses[0][3] for each in endpoints(client, NAME)} == {5, 6}, PATIENCE, "the new ones"
    )


async def test_a_taken_over_name_outlives_its_service_and_a_restart_without_the_peer(clusters):
    """The state directory keeps the name (D23).

    The name gets a stable address, which differs from the ClusterIP of the deleted Service.
    """
    east, west = clusters
    east.write("reviews", TAKEOVER)
    client = await linked(east, west)
    await client.until(lambda: len(endpoints(client, LOCAL)) == 1, PATIENCE, "taken over")
    east.delete("reviews")
    await client.until(
        lambda: LOCAL in client.services and client.services[LOCAL].addresses[0].address[0] == 240,
        PATIENCE,
        "an address of its own",
    )
    await client.until(lambda: len(endpoints(client, LOCAL)) == 1, PATIENCE, "west's endpoints")
    address = client.services[LOCAL].addresses
    await west.stop()
    await east.stop()
    await east.start()
    again = await east.ztunnel()
    await again.until(lambda: len(endpoints(again, LOCAL)) == 1, PATIENCE, "after the restart")
    assert again.services[LOCAL].addresses == address
