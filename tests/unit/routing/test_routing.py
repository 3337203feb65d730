"""Where the calls of a name go when clusters have faults, as a model of ztunnel sees it (decision D60)."""

import pytest
from msgspec.structs import replace

from peerd.model.address import Locality
from peerd.model.changes import ImportedWorkloadChange, PeerChange
from peerd.model.diagnostic import Level
from peerd.model.federation import Freshness, PeerView
from peerd.model.kube.meta import ObjectKey
from peerd.model.mode import RunMode
from peerd.model.routing import DATA_PLANE, Affected, Effect, Probed, ProbedAddress, Reason
from peerd.observe.page import verdicts
from peerd.status.service_conditions import FEDERATED, REACHABLE, ROUTED
from tests.support.builders import kube_objects
from tests.support.oracles.ztunnel_choice import RefusedError
from tests.support.rigs.addon import Addon
from tests.support.rigs.clusters import gone, put, remote_gateway, service, system
from tests.support.rigs.routing import (
    ADDRESSES,
    FAILING,
    GOOD,
    HALVES,
    HOST,
    NAME,
    RECOVERING,
    Mesh,
    behind_waypoint,
    pods,
    reviews,
)
from tests.unit.derive.builders import GLOBAL, gateway

# -- clusters ------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("flat", [False, True])
def test_calls_go_to_the_healthiest_clusters_and_a_name_keeps_its_last_path(flat):
    mesh = Mesh(flat=flat)
    for west, north, expected in (
        (GOOD, FAILING, {"west": 1}),
        (GOOD, RECOVERING, HALVES),  # west alone is too small for north to wait
        (FAILING, RECOVERING, {"north": 1}),
        (FAILING, FAILING, HALVES),
        (GOOD, GOOD, HALVES),
    ):
        mesh.probed("west", west)
        mesh.probed("north", north)
        assert mesh.shares() == expected


@pytest.mark.parametrize("flat", [False, True])
def test_a_peer_whose_control_plane_alone_is_away_keeps_its_calls(flat):
    mesh = Mesh(flat=flat)
    mesh.east.pull("north", mesh.peers["north"], Freshness.STALE)
    assert mesh.shares() == HALVES
    assert mesh.east.changed == set()


def test_a_cluster_without_ready_pods_replaces_no_other():
    mesh = Mesh()
    mesh.probed("north", FAILING)
    mesh.peers["west"].apply(pods("west", ready=False))
    mesh.east.pull("west", mesh.peers["west"])
    assert mesh.shares() == {"north": 1}


def test_a_cluster_without_a_gateway_replaces_no_other():
    mesh = Mesh()
    mesh.probed("north", FAILING)
    mesh.link("west")
    assert mesh.shares() == {"north": 1}
    assert mesh.east.affected["istio-system/west"] == Affected(moved=1)


def test_our_own_pods_replace_failing_clusters_while_they_are_ready():
    mesh = Mesh(reviews("east"), flat=True)
    for name in ADDRESSES:
        mesh.probed(name, FAILING)
    assert mesh.shares() == {"east": 1}
    mesh.east.apply(pods("east", ready=False))
    assert mesh.shares() == HALVES


def test_a_dead_near_cluster_does_not_win():
    near = {"networking.istio.io/traffic-distribution": "PreferRegion"}
    mesh = Mesh(objects=lambda name: reviews(name, annotations=near))
    assert mesh.shares(locality=Locality("north")) == {"north": 1}
    mesh.probed("north", FAILING)
    assert mesh.shares(locality=Locality("north")) == {"west": 1}


def test_a_drained_cluster_replaces_a_dead_one():
    mesh = Mesh()
    mesh.link("west", ADDRESSES["west"], annotations={"solo.io/draining-weight": "100"})
    mesh.probed("north", FAILING)
    assert mesh.shares() == {"west": 1}


@pytest.mark.parametrize(("weight", "west"), [("100", 0), ("50", 0.25)])
def test_draining_works_while_all_probes_are_blocked(weight, west):
    mesh = Mesh()
    for name in ADDRESSES:
        mesh.probed(name, FAILING)
    mesh.link("west", ADDRESSES["west"], annotations={"solo.io/draining-weight": weight})
    assert mesh.shares()["west"] == pytest.approx(west, abs=0.01)


def test_while_nobody_has_answered_calls_do_not_crowd_into_clusters_that_are_not_probed_yet():
    mesh = Mesh()
    mesh.results("west", None)
    mesh.probed("north", FAILING)
    assert mesh.shares() == HALVES


def test_a_new_peerd_starts_from_the_status_of_the_link():
    mesh = Mesh()
    mesh.results("north", None)
    tree = kube_objects.remote_gateway("north", "north", ADDRESSES["north"])
    condition = {"type": DATA_PLANE, "status": "False", "reason": "Unreachable"}
    tree["status"] = {"addresses": tree["spec"]["addresses"], "conditions": [condition]}
    mesh.east.apply([put("Gateway", tree)])
    assert mesh.shares() == {"west": 1}
    mesh.probed("north", GOOD)
    assert mesh.shares() == HALVES


def test_without_steering_only_staleness_moves_calls():
    mesh = Mesh(probe_failover=False)
    mesh.probed("north", FAILING)
    assert mesh.shares() == HALVES
    mesh.east.pull("north", mesh.peers["north"], Freshness.STALE)
    assert mesh.shares() == {"west": 1}
    mesh.east.pull("west", mesh.peers["west"], Freshness.STALE)
    assert mesh.shares() == HALVES


def test_each_name_of_a_service_keeps_its_own_last_path():
    """Only north may serve the ordinary name, so that name stays with north."""
    takeover = {"istio.io/global": "true"}
    mesh = Mesh(objects=lambda name: reviews(name, takeover if name == "north" else GLOBAL))
    mesh.link("north", ADDRESSES["north"], annotations={"peering.peerd.io/allow-takeover": "true"})
    mesh.probed("north", FAILING)
    assert mesh.shares() == {"west": 1}
    assert mesh.shares("reviews.shop.svc.cluster.local") == {"north": 1}
    assert mesh.east.affected == {"istio-system/north": Affected(moved=1, failing=1)}


def test_istiod_gets_no_endpoints_of_a_dead_cluster():
    mesh = Addon()
    mesh.probed("north", FAILING)
    assert set(mesh.percent(HOST)) == set(mesh.of_envoys(HOST)) == {"west"}


# -- addresses -----------------------------------------------------------------------------------------------


def test_a_failing_address_gets_no_calls_and_its_cluster_keeps_its_share():
    mesh = Mesh()
    mesh.link("west", "198.51.100.20", "2001:db8::20")
    results = ProbedAddress("198.51.100.20:15008", GOOD), ProbedAddress("[2001:db8::20]:15008", FAILING)
    mesh.results("west", Probed(results))
    assert mesh.gateways() == set(ADDRESSES.values())
    assert mesh.shares() == HALVES


def test_a_host_name_is_replaced_by_its_answering_addresses_while_others_fail():
    mesh = Mesh()
    labels = {"topology.istio.io/network": "west"}
    mesh.east.apply([gateway("istio-remote", "gw.example.org", name="west", labels=labels)])
    mesh.results("west", Probed((ProbedAddress("gw.example.org:15008", GOOD, ("198.51.100.21",)),)))
    assert mesh.gateways() == {"198.51.100.21", ADDRESSES["north"]}
    assert mesh.shares() == HALVES
    mesh.results("west", Probed((ProbedAddress("gw.example.org:15008", GOOD),)))
    assert mesh.gateways() == {"gw.example.org", ADDRESSES["north"]}


# -- waypoints -----------------------------------------------------------------------------------------------


def test_calls_go_to_other_waypoints_while_ours_has_no_pod_and_never_past_a_waypoint():
    """North has no waypoint, and our own Pods are ready. Neither may get a call."""
    mesh = Mesh(
        behind_waypoint("east"), objects=lambda name: (reviews if name == "north" else behind_waypoint)(name)
    )
    assert mesh.shares() == {"east": 1}
    mesh.east.apply(behind_waypoint("east", ready=False))
    (target,) = mesh.targets()
    assert (target.workload.cluster_id, target.authority, target.problem) == ("west", f"{HOST}:80", "")
    assert "spiffe://cluster.local/ns/shop/sa/wp-west" in target.identities
    assert [(each.cluster, each.share, each.reason) for each in mesh.shown().clusters] == [
        ("east", 0, Reason.WAYPOINT_DOWN),
        ("north", 0, Reason.NO_WAYPOINT),
        ("west", 100, Reason.SERVING),
    ]
    assert mesh.shown().effect is Effect.MOVED

    mesh.peers["west"].apply([gone("Pod", "shop", "wp-west")])
    mesh.east.pull("west", mesh.peers["west"])
    with pytest.raises(RefusedError):
        mesh.targets()
    assert mesh.shown().effect is Effect.FAILING

    mesh.east.apply(behind_waypoint("east"))
    assert mesh.shares() == {"east": 1}


def test_calls_around_our_waypoint_leave_a_dead_cluster_too():
    mesh = Mesh(behind_waypoint("east", ready=False), objects=behind_waypoint)
    assert mesh.shares() == HALVES
    mesh.probed("north", FAILING)
    assert mesh.shares() == {"west": 1}


@pytest.mark.provokes("WaypointsNeedGateway")
def test_a_waypoint_on_our_network_needs_a_gateway_and_the_link_says_so():
    mesh = Mesh(flat=True, objects=behind_waypoint)
    assert mesh.east.problems("Gateway/istio-system/west") == []
    for name in ADDRESSES:
        mesh.link(name)
    assert "WaypointsNeedGateway" in mesh.east.codes("Gateway/istio-system/west")
    assert mesh.shown().effect is Effect.FAILING


# -- what users see ------------------------------------------------------------------------------------------


def test_status_and_page_say_where_calls_go_and_are_not_green_while_they_fail():
    mesh = Mesh([service("reviews", GLOBAL)], mode=RunMode.STANDALONE)
    assert mesh.conditions()[ROUTED] == ("True, AsUsual", f"calls to {HOST} go to north, west")

    mesh.probed("north", FAILING)
    assert mesh.conditions()[ROUTED] == (
        "True, Moved",
        f"calls to {HOST} go to west; north does not answer probes",
    )
    assert "north (unreachable), west" in mesh.conditions()[FEDERATED][1]
    (finding,) = verdicts.served_name(mesh.shown())
    assert (finding.state, finding.message) == ("moved", "north does not answer probes; calls go to west")
    assert mesh.east.affected == {"istio-system/north": Affected(moved=1)}
    assert mesh.east.world.served_names.affected() == [NAME]

    mesh.probed("west", FAILING)
    assert mesh.conditions()[ROUTED][0] == mesh.conditions()[REACHABLE][0] == "False, NoWay"
    assert verdicts.served_name(mesh.shown())[0].severity is Level.ERROR
    assert set(mesh.east.affected.values()) == {Affected(failing=1)}


def test_the_status_says_if_no_cluster_has_an_endpoint():
    mesh = Mesh(objects=lambda _name: [service("reviews", GLOBAL)], mode=RunMode.STANDALONE)
    assert mesh.conditions()[ROUTED] == ("False, NoEndpoints", f"no cluster has a ready endpoint for {HOST}")


@pytest.mark.parametrize("network", ["elsewhere", "east"])
def test_endpoints_in_a_network_that_the_peer_has_left_take_no_last_path_away(network):
    """A peer's description arrives before its services, which still name the old network."""
    mesh, link = Mesh(), ObjectKey("istio-system", "west")
    mesh.probed("north", FAILING)
    west = mesh.peers["west"]
    west.apply([system(network)])
    moved = PeerChange(link, PeerView(link, west.info, Freshness.FRESH))
    mesh.east.apply([remote_gateway("west", network, ADDRESSES["west"]), moved])
    assert mesh.shares() == {"north": 1}
    mesh.east.pull("west", west)
    assert mesh.shares() == {"west": 1}


def test_pods_in_a_domain_that_the_peer_has_left_take_no_last_path_away():
    """A peer's services arrive before its Pods, which still name the old host."""
    mesh, link = Mesh(flat=True), ObjectKey("istio-system", "west")
    mesh.probed("north", FAILING)
    present = mesh.peers["west"].flat_exports
    for uid, pod in present.items():
        old = replace(pod.services[0], service=NAME.replace(".mesh.", ".green."))
        mesh.east.apply([ImportedWorkloadChange(link, uid, replace(pod, services=(old,)))])
    assert mesh.shares() == {"north": 1}
    mesh.east.apply([ImportedWorkloadChange(link, uid, pod) for uid, pod in present.items()])
    assert mesh.shares() == {"west": 1}
