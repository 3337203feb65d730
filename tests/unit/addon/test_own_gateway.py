"""A silent replica of our own gateway brings calls home only if our Pods may take them all."""

import pytest

from peerd.model.routing import Probed, ProbedAddress
from tests.support.builders.drafts import GATEWAY_IP, GATEWAY_POD_IP, running_gateway
from tests.support.builders.kube_objects import GLOBAL
from tests.support.rigs.addon import Addon, mesh_of, ours
from tests.support.rigs.hop import REPLICA_IPS, hop_of_addon
from tests.support.rigs.routing import FAILING, GOOD, HOST, RECOVERING, SERVICE, notes, pods
from tests.support.rigs.two_waypoints import conditions, write
from tests.support.rigs.versions import Versions, route

SECOND, CLUSTER_IPS = "10.1.255.3", (GATEWAY_IP, "10.97.255.1", "10.97.255.2")
FAILS, AWAY = "GatewayReplicaFailsCalls", notes(weights="east=0,west=100")


def add_replica(mesh, *, ready=True):
    pod = running_gateway(ready=ready, address=SECOND)[-1]
    pod["metadata"]["name"] = "second"
    write(mesh.east, pod)


def probe(mesh, health, *ips, gateway="eastwest"):
    """Give this result to those of the probed addresses that have one of the *ips*."""
    addresses = [to for _, _, to in mesh.east.hop_replicas if to.partition(":")[0] in ips]
    mesh.results(gateway, Probed(tuple(ProbedAddress(to, health) for to in addresses)))


def subset(annotations, east="v1"):
    """Return a mesh, and a function that gives west's per cent of the calls."""
    mesh = Versions(east, "v1 v1", annotations=annotations)
    write(mesh.east, route(v1=100))
    add_replica(mesh)
    return mesh, lambda: mesh.reached(version="v1").get("west v1", 0)


def mixed_name(annotations):
    mesh = Addon(ours(GLOBAL, annotations=annotations), *pods("east", 1))
    write(mesh.east, *running_gateway())
    add_replica(mesh)
    return mesh, lambda: mesh.percent(HOST).get("west", 0)


both_ways = pytest.mark.parametrize("way", [subset, mixed_name])


@pytest.mark.provokes("GatewayReplicaFailsCalls")
@both_ways
@pytest.mark.parametrize(
    "steering", [AWAY, notes(weights="east=25,west=75"), notes(failover="west", **{"min-ready": "2"})]
)
def test_steering_away_from_our_pods_holds_while_a_replica_answers(way, steering):
    mesh, west = way(steering)
    usual = west()
    assert usual >= 50
    for silent in ([SECOND], [SECOND, *CLUSTER_IPS]):
        probe(mesh, FAILING, *silent)
        assert (west(), mesh.east.codes(SERVICE)) == (usual, [FAILS])
        assert conditions(mesh.east)["Routed"].reason == "OwnGateway"
        assert mesh.east.world.served_names.affected()
    add_replica(mesh, ready=False)
    probe(mesh, RECOVERING, *CLUSTER_IPS)
    assert (west(), mesh.east.codes(SERVICE)) == (usual, [])


@both_ways
@pytest.mark.parametrize("silent", [(SECOND, GATEWAY_POD_IP), CLUSTER_IPS])
def test_calls_come_home_against_the_weights_if_none_can_pass(way, silent):
    mesh, west = way(AWAY)
    probe(mesh, FAILING, *silent)
    assert west() == 0
    assert FAILS not in mesh.east.codes(SERVICE)


@both_ways
def test_pods_that_have_half_of_the_calls_take_all_until_the_gateway_is_stable(way):
    mesh, west = way(notes(weights="east=50,west=50"))
    for health, share in ((FAILING, 0), (RECOVERING, 0), (GOOD, 50)):
        probe(mesh, health, SECOND)
        assert west() == share
        assert FAILS not in mesh.east.codes(SERVICE)


def test_a_subset_without_a_local_pod_keeps_its_peer_when_probes_of_the_cluster_ip_hit_the_silent_replica():
    mesh, west = subset({}, east="v2")
    probe(mesh, FAILING, SECOND, *CLUSTER_IPS)
    assert west() == 100
    assert FAILS in mesh.east.codes(SERVICE)


def test_calls_leave_a_hop_with_a_silent_replica_and_keep_their_weights():
    mesh = mesh_of(ours(annotations=AWAY), *pods("east", 1), *hop_of_addon())
    probe(mesh, FAILING, REPLICA_IPS[0], gateway="own")
    assert mesh.percent()["west"] >= 99
