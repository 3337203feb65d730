"""Unusual labels, listeners and addresses of waypoints: who gets which waypoint, and what is reported."""

import pytest

from peerd.model.address import ip_text
from tests.support.builders.attached import HTTP, ORDINARY
from tests.support.builders.kube_objects import kube_object, service
from tests.support.rigs.clusters import Cluster, config_map, put_all

USES, CANARY = "istio.io/use-waypoint", "istio.io/use-waypoint-canary"
WEIGHT, BINDING = "istio.io/use-waypoint-canary-weight", "ambient.istio.io/waypoint-inbound-binding"
HBONE = {"name": "mesh", "port": 15008, "protocol": "HBONE"}
FOR_ALL = {"allowedRoutes": {"namespaces": {"from": "All"}}}
FIRST, SECOND, NO_ADDRESS = "10.0.1.1", "10.0.1.2", "no address"
IN_EDGE = {USES: "wp", f"{USES}-namespace": "edge"}


def waypoint(name="wp", address=FIRST, namespace="shop", listeners=(HBONE,), more=(), **metadata):
    spec = {"gatewayClassName": "istio-waypoint", "listeners": list(listeners)}
    status = {"addresses": [*more, {"type": "IPAddress", "value": address}]}
    return kube_object("Gateway", name, namespace, spec=spec, status=status, **metadata)


def shop(labels, annotations=None):
    return kube_object("Namespace", "shop", labels=labels, annotations=annotations)


def cluster(*trees, labels=None, annotations=None):
    return Cluster("east", put_all(*trees, service("reviews", labels, ports=[HTTP], annotations=annotations)))


def shares(east):
    """Return the share of each waypoint of `reviews`, by address."""
    found = east.service(f"shop/{ORDINARY}")
    weighted = [(each.destination, each.weight) for each in found.weighted_waypoints]
    pairs = weighted or ([(found.waypoint, 100)] if found.waypoint else [])
    return {ip_text(address.destination.address): weight for address, weight in pairs}


def test_an_empty_hostname_does_not_hide_the_waypoints_ip_address():
    east = cluster(waypoint(more=[{"type": "Hostname", "value": ""}]), labels={USES: "wp"})
    assert shares(east) == {FIRST: 100}


def test_none_on_a_namespace_is_not_the_name_of_a_waypoint():
    assert shares(cluster(waypoint("none"), shop({USES: "none"}))) == {}


@pytest.mark.parametrize(
    ("binding", "is_valid"), [("PROXY/15088", True), ("PROXY/15088/1", False), ("PROXY/port", False)]
)
def test_a_binding_with_a_bad_port_is_reported(binding, is_valid):
    east = cluster(waypoint(annotations={BINDING: binding}))
    assert ("WaypointBindingInvalid" not in east.codes("Gateway/shop/wp")) == is_valid


@pytest.mark.parametrize(
    ("binding", "listener", "is_open"),
    [
        ("PROXY/15088", {"port": 15088, "protocol": "TCP"}, True),
        ("PROXY/15089", {"port": 15088, "protocol": "TCP"}, False),
        ("PROXY", {"port": 15088, "protocol": "istio.io/PROXY"}, True),
        ("PROXY", {"port": 15088, "protocol": "TCP"}, False),
    ],
)
def test_the_listener_of_the_binding_says_which_namespaces_may_use_a_waypoint(binding, listener, is_open):
    listeners = HBONE, {"name": "app", **listener, **FOR_ALL}
    gateway = waypoint(namespace="edge", listeners=listeners, annotations={BINDING: binding})
    assert bool(shares(cluster(gateway, labels=IN_EDGE))) == is_open


def test_a_missing_selector_admits_no_namespace():
    listener = HBONE | {"allowedRoutes": {"namespaces": {"from": "Selector"}}}
    assert shares(cluster(shop({}), waypoint(namespace="edge", listeners=[listener]), labels=IN_EDGE)) == {}


def test_a_waypoint_in_a_namespace_that_the_mesh_does_not_discover_serves_nobody():
    edge = kube_object("Namespace", "edge"), waypoint(namespace="edge", listeners=[HBONE | FOR_ALL])
    east = cluster(shop({"mesh": "yes"}), *edge, labels=IN_EDGE)
    assert shares(east) == {FIRST: 100}
    east.apply([config_map("discoverySelectors: [{matchLabels: {mesh: 'yes'}}]")])
    assert shares(east) == {}


@pytest.mark.parametrize(("own", "share"), [(None, 10), ({WEIGHT: "30"}, 30)])
def test_a_services_own_weight_comes_before_that_of_its_namespaces_canary(own, share):
    namespace = shop({USES: "wp", CANARY: "next"}, {WEIGHT: "10"})
    east = cluster(namespace, waypoint(), waypoint("next", SECOND), annotations=own)
    assert shares(east) == {FIRST: 100 - share, SECOND: share}


@pytest.mark.parametrize(
    ("canary", "first", "second", "expected", "why"),
    [
        ("wp", FIRST, SECOND, {FIRST: 100}, "both canary and primary"),
        ("next", FIRST, NO_ADDRESS, {FIRST: 100}, "no address"),
        ("next", NO_ADDRESS, SECOND, {}, "no address"),
    ],
)
def test_a_canary_that_cannot_be_used_gets_no_share_and_is_reported(canary, first, second, expected, why):
    gateways = waypoint(address=first), waypoint("next", second)
    east = cluster(*gateways, labels={USES: "wp", CANARY: canary}, annotations={WEIGHT: "10"})
    assert shares(east) == expected
    assert any(why in problem.message for problem in east.problems("Service/shop/reviews"))
