"""Subsets by labels in unusual set-ups: with places, ports that differ, and gateways that cannot help."""

import pytest

from peerd.addon.subsets import egress
from peerd.limits import SUBSET_LABELS, SUBSET_REFUSALS
from peerd.model.changes import IstiodChange, MirrorSyncChange
from peerd.model.generated import IstiodFlags
from peerd.model.subset_addresses import FIRST_SUBSET_PORT
from tests.support.builders import kube_objects
from tests.support.builders.attached import attached, labelled
from tests.support.builders.drafts import running_gateway
from tests.support.builders.network_policies import network_policy
from tests.support.rigs import two_waypoints
from tests.support.rigs.addon import BY_RULE, HTTP, ORDINARY, PROFILE, for_envoys, ours
from tests.support.rigs.clusters import config_map, gone, node, put_all, sidecar
from tests.support.rigs.routing import ADDRESSES, HOST, change, notes
from tests.support.rigs.subsets import SubsetGateway
from tests.support.rigs.tenants import gateway_with_hop
from tests.support.rigs.two_waypoints import DENY, UNREADY, conditions, linked, settle
from tests.support.rigs.versions import VERSIONS, Versions, pod, route, rule, said

CLUSTER, NETWORK = "topology.istio.io/cluster", "topology.istio.io/network"
REGION, ZONE = "topology.kubernetes.io/region", "topology.kubernetes.io/zone"
ADMIN = {"name": "admin", "port": 81, "targetPort": "admin"}
everywhere = pytest.mark.parametrize("flat", [False, True], ids=["gateways", "flat"])


def with_v2_in(mesh, **place):
    mesh.east.apply(put_all(rule(VERSIONS | {"v2": VERSIONS["v2"] | place}, mesh.host)))
    mesh.gateway.reserve()


def on_node(tree, name):
    tree["spec"]["nodeName"] = name
    return tree


def why_v2_fails(mesh):
    return said(mesh.east).get("SubsetHasNoEndpoint", "")


@everywhere
@pytest.mark.parametrize(("cluster", "fails"), [("east", False), ("west", False), ("north", True)])
def test_a_subset_of_one_cluster_needs_a_pod_there(cluster, fails, flat):
    mesh = Versions("v1 v2", "v2", "v1", annotations=notes(weights="east=50,west=25,north=25"), flat=flat)
    with_v2_in(mesh, **{CLUSTER: cluster})
    assert bool(why_v2_fails(mesh)) == fails


@pytest.mark.parametrize(("label", "place"), [(REGION, "eu"), (ZONE, "a")])
def test_a_subset_of_a_locality_gets_a_peer_that_runs_only_there(label, place):
    mesh = Versions("v1", "", annotations=notes(weights="east=50,west=50"))
    change(mesh, "west", node("a", "eu", "a"), *put_all(on_node(pod("west", "v2", 0), "a")))
    with_v2_in(mesh, **{label: place})
    assert (why_v2_fails(mesh), mesh.reached(version="v2", **{label: place})) == ("", {"west v2": 100})


def test_a_gateway_cannot_keep_requests_in_one_of_its_zones():
    mesh = Versions("v1", "")
    in_zones = (on_node(pod("west", "v2", number), zone) for number, zone in enumerate("ab"))
    change(mesh, "west", node("a", "eu", "a"), node("b", "eu", "b"), *put_all(*in_zones))
    with_v2_in(mesh, **{ZONE: "a"})
    assert "selects only some localities" in why_v2_fails(mesh)


def test_a_subset_that_names_a_peers_network_cannot_use_our_gateways_addresses():
    mesh = Versions("v1", "v2")
    with_v2_in(mesh, **{NETWORK: "west"})
    assert "names a network" in why_v2_fails(mesh)


@pytest.mark.parametrize(
    "fault",
    [MirrorSyncChange({"north": True}), config_map("{}"), IstiodChange(IstiodFlags(False))],
    ids=["mirror not read", "no scope rule", "no flags"],
)
def test_a_subset_fails_if_istiod_ignores_the_only_peer_with_its_version(fault):
    mesh = Versions("v1", "v2", host=ORDINARY)
    mesh.east.apply([ours({"solo.io/service-scope": "global", "solo.io/service-takeover": "true"} | BY_RULE)])
    assert why_v2_fails(mesh) == ""
    mesh.east.apply([fault])
    assert "west" in why_v2_fails(mesh)


def test_the_status_says_that_a_gateway_cannot_choose_among_sidecars():
    mesh = Versions("v1", "v1")
    change(mesh, "west", *gateway_with_hop(), sidecar("old", "reviews", "10.2.2.9"))
    assert "cannot choose among Pods with a sidecar" in why_v2_fails(mesh)


def test_a_subset_has_no_unready_pod_on_our_network():
    mesh = Versions("v1", "v1 v2 v2", flat=True)
    change(mesh, "west", *put_all(pod("west", "v2", 1, ready=False)))
    assert list(mesh.endpoints(version="v2")) == ["10.2.2.3:8080"]


def test_a_label_that_only_the_peers_rule_uses_changes_no_subset():
    mesh = Versions("v1", "v2", flat=True)
    before = dict(mesh.east.mirrored)
    change(mesh, "west", *put_all(pod("west", "v2", 0, {"track": "a"}), rule({"a": {"track": "a"}})))
    assert mesh.reached(version="v2") == {"west v2": 100}
    assert mesh.reached(track="a") == {}
    assert mesh.east.mirrored.keys() == before.keys()


def test_a_service_that_stays_on_the_node_wakes_no_drained_peer_for_a_subset():
    mesh = Versions("v1", "v2")
    mesh.link("west", ADDRESSES["west"], annotations={"solo.io/draining-weight": "100"})
    assert mesh.reached(version="v2") == {"west v2": 100}
    mesh.east.apply([ours(internalTrafficPolicy="Local")])
    assert mesh.reached(version="v2") == {}


def test_a_global_name_without_our_service_has_its_subsets_on_one_network():
    mesh = Versions("", "v1 v2", host=HOST, flat=True)
    mesh.east.apply([gone("Service", "shop", "reviews")])
    assert mesh.reached(version="v2") == {"west v2": 100}
    change(mesh, "west", gone("Pod", "shop", "v2-1"))
    assert "SubsetHasNoEndpoint" in mesh.east.codes("Namespace/shop")


def test_network_policies_count_also_for_a_global_name_without_our_service():
    mesh = Versions("", "v1 v2", host=HOST)
    mesh.east.apply([gone("Service", "shop", "reviews"), *put_all(network_policy("other", ingress=[]))])
    assert mesh.reached(version="v2") == {"west v2": 100}
    mesh.east.apply(put_all(network_policy(namespace="istio-system", egress=[])))
    assert "NetworkPolicy istio-system/all-egress drops" in why_v2_fails(mesh)
    assert mesh.endpoints(version="v2") == {}


@pytest.mark.parametrize("host", [ORDINARY, HOST], ids=["ordinary", "global"])
def test_a_version_gets_no_requests_for_a_port_that_its_pods_lack(host):
    mesh = Versions("", "", host=host)
    both = ours(BY_RULE | ({} if host == ORDINARY else kube_objects.GLOBAL), (HTTP, ADMIN))
    mesh.east.apply([both])
    change(mesh, "west", both, *put_all(pod("west", "v1", 0, ports={"admin": 9000}), pod("west", "v2", 1)))
    mesh.gateway.reserve()
    of_v2 = mesh.endpoints(version="v2").keys()
    assert of_v2.isdisjoint(for_envoys(mesh.east, host, 81))
    assert mesh.endpoints(version="v1").keys() <= for_envoys(mesh.east, host, 81).keys()


def conflicting_gateway():
    gateway, *rest = running_gateway()
    gateway["spec"]["listeners"][0]["port"] = FIRST_SUBSET_PORT
    return [gateway, *rest]


def test_a_gateway_that_listens_on_a_port_of_subsets_carries_none():
    mesh = Versions("v1", "v2")
    mesh.east.apply(put_all(*conflicting_gateway()))
    assert (mesh.endpoints(version="v2"), "west is left out" in why_v2_fails(mesh)) == ({}, True)


def test_nor_does_a_gateway_with_an_old_envoy():
    mesh = Versions("v1", "v2", envoy_image="envoyproxy/envoy:v1.20.0")
    assert (mesh.endpoints(version="v2"), "west is left out" in why_v2_fails(mesh)) == ({}, True)


def test_a_service_for_this_cluster_only_has_no_route_in_our_gateway():
    mesh = Versions("v1", "v2")
    assert mesh.east.subset_routes
    settings = f"serviceSettings: [{{settings: {{clusterLocal: true}}, hosts: [{ORDINARY}]}}]"
    mesh.east.apply([config_map(f"{PROFILE}{settings}")])
    assert (mesh.east.subset_routes, mesh.endpoints(version="v2")) == ({}, {})


def test_pods_on_our_network_weigh_one_each_if_the_port_has_no_name():
    mesh, plain = Versions("v1 v2", "v1 v2", flat=True), [{"port": 80, "targetPort": 8080}]
    change(mesh, "west", ours(ports=plain))
    mesh.east.apply([ours(ports=plain, annotations=notes(weights="east=25,west=75"))])
    assert mesh.reached(version="v2") == {"east v2": 50, "west v2": 50}
    assert "50 % to west" in conditions(mesh.east)["Routed"].message


def test_a_narrow_subset_and_a_wide_one_both_keep_the_weights():
    mesh = Versions("v1", "v1", annotations=notes(weights="east=50,west=50"))
    subsets = put_all(rule({"v1": VERSIONS["v1"], "v2": VERSIONS["v1"] | {"track": "b"}}))
    change(mesh, "west", *subsets, *put_all(*(pod("west", "v1", n, {"track": "b"}) for n in (1, 2, 3))))
    mesh.east.apply([*subsets, *put_all(pod("east", "v1", 1, {"track": "b"}))])
    mesh.gateway.reserve()
    assert mesh.reached(version="v1")["west v1"] == mesh.reached(version="v1", track="b")["west v1"] == 50


@pytest.mark.parametrize("policy", [{}, {"outlierDetection": {}}], ids=str)
def test_a_standby_has_each_version_of_a_global_name_only_with_outlier_detection(policy):
    mesh = Versions("", "v1 v2", "v1 v1 v1 v2", host=HOST, annotations=notes(failover="west,north"))
    mesh.east.apply(put_all(attached("DestinationRule", **rule(host=HOST)["spec"], trafficPolicy=policy)))
    assert mesh.reached(version="v2") == {"west v2": 100} | ({"north v2": 0} if policy else {})


def behind_waypoints(subsets, *east):
    """East has no ready Pod, and must enter west's waypoint, whose route chooses v1."""
    ours = rule(subsets), route(gateway="mesh", v1=50, v2=50), UNREADY, *east
    theirs = rule(), route(gateway="mesh", v1=100), DENY, UNREADY, pod("west", "v1", 0, ports={"http": 8080})
    east, west = linked(ours, theirs)
    SubsetGateway(east)
    settle(east, west)
    return east


@pytest.mark.parametrize(
    ("labels", "fails"),
    [
        ({"version": "v2"}, False),
        ({"istio.io/rev": "a"}, True),
        ({f"key-{number}": "a" for number in range(SUBSET_LABELS.value + 1)}, True),
    ],
    ids=["usual", "reserved label", "too many labels"],
)
def test_a_peers_waypoint_answers_for_an_absent_version_unless_a_mirror_cannot_label_it(labels, fails):
    assert ("SubsetHasNoEndpoint" in said(behind_waypoints(VERSIONS | {"v2": labels}))) == fails


def test_over_the_limit_only_envoys_keep_a_refusal_of_their_own(monkeypatch):
    monkeypatch.setattr(egress, "SUBSET_REFUSALS", SUBSET_REFUSALS._replace(value=1))
    mesh = Versions("v1", "v2")
    door = kube_objects.pod("door", "door", "10.1.9.1", namespace="edge", ambient=False)
    door = labelled(door, {"gateway.networking.k8s.io/gateway-name": "door"})
    batch = kube_objects.pod("batch", "batch", "10.1.9.2", namespace="edge")
    mesh.east.apply(put_all(door, batch, network_policy(namespace="edge", egress=[])))
    assert sorted(mesh.east.subset_refusals["edge"]) == ["edge", "edge/door"]


@pytest.mark.parametrize("sticky_rule", ["a", "b"])
def test_of_two_subsets_with_one_name_only_that_of_the_older_rule_counts(sticky_rule):
    mesh, sticky = Versions("v1 v2", "v1 v2"), {"loadBalancer": {"consistentHash": {"useSourceIp": True}}}
    mesh.east.apply([gone("DestinationRule", "shop", "rule")])
    for name in "ab":
        spec = rule(trafficPolicy=sticky if name == sticky_rule else {})["spec"]
        mesh.east.apply(put_all(attached("DestinationRule", name, **spec)))
    mesh.gateway.reserve()
    assert ("west v1" in mesh.reached(version="v1")) == (sticky_rule == "b")


def test_the_pods_of_a_headless_service_weigh_one_each():
    mesh = Versions("v1 v2", "v1 v2", flat=True)
    change(mesh, "west", ours(clusterIP="None"))
    mesh.east.apply([ours(clusterIP="None", annotations=notes(weights="east=25,west=75"))])
    assert mesh.reached(version="v2") == {"east v2": 50, "west v2": 50}


def test_sidecars_on_our_network_are_not_blamed_for_a_missing_version():
    mesh = Versions("v1", "v1", flat=True)
    change(mesh, "west", *gateway_with_hop(), sidecar("old", "reviews", "10.2.2.9"))
    assert "no cluster has a ready Pod with version=v2" in why_v2_fails(mesh)


def test_a_global_name_without_our_service_asks_a_peers_waypoint_for_all_callers():
    mesh = Versions("", "v1 v2", host=HOST)
    guarded = ours(kube_objects.GLOBAL | two_waypoints.BOUND)
    change(mesh, "west", guarded, *put_all(*two_waypoints.waypoint(), rule(host=HOST)))
    mesh.east.apply([gone("Service", "shop", "reviews")])
    mesh.gateway.reserve()
    assert {to.only_for for to in mesh.east.subset_routes[f"{HOST}:80"]} == {()}


@pytest.mark.parametrize(
    ("labels", "is_refused"), [({}, True), ({"security.istio.io/tlsMode": "istio"}, False)]
)
def test_an_ingress_is_known_by_its_port_and_refused_although_a_job_of_its_account_is_free(
    labels, is_refused
):
    ports = {"http-envoy-prom": 15090}
    door = kube_objects.pod("door", "door", "10.1.9.1", namespace="edge", ambient=False, ports=ports)
    job = kube_objects.pod("job", "job", "10.1.9.2", namespace="edge", account="door")
    mesh = Versions("v1", "v2")
    mesh.east.apply(put_all(labelled(door, labels), job, network_policy("door", "edge", egress=[])))
    assert ("edge/door" in mesh.east.subset_refusals.get("edge", {})) == is_refused


def test_the_status_has_the_shares_of_a_subset_beside_a_rule_for_one_zone():
    mesh = Versions("v1", "", annotations=notes(weights="east=50,west=50"))
    in_zones = (on_node(pod("west", "v1", number), zone) for number, zone in enumerate("ab"))
    change(
        mesh, "west", node("a", "eu", "a"), node("b", "eu", "b"), *put_all(*in_zones, pod("west", "v2", 3))
    )
    mesh.east.apply(put_all(rule(VERSIONS | {"a": {ZONE: "a"}})))
    mesh.gateway.reserve()
    assert (mesh.reached(version="v1"), mesh.reached(version="v2")) == ({"east v1": 100}, {"west v2": 100})
    assert "subset v1, waypoints and gateways send 100 % to this" in conditions(mesh.east)["Routed"].message
