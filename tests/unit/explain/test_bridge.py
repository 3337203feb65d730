"""Status and `peerd explain` say when a call takes a bridge, and when the bridge refuses it."""

import pytest

from peerd.model.keys import BRIDGE
from peerd.status.service_conditions import REACHABLE, service_conditions
from tests.support.builders.kube_objects import kube_object, service
from tests.support.rigs.explained import GLOBAL, NAME, changed, in_west, outcome, server

LISTENERS = [
    {"name": "mesh", "port": 15008, "protocol": "HBONE"},
    {"name": "tls", "port": 15443, "protocol": "TLS"},
]
GATEWAY = kube_object(
    "Gateway", "edge", "istio-system", spec={"gatewayClassName": "istio-eastwest", "listeners": LISTENERS}
)
SIDECAR = changed(
    server(ambient=False), "metadata", labels={"app": "reviews", "security.istio.io/tlsMode": "istio"}
)


def mesh(callers, *objects):
    return in_west(
        service("reviews", GLOBAL, annotations={BRIDGE.name: callers} if callers else {}), SIDECAR, *objects
    )


@pytest.mark.parametrize("developer", [False, True])
@pytest.mark.parametrize(
    ("callers", "objects", "expected", "text"),
    [
        ("shop/client", [GATEWAY], "unknown policy west", "the Pods see the gateway's identity"),
        ("shop/other", [GATEWAY], "failed gateway west", "refuses shop/client"),
        ("shop/client", [], "failed pods west", "have a sidecar"),
        ("", [GATEWAY], "failed pods west", "annotation peering.peerd.io/bridge"),
    ],
)
@pytest.mark.provokes("BridgeRefusesCaller")
def test_explain_follows_a_call_over_the_bridge(callers, objects, expected, text, developer):
    explanation = mesh(callers, *objects).explain(NAME, developer=developer)
    assert expected in [f"{step.result} {step.kind} {step.cluster}" for step in explanation.steps]
    assert ("failed" in outcome(explanation)) is ("failed" in expected)
    assert text in " ".join(f"{step.text} {step.fix}" for step in explanation.steps)


@pytest.mark.parametrize(
    ("callers", "status", "reason", "text"),
    [
        ("web/*", "True", "Bridged", "policies see spiffe://cluster.local/ns/istio-system/sa/edge"),
        ("", "False", "Sidecars", BRIDGE.name),
    ],
)
def test_the_status_names_the_identity_that_policies_see(callers, status, reason, text):
    names = list(mesh(callers, GATEWAY).clusters["west"].federation.values())
    (found,) = (each for each in service_conditions("west", names, {}) if each.type == REACHABLE)
    assert (found.status, found.reason) == (status, reason)
    assert text in found.message
