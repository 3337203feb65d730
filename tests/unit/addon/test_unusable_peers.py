"""A peer that some callers cannot use takes no calls from one that works, and counts in no prediction."""

from functools import partial

import pytest
from msgspec.structs import replace

from peerd.limits import SELECTED_ACCOUNTS
from peerd.model.address import Locality
from peerd.model.changes import MirrorSyncChange, TrustChange
from peerd.model.federation import Capacity, Root, Trust
from tests.support.builders import attached
from tests.support.builders.kube_objects import GLOBAL
from tests.support.reported import Reported
from tests.support.rigs.addon import BY_RULE, GUARDED, ORDINARY, PROFILE, mesh_of, ours, twin
from tests.support.rigs.announcements import announce, protect
from tests.support.rigs.clusters import Cluster, config_map, node, put_all, sidecar, system
from tests.support.rigs.hop import ISSUER, attempts, choices, hop, hop_of_addon
from tests.support.rigs.routing import (
    HOST,
    SERVICE,
    Mesh,
    behind_waypoint,
    change,
    notes,
    percent,
    pods,
    reviews,
    scale,
    steered,
)
from tests.support.rigs.tenants import gateway_with_hop
from tests.support.rigs.two_waypoints import conditions

CLOSE = {"networking.istio.io/traffic-distribution": "PreferClose"}
OUTLIERS = attached.attached("DestinationRule", host=ORDINARY, trafficPolicy={"outlierDetection": {}})
CLUSTER_LOCAL = config_map(
    f"{PROFILE}serviceSettings: [{{settings: {{clusterLocal: true}}, hosts: [{ORDINARY}]}}]"
)
NOT_READ = MirrorSyncChange({"north": True})


def in_west():
    """All clusters prefer their region, and our nodes are in that of west."""
    theirs = partial(reviews, labels=BY_RULE, annotations=CLOSE)
    return mesh_of(ours(annotations=CLOSE), node("n", "west", "west-b"), objects=theirs)


def test_a_near_peer_with_too_many_accounts_for_a_mirror_replaces_no_far_one():
    mesh = in_west()
    accounts = tuple(f"spiffe://cluster.local/ns/shop/sa/a{n}" for n in range(SELECTED_ACCOUNTS.value + 1))
    announce(mesh, "west", identities=accounts)
    assert mesh.percent() == {"north": 100}


def test_a_zone_without_ready_pods_does_not_make_a_peer_near():
    mesh = in_west()
    idle = Capacity(network="north", locality=Locality("west", "west-b"), healthy=0)
    announce(mesh, "north", capacity=(*mesh.peers["north"].exports["shop/reviews"].capacity, idle))
    assert mesh.percent() == {"west": 100}


@pytest.mark.parametrize(("with_sidecars", "called"), [(["north"], {"north"}), (["north", "west"], set())])
def test_a_far_peer_keeps_its_calls_while_only_it_serves_sidecars(with_sidecars, called):
    mesh = in_west()
    for name in with_sidecars:
        change(mesh, name, *gateway_with_hop(), sidecar("old", "reviews", "10.7.0.1"))
    assert mesh.of_envoys(sidecar=True).keys() - {"west"} == called


def test_a_zone_without_ready_pods_or_without_a_gateway_gets_no_endpoint():
    mesh = Mesh()
    (usual,) = mesh.peers["west"].exports["shop/reviews"].capacity
    idle = Capacity(network="west", locality=Locality("west", "idle"), healthy=0)
    far = Capacity(network="elsewhere", locality=Locality("west", "far"), healthy=9)
    announce(mesh, "west", capacity=(usual, idle, far))
    assert {to.workload.locality.zone for to in mesh.targets()} == {"west-a", "north-a"}


def test_the_hop_never_retries_in_a_peer_that_has_closed_the_name():
    mesh = Mesh(hop())
    protect(mesh, "west", closed=(HOST,))
    assert {cluster for order in attempts(mesh) for cluster in order.split()} == {"north"}


def test_nor_in_a_peer_whose_link_has_no_address():
    mesh = Mesh(hop())
    mesh.link("west")
    assert {cluster for order in attempts(mesh) for cluster in order.split()} == {"north"}


@pytest.mark.parametrize("fields", [{"closed": (HOST, ORDINARY)}, {"only_by_grant": True}], ids=str)
def test_the_hop_replaces_our_waypoint_only_by_one_that_ztunnels_may_enter(fields):
    east = *put_all(*attached.waypoint(ready=False)), ours(GUARDED), *hop_of_addon()
    mesh = mesh_of(*east, objects=behind_waypoint)
    assert {to for order in choices(mesh.east, HOST) for to in order.split()} == {"west", "north"}
    protect(mesh, "west", **fields)
    assert {to for order in choices(mesh.east, HOST) for to in order.split()} == {"north"}


def test_envoys_do_not_take_the_hop_for_a_service_that_stays_in_the_cluster():
    assert mesh_of(ours(), *hop_of_addon(), CLUSTER_LOCAL).of_envoys() == {}


def failing_over(*east, **options):
    own = ours(GUARDED, annotations=notes(failover="west")), *pods("east", node="n"), node("n", "east", "a")
    return mesh_of(*own, *put_all(*attached.waypoint(), OUTLIERS), *east, **options)


@pytest.mark.parametrize(
    ("east", "flat", "cause"),
    [([], True, "it is on our network"), ([node("far", "south", "a")], False, "our nodes are not all in")],
)
def test_the_status_says_why_outlier_detection_has_no_standby(east, flat, cause):
    mesh = failing_over(*east, flat=flat)
    assert mesh.of_envoys() == {}
    assert Reported("NoFailoverOnErrors", cause) in mesh.east.problems(SERVICE)


def test_a_standby_that_envoys_may_not_call_anyway_is_not_missed():
    assert "NoFailoverOnErrors" not in failing_over(CLUSTER_LOCAL, flat=True).east.codes(SERVICE)


@pytest.mark.parametrize(("first", "has_standby"), [("region", True), ("zone", False)])
def test_a_standby_waits_behind_our_pods_only_if_envoys_first_compare_regions(first, has_standby):
    setting = {"localityLbSetting": {"failoverPriority": [f"topology.kubernetes.io/{first}"]}}
    policy = {"outlierDetection": {}, "loadBalancer": setting}
    mesh = failing_over(*put_all(attached.attached("DestinationRule", host=ORDINARY, trafficPolicy=policy)))
    assert bool(mesh.of_envoys()) == has_standby


def routed_to_twin():
    """Our route leads to `twin`, which only west runs."""
    own = ours(GUARDED), twin(BY_RULE), *put_all(*attached.waypoint(), attached.route(attached.to(twin=1)))
    mesh = mesh_of(*own, global_names=False)
    change(mesh, "west", twin(BY_RULE))
    return mesh


def test_a_backend_is_cut_off_while_istiod_does_not_read_its_only_peer():
    mesh = routed_to_twin()
    assert conditions(mesh.east)["Routed"].status == "True"
    mesh.east.apply([NOT_READ])
    assert (conditions(mesh.east)["Routed"].status, conditions(mesh.east)["Routed"].reason) == (
        "False",
        "BackendCutOff",
    )


def test_a_mirror_that_only_some_istiods_read_is_reported():
    mesh = mesh_of(ours(), MirrorSyncChange({"west": False, "north": True}))
    assert mesh.east.call_shares[f"shop/{ORDINARY}", "istio-system/west"].call_share.reason == "partly-taken"


def test_calls_fail_if_istiod_reads_only_the_mirror_of_a_standby():
    mesh = mesh_of(ours(annotations=notes(failover="west,north")), NOT_READ)
    assert conditions(mesh.east)["Routed"].status == "False"


def test_the_predicted_shares_of_envoys_leave_out_a_mirror_that_istiod_does_not_read():
    own = ours(GUARDED), *put_all(*attached.waypoint(), OUTLIERS), NOT_READ
    assert mesh_of(*own).east.federation[f"shop/{ORDINARY}"].called == ("north",)


@pytest.mark.parametrize("flat", [False, True])
def test_a_share_too_small_for_an_endpoint_gives_no_endpoint_the_weight_0(flat):
    mesh = Mesh([steered(weights="west=1,north=1000")], flat=flat)
    assert percent(mesh) == {"north": 100, "west": 0}
    assert all(workload.weight for workload in mesh.east.workloads_of(f"shop/{HOST}"))


def test_our_permission_to_steer_comes_before_that_of_the_link():
    mesh = Mesh([steered(allow_steering="false")])
    change(mesh, "west", steered(weights="west=100,north=0"))
    assert percent(mesh) == {"west": 50, "north": 50}


@pytest.mark.parametrize("own", ["", "rack"])
def test_a_subzone_comes_from_the_peers_pods_or_else_from_its_link(own):
    mesh = Mesh()
    mesh.link("west", "198.51.100.20", labels={"topology.istio.io/subzone": "hall"})
    announce(mesh, "west", capacity=(Capacity(network="west", locality=Locality("a", "b", own), healthy=2),))
    (west,) = (to.workload for to in mesh.targets() if to.workload.cluster_id == "west")
    assert west.locality == Locality("a", "b", own or "hall")


def distrust(mesh, objects):
    """Move west into a trust domain that we do not list."""
    west = mesh.peers["west"] = Cluster("west", [system("west"), *objects], trust_domain="west")
    west.info = replace(west.info, trust=Trust((Root("w", trust_domain="west"),), "w", signs=True))
    own = Trust((Root("e", trust_domain="cluster.local"),), "e", signs=True)
    mesh.east.apply([TrustChange(own, ISSUER)])
    change(mesh, "west")


def test_the_hop_never_retries_in_a_peer_that_would_refuse_our_certificates():
    mesh = Mesh(hop())
    distrust(mesh, reviews("west"))
    assert {cluster for order in attempts(mesh) for cluster in order.split()} == {"north"}


def test_nor_does_it_let_such_a_peer_replace_our_waypoint():
    east = *put_all(*attached.waypoint(ready=False)), ours(GUARDED), *hop_of_addon()
    mesh = mesh_of(*east, objects=behind_waypoint)
    distrust(mesh, behind_waypoint("west"))
    assert {to for order in choices(mesh.east, HOST) for to in order.split()} == {"north"}


def test_such_a_peer_replaces_no_farther_one():
    mesh = in_west()
    distrust(mesh, reviews("west", BY_RULE, annotations=CLOSE))
    assert (mesh.percent(), mesh.of_envoys().keys()) == ({"north": 100}, {"north"})


def test_a_farther_peers_sidecars_stand_by_if_envoys_can_eject_the_nearer_ones():
    mesh = in_west()
    for name in ("west", "north"):
        change(mesh, name, *gateway_with_hop(), sidecar("old", "reviews", "10.7.0.1"))
    before = mesh.of_envoys(sidecar=True).keys()
    mesh.east.apply(put_all(OUTLIERS))
    assert (before, mesh.of_envoys(sidecar=True).keys()) == ({"west"}, {"west", "north"})


def test_only_peers_with_a_waypoint_share_the_weights_while_ours_is_down():
    labels = GLOBAL | {"istio.io/use-waypoint": "wp"}
    own = *behind_waypoint("east", ready=False), steered(labels, weights="east=1,west=1,north=1")
    mesh = Mesh(own, objects=behind_waypoint)
    change(mesh, "north", *reviews("north"))
    assert percent(mesh) == {"west": 100}


def test_a_peer_on_our_network_counts_once_in_envoys_beside_a_subset_of_our_cluster():
    subsets = [{"name": "here", "labels": {"topology.istio.io/cluster": "east"}}]
    rule = attached.attached("DestinationRule", host=ORDINARY, subsets=subsets)
    own = ours(GUARDED, annotations=notes(weights="east=50,west=50")), *pods("east")
    mesh = mesh_of(*own, *put_all(*attached.waypoint(), rule), flat=True)
    scale(mesh, "west", 6)
    assert mesh.of_envoys() == {"west": 2}
    mesh.east.apply([CLUSTER_LOCAL])
    assert mesh.of_envoys() == {}


def test_a_near_peer_replaces_no_far_one_whose_sidecars_need_its_bridge():
    mesh, bridged = in_west(), ours(annotations=CLOSE | notes(bridge="*"))
    change(
        mesh,
        "north",
        *gateway_with_hop(),
        bridged,
        *pods("north", ready=False),
        sidecar("old", "reviews", "10.7.0.1"),
    )
    assert mesh.of_envoys(sidecar=True).keys() >= {"north"}
