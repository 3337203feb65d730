"""The routes and policies of the namespace `lab` cost at most the requests of its own waypoint."""

import pytest
from msgspec.structs import replace

from peerd.limits import ADMITTED_CLUSTERS, REFUSED_WAYPOINTS, ROUTE_PARENTS
from peerd.model.gateway_config import PAST_WAYPOINT
from peerd.status.service_conditions import REACHABLE, service_conditions
from tests.support.builders import audiences
from tests.support.builders.attached import (
    HTTP,
    ORDINARY,
    TO_SERVICE,
    TO_WAYPOINT,
    attached,
    policy,
    waypoint,
)
from tests.support.builders.kube_objects import SYSTEM, kube_object, namespace, pod, service
from tests.support.rigs.addon import for_envoys
from tests.support.rigs.clusters import gone, system
from tests.support.rigs.two_waypoints import (
    BOUND,
    GLOBAL,
    SERVICE,
    UNREADY,
    gateway,
    learn,
    linked,
    reviews,
    settle,
    write,
)

TO_TRY, LABS_WAYPOINT = TO_SERVICE | {"name": "try"}, "spiffe://cluster.local/ns/lab/sa/wp"
ONLY_SHOP = policy(TO_WAYPOINT, action="ALLOW", source={"namespaces": ["shop"]})
ALIAS, EXPORT = "reviews.shop.svc.clusterset.local", kube_object("ServiceExport", "reviews", "shop")


def lab(labels=BOUND):
    gate = waypoint()[0]
    gate["metadata"]["namespace"] = "lab"
    gate["status"]["addresses"][0]["value"] = "wp.lab.svc.cluster.local"
    return [namespace("lab"), gate, service("try", labels, ports=[HTTP], namespace="lab")]


def route_of_lab(host=ORDINARY, parents=("try",)):
    rule = {"route": [{"destination": {"host": host}}]}
    return attached("VirtualService", "try", "lab", hosts=list(parents), http=[rule])


def refused(cluster, host=ORDINARY):
    way = cluster.gateway_clusters.get(f"{PAST_WAYPOINT}{host}:80")
    return {caller.identity for caller in way.refused} if way else set()


@pytest.mark.provokes("PeerRefusesRoute")
def test_a_route_that_hides_callers_closes_only_the_way_of_its_own_waypoint():
    east, west = linked([*lab(), ONLY_SHOP, UNREADY], [*lab(), ONLY_SHOP])
    before = for_envoys(east, ORDINARY), east.codes(SERVICE), west.codes(SERVICE)
    write(east, route_of_lab())
    settle(east, west)
    assert (for_envoys(east, ORDINARY), east.codes(SERVICE), west.codes(SERVICE)) == before
    assert (gateway(west), refused(west)) == ("passes", {LABS_WAYPOINT})
    assert east.codes("Service/lab/try") == ["PeerRefusesRoute"]


def test_a_refused_route_is_in_the_status_record_of_a_service_that_no_peer_has():
    east, west = linked([*lab(BOUND | GLOBAL), ONLY_SHOP, UNREADY], [*lab(), ONLY_SHOP])
    write(east, pod("try-1", "try", "10.1.5.1", namespace="lab", ports={"http": 8080}), route_of_lab())
    settle(east, west)
    assert east.federation["lab/try.lab.mesh.internal"].dropped.code == "PeerRefusesRoute"
    assert east.world.served_names.unpeered("lab/try.lab.svc.cluster.local").trouble.is_trouble


@pytest.mark.provokes("ForeignRouteSkipsPolicy")
def test_while_the_peer_gets_no_requests_the_route_gets_a_warning():
    east, _ = linked([*lab(), route_of_lab(), ONLY_SHOP, reviews(failover="west")], [*lab(), ONLY_SHOP])
    assert east.codes("Service/lab/try") == ["ForeignRouteSkipsPolicy"]


@pytest.mark.provokes("ForeignRouteNotRefused")
@pytest.mark.parametrize("window", ["0s", "10m"])
@pytest.mark.parametrize(
    "link",
    [
        pytest.param(audiences.link("east", ca=""), id="not pinned"),
        pytest.param(audiences.link("east", automatic=True), id="automatic"),
        pytest.param(audiences.link("north", ca="east"), id="shared CA"),
        pytest.param(gone("Gateway", "istio-system", "istio-remote-peer-east"), id="one way"),
    ],
)
def test_the_policy_comes_first_if_the_owner_cannot_tell_our_waypoints(link, window):
    common = [*lab(), ONLY_SHOP, reviews(**{"rollout-window": window})]
    east, west = linked([*common, route_of_lab(), UNREADY], common)
    assert for_envoys(east, ORDINARY)
    west.apply([link])
    learn(east, west)
    assert not for_envoys(east, ORDINARY)
    assert east.codes("Service/lab/try") == ["ForeignRouteNotRefused"]
    assert "ForeignRouteNotRefused" in east.codes(SERVICE)
    write(west, reviews(**{"policy-gaps": "allow"}))
    learn(east, west)
    assert for_envoys(east, ORDINARY)


def test_envoys_stay_away_until_the_owner_has_heard_of_the_route():
    east, west = linked([*lab(), ONLY_SHOP, UNREADY], [ONLY_SHOP])
    write(east, route_of_lab())
    assert not for_envoys(east, ORDINARY)
    settle(east, west)
    assert for_envoys(east, ORDINARY)


def test_an_owner_that_tells_no_routes_is_not_assumed_to_have_that_of_another_team():
    unbound = service("reviews", GLOBAL, ports=[HTTP])
    east, west = linked([*lab(), route_of_lab(), unbound, UNREADY], [ONLY_SHOP])
    export = west.exports["shop/reviews"]
    told = replace(export.protection, enforcement=None, refused_waypoints=())
    west.exports["shop/reviews"] = replace(export, protection=told)
    learn(east, west)
    assert not for_envoys(east, ORDINARY)


def test_an_owner_without_a_waypoint_or_a_route_announces_its_refusal_too():
    common = [*lab(GLOBAL | BOUND), service("reviews", GLOBAL, ports=[HTTP])]
    east, west = linked([*common, route_of_lab(), UNREADY], [*common, policy(TO_TRY, namespace="lab")])
    assert refused(west) == {LABS_WAYPOINT}
    assert for_envoys(east, ORDINARY)


@pytest.mark.parametrize(
    ("objects", "is_refused"),
    [
        ([EXPORT, policy(TO_WAYPOINT, action="ALLOW", source={"namespaces": ["web"]})], True),
        ([policy(TO_WAYPOINT, action="ALLOW", source={"namespaces": ["web"]})], False),
        ([EXPORT, ONLY_SHOP], False),
        ([EXPORT, policy(TO_WAYPOINT)], False),
    ],
    ids=["an alias", "no alias", "the waypoint is admitted", "a rule for paths"],
)
def test_a_peers_waypoint_that_refuses_requests_by_an_alias_is_reported(objects, is_refused):
    east, _ = linked(objects, objects)
    assert any(ALIAS in each.message for each in east.problems(SERVICE)) is is_refused


def test_a_route_to_an_alias_is_refused_under_that_alias():
    unbound = service("reviews", GLOBAL, ports=[HTTP])
    east, west = linked([*lab(), route_of_lab(ALIAS), EXPORT, unbound, UNREADY], [ONLY_SHOP, EXPORT])
    assert refused(west, ALIAS) == {LABS_WAYPOINT}
    assert for_envoys(east, ORDINARY)


def test_a_refusal_is_not_relied_on_if_another_export_has_the_same_alias():
    """The gateway cannot refuse the waypoint under that alias, which still leads to our Pods."""
    east, west = linked([*lab(), route_of_lab(), ONLY_SHOP, UNREADY], [ONLY_SHOP])
    spec = {"domain": "mesh.acme", "aliases": [{"pattern": "all.example"}]}
    for cluster in (east, west):
        write(cluster, kube_object("Segment", "acme", SYSTEM, spec=spec))
        cluster.apply([system(cluster.info.network, {"admin.solo.io/segment": "acme"})])
    settle(east, west)
    assert refused(west, "all.example") == {LABS_WAYPOINT}
    assert for_envoys(east, ORDINARY)
    write(west, service("second", GLOBAL | BOUND, ports=[HTTP], clusterIP="10.96.9.1"))
    settle(east, west)
    assert not refused(west, "all.example")
    assert not for_envoys(east, ORDINARY)


def test_a_refusal_beyond_the_limit_is_not_relied_on(monkeypatch):
    limit = REFUSED_WAYPOINTS._replace(value=0)
    monkeypatch.setattr("peerd.addon.waypoints.foreign_waypoints.REFUSED_WAYPOINTS", limit)
    east, west = linked([*lab(), route_of_lab(), ONLY_SHOP, UNREADY], [ONLY_SHOP])
    assert refused(west) == {LABS_WAYPOINT}
    assert not for_envoys(east, ORDINARY)


def test_without_a_gateway_on_the_way_the_policy_comes_first():
    common = [*lab(), route_of_lab(), service("reviews", GLOBAL, ports=[HTTP])]
    east, west = linked(
        common, [*common, pod("far", "reviews", "10.7.0.1", ports={"http": 8080})], network="flat"
    )
    assert for_envoys(east, ORDINARY)
    write(west, policy(TO_TRY, namespace="lab"))
    settle(east, west)
    assert not for_envoys(east, ORDINARY)


@pytest.mark.parametrize("labels", [BOUND, {}], ids=["behind a waypoint", "without one"])
def test_a_policy_that_the_route_would_skip_closes_that_way_until_both_have_it(labels):
    common = [*lab(), route_of_lab(), service("reviews", GLOBAL | labels, ports=[HTTP])]
    east, west = linked([*common, UNREADY], [*common, policy(TO_TRY, namespace="lab")])
    assert for_envoys(east, ORDINARY)
    assert refused(west) == {LABS_WAYPOINT}
    write(east, policy(TO_TRY, namespace="lab"))
    settle(east, west)
    assert not refused(west)


@pytest.mark.parametrize("host", ["reviews.shop.example.com", "reviews.shop.svc.example.com"])
def test_an_outside_host_is_not_our_service(host):
    east, _ = linked([*lab(), route_of_lab(host)])
    assert not east.exports["shop/reviews"].protection.route_parents


@pytest.mark.parametrize("policies", [[], [ONLY_SHOP]])
def test_more_routes_than_the_gateway_knows_keep_the_peer_if_their_waypoint_is_refused(policies):
    names = [f"front-{number}" for number in range(ROUTE_PARENTS.value + 1)]
    fronts = [
        service(name, BOUND, ports=[HTTP], clusterIP=f"10.96.9.{at}", namespace="lab")
        for at, name in enumerate(names)
    ]
    east, west = linked([*lab(), *fronts, route_of_lab(parents=names), *policies], policies)
    assert (bool(for_envoys(east, ORDINARY)), gateway(west)) == (True, "passes")
    assert bool(refused(west)) == bool(policies)


def test_a_route_at_our_own_waypoint_does_not_get_its_grant():
    """The gateway cannot tell the requests of two teams that share a waypoint."""
    gate = waypoint()[0]
    gate["spec"]["listeners"][0]["allowedRoutes"] = {"namespaces": {"from": "All"}}
    common = [gate, *lab(BOUND | {"istio.io/use-waypoint-namespace": "shop"}), policy(TO_SERVICE)]
    assert gateway(linked([*common, route_of_lab()], common)[1]) == "enters"


def relay(export_to="*", host=ORDINARY):
    notes = {"peering.peerd.io/export-to": export_to}
    return [
        *lab()[:2],
        service("try", BOUND | GLOBAL, ports=[HTTP], namespace="lab", annotations=notes),
        pod("try-1", "try", "10.1.5.1", namespace="lab", ports={"http": 8080}),
        route_of_lab(host),
    ]


def is_open(cluster):
    return bool(cluster.exports["lab/try"].open_hosts())


def test_a_shared_service_that_would_relay_past_export_to_closes_itself():
    east, _ = linked(relay(), [reviews(**{"export-to": "east"})])
    assert is_open(east), "west only stands by"
    write(east, UNREADY)
    assert for_envoys(east, ORDINARY)
    assert not is_open(east)
    assert "RelayClosed" in east.codes("Service/lab/try")
    names = [name for name in east.federation.values() if name.service == "lab/try"]
    found = service_conditions("east", names, east.problems("Service/lab/try"))
    assert (REACHABLE, "False", "Closed") in [(each.type, each.status, each.reason) for each in found]


@pytest.mark.parametrize(
    ("listed", "ca_of_north", "limit", "stays_open"),
    [
        ("east,north", "north", 2, True),
        ("east", "north", 2, False),
        ("east,north", "another cluster of that name", 2, False),
        ("east,north", "north", 1, False),
    ],
)
def test_a_relay_stays_open_if_the_owner_admits_all_its_callers(
    listed, ca_of_north, limit, stays_open, monkeypatch
):
    monkeypatch.setattr(
        "peerd.derive.exports.relays.ADMITTED_CLUSTERS", ADMITTED_CLUSTERS._replace(value=limit)
    )
    east, west = linked([*relay("west,north"), UNREADY], [reviews(**{"export-to": listed})])
    east.apply([audiences.link("north")])
    west.apply([audiences.link("north", ca=ca_of_north)])
    settle(east, west)
    assert for_envoys(east, ORDINARY)
    assert is_open(east) == stays_open


@pytest.mark.parametrize(
    ("here", "there"),
    [
        pytest.param([UNREADY], [UNREADY], id="the peer has no Pod"),
        pytest.param([service("reviews", ports=[HTTP])], [], id="the name is local"),
        pytest.param([reviews(**{"export-to": "none"})], [], id="the peer stands by"),
    ],
)
def test_a_relay_stays_open_while_its_route_does_not_lead_to_the_peer(here, there):
    east, _ = linked([*relay(), *here], [reviews(**{"export-to": "east"}), *there])
    assert not for_envoys(east, ORDINARY)
    assert is_open(east)


def test_our_pods_keep_no_relay_open_whose_route_names_an_alias_that_only_the_peer_serves():
    east, _ = linked(relay(host=ALIAS), [reviews(**{"export-to": "east"}), EXPORT])
    assert for_envoys(east, ALIAS)
    assert not is_open(east)
