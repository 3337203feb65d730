"""A peer keeps its requests if routes differ only in how they share out or deliver them."""

from collections import Counter
from itertools import product
from random import Random

import pytest
from msgspec.structs import replace

from peerd.limits import OUTLINE_RULES
from peerd.model.route_outline import OutlineRule, RouteOutline
from tests.support.builders.attached import HTTP, ORDINARY, TO_SERVICE, attached, route, to
from tests.support.builders.kube_objects import service
from tests.support.reported import Reported
from tests.support.rigs.addon import for_envoys
from tests.support.rigs.two_waypoints import (
    BOUND,
    GLOBAL,
    SERVER,
    SERVICE,
    UNREADY,
    allow,
    calls_peer,
    gateway,
    learn,
    linked,
    reviews,
    settle,
    write,
)


def backend(name, number, labels):
    return service(name, labels, ports=[HTTP], selector={"app": "reviews"}, clusterIP=f"10.96.7.{number}")


def rule(weights, *matches, **fields):
    """Return a rule of a VirtualService. *weights* are by `service` or `service/subset`."""
    shares = [
        {"destination": dict(zip(("host", "subset"), name.split("/"), strict=False)), "weight": weight}
        for name, weight in weights.items()
    ]
    return {"route": shares, "match": list(matches), **fields}


def virtual(*rules, **fields):
    return attached("VirtualService", hosts=["reviews"], http=list(rules), **fields)


def split(percent, *matches, **fields):
    return rule({"reviews": 100 - percent, "canary": percent}, *matches, **fields)


def settings(host="reviews", subsets=(), **policy):
    name = "all" if "*" in host else host
    return attached("DestinationRule", name, host=host, trafficPolicy=policy, subsets=list(subsets))


def hashes(**of_subsets):
    return [{"name": name, "labels": {"rollouts-pod-template-hash": to}} for name, to in of_subsets.items()]


def prefix(path):
    return {"uri": {"prefix": path}}


def on_path(path, how="PathPrefix"):
    return {"matches": [{"path": {"type": how, "value": path}}]}


def filtered(kind, **fields):
    return {"filters": [{"type": kind, kind[0].lower() + kind[1:]: fields}]}


def on_last(of_rule, field, edits):
    return of_rule | {field: [*of_rule[field][:-1], of_rule[field][-1] | edits]}


CANARY, APP, PROXY = backend("canary", 1, {}), {"reviews": 100}, {"proxy": 100}
TESTER, COOKIE = {"headers": {"x-test": {"exact": "1"}}}, {"headers": {"Cookie": {"regex": ".*id.*Qx.*"}}}
BY_HEADER = {"matches": [{"headers": [{"name": "x-test", "value": "1"}]}]}
FORBIDDEN = {"match": [prefix("/admin")], "directResponse": {"status": 403}}
STRIPS, REWRITES = {"headers": {"request": {"remove": ["x-role"]}}}, {"rewrite": {"uri": "/"}}
SETS_COOKIE = {"headers": {"response": {"add": {"Set-Cookie": "id=Qx; Max-Age=60"}}}}
NEW_COOKIE = {"name": "Set-Cookie", "value": "id=Qx"}
ADDS_COOKIE = filtered("ResponseHeaderModifier", add=[NEW_COOKIE])
TLS, POOL = {"tls": {"mode": "SIMPLE"}}, {"connectionPool": {"tcp": {"maxConnections": 5}}}
AT_REST, STEP = to(reviews=100, canary=0), to(reviews=95, canary=5)
ADMIN, POST, PATHS = prefix("/admin"), {"method": {"exact": "POST"}}, (prefix("/a/"), prefix("/b/"))
SUBSETS = rule({"reviews/a": 100, "reviews/b": 0})
SUBSETS_BY_PATH = rule({"reviews/a": 100}, ADMIN), SUBSETS | {"match": list(PATHS)}, SUBSETS


def by_paths(percent):
    return rule(APP, prefix("/health")), split(percent, *PATHS), rule(APP)


HARMLESS = {
    "a weight": ([virtual(split(0))], [virtual(split(5))]),
    "the last step": ([virtual(split(0))], [virtual(split(100))]),
    **{
        f"a weight in a {kind}": ([route(AT_REST, kind=kind)], [route(STEP, kind=kind)])
        for kind in ("HTTPRoute", "GRPCRoute", "TCPRoute", "TLSRoute")
    },
    "a weight for TCP": ([virtual(tcp=[split(0)])], [virtual(tcp=[split(5)])]),
    "a weight behind a 403": ([virtual(FORBIDDEN, split(0))], [virtual(FORBIDDEN, split(5))]),
    "a weight beside an unknown field": ([virtual(split(0), new=1)], [virtual(split(5), new=1)]),
    "Argo's header route": ([virtual(split(0))], [virtual(rule({"canary": 100}, TESTER), split(0))]),
    "Argo's header route before other rules": (
        [virtual(FORBIDDEN, rule(APP, prefix("/health")), split(0, prefix("/api"), **REWRITES))],
        [
            virtual(
                rule({"canary": 100}, TESTER, name="testers"),
                *(FORBIDDEN, rule(APP, prefix("/health")), split(0, prefix("/api"), **REWRITES)),
            )
        ],
    ),
    "Argo's mirror route": (
        [virtual(split(0, prefix("/api")))],
        [virtual(split(0, prefix("/api/v1"), mirror={"host": "canary"}), split(0, prefix("/api")))],
    ),
    "Argo's mirror route by method, before several paths": (
        [virtual(*by_paths(0))],
        [virtual(split(5, POST, mirror={"host": "canary"}), *by_paths(5))],
    ),
    "Argo's header route to a subset, before several paths": (
        [virtual(*SUBSETS_BY_PATH)],
        [virtual(rule({"reviews/b": 100}, TESTER), *SUBSETS_BY_PATH)],
    ),
    "Flagger's session affinity on two paths": (
        [virtual(split(0, *PATHS))],
        [virtual(split(100, *(to | COOKIE for to in PATHS)), split(5, *PATHS))],
    ),
    "a weight behind a diverted path": (
        [virtual(rule({"canary": 100}, ADMIN), split(0))],
        [virtual(rule({"canary": 100}, ADMIN), split(5))],
    ),
    "a timeout for one path": ([virtual(split(0))], [virtual(split(5, ADMIN, timeout="9s"), split(5))]),
    "a path without the canary": ([virtual(split(0))], [virtual(rule(APP, ADMIN), split(5))]),
    "Argo's subsets": (
        [virtual(rule({"reviews/a": 100, "reviews/b": 0})), settings(subsets=hashes(a="1", b="1"), **TLS)],
        [virtual(rule({"reviews/a": 80, "reviews/b": 20})), settings(subsets=hashes(a="1", b="2"), **TLS)],
    ),
    "Flagger's session affinity": (
        [virtual(split(0, **STRIPS))],
        [virtual(split(100, COOKIE, **STRIPS), on_last(split(5, **STRIPS), "route", SETS_COOKIE))],
    ),
    "Flagger's expired cookie": ([virtual(split(0))], [virtual(split(0, COOKIE, **SETS_COOKIE), split(0))]),
    "Flagger's session affinity in an HTTPRoute": (
        [route(AT_REST)],
        [route(STEP | BY_HEADER, on_last(STEP, "backendRefs", ADDS_COOKIE))],
    ),
    "Flagger's mirror": (
        [route(AT_REST)],
        [route(AT_REST | filtered("RequestMirror", backendRef={"name": "canary", "port": 80}))],
    ),
    "a second header for a version": (
        [virtual(rule({"canary": 100}, TESTER), rule(APP))],
        [virtual(rule({"canary": 100}, TESTER, COOKIE), rule(APP))],
    ),
    "a header rule that is written last": ([route(AT_REST)], [route(AT_REST, to(canary=1) | BY_HEADER)]),
    "a first route with retries": ([], [virtual(rule(APP, retries={"attempts": 3}), exportTo=["."])]),
    "a first route with a timeout": (
        [],
        [route(to(reviews=1) | {"timeouts": {"request": "3s"}}, parents=[TO_SERVICE | {"port": 80}])],
    ),
    "a first mirror": ([], [virtual(rule(APP, mirrors=[{"destination": {"host": "canary"}}]))]),
    "a first pool": ([], [settings(**POOL, loadBalancer={"simple": "RANDOM"})]),
}


@pytest.mark.parametrize("case", HARMLESS)
def test_a_step_in_one_cluster_moves_no_request_in_either(case):
    before, after = HARMLESS[case]
    common = [CANARY, reviews(weights="east=50,west=50"), *before]
    east, west = both = linked(common, common)
    usual = for_envoys(east, ORDINARY)
    write(west, *after)
    for pair in (both, both[::-1], both):
        learn(*pair)
        assert [(calls_peer(each), gateway(each)) for each in both] == [(True, "passes")] * 2
        assert for_envoys(east, ORDINARY) == usual
    assert not {"WaypointNotPassed", "WaypointDoesNotSpread"} & {*east.codes(SERVICE), *west.codes(SERVICE)}


PUBLIC = rule(APP, prefix("/public"))
BINDING = {
    "a 403": ([virtual(split(0))], [virtual(FORBIDDEN, split(5))]),
    "a 403 that east has too late": ([virtual(split(0), FORBIDDEN)], [virtual(FORBIDDEN, split(0))]),
    "a 403 that east lifts for a header": (
        [virtual(rule(APP, TESTER), FORBIDDEN, split(0))],
        [virtual(FORBIDDEN, split(0))],
    ),
    "a 403 that east mirrors past": (
        [virtual(rule({"canary": 100}, prefix("/admin"), mirror={"host": "reviews"}), split(0))],
        [virtual(FORBIDDEN, split(0))],
    ),
    "a 403 in any case": (
        [virtual(FORBIDDEN, split(0))],
        [virtual(FORBIDDEN | {"match": [prefix("/admin") | {"ignoreUriCase": True}]}, split(0))],
    ),
    "a rule without backends that is written last": ([], [route(to(reviews=1), on_path("/admin"))]),
    "no weight at all": ([route(AT_REST)], [route(to(reviews=0, canary=0))]),
    "no weight for TCP": ([route(STEP, kind="TCPRoute")], [route(to(reviews=0, canary=0), kind="TCPRoute")]),
    "a refused gRPC method": (
        [route(STEP, kind="GRPCRoute")],
        [route(STEP, {"matches": [{"method": {"service": "a.B", "method": "Drop"}}]}, kind="GRPCRoute")],
    ),
    "a fault": ([], [virtual(rule(APP, fault={"abort": {"httpStatus": 403}}))]),
    "a redirect": ([], [route(to(reviews=1), BY_HEADER | filtered("RequestRedirect", scheme="https"))]),
    "fewer paths": ([], [virtual(PUBLIC)]),
    "a path that only begins alike": (
        [route(STEP | on_path("/api"), STEP | on_path("/apis"))],
        [route(STEP | on_path("/api"))],
    ),
    "fewer methods": ([virtual(split(0))], [virtual(split(0, {"method": {"exact": "GET"}}))]),
    "east's rule is for another port": (
        [virtual(rule(APP, prefix("/public") | {"port": 81}))],
        [virtual(PUBLIC)],
    ),
    "east's rule is for an ingress": (
        [virtual(rule(APP, prefix("/public") | {"gateways": ["in"]}))],
        [virtual(PUBLIC)],
    ),
    "east's route is hidden": ([virtual(PUBLIC | {"timeout": "1s"}, exportTo=["edge"])], [virtual(PUBLIC)]),
    "east rewrites the only open path": ([virtual(PUBLIC | REWRITES)], [virtual(PUBLIC)]),
    "a rewrite of another prefix": (
        [virtual(rule(APP, prefix("/api/v1"), prefix("/api"), **REWRITES))],
        [virtual(rule(APP, prefix("/api"), **REWRITES))],
    ),
    "a stripped header": ([virtual(split(0))], [virtual(split(0, **STRIPS))]),
    "a stripped header for one backend": ([virtual(split(5))], [virtual(on_last(split(5), "route", STRIPS))]),
    "a stripped response header": (
        [],
        [route(to(reviews=1) | filtered("ResponseHeaderModifier", remove=["a"]))],
    ),
    "a stripped response header beside a cookie": (
        [],
        [route(to(reviews=1) | filtered("ResponseHeaderModifier", add=[NEW_COOKIE], remove=["a"]))],
    ),
    "a guard that east has too late": (
        [virtual(split(0), split(100, ADMIN))],
        [virtual(split(100, ADMIN), split(0))],
    ),
    "a guard that east has only for a header": (
        [virtual(split(100, ADMIN | TESTER), split(0))],
        [virtual(split(100, ADMIN), split(0))],
    ),
    "a guard that east lifts for a header": (
        [virtual(split(0, TESTER), rule({"canary": 100}, ADMIN), split(0))],
        [virtual(rule({"canary": 100}, ADMIN), split(0))],
    ),
    "a guard for one more path": (
        [virtual(split(100, ADMIN), split(0))],
        [virtual(split(100, POST, ADMIN), split(0))],
    ),
    "a guard by subset": ([virtual(SUBSETS)], [virtual(rule({"reviews/b": 100}, ADMIN), SUBSETS)]),
    "a guard on a path that east routes too": (
        [virtual(rule({"reviews/a": 100}, ADMIN), SUBSETS)],
        [virtual(rule({"reviews/b": 100}, ADMIN), SUBSETS)],
    ),
    "a guard in an HTTPRoute": (
        [route(AT_REST)],
        [route(AT_REST, to(reviews=0, canary=1) | on_path("/admin"))],
    ),
    "a guard for a gRPC method": (
        [route(STEP, kind="GRPCRoute")],
        [route(STEP, to(canary=1) | {"matches": [{"method": {"method": "Drop"}}]}, kind="GRPCRoute")],
    ),
    "a proxy": ([], [virtual(rule(PROXY))]),
    "a proxy that east only lists": ([virtual(rule(APP | {"proxy": 0}))], [virtual(rule(PROXY))]),
    "a proxy for one more path": (
        [virtual(rule(PROXY, prefix("/login")), rule(APP))],
        [virtual(rule(PROXY, prefix("/login"), prefix("/admin")), rule(APP))],
    ),
    "a proxy on another port": ([], [route({"backendRefs": [{"name": "reviews", "port": 4180}]})]),
    "a subset that east's route lacks": ([], [virtual(rule({"reviews/safe": 100}))]),
    "an unknown field": ([], [virtual(rule(APP, new=False))]),
    "an unknown filter": ([], [route(to(reviews=1) | filtered("ExternalAuth"))]),
    "an unknown setting": ([], [settings(new={})]),
    "TLS for a subset": ([], [settings(subsets=[{"name": "a", "trafficPolicy": TLS}])]),
    "TLS that east lifts on a port": (
        [settings(**TLS, portLevelSettings=[{"port": {"number": 80}, **POOL}])],
        [settings(**TLS)],
    ),
    "TLS that east overrides": ([settings("*.local", **TLS), settings(**POOL)], [settings("*.local", **TLS)]),
}


@pytest.mark.parametrize("case", BINDING)
def test_what_refuses_changes_or_diverts_a_request_holds_for_the_peer(case):
    east, west = linked(*([CANARY, *trees] for trees in BINDING[case]))
    assert (calls_peer(east), gateway(west)) == (False, "enters")
    assert "WaypointNotPassed" in west.codes(SERVICE)


GUARDED = {
    "path": ADMIN,
    "method": POST,
    "path and header": ADMIN | TESTER,
    "regular expression": {"uri": {"regex": ".*admin.*"}},
    "authority": {"authority": {"prefix": "admin"}},
    "pseudo-header": {"headers": {":path": {"prefix": "/admin"}}},
    "missing header": {"withoutHeaders": {"authorization": {}}},
}


@pytest.mark.parametrize("case", GUARDED)
def test_a_guard_is_no_canary_although_the_caller_knows_its_backend(case):
    east, west = linked([CANARY], [CANARY])
    away = rule({"canary": 100})
    for common, guard, more in product(
        ([split(0)], [away | {"match": [COOKIE]}, rule(APP)]),
        (away, split(100)),
        ({}, {"mirror": {"host": "reviews"}}),
    ):
        write(east, virtual(*common))
        write(west, virtual(guard | more | {"match": [GUARDED[case]]}, *common))
        settle(east, west)
        assert (calls_peer(east), gateway(west)) == (False, "enters"), (common, guard, more)


def first_match(rules, path, is_tester):
    """Return the rule that Envoy would choose. Without one, it answers 404."""
    for each in rules:
        (match,) = each["match"]
        if path.startswith(match["uri"]["prefix"]) and (is_tester or "headers" not in match):
            return each
    return {}


def test_random_routes_spread_only_if_no_request_reaches_pods_that_the_owner_keeps_it_from():
    chance, paths, seen = Random(1), ("/", "/a", "/a/b", "/c"), Counter()
    actions = [split(5), split(50, timeout="1s"), split(5, **STRIPS), rule(PROXY), FORBIDDEN]

    def draw():
        return chance.choice(actions) | {
            "match": [prefix(chance.choice(paths)) | chance.choice(({}, TESTER))]
        }

    def reaches_pods(chosen):
        return any(each["destination"]["host"] == "reviews" for each in chosen.get("route", ()))

    east, west = linked()
    for _ in range(150):
        ours = [draw(), draw(), split(0, prefix(chance.choice(paths[:2])))]
        theirs = list(ours)
        chance.choice((ours, theirs)).insert(chance.randrange(3), draw())
        write(east, virtual(*ours))
        write(west, virtual(*theirs))
        learn(west, east)
        seen[way := gateway(west)] += 1
        for request in product(paths, (False, True)) if way == "passes" else ():
            here, there = first_match(ours, *request), first_match(theirs, *request)
            if reaches_pods(here):
                assert reaches_pods(there), (request, ours, theirs)
                assert "headers" in here or "headers" not in there, (request, ours, theirs)
    assert min(seen["passes"], seen["enters"]) > 30


def test_a_caller_that_drops_a_403_stays_away_before_it_loses_its_grant():
    east, west = linked([virtual(FORBIDDEN, split(0))], [virtual(FORBIDDEN, split(5))])
    write(east, virtual(split(0)))
    assert (calls_peer(east), gateway(west)) == (False, "passes")


@pytest.mark.parametrize(("policies", "way"), [([], "enters"), ([allow("client")], "passes")])
@pytest.mark.parametrize("window", ["0s", "10m"])
def test_a_fail_over_passes_the_owners_canary_unless_its_policies_would_refuse_that(policies, way, window):
    common = [*policies, reviews(weights="east=50,west=50", **{"rollout-window": window})]
    east, west = linked([*common, UNREADY, virtual(split(0))], [*common, virtual(split(5))])
    assert (calls_peer(east), gateway(west)) == (True, way)
    codes = {*east.codes(SERVICE), *west.codes(SERVICE)}
    assert not {"WaypointNotPassed", "WaypointDoesNotSpread"} & codes
    write(east, SERVER)
    settle(east, west)
    assert (calls_peer(east), gateway(west)) == (True, "passes")


def test_sticky_sessions_of_an_ingress_spread_while_the_subsets_differ():
    sticky = {"loadBalancer": {"consistentHash": {"httpHeaderName": "user"}}}
    ours, theirs = (settings(subsets=hashes(canary=value), **sticky) for value in "12")
    assert calls_peer(linked([ours, service("reviews", GLOBAL, ports=[HTTP])], [theirs])[0])


def test_our_route_does_not_lead_past_the_403_of_a_peer():
    primary, main = backend("primary", 2, GLOBAL | BOUND), rule({"primary": 100})
    east, _ = linked([primary, virtual(main)], [primary, virtual(FORBIDDEN, main)])
    assert not calls_peer(east, "shop/primary.shop.svc.cluster.local")
    assert Reported("RouteSkipsPeerPolicy", "west", "shop/reviews") in east.problems("Service/shop/primary")
    write(east, virtual(FORBIDDEN, main))
    assert calls_peer(east, "shop/primary.shop.svc.cluster.local")


TOO_LARGE = RouteOutline((OutlineRule(1),) * (OUTLINE_RULES.value + 1))


@pytest.mark.parametrize("outline", [None, TOO_LARGE], ids=["release 0.8.0", "too many rules"])
@pytest.mark.parametrize(("percent", "result"), [(0, (True, "passes")), (5, (False, "enters"))])
def test_without_an_outline_the_routes_must_be_equal(outline, percent, result):
    east, west = linked([virtual(split(0))], [virtual(split(percent))])
    for sender, receiver in ((west, east), (east, west)):
        export = sender.exports["shop/reviews"]
        told = replace(export.protection, outline=outline)
        sender.exports["shop/reviews"] = replace(export, protection=told)
        learn(receiver, sender)
    assert (calls_peer(east), gateway(west)) == result


def test_routes_beyond_the_limit_may_still_differ_in_their_weights():
    paths = [rule(APP, prefix(f"/{number}/")) for number in range(OUTLINE_RULES.value + 1)]
    east, west = linked([virtual(*paths, split(0))], [virtual(*paths, split(5))])
    assert (calls_peer(east), gateway(west)) == (True, "passes")
    write(west, virtual(*paths, FORBIDDEN, split(5)))
    assert gateway(west) == "enters"
