"""In mode addon, requests spread behind equal waypoints, never in a circle and never past a policy."""

from itertools import product

import pytest

from peerd.model.federation import Freshness
from peerd.model.gateway_config import PAST_WAYPOINT
from peerd.model.mode import RunMode
from peerd.model.routing import Effect, Reason
from tests.support.builders import audiences
from tests.support.builders.attached import (
    HOST,
    HTTP,
    ORDINARY,
    TO_ENTRY,
    TO_SERVICE,
    TO_WAYPOINT,
    attached,
    labelled,
    policy,
    route,
)
from tests.support.builders.kube_objects import namespace, pod, service
from tests.support.rigs.addon import for_envoys
from tests.support.rigs.clusters import gone, put
from tests.support.rigs.hop import ISSUER, choices, hop_of_addon
from tests.support.rigs.two_waypoints import (
    BOUND,
    DEAD_WAYPOINT,
    DENY,
    GLOBAL,
    NAME,
    OTHER_DENY,
    SERVICE,
    SHARED_WAYPOINT,
    UNREADY,
    WAYPOINT,
    calls_peer,
    gateway,
    learn,
    linked,
    new_cluster,
    reviews,
    routes,
    settle,
    write,
)


@pytest.mark.parametrize("policies", [[], [DENY]])
def test_equal_waypoints_call_the_pods_of_both_clusters(policies):
    for cluster in linked(policies, policies):
        assert (calls_peer(cluster), gateway(cluster), routes(cluster)) == (True, "passes", {})


@pytest.mark.parametrize(
    "options",
    [
        {"west": [DENY]},
        {"east": [DENY]},
        {"mode": RunMode.STANDALONE},
        {"ca": ""},
        {"west": [pod("plain", "reviews", "10.1.0.7", ambient=False)]},
        {"west": [reviews(**{"export-to": "east"})]},
    ],
    ids=["their policy", "our policy", "another mode", "no pin", "a Pod outside ambient", "export-to"],
)
def test_otherwise_the_peer_gets_calls_only_when_our_pods_are_gone(options):
    east, _ = linked(**options)
    assert not calls_peer(east)
    assert routes(east)["west"].reason is Reason.STANDBY
    write(east, UNREADY)
    assert calls_peer(east)


@pytest.mark.parametrize("order", [1, -1])
def test_no_lag_of_waypoints_and_gateways_makes_a_circle_while_a_policy_rolls_out(order):
    """Each proxy may still have any earlier state."""
    first, second = linked([DENY], [DENY])[::order]
    seen = [{gateway(first)}, {gateway(second)}]
    for changed, other in ((first, second), (second, first)):
        write(changed, OTHER_DENY)
        assert not calls_peer(changed)
        for cluster, peer in ((changed, other), (other, changed), (changed, other)):
            learn(cluster, peer)
            seen[cluster is second].add(gateway(cluster))
    assert ("enters", "enters") not in product(*seen)
    assert "enters" in seen[0] | seen[1]  # one direction loses no call
    assert all(map(calls_peer, (first, second)))


def test_the_gateway_admits_a_waypoint_that_may_need_our_pods():
    east, west = linked([DENY])
    assert gateway(east) == "refused"
    learn(east, west, Freshness.STALE)
    assert gateway(east) == "enters"
    write(west, UNREADY)
    learn(east, west)
    assert gateway(east) == "enters"
    assert gateway(linked([DENY], mode=RunMode.STANDALONE)[0]) == "enters"


def test_a_new_rule_for_callers_holds_while_the_callers_peerd_is_away():
    east, west = linked()
    write(west, policy(TO_SERVICE, TO_ENTRY, source={"namespaces": ["guests"]}))
    learn(west, east, Freshness.STALE)
    assert (calls_peer(east), gateway(west)) == (True, "refused")
    by_global_name = west.gateway_clusters[f"{PAST_WAYPOINT}{HOST}:80"]
    assert {caller.identity for caller in by_global_name.refused}.issuperset(by_global_name.waypoints)


def test_we_use_no_grant_that_was_given_for_our_earlier_policies():
    east, west = linked([DENY, UNREADY], [DENY])
    write(east, OTHER_DENY)
    assert (calls_peer(east), gateway(west)) == (False, "passes")
    assert routes(east)["west"].reason is Reason.OTHER_POLICIES
    settle(east, west)
    assert (calls_peer(east), gateway(west)) == (True, "enters")


def test_a_grant_to_another_cluster_is_not_ours():
    _, west = linked()
    north = new_cluster("north", "west", ())
    learn(north, west)
    assert routes(north)["west"].reason is Reason.STANDBY


@pytest.mark.provokes("WaypointDoesNotSpread")
def test_weights_apply_behind_the_waypoint_as_long_as_the_grant():
    east, west = linked([reviews(weights="east=10,west=90")])
    assert {cluster: to.percent for cluster, to in routes(east).items()} == {"east": 10, "west": 90}
    assert not {"SteeringBehindWaypoint", "WaypointDoesNotSpread"}.intersection(east.codes(SERVICE))
    write(west, DENY)
    settle(east, west)
    assert not calls_peer(east)
    assert "WaypointDoesNotSpread" in east.codes(SERVICE)


def test_outlier_detection_has_the_peer_or_a_warning():
    rule = attached("DestinationRule", host=ORDINARY, trafficPolicy={"outlierDetection": {}})
    assert calls_peer(linked([rule], [rule])[0])
    assert "WaypointDoesNotSpread" in linked([rule], [DENY])[0].codes(SERVICE)


@pytest.mark.provokes("IngressKeepsCallsHere")
@pytest.mark.parametrize(
    "ingress",
    [
        route(parents=[{"name": "ingress", "namespace": "edge"}]),
        attached(
            "VirtualService", gateways=["edge/in"], http=[{"route": [{"destination": {"host": "reviews"}}]}]
        ),
    ],
    ids=["HTTPRoute", "VirtualService"],
)
def test_an_ingress_that_skips_our_policies_is_not_sent_into_those_of_a_peer(ingress):
    assert calls_peer(linked([ingress])[0])
    east, _ = linked([DENY, ingress], [DENY])
    assert not calls_peer(east)
    assert "IngressKeepsCallsHere" in east.codes(SERVICE)
    write(east, labelled(namespace("shop"), {"istio.io/ingress-use-waypoint": "true"}))
    assert calls_peer(east)


@pytest.mark.parametrize(
    ("allowed", "with_ready_pod", "in_a_fail_over"),
    [(["shop", "edge"], True, True), (["edge"], False, True), (["shop"], False, False)],
)
def test_a_peers_waypoint_does_not_stand_for_an_ingress_at_the_pods(allowed, with_ready_pod, in_a_fail_over):
    proxy = pod("in", "in", "10.8.0.1", namespace="edge", ambient=False, ports={"http-envoy-prom": 15090})
    rule = attached("AuthorizationPolicy", rules=[{"from": [{"source": {"namespaces": allowed}}]}])
    ingress = (
        labelled(proxy, {"istio": "ingressgateway", "gateway.networking.k8s.io/gateway-name": "in"}),
        attached("Gateway", "in", "edge"),
        route(parents=[{"name": "in", "namespace": "edge"}]),
    )
    east, _ = linked([rule, *ingress], [rule])
    assert calls_peer(east) == with_ready_pod != ("IngressKeepsCallsHere" in east.codes(SERVICE))
    write(east, UNREADY)
    assert calls_peer(east) == in_a_fail_over
    write(east, labelled(namespace("shop"), {"istio.io/ingress-use-waypoint": "true"}))
    assert calls_peer(east)


@pytest.mark.provokes("IngressEntersPeerWaypoint", "ForeignSessionsNotSticky")
def test_the_ingress_route_or_sticky_rule_of_another_team_only_warns():
    host, sticky = (
        "reviews.shop.svc.cluster.local",
        {"loadBalancer": {"consistentHash": {"useSourceIp": True}}},
    )
    http = [{"route": [{"destination": {"host": host}}]}]
    for code, tree in {
        "IngressEntersPeerWaypoint": attached("VirtualService", "in", "lab", gateways=["in"], http=http),
        "ForeignSessionsNotSticky": attached("DestinationRule", "in", "lab", host=host, trafficPolicy=sticky),
    }.items():
        east, _ = linked([DENY, namespace("lab"), tree], [DENY])
        assert calls_peer(east)
        assert code in east.codes(SERVICE)


LOCAL = service("ledger", BOUND, ports=[HTTP])
LOCAL_DENY = policy(TO_SERVICE | {"name": "ledger"}, name="ledger")
HEADLESS = service("ledger", BOUND, ports=[HTTP], clusterIP="None")
EGRESS = labelled(attached("ServiceEntry", hosts=["api.example.com"], ports=[{"number": 443}]), BOUND)
ACCEPTED = service("ledger", BOUND, ports=[HTTP], annotations={"peering.peerd.io/policy-gaps": "allow"})


@pytest.mark.parametrize(
    ("ours", "theirs"),
    [
        ([DENY], [DENY]),
        ([], [DENY]),
        ([HEADLESS], []),
        ([labelled(ACCEPTED, GLOBAL), LOCAL_DENY], [labelled(LOCAL, GLOBAL)]),
    ],
)
def test_a_waypoint_with_all_our_policies_stands_in_for_ours(ours, theirs):
    east, _ = linked([SHARED_WAYPOINT, DEAD_WAYPOINT, *ours], [SHARED_WAYPOINT, *theirs])
    assert calls_peer(east, WAYPOINT)
    assert routes(east)["west"].is_called
    assert east.federation[NAME].effect is Effect.MOVED


@pytest.mark.provokes("WaypointHasNoStandIn")
@pytest.mark.parametrize(
    ("ours", "theirs"),
    [
        ([DENY], []),
        ([DENY], [OTHER_DENY]),
        ([DENY], [DENY, service("reviews", GLOBAL, ports=[HTTP])]),
        ([LOCAL, LOCAL_DENY], []),
        ([LOCAL], [labelled(LOCAL, GLOBAL)]),
        ([ACCEPTED], [labelled(LOCAL, GLOBAL)]),
        ([labelled(LOCAL, {"solo.io/service-scope": "global"})], [labelled(LOCAL, GLOBAL)]),
        ([EGRESS], []),
    ],
    ids=[
        "no policy",
        "another policy",
        "not bound there",
        "a local Service",
        "exported only there",
        "gaps accepted",
        "only a global name",
        "an external host",
    ],
)
def test_a_waypoint_never_stands_in_if_a_service_is_not_shared_or_would_lose_a_policy(ours, theirs):
    east, _ = linked([SHARED_WAYPOINT], [SHARED_WAYPOINT, *theirs])
    assert calls_peer(east, WAYPOINT)
    for change in (ours, [DEAD_WAYPOINT]):
        write(east, *change)
        assert not calls_peer(east, WAYPOINT)
        assert "WaypointHasNoStandIn" in east.codes("Service/shop/wp")
    assert routes(east)["west"].reason is Reason.OTHER_POLICIES
    assert east.federation[NAME].effect is Effect.FAILING


def test_where_peerd_serves_the_ztunnels_only_the_shared_service_leaves_a_dead_waypoint():
    _, west = linked([SHARED_WAYPOINT], [SHARED_WAYPOINT, DEAD_WAYPOINT, LOCAL], mode=RunMode.STANDALONE)
    assert (calls_peer(west, WAYPOINT), west.federation[NAME].effect) == (False, Effect.MOVED)


def test_the_entry_of_a_shared_waypoint_leaves_the_hbone_port_to_sidecars():
    ports = [{"name": "status-port", "port": 15021}, {"name": "mesh", "port": 15008}]
    shared = service("wp", SHARED_WAYPOINT["metadata"]["labels"], ports=ports)
    for cluster in linked([shared]):
        assert [port.number for port in cluster.generated["ServiceEntry/shop/autogen.shop.wp"].ports] == [
            15021
        ]


@pytest.mark.parametrize(
    "loss", [put("Pod", DEAD_WAYPOINT), gone("Pod", "shop", "wp-1")], ids=["unready", "gone"]
)
def test_a_waypoint_without_pods_behind_it_stands_in_and_calls_ours(loss):
    east, west = linked([SHARED_WAYPOINT, DENY], [SHARED_WAYPOINT, DENY, UNREADY])
    east.apply([loss])
    settle(east, west)
    assert (calls_peer(east, WAYPOINT), calls_peer(west), gateway(east)) == (True, True, "passes")
    assert (routes(east)["west"].is_called, routes(west)["east"].reason) == (True, Reason.PAST_WAYPOINT)
    assert Effect.FAILING not in {east.federation[NAME].effect, west.federation[NAME].effect}
    assert not west.probed_services
    write(east, UNREADY)
    settle(east, west)
    assert (calls_peer(west), east.federation[NAME].effect) == (False, Effect.FAILING)


@pytest.mark.parametrize(
    "options",
    [
        {"west": [DENY]},
        {"west": [UNREADY]},
        {"west": [DENY, UNREADY, service("reviews", GLOBAL, ports=[HTTP])]},
        {"west": [DENY, UNREADY], "mode": RunMode.STANDALONE},
    ],
    ids=["Pods of its own", "other policies", "no waypoint", "another mode"],
)
def test_otherwise_nobody_calls_the_pods_behind_a_dead_waypoint(options):
    _, west = linked([DEAD_WAYPOINT, DENY], **options)
    assert not calls_peer(west)


def test_the_way_past_a_dead_waypoint_is_only_for_the_granted_cluster():
    east, west = linked([DEAD_WAYPOINT], [UNREADY])
    north = new_cluster("north", "east", [UNREADY])
    learn(north, east)
    assert (calls_peer(west), calls_peer(north)) == (True, False)


def with_hop(*trees, **options):
    east, west = linked(*trees, **options)
    east.apply(hop_of_addon())
    settle(east, west)
    return east, west


def test_a_hop_may_name_our_waypoint_to_the_peer_and_to_our_own_gateway():
    east, west = with_hop([DENY], [DENY])
    assert choices(east, ORDINARY, envoy=True) == {"west east west": 1}
    ours, theirs = (cluster.gateway_clusters[f"{PAST_WAYPOINT}{ORDINARY}:80"] for cluster in (east, west))
    identity = "spiffe://cluster.local/ns/istio-system/sa/own"
    assert theirs.hops == ((identity, *theirs.audience.issuers),)
    assert (ours.hops, ours.audience.own_issuer) == (((identity, ISSUER),), ISSUER)


def test_our_gateway_believes_no_hop_of_ours_while_an_unpinned_peer_could_have_our_ca():
    east, _ = with_hop()
    east.apply([audiences.link("north", ca="")])
    assert not east.gateway_clusters[f"{PAST_WAYPOINT}{ORDINARY}:80"].hops


def test_the_hop_leads_to_no_port_that_the_peer_has_closed():
    ports = [HTTP, {"name": "http-admin", "port": 81, "targetPort": 8081}]
    on_port = policy(TO_WAYPOINT, paths=["/admin"], ports=["81"])
    ours, theirs = (service("reviews", labels, ports=ports) for labels in (GLOBAL, GLOBAL | BOUND))
    east, _ = with_hop([ours, UNREADY], [theirs, on_port])
    assert (choices(east, ORDINARY), choices(east, ORDINARY, port=81)) == ({"west west": 1}, {})


def test_the_hop_does_not_retry_at_a_waypoint_that_could_send_the_request_back():
    east, _ = with_hop([DENY], [OTHER_DENY])
    assert choices(east, ORDINARY, envoy=True) == {"east east": 1}


def test_the_hop_leads_no_ztunnel_past_our_policies():
    """A ztunnel would ask for the name if a third cluster stood in for our waypoint."""
    unguarded = service("reviews", GLOBAL, ports=[HTTP])
    east, _ = with_hop([DENY, SHARED_WAYPOINT], [unguarded, SHARED_WAYPOINT])
    assert (choices(east, ORDINARY), choices(east, ORDINARY, envoy=True)) == ({}, {"west east west": 1})
    east, _ = with_hop([DENY, SHARED_WAYPOINT, DEAD_WAYPOINT], [DENY, SHARED_WAYPOINT])
    assert choices(east, ORDINARY) == {"west west": 1}
    (address,) = for_envoys(east, WAYPOINT.partition("/")[2], 15008)
    assert address.endswith(":15008"), "an ingress gateway reaches that waypoint directly"


def test_the_hop_leads_to_a_failover_waypoint_that_has_only_our_pods():
    east, west = with_hop([SHARED_WAYPOINT, DEAD_WAYPOINT], [SHARED_WAYPOINT, UNREADY])
    assert (choices(east, ORDINARY), calls_peer(west)) == ({"west west": 1}, True)


def test_our_waypoint_takes_no_hop_to_a_gateway_that_would_not_recognise_it():
    east, _ = with_hop([UNREADY], mode=RunMode.STANDALONE)
    (address,) = for_envoys(east, ORDINARY)
    assert address.endswith(":15008")
    assert "HopNotForEnvoys" in east.codes("Gateway/istio-system/own")
