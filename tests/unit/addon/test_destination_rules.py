"""Only the DestinationRule and the policy that istiod applies count, and the status has their effect."""

import pytest

from tests.support.builders import kube_objects
from tests.support.builders.attached import HTTP, ORDINARY, attached, labelled, waypoint
from tests.support.rigs.addon import for_envoys
from tests.support.rigs.clusters import node
from tests.support.rigs.subsets import SubsetGateway
from tests.support.rigs.two_waypoints import (
    BOUND,
    GLOBAL,
    SERVICE,
    UNREADY,
    calls_peer,
    conditions,
    gateway,
    linked,
    new_cluster,
    reviews,
    settle,
    write,
)

ROOT, WILDCARD = "istio-system", "*.shop.svc.cluster.local"
STICKY = {"loadBalancer": {"consistentHash": {"httpHeaderName": "x-user"}}}
PLAIN = {"loadBalancer": {"simple": "ROUND_ROBIN"}}
OUTLIERS = {"outlierDetection": {"consecutive5xxErrors": 5}}
MUTUAL, DISABLE, SIMPLE = ({"tls": {"mode": mode}} for mode in ("ISTIO_MUTUAL", "DISABLE", "SIMPLE"))


def rule(policy, host=ORDINARY, namespace="shop", name="a", **more):
    more |= {"trafficPolicy": policy} if policy else {}
    return attached("DestinationRule", name, namespace, host=host, **more)


def subsets(policy=None):
    return [{"name": to, "labels": {"version": to}, "trafficPolicy": policy or {}} for to in ("v1", "v2")]


def on_port(number, policy):
    return {"portLevelSettings": [{"port": {"number": number}, **policy}]}


def locality(**setting):
    return OUTLIERS | {"loadBalancer": {"localityLbSetting": setting}}


def route(usual, preview=None):
    http = [{"route": [{"destination": {"host": ORDINARY, "subset": to}}]} for to in (preview, usual)]
    http[0]["match"] = [{"headers": {"x-preview": {"exact": "yes"}}}]
    return attached("VirtualService", hosts=[ORDINARY], http=http if preview else http[1:])


def server(number, version):
    tree = kube_objects.pod(f"reviews-{number}", "reviews", f"10.1.0.{number}", ports={"http": 8080})
    return labelled(tree, {"version": version})


def in_regions(*trees, west=()):
    """Return east, which is in `us/a`. West is in `eu/a`."""
    pairs = ("east", "west"), ("west", "east")
    clusters = [new_cluster(*pair, trees, only_asked_names=True) for pair in pairs]
    for cluster, region, more in zip(clusters, ("us", "eu"), ((), west), strict=True):
        pods = [server(1 if region == "us" else 2, "v1"), waypoint()[2], *more]
        for tree in pods:
            tree["spec"]["nodeName"] = "n"
        cluster.apply([node("n", region, "a")])
        write(cluster, UNREADY)
        write(cluster, *pods)
    settle(*clusters)
    SubsetGateway(clusters[0])
    return clusters[0]


@pytest.mark.parametrize(
    ("trees", "is_sticky"),
    [
        ([rule(STICKY, WILDCARD)], True),
        ([rule(STICKY, WILDCARD), rule(PLAIN, name="b")], False),
        ([rule(STICKY, WILDCARD), rule(None, name="b")], False),
        ([rule(STICKY, "*.local"), rule(PLAIN, WILDCARD, name="b")], False),
        ([rule(STICKY, namespace=ROOT), rule(PLAIN, WILDCARD)], False),
        ([rule(PLAIN, namespace=ROOT), rule(STICKY, WILDCARD)], True),
        ([rule(STICKY, WILDCARD), rule(PLAIN, namespace="other")], True),
        ([rule(STICKY, WILDCARD), rule(PLAIN, name="b", exportTo=["other"])], True),
        ([rule(PLAIN), rule(STICKY, name="b")], False),
        ([rule(None, subsets=subsets()), rule(STICKY, name="b")], True),
        ([rule(STICKY | on_port(80, OUTLIERS))], False),
        ([rule(on_port(81, STICKY))], False),
        ([rule(STICKY, subsets=subsets(PLAIN)), route("v1")], False),
        ([rule(STICKY, subsets=subsets(OUTLIERS)), route("v1")], True),
        ([rule(STICKY, subsets=subsets(PLAIN)), route("", "v1")], True),
    ],
)
def test_a_peer_stands_by_only_for_sticky_sessions_that_are_in_effect(trees, is_sticky):
    east, west = linked(*2 * [[*trees, server(1, "v1")]])
    assert ("west stands by" in conditions(east)["Routed"].message) == is_sticky
    assert (gateway(west) == "passes") != is_sticky


@pytest.mark.parametrize(
    ("east", "west", "spreads"),
    [
        ([], [rule(MUTUAL, "*.local", ROOT)], True),
        ([], [rule(on_port(80, DISABLE), subsets=subsets(MUTUAL))], True),
        ([], [rule(SIMPLE, "*.local", ROOT)], False),
        ([], [rule(SIMPLE, "*.local", ROOT, exportTo=["."])], True),
        ([], [rule(SIMPLE, "*.local", ROOT), rule(PLAIN)], True),
        ([rule(SIMPLE)], [rule(MUTUAL, "*.local", ROOT), rule(SIMPLE)], True),
        ([rule(SIMPLE, subsets=subsets(DISABLE))], [rule(SIMPLE, subsets=subsets())], False),
        ([rule(SIMPLE, WILDCARD), rule(PLAIN, name="b")], [rule(SIMPLE, WILDCARD)], False),
    ],
)
def test_only_settings_with_an_effect_on_waypoints_are_a_difference(east, west, spreads):
    assert calls_peer(linked(east, west)[0]) == spreads


def test_a_setting_without_effect_does_not_make_routes_run_twice_in_a_failover():
    _, west = linked([route(""), UNREADY], [route(""), rule(MUTUAL, "*.local", ROOT)])
    assert gateway(west) == "passes"


@pytest.mark.parametrize(
    "trees",
    [
        [rule(OUTLIERS)],
        [rule(OUTLIERS, "*.local", ROOT)],
        [rule(on_port(80, OUTLIERS))],
        [rule(None, subsets=subsets(OUTLIERS)), route("v1")],
    ],
)
def test_with_an_order_of_failover_envoys_keep_the_standby_for_errors(trees):
    east = in_regions(reviews(failover="west"), *trees, west=[server(3, "v2"), server(4, "v2")])
    assert len(for_envoys(east, ORDINARY)) == len(trees), "one endpoint, or one for each version"
    assert (
        "go to this cluster; this cluster gets 100 %; west stands by;" in conditions(east)["Routed"].message
    )
    assert east.codes(SERVICE) == []


TWO_PORTS = kube_objects.service(
    "reviews",
    GLOBAL | BOUND,
    ports=[HTTP, HTTP | {"name": "http-b", "port": 81}],
    annotations={"peering.peerd.io/failover": "west"},
)


@pytest.mark.provokes("NoFailoverOnErrors")
@pytest.mark.parametrize(
    "trees",
    [
        [reviews(failover="west"), rule(locality(enabled=False))],
        [reviews(failover="west"), rule(None, subsets=subsets(OUTLIERS)), route("", "v1")],
        [TWO_PORTS, rule(on_port(80, OUTLIERS))],
    ],
)
def test_a_standby_that_would_get_requests_before_any_error_is_left_out_and_reported(trees):
    east = in_regions(*trees)
    assert (for_envoys(east, ORDINARY), east.codes(SERVICE)) == ({}, ["NoFailoverOnErrors"])


@pytest.mark.parametrize(
    ("common", "own", "holds"),
    [
        (None, OUTLIERS, False),
        (locality(enabled=False), OUTLIERS, True),
        (locality(enabled=False), PLAIN, False),
        (OUTLIERS, on_port(80, PLAIN), True),
    ],
)
def test_a_subsets_own_policy_decides_whether_weights_hold(common, own, holds):
    east = in_regions(reviews(weights="east=50,west=50"), rule(common, subsets=subsets(own)), route("v1"))
    assert east.codes(SERVICE) == ([] if holds else ["OutlierDetectionBeforeSteering"])
    assert f"this cluster gets {50 if holds else 100} %" in conditions(east)["Routed"].message


@pytest.mark.provokes("DistributeOmitsPeers")
@pytest.mark.parametrize("in_subset", [False, True])
@pytest.mark.parametrize(
    ("source", "other", "omits"),
    [("us/a/*", "us/b/*", True), ("us/*", "eu/*", False), ("asia/*", "us/b/*", False)],
)
def test_a_distribute_that_omits_the_peers_is_reported_before_the_failover(source, other, omits, in_subset):
    policy = locality(distribute=[{"from": source, "to": {"us/a/*": 80, other: 20}}])
    east = in_regions(*([rule(None, subsets=subsets(policy)), route("v1")] if in_subset else [rule(policy)]))
    assert (east.codes(SERVICE), conditions(east)["Routed"].status) == (
        ["DistributeOmitsPeers"] * omits,
        "True",
    )
    assert ("west gets 20 %" in conditions(east)["Routed"].message) == (other == "eu/*")
    write(east, UNREADY)
    assert conditions(east)["Routed"].status == str(not omits)


@pytest.mark.provokes("StandbyGetsOtherRequests")
@pytest.mark.parametrize(("usual", "share"), [("", 50), ("v1", 100)])
def test_a_preview_in_a_standby_takes_no_other_requests_unnoticed(usual, share):
    trees = reviews(failover="west"), rule(None, subsets=subsets()), route(usual, "v2")
    east = in_regions(*trees, west=[server(3, "v2")])
    message = conditions(east)["Routed"].message
    assert f"this cluster gets {share} %" in message
    assert "for subset v2, waypoints and gateways send 100 % to west" in message
    assert east.codes(SERVICE) == ([] if usual else ["StandbyGetsOtherRequests"])
