"""Envoys get a peer's gateway as several endpoints, so that their requests reach all its Pods."""

from fractions import Fraction
from itertools import pairwise
from math import lcm

import pytest
from msgspec import convert
from msgspec.structs import replace

from peerd.addon.mirrors.spread_budget import cap_for
from peerd.limits import SPREAD_ENDPOINTS, SPREAD_ENDPOINTS_TOTAL, SPREAD_PEERS
from peerd.model.changes import ObjectChange, PortOverrideChange, ReconnectChange
from peerd.model.kube.ingress import Ingress
from peerd.model.mirror import MirrorGateway, MirrorPod, PortOverride
from peerd.model.mode import RunMode
from tests.support.builders.attached import attached, to
from tests.support.rigs.addon import BY_RULE, HTTP, ORDINARY, Addon, for_envoys, mesh_of, ours, routed
from tests.support.rigs.clusters import AMBIENT_PROFILE, config_map, gone, node, pod, put, service
from tests.support.rigs.routing import (
    ADDRESSES,
    FAILING,
    GOOD,
    HOST,
    SERVICE,
    change,
    notes,
    pods,
    scale,
    shop,
)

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
def test_each_pod_has_about_two_equal_endpoints_and_no_cluster_gets_another_share(host):
    mesh = behind_ingress(host=host)
    assert of_west(mesh, host) == [Fraction(6, 10)] * 10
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


def spread_gateways(mesh):
    gateways = (each for each in mesh.east.mirrored.values() if isinstance(each, MirrorGateway))
    return {each.network: each for each in gateways if each.network.startswith("peerd-spread.west")}


def connections(mesh, host):
    """Return the port and locality of each endpoint of west. Envoy reconnects to one that is new in this."""
    if host == HOST:
        groups = [
            (to.locality, to.network) for key, to in mesh.east.generated.items() if "autogen.west." in key
        ]
    else:
        listed = {
            to.pod for to in mesh.east.mirrored["west", "endpointslices", "shop", "reviews.pods"].endpoints
        }
        groups = [
            (to.locality.path, dict(to.labels)["topology.istio.io/network"])
            for key, to in mesh.east.mirrored.items()
            if key[:2] == ("west", "pods") and key[3] in listed
        ]
    sizes = {network: gateway.listeners for network, gateway in spread_gateways(mesh).items()}
    kept = {port: place for place, network in sorted(groups)[::-1] for port in range(sizes.get(network, 1))}
    assert len(kept) == len(of_west(mesh, host))
    return set(kept.items())


def announce(mesh, **fields):
    west = mesh.peers["west"]
    west.exports["shop/reviews"] = replace(west.exports["shop/reviews"], **fields)
    mesh.east.pull("west", west)


@both_names
def test_one_more_pod_adds_one_or_two_endpoints_and_replaces_none(host):
    mesh, seen = behind_ingress(host=host), []
    change(mesh, "west", *pods("west", 6, ready=False))
    for count in range(1, 61):
        scale(mesh, "west", count)
        seen.append(connections(mesh, host))
        assert count <= len(seen[-1]) <= 2 * count
    assert all(before < after and len(after - before) <= 2 for before, after in pairwise(seen))
    assert lcm(*(to.listeners + to.unused_listeners for to in spread_gateways(mesh).values())) == 840
    assert mesh.east.codes(SERVICE) == []


@both_names
def test_a_replaced_pod_changes_no_endpoint(host):
    mesh = behind_ingress(host=host)
    before = connections(mesh, host)
    change(mesh, "west", gone("Pod", "shop", "west-0"), pod("new", "reviews", "10.7.0.1", node="n"))
    assert connections(mesh, host) == before


@pytest.mark.parametrize("spec", [{}, {"trafficDistribution": "PreferClose"}])
def test_a_failover_replaces_no_endpoint(spec):
    mesh = behind_ingress(ours(**spec), *pods("east"))
    before = connections(mesh, ORDINARY)
    scale(mesh, "east", 0)
    mesh.probed("north", FAILING)
    assert before < connections(mesh, ORDINARY)


@both_names
@pytest.mark.parametrize("count", [1, 6, 20])
def test_a_reconnect_replaces_all_endpoints_in_parts_and_overloads_none(host, count):
    mesh, seen = behind_ingress(host=host), []
    change(mesh, "west", *pods("west", 6, ready=False), *pods("west", count, node="n"))
    scale(mesh, "north", 0)
    for parts in range(5):
        announce(mesh, renewed_parts=parts)
        seen.append(connections(mesh, host))
        weights = of_west(mesh, host)
        assert max(weights) <= 1.4 * sum(weights) / len(weights)
    assert not seen[0] & seen[-1]
    assert max(len(after - before) for before, after in pairwise(seen)) <= len(seen[0]) // 3 + 1


@pytest.mark.parametrize("parts", [1, 2, 3])
def test_a_peer_keeps_its_share_during_a_reconnect(parts):
    mesh = behind_ingress()
    scale(mesh, "west", 20)
    announce(mesh, renewed_parts=parts)
    assert mesh.of_envoys()["west"] == pytest.approx(20, rel=0.03)


def pools_to_west(mesh):
    return [key for key, link in mesh.east.envoy_pools.items() if link == "istio-system/west"]


@both_names
@pytest.mark.parametrize(
    "kind", ["spread", "spreading is off", "a rule selects one zone", "west has reconnected"]
)
def test_our_own_reconnect_replaces_all_connections_to_one_peer_and_keeps_the_shares(host, kind):
    mesh = behind_ingress(host=host)
    if kind == "spreading is off":
        mesh.east.apply([ours(annotations=notes(spread_requests="false"))])
    elif kind == "west has reconnected":
        announce(mesh, renewed_parts=4)
    elif kind != "spread":
        change(mesh, "west", node("b", "west", "west-b"), *pods("west", 2, node="b"))
        zones = {"distribute": [{"from": "east/*", "to": {"west/west-b/*": 50, "north/*": 50}}]}
        mesh.east.apply([rule(host, trafficPolicy={"loadBalancer": {"localityLbSetting": zones}})])
    west, north, shares = connections(mesh, host), locality(mesh, host, "north"), mesh.of_envoys(host)
    mesh.east.apply([ReconnectChange(key, 4) for key in pools_to_west(mesh)])
    assert not west & connections(mesh, host)
    assert (locality(mesh, host, "north"), mesh.of_envoys(host)) == (north, shares)


@both_names
@pytest.mark.parametrize("theirs", [(4, 3, 2, 1, 0), (0, 0, 4, 4, 4), (0, 1, 2, 3, 4)])
def test_our_reconnect_and_the_peers_never_cancel_out(host, theirs):
    mesh, seen = behind_ingress(host=host), []
    for own, parts in enumerate(theirs):
        announce(mesh, renewed_parts=parts)
        mesh.east.apply([ReconnectChange(key, own) for key in pools_to_west(mesh)])
        seen.append(connections(mesh, host))
    assert not seen[0] & seen[-1]


@both_names
@pytest.mark.parametrize(("north", "stay"), [(2, False), (0, True)])
def test_connections_outlast_a_cut_only_if_the_peer_is_the_last_path(host, north, stay):
    mesh = behind_ingress(host=host)
    scale(mesh, "north", north)
    mesh.probed("west", FAILING)
    assert bool(pools_to_west(mesh)) == stay


@pytest.mark.parametrize(
    ("east", "west", "endpoints"),
    [("false", "", 1), ("", "false", 1), ("true", "false", 10), ("false", "true", 1)],
)
def test_an_annotation_turns_spreading_off_and_the_callers_comes_first(east, west, endpoints):
    mesh = behind_ingress(ours(annotations=notes(spread_requests=east)))
    change(mesh, "west", shop(spread_requests=west))
    assert (len(of_west(mesh)), mesh.east.codes(SERVICE)) == (endpoints, [])


@pytest.mark.parametrize(("kind", "endpoints"), [("istio", 10), ("", 10), ("nginx", 1)])
def test_an_ingress_that_istio_may_serve_spreads_like_a_route(kind, endpoints):
    spec = {"ingressClassName": kind, "defaultBackend": {"service": {"name": "reviews"}}}
    ingress = convert({"metadata": {"name": "site", "namespace": "shop"}, "spec": spec}, Ingress)
    changes = gone("HTTPRoute", "shop", "reviews"), ObjectChange("Ingress", ingress.key, ingress)
    assert len(of_west(behind_ingress(*changes))) == endpoints


def test_with_many_links_a_mirror_has_few_gateways():
    mesh = behind_ingress()
    for number in range(SPREAD_PEERS.value):
        mesh.link(f"other{number}", f"203.0.113.{number + 1}")
    assert (len(of_west(mesh)), len(spread_gateways(mesh))) == (12, 5)


def test_beside_our_pods_an_endpoint_weighs_one_pod_and_a_failover_adds_no_gateway():
    mesh = behind_ingress(*pods("east"))
    gateways = {key: each for key, each in mesh.east.mirrored.items() if "peerd-spread." in key[3]}
    assert of_west(mesh) == [1] * 6
    scale(mesh, "east", 0)
    for health in (FAILING, GOOD):
        mesh.probed("north", health)
        assert len(of_west(mesh)) == 10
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
    assert of_west(mesh) == [Fraction(7, 12)] * 12


def test_a_peer_with_very_many_ports_takes_no_endpoint_from_another():
    mesh = behind_ingress()
    change(
        mesh, "north", ours(ports=[{"name": f"http-{number}", "port": number} for number in range(80, 380)])
    )
    assert len(of_west(mesh)) == 10


def test_a_peer_with_more_pods_than_the_limit_is_reported():
    mesh = behind_ingress()
    scale(mesh, "west", SPREAD_ENDPOINTS.value + 1)
    assert (len(of_west(mesh)), mesh.east.codes(SERVICE)) == (70, ["RequestsDoNotSpread"])


def test_over_the_total_limit_only_the_largest_services_lose_endpoints():
    ports = [{"name": f"http-{number}", "port": number} for number in range(80, 280)]
    names = [f"wide{number}" for number in range(SPREAD_ENDPOINTS_TOTAL.value // (200 * 60) + 1)]
    wide = [service(name, BY_RULE, ports=ports, selector={"app": "wide"}) for name in names]
    mesh = behind_ingress(*wide, *map(route, names))
    change(mesh, "west", *wide[:-1], *(pod(f"wide-{n}", "wide", f"10.8.0.{n}") for n in range(1, 51)))
    assert mesh.east.codes("Service/shop/wide0") == []
    change(mesh, "west", wide[-1])
    assert mesh.east.codes("Service/shop/wide0") == ["RequestsDoNotSpread"]
    assert (len(of_west(mesh, "wide0.shop.svc.cluster.local")), len(of_west(mesh))) == (40, 10)


@pytest.mark.parametrize("small", [12_490, 18_000, 24_990, 100_000])
def test_a_large_service_still_spreads_beside_very_many_small_ones(small):
    cap = cap_for([(4, 1, small), (60, 1, 9)])
    of_small, of_large = cap.allows(4, 1), cap.allows(60, 1)
    assert of_large >= 15
    assert 9 * of_large + (small * of_small if of_small > 1 else 0) <= SPREAD_ENDPOINTS_TOTAL.value


def test_a_peer_that_announces_only_large_services_takes_no_endpoint_from_small_ones():
    assert cap_for([(4, 1, 2_000), (60, 4, 2_000)]).allows(4, 1) == 4


@pytest.mark.parametrize("flat", [False, True])
def test_the_weights_of_entries_leave_room_for_istiods_factor(flat):
    mesh = behind_ingress(ours(annotations=notes(weights="west=75,north=25")), host=HOST, flat=flat)
    weights = mesh.of_envoys(HOST)
    assert weights["west"] == pytest.approx(3 * weights["north"], rel=0.001)
    assert weights.total() * 840 * 3 * 5 * 7 < 2**32  # for gateways with three, five and seven addresses


@both_names
@pytest.mark.parametrize("place", [("west", "a-first-zone"), ("a-first-region", "a")])
@pytest.mark.parametrize("istiod", [CONFIRMED, PortOverrideChange(PortOverride("no answer"))])
def test_with_outlier_detection_one_pod_elsewhere_does_not_move_a_peer(host, place, istiod):
    mesh = behind_ingress(rule(host, trafficPolicy=OUTLIERS), istiod, host=host)
    assert locality(mesh, host).startswith("west//")
    change(mesh, "west", node("m", *place), pod("new", "reviews", "10.7.0.1", node="m"))
    assert locality(mesh, host).startswith("west//")
    assert mesh.of_envoys(host) == {"west": 7, "north": 2}


def test_a_rule_that_distributes_by_region_finds_no_plain_endpoint_to_overload():
    def subzones(mesh):
        entries = (each for key, each in mesh.east.generated.items() if "autogen.west." in key)
        return sorted(each.locality.rpartition("/")[2].partition("-")[0] for each in entries)

    mesh = behind_ingress(host=HOST)
    assert subzones(mesh) == ["gateway", "plain"]
    setting = {"distribute": [{"from": "east/*", "to": {"west/*": 80, "north/*": 20}}]}
    mesh.east.apply([rule(HOST, trafficPolicy={"loadBalancer": {"localityLbSetting": setting}})])
    assert subzones(mesh) == ["gateway"]


def test_requests_to_an_external_authorizer_spread_without_a_route():
    provider = {"name": "opa", "envoyExtAuthzGrpc": {"service": ORDINARY, "port": 80}}
    mesh_config = config_map(str(AMBIENT_PROFILE | {"extensionProviders": [provider]}))
    mesh = behind_ingress(gone("HTTPRoute", "shop", "reviews"), mesh_config)
    assert len(of_west(mesh)) == 10


def test_a_peer_on_our_network_needs_no_gateway_for_any_number_of_pods(monkeypatch):
    monkeypatch.setattr(Addon, "network", lambda _mesh, name: "far" if name == "north" else "near")
    mesh = behind_ingress(global_names=False)
    scale(mesh, "west", SPREAD_ENDPOINTS.value + 1)
    assert mesh.of_envoys()["west"] == SPREAD_ENDPOINTS.value + 1
    assert (spread_gateways(mesh), mesh.east.codes(SERVICE)) == ({}, [])


def test_a_peer_that_stands_by_already_has_an_endpoint_for_each_pod():
    mesh = behind_ingress(ours(trafficDistribution="PreferClose"), *pods("east"))
    assert len(of_west(mesh)) == 6
