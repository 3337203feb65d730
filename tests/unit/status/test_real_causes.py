"""The status of a Service names what keeps its calls from the ready Pods of a peer."""

from functools import partial

import pytest
from msgspec.structs import replace

from peerd.model.changes import ImportChange, IstiodChange
from peerd.model.generated import Istiod, IstiodFlags
from peerd.model.kube.meta import ObjectKey
from peerd.status.service_conditions import REACHABLE, ROUTED, service_conditions
from tests.support.builders.attached import ORDINARY, TO_WAYPOINT, policy, waypoint
from tests.support.builders.kube_objects import pod, service
from tests.support.reported import Reported
from tests.support.rigs import two_waypoints
from tests.support.rigs.addon import BY_RULE, GUARDED, HTTP, mesh_of, ours
from tests.support.rigs.clusters import config_map, put_all
from tests.support.rigs.routing import ADDRESSES, SERVICE, change, notes, pods, reviews, scale

SCOPE_RULE = "serviceScopeConfigs: [{scope: GLOBAL, servicesSelector: {matchLabels: {%s: 'true'}}}]"
names_on_and_off = pytest.mark.parametrize("global_names", [True, False])


def conditions(mesh):
    names = [name for name in mesh.east.federation.values() if name.service == "shop/reviews"]
    problems = [problem for problem in mesh.east.diagnostics.values() if problem.object == SERVICE]
    return {found.type: found for found in service_conditions("east", names, problems)}


def west_offers(mesh, **fields):
    offer = replace(mesh.peers["west"].exports["shop/reviews"], **fields)
    mesh.east.apply([ImportChange(ObjectKey("istio-system", "west"), "shop/reviews", offer)])


def uses_waypoint_of_system_namespace(mesh):
    identity = "spiffe://cluster.local/ns/istio-system/sa/wp"
    west_offers(mesh, identities=(identity,), waypoint="istio-system/wp")


def is_not_imported(mesh):
    mesh.link("west", ADDRESSES["west"], annotations=notes(import_namespaces="bank"))


def closes_its_names(mesh):
    offer = mesh.peers["west"].exports["shop/reviews"]
    west_offers(mesh, protection=replace(offer.protection, closed=(offer.global_host, offer.local_host)))


def has_only_sidecars(mesh):
    west_offers(mesh, capacity=(), sidecars=mesh.peers["west"].exports["shop/reviews"].capacity)


def has_another_trust_domain(mesh):
    west_offers(mesh, identities=("spiffe://other.example/ns/shop/sa/reviews",))


@names_on_and_off
@pytest.mark.provokes("PeersLeftOut")
@pytest.mark.parametrize(
    ("obstacle", "cause"),
    [
        (
            uses_waypoint_of_system_namespace,
            "waypoint istio-system/wp, and the namespace istio-system is not",
        ),
        (is_not_imported, "does not import the namespace shop"),
        (closes_its_names, "would skip a policy"),
        (has_only_sidecars, "only Pods with a sidecar"),
        (has_another_trust_domain, "trust domain that its link does not accept"),
    ],
)
def test_the_selector_is_not_blamed_while_a_peer_has_ready_pods(obstacle, cause, global_names):
    mesh = mesh_of(ours(), global_names=global_names)
    scale(mesh, "north", 0)
    obstacle(mesh)
    assert mesh.percent() == {}
    assert mesh.east.problems(SERVICE) == [Reported("PeersLeftOut", "west", cause)]
    found = conditions(mesh)
    assert (found[REACHABLE].status, cause in found[REACHABLE].message) == ("False", True)
    assert "selector" not in str(found)
    assert "no cluster has a ready endpoint" not in str(found)


def test_a_peer_that_is_left_out_is_no_problem_of_the_service_while_another_serves_it():
    mesh = mesh_of(ours())
    is_not_imported(mesh)
    assert (mesh.east.codes(SERVICE), conditions(mesh)[REACHABLE].reason) == ([], "OnlyElsewhere")


def test_without_any_known_pod_the_owner_hears_of_a_missing_link_first():
    mesh = mesh_of(ours())
    for peer in ("west", "north"):
        scale(mesh, peer, 0)
    message = conditions(mesh)[REACHABLE].message
    assert message.index("check that this one is linked") < message.index("correct the selector")


@pytest.mark.provokes("HeadlessBehindGateway")
def test_a_headless_service_names_the_waypoint_that_hides_a_peers_pods_and_its_fix_works():
    headless = partial(reviews, labels=BY_RULE, clusterIP="None")
    mesh = mesh_of(*headless("east"), objects=headless, flat=True)
    change(mesh, "west", *put_all(*waypoint()), ours(GUARDED, clusterIP="None"))
    assert mesh.east.problems(SERVICE) == [Reported("HeadlessBehindGateway", "west", "waypoint shop/wp")]
    assert "west" not in mesh.of_envoys()
    change(mesh, "west", ours(BY_RULE | {"istio.io/use-waypoint": "none"}, clusterIP="None"))
    assert (mesh.east.codes(SERVICE), "west" in mesh.of_envoys()) == ([], True)


@names_on_and_off
@pytest.mark.provokes("IstiodLacksScopeRule")
@pytest.mark.parametrize("flat", [False, True])
def test_without_scope_rules_no_peer_is_said_to_get_calls(flat, global_names):
    mesh = mesh_of(ours(), config_map("trustDomain: cluster.local"), flat=flat, global_names=global_names)
    assert mesh.east.problems(SERVICE) == [Reported("IstiodLacksScopeRule", "ConfigMap istio-system/istio")]
    assert conditions(mesh)[ROUTED].reason == "NoWay"
    mesh.east.apply(pods("east"))
    assert conditions(mesh)[ROUTED].message.startswith(f"calls to {ORDINARY} go to this cluster;")
    assert "shop/reviews" in mesh.east.exports  # the calls of peers need no rule here
    mesh.east.apply([config_map(SCOPE_RULE % "istio.io/global")])
    assert (mesh.east.codes(SERVICE), "west" in conditions(mesh)[ROUTED].message) == ([], True)


@pytest.mark.parametrize("text", ["serviceScopeConfigs: []", SCOPE_RULE % "shared"])
def test_rules_that_do_not_select_the_service_are_reported_on_its_label(text):
    assert "GlobalLabelNotSelected" in mesh_of(ours(), config_map(text)).east.codes(SERVICE)


def test_the_rules_may_be_in_a_shared_mesh_configuration():
    istiod = Istiod("default", (), has_flags=True, has_shared_mesh=True)
    mesh = mesh_of(ours(), config_map("{}"), IstiodChange(IstiodFlags(True, istiods=(istiod,))))
    assert mesh.east.codes(SERVICE) == []


TWO_PORTS = [HTTP, {"name": "http-admin", "port": 9090}]


@pytest.mark.parametrize(
    ("east", "west", "cause"),
    [
        (
            [service("reviews", BY_RULE, ports=TWO_PORTS)],
            [service("reviews", GUARDED, ports=TWO_PORTS), policy(TO_WAYPOINT, ports=["9090"])],
            "it has closed port 9090 to other clusters",
        ),
        ([], [two_waypoints.reviews(**{"export-to": "east"})], "it restricts who may call it (export-to)"),
    ],
)
def test_a_larger_standby_is_reported_with_its_own_cause(east, west, cause):
    more = pod("reviews-2", "reviews", "10.1.0.2", ports={"http": 8080})
    here, _ = two_waypoints.linked(east, [*west, more])
    warnings = [problem for problem in here.problems(SERVICE) if problem.code == "LargerPeerStandsBy"]
    assert warnings == [Reported("LargerPeerStandsBy", cause)]
