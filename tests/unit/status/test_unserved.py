"""A policy that no proxy enforces is an error. A route, a Gateway or an Ingress that fails is reported."""

import msgspec
import pytest

from peerd.model.changes import ObjectChange
from peerd.model.diagnostic import Level
from peerd.model.kube.attached import ALL_UNREADABLE, Attached
from peerd.model.kube.ingress import Ingress
from peerd.model.mode import RunMode
from peerd.model.problems.unserved import UnservedProblem
from tests.support.builders import attached as build
from tests.support.builders.kube_objects import kube_object, namespace
from tests.support.reported import Reported
from tests.support.rigs.clusters import Cluster, gone, put_all, remote_gateway, system

POLICY = "AuthorizationPolicy/shop/rule"
WITHOUT_ISTIOD = RunMode.STANDALONE, RunMode.NO_API_SERVER
TO_INGRESS = {"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "door"}


def shop(mode, *objects, name="east"):
    return Cluster(name, [system(name), *put_all(namespace("shop"), *objects)], mode=mode)


def gateway(class_name):
    spec = {"gatewayClassName": class_name, "listeners": [{"port": 80, "protocol": "HTTP"}]}
    return kube_object("Gateway", "door", "shop", spec=spec)


def gateway_class(name, controller):
    return kube_object("GatewayClass", name, spec={"controllerName": controller})


def other_waypoint():
    own, *rest = build.waypoint()
    own["spec"]["gatewayClassName"] = "other-waypoint"
    return own, *rest, gateway_class("other-waypoint", "example.com/waypoints")


def levels(cluster, place=POLICY):
    return [(each.code, each.severity) for each in cluster.problems(place)]


@pytest.mark.provokes("PolicyWithoutProxy")
@pytest.mark.parametrize("action", ["ALLOW", "DENY", "CUSTOM"])
@pytest.mark.parametrize("mode", [*WITHOUT_ISTIOD, RunMode.ADDON])
def test_a_policy_for_a_service_without_a_waypoint_is_an_error_unless_our_ztunnels_step_in(mode, action):
    east = shop(
        mode, build.reviews(behind="none"), build.SERVER, build.policy(build.TO_SERVICE, action=action)
    )
    assert (("PolicyWithoutProxy", Level.ERROR) in levels(east)) is mode.has_istiod
    assert ("PolicyMadeStricter" in east.codes(POLICY)) is not mode.has_istiod
    east.apply([gone("AuthorizationPolicy", "shop", "rule")])
    assert not east.problems(POLICY)


@pytest.mark.parametrize("target", [build.TO_SERVICE, build.TO_ENTRY, build.TO_WAYPOINT, build.TO_CLASS])
@pytest.mark.parametrize("mode", [RunMode.STANDALONE, RunMode.ADDON])
def test_a_waypoint_of_istio_enforces_a_policy_only_with_an_istiod(mode, target):
    east = shop(mode, build.reviews(), build.SERVER, *build.waypoint(), build.policy(target))
    assert ("PolicyWithoutProxy" in east.codes(POLICY)) is (mode is RunMode.STANDALONE)


@pytest.mark.parametrize(
    "target",
    [build.TO_SERVICE, build.TO_ENTRY, build.TO_WAYPOINT, build.TO_CLASS | {"name": "other-waypoint"}],
)
def test_the_waypoint_of_another_controller_needs_no_istiod(target):
    objects = *other_waypoint(), build.policy(target), build.route()
    east = shop(RunMode.STANDALONE, build.reviews(), build.SERVER, *objects)
    assert not [each for each in east.diagnostics.values() if UnservedProblem.has(each)]


def test_only_the_open_targets_of_a_policy_are_named():
    policy = build.policy(build.TO_SERVICE, TO_INGRESS)
    east = shop(RunMode.STANDALONE, build.reviews(), *other_waypoint(), gateway("nginx"), policy)
    assert east.problems(POLICY) == [Reported("PolicyWithoutProxy", "for Gateway door,")]


@pytest.mark.parametrize(
    "objects", [[build.reviews(behind="none")], [build.reviews("cluster", behind="none"), build.SERVER]]
)
def test_with_an_istiod_a_service_that_is_not_shared_or_has_no_pods_is_left_to_it(objects):
    assert not shop(RunMode.ADDON, *objects, build.policy(build.TO_SERVICE)).problems(POLICY)


def test_a_policy_that_refuses_nothing_needs_no_proxy():
    dry = build.policy(build.TO_SERVICE, name="dry")
    dry["metadata"]["annotations"] = {"istio.io/dry-run": "true"}
    audit = build.policy(build.TO_SERVICE, action="AUDIT")
    assert not shop(RunMode.STANDALONE, build.reviews(behind="none"), build.SERVER, dry, audit).diagnostics


@pytest.mark.parametrize(
    ("action", "code", "is_made_stricter"),
    [
        ("DENY", "RulePartlyEnforced", True),
        ("CUSTOM", "ActionNeedsWaypoint", True),
        ("AUDIT", "ActionNeedsWaypoint", False),
        ("ALLOW", "AllowRuleNeedsWaypoint", False),
    ],
)
@pytest.mark.parametrize("mode", [RunMode.STANDALONE, RunMode.ADDON])
def test_a_rule_that_ztunnel_cannot_judge_is_reported(mode, action, code, is_made_stricter):
    east = shop(mode, build.policy(action=action))
    assert east.codes(POLICY)[0] == (
        "PolicyMadeStricter" if is_made_stricter and not mode.has_istiod else code
    )
    assert ("targetRefs" in east.problems(POLICY)[0].fix) is mode.has_istiod


@pytest.mark.provokes("FilterNotEnforced", "ObjectNotApplied")
@pytest.mark.parametrize(
    ("kind", "code"),
    [
        ("RequestAuthentication", "FilterNotEnforced"),
        ("WasmPlugin", "FilterNotEnforced"),
        ("EnvoyFilter", "FilterNotEnforced"),
        ("VirtualService", "ObjectNotApplied"),
        ("DestinationRule", "ObjectNotApplied"),
        ("Telemetry", "ObjectNotApplied"),
    ],
)
def test_an_object_for_envoys_is_reported_and_changes_no_call(kind, code):
    east = shop(RunMode.STANDALONE, build.reviews(behind="none"), build.SERVER)
    before = dict(east.addresses), dict(east.exports)
    east.apply(
        [*put_all(build.attached(kind, host="reviews")), ObjectChange(kind, ALL_UNREADABLE, Attached())]
    )
    assert [(each.object, each.code) for each in east.diagnostics.values()] == [(f"{kind}/shop/rule", code)]
    assert (east.addresses, east.exports) == before
    assert code not in shop(RunMode.ADDON, build.attached(kind, host="reviews")).codes(f"{kind}/shop/rule")


@pytest.mark.provokes("GatewayNotServed", "RouteNotServed")
@pytest.mark.parametrize(
    ("name", "controller", "is_istios"),
    [
        ("istio", "", True),
        ("istio-waypoint", "", True),
        ("public", "istio.io/gateway-controller", True),
        ("nginx", "", False),
        ("istio", "example.com/gateways", False),
    ],
)
@pytest.mark.parametrize("mode", [RunMode.STANDALONE, RunMode.ADDON])
def test_a_gateway_of_istio_and_its_routes_need_an_istiod(mode, name, controller, is_istios):
    classes = [gateway_class(name, controller)] if controller else []
    east = shop(mode, gateway(name), *classes, build.route(parents=[TO_INGRESS]))
    codes = east.codes("Gateway/shop/door") + east.codes("HTTPRoute/shop/rule")
    assert codes == (["GatewayNotServed", "RouteNotServed"] if is_istios and not mode.has_istiod else [])


@pytest.mark.parametrize("kind", ["HTTPRoute", "GRPCRoute", "TCPRoute", "TLSRoute"])
def test_a_route_of_a_service_needs_a_waypoint(kind):
    east = shop(RunMode.STANDALONE, build.reviews(behind="none"), build.route(kind=kind))
    assert east.problems(f"{kind}/shop/rule") == [Reported("RouteNotServed", "Service shop/reviews")]


@pytest.mark.parametrize("by_route", [False, True])
@pytest.mark.parametrize("mode", [RunMode.STANDALONE, RunMode.ADDON])
def test_an_ingress_without_a_local_backend_is_an_error(mode, by_route):
    service = build.labelled(build.reviews(behind="none"), {"istio.io/global": "true"})
    spec = {"ingressClassName": "nginx", "defaultBackend": {"service": {"name": "reviews"}}}
    ingress = msgspec.convert({"metadata": {"name": "door", "namespace": "shop"}, "spec": spec}, Ingress)
    route = put_all(gateway("traefik"), build.route(parents=[TO_INGRESS]))
    east, west = shop(mode, service, build.SERVER), shop(mode, service, build.SERVER, name="west")
    east.apply([remote_gateway("west", "west", "192.0.2.2")])
    east.apply(route if by_route else [ObjectChange("Ingress", ingress.key, ingress)])
    east.pull("west", west)
    assert "IngressStaysLocal" in east.codes("Service/shop/reviews")
    east.apply([gone("Pod", "shop", "reviews-1")])
    assert "IngressHasNoBackend" in east.codes("Service/shop/reviews")
