"""In mode addon, a traffic distribution chooses among other networks. Each peer's region has its name."""

from functools import partial

import pytest

from peerd.model.changes import MirrorSyncChange
from tests.support.builders import attached
from tests.support.rigs.addon import BY_RULE, GUARDED, HTTP, ORDINARY, mesh_of, ours, routed
from tests.support.rigs.clusters import node, put, put_all
from tests.support.rigs.routing import (
    FAILING,
    GOOD,
    HOST,
    SERVICE,
    change,
    notes,
    pods,
    reviews,
    routed_of,
    scale,
)

DISTRIBUTION = "networking.istio.io/traffic-distribution"
HALVES = {"west": 50, "north": 50}
IN_WEST = node("n", "west", "west-b")
both_names = pytest.mark.parametrize("host", [ORDINARY, HOST])


def preferring(value, *east, **options):
    wish = {DISTRIBUTION: value}
    theirs = partial(reviews, labels=BY_RULE, annotations=wish)
    return mesh_of(ours(annotations=wish), *east, objects=theirs, **options)


def our_waypoint(*, ready=True):
    return put_all(*attached.waypoint(ready=ready))


def only(mesh, host):
    """Return the one peer that ztunnels, Envoys and the status agree on."""
    (peer,), weights = mesh.percent(host), mesh.of_envoys(host)
    assert weights[peer] > 0.995 * weights.total()
    assert mesh.east.federation[f"shop/{host}"].called == (peer,)
    return peer


@both_names
@pytest.mark.parametrize("value", ["PreferClose", "PreferRegion"])
def test_calls_go_to_our_region_and_fail_over_without_a_write(value, host):
    mesh = preferring(value, IN_WEST)
    mesh.east.apply([routed(HOST)])
    written = dict(mesh.east.generated)
    for health, peer in ((GOOD, "west"), (FAILING, "north"), (GOOD, "west")):
        mesh.probed("west", health)
        assert only(mesh, host) == peer
        assert mesh.east.generated == written
    scale(mesh, "west", 0)
    assert only(mesh, host) == "north"


@both_names
def test_the_zone_counts_if_all_our_nodes_share_it(host):
    mesh = preferring("PreferClose", IN_WEST)
    change(mesh, "north", IN_WEST)
    assert only(mesh, host) == "north"


@both_names
@pytest.mark.provokes("CallersInSeveralPlaces")
@pytest.mark.parametrize("place", [("north", "north-a"), ("west", "west-c")])
def test_callers_that_would_choose_differently_share_the_peers_and_are_told(host, place):
    mesh = preferring("PreferClose", IN_WEST)
    change(mesh, "north", node("n", *place))
    assert not mesh.east.codes(SERVICE)
    mesh.east.apply([node("second", *place)])
    assert mesh.percent(host) == HALVES
    assert mesh.east.codes(SERVICE) == ["CallersInSeveralPlaces"]


@both_names
def test_prefer_network_stays_here_and_then_knows_no_region(host):
    mesh = preferring("PreferNetwork", IN_WEST, *pods("east"))
    assert (mesh.percent(host), mesh.of_envoys(host)) == ({"east": 100}, {})
    scale(mesh, "east", 0)
    assert mesh.percent(host) == HALVES


def test_prefer_network_counts_a_peer_on_our_network_as_near():
    assert preferring("PreferNetwork", *pods("east"), flat=True).percent().keys() == {"east", *HALVES}


def test_all_peers_stay_in_place_while_istiod_prefers_our_pods():
    assert preferring("PreferClose", IN_WEST, *pods("east")).of_envoys().keys() == HALVES.keys()


def test_envoys_with_outlier_detection_keep_the_farther_peer():
    policy = {"outlierDetection": {"consecutive5xxErrors": 1}}
    rule = put("DestinationRule", attached.attached("DestinationRule", host="reviews", trafficPolicy=policy))
    mesh = preferring("PreferClose", IN_WEST, rule)
    assert only(mesh, ORDINARY) == "west"
    assert mesh.of_envoys()["north"]


def test_a_port_that_the_nearer_peer_lacks_sends_no_call_farther_and_is_reported():
    wide = ours(ports=(HTTP, {"name": "admin", "port": 81}), annotations={DISTRIBUTION: "PreferClose"})
    mesh = preferring("PreferClose", IN_WEST, wide)
    change(mesh, "north", wide)
    assert mesh.percent() == {"west": 100}
    routed = routed_of(mesh.east)
    assert (routed.status, "port 81 fail" in routed.message) == ("False", True)


def test_an_order_of_fail_over_comes_first():
    steered = ours(annotations={DISTRIBUTION: "PreferClose", **notes(failover="north,west")})
    assert only(preferring("PreferClose", IN_WEST, steered), ORDINARY) == "north"


def test_a_new_peer_replaces_no_other_before_istiod_has_taken_its_mirror():
    assert "north" in preferring("PreferClose", IN_WEST, MirrorSyncChange({"north": True})).percent()


def test_the_status_leaves_out_a_farther_peer_that_our_waypoint_keeps_with_a_tiny_weight():
    near = {DISTRIBUTION: "PreferClose"}
    mesh = preferring("PreferClose", IN_WEST, *our_waypoint(), ours(GUARDED, annotations=near))
    weights = mesh.of_envoys(HOST)
    assert 0 < weights["north"] < 0.005 * weights["west"]
    assert mesh.east.federation[f"shop/{HOST}"].called == ("west",)


def test_peers_keep_their_exact_weights_while_our_pods_are_behind_a_dead_waypoint():
    near = ours(GUARDED, annotations={DISTRIBUTION: "PreferClose"})
    mesh = preferring("PreferClose", *pods("east"), *our_waypoint(ready=False), near)
    scale(mesh, "west", 14)
    assert mesh.of_envoys() == {"west": 14, "north": 2}
