"""peerd reads the less common fields of routes as istiod does, and admits it where it cannot."""

import pytest

from peerd.derive.attachments import route_effects
from peerd.derive.attachments.route_effects import Match, PathMatch, UnknownOrderError
from peerd.derive.attachments.routes import HeaderMatch, read_traffic_object
from tests.support.builders.attached import ORDINARY, TO_SERVICE, attached, route, to
from tests.support.rigs.clusters import put
from tests.support.rigs.two_waypoints import calls_peer, gateway, linked

DOMAIN = "cluster.local"
TO_REVIEWS = {"route": [{"destination": {"host": ORDINARY}}]}
ANY_PATH, ADMIN = PathMatch(), PathMatch("prefix", "/admin")
TLS, POOL = {"tls": {"mode": "SIMPLE"}}, {"connectionPool": {"tcp": {"maxConnections": 5}}}


def read(tree):
    return read_traffic_object(tree["kind"], put(tree["kind"], tree).object, DOMAIN)


def of_istio(match):
    rules = route_effects.istio_rules({"http": [TO_REVIEWS | {"match": [match]}]}, "shop", DOMAIN)
    return [match for match, _ in rules]


def of_gateway_api(match=None, kind="HTTPRoute", **fields):
    spec = {"rules": [to(reviews=1) | {"matches": [match or {}]} | fields]}
    (found,) = route_effects.gateway_rules(kind, spec, "shop", DOMAIN, 0)
    return found


@pytest.mark.parametrize(
    ("wide", "narrow", "includes"),
    [
        (Match(ADMIN, [], [], 0), Match(PathMatch("exact", "/admin/a"), [], [], 80), True),
        (Match(PathMatch("exact", "/admin"), [], [], 0), Match(ADMIN, [], [], 0), False),
        (Match(ANY_PATH, [], [], 81), Match(ADMIN, [], [], 80), False),
        (Match(ANY_PATH, [], ["POST"], 0), Match(ADMIN, [], ["POST"], 0), True),
        (Match(ANY_PATH, [], ["POST"], 0), Match(ADMIN, [], [], 0), False),
    ],
)
def test_a_match_includes_another_only_on_the_same_port_path_and_method(wide, narrow, includes):
    assert wide.includes(narrow) == includes


def test_a_waypoint_ignores_a_match_for_the_labels_of_callers():
    assert len(of_istio({"uri": {"prefix": "/a"}})) == 1
    assert of_istio({"uri": {"prefix": "/a"}, "sourceLabels": {"app": "web"}}) == []


@pytest.mark.parametrize("reader", [of_istio, of_gateway_api])
def test_a_match_with_an_unknown_field_has_no_known_order(reader):
    with pytest.raises(UnknownOrderError):
        reader({"cookies": {}})


@pytest.mark.parametrize(("how", "path"), [("Exact", "exact"), ("RegularExpression", "regularexpression")])
def test_a_grpc_method_is_an_exact_path_unless_it_is_a_pattern(how, path):
    match, _ = of_gateway_api({"method": {"type": how, "service": "a.*", "method": "Get"}}, "GRPCRoute")
    assert match.path == PathMatch(path, "/a.*/Get")


@pytest.mark.parametrize(("header", "has_effect"), [("Set-Cookie", False), ("X-Frame-Options", True)])
def test_only_a_cookie_is_a_harmless_addition_to_a_response(header, has_effect):
    edits = {"add": [{"name": header, "value": "a"}]}
    _, action = of_gateway_api(filters=[{"type": "ResponseHeaderModifier", "responseHeaderModifier": edits}])
    assert bool(action.effect) == has_effect


@pytest.mark.parametrize(
    ("parents", "names"),
    [
        ([{}], []),
        ([{"port": 80}], [HeaderMatch(":port", "exact", "80")]),
        ([{"port": 80}, {"port": 81}], None),
        ([{"sectionName": "http"}], None),
    ],
)
def test_a_route_for_several_ports_or_a_section_never_counts_as_one_for_all(parents, names):
    (rule,) = read(route(parents=[TO_SERVICE | each for each in parents])).rules
    if names is None:
        assert [each.how in {"exact", "prefix", "pathprefix"} for each in rule.matches] == [False]
    else:
        assert list(rule.matches) == names


def test_a_match_for_query_parameters_is_no_match_for_all_requests():
    (rule,) = read(route(to(reviews=1) | {"matches": [{"queryParams": [{"name": "a", "value": "b"}]}]})).rules
    assert [each.name == ":method" for each in rule.matches] == [False]


@pytest.mark.parametrize(("place", "key"), [({}, "shop/leaf"), ({"namespace": "team"}, "team/leaf")])
def test_a_delegate_is_in_the_namespace_of_its_root_by_default(place, key):
    root = attached("VirtualService", hosts=["reviews"], http=[{"delegate": {"name": "leaf", **place}}])
    assert read(root).delegates == (key,)


@pytest.mark.parametrize(
    ("label", "names_network"),
    [("topology.istio.io/network=east", True), ("topology.kubernetes.io/zone", False)],
)
def test_a_failover_priority_can_name_a_network(label, names_network):
    policy = {"loadBalancer": {"localityLbSetting": {"failoverPriority": [label]}}}
    rule = attached("DestinationRule", host="reviews", trafficPolicy=policy)
    assert read(rule).names_network == names_network


def test_a_rule_for_some_callers_is_not_merged_into_that_for_all():
    of_some = {"workloadSelector": {"matchLabels": {"app": "wp"}}, "trafficPolicy": TLS}
    specs = [{"trafficPolicy": POOL}, dict(of_some)]
    assert list(route_effects.as_waypoints_read(specs)) == [{"trafficPolicy": POOL}, of_some]


@pytest.mark.parametrize(("policy", "has_effect"), [(TLS, True), (POOL, False)])
def test_a_subsets_port_has_an_effect_if_it_lifts_the_services_tls(policy, has_effect):
    subset = {"name": "a", "trafficPolicy": {"portLevelSettings": [{"port": {"number": 80}, **POOL}]}}
    effect = route_effects.destination_effect({"trafficPolicy": policy, "subsets": [subset]})
    assert ("subsets" in effect) == has_effect


def virtual(name="rule", namespace="shop", **fields):
    return attached("VirtualService", name, namespace, hosts=[ORDINARY], http=[TO_REVIEWS | fields])


@pytest.mark.parametrize(
    ("beside", "spreads"),
    [
        (virtual("other"), True),
        (route(), False),
        (virtual("other", "istio-system"), False),
    ],
    ids=["same kind", "another kind", "another namespace"],
)
def test_a_timeout_is_a_harmless_difference_only_if_the_order_of_the_routes_is_known(beside, spreads):
    east, west = linked([virtual(), beside], [virtual(timeout="1s"), beside])
    assert (calls_peer(east), gateway(west)) == (spreads, "passes" if spreads else "enters")


@pytest.mark.parametrize(("section", "spreads"), [({}, True), ({"sectionName": "http"}, False)])
def test_nor_is_it_known_where_a_route_for_a_section_applies(section, spreads):
    parents = [TO_SERVICE | section]
    theirs = route(to(reviews=1) | {"timeouts": {"request": "1s"}}, parents=parents)
    assert calls_peer(linked([route(parents=parents)], [theirs])[0]) == spreads
