"""No waypoint of a peer loses one of our policies, and ours hides no caller from those of a peer."""

from functools import partial

import pytest

from peerd.model.mode import RunMode
from tests.support.builders.attached import (
    HOST,
    ORDINARY,
    SERVER,
    TO_ENTRY,
    TO_SERVICE,
    TO_WAYPOINT,
    attached,
    policy,
    reviews,
    route,
    waypoint,
)
from tests.support.rigs.addon import for_envoys
from tests.support.rigs.clusters import put
from tests.support.rigs.explained import Mesh
from tests.support.rigs.two_waypoints import DEAD_WAYPOINT, SHARED_WAYPOINT, WAYPOINT, calls_peer, linked

NO_CLIENT = policy(TO_WAYPOINT, source={"principals": ["cluster.local/ns/shop/sa/client"]})
TOKENS = attached("RequestAuthentication", targetRefs=[TO_WAYPOINT], jwtRules=[{"issuer": "a"}])


def east_with(*objects, west=(), mode=RunMode.ADDON):
    """Both clusters have the Service and a waypoint. Only west has a Pod, unless *objects* add one."""
    files = *waypoint(), reviews("global-only")
    return Mesh(mode=mode, east=[*files, *objects], west=[*files, SERVER, *west]).clusters["east"]


def first_waypoint(east, host):
    destination = east.service(f"shop/{host}").waypoint.destination
    (workload,) = east.workloads_of(f"shop/{destination.hostname}")
    return workload.cluster_id


def codes(cluster):
    return {each.code for each in cluster.diagnostics.values()}


@pytest.mark.provokes("WaypointNotReplaced")
@pytest.mark.parametrize("rule", [policy(TO_WAYPOINT), policy(TO_SERVICE, TO_ENTRY), TOKENS])
def test_only_a_waypoint_with_our_policies_replaces_ours(rule):
    down, shared = (SHARED_WAYPOINT, DEAD_WAYPOINT, rule), SHARED_WAYPOINT
    assert calls_peer(linked(down, [shared, rule])[0], WAYPOINT)
    east, _ = linked(down, [shared])
    assert not calls_peer(east, WAYPOINT)
    assert "WaypointNotReplaced" in codes(east)


@pytest.mark.parametrize("rule", [policy(TO_WAYPOINT), policy(TO_SERVICE, TO_ENTRY)])
def test_that_holds_in_mode_standalone_too(rule):
    down, alone = (*waypoint(ready=False), SERVER, rule), partial(east_with, mode=RunMode.STANDALONE)
    assert first_waypoint(alone(*down, west=[rule]), HOST) == "west"
    east = alone(*down)
    assert {first_waypoint(east, each) for each in (HOST, ORDINARY)} == {"east"}
    assert "WaypointNotReplaced" in codes(east)
    accepted = reviews(annotations={"peering.peerd.io/policy-gaps": "allow"})
    assert first_waypoint(alone(*down, accepted), HOST) == "west"


@pytest.mark.provokes("WaypointHidesCallers")
@pytest.mark.parametrize(
    "rule", [NO_CLIENT, policy(TO_WAYPOINT, action="ALLOW", source={"namespaces": ["shop"]})]
)
def test_our_waypoint_does_not_hide_a_caller_from_the_policy_of_a_peer(rule):
    """Our Pods are gone, so our waypoint would pass each request on to west, under its own identity."""
    east = east_with(west=[rule])
    assert [for_envoys(east, host) for host in (HOST, ORDINARY)] == [{}, {}]
    assert "WaypointHidesCallers" in codes(east)
    for east in (east_with(), east_with(rule, west=[rule])):
        assert for_envoys(east, HOST)
        assert "WaypointHidesCallers" not in codes(east)


@pytest.mark.provokes("RouteMissesName")
@pytest.mark.parametrize(
    ("ordinary", "fixed"),
    [
        *(
            (route(kind=kind), route(kind=kind, parents=(TO_SERVICE, TO_ENTRY)))
            for kind in ("HTTPRoute", "GRPCRoute", "TCPRoute", "TLSRoute")
        ),
        (attached("VirtualService", hosts=["reviews"]), attached("VirtualService", hosts=["reviews", HOST])),
        (attached("DestinationRule", host=ORDINARY), attached("DestinationRule", "copy", host=HOST)),
        (
            attached("DestinationRule", "all", "istio-system", host="*.local"),
            attached("DestinationRule", "copy", "istio-system", host="*.internal"),
        ),
        (
            attached("Telemetry", targetRefs=[TO_SERVICE]),
            attached("Telemetry", targetRefs=[TO_SERVICE, TO_ENTRY]),
        ),
    ],
)
def test_status_names_what_a_global_name_lacks_and_the_name_stays_open(ordinary, fixed):
    east = east_with(SERVER, ordinary)
    (problem,) = (each for each in east.diagnostics.values() if each.code == "RouteMissesName")
    assert "{} {namespace}/{name}".format(ordinary["kind"], **ordinary["metadata"]) in problem.message
    assert east.workloads_of(f"shop/{HOST}")
    east.apply([put(fixed["kind"], fixed)])
    assert "RouteMissesName" not in codes(east)


TO_REVIEWS = {"route": [{"destination": {"host": "reviews"}}]}


def abort(percentage):
    return TO_REVIEWS | {"fault": {"abort": {"httpStatus": 403, "percentage": {"value": percentage}}}}


@pytest.mark.parametrize(
    ("rule", "is_open"),
    [
        ({"directResponse": {"status": 403}}, False),
        (abort(100), False),
        ({"delegate": {"name": "inner"}}, False),
        ({"directResponse": {"status": 204}}, True),
        (abort(5), True),
    ],
)
def test_a_global_name_is_closed_while_it_would_skip_a_route_that_refuses_requests(rule, is_open):
    rules = [rule | {"match": [{"uri": {"prefix": "/admin"}}]}, TO_REVIEWS]
    inner = attached("VirtualService", "inner", http=[{"directResponse": {"status": 403}}])
    east = east_with(SERVER, inner, attached("VirtualService", hosts=["reviews"], http=rules))
    assert bool(east.service(f"shop/{HOST}").ports) == is_open == ("AddedNameClosed" not in codes(east))
    assert east.exports["shop/reviews"].protection.closed == (() if is_open else (HOST,))
    east.apply([put("VirtualService", attached("VirtualService", hosts=["reviews", HOST], http=rules))])
    assert east.service(f"shop/{HOST}").ports
    assert "AddedNameClosed" not in codes(east)
