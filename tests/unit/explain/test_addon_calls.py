"""In mode addon, `explain` follows calls as istiod leads them, and as the gateway lets them pass."""

import pytest
from msgspec.structs import replace

from peerd.limits import SELECTED_ACCOUNTS
from peerd.model.changes import MirrorSyncChange, TrustChange
from peerd.model.gateway_config import PAST_WAYPOINT
from peerd.model.mode import RunMode
from tests.support.builders.attached import (
    CLIENT,
    HOST,
    HTTP,
    ORDINARY,
    SERVER,
    TO_SERVICE,
    labelled,
    policy,
    route,
    to,
    waypoint,
)
from tests.support.builders.audiences import key_of, link
from tests.support.builders.kube_objects import kube_object, pod, service
from tests.support.rigs import versions
from tests.support.rigs.addon import BY_RULE
from tests.support.rigs.clusters import config_map, gone, put
from tests.support.rigs.explained import Mesh
from tests.support.rigs.hop import ISSUER, hop_of_addon
from tests.support.rigs.subsets import SubsetGateway
from tests.support.wording import says

PLAIN = service("reviews", BY_RULE, ports=[HTTP])
OURS = pod("ours", "reviews", "10.0.5.1", ports={"http": 8080})
ONLY_CLIENT = policy(TO_SERVICE, action="ALLOW", source={"serviceAccounts": ["client"]})
GUARDED = [
    *waypoint(),
    service("reviews", BY_RULE | {"istio.io/use-waypoint": "wp"}, ports=[HTTP]),
    ONLY_CLIENT,
]


def mesh_of(east, west=(PLAIN,), **options):
    return Mesh(mode=RunMode.ADDON, east=[CLIENT, *east], west=[*west, SERVER], **options)


@pytest.mark.parametrize("host", [HOST, ORDINARY])
def test_a_cluster_that_withholds_its_pods_is_named_before_our_lack_of_pods(host):
    misspelt = service("reviews", BY_RULE, ports=[HTTP], annotations={"peering.peerd.io/exportto": "east"})
    assert "west withholds it" in mesh_of([PLAIN], [misspelt]).explain(host).verdict


def answering(explanation):
    assert explanation.decisive is None
    return {step.cluster for step in explanation.steps if step.kind == "pods"}


@pytest.mark.parametrize(
    ("east", "host", "clusters"),
    [
        ([], HOST, {"west"}),
        ([PLAIN], ORDINARY, {"west"}),
        ([PLAIN, OURS], ORDINARY, {"east", "west"}),
        ([PLAIN, OURS], HOST, {"east"}),
    ],
)
@pytest.mark.parametrize("networks", [None, {"west": "east"}], ids=["gateways", "flat"])
def test_it_names_the_clusters_that_answer(east, host, clusters, networks):
    assert answering(mesh_of(east, networks=networks).explain(host)) == clusters


def test_it_names_what_keeps_a_peer_out_of_a_service():
    mesh = mesh_of([service("reviews", {"solo.io/service-scope": "global-only"})])
    assert mesh.explain(ORDINARY).decisive.code == "NotGlobalToIstiod"
    assert answering(mesh.explain(HOST)) == {"west"}


@pytest.mark.parametrize("host", [HOST, ORDINARY])
def test_it_follows_no_call_to_a_peer_that_the_mirror_leaves_out(host):
    many = [pod(f"p{n}", "reviews", f"10.7.{n}.1", account=f"a{n}") for n in range(SELECTED_ACCOUNTS.value)]
    assert mesh_of([PLAIN], [PLAIN, *many]).explain(host).decisive.code == "TooManyAccounts"


def passing(mesh):
    return mesh.clusters["west"].gateway_clusters[f"{PAST_WAYPOINT}{ORDINARY}:80"].audience.issuers


def test_a_subset_is_followed_into_the_waypoint_whose_route_chooses_the_version():
    both = [*GUARDED[:-1], versions.rule(), versions.route(gateway="mesh", v1=100)]
    mesh = mesh_of(
        both, [*both, policy(TO_SERVICE, paths=["/"]), versions.pod("west", "v1", 0, ports={"http": 8080})]
    )
    mesh.link_back("west")
    trust = (east := mesh.clusters["east"]).info.trust
    SubsetGateway(east)
    east.info = replace(east.info, trust=trust)
    steps = mesh.explain(ORDINARY).steps
    assert any(says(step.text, "explain.peer-chooses-version", "west") for step in steps)
    assert ("policy", "west") in {(step.kind, step.cluster) for step in steps}


def test_of_two_equal_waypoints_only_the_callers_judges():
    mesh = mesh_of(GUARDED, GUARDED)
    mesh.link_back("west")
    assert passing(mesh) == (key_of("east"),)
    assert answering(mesh.explain(ORDINARY)) == {"west"}


def test_our_waypoint_goes_past_a_dead_one():
    mesh = mesh_of(GUARDED, [*GUARDED, waypoint(ready=False)[2]])
    mesh.link_back("west")
    mesh.clusters["east"].pull("west", mesh.clusters["west"])
    assert answering(mesh.explain(ORDINARY)) == {"west"}


def test_a_stand_in_without_pods_leads_back_to_ours():
    both = [*GUARDED, labelled(waypoint()[1], BY_RULE)]
    mesh = Mesh(mode=RunMode.ADDON, east=[CLIENT, OURS, *both, waypoint(ready=False)[2]], west=both)
    mesh.clusters["east"].apply([link("west", network="west")])
    mesh.clusters["east"].pull("istio-remote-peer-west", mesh.clusters["west"])
    mesh.link_back("west")
    mesh.clusters["east"].pull("istio-remote-peer-west", mesh.clusters["west"])
    steps = mesh.explain(ORDINARY).steps
    assert [(step.cluster, step.result) for step in steps if step.kind == "pods"] == [("east", "ok")]


@pytest.mark.provokes("WaypointTakenForCaller")
@pytest.mark.parametrize(
    ("more", "ca"),
    [
        ([policy(TO_SERVICE, name="more")], None),
        ([pod("plain", "reviews", "10.0.5.2", ambient=False)], None),
        ([], ""),
    ],
    ids=["other policies", "a Pod outside ambient", "no pinned issuer"],
)
def test_otherwise_the_second_waypoint_judges_too(more, ca):
    mesh = mesh_of(GUARDED, [*GUARDED, *more])
    mesh.link_back("west", ca=ca)
    assert passing(mesh) == ()
    assert (
        mesh.explain(ORDINARY, headers={":method": "GET", ":path": "/"}).decisive.code
        == "WaypointDoesNotAllow"
    )


@pytest.mark.parametrize(("zone", "west"), [("a", 0), ("b", 100), ("c", 75)])
def test_on_our_network_the_callers_zone_comes_before_the_weights(zone, west):
    def in_zone(tree, name):
        labels = {"topology.kubernetes.io/region": "us", "topology.kubernetes.io/zone": name}
        return [kube_object("Node", name, labels=labels), tree | {"spec": tree["spec"] | {"nodeName": name}}]

    wishes = {"peering.peerd.io/weights": "east=1,west=3"}
    steered = service("reviews", BY_RULE, ports=[HTTP], annotations=wishes, trafficDistribution="PreferClose")
    east = [steered, *in_zone(CLIENT, zone), *in_zone(OURS, "a")]
    mesh = Mesh(mode=RunMode.ADDON, east=east, west=[PLAIN, *in_zone(SERVER, "b")], networks={"west": "east"})
    (step,) = (step for step in mesh.explain(ORDINARY).steps if step.destinations)
    assert {to.cluster: 100 * to.share for to in step.destinations} == {"east": 100 - west, "west": west}
    assert all(to.share or to.reason != "no-endpoints" for to in step.destinations)


@pytest.mark.parametrize(("weights", "west"), [("east=90,west=10", 10), ("east=60,west=40", 40)])
def test_it_gives_the_shares_of_weighted_pods(weights, west):
    steered = service("reviews", BY_RULE, ports=[HTTP], annotations={"peering.peerd.io/weights": weights})
    (step,) = (step for step in mesh_of([steered, OURS]).explain(ORDINARY).steps if step.destinations)
    assert {to.cluster: 100 * to.share for to in step.destinations} == {"east": 100 - west, "west": west}


@pytest.mark.parametrize("host", [HOST, ORDINARY])
def test_it_says_if_istiod_has_not_taken_the_mirror(host):
    mesh = mesh_of([PLAIN])
    mesh.clusters["east"].apply([MirrorSyncChange({})])
    assert says(mesh.explain(host).verdict, "explain.mirror-not-taken")
    mesh.clusters["east"].apply([MirrorSyncChange({"west": False})])
    assert any(says(step.text, "explain.mirror-partly-taken") for step in mesh.explain(host).steps)


@pytest.mark.provokes("GatewayRefusesWaypoint")
def test_the_gateway_refuses_a_waypoint_that_has_not_heard_of_a_new_policy():
    mesh = mesh_of(GUARDED, GUARDED)
    mesh.link_back("west")
    deny = policy(TO_SERVICE, name="more", source={"serviceAccounts": ["other"]})
    mesh.clusters["west"].apply([put("AuthorizationPolicy", deny)])
    assert mesh.explain(ORDINARY).decisive.code == "GatewayRefusesWaypoint"


@pytest.mark.parametrize("pods", [[OURS], []], ids=["with a local Pod", "in a fail-over"])
def test_only_a_fail_over_passes_a_peers_route_that_differs_harmlessly(pods):
    bound = [each for each in GUARDED if each is not ONLY_CLIENT]
    mesh = mesh_of([*bound, *pods], [*bound, route(to(reviews=1) | {"timeouts": {"request": "3s"}})])
    mesh.link_back("west")
    mesh.clusters["east"].pull("west", mesh.clusters["west"])
    explanation = mesh.explain(ORDINARY)
    assert "west" in answering(explanation)
    assert any("skips the waypoint" in step.text for step in explanation.steps) == bool(pods)


def test_it_says_whether_a_waypoint_takes_the_local_hop():
    mesh = mesh_of(GUARDED, GUARDED)
    mesh.link_back("west")
    east = mesh.clusters["east"]
    trust, spec = east.info.trust, {"host": "reviews", "trafficPolicy": {"outlierDetection": {}}}

    def text(*changes):
        east.apply(changes)
        east.info = replace(east.info, trust=trust)
        (found,) = (step.text for step in mesh.explain(ORDINARY).steps if "enters at" in step.text)
        return found

    assert says(text(*hop_of_addon(), TrustChange(trust, ISSUER)), "explain.takes-hop")
    rule = put("DestinationRule", kube_object("DestinationRule", "outliers", "shop", spec=spec))
    assert says(text(rule), "explain.no-hop", "DestinationRule shop/outliers")
    assert says(text(gone("Service", "istio-system", "own-hop")), "explain.goes-directly")


def test_the_name_of_a_peers_pod_on_our_network_depends_on_the_caller():
    headless = service("reviews", BY_RULE, ports=[HTTP], clusterIP="None")
    mesh = mesh_of([headless], [headless], networks={"west": "east"})
    step = mesh.explain(f"{SERVER['metadata']['name']}.{ORDINARY}").steps[-1]
    assert says(step.text, "explain.pod-of-peer", "west")
    assert says(mesh.explain(f"other.{ORDINARY}").steps[-1].text, "explain.no-such-pod")


def test_a_mesh_configuration_without_scope_rules_is_the_verdict():
    mesh = mesh_of([PLAIN])
    mesh.clusters["east"].apply([config_map("trustDomain: cluster.local")])
    assert "has no serviceScopeConfigs" in mesh.explain(ORDINARY).verdict
    mesh.clusters["east"].apply([put("Pod", OURS)])
    assert "has no serviceScopeConfigs" in str(mesh.explain(ORDINARY))


@pytest.mark.parametrize("developer", [False, True])
@pytest.mark.parametrize("contexts", [False, True])
def test_a_peer_whose_waypoint_is_not_imported_is_the_verdict(contexts, developer):
    mesh = mesh_of([PLAIN], without_names=["east"])
    identity = "spiffe://cluster.local/ns/istio-system/sa/wp"
    exports = mesh.clusters["west"].exports
    exports["shop/reviews"] = replace(
        exports["shop/reviews"], identities=(identity,), waypoint="istio-system/wp"
    )
    mesh.clusters["east"].pull("west", mesh.clusters["west"])
    verdict = mesh.explain(ORDINARY, contexts=contexts, developer=developer).verdict
    assert "waypoint istio-system/wp, and the namespace istio-system is not imported" in verdict


def test_without_access_to_peerd_a_call_is_not_said_to_work_while_routed_says_that_some_fail():
    weights = {"peering.peerd.io/weights": "east=1,west=9"}
    ours = service("reviews", BY_RULE, ports=[HTTP, {"name": "grpc", "port": 9000}], annotations=weights)
    explanation = mesh_of([ours, OURS]).explain(f"{ORDINARY}:80", developer=True)
    assert (explanation.decisive.result, explanation.fails) == ("unknown", False)
    assert "lacks port 9000" in explanation.verdict
