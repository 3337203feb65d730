"""Waypoints: which Gateways are waypoints, who uses them, their own Pods, and canaries."""

import pytest

from peerd.model.address import (
    ApplicationTunnel,
    ApplicationTunnelProtocol,
    GatewayAddress,
    NamespacedHostname,
    NetworkAddress,
)
from tests.support.rigs.derived import derive, service, workload
from tests.support.rigs.derived import diagnostics as all_diagnostics

WORLD = """
    apiVersion: gateway.networking.k8s.io/v1
    kind: GatewayClass
    metadata: {name: istio-waypoint, labels: {%(class_labels)s}}
    spec: {controllerName: istio.io/mesh-controller}
    ---
    apiVersion: v1
    kind: Namespace
    metadata: {name: shop, labels: {%(space_labels)s}, annotations: {%(space_notes)s}}
    ---
    apiVersion: gateway.networking.k8s.io/v1
    kind: Gateway
    metadata: {namespace: %(home)s, name: wp, labels: {%(labels)s}, annotations: {%(notes)s}}
    spec: {gatewayClassName: istio-waypoint, listeners: [%(listeners)s]}
    status: {addresses: [%(addresses)s]}
    ---
    apiVersion: gateway.networking.k8s.io/v1
    kind: Gateway
    metadata: {namespace: shop, name: wp2}
    spec: {gatewayClassName: istio-waypoint}
    status: {addresses: [{type: IPAddress, value: 10.0.1.2}]}
    ---
    apiVersion: v1
    kind: Service
    metadata: {namespace: shop, name: s, labels: {%(service_labels)s}, annotations: {%(service_notes)s}}
    spec: {clusterIP: 10.96.0.1, selector: {app: x}, ports: [{port: 80}]}
    ---
    apiVersion: v1
    kind: Pod
    metadata: {namespace: shop, name: p, labels: {%(pod_labels)s}}
    status: {phase: Running, podIP: 10.0.0.1}
"""
EMPTY = "class_labels space_labels space_notes labels notes service_labels service_notes pod_labels"
DEFAULTS = dict.fromkeys(EMPTY.split(), "") | {
    "home": "shop",
    "listeners": "{name: mesh, port: 15008, protocol: HBONE}",
    "addresses": "{type: IPAddress, value: 10.0.1.1}",
}
USES = "istio.io/use-waypoint: wp"
ADDRESS = GatewayAddress(NetworkAddress("", b"\x0a\x00\x01\x01"), 15008)
CANARY = GatewayAddress(NetworkAddress("", b"\x0a\x00\x01\x02"), 15008)
KEY = "shop/s.shop.svc.cluster.local"


def diagnostics(seen):
    """These clusters have no istiod, so a waypoint without a Pod is reported too."""
    return [each for each in all_diagnostics(seen) if each.code != "GatewayNotServed"]


def world(**changes):
    return WORLD % (DEFAULTS | changes)


def served(**changes):
    return service(derive(world(**changes)), KEY)


@pytest.mark.parametrize(
    ("addresses", "expected"),
    [
        ("{type: IPAddress, value: 10.0.1.1}", ADDRESS),
        (
            "{type: IPAddress, value: 10.0.1.1}, {type: Hostname, value: w.example.org}",
            GatewayAddress(NamespacedHostname("shop", "w.example.org"), 15008),
        ),
        ("{type: IPAddress, value: nonsense}, {type: IPAddress, value: 10.0.1.1}", ADDRESS),
    ],
)
def test_a_host_name_is_preferred_then_the_first_ip(addresses, expected):
    assert served(service_labels=USES, addresses=addresses).waypoint == expected


@pytest.mark.parametrize(
    ("of_gateway", "of_class", "serves"),
    [
        ("", "", {"service"}),
        ("istio.io/waypoint-for: workload", "", {"workload"}),
        ("", "istio.io/waypoint-for: workload", {"workload"}),
        ("istio.io/waypoint-for: service", "istio.io/waypoint-for: workload", {"service"}),
        ("istio.io/waypoint-for: all", "", {"service", "workload"}),
        ("istio.io/waypoint-for: none", "", set()),
    ],
)
def test_a_label_of_the_gateway_or_its_class_says_what_a_waypoint_serves(of_gateway, of_class, serves):
    seen = derive(world(labels=of_gateway, class_labels=of_class, service_labels=USES, pod_labels=USES))
    waypoints = {"service": service(seen, KEY).waypoint, "workload": workload(seen, "p").waypoint}
    assert {kind for kind, address in waypoints.items() if address} == serves
    assert bool(diagnostics(seen)) is ("service" not in serves)


@pytest.mark.parametrize(
    ("labels", "bound"),
    [
        ("", True),
        ("istio.io/use-waypoint: none", False),
        ("istio.io/use-waypoint: missing", False),
        ("istio.io/use-waypoint: wp, istio.io/use-waypoint-namespace: elsewhere", False),
        ("gateway.istio.io/managed: istio.io-mesh-controller", False),
        ("gateway.istio.io/managed: istio.io-eastwest-controller", False),
    ],
)
def test_a_service_inherits_the_waypoint_of_its_namespace(labels, bound):
    """If a Service names a missing waypoint, the namespace's waypoint is not used instead."""
    assert (served(space_labels=USES, service_labels=labels).waypoint is not None) is bound


IN_INFRA = {
    "home": "infra",
    "space_labels": "team: x",
    "service_labels": "istio.io/use-waypoint: wp, istio.io/use-waypoint-namespace: infra",
}


@pytest.mark.parametrize(
    ("namespaces", "allowed"),
    [
        ("{from: All}", True),
        ("{from: Same}", False),
        ("{}", False),
        ("{from: Selector, selector: {matchExpressions: [{key: team, operator: In, values: [x]}]}}", True),
        ("{from: Selector, selector: {matchLabels: {team: z}}}", False),
        ("{from: Selector}", False),
        ("{from: Selector, selector: {}}", True),
    ],
)
def test_a_waypoint_of_another_namespace_is_used_only_if_its_listener_allows_it(namespaces, allowed):
    listener = f"{{port: 15008, protocol: HBONE, allowedRoutes: {{namespaces: {namespaces}}}}}"
    assert (served(**IN_INFRA, listeners=listener).waypoint is not None) is allowed


def test_other_namespaces_cannot_use_a_waypoint_by_default():
    assert served(**IN_INFRA).waypoint is None
    assert served(**IN_INFRA, listeners="").waypoint is None


@pytest.mark.parametrize(("binding", "protocol"), [("PROXY/15088", "TCP"), ("PROXY", "istio.io/PROXY")])
def test_the_listener_of_the_inbound_binding_counts_before_the_one_for_hbone(binding, protocol):
    routes = "{namespaces: {from: All}}"
    listeners = (
        f"{{port: 15008, protocol: HBONE}}, {{port: 15088, protocol: {protocol}, allowedRoutes: {routes}}}"
    )
    notes = f"ambient.istio.io/waypoint-inbound-binding: {binding}"
    assert served(**IN_INFRA, listeners=listeners, notes=notes).waypoint is not None


@pytest.mark.provokes("WaypointBindingInvalid")
@pytest.mark.parametrize(
    ("binding", "tunnel"),
    [
        ("PROXY/15088", ApplicationTunnel(ApplicationTunnelProtocol.PROXY, 15088)),
        ("PROXY", ApplicationTunnel(ApplicationTunnelProtocol.PROXY)),
        ("NONE/80", ApplicationTunnel(ApplicationTunnelProtocol.NONE, 80)),
        ("PROXY/x", ApplicationTunnel(ApplicationTunnelProtocol.PROXY)),
        ("PROXY/1/2", None),
        ("TCP", None),
    ],
)
def test_the_pods_of_a_waypoint_have_its_inbound_binding_and_no_waypoint(binding, tunnel):
    changes = {
        "labels": "istio.io/waypoint-for: all",
        "notes": f"ambient.istio.io/waypoint-inbound-binding: {binding}",
        "space_labels": USES,
    }
    own = workload(derive(world(**changes, pod_labels="gateway.networking.k8s.io/gateway-name: wp")), "p")
    assert (own.application_tunnel, own.waypoint) == (tunnel, None)
    assert workload(derive(world(**changes)), "p").waypoint


CANARY_LABELS = f"{USES}, istio.io/use-waypoint-canary: wp2"
WEIGHT = "istio.io/use-waypoint-canary-weight: '25'"


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"service_labels": CANARY_LABELS, "service_notes": WEIGHT}, [(ADDRESS, 75), (CANARY, 25)]),
        ({"space_labels": CANARY_LABELS, "space_notes": WEIGHT}, [(ADDRESS, 75), (CANARY, 25)]),
        ({"service_labels": USES, "space_labels": CANARY_LABELS, "space_notes": WEIGHT}, []),
    ],
    ids=["service", "namespace", "not mixed"],
)
def test_waypoint_and_canary_come_from_the_same_object(changes, expected):
    weights = [(entry.destination, entry.weight) for entry in served(**changes).weighted_waypoints]
    assert weights == expected


def test_a_canary_is_not_used_while_the_primary_waypoint_has_no_valid_address():
    addresses = "{type: IPAddress, value: nonsense}"
    seen = derive(world(service_labels=CANARY_LABELS, service_notes=WEIGHT, addresses=addresses))
    assert service(seen, KEY).weighted_waypoints == ()
    assert "CanaryWaypointUnused" in {problem.code for problem in diagnostics(seen)}


@pytest.mark.provokes("CanaryWaypointUnused")
@pytest.mark.parametrize(
    ("labels", "weight"),
    [
        (CANARY_LABELS, "'101'"),
        (CANARY_LABELS, "'-1'"),
        (CANARY_LABELS, "'1.5'"),
        (f"{USES}, istio.io/use-waypoint-canary: wp", "'5'"),
        (f"{USES}, istio.io/use-waypoint-canary: ghost", "'5'"),
    ],
)
def test_an_invalid_canary_is_reported_and_not_used(labels, weight):
    notes = f"istio.io/use-waypoint-canary-weight: {weight}"
    seen = derive(world(service_labels=labels, service_notes=notes))
    assert (service(seen, KEY).weighted_waypoints, service(seen, KEY).waypoint) == ((), ADDRESS)
    (problem,) = diagnostics(seen)
    assert problem.object == "Service/shop/s"
    assert problem.code == "CanaryWaypointUnused"


@pytest.mark.parametrize(
    ("own", "inherited", "uses"),
    [
        ("istio.io/ingress-use-waypoint: 'true'", "", True),
        ("", "istio.io/ingress-use-waypoint: 'T'", True),
        ("istio.io/ingress-use-waypoint: 'false'", "istio.io/ingress-use-waypoint: 'true'", False),
        ("istio.io/ingress-use-waypoint: 'yes'", "", False),
    ],
)
def test_ingress_uses_the_waypoint_if_the_service_or_its_namespace_says_so(own, inherited, uses):
    assert served(service_labels=f"{USES}, {own}", space_labels=inherited).ingress_use_waypoint is uses
    assert not served(service_labels=own, space_labels=inherited).ingress_use_waypoint
