"""Which backends of a route count as a canary, and so get no advice to share them or to copy steering."""

import pytest

from tests.support.builders import attached
from tests.support.reported import Reported
from tests.support.rigs.addon import BY_RULE, GUARDED, HTTP, mesh_of, ours
from tests.support.rigs.clusters import put_all, service
from tests.support.rigs.routing import SERVICE, change, notes, pods

STAY, MOVE = notes(weights="east=100,west=0"), notes(weights="east=50,west=50")
CLOSE = {"networking.istio.io/traffic-distribution": "PreferClose"}
NOT_SHARED = {"solo.io/service-scope": "cluster"}
HASH = {"rollouts-pod-template-hash": "new"}


def backend(name, labels=None, annotations=None, **selector):
    selector = {"app": "reviews"} | selector
    return service(name, labels, ports=(HTTP,), selector=selector, annotations=annotations or {})


def mesh_with(backends, *rules, annotations=STAY):
    objects = ours(GUARDED, annotations=annotations), *pods("east"), *backends
    routes = put_all(*attached.waypoint(), attached.labelled(attached.SERVER, HASH), attached.route(*rules))
    return mesh_of(*objects, *routes, global_names=False)


def lacks_steering(mesh, name):
    return Reported("SteeringMissesBackend", f"shop/{name}") in mesh.east.problems(SERVICE)


@pytest.mark.parametrize(
    ("name", "is_canary"), [("app-preview", True), ("preview-primary", False), ("canary-stable", False)]
)
def test_the_last_word_of_a_name_tells_a_stable_service_from_a_canary(name, is_canary):
    assert lacks_steering(mesh_with([backend(name)], attached.to(**{name: 1})), name) != is_canary


@pytest.mark.parametrize(
    ("other", "labels", "weight", "is_canary"),
    [
        ("old", None, 90, True),
        ("old", BY_RULE, 0, True),
        ("old", None, 0, False),
        ("old", NOT_SHARED, 0, False),
        ("old-canary", None, 90, False),
    ],
)
def test_a_service_of_argo_is_a_canary_only_beside_a_stable_one(other, labels, weight, is_canary):
    backends = backend("next", **HASH), backend(other, labels)
    mesh = mesh_with(backends, attached.to(next=10, **{other: weight}))
    assert lacks_steering(mesh, "next") != is_canary


def test_a_stable_service_in_another_rule_makes_no_canary():
    by_path = attached.to(old=1) | {"matches": [{"path": {"value": "/old"}}]}
    mesh = mesh_with([backend("next", **HASH), backend("old")], by_path, attached.to(next=1))
    assert lacks_steering(mesh, "next")


@pytest.mark.parametrize(("labels", "is_reported"), [(None, False), (BY_RULE, True)])
def test_a_shared_service_of_argo_is_no_canary(labels, is_reported):
    backends = backend("next", labels, MOVE if labels else None, **HASH), backend("old", BY_RULE, STAY)
    mesh = mesh_with(backends, attached.to(next=10, old=90))
    change(mesh, "west", backend("next", BY_RULE))
    assert lacks_steering(mesh, "next") == is_reported


@pytest.mark.parametrize(("own_share", "is_reported"), [(50, False), (0, True)])
def test_a_backend_may_steer_otherwise_only_beside_the_services_own_pods(own_share, is_reported):
    mesh = mesh_with([backend("other", BY_RULE, MOVE)], attached.to(reviews=own_share, other=50))
    change(mesh, "west", backend("other", BY_RULE))
    assert lacks_steering(mesh, "other") == is_reported


@pytest.mark.parametrize("labels", [None, NOT_SHARED])
@pytest.mark.parametrize(("setting", "is_reported"), [(STAY, True), (CLOSE, False)])
def test_a_backend_that_stays_here_lacks_weights_but_no_traffic_distribution(setting, is_reported, labels):
    mesh = mesh_with([backend("other", labels)], attached.to(other=1), annotations=setting)
    assert lacks_steering(mesh, "other") == is_reported


def test_only_the_route_that_leads_to_the_backend_is_named():
    mesh = mesh_with([backend("other", BY_RULE)], attached.to(other=1))
    by_path = attached.to(reviews=1) | {"matches": [{"path": {"value": "/own"}}]}
    parents = [attached.TO_SERVICE]
    mesh.east.apply(put_all(attached.attached("HTTPRoute", "second", parentRefs=parents, rules=[by_path])))
    (problem,) = (each for each in mesh.east.problems(SERVICE) if each.code == "SteeringMissesBackend")
    assert ("shop/rule" in problem.message, "shop/second" in problem.message) == (True, False)


def test_steering_by_a_peer_is_not_reported_for_our_backends():
    mesh = mesh_with([backend("other")], attached.to(other=1), annotations=notes(allow_steering="true"))
    change(mesh, "west", ours(annotations=MOVE))
    assert not lacks_steering(mesh, "other")
