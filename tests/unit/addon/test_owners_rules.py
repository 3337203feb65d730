"""In mode addon, the routes, the hashing and the authorizer of a Service's owner hold for remote callers."""

import pytest
from msgspec.structs import replace

from peerd.model.gateway_config import PAST_WAYPOINT
from tests.support.builders import audiences
from tests.support.builders.attached import (
    HTTP,
    ORDINARY,
    SERVER,
    TO_ENTRY,
    TO_SERVICE,
    TO_WAYPOINT,
    attached,
    policy,
    route,
    to,
    waypoint,
)
from tests.support.builders.kube_objects import service
from tests.support.rigs.addon import peer_mirrors
from tests.support.rigs.clusters import gone, put
from tests.support.rigs.two_waypoints import (
    DENY,
    GLOBAL,
    OTHER_DENY,
    SERVICE,
    UNREADY,
    calls_peer,
    gateway,
    learn,
    linked,
    reviews,
    settle,
    write,
)


def canary(percent, **options):
    return route(to(reviews=100 - percent, next=percent), **options)


def virtual(host="reviews", **rule):
    return attached(
        "VirtualService", hosts=[host], http=[{"route": [{"destination": {"host": host}}], **rule}]
    )


def settings(host="reviews", namespace="shop", **policy):
    return attached("DestinationRule", namespace=namespace, host=host, trafficPolicy=policy)


def near(region):
    return settings(loadBalancer={"localityLbSetting": {"failover": [{"from": region, "to": "ap"}]}})


def allow(*accounts):
    principals = [f"cluster.local/ns/shop/sa/{account}" for account in accounts]
    return policy(TO_WAYPOINT, action="ALLOW", source={"principals": principals})


def tokens(**rule):
    return attached("RequestAuthentication", targetRefs=[TO_WAYPOINT], jwtRules=[{"issuer": "a", **rule}])


HASH = {"loadBalancer": {"consistentHash": {"httpCookie": {"name": "visitor", "ttl": "0s"}}}}
STICKY, STICKY_PORT = settings(**HASH), settings(portLevelSettings=[{"port": {"number": 80}, **HASH}])
DELEGATING = attached("VirtualService", hosts=["reviews"], http=[{"delegate": {"name": "more"}}])
CUSTOM = attached(
    "AuthorizationPolicy",
    "ask",
    targetRefs=[TO_WAYPOINT],
    action="CUSTOM",
    provider={"name": "opa"},
    rules=[{}],
)
UNBOUND = service("reviews", GLOBAL, ports=[HTTP])
ONLY_OURS = {
    "a canary": ([], [canary(0)]),
    "another port": ([canary(10, parents=[TO_SERVICE | {"port": 81}])], [canary(10)]),
    "the global name": ([canary(10)], [canary(10, parents=[TO_SERVICE, TO_ENTRY])]),
    "gRPC": ([], [canary(0, kind="GRPCRoute")]),
    "TCP": ([], [canary(0, kind="TCPRoute")]),
    "a rewrite": ([virtual()], [virtual(rewrite={"uri": "/v2"})]),
    "a delegate": ([DELEGATING], [DELEGATING]),
    "TLS for the mesh": ([], [settings("*.local", "istio-system", tls={"mode": "SIMPLE"})]),
    "a cookie": ([STICKY], [STICKY]),
    "a cookie on one port": ([STICKY_PORT], [STICKY_PORT]),
}


@pytest.mark.provokes("WaypointNotPassed")
@pytest.mark.parametrize("case", ONLY_OURS)
def test_requests_enter_the_waypoint_that_alone_can_apply_a_rule(case):
    east, west = linked(*ONLY_OURS[case])
    assert (calls_peer(east), gateway(west)) == (False, "enters")
    assert "WaypointNotPassed" in west.codes(SERVICE)
    write(east, UNREADY)
    assert calls_peer(east)
    assert "SessionsNotSticky" not in east.codes(SERVICE)


EQUAL = {
    "a route that also serves an ingress": ([canary(10)], [canary(10, parents=[{"name": "in"}, TO_SERVICE])]),
    "another spelling": ([virtual(ORDINARY)], [virtual()]),
    "further settings of the caller": ([canary(10), settings(outlierDetection={})], [canary(10)]),
    "other regions": ([near("us")], [near("eu")]),
    "metrics": ([], [attached("Telemetry", targetRefs=[TO_SERVICE])]),
}


@pytest.mark.parametrize("case", EQUAL)
def test_a_waypoint_that_has_applied_the_same_rules_passes(case):
    east, west = linked(*EQUAL[case])
    assert (calls_peer(east), gateway(west)) == (True, "passes")


def test_a_caller_without_pods_keeps_its_peer_through_each_step_of_a_canary():
    east, west = linked([UNREADY, DENY], [DENY])
    for percent in (0, 50, 100):
        write(west, canary(percent))
        learn(east, west)
        assert (calls_peer(east), gateway(west)) == (True, "enters")
        assert west.gateway_clusters[f"{PAST_WAYPOINT}{ORDINARY}:80"].same_policies == (
            audiences.key_of("east"),
        )
    write(west, OTHER_DENY)
    assert not west.gateway_clusters[f"{PAST_WAYPOINT}{ORDINARY}:80"].same_policies


@pytest.mark.parametrize(
    ("refusing", "mended"),
    [
        (allow("client"), allow("client", "wp")),
        (tokens(), tokens(forwardOriginalToken=True)),
        (
            policy(TO_WAYPOINT, source={"notNamespaces": ["web"]}),
            policy(TO_WAYPOINT, source={"namespaces": ["guests"]}),
        ),
    ],
    ids=["accounts", "a token", "namespaces"],
)
def test_a_route_is_not_skipped_even_if_our_policies_then_refuse_the_requests(refusing, mended):
    east, west = linked([refusing], [refusing, canary(0)])
    assert (calls_peer(east), gateway(west)) == (False, "enters")
    assert "WaypointNotPassed" in west.codes(SERVICE)
    write(west, reviews(**{"policy-gaps": "allow"}))
    assert gateway(west) == "passes"
    write(east, mended)
    write(west, mended, reviews())
    settle(east, west)
    assert gateway(west) == "enters"


def test_equal_sticky_sessions_do_not_lead_a_fail_over_into_policies_that_would_refuse_it():
    east, west = linked([allow("client"), STICKY, UNREADY], [allow("client"), STICKY])
    assert (calls_peer(east), gateway(west)) == (True, "passes")


def _with(rule, **operation):
    rule["spec"]["rules"].append({"to": [{"operation": operation}]})
    return rule


NO_ADMIN = policy(TO_WAYPOINT, name="no-admin")
OF_THE_OWNER = {  # east has allow("client") and NO_ADMIN
    "one more caller": ([allow("billing", "client"), NO_ADMIN], True),
    "one more rule, and the first for paths": ([_with(allow("client"), paths=["/open"]), NO_ADMIN], True),
    "a DENY less": ([allow("client")], True),
    "no ALLOW": ([NO_ADMIN], True),
    "another caller": ([allow("billing"), NO_ADMIN], False),
    "one more DENY": ([allow("client"), _with(policy(TO_WAYPOINT, name="no-admin"), methods=["PUT"])], False),
    "tokens": ([allow("billing", "client"), NO_ADMIN, tokens()], False),
}


@pytest.mark.parametrize(("theirs", "passes"), OF_THE_OWNER.values(), ids=OF_THE_OWNER)
def test_a_waypoint_passes_while_it_is_at_least_as_strict_as_the_owners(theirs, passes):
    east, west = linked([allow("client"), NO_ADMIN, UNREADY], theirs)
    assert (gateway(west) == "passes") == passes
    assert not (passes and gateway(east) == "passes"), "the looser waypoint must be refused"
    write(east, SERVER)
    settle(east, west)
    assert calls_peer(east) == passes


def test_a_wider_allow_costs_no_request_before_the_caller_hears_of_it():
    east, west = linked([allow("client"), UNREADY], [allow("client")])
    write(west, allow("billing", "client"))
    assert (calls_peer(east), gateway(west)) == (True, "passes")
    learn(east, west)
    write(east, allow("billing", "client"))
    assert (calls_peer(east), gateway(west)) == (True, "passes")


def test_release_0_12_gets_no_grant_that_it_would_take_for_outdated():
    east, west = linked([allow("client")], [allow("billing", "client")])
    export = east.exports["shop/reviews"]
    told = replace(export.protection, enforcement=replace(export.protection.enforcement, rules=()))
    east.exports["shop/reviews"] = replace(export, protection=told)
    learn(west, east)
    assert gateway(west) != "passes"


def test_a_peer_that_does_not_tell_its_routes_cannot_skip_ours():
    east, west = linked([canary(10)], [canary(10)])
    for older, newer in ((east, west), (west, east)):
        export = older.exports["shop/reviews"]
        older.exports["shop/reviews"] = replace(
            export, protection=replace(export.protection, traffic_digests=(), outline=None)
        )
        learn(newer, older)
    assert gateway(west) == "enters"


@pytest.mark.provokes("AuthorizerAskedAgain", "AuthorizerHidesCallers")
def test_an_authorizer_of_the_same_name_is_another_authorizer():
    east, west = linked([CUSTOM], [CUSTOM])
    assert (calls_peer(east), gateway(west)) == (False, "enters")
    assert "AuthorizerAskedAgain" in west.codes(SERVICE)
    east, west = linked([CUSTOM, allow("client")], [CUSTOM, allow("client")])
    assert gateway(west) == "enters"
    assert "AuthorizerHidesCallers" in west.codes(SERVICE)
    write(west, reviews(**{"policy-gaps": "allow"}))
    assert gateway(west) == "passes"


def test_an_envoy_filter_that_asks_an_authorizer_counts_as_one():
    patch = {"applyTo": "HTTP_FILTER", "patch": {"value": {"name": "envoy.filters.http.ext_authz"}}}
    asking = attached("EnvoyFilter", targetRefs=[TO_WAYPOINT], configPatches=[patch])
    _, west = linked([asking], [asking])
    assert gateway(west) == "enters"
    assert "AuthorizerAskedAgain" in west.codes(SERVICE)


def test_a_waypoint_with_another_identity_than_ours_does_not_pass():
    renamed = waypoint()[2]
    renamed["spec"]["serviceAccountName"] = "other"
    east, west = linked(east=[renamed])
    assert (calls_peer(east), gateway(west)) == (False, "enters")


@pytest.mark.provokes("SessionsNotSticky")
@pytest.mark.parametrize(
    ("ours", "theirs"),
    [
        ([STICKY], []),
        ([STICKY], [STICKY, UNBOUND]),
        (
            [
                settings(ORDINARY, "edge", **HASH),
                route(parents=[{"name": "in", "namespace": "edge"}]),
                UNBOUND,
            ],
            [UNBOUND],
        ),
    ],
    ids=["no rule there", "no waypoint there", "an ingress"],
)
def test_sticky_sessions_stay_with_our_pods_if_nobody_hashes_in_the_peer(ours, theirs):
    east, _ = linked(ours, theirs)
    assert not calls_peer(east)
    assert "SessionsNotSticky" in east.codes(SERVICE)
    write(east, UNREADY)
    assert calls_peer(east)


def test_sticky_sessions_of_an_ingress_spread_to_a_waypoint_that_hashes():
    assert calls_peer(linked([STICKY, UNBOUND], [STICKY])[0])


def test_our_waypoint_reconnects_when_its_way_changes_and_not_at_each_step():
    """Envoy does that when an endpoint gets another locality. No Pod may come or go at that moment."""
    east, west = linked([UNREADY])
    seen, pods = [], peer_mirrors(east)[0].all("Pod")
    for change in (
        [],
        [put("HTTPRoute", canary(0))],
        [put("HTTPRoute", canary(50))],
        [gone("HTTPRoute", "shop", "rule")],
    ):
        west.apply(change)
        learn(east, west)
        (mirror,) = peer_mirrors(east)
        assert mirror.all("Pod") == pods
        called = next(pod for _, part, _, pod in mirror.endpoints() if part["ports"][0]["name"] == "http")
        (entry,) = (each for key, each in east.generated.items() if key.startswith("WorkloadEntry/"))
        seen.append((called["metadata"]["labels"].get("topology.istio.io/locality"), entry.locality))
    for before, first, second, after in zip(*seen, strict=True):
        assert before == after != first == second
