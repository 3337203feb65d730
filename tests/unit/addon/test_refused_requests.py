"""An error stands where requests fail, and only while they fail. No advice asks for what is already so."""

import pytest

from peerd.model.diagnostic import Level
from peerd.model.gateway_config import PAST_WAYPOINT
from tests.support.builders.attached import (
    HOST,
    HTTP,
    ORDINARY,
    TO_SERVICE,
    TO_WAYPOINT,
    attached,
    labelled,
    policy,
    route,
)
from tests.support.builders.kube_objects import kube_object, pod, service
from tests.support.reported import Reported
from tests.support.rigs.clusters import gone
from tests.support.rigs.two_waypoints import (
    BOUND,
    DENY,
    GLOBAL,
    SERVICE,
    UNREADY,
    allow,
    conditions,
    linked,
    reviews,
    settle,
    write,
)

ON_PORT = policy(TO_WAYPOINT, ports=["80"])
INGRESS = [
    kube_object("Gateway", "door", "shop", spec={"gatewayClassName": "istio"}),
    labelled(
        pod("door-1", "door", "10.1.0.77", ambient=False, ports={"http-envoy-prom": 15090}),
        {
            "gateway.istio.io/managed": "istio.io-gateway-controller",
            "gateway.networking.k8s.io/gateway-name": "door",
        },
    ),
    route(parents=[{"name": "door"}]),
]


def errors(*clusters):
    return [each.code for one in clusters for each in one.problems(SERVICE) if each.severity is Level.ERROR]


@pytest.mark.provokes("PeerRefusesWaypoint")
@pytest.mark.parametrize("gaps", ["close", "allow"])
def test_routed_is_false_while_the_peer_refuses_our_waypoint(gaps):
    east, west = linked([allow("client", "old")], [allow("client", "new"), reviews(**{"policy-gaps": gaps})])
    assert not errors(east, west), "each serves its own requests"
    east.apply([gone("Pod", "shop", "reviews-1")])
    settle(east, west)
    assert (conditions(east)["Routed"].status, errors(east)) == ("False", ["PeerRefusesWaypoint"])
    assert east.world.served_names.status("shop/reviews.shop.svc.cluster.local").state == "some-fail"
    write(east, allow("client", "new"))
    settle(east, west)
    assert (conditions(east)["Routed"].status, errors(east, west)) == ("True", [])


@pytest.mark.parametrize(
    "tree", [DENY, allow("client", "wp"), policy(TO_WAYPOINT, source={"namespaces": ["guests"]})]
)
def test_routed_stays_true_if_requests_pass_both_waypoints(tree):
    east, _ = linked([UNREADY], [tree, reviews(**{"policy-gaps": "allow"})])
    assert conditions(east)["Routed"].status == "True"


def test_no_tunnel_into_a_refusing_waypoint_outlasts_the_grant():
    east, west = linked([allow("client", "old"), UNREADY], [allow("client", "new")])
    refused = dict(east.mirrored)
    write(east, allow("client", "new"))
    assert east.mirrored == refused, "a new connection would still enter the waypoint"
    settle(east, west)
    assert east.mirrored != refused
    assert not west.gateway_clusters[f"{PAST_WAYPOINT}{ORDINARY}:80"].same_policies


@pytest.mark.provokes("PeerRefusesIngress")
@pytest.mark.parametrize(("closed", "fails"), [(["80", "90"], True), (["80"], True), (["90"], False)])
def test_a_closed_port_is_an_error_only_for_an_ingress_that_calls_it(closed, fails):
    own = service("reviews", GLOBAL | BOUND, ports=[HTTP, {"name": "http-admin", "port": 90}])
    common = [own, policy(TO_WAYPOINT, ports=closed)]
    east, west = linked([*common, *INGRESS], common)
    assert not errors(east, west)
    east.apply([gone("Pod", "shop", "reviews-1")])
    assert errors(east) == ["PeerRefusesIngress"] * fails
    assert conditions(east)["Routed"].status == str(not fails)
    write(east, labelled(own, {"istio.io/ingress-use-waypoint": "true"}))
    assert not errors(east)


@pytest.mark.parametrize(
    "tree",
    [
        ON_PORT,
        policy(TO_WAYPOINT, action="ALLOW", ports=["80"]),
        attached(
            "RequestAuthentication",
            targetRefs=[TO_WAYPOINT],
            jwtRules=[{"issuer": "a", "jwksUri": "http://keys/a"}],
        ),
    ],
)
def test_only_unequal_waypoints_are_asked_to_become_equal(tree):
    def asks(*clusters):
        return any(
            "the same" in each.message
            for one in clusters
            for each in conditions(one).values()
            if each.type != "Conflict"
        )

    equal = linked([tree], [tree])
    assert (asks(*equal), errors(*equal)) == (False, [])
    assert asks(*linked([tree], [tree, policy(TO_WAYPOINT, name="more")]))


def dry_run(tree):
    return tree | {"metadata": tree["metadata"] | {"annotations": {"istio.io/dry-run": "true"}}}


@pytest.mark.provokes("DryRunWouldClose")
@pytest.mark.parametrize(
    ("tree", "words"),
    [
        (ON_PORT, "operation.ports"),
        (policy(TO_SERVICE), HOST),
        (policy(TO_WAYPOINT, hosts=[ORDINARY]), HOST),
        (DENY, ""),
    ],
)
def test_a_dry_run_warns_of_what_it_would_close(tree, words):
    _, west = linked()
    before = dict(west.exports)
    write(west, dry_run(tree))
    assert west.exports == before
    assert west.problems(SERVICE) == [Reported("DryRunWouldClose", words)] * bool(words)
    write(west, tree, dry_run(policy(TO_WAYPOINT, name="harmless")))
    assert "DryRunWouldClose" not in west.codes(SERVICE)
    assert bool(west.exports["shop/reviews"].protection.closed) == bool(words)
