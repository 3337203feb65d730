"""Behind waypoints, unusual policies, endpoints and routes open and close exactly what they should."""

import pytest

from peerd.model.gateway_config import PAST_WAYPOINT
from peerd.model.mode import RunMode
from tests.support.builders import databases
from tests.support.builders.attached import (
    HOST,
    HTTP,
    ORDINARY,
    SERVER,
    TO_ENTRY,
    TO_SERVICE,
    TO_WAYPOINT,
    attached,
    labelled,
    policy,
    route,
    to,
    waypoint,
)
from tests.support.builders.kube_objects import kube_object, namespace, pod, service
from tests.support.rigs.clusters import Cluster, eastwest_gateway, system
from tests.support.rigs.hop import hop_of_addon
from tests.support.rigs.routing import routed_of
from tests.support.rigs.two_waypoints import (
    BOUND,
    DENY,
    GLOBAL,
    OTHER_DENY,
    SERVICE,
    calls_peer,
    conditions,
    gateway,
    linked,
    reviews,
    write,
)

GAPS = reviews(**{"policy-gaps": "allow"})
STICKY = {"loadBalancer": {"consistentHash": {"httpHeaderName": "x-user"}}}
PLAIN = {"loadBalancer": {"simple": "ROUND_ROBIN"}}
SOME_CALLERS = {"workloadSelector": {"matchLabels": {"app": "wp"}}}


def rule(name, namespace="shop", **spec):
    return attached("DestinationRule", name, namespace, host=ORDINARY, **spec)


def dry_run(tree):
    return tree | {"metadata": tree["metadata"] | {"annotations": {"istio.io/dry-run": "true"}}}


def owner(*trees, **settings):
    changes = [system("west-net"), eastwest_gateway("192.0.2.1")]
    cluster = Cluster("west", changes, mode=RunMode.ADDON, **settings)
    write(cluster, namespace("shop"), *waypoint(), *trees)
    return cluster


def closed(cluster):
    return set(cluster.exports["shop/reviews"].protection.closed)


@pytest.mark.parametrize(
    ("host", "is_open"),
    [
        ("db.example.com", True),
        ("ledger.shop.svc", True),
        ("ledger.bank.svc", False),
        ("localhost", False),
        ("10-0-0-1.bank.pod.cluster.local", False),
    ],
)
def test_a_hostname_behind_a_waypoint_is_shared_unless_it_leads_into_another_namespace(host, is_open):
    ledgers = service("ledger"), service("ledger", namespace="bank")
    west = owner(*ledgers, databases.entry("DNS", endpoints=[{"address": host}]))
    assert bool(west.gateway_clusters) == is_open


@pytest.mark.parametrize(
    ("trees", "is_sticky"),
    [
        ([rule("a", trafficPolicy=STICKY, **SOME_CALLERS)], True),
        ([rule("a", trafficPolicy=PLAIN), rule("b", trafficPolicy=STICKY, **SOME_CALLERS)], True),
        ([rule("a", trafficPolicy=PLAIN), rule("b", trafficPolicy=PLAIN, **SOME_CALLERS)], False),
        ([rule("a", trafficPolicy=STICKY, exportTo=["edge"])], True),
    ],
)
def test_sticky_sessions_count_also_in_a_rule_for_some_callers(trees, is_sticky):
    east, _ = linked(*2 * [trees])
    assert ("west stands by" in conditions(east)["Routed"].message) == is_sticky


def envoy_filter(name):
    patch = {"operation": "INSERT_BEFORE", "value": {"name": f"envoy.filters.http.{name}"}}
    return attached("EnvoyFilter", targetRefs=[TO_WAYPOINT], configPatches=[{"patch": patch}])


def tokens(**jwt_rule):
    rules = [{"issuer": "a", "forwardOriginalToken": True, **jwt_rule}]
    return attached("RequestAuthentication", targetRefs=[TO_WAYPOINT], jwtRules=rules)


@pytest.mark.parametrize(
    ("tree", "passes"),
    [
        (envoy_filter("ext_proc"), False),
        (tokens(jwks_uri="https://login.example.com/keys"), True),
        (tokens(jwks_uri="http://keys.auth.svc.cluster.local/a"), False),
    ],
    ids=["external processor", "public keys", "keys in the cluster"],
)
def test_an_equal_policy_is_not_the_same_if_it_asks_a_server_in_each_cluster(tree, passes):
    assert (gateway(linked([tree], [tree])[1]) == "passes") == passes


def test_a_policy_for_the_global_name_alone_is_announced():
    assert owner(reviews(), SERVER).exports["shop/reviews"].protection.waypoint_digest == 0
    assert owner(reviews(), SERVER, policy(TO_ENTRY)).exports["shop/reviews"].protection.waypoint_digest


@pytest.mark.parametrize(("own", "warns"), [(reviews(), True), (GAPS, False)])
def test_a_dry_run_warns_of_no_gap_that_the_owner_allows(own, warns):
    assert ("DryRunWouldClose" in owner(own, SERVER, dry_run(policy(TO_SERVICE))).codes(SERVICE)) == warns


def test_nor_of_a_name_that_is_closed_already():
    west = owner(reviews(), SERVER, policy(TO_SERVICE), dry_run(policy(TO_SERVICE, name="next")))
    assert (closed(west), "DryRunWouldClose" in west.codes(SERVICE)) == ({HOST}, False)


def machine(**spec):
    notes = {"ambient.istio.io/redirection": "enabled"}
    return kube_object("WorkloadEntry", "vm", "shop", labels={"app": "reviews"}, annotations=notes, spec=spec)


@pytest.mark.parametrize(
    ("server", "passes"),
    [
        (pod("second", "reviews", "10.1.0.7"), True),
        (machine(address="vm.example.com"), False),
    ],
    ids=["a Pod", "a hostname"],
)
def test_a_peers_waypoint_passes_ours_only_if_our_gateway_reaches_all_endpoints(server, passes):
    assert (gateway(linked([], [server])[1]) == "passes") == passes


@pytest.mark.parametrize(("policies", "stands_by"), [([], False), ([DENY], True)])
def test_a_peer_stands_by_while_an_ingress_skips_our_waypoints_policy(policies, stands_by):
    door = attached("HTTPRoute", "door", parentRefs=[{"name": "public"}], rules=[to(reviews=1)])
    assert calls_peer(linked([door, *policies], policies)[0]) != stands_by


def delegating(name, namespace, **spec):
    http = [{"delegate": {"name": "leaf", "namespace": "shop"}}]
    return attached("VirtualService", name, namespace, http=http, **spec)


@pytest.mark.parametrize(
    ("root", "export_to", "stands_by"),
    [
        (delegating("root", "edge", hosts=["*"], gateways=["public"]), ["*"], True),
        (delegating("root", "edge", hosts=["*"], gateways=["public"]), ["edge"], True),
        (delegating("root", "edge", hosts=["*"], gateways=["public"]), ["."], False),
        (delegating("root", "shop", gateways=["public"]), ["*"], False),
    ],
    ids=["for all", "invited", "hidden", "a delegate cannot delegate"],
)
def test_a_delegate_runs_at_an_ingress_only_under_a_root_that_sees_it(root, export_to, stands_by):
    http = [{"route": [{"destination": {"host": ORDINARY}}]}]
    leaf = attached("VirtualService", "leaf", http=http, exportTo=export_to)
    assert calls_peer(linked([DENY, root, leaf], [DENY])[0]) != stands_by


@pytest.mark.parametrize(("server", "has_hop"), [(SERVER, True), (machine(address="vm.example.com"), False)])
def test_our_own_hop_passes_our_waypoint_only_if_it_reaches_all_endpoints(server, has_hop):
    _, west = linked([], [server])
    west.apply(hop_of_addon())
    assert bool(west.gateway_clusters[f"{PAST_WAYPOINT}{ORDINARY}:80"].hops) == has_hop


def test_a_cluster_that_sends_no_digests_still_tells_whether_it_has_policies():
    def told(*trees):
        return owner(reviews(), SERVER, *trees, sends_digests=False).exports["shop/reviews"].protection

    assert told(DENY).enforced.policies == told(OTHER_DENY).enforced.policies != 0
    assert told().enforced.policies == 0


def test_nor_does_it_tell_the_ways_to_its_subsets():
    trees = reviews(), labelled(SERVER, {"version": "v1"})
    ways = [
        owner(*trees, sends_digests=sends).exports["shop/reviews"].protection.subset_ways
        for sends in (True, False)
    ]
    assert (ways[0].past_waypoint, ways[1]) == (True, None)


@pytest.mark.parametrize(
    ("metadata", "is_reported"), [({}, True), ({"deletionTimestamp": "2026-01-01T00:00:00Z"}, False)]
)
def test_an_ingress_that_is_shutting_down_is_not_reported(metadata, is_reported):
    ports = {"http-envoy-prom": 15090}
    door = pod("door", "door", "10.8.0.1", namespace="edge", ambient=False, ports=ports)
    door["metadata"] |= metadata
    assert ("IngressLacksLabel" in linked([door])[0].codes("Namespace/edge")) == is_reported


def test_a_takeover_of_a_headless_service_closes_both_names_if_peers_would_skip_the_pods_waypoint():
    labels = GLOBAL | BOUND | {"solo.io/service-scope": "global-only"}
    headless = service("reviews", labels, ports=[HTTP], clusterIP="None")
    trees = waypoint(traffic="all")[0], headless, labelled(SERVER, BOUND), policy(TO_SERVICE)
    of_pods = attached("Gateway", "pods", **waypoint()[0]["spec"])
    of_pods = labelled(of_pods, {"istio.io/waypoint-for": "workload"})
    of_pods["status"] = {"addresses": [{"type": "IPAddress", "value": "10.96.9.9"}]}
    guard = policy(TO_WAYPOINT | {"name": "pods"}, name="of-pods")
    west = owner(*trees, of_pods, guard, labelled(SERVER, {"istio.io/use-waypoint": "pods"}))
    assert closed(west) == {HOST, ORDINARY}


@pytest.mark.parametrize("sends_digests", [True, False])
def test_a_peer_with_other_policies_never_counts_as_equal_to_a_waypoint_without_any(sends_digests):
    east, _ = linked([], [DENY], sends_digests=sends_digests)
    assert not calls_peer(east)


def test_a_gateway_on_a_service_without_a_selector_runs_on_no_pod():
    by_hand = attached(
        "Gateway", "public", "edge", addresses=[{"type": "Hostname", "value": "door.edge.svc.cluster.local"}]
    )
    door = pod("door", "door", "10.8.0.1", namespace="edge", ambient=False, ports={"http-envoy-prom": 15090})
    routes = by_hand, route(parents=[{"name": "public", "namespace": "edge"}])
    east, _ = linked([door, *routes, service("door", namespace="edge")])
    assert "gateway edge/door cannot call other networks" in routed_of(east).message
    write(east, service("door", namespace="edge", selector={}))
    assert "edge/door" not in routed_of(east).message
