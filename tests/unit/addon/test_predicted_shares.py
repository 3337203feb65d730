"""In unusual set-ups too, the status and `explain` say where calls really go, and why a peer gets none."""

import pytest

from peerd.model.address import Locality, Scope
from peerd.model.routing import Reason
from peerd.model.ztunnel_features import closeness
from tests.support.builders import attached
from tests.support.builders.drafts import ANY, running_gateway
from tests.support.builders.kube_objects import GLOBAL, kube_object
from tests.support.reported import Reported
from tests.support.rigs.addon import (
    BY_RULE,
    GUARDED,
    ORDINARY,
    PROFILE,
    mesh_of,
    ours,
    twin,
    with_sidecars,
)
from tests.support.rigs.announcements import announce
from tests.support.rigs.clusters import config_map, node, put_all, remote_gateway, service, sidecar, system
from tests.support.rigs.routing import ADDRESSES, HOST, SERVICE, Mesh, change, notes, pods, scale

CLOSE = {"networking.istio.io/traffic-distribution": "PreferClose"}
NO_SCOPE_RULE = config_map("{}")
STICKY = {"loadBalancer": {"consistentHash": {"httpHeaderName": "x-user"}}}
OUTLIERS = {"outlierDetection": {}}


def rule(namespace="shop", name="rule", **spec):
    return attached.attached("DestinationRule", name, namespace, host=ORDINARY, **spec)


def reason(mesh, host=ORDINARY, peer="west"):
    found = mesh.east.call_shares.get((f"shop/{host}", f"istio-system/{peer}"))
    return found.call_share.reason if found else Reason.SERVING


@pytest.mark.parametrize(("ends_at_network", "met"), [(False, (False, True)), (True, (False, False))])
def test_a_region_counts_in_another_network_only_for_newer_ztunnels(ends_at_network, met):
    scopes = Scope.NETWORK, Scope.REGION
    assert closeness(scopes, lambda scope: scope is Scope.REGION, ends_at_network=ends_at_network) == met


@pytest.mark.parametrize(
    ("east", "expected"),
    [
        ([ours(GLOBAL)], Reason.NO_SCOPE_RULE),
        ([ours(GLOBAL | {"istio.io/use-waypoint": "wp"}), *put_all(*attached.waypoint())], Reason.SERVING),
        ([ours(GLOBAL), *pods("east")], Reason.FARTHER),
    ],
    ids=["ztunnels", "our waypoint", "our Pods"],
)
def test_a_global_name_misses_the_scope_rule_only_where_ztunnels_would_call_a_mirror(east, expected):
    assert reason(mesh_of(*east, NO_SCOPE_RULE), HOST) is expected


def test_behind_our_waypoint_all_callers_have_the_waypoints_shares():
    own = ours(GUARDED, annotations=CLOSE), node("n", "west", "west-a"), *put_all(*attached.waypoint())
    names = mesh_of(*own, flat=True).east.world.served_names
    far = Locality("north", "north-a")
    assert names.weights(f"shop/{ORDINARY}", far) == names.weights(f"shop/{ORDINARY}", None)


def test_a_synthetic_waypoint_leads_ztunnels_to_no_peer_on_our_network():
    mesh = mesh_of(ours(GLOBAL, annotations=ANY), *pods("east", 1), *put_all(*running_gateway()))
    mesh.east.apply([remote_gateway("west", "east", ADDRESSES["west"])])
    change(mesh, "west", system("east"))
    predicted = mesh.east.world.served_names.weights(f"shop/{HOST}", None)
    assert predicted.keys() == mesh.percent(HOST).keys() == {"east", "north"}


def test_a_peer_without_the_address_of_a_gateway_is_named_as_the_cause():
    mesh = Mesh([ours(GLOBAL)])
    scale(mesh, "north", 0)
    mesh.link("west")
    assert Reported("PeersLeftOut", f"west {Reason.NO_GATEWAY.text}") in mesh.east.problems(SERVICE)


def test_so_is_a_peer_on_our_network_that_has_sent_no_address_yet():
    mesh = Mesh([ours(GLOBAL)], flat=True)
    scale(mesh, "north", 0)
    mesh.peers["west"].flat_exports.clear()
    mesh.peers["west"].segment_flat_exports.clear()
    change(mesh, "west")
    assert Reported("PeersLeftOut", "west has not sent the addresses") in mesh.east.problems(SERVICE)


def test_a_link_that_imports_the_namespace_is_not_blamed_for_a_foreign_domain():
    mesh = Mesh([ours(GLOBAL)])
    scale(mesh, "north", 0)
    mesh.link("west", ADDRESSES["west"], annotations=notes(import_namespaces="shop"))
    announce(mesh, "west", global_host="reviews.shop.other.example")
    assert Reported("PeersLeftOut", "its link does not accept") in mesh.east.problems(SERVICE)


def test_sticky_sessions_are_reported_for_a_peer_with_only_sidecars():
    mesh = with_sidecars()
    scale(mesh, "north", 0)
    mesh.east.apply(put_all(rule(trafficPolicy=STICKY)))
    assert Reported("SessionsNotSticky", "west") in mesh.east.problems(SERVICE)


def test_the_rule_with_outlier_detection_is_named_among_several():
    subsets = [{"name": "a"}, {"name": "b", "trafficPolicy": OUTLIERS}]
    http = [{"route": [{"destination": {"host": ORDINARY, "subset": to}, "weight": 50} for to in "ab"]}]
    virtual = attached.attached("VirtualService", hosts=[ORDINARY], http=http)
    own = ours(GUARDED, annotations=notes(failover="west")), *pods("east")
    mesh = mesh_of(*own, *put_all(*attached.waypoint(), rule(subsets=subsets), virtual))
    assert Reported("NoFailoverOnErrors", "DestinationRule shop/rule") in mesh.east.problems(SERVICE)


@pytest.mark.parametrize(("in_subset", "warns"), [(False, True), (True, False)])
def test_an_ingress_rule_makes_a_larger_peer_stand_by_unless_it_is_for_an_unused_subset(in_subset, warns):
    spec = (
        {"subsets": [{"name": "a", "trafficPolicy": OUTLIERS}]} if in_subset else {"trafficPolicy": OUTLIERS}
    )
    backends = [{"backendRefs": [{"name": "reviews", "namespace": "shop", "port": 80}]}]
    door = attached.attached("HTTPRoute", "door", "edge", parentRefs=[{"name": "public"}], rules=backends)
    mesh = mesh_of(ours(), *pods("east", 1), *put_all(door, rule("edge", **spec)))
    assert ("LargerPeerStandsBy" in mesh.east.codes(SERVICE)) == warns


def routed_to(backends, *east):
    own = (
        ours(GUARDED),
        twin(BY_RULE),
        *put_all(*attached.waypoint(), attached.route(attached.to(**backends))),
    )
    mesh = mesh_of(*own, *east, global_names=False)
    change(mesh, "west", twin(BY_RULE))
    return mesh


def served_by(mesh):
    return [each.clusters for each in mesh.east.federation[f"shop/{ORDINARY}"].routes.backends]


def test_a_backend_is_served_by_a_peer_that_lacks_a_port_which_only_ztunnels_need():
    ports = [attached.HTTP, {"name": "admin", "port": 81}]
    mesh = routed_to({"twin": 1}, *pods("east"))
    mesh.east.apply([service("twin", BY_RULE, ports=ports, selector={"app": "reviews"})])
    assert served_by(mesh) == ["this cluster, west"]


@pytest.mark.parametrize(("weight", "warns"), [(0, False), (10, True)])
def test_a_subset_of_a_standby_is_reported_only_once_it_has_a_share(weight, warns):
    subsets = [{"name": "west", "labels": {"topology.istio.io/cluster": "west"}}]
    shares = [
        {"destination": {"host": ORDINARY}, "weight": 100 - weight},
        {"destination": {"host": ORDINARY, "subset": "west"}, "weight": weight},
    ]
    virtual = attached.attached("VirtualService", hosts=[ORDINARY], http=[{"route": shares}])
    own = ours(GUARDED, annotations=notes(failover="west")), *pods("east")
    mesh = mesh_of(*own, *put_all(*attached.waypoint(), rule(subsets=subsets), virtual))
    assert ("SubsetGetsNoCalls" in mesh.east.codes(SERVICE)) == warns


@pytest.mark.parametrize("own_pods", [0, 2])
def test_a_backend_whose_own_waypoint_is_down_is_still_served_by_its_pods(own_pods):
    gateway, *_ = attached.waypoint()
    gateway["metadata"]["name"] = "down"
    gateway["status"]["addresses"][0]["value"] = "down.shop.svc.cluster.local"
    mesh = routed_to({"twin": 1}, *pods("east", own_pods), *put_all(gateway), service("down", ports=(15008,)))
    mesh.east.apply([twin(BY_RULE | {"istio.io/use-waypoint": "down"})])
    change(mesh, "west", twin(GUARDED), *put_all(*attached.waypoint()))
    (clusters,) = served_by(mesh)
    assert ("this cluster" in clusters) == bool(own_pods)


def test_a_share_that_is_rounded_away_is_no_missed_standby_if_envoys_may_not_call_the_peer():
    settings = f"serviceSettings: [{{settings: {{clusterLocal: true}}, hosts: [{ORDINARY}]}}]"
    own = ours(GUARDED, annotations=notes(weights="east=999,west=1")), sidecar("old", "reviews", "10.7.0.1")
    mesh = mesh_of(*own, *put_all(*attached.waypoint(), rule(trafficPolicy=OUTLIERS)), global_names=False)
    assert Reported("NoFailoverOnErrors", "rounded to 0") in mesh.east.problems(SERVICE)
    mesh.east.apply([config_map(PROFILE + settings)])
    assert "NoFailoverOnErrors" not in mesh.east.codes(SERVICE)


def test_a_name_stays_here_if_our_gateway_admits_chosen_clusters_and_cannot_tell_our_callers():
    mesh = mesh_of(ours(GLOBAL, annotations=ANY), *pods("east", 1), *put_all(*running_gateway()))
    assert mesh.percent(HOST) != {"east": 100}
    labels, importers = {"topology.istio.io/network": "east"}, notes(importers="west")
    mesh.east.apply(put_all(kube_object("Namespace", "istio-system", labels=labels, annotations=importers)))
    assert mesh.percent(HOST) == {"east": 100}
    assert Reported("GlobalNameStaysHere", "only chosen clusters") in mesh.east.problems(SERVICE)
