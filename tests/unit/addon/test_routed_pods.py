"""A Service without Pods can be called if its waypoint routes it to some, and no request comes back."""

import itertools

import pytest

from peerd.api.peering.v1 import peering_pb2
from peerd.model.federation import count_healthy
from peerd.model.mode import RunMode
from peerd.peering.core.resources import decode_capacity, service_payload, split_summary
from tests.support.builders.attached import HOST, ORDINARY, TO_ENTRY, TO_SERVICE, attached, route, to
from tests.support.builders.kube_objects import HTTP, namespace, pod, service
from tests.support.rigs.addon import for_envoys
from tests.support.rigs.two_waypoints import (
    BOUND,
    DEAD_WAYPOINT,
    GLOBAL,
    SERVICE,
    UNREADY,
    calls_peer,
    conditions,
    gateway,
    linked,
    new_cluster,
    settle,
    write,
)

NO_WAYPOINT = service("reviews", GLOBAL, ports=[HTTP])
TWO_PORTS = service("reviews", GLOBAL | BOUND, ports=[HTTP, {"name": "mysql", "port": 3306}])
CANARY = [service("canary", ports=[HTTP]), *(pod(f"canary-{n}", "canary", f"10.1.1.{n}") for n in (1, 2))]
EMPTY = [UNREADY, *CANARY]
ALL_TO_CANARY = route(to(reviews=0, canary=100))


def virtual_service(host):
    return attached("VirtualService", hosts=["reviews"], http=[{"route": [{"destination": {"host": host}}]}])


INTERCEPTOR = [
    namespace("keda"),
    service("proxy", ports=[HTTP], namespace="keda"),
    pod("proxy-1", "proxy", "10.1.2.1", namespace="keda"),
    virtual_service("proxy.keda.svc.cluster.local"),
]


@pytest.mark.parametrize("network", ["", "flat"])
@pytest.mark.parametrize("caller", [[NO_WAYPOINT], []], ids=["ztunnel", "waypoint"])
@pytest.mark.parametrize("routes", [[ALL_TO_CANARY], [virtual_service("canary")], INTERCEPTOR])
def test_a_cluster_without_pods_calls_the_waypoint_that_routes_to_some(routes, caller, network):
    east, west = linked([UNREADY, *caller], [*EMPTY, *routes], network)
    assert for_envoys(east, ORDINARY)
    assert conditions(east)["Routed"].message == f"calls to {ORDINARY} go to west"
    assert (conditions(west)["Reachable"].status, conditions(west)["Routed"].status) == ("True", "True")
    for cluster in (east, west):
        assert "is served by clusters west" in conditions(cluster)["Federated"].message


def test_a_waypoint_whose_own_release_has_not_begun_enters_the_owners():
    east, west = linked([*EMPTY, route(to(reviews=100, canary=0))], [*EMPTY, ALL_TO_CANARY])
    assert (calls_peer(east), gateway(west)) == (True, "enters")


def test_beside_local_pods_only_ztunnels_call_it():
    assert calls_peer(linked([NO_WAYPOINT], [*EMPTY, ALL_TO_CANARY])[0])
    for routes in ([], [route(to(reviews=100, canary=0))]):  # the second gets a grant, which leads to no Pod
        assert not calls_peer(linked([*CANARY, *routes], [*EMPTY, ALL_TO_CANARY])[0])


@pytest.mark.parametrize(
    "objects",
    [
        [route(to(reviews=90, canary=10))],
        [route(to(canary=1, gone=1))],
        [TWO_PORTS, ALL_TO_CANARY],
        [TWO_PORTS, route(to(canary=1), parents=[TO_SERVICE | {"port": 80}])],
    ],
    ids=["its own share", "a dead backend", "a TCP port", "a route for one port"],
)
def test_routes_that_serve_only_some_requests_are_the_last_resort(objects):
    east, west = linked([NO_WAYPOINT], [*EMPTY, *objects])
    assert (calls_peer(east), conditions(east)["Routed"].reason) == (False, "AsUsual")
    write(east, UNREADY)
    assert (calls_peer(east), conditions(east)["Routed"].status) == (True, "False")
    assert "NotReady" in west.codes(SERVICE)


@pytest.mark.parametrize(
    "change", [DEAD_WAYPOINT, NO_WAYPOINT, route(to(reviews=100, canary=0)), route(to(gone=1))]
)
def test_the_offer_ends_when_no_route_leads_to_a_pod(change):
    east, west = linked([UNREADY, NO_WAYPOINT], [*EMPTY, ALL_TO_CANARY])
    write(west, change)
    settle(east, west)
    assert not calls_peer(east)


@pytest.mark.parametrize("parents", [[TO_SERVICE], [TO_ENTRY], [TO_SERVICE, TO_ENTRY]], ids=len)
def test_only_the_names_that_have_the_route_are_called(parents):
    east, _ = linked([UNREADY, NO_WAYPOINT], [*EMPTY, route(to(canary=1), parents=parents)])
    assert calls_peer(east) == (TO_SERVICE in parents)
    assert bool(for_envoys(east, HOST)) == (TO_ENTRY in parents)


def test_two_waypoints_without_pods_never_call_each_other():
    east, west = linked(EMPTY, EMPTY)
    for weights in itertools.product((0, 50, 100), repeat=2):
        for cluster, weight in zip((east, west), weights, strict=True):
            write(cluster, route(to(reviews=100 - weight, canary=weight)))
            assert not (weight and calls_peer(cluster)), "even before it hears from its peer"
        settle(east, west)
        assert not (calls_peer(east) and calls_peer(west))


def test_the_share_without_pods_still_fails_over_to_a_peer_that_has_some():
    own_route = route({"filters": [{"type": "URLRewrite", "urlRewrite": {"hostname": "x"}}]} | to(reviews=1))
    east, west = linked([own_route], [*EMPTY, route(to(reviews=90, canary=10))])
    assert (calls_peer(west), gateway(east), calls_peer(east)) == (True, "enters", False)


def test_there_is_no_offer_while_a_peer_could_route_the_backend_back():
    shared, guarded = (service("canary", GLOBAL | more, ports=[HTTP]) for more in ({}, BOUND))
    east, west = linked([*EMPTY, NO_WAYPOINT, guarded], [*EMPTY, shared, ALL_TO_CANARY])
    assert calls_peer(east)
    write(east, route(to(reviews=1), parents=[TO_SERVICE | {"name": "canary"}]))
    settle(east, west)
    assert not calls_peer(east)
    write(west, guarded)  # now it enters east's waypoint only without Pods of its own
    settle(east, west)
    assert calls_peer(east)


def test_nor_while_an_external_name_could_lead_back():
    alias = service("alias", type="ExternalName", externalName=HOST)
    east, _ = linked([UNREADY, NO_WAYPOINT], [*EMPTY, alias, route(to(canary=1, alias=1))])
    assert not calls_peer(east)


def test_older_releases_and_other_modes_see_no_endpoint():
    _, west = linked([], [*EMPTY, ALL_TO_CANARY])
    export = west.exports["shop/reviews"]
    payload = service_payload(export)
    assert not peering_pb2.FederatedService.FromString(payload).capacity
    assert count_healthy(decode_capacity(export, split_summary(payload)[1]).capacity) == 2
    east = new_cluster("east", "west", [UNREADY, NO_WAYPOINT], mode=RunMode.STANDALONE)
    settle(east, west)
    assert not calls_peer(east)
