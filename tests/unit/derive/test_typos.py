"""A typing error in a label or annotation is reported on the object that has it."""

import pytest

from tests.support.rigs.derived import derive

OBJECTS = {
    "Service": "apiVersion: v1\nkind: Service\nspec: {clusterIP: 10.96.0.1, ports: [{port: 80}]}",
    "Namespace": "apiVersion: v1\nkind: Namespace",
    "Gateway": "apiVersion: gateway.networking.k8s.io/v1\nkind: Gateway",
    "ServiceEntry": "apiVersion: networking.istio.io/v1\nkind: ServiceEntry\nspec: {hosts: [a.example]}",
}


def problems(kind, place, name, value):
    """Return the suggested fix of each problem that this label or annotation causes."""
    metadata = f"metadata: {{name: x, {place}: {{{name}: '{value}'}}}}"
    seen = derive(f"{OBJECTS[kind]}\n{metadata}\n")
    field = f"metadata.{place}[{name}]"
    return [each.fix for each in seen.parts["diagnostics"].values() if each.field == field]


@pytest.mark.parametrize(
    ("kind", "place", "name", "value", "fix"),
    [
        ("Service", "labels", "solo.io/service-scope", "Global", "write one of global, global-only"),
        ("Service", "labels", "solo.io/service-scop", "global", "write solo.io/service-scope"),
        ("Service", "labels", "Solo.io/service-scope", "global", "write solo.io/service-scope"),
        ("Service", "labels", "istio.io/global", "True", "write one of true, false"),
        (
            "Service",
            "annotations",
            "networking.istio.io/traffic-distribution",
            "PreferClosest",
            "write one of",
        ),
        (
            "Service",
            "annotations",
            "networking.istio.io/trafic-distribution",
            "Any",
            "write networking.istio.io/traf",
        ),
        ("Namespace", "labels", "istio.io/use-waypont", "w", "write istio.io/use-waypoint"),
        ("Namespace", "labels", "istio.io/ingress-use-waypoint", "yes", "write one of true, false"),
        (
            "Gateway",
            "labels",
            "istio.io/waypoint-for",
            "Service",
            "write one of service, workload, all, none",
        ),
        ("Gateway", "annotations", "peering.peerd.io/allow-takeover", "True", "write one of true, false"),
        ("ServiceEntry", "labels", "networking.istio.io/enable-autoallocate-ip", "off", "write one of true"),
    ],
)
def test_a_typing_error_is_reported(kind, place, name, value, fix):
    (problem,) = problems(kind, place, name, value)
    assert problem.startswith(fix)


@pytest.mark.parametrize(
    ("place", "name", "value"),
    [
        ("labels", "istio.io/dataplane-mode", "ambient"),
        ("labels", "istio.io/ingress-use-waypoint", "True"),
        ("labels", "example.com/service-scope", "Global"),
        ("labels", "gateway.networking.k8s.io/gateway-class-name", "istio-waypoint"),
        ("annotations", "networking.istio.io/traffic-distribution", "preferclose"),
        ("annotations", "solo.io/service-aliases", "x"),
    ],
)
def test_valid_labels_and_those_of_others_are_not_reported(place, name, value):
    assert problems("Service", place, name, value) == []
