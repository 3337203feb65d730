"""What west denies at home, it denies to east. After the edit that the status names, other requests pass."""

import pytest

from tests.real.joined.team import REMOTE
from tests.real.joined.waypoints import applied_in, waypoints
from tests.real.pods import named
from tests.real.with_istiod import shop
from tests.real.with_istiod.shop import BEHIND_WAYPOINT, EVERYWHERE, GATEWAY_API, ordinary

IN_WEST = {REMOTE: "yes"}
CALLER = "one"


@pytest.fixture(scope="module")
def both(team):
    with waypoints([team.east, team.west]):
        yield team.east, team.west


def expect_only_admin_denied(cluster, name):
    shop.expect(
        cluster, [(ordinary(name), path, {}) for path in ("/", "/admin")] * 10, [200, 403] * 10, CALLER
    )


def assert_admin_is_refused(cluster, name):
    statuses = {status for status, _ in shop.ask(cluster, [(ordinary(name), "/admin", {})] * 20, CALLER)}
    print(f"\n/admin of {name} from {cluster}: {statuses}")
    assert 200 not in statuses


def assert_gap_can_be_accepted(east, west, name):
    """The annotation brings the hole back, which also shows that nothing else had stopped the calls."""
    west.kubectl("annotate", "service", name, "peering.peerd.io/policy-gaps=allow")
    shop.expect(east, [(ordinary(name), "/admin", {})], [200], CALLER)
    west.kubectl("annotate", "service", name, "peering.peerd.io/policy-gaps-")


def test_a_deny_with_a_port_holds_for_a_cluster_that_only_calls(both):
    east, west = both
    deny = shop.policy("ported", "DENY", paths=["/admin"], ports=["80"])
    with (
        west.applied(deny, shop.service("ported", EVERYWHERE | BEHIND_WAYPOINT, IN_WEST)),
        east.applied(shop.service("ported", EVERYWHERE, IN_WEST)),
    ):
        expect_only_admin_denied(west, "ported")
        print(shop.in_status(west, "ported", r".*operation\.ports.*remove that field.*")[0])
        shop.in_status(east, "ported", "would skip a policy")
        assert_admin_is_refused(east, "ported")
        assert_gap_can_be_accepted(east, west, "ported")
        west.apply(shop.policy("ported", "DENY", paths=["/admin"]))
        expect_only_admin_denied(east, "ported")


def test_a_deny_with_a_port_needs_no_edit_between_equal_waypoints(both):
    deny = shop.policy("twin", "DENY", paths=["/admin"], ports=["80"])
    with applied_in(both, deny, shop.service("twin", EVERYWHERE | BEHIND_WAYPOINT, IN_WEST)):
        expect_only_admin_denied(both[0], "twin")


def test_a_deny_holds_although_a_route_leads_to_another_service(both):
    east, west = both
    deny = shop.policy("reviews", "DENY", paths=["/admin"])
    rule = {"backendRefs": [{"name": "reviews-v1", "port": 80}]}
    route = named(f"{GATEWAY_API}/v1", "HTTPRoute", "reviews")
    route["spec"] = {"parentRefs": [shop.to_service("reviews")], "rules": [rule]}
    services = (
        shop.service(name, EVERYWHERE | BEHIND_WAYPOINT, IN_WEST) for name in ("reviews", "reviews-v1")
    )
    with west.applied(deny), applied_in(both, route, *services):
        expect_only_admin_denied(west, "reviews")
        print(shop.in_status(west, "reviews", r".*reviews-v1.*give both waypoints the same policies.*")[0])
        shop.in_status(east, "reviews-v1", "RouteSkipsPeerPolicy")
        assert_admin_is_refused(east, "reviews")
        assert_gap_can_be_accepted(east, west, "reviews")
        with east.applied(deny):
            expect_only_admin_denied(east, "reviews")
