"""Envoys get a peer's gateway as several endpoints, so that their requests reach all its Pods."""

import pytest

from peerd.limits import SPREAD_ENDPOINTS, SPREAD_ENDPOINTS_TOTAL
from peerd.model.changes import PortOverrideChange
from peerd.model.mirror import MirrorPod, PortOverride
from peerd.model.mode import RunMode
from tests.support.builders.attached import attached, to
from tests.support.rigs.addon import BY_RULE, HTTP, ORDINARY, for_envoys, mesh_of, ours, routed
from tests.support.rigs.clusters import gone, node, pod, put, service
from tests.support.rigs.routing import ADDRESSES, FAILING, GOOD, HOST, SERVICE, change, notes, pods, scale

CONFIRMED = PortOverrideChange(PortOverride())
OUTLIERS = {"outlierDetection": {"consecutive5xxErrors": 5}}
both_names = pytest.mark.parametrize("host", [ORDINARY, HOST])


def route(name="reviews"):
    return put(
        "HTTPRoute", attached("HTTPRoute", name, parentRefs=[{"name": "door"}], rules=[to(**{name: 1})])
    )


def rule(host=ORDINARY, **spec):
    return put("DestinationRule", attached("DestinationRule", host=host, **spec))


def behind_ingress(*east, host=ORDINARY, **settings):
    """West has six Pods, and north two."""
    mesh = mesh_of(
        ours(),
        route() if host == ORDINARY else routed(host),
        CONFIRMED,
        *east,
        of_peers={"mode": RunMode.ADDON},
        **settings,
    )
    scale(mesh, "west", 6)
    return mesh


def of_west(mesh, host=ORDINARY):
    """Return the weights of the endpoints that an Envoy keeps for west."""
    endpoints = for_envoys(mesh.east, host)
    return [weight for address, weight in endpoints.items() if address.startswith(ADDRESSES["west"])]


def locality(mesh, host, cluster="west"):
    """Return the locality in which an Envoy keeps a peer's endpoints: the first."""
    if host == HOST:
        return min(each.locality for key, each in mesh.east.generated.items() if f"autogen.{cluster}." in key)
    records = (
        each for key, each in mesh.east.mirrored.items() if key[0] == cluster and key[3].startswith("rev")
    )
    return min(each.locality.path for each in records if isinstance(each, MirrorPod))


@both_names
def test_each_pod_has_several_equal_endpoints_and_no_cluster_gets_another_share(host):
    mesh = behind_ingress(host=host)
    assert of_west(mesh, host) == [6 / 32] * 32
    assert mesh.of_envoys(host) == {"west": 6, "north": 2}
    assert mesh.percent(host) == {"west": 75, "north": 25}
    assert mesh.east.codes(SERVICE) == []


def test_a_service_that_no_envoy_calls_costs_no_endpoint():
    mesh = behind_ingress(gone("HTTPRoute", "shop", "reviews"))
    assert of_west(mesh) == [6]


def test_neither_does_a_service_without_http():
    mesh = behind_ingress()
    change(mesh, "west", ours(ports=[HTTP | {"name": "tcp"}]))
    assert of_west(mesh) == [6]


@both_names
def test_calls_keep_their_way_and_weight_while_istiod_lacks_the_new_gateways(host):
    mesh = behind_ingress(host=host)
    for key in [key for key in mesh.east.mirrored if key[3].startswith("peerd-spread.")]:
        del mesh.east.mirrored[key]
    assert of_west(mesh, host) == [6]


def test_spreading_replaces_no_object_that_carries_calls():
    mesh = mesh_of(ours(), route(), routed(HOST))
    before = {*mesh.east.mirrored, *mesh.east.generated}
    assert (of_west(mesh), mesh.east.codes(SERVICE)) == ([2], [])  # no istiod has answered yet
    mesh.east.apply([CONFIRMED])
    assert before < {*mesh.east.mirrored, *mesh.east.generated}


@both_names
def test_envoys_reconnect_to_a_peer_that_replaces_a_pod_and_to_no_other(host):
    mesh = behind_ingress(host=host)
    west, north = locality(mesh, host), locality(mesh, host, "north")
    change(mesh, "west", pod("new", "reviews", "10.7.0.1", node="n", ready=False))
    assert locality(mesh, host) == west
    change(mesh, "west", gone("Pod", "shop", "west-0"), pod("new", "reviews", "10.7.0.1", node="n"))
    assert locality(mesh, host) != west
    assert locality(mesh, host, "north") == north


def test_beside_our_pods_an_endpoint_weighs_about_one_pod_and_a_failover_adds_no_gateway():
    mesh = behind_ingress(*pods("east"))
    gateways = {key: each for key, each in mesh.east.mirrored.items() if "peerd-spread." in key[3]}
    assert of_west(mesh) == [6 / 8] * 8
    scale(mesh, "east", 0)
    for health in (FAILING, GOOD):
        mesh.probed("north", health)
        assert len(of_west(mesh)) == 32
        assert {
            key: each for key, each in mesh.east.mirrored.items() if "peerd-spread." in key[3]
        } == gateways


@pytest.mark.parametrize(
    "obstacle",
    [
        PortOverrideChange(PortOverride("an istiod dials each port", dials_listed_port=True)),
        rule(subsets=[{"name": "far", "labels": {"topology.istio.io/network": "west"}}]),
    ],
    ids=["istiod", "subset"],
)
@pytest.mark.provokes("RequestsDoNotSpread")
def test_where_requests_cannot_spread_the_service_says_so_until_it_has_the_rule(obstacle):
    mesh = behind_ingress(obstacle, global_names=False)
    assert (of_west(mesh), mesh.east.codes(SERVICE)) == ([6], ["RequestsDoNotSpread"])
    policy = {"connectionPool": {"http": {"maxRequestsPerConnection": 20}}}
    mesh.east.apply(
        [put("DestinationRule", attached("DestinationRule", "fix", host="reviews", trafficPolicy=policy))]
    )
    assert mesh.east.codes(SERVICE) == []


@pytest.mark.parametrize(
    "labels", [{"topology.istio.io/network": "west"}, {"topology.kubernetes.io/zone": "b"}]
)
def test_another_tenants_rule_does_not_turn_spreading_off(labels):
    subset = attached(
        "DestinationRule", "x", "stranger", host=ORDINARY, subsets=[{"name": "x", "labels": labels}]
    )
    mesh = behind_ingress(put("DestinationRule", subset))
    change(mesh, "west", node("m", "west", "b"), pod("new", "reviews", "10.7.0.1", node="m"))
    assert of_west(mesh) == [7 / 32] * 32


def test_a_peer_with_very_many_ports_takes_no_endpoint_from_another():
    mesh = behind_ingress()
    change(
        mesh, "north", ours(ports=[{"name": f"http-{number}", "port": number} for number in range(80, 380)])
    )
    assert len(of_west(mesh)) == 32


def test_a_peer_with_more_pods_than_the_limit_is_reported():
    mesh = behind_ingress()
    scale(mesh, "west", SPREAD_ENDPOINTS.value + 1)
    assert (len(of_west(mesh)), mesh.east.codes(SERVICE)) == (64, ["RequestsDoNotSpread"])


def test_services_with_pods_here_share_a_limit_that_takes_nothing_from_a_failover():
    ports = [{"name": f"http-{number}", "port": number} for number in range(80, 130)]
    wide = service("wide", BY_RULE, ports=ports)
    theirs = [pod(f"wide-{n}", "wide", f"10.8.0.{n}") for n in range(1, 41)]
    mesh = behind_ingress(wide, route("wide"), pod("own", "wide", "10.8.1.1"))
    change(mesh, "west", wide, *theirs)
    assert 1 < len(of_west(mesh, "wide.shop.svc.cluster.local")) <= SPREAD_ENDPOINTS_TOTAL.value / len(ports)
    assert mesh.east.codes("Service/shop/wide") == ["RequestsDoNotSpread"]
    assert len(of_west(mesh)) == 32


def test_the_weights_of_entries_leave_room_for_istiods_factor():
    mesh = behind_ingress(ours(annotations=notes(weights="west=75,north=25")), host=HOST)
    weights = mesh.of_envoys(HOST)
    assert weights["west"] == 3 * weights["north"]
    assert weights.total() * 64 * 3 * 5 * 7 < 2**32  # for gateways with three, five and seven addresses


@both_names
@pytest.mark.parametrize("place", [("west", "a-first-zone"), ("a-first-region", "a")])
@pytest.mark.parametrize("istiod", [CONFIRMED, PortOverrideChange(PortOverride("no answer"))])
def test_with_outlier_detection_one_pod_elsewhere_does_not_move_a_peer(host, place, istiod):
    mesh = behind_ingress(rule(host, trafficPolicy=OUTLIERS), istiod, host=host)
    assert locality(mesh, host).startswith("west//")
    change(mesh, "west", node("m", *place), pod("new", "reviews", "10.7.0.1", node="m"))
    assert locality(mesh, host).startswith("west//")
    assert mesh.of_envoys(host) == {"west": 7, "north": 2}
