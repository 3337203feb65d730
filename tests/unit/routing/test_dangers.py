"""A peer in which calls would fail stands by for the proxies concerned, and the status says why."""

import pytest
import yaml

from tests.support.builders.attached import attached, labelled, route, waypoint
from tests.support.builders.kube_objects import pod as pod_tree
from tests.support.builders.kube_objects import service as service_tree
from tests.support.builders.network_policies import IN_CLUSTER, network_policy, to_ranges
from tests.support.rigs.addon import GUARDED, IN_MESH, ORDINARY, Addon, mesh_of, ours
from tests.support.rigs.clusters import namespace, put, put_all, service
from tests.support.rigs.hop import hop_of_addon
from tests.support.rigs.routing import (
    ADDRESSES,
    FAILING,
    HOST,
    RECOVERING,
    SERVICE,
    Mesh,
    change,
    notes,
    pods,
    routed_of,
    scale,
)
from tests.support.rigs.uneven_pods import ENTRY, METRICS, SHARED, WEB, members, mesh_in, percent

SPREAD, HOME, BOTH_PEERS = {"east": 20, "west": 40, "north": 40}, {"east": 100}, {"west": 2, "north": 2}
ANYWHERE = {"networking.istio.io/traffic-distribution": "Any"}
LABEL = {"gateway.istio.io/managed": "istio.io-gateway-controller"}
GRPC = {"name": "grpc", "port": 9000, "targetPort": "grpc"}
OLD, NEW = {"http": 8080}, {"http": 8080, "grpc": 9000, "metrics": 9090}


def state(mesh):
    routed = routed_of(mesh.east)
    return routed.status, routed.reason


# -- ports


def app(cluster, old, new=0, ports=(WEB,), annotations=None):
    own = service("reviews", SHARED, ports=ports, annotations=ANYWHERE | (annotations or {}))
    return [own, *members(cluster, "old", old, OLD), *members(cluster, "new", new, NEW)]


def ahead_of_west(east, pods_in_west):
    return mesh_in(Addon, east, lambda to: app(to, pods_in_west) if to == "west" else [])


@pytest.mark.parametrize("ports", [(WEB, GRPC), (GRPC, WEB)])
def test_a_larger_peer_without_a_port_of_ours_stands_by_until_it_serves_it(ports):
    mesh = ahead_of_west(app("east", 0, 2, ports), 6)
    assert (mesh.percent(), mesh.of_envoys(), mesh.of_envoys(port=9000)) == (HOME, {"west": 6}, {})
    assert routed_of(mesh.east).message.split("; ")[:2] == [
        f"calls to {ORDINARY} go to this cluster",
        "west stands by for ztunnels, because it lacks port 9000, until it serves that port",
    ]
    assert (state(mesh), mesh.of_envoys(HOST)) == (("True", "AsUsual"), {})
    change(mesh, "west", *app("west", 6, 0, ports))
    assert mesh.percent() == HOME, "its Service has the port, but none of its Pods"
    change(mesh, "west", *app("west", 0, 2, ports))
    change(mesh, "west", *members("west", "old", 6, OLD, ready=False))
    assert mesh.percent() == {"east": 50, "west": 50}


@pytest.mark.parametrize("west_has", [(WEB,), (GRPC, WEB)])
@pytest.mark.parametrize("ports", [(WEB, GRPC), (GRPC, WEB)])
def test_weights_overrule_a_missing_port_wherever_it_is_listed_and_routed_is_false(ports, west_has):
    east = app("east", 0, 1, ports, notes(weights="east=10,west=90"))
    mesh = mesh_in(Addon, east, lambda to: app(to, 9, 0, west_has) if to == "west" else [])
    assert (mesh.percent(), state(mesh)) == ({"east": 10, "west": 90}, ("False", "CallsFail"))
    record = mesh.east.world.served_names.status(f"shop/{ORDINARY}")
    assert (record.state, record.clusters, record.is_trouble) == ("some-fail", ("west",), True)


def test_weights_hold_while_only_the_peers_pods_have_the_first_port():
    east = app("east", 1, 0, (GRPC, WEB), notes(weights="east=90,west=10"))
    mesh = mesh_in(Addon, east, lambda to: app(to, 0, 9, (GRPC, WEB)) if to == "west" else [])
    assert mesh.percent() == {"east": 90, "west": 10}


def test_a_canary_whose_new_port_comes_first_leaves_out_none_of_our_pods():
    mesh = ahead_of_west(app("east", 9, 1, (GRPC, WEB), notes(failover="west", min_ready="4")), 4)
    assert (dict(mesh.east.generated[ENTRY].selector), mesh.percent()) == ({"app": "reviews"}, HOME)


@pytest.mark.parametrize(("west", "shares"), [(4, HOME), (5, {"east": 44, "west": 56})])
def test_a_canary_with_a_port_for_metrics_at_most_doubles_our_load(west, shares):
    mesh = ahead_of_west(app("east", 3, 1, (METRICS, WEB)), west)
    assert (mesh.percent(), state(mesh)) == (shares, ("True", "AsUsual"))
    assert "because it lacks port 9090" in routed_of(mesh.east).message


def test_a_standby_for_a_port_takes_over_when_our_last_pod_is_gone():
    mesh = ahead_of_west(app("east", 0, 1, (WEB, GRPC)), 3)
    mesh.east.apply(members("east", "new", 1, NEW, ready=False))
    assert mesh.percent() == {"west": 100}


def test_a_peer_that_only_envoys_call_keeps_no_recovering_one_from_the_ztunnels():
    east, both = app("east", 0, 2, (WEB, GRPC)), (WEB, GRPC)
    mesh = mesh_in(Addon, east, lambda to: app(to, 6) if to == "west" else app(to, 0, 2, both))
    mesh.probed("north", RECOVERING)
    assert (mesh.percent(), mesh.of_envoys()) == ({"east": 50, "north": 50}, {"west": 6})


# -- ingress gateways and node ports


def edge(labels=None, name="edge-1", **metadata):
    tree = pod_tree(
        name, "edge", f"10.8.0.{name[-1]}", namespace="edge", ambient=False, ports={"http-envoy-prom": 15090}
    )
    tree["metadata"] |= metadata
    return put("Pod", labelled(tree, {"istio": "ingress"} | (labels or {})))


def door(owner="shop"):
    address = {"type": "Hostname", "value": "edge.edge.svc.cluster.local"}
    rules = [{"backendRefs": [{"name": "reviews", "namespace": "shop", "port": 80}]}]
    leading = route(parents=[{"name": "public", "namespace": "edge"}])
    leading["metadata"]["namespace"], leading["spec"]["rules"] = owner, rules
    return put_all(
        attached("Gateway", "public", "edge", addresses=[address]),
        service_tree("edge", namespace="edge"),
        leading,
    )


def test_envoys_stay_here_until_the_last_gateway_without_the_label_has_stopped():
    mesh = mesh_of(ours(), *pods("east", 1), edge(), *door())
    assert (mesh.percent(), mesh.of_envoys(), state(mesh)) == (SPREAD, {}, ("True", "AsUsual"))
    assert (
        "west stands by for waypoints and gateways, because gateway edge/edge-1 cannot call other networks,"
        " until its Pods have the label gateway.istio.io/managed=istio.io-gateway-controller"
    ) in routed_of(mesh.east).message
    mesh.probed("north", FAILING)
    assert "IngressMissesPeers" not in mesh.east.codes(SERVICE)
    mesh.east.apply([edge(LABEL, "edge-2"), edge(deletionTimestamp="2026-01-01T00:00:00Z")])
    assert not mesh.of_envoys()
    mesh.east.apply([edge(LABEL)])
    assert mesh.of_envoys() == {"west": 2}


def test_another_teams_route_and_peers_on_our_network_move_no_request():
    mesh = mesh_of(ours(), *pods("east", 1), edge(), *door("web"))
    assert (mesh.of_envoys(), "IngressMissesPeers" in mesh.east.codes(SERVICE)) == (BOTH_PEERS, True)
    assert mesh_of(ours(), *pods("east", 1), edge(), *door(), flat=True).of_envoys() == BOTH_PEERS


def test_steering_and_a_fail_over_lead_such_a_gateway_to_the_peer_and_routed_is_false():
    mesh = mesh_of(ours(annotations=notes(weights="east=1,west=1")), *pods("east", 1), edge(), *door())
    assert (set(mesh.of_envoys()), state(mesh)) == ({"west"}, ("False", "CallsFail"))
    mesh.east.apply([ours()])
    scale(mesh, "east", 0)
    assert (set(mesh.of_envoys()), state(mesh)) == ({"west", "north"}, ("False", "CallsFail"))


def test_envoys_leave_out_a_peer_with_node_ports_and_ztunnels_do_not():
    mesh = mesh_of(ours(), *pods("east", 1))
    mesh.link("west", ADDRESSES["west"], data=31008)
    assert (mesh.percent(), mesh.of_envoys()) == (SPREAD, {"north": 2})
    assert "dial port 15008 of its gateway, not 31008" in routed_of(mesh.east).message
    scale(mesh, "east", 0)
    assert state(mesh)[0] == "True", "no Envoy is known to call it"


def test_with_the_hop_node_ports_matter_only_once_envoys_bypass_it():
    mesh = mesh_of(ours(GUARDED), *pods("east", 1), *put_all(*waypoint()), *hop_of_addon())
    mesh.link("west", ADDRESSES["west"], data=31008)
    assert mesh.east.federation[f"shop/{ORDINARY}"].called == ("north", "west")
    policy = {"outlierDetection": {}, "loadBalancer": {"localityLbSetting": {"enabled": False}}}
    mesh.east.apply(put_all(attached("DestinationRule", host=ORDINARY, trafficPolicy=policy)))
    assert mesh.of_envoys() == {"north": 2}


# -- egress policies

SHOP = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "shop"}}}
REVIEWS = {"podSelector": {"matchLabels": {"app": "reviews"}}}
ONE_OF = {
    "podSelector": {"matchExpressions": [{"key": "app", "operator": "In", "values": ["db", "reviews"]}]}
}
HBONE = {"ports": [{"port": 15008}]}


def wall(place, *rules):
    space, _, name = place.partition("/")
    return put("NetworkPolicy", network_policy(name, space, egress=list(rules)))


EGRESS = {
    "the Pods": ([wall("web/front", {"to": [SHOP | REVIEWS]})], HOME),
    "their namespace": ([wall("web/", {"to": [SHOP]})], HOME),
    "an expression": ([wall("web/front", {"to": [{"namespaceSelector": {}} | ONE_OF]})], HOME),
    "a neighbour": ([wall("shop/front", {"to": [REVIEWS]})], HOME),
    "one peer too": (
        [wall("web/front", {"to": [SHOP]}, to_ranges(f"{ADDRESSES['west']}/32"))],
        {"east": 33, "west": 67},
    ),
    "all peers too": ([wall("web/front", {"to": [SHOP]}, HBONE)], SPREAD),
    "all peers by a wider policy": ([wall("web/front", {"to": [SHOP]}), wall("web/", HBONE)], SPREAD),
    "the whole cluster": ([wall("web/front", IN_CLUSTER)], SPREAD),
    "its own namespace": ([wall("shop/front", {"to": [SHOP]})], SPREAD),
    "other Pods": ([wall("web/front", {"to": [REVIEWS]})], SPREAD),
    "another port": ([wall("web/front", {"to": [SHOP], "ports": [{"port": 9090}]})], SPREAD),
    "a caller outside the mesh": ([wall("monitoring/prometheus", {"to": [SHOP]})], SPREAD),
    "the Service's own Pods": ([wall("shop/reviews", {"to": [REVIEWS]})], SPREAD),
}


@pytest.mark.parametrize("mode", [Mesh, Addon])
@pytest.mark.parametrize(("policies", "shares"), EGRESS.values(), ids=EGRESS)
def test_a_peer_stands_by_while_an_egress_rule_names_our_pods_and_forbids_it(mode, policies, shares):
    spaces = namespace("shop", IN_MESH), namespace("web", IN_MESH), namespace("monitoring")
    mesh = mesh_in(mode, [*app("east", 1), *spaces, *policies], lambda to: app(to, 2))
    assert percent(mesh, ORDINARY) == shares


def test_the_status_names_that_policy_and_the_printed_one_ends_it():
    mesh = mesh_of(ours(), *pods("east", 1), namespace("web", IN_MESH), wall("web/front", {"to": [SHOP]}))
    assert "west stands by, because NetworkPolicy web/front-egress drops" in routed_of(mesh.east).message
    assert state(mesh) == ("True", "AsUsual")
    mesh.east.apply(
        [
            put("NetworkPolicy", yaml.safe_load(each.manifest))
            for each in mesh.east.problems(SERVICE)
            if each.manifest
        ]
    )
    assert mesh.percent() == SPREAD


def test_the_owner_may_ignore_the_egress_policies_of_other_namespaces():
    own = ours(annotations=notes(policy_gaps="allow")), *pods("east", 1)
    assert mesh_of(*own, namespace("web", IN_MESH), wall("web/front", {"to": [SHOP]})).percent() == SPREAD


def test_an_owners_gateway_that_may_not_leave_the_cluster_keeps_only_envoys_here():
    mesh = mesh_of(ours(), *pods("east", 1), edge(LABEL), *door(), wall("edge/edge", IN_CLUSTER))
    assert (mesh.percent(), mesh.of_envoys(), state(mesh)) == (SPREAD, {}, ("True", "AsUsual"))
