"""In mode addon, a waypoint on our own network is called through its cluster's gateway."""

import pytest

from peerd.model.changes import IstiodChange
from peerd.model.generated import Istiod, IstiodFlags
from peerd.model.keys import BRIDGE
from peerd.model.routing import Effect, Reason
from tests.support.builders.attached import HOST, HTTP, ORDINARY
from tests.support.builders.kube_objects import namespace, service
from tests.support.oracles.ztunnel_choice import DOUBLE_HBONE, Client, Ztunnel
from tests.support.rigs.addon import IN_MESH, for_envoys, for_ztunnels, mirrors
from tests.support.rigs.clusters import gone, pod, put, remote_gateway
from tests.support.rigs.two_waypoints import (
    BOUND,
    DEAD_WAYPOINT,
    DENY,
    GLOBAL,
    NAME,
    SERVICE,
    SHARED_WAYPOINT,
    UNREADY,
    gateway,
    linked,
    routes,
    settle,
    write,
)
from tests.unit.derive.sidecars import GATEWAY

UNBOUND = service("reviews", GLOBAL, ports=[HTTP])


def flat(*trees):
    return linked(*trees, network="flat")


def ports_of_envoys(cluster, host=ORDINARY):
    return {address.rpartition(":")[2] for address in for_envoys(cluster, host)}


def ways_of_ztunnels(cluster, host=ORDINARY):
    targets = Ztunnel(for_ztunnels(cluster).values()).request(Client("flat", cluster="east"), host, 80)
    waypoint = "spiffe://cluster.local/ns/shop/sa/wp"
    return {(to.path, waypoint in to.identities) for to in targets}


def test_equal_waypoints_spread_their_requests():
    for cluster in flat([DENY], [DENY]):
        assert (ports_of_envoys(cluster), gateway(cluster), routes(cluster)) == ({"15008"}, "passes", {})


def test_no_request_goes_past_a_policy_that_only_the_peer_has():
    east, west = flat([], [DENY])
    assert (ports_of_envoys(east), gateway(west)) == (set(), "enters")
    write(east, UNREADY)
    assert ports_of_envoys(east) == ports_of_envoys(east, HOST) == {"15008"}


@pytest.mark.parametrize("host", [ORDINARY, HOST])
def test_without_a_waypoint_here_ztunnels_and_ingress_gateways_call_the_gateway(host):
    east, _ = flat([UNBOUND, UNREADY], [DENY])
    assert (ways_of_ztunnels(east, host), ports_of_envoys(east, host)) == ({(DOUBLE_HBONE, True)}, {"15008"})


@pytest.mark.parametrize(("host", "ours"), [(ORDINARY, True), (HOST, True), (HOST, False)])
def test_a_bridge_for_sidecars_changes_no_call_of_ztunnels_or_ingress_gateways(host, ours):
    """The peer then also announces its gateway's identity, which no entry of this namespace can name.

    A real ingress gateway with a second endpoint at the port for sidecars lost half of its requests.
    """
    east, west = flat([UNBOUND, UNREADY], [])
    east.apply(
        [put("Namespace", namespace("shop", IN_MESH)), *[gone("Service", "shop", "reviews")] * (not ours)]
    )
    west.apply([GATEWAY])
    write(west, service("reviews", GLOBAL | BOUND, ports=[HTTP], annotations={BRIDGE.name: "web/front"}))
    settle(east, west)
    assert west.exports["shop/reviews"].bridge
    assert (ways_of_ztunnels(east, host), ports_of_envoys(east, host)) == ({(DOUBLE_HBONE, True)}, {"15008"})
    assert sum(for_envoys(east, host, sidecar=True).values()) == sum(for_envoys(east, host).values())
    assert "NearWaypointElsewhere" not in {problem.code for problem in east.diagnostics.values()}


def test_ztunnels_leave_the_peer_without_a_write():
    east, west = flat([UNBOUND], [])
    written = dict(east.generated)
    assert (DOUBLE_HBONE, True) in ways_of_ztunnels(east)
    write(west, UNREADY)
    settle(east, west)
    assert DOUBLE_HBONE not in dict(ways_of_ztunnels(east))
    assert east.generated == written


def test_the_peers_waypoint_stands_in_for_ours():
    east, _ = flat([SHARED_WAYPOINT, DEAD_WAYPOINT], [SHARED_WAYPOINT])
    assert ways_of_ztunnels(east) == {(DOUBLE_HBONE, True)}
    assert east.federation[NAME].effect is Effect.MOVED


@pytest.mark.provokes("NearWaypointNeedsFlag", "NearWaypointElsewhere")
def test_where_istiod_leaves_no_way_the_peer_is_left_out_and_that_is_reported():
    east, _ = flat([UNBOUND, UNREADY], [])
    east.apply(
        [IstiodChange(IstiodFlags(safe=True, istiods=(Istiod("default", (), True, selects_entries=False),)))]
    )
    assert routes(east)["west"].reason is Reason.LEFT_OUT
    assert "NearWaypointNeedsFlag" in east.codes(SERVICE)
    east, _ = flat()
    east.apply([gone("Service", "shop", "reviews"), gone("Namespace", "", "shop")])
    assert "NearWaypointElsewhere" in east.codes("Namespace/shop")


def test_a_gateway_on_another_port_gets_no_calls_that_would_fail():
    east, _ = flat()
    east.apply([remote_gateway("istio-remote-peer-west", "flat", "192.0.2.1", data=31008)])
    assert not for_envoys(east, ORDINARY)
    assert "WaypointsNeedGateway" in east.codes("Gateway/istio-system/istio-remote-peer-west")


def test_sidecars_can_resolve_a_peers_member_of_a_headless_service():
    headless = service("db", GLOBAL, ports=[HTTP], clusterIP="None")
    east, west = flat([headless], [headless])
    west.apply([pod("db-west-0", "db", "10.2.0.7", ports={"http": 8080})])
    settle(east, west)
    specs = [tree["spec"] for tree in mirrors(east)[0].all("Pod")]
    assert [(spec["hostname"], spec["subdomain"]) for spec in specs if "hostname" in spec] == [
        ("db-west-0", "db")
    ]
