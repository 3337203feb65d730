"""Clusters that are drained for maintenance: which clusters still get new connections (decision D47)."""

from fractions import Fraction

import pytest

from peerd.api.peering.v1 import peering_pb2
from peerd.model.federation import Freshness
from peerd.model.mode import RunMode
from peerd.peering.core.resources import decode_federated_service, encode_federated_service
from peerd.xds.core.protobuf import decode_frame
from tests.support.oracles.ztunnel_choice import Client, RefusedError, Ztunnel
from tests.support.reported import Reported
from tests.support.rigs.addon import for_envoys
from tests.support.rigs.clusters import Cluster, gone, pod, remote_gateway, service, system
from tests.unit.derive.builders import GLOBAL, gateway

HOST = "reviews.shop.mesh.internal"
WEIGHT = "solo.io/draining-weight"
HALF = Fraction(1, 2)


def own_gateway(weight=""):
    return gateway("istio-eastwest", annotations={WEIGHT: weight})


def pods(cluster, count):
    block = sum(map(ord, cluster)) % 200
    return [pod(f"{cluster}-{n}", "reviews", f"10.{block}.0.{n + 1}") for n in range(count)]


class Mesh:
    """East is the caller. Each other cluster exports `reviews` with the given number of Pods."""

    def __init__(self, *, east=(), flat=False, mode=RunMode.NO_API_SERVER, **counts):
        self.flat = flat
        self.east = Cluster("east", [system(self.network("east")), *east], mode=mode)
        self.peers = {}
        for name, count in counts.items():
            objects = [system(self.network(name)), service("reviews", GLOBAL), *pods(name, count)]
            self.peers[name] = Cluster(name, objects)
            self.drain_link(name, "")
            self.drain(name, "")

    def network(self, name):
        return "flat" if self.flat else name

    def drain_link(self, name, weight):
        """Drain a cluster with an annotation on east's link."""
        address = f"198.51.100.{sum(map(ord, name)) % 200}"
        link = remote_gateway(name, self.network(name), address, annotations={WEIGHT: weight})
        self.east.apply([link])

    def drain(self, name, weight, freshness=Freshness.FRESH):
        """Drain a cluster with an annotation on its own gateway."""
        self.peers[name].apply([own_gateway(weight)])
        self.east.pull(name, self.peers[name], freshness)

    @property
    def shares(self):
        """Return the share of east's new connections that each cluster gets."""
        shares = {}
        client = Client(network=self.network("east"), cluster="east")
        for target in Ztunnel(self.east.addresses.values()).request(client, HOST, 80):
            name = target.workload.cluster_id
            shares[name] = shares.get(name, 0) + target.share
        return shares

    @property
    def problems(self):
        return self.east.problems("Service/shop/reviews")


@pytest.mark.parametrize(("pods_each", "weight"), [(1, 1), (1, 99), (2, 75), (3, 33), (50, 33)])
def test_draining_works_with_any_number_of_endpoints(pods_each, weight):
    left = (100 - weight) / 100
    for drain in (Mesh.drain, Mesh.drain_link):
        mesh = Mesh(west=pods_each, north=pods_each)
        assert mesh.shares == {"west": HALF, "north": HALF}
        drain(mesh, "west", str(weight))
        assert mesh.shares["west"] == pytest.approx(left / 2, abs=0.01)
    mesh.drain("west", str(weight))
    assert mesh.shares["west"] == pytest.approx(left**2 / 2, abs=0.01)
    mesh.drain("west", "0")
    mesh.drain_link("west", "")
    assert mesh.shares == {"west": HALF, "north": HALF}


def test_connections_move_to_clusters_that_are_not_drained():
    """A cluster drained by 40% keeps 60% of its share. If every cluster is drained, traffic still flows."""
    mesh = Mesh(west=5, north=3, south=2)
    mesh.drain("west", "40")
    assert mesh.shares == pytest.approx({"west": 0.3, "north": 0.42, "south": 0.28}, abs=0.01)
    mesh.drain("north", "50")
    assert 0.21 <= mesh.shares["north"] < 0.24
    mesh.drain("north", "100")
    assert mesh.shares == pytest.approx({"west": 0.6 * 5 / 7, "south": 4 / 7}, abs=0.01)
    mesh.drain("south", "40")
    assert 0.6 * 4 / 7 <= mesh.shares["south"] < 4 / 7


def test_a_drained_cluster_gets_no_new_connection_while_another_one_serves():
    mesh = Mesh(west=4, north=1)
    mesh.drain("west", "100")
    assert mesh.shares == {"north": 1}
    mesh.peers["north"].apply([gone("Pod", "shop", "north-0")])
    mesh.east.pull("north", mesh.peers["north"])
    assert mesh.shares == {"west": 1}


@pytest.mark.provokes("AllClustersDrained")
def test_if_all_clusters_are_drained_all_serve_and_the_service_has_a_problem():
    mesh = Mesh(west=3, north=1, east=[service("reviews")])
    mesh.drain("west", "100")
    assert mesh.problems == []
    mesh.drain_link("north", "100")
    assert mesh.shares == {"west": Fraction(3, 4), "north": Fraction(1, 4)}
    assert mesh.problems == [Reported("AllClustersDrained", HOST)]
    mesh.drain_link("north", "99")
    assert mesh.shares == {"north": 1}
    assert mesh.problems == []


def test_local_endpoints_come_first_and_a_drained_cluster_serves_its_own_callers():
    mesh = Mesh(west=2, east=[service("reviews", GLOBAL), *pods("east", 1)])
    mesh.drain("west", "100")
    assert mesh.shares == {"east": 1}
    mesh.east.apply([own_gateway("100")])
    assert mesh.shares == {"east": 1}
    mesh.drain("west", "0")
    assert mesh.shares == {"east": 1}
    mesh.east.apply([gone("Pod", "shop", "east-0")])
    assert mesh.shares == {"west": 1}


def test_a_drain_is_exact_beside_local_endpoints():
    anywhere = {"networking.istio.io/traffic-distribution": "Any"}
    own = service("reviews", GLOBAL, annotations=anywhere, created="2020-01-01T00:00:00Z")
    mesh = Mesh(west=8, north=8, east=[own, *pods("east", 4)])
    assert mesh.shares["east"] == Fraction(4, 20)
    mesh.drain("west", "75")
    assert mesh.shares == pytest.approx({"east": 0.3, "west": 0.1, "north": 0.6}, abs=0.001)


def test_endpoints_on_a_shared_network_are_drained_too():
    mesh = Mesh(west=2, north=2, flat=True)
    mesh.drain("west", "75")
    assert mesh.shares["west"] == pytest.approx(0.125, abs=0.01)
    mesh.drain("west", "100")
    assert mesh.shares == {"north": 1}
    mesh = Mesh(west=200, flat=True, east=[service("reviews", GLOBAL), *pods("east", 50)])
    mesh.drain("west", "75")
    assert mesh.shares["west"] == pytest.approx(0.2, abs=0.05)


def test_in_mode_addon_the_generated_entries_have_the_weights():
    mesh = Mesh(west=2, north=2, mode=RunMode.ADDON)
    mesh.drain("west", "75")
    weights = sorted(for_envoys(mesh.east, HOST).values())
    assert weights[0] / sum(weights) == pytest.approx(1 / 8, abs=0.01)
    mesh.drain("west", "100")
    assert len(for_envoys(mesh.east, HOST)) == 1


@pytest.mark.parametrize("value", ["101", "-1", "50%", "1.5", "all", "007", " 50"])
def test_an_invalid_weight_drains_nothing_and_is_reported(value):
    mesh = Mesh(west=1, north=1)
    mesh.drain_link("west", value)
    mesh.east.apply([own_gateway(value)])
    assert mesh.shares == {"west": HALF, "north": HALF}
    assert mesh.east.info.draining == 0
    problems = mesh.east.diagnostics.values()
    assert {each.object for each in problems} == {
        f"Gateway/istio-system/{each}" for each in ("west", "eastwest")
    }
    for problem in problems:
        assert problem.field == f"metadata.annotations[{WEIGHT}]"
        assert problem == Reported("InvalidKeyValue", repr(value))


def test_a_drain_changes_no_export_and_the_full_count_of_a_drained_peer_of_0_12_0_is_read():
    mesh = Mesh(west=8)
    export = mesh.peers["west"].exports["shop/reviews"]
    mesh.drain("west", "75")
    assert mesh.peers["west"].exports["shop/reviews"] == export
    message = peering_pb2.FederatedService.FromString(
        decode_frame(encode_federated_service(export).frame).payload
    )
    message.capacity[0].healthy, message.capacity[0].undrained = 2, 8
    assert decode_federated_service(message.SerializeToString()).capacity == export.capacity


def test_draining_a_cluster_without_endpoints_changes_nothing():
    mesh = Mesh(west=0)
    mesh.drain("west", "100")
    with pytest.raises(RefusedError):
        _ = mesh.shares
