"""`explain` is right with a gateway that has a host name, and with agentgateway as a waypoint."""

import pytest

from peerd.model.mode import RunMode
from tests.support.builders.attached import CLIENT, HTTP, ORDINARY, SERVER, labelled, waypoint
from tests.support.builders.kube_objects import pod, remote_gateway, service
from tests.support.rigs.addon import BY_RULE, GUARDED
from tests.support.rigs.clusters import put
from tests.support.rigs.explained import Mesh, changed, outcome

SHARED = service("reviews", BY_RULE, ports=[HTTP])
OURS = pod("ours", "reviews", "10.0.5.1", ports={"http": 8080})


@pytest.mark.parametrize("mode", [RunMode.ADDON, RunMode.STANDALONE])
@pytest.mark.parametrize(
    ("networks", "west"),
    [(None, [SHARED]), ({"west": "east"}, [*waypoint(), service("reviews", GUARDED, ports=[HTTP])])],
    ids=["gateways", "flat"],
)
def test_a_call_enters_at_a_gateway_that_has_a_host_name(mode, networks, west):
    mesh = Mesh(networks, mode=mode, east=[CLIENT, SHARED], west=[*west, SERVER])
    addresses = [{"type": "Hostname", "value": "west.example.com"}]
    link = changed(remote_gateway("west", mesh.clusters["west"].network), "spec", addresses=addresses)
    mesh.clusters["east"].apply([put("Gateway", link | {"status": {"addresses": addresses}})])
    explanation = mesh.explain(ORDINARY)
    assert outcome(explanation) == "works"
    assert any("west.example.com:15008" in step.text for step in explanation.steps)


@pytest.mark.provokes("WaypointHasNoBackend", "WaypointStaysLocal")
@pytest.mark.parametrize("developer", [False, True])
@pytest.mark.parametrize(("pods", "code"), [([], "WaypointHasNoBackend"), ([OURS], "WaypointStaysLocal")])
def test_an_agentgateway_waypoint_reaches_only_our_pods(pods, code, developer):
    gateway, *rest = waypoint()
    agent = changed(gateway, "spec", gatewayClassName="istio-agentgateway-waypoint")
    east = [CLIENT, agent, *rest, service("reviews", GUARDED, ports=[HTTP]), *pods]
    mesh = Mesh(mode=RunMode.ADDON, east=east, west=[SHARED, SERVER])
    explanation = mesh.explain(ORDINARY, developer=developer)
    assert (explanation.fails, {step.cluster for step in explanation.steps}) == (not pods, {"east"})
    assert code in {step.code for step in explanation.steps}
    assert code in {problem.code for problem in mesh.clusters["east"].diagnostics.values()}


def test_an_ingress_gateway_is_not_taken_for_a_pod_outside_the_mesh():
    door = labelled(pod("door", "door", "10.0.6.1", ambient=False), {"gateway.istio.io/managed": "any"})
    mesh = Mesh(mode=RunMode.ADDON, east=[door, SHARED], west=[SHARED, SERVER])
    assert outcome(mesh.explain(ORDINARY, "door")) == "unknown caller east"
