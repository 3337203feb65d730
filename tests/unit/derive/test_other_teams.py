"""The routes and policies of the namespace `lab` cost at most the requests of its own waypoint."""

import pytest

from peerd.limits import ROUTE_PARENTS
from peerd.model.gateway_config import PAST_WAYPOINT
from tests.support.builders.attached import (
    HTTP,
    ORDINARY,
    TO_SERVICE,
    TO_WAYPOINT,
    attached,
    policy,
    waypoint,
)
from tests.support.builders.kube_objects import namespace, pod, service
from tests.support.rigs.addon import for_envoys
from tests.support.rigs.two_waypoints import (
    BOUND,
    GLOBAL,
    SERVICE,
    UNREADY,
    gateway,
    linked,
    reviews,
    settle,
    write,
)

TO_TRY, LABS_WAYPOINT = TO_SERVICE | {"name": "try"}, "spiffe://cluster.local/ns/lab/sa/wp"
ONLY_SHOP = policy(TO_WAYPOINT, action="ALLOW", source={"namespaces": ["shop"]})


def lab(labels=BOUND):
    gate = waypoint()[0]
    gate["metadata"]["namespace"] = "lab"
    gate["status"]["addresses"][0]["value"] = "wp.lab.svc.cluster.local"
    return [namespace("lab"), gate, service("try", labels, ports=[HTTP], namespace="lab")]


def route_of_lab(host=ORDINARY, parents=("try",)):
    rule = {"route": [{"destination": {"host": host}}]}
    return attached("VirtualService", "try", "lab", hosts=list(parents), http=[rule])


def refused(cluster):
    way = cluster.gateway_clusters.get(f"{PAST_WAYPOINT}{ORDINARY}:80")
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


@pytest.mark.provokes("ForeignRouteSkipsPolicy")
def test_while_the_peer_gets_no_requests_the_route_gets_a_warning():
    east, _ = linked([*lab(), route_of_lab(), ONLY_SHOP, reviews(failover="west")], [*lab(), ONLY_SHOP])
    assert east.codes("Service/lab/try") == ["ForeignRouteSkipsPolicy"]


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


@pytest.mark.parametrize(("policies", "is_called"), [([], True), ([ONLY_SHOP], False)])
def test_more_routes_than_the_gateway_knows_close_the_peer_only_if_they_are_unsafe(policies, is_called):
    names = [f"front-{number}" for number in range(ROUTE_PARENTS.value + 1)]
    fronts = [
        service(name, BOUND, ports=[HTTP], clusterIP=f"10.96.9.{at}", namespace="lab")
        for at, name in enumerate(names)
    ]
    common = [*lab(), *fronts, route_of_lab(parents=names), *policies]
    east, west = linked(common, common)
    assert (bool(for_envoys(east, ORDINARY)), gateway(west)) == (is_called, "passes")


def test_a_route_at_our_own_waypoint_does_not_get_its_grant():
    """The gateway cannot tell the requests of two teams that share a waypoint."""
    gate = waypoint()[0]
    gate["spec"]["listeners"][0]["allowedRoutes"] = {"namespaces": {"from": "All"}}
    common = [gate, *lab(BOUND | {"istio.io/use-waypoint-namespace": "shop"}), policy(TO_SERVICE)]
    assert gateway(linked([*common, route_of_lab()], common)[1]) == "enters"


def test_a_shared_service_that_would_relay_past_export_to_closes_itself():
    relay = [
        *lab(BOUND | GLOBAL),
        pod("try-1", "try", "10.1.5.1", namespace="lab", ports={"http": 8080}),
        route_of_lab(),
    ]
    east, _ = linked(relay, [reviews(**{"export-to": "east"})])
    assert east.exports["lab/try"].open_hosts(), "west only stands by"
    write(east, UNREADY)
    assert for_envoys(east, ORDINARY)
    assert not east.exports["lab/try"].open_hosts()
    assert "RelayClosed" in east.codes("Service/lab/try")
