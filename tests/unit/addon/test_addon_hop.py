"""In mode addon, the model of istiod leads callers to the local hop, whose routes then choose the cluster."""

import pytest

from peerd.addon.routing.assignment import MESH_LOCALITY_RULE
from peerd.model.changes import MirrorSyncChange
from peerd.model.routing import Probed, ProbedAddress
from tests.support.builders.kube_objects import kube_object
from tests.support.rigs.addon import (
    GUARDED,
    IN_MESH,
    ORDINARY,
    PROFILE,
    for_envoys,
    for_ztunnels,
    mesh_of,
    ours,
)
from tests.support.rigs.clusters import config_map, gone, put, remote_gateway, sidecar, system
from tests.support.rigs.hop import REPLICA_IPS, SERVICE_IP, choices, codes, gateway, hop_of_addon, replica
from tests.support.rigs.routing import FAILING, GOOD, HOST, behind_waypoint, change, notes, pods, scale
from tests.support.rigs.tenants import gateway_with_hop

PEERS, HOP = {"west": 50, "north": 50}, {"hop": 100}
both_names = pytest.mark.parametrize("host", [ORDINARY, HOST])


@both_names
def test_the_death_of_a_peer_changes_only_the_routes_of_the_hop(host):
    mesh = mesh_of(ours(), *hop_of_addon())
    scale(mesh, "north", 6)
    assert (mesh.percent(host), set(mesh.of_envoys(host))) == (HOP, {"hop"})
    assert choices(mesh.east, host) == {"west north west": 1, "north west north": 3}
    assert not codes(mesh)
    assert not mesh.east.codes("Service/istio-system/own-hop")
    before = dict(mesh.east.mirrored), dict(mesh.east.generated)
    mesh.probed("west", FAILING)
    assert choices(mesh.east, host) == choices(mesh.east, host, envoy=True) == {"north north": 1}
    assert (mesh.east.mirrored, mesh.east.generated) == before


@pytest.mark.parametrize("own_pods", [0, 2])
@pytest.mark.parametrize("steering", [{}, {"weights": "east=2,west=1,north=5"}, {"failover": "north,west"}])
@both_names
def test_shares_and_status_are_as_without_the_hop(host, steering, own_pods):
    objects = ours(annotations=notes(**steering)), *pods("east", own_pods)
    plain, mesh = mesh_of(*objects), mesh_of(*objects, *hop_of_addon())
    for health in (GOOD, FAILING):
        plain.probed("north", health)
        mesh.probed("north", health)
        shares, weights = mesh.percent(host), choices(mesh.east, host)
        if part := shares.pop("hop", 0) / sum(weights.values()):
            shares |= {order.split()[0]: part * weight for order, weight in weights.items()}
        assert shares == pytest.approx(plain.percent(host), abs=1)
        assert (mesh.conditions(), mesh.east.call_shares) == (plain.conditions(), plain.east.call_shares)


def test_our_waypoint_reaches_the_sidecars_behind_a_peers_bridge_as_without_the_hop():
    objects = *behind_waypoint("east"), ours(GUARDED), *pods("east", ready=False)
    bridged = ours(annotations=notes(bridge="*")), sidecar("old", "reviews", "10.7.0.1")
    plain, mesh = mesh_of(*objects), mesh_of(*objects, *hop_of_addon())
    for changed in (plain, mesh):
        change(changed, "west", *gateway_with_hop(), *pods("west", ready=False), *bridged)
    first = {order.split()[0] for order in choices(mesh.east, ORDINARY, envoy=True)}
    assert first == plain.of_envoys().keys() == {"west", "north"}


def test_envoys_keep_the_weight_of_each_peer_on_a_port_that_the_service_has():
    mesh = mesh_of(ours(), *pods("east"), *hop_of_addon())
    assert mesh.of_envoys() == {"hop": 4}
    _, *ports = mesh.east.hop_services["istio-system/own"]
    assert for_envoys(mesh.east, ORDINARY).keys() == {f"{SERVICE_IP}:{port}" for port in ports}


def test_ztunnels_accept_each_cluster_that_a_retry_may_reach():
    steered = ours(annotations=notes(weights="east=1,west=3"))
    mesh = mesh_of(steered, *pods("east", account="ours"), *hop_of_addon())
    change(mesh, "north", *pods("north", account="spare"))
    assert choices(mesh.east, ORDINARY) == {"west east north west": 1}
    (far,) = (target for target in mesh.targets() if not target.workload.addresses)
    assert {identity.rpartition("/")[2] for identity in far.identities} == {"ours", "reviews", "spare"}


def test_a_link_without_the_hop_keeps_its_share():
    mesh = mesh_of(ours(), *hop_of_addon())
    scale(mesh, "north", 6)
    mesh.link("west", "198.51.100.20", annotations=notes(local_hop="false"))
    for host in (ORDINARY, HOST):
        assert (mesh.percent(host), mesh.of_envoys(host)) == ({"west": 25, "hop": 75}, {"west": 2, "hop": 6})
        assert choices(mesh.east, host) == {"north west north": 1}


@pytest.mark.provokes("HopNotForEnvoys")
@pytest.mark.parametrize(
    "spec",
    [
        {"subsets": [{"name": "west", "labels": {"topology.istio.io/cluster": "west"}}]},
        {"trafficPolicy": {"outlierDetection": {"consecutive5xxErrors": 1}}},
        {"trafficPolicy": {"loadBalancer": {"consistentHash": {"useSourceIp": True}}}},
    ],
)
@both_names
def test_envoys_call_directly_if_a_rule_chooses_the_cluster(host, spec):
    def rule(target):
        return put(
            "DestinationRule", kube_object("DestinationRule", "r", "doors", spec={"host": target} | spec)
        )

    mesh = mesh_of(ours(), *hop_of_addon(), rule("*"))
    assert set(mesh.of_envoys(host)) == {"hop"}
    mesh.east.apply([rule(host)])
    assert (mesh.percent(host), mesh.of_envoys(host)) == (HOP, {"west": 2, "north": 2})
    assert codes(mesh) == {("own", "HopNotForEnvoys")}
    written = dict(mesh.east.generated)
    mesh.probed("west", FAILING)
    assert (mesh.of_envoys(host), mesh.east.generated) == ({"north": 2}, written)


def test_envoys_call_directly_if_the_mesh_distributes_requests_by_locality():
    setting = config_map("localityLbSetting: {distribute: [{from: '*', to: {west/*: 70, north/*: 30}}]}")
    mesh = mesh_of(ours(), *hop_of_addon(), setting)
    assert (set(mesh.of_envoys()), codes(mesh)) == (set(PEERS), {("own", "HopNotForEnvoys")})
    (problem,) = (each for each in mesh.east.diagnostics.values() if each.code == "HopNotForEnvoys")
    assert f"{MESH_LOCALITY_RULE} chooses among the clusters" in problem.message


@pytest.mark.provokes("HopServiceUnusable")
def test_calls_go_directly_while_the_service_could_lose_some():
    mesh = mesh_of(ours(), *hop_of_addon())

    def expect_direct(code):
        assert (mesh.percent(), mesh.percent(HOST), set(mesh.of_envoys())) == (PEERS, PEERS, set(PEERS))
        assert codes(mesh) == {("own", code)}

    for silent in (f"{SERVICE_IP}:15008", "10.0.9.1:15007"):
        assert ("istio-system", "own", silent) in mesh.east.hop_replicas
        mesh.results("own", Probed((ProbedAddress(silent, FAILING),)))
        expect_direct("HopServiceUnusable")
    mesh.east.apply([replica(1, ready=False)])
    assert mesh.percent() == HOP
    mesh.east.apply([replica(2, ready=False)])
    expect_direct("HopHasNoReplica")
    mesh.east.apply([replica(2), gone("Service", "istio-system", "own-hop")])
    expect_direct("HopServiceUnusable")


@pytest.mark.parametrize("host", [ORDINARY, HOST])
def test_ztunnels_dial_the_ready_pods_with_the_hop_because_machines_reach_no_cluster_ip(host):
    mesh = mesh_of(ours(), *hop_of_addon(), replica(3, ready=False), replica(4, ports={}))
    assert mesh.dialled(host).keys() == set(REPLICA_IPS)


def test_ztunnels_dial_the_cluster_ip_if_istiod_does_not_see_the_pods():
    only_shop = config_map(f"{PROFILE}discoverySelectors: [{{matchLabels: {IN_MESH}}}]")
    assert mesh_of(ours(), *hop_of_addon(), only_shop).dialled().keys() == {SERVICE_IP}


def test_the_service_and_the_routes_stay_until_the_last_replica_has_gone():
    mesh = mesh_of(ours(), *hop_of_addon())
    mesh.east.apply([gateway("false")])
    assert mesh.percent() == PEERS
    assert mesh.east.hop_services
    assert choices(mesh.east, ORDINARY)
    mesh.east.apply([gone("Pod", "istio-system", f"own-{number}") for number in (1, 2)])
    assert (mesh.east.hop_services, mesh.east.hop_routes) == ({}, {})


def test_ztunnels_keep_all_gateways_while_they_switch():
    """Istiod updates their endpoints later than the gateways."""
    mesh = mesh_of(ours(), *hop_of_addon("per-link"))

    def gateways():
        return {uid for uid in for_ztunnels(mesh.east) if uid.startswith("NetworkGateway/")}

    before = gateways()
    assert any("/peerd-hop.west/" in uid for uid in before)
    for value, shares in (("true", HOP), ("false", PEERS)):
        mesh.east.apply([gateway(value)])
        assert (mesh.percent(), gateways()) == (shares, before)


def test_no_pod_is_replaced_while_ztunnels_switch():
    mesh = mesh_of(ours(), *hop_of_addon("per-link"))
    change(mesh, "north", *pods("north", account="other", node="n"))
    seen = []
    for value in ("per-link", "true", "false"):
        mesh.east.apply([gateway(value)])
        seen.append({item for item in mesh.east.mirrored.items() if item[0][1] == "pods"})
    before, during, after = seen
    assert during
    assert during <= before == after


@pytest.mark.provokes("HopOnOtherGateway")
def test_only_the_gateway_that_peers_know_has_the_hop():
    mesh = mesh_of(ours(), *hop_of_addon(), gateway(name="second"))
    assert (mesh.percent(), codes(mesh)) == (HOP, {("second", "HopOnOtherGateway")})


def test_the_hop_serves_other_ports_on_a_shared_network_and_avoids_dead_addresses():
    mesh, link = mesh_of(ours()), "istio-system/north"
    mesh.east.apply([remote_gateway("north", "west", "198.51.100.30", "198.51.100.31", data=30008)])
    change(mesh, "north", system("west"))
    mesh.results("north", Probed((ProbedAddress("198.51.100.31:30008", FAILING),)))
    mesh.east.apply([MirrorSyncChange({"west": True, "north": True})])  # not the mirror of the nodes
    expected = {"ClustersShareNetwork", "DeadAddressStillUsed"}
    assert set(mesh.east.codes(f"Gateway/{link}")) == expected
    mesh.east.apply(hop_of_addon())
    assert (mesh.percent(), set(mesh.of_envoys()), mesh.east.codes(f"Gateway/{link}")) == (HOP, {"hop"}, [])
    assert mesh.east.hop_targets[link].addresses == (("198.51.100.30", 30008),)
