"""When a peer's waypoint takes the calls of ours, and which policies and routes prevent it."""

import pytest

from peerd.model.mode import RunMode
from tests.support.builders.attached import (
    CLIENT,
    HOST,
    ORDINARY,
    SERVER,
    TO_ENTRY,
    TO_WAYPOINT,
    attached,
    policy,
    reviews,
    route,
    to,
    waypoint,
)
from tests.support.builders.kube_objects import service
from tests.support.rigs.explained import Mesh
from tests.support.rigs.two_waypoints import calls_peer, linked

ENTRY = attached("ServiceEntry", "outside", hosts=["api.example.com"], resolution="DNS")
ENTRY["spec"]["ports"] = [{"name": "http", "number": 80, "protocol": "HTTP"}]
TO_OUTSIDE = {"group": "networking.istio.io", "kind": "Hostname", "name": "api.example.com", "port": 80}
REWRITES = {"rewrite": {"uri": "/"}}


def first_waypoint(*common):
    """Only west has a Pod. Return the cluster whose waypoint gets east's calls of the global name."""
    files = *waypoint(), reviews("global-only"), *common
    east = Mesh(mode=RunMode.SPLIT, east=files, west=[*files, SERVER]).clusters["east"]
    destination = east.service(f"shop/{HOST}").waypoint.destination
    (workload,) = east.workloads_of(f"shop/{destination.hostname}")
    return workload.cluster_id


@pytest.mark.parametrize(
    ("common", "cluster"),
    [
        ([policy(TO_WAYPOINT)], "east"),
        ([service("idle"), route(to(idle=1), parents=[TO_ENTRY])], "west"),
        ([ENTRY, route({"backendRefs": [TO_OUTSIDE]}, parents=[TO_ENTRY])], "east"),
    ],
    ids=["a policy for paths", "a route to an idle Service", "a route out of the mesh"],
)
def test_our_waypoint_is_skipped_only_if_it_could_do_nothing_but_pass_requests_on(common, cluster):
    assert first_waypoint(*common) == cluster


def test_a_peer_whose_policy_would_miss_our_callers_is_reported_on_its_link_without_our_service():
    refusing = policy(TO_WAYPOINT, source={"principals": ["east/ns/shop/sa/client"]})
    west = *waypoint(), reviews(), SERVER, refusing
    east = Mesh(mode=RunMode.SPLIT, east=[CLIENT], west=west, trusted=["east", "west"]).clusters["east"]
    found = [each.object for each in east.diagnostics.values() if each.code == "PeerMissesCallers"]
    assert [place.partition("/")[0] for place in found] == ["Gateway"]


def virtual(*rules, namespace="shop"):
    return attached("VirtualService", namespace=namespace, hosts=[ORDINARY], http=list(rules))


def share(percent, *paths, **fields):
    weights = {ORDINARY: 100 - percent, "canary": percent}
    shares = [{"destination": {"host": host}, "weight": weight} for host, weight in weights.items()]
    return {"route": shares, "match": [{"uri": {"prefix": path}} for path in paths], **fields}


CANARY = service("canary", selector={"app": "reviews"}, clusterIP="10.96.7.1")


def test_a_weight_is_a_harmless_difference_beside_a_rewrite_of_all_paths():
    east, _ = linked([CANARY, virtual(share(0, **REWRITES))], [CANARY, virtual(share(5, **REWRITES))])
    assert calls_peer(east)


def test_two_mirror_routes_do_not_vouch_for_each_others_weights():
    mirror = {"mirror": {"host": "canary"}}
    theirs = virtual(share(100, "/a", **mirror), share(100, "/b", **mirror), share(0))
    assert not calls_peer(linked([CANARY, virtual(share(0))], [CANARY, theirs])[0])
