"""Routes hold for callers in other clusters, and run once."""

from collections import Counter

from tests.real import sample
from tests.real.clusters import until
from tests.real.pods import named
from tests.real.with_istiod import shop
from tests.real.with_istiod.shop import BEHIND_WAYPOINT, EVERYWHERE, GATEWAY_API, ordinary

MARK = {
    "type": "RequestHeaderModifier",
    "requestHeaderModifier": {"add": [{"name": "x-route", "value": "once"}]},
}


def _route(name, *rules):
    spec = {"parentRefs": [shop.to_service(name)], "rules": [rule | {"filters": [MARK]} for rule in rules]}
    return named(f"{GATEWAY_API}/v1", "HTTPRoute", name) | {"spec": spec}


def _to(**weights):
    return {"backendRefs": [{"name": name, "port": 80, "weight": weight} for name, weight in weights.items()]}


def _answers(cluster, host, count, **headers):
    return Counter(body for _, body in shop.ask(cluster, [(host, "/", headers)] * count))


def _check_canary(pair, host, *, is_followed=True):
    """`explain` does not follow a route of the caller's cluster to a backend in another."""
    east, _ = pair
    until(lambda: _answers(east, host, 10, tester="yes") == {"v2 once": 10}, "the header matches", seconds=90)
    answers = _answers(east, host, 500)
    print(f"\n{host}: {dict(answers)}")
    assert set(answers) == {"v1 once", "v2 once"}
    assert 25 <= answers["v2 once"] <= 75
    for headers, shares in (({}, {"v1": 0.9, "v2": 0.1}), ({"tester": "yes"}, {"v2": 1})):
        report = shop.explain(pair, host, "/", headers)
        if not is_followed:
            assert report["result"] == "unknown", report
            continue
        ends = {hop["endpoints"][0]: hop["share"] for hop in report["hops"] if hop["hop"] == "pods"}
        assert ends == shares, report


def test_a_header_match_and_a_split_hold_for_another_cluster(pair):
    east, west = pair
    testers = {"matches": [{"headers": [{"name": "tester", "value": "yes"}]}]}
    route = _route("canary", testers | _to(v2=1), _to(v1=90, v2=10))
    versions = [shop.service(each, {}, {"pod": each}) for each in ("v1", "v2")]
    files = shop.service("canary", EVERYWHERE | BEHIND_WAYPOINT), route, *versions
    with west.applied(*files, *(shop.pod(each, each, {"canary": "yes"}) for each in ("v1", "v2"))):
        shop.ready(west, "v1", "v2")
        with east.applied(shop.service("canary", EVERYWHERE)):
            _check_canary(pair, ordinary("canary"))
            shop.expect_routed(east, "canary", [west.context])
            shop.follow_advice(west, "canary", route)
            _check_canary(pair, sample.host("canary"))
        with east.applied(*files):  # the same files in both clusters, but Pods only in west
            shop.in_status(east, "canary", "HTTPRoute")
            # East's waypoint runs the route, as with remote secrets.
            label = shop.in_status(east, "canary", r"route to Services with the label (\S+),")[1]
            for cluster in pair:
                cluster.kubectl("label", "service", "v1", "v2", label)
            _check_canary(pair, ordinary("canary"), is_followed=False)


def test_our_waypoint_routes_the_ordinary_name_to_a_cluster_without_one(pair):
    east, west = pair
    host = ordinary("onward")
    with (
        west.applied(shop.service("onward", EVERYWHERE), shop.pod("onward", "west", {"onward": "yes"})),
        east.applied(shop.service("onward", EVERYWHERE | BEHIND_WAYPOINT), _route("onward", _to(onward=1))),
    ):
        until(lambda: _answers(east, host, 20) == {"west once": 20}, "west answers", seconds=90)
        shop.expect_routed(east, "onward", [west.context])
        with east.applied(shop.pod("onward", "east", {"onward": "yes"})):
            expected = {"east once", "west once"}
            until(lambda: set(_answers(east, host, 20)) == expected, "east answers", seconds=90)
        until(lambda: _answers(east, host, 20) == {"west once": 20}, "west answers again", seconds=90)
