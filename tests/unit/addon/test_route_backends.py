"""In mode addon, the status of a Service follows its routes to their backends."""

import pytest

from peerd.status.service_news import is_gap
from tests.support.builders import attached, kube_objects
from tests.support.reported import Reported
from tests.support.rigs.addon import BY_RULE, GUARDED, HTTP, ORDINARY, TWIN, mesh_of, ours, twin
from tests.support.rigs.clusters import put_all, service
from tests.support.rigs.routing import FAILING, SERVICE, change, notes, pods, scale
from tests.support.rigs.two_waypoints import BOUND, SHARED_WAYPOINT, conditions, linked

ROUTE = "HTTPRoute shop/rule"
STAY = notes(weights="east=100,west=0")
CLOSE = {"networking.istio.io/traffic-distribution": "PreferClose"}


def route(**weights):
    return put_all(attached.route(attached.to(**weights)))


def routed_mesh(*objects, annotations=None):
    """All clusters have Pods of `reviews`, and west also shares them as `twin`."""
    own = ours(GUARDED, annotations=annotations or {}), twin(BY_RULE), *pods("east")
    mesh = mesh_of(*own, *put_all(*attached.waypoint()), global_names=False)
    mesh.east.apply(objects)
    change(mesh, "west", twin(BY_RULE))
    return mesh


def routed(mesh):
    return conditions(mesh.east)["Routed"]


def unshared(name, **selector):
    return service(name, ports=(HTTP,), selector={"app": "reviews"} | selector)


@pytest.mark.parametrize("own_share", [0, 50])
def test_routed_says_who_answers_for_each_backend(own_share):
    mesh = routed_mesh(unshared("next"), *route(reviews=own_share, twin=45, next=5))
    assert routed(mesh).message.split("; ")[1:] == [
        "the backend next.shop.svc.cluster.local is served by this cluster",
        f"the backend {TWIN} is served by this cluster, west",
    ]
    mesh.probed("west", FAILING)
    assert (routed(mesh).status, routed(mesh).reason) == ("True", "Moved")
    assert routed(mesh).message.endswith(f"{TWIN} is served by this cluster (west does not answer probes)")


def test_a_changed_weight_does_not_rewrite_the_status():
    mesh = routed_mesh(unshared("next"), *route(twin=95, next=5))
    before = conditions(mesh.east)
    mesh.east.apply(route(twin=50, next=50))
    assert conditions(mesh.east) == before


def test_a_short_gap_in_a_peers_pods_of_a_backend_is_not_shown():
    mesh = routed_mesh(*route(twin=1))
    before = mesh.east.federation[f"shop/{ORDINARY}"]
    change(mesh, "west", service("twin", BY_RULE, ports=(HTTP,)))
    after = mesh.east.federation[f"shop/{ORDINARY}"]
    assert after.routes.backends[0].clusters == "this cluster"
    assert is_gap({"name": before}, {"name": after})


@pytest.mark.parametrize("stable", ["reviews", "twin"])
@pytest.mark.parametrize("backend", [[], [service("next")]], ids=["missing", "without Pods"])
def test_routed_is_false_while_any_share_has_no_endpoint(stable, backend):
    mesh = routed_mesh(*backend, *route(**{stable: 100}, next=0))
    assert routed(mesh).status == "True"
    mesh.east.apply(route(**{stable: 99}, next=1))
    assert (routed(mesh).status, routed(mesh).reason) == ("False", "BackendCutOff")
    assert f"{ROUTE} leads to next.shop" in routed(mesh).message


def test_a_route_that_answers_by_itself_lacks_no_backend():
    answers = attached.attached(
        "VirtualService", hosts=["reviews"], http=[{"directResponse": {"status": 204}}]
    )
    assert routed(routed_mesh(*put_all(answers))).status == "True"


def test_the_status_follows_a_delegate():
    root = attached.attached("VirtualService", hosts=["reviews"], http=[{"delegate": {"name": "leaf"}}])
    leaf = attached.attached("VirtualService", "leaf", http=[{"route": [{"destination": {"host": "next"}}]}])
    assert routed(routed_mesh(service("next"), *put_all(root, leaf))).status == "False"


def test_a_dead_peer_of_the_called_service_does_not_count_if_no_request_goes_there():
    mesh = routed_mesh(*route(twin=1))
    scale(mesh, "east", 0)
    change(mesh, "west", ours({}))
    mesh.probed("north", FAILING)
    assert (routed(mesh).status, routed(mesh).reason) == ("True", "AsUsual")


@pytest.mark.provokes("SteeringMissesBackend")
@pytest.mark.parametrize("own_share", [0, 50])
@pytest.mark.parametrize("setting", [STAY, notes(failover="west"), notes(min_ready="2"), CLOSE], ids=str)
def test_steering_that_a_backend_lacks_is_reported_until_it_has_it(setting, own_share):
    mesh = routed_mesh(*route(reviews=own_share, twin=50), annotations=setting)
    assert Reported("SteeringMissesBackend", ROUTE, "shop/twin") in mesh.east.problems(SERVICE)
    mesh.east.apply([twin(BY_RULE, annotations=setting)])
    assert "SteeringMissesBackend" not in mesh.east.codes(SERVICE)


def test_steering_is_reported_for_an_unshared_primary_but_not_for_its_canary():
    weights = {"reviews-primary": 95, "reviews-canary": 5}
    mesh = routed_mesh(*map(unshared, weights), *route(**weights), annotations=STAY)
    assert sorted(mesh.east.codes(SERVICE)) == ["BackendStaysHere", "SteeringMissesBackend"]
    assert not any("canary" in problem.message for problem in mesh.east.problems(SERVICE))


@pytest.mark.provokes("CanaryHasNoEndpoint")
@pytest.mark.parametrize("weight", [10, 100])
@pytest.mark.parametrize(
    ("name", "selector"), [("reviews-canary", {}), ("next", {"rollouts-pod-template-hash": "new"})]
)
def test_no_advice_asks_to_share_a_canary(name, selector, weight):
    pod = attached.labelled(attached.SERVER, selector | {"app": "new"})
    canary = unshared(name, app="new", **selector)
    mesh = routed_mesh(canary, *route(twin=100 - weight, **{name: weight}))
    assert mesh.east.codes(SERVICE) == ["CanaryHasNoEndpoint"]
    mesh.east.apply(put_all(pod))
    assert mesh.east.codes(SERVICE) == []


@pytest.mark.provokes("CanaryPreventsStandIn")
def test_nor_does_the_advice_for_a_shared_waypoint():
    objects = [SHARED_WAYPOINT, *(kube_objects.service(name, BOUND) for name in ("reviews-canary", "other"))]
    problems = linked(objects, objects)[0].problems("Service/shop/wp")
    assert Reported("CanaryPreventsStandIn", "west", "shop/reviews-canary") in problems
    assert Reported("WaypointHasNoStandIn", "west", "shop/other") in problems
