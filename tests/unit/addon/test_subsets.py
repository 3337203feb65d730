"""A subset by Pod labels has the matching Pods of all clusters, and no others."""

import pytest

from peerd.addon.mirrors import sizes
from peerd.derive.exports import pod_groups
from peerd.gateway.envoy_clusters import encode_endpoints
from peerd.limits import MIRROR_PODS, SUBSET_GROUPS, SUBSET_LABEL_BYTES, SUBSET_LABELS
from peerd.model.changes import PortOverrideChange, ProbeChange
from peerd.model.gateway_config import PAST_WAYPOINT
from peerd.model.kube.meta import ObjectKey
from peerd.model.mirror import MirrorPod, PortOverride
from peerd.model.mode import RunMode
from peerd.model.pod_groups import NO_GROUPS
from peerd.model.routing import Probed, ProbedAddress
from tests.support.builders import kube_objects
from tests.support.builders.attached import SERVER, TO_WAYPOINT, attached, labelled, policy
from tests.support.builders.drafts import running_gateway
from tests.support.rigs import two_waypoints
from tests.support.rigs.addon import (
    BY_RULE,
    ORDINARY,
    for_envoys,
)
from tests.support.rigs.clusters import gone, put_all
from tests.support.rigs.routing import ADDRESSES, FAILING, HOST, SERVICE, change, notes
from tests.support.rigs.subsets import SubsetGateway
from tests.support.rigs.two_waypoints import conditions
from tests.support.rigs.versions import VERSIONS, Versions, pod, pods, route, rule, said, waypoint_in
from tests.support.rigs.worlds import finish

DISTRIBUTION = "networking.istio.io/traffic-distribution"
everywhere = pytest.mark.parametrize("flat", [False, True], ids=["gateways", "flat"])
by_both_names = pytest.mark.parametrize("host", [ORDINARY, HOST], ids=["ordinary", "global"])


@everywhere
def test_each_subset_and_the_whole_service_share_requests_by_their_pods(flat):
    mesh = Versions("v1", "v1 v1 v2", "v1 v2 v2 v2 v3 v3", flat=flat)
    assert mesh.reached(version="v1") == {"east v1": 25, "west v1": 50, "north v1": 25}
    assert mesh.reached(version="v2") == {"west v2": 25, "north v2": 75}
    whole = {"east v1": 10, "west v1": 20, "west v2": 10, "north v1": 10, "north v2": 30, "north v3": 20}
    assert mesh.reached() == whole
    assert mesh.percent() == {"east": 10, "west": 30, "north": 60}
    assert (said(mesh.east), conditions(mesh.east)["Routed"].status) == ({}, "True")


@everywhere
@by_both_names
def test_without_local_pods_subsets_go_to_the_healthy_peers(flat, host):
    mesh = Versions("", "v1 v1 v1 v2", "v1", host=host, flat=flat)
    assert mesh.reached(version="v1") == {"west v1": 75, "north v1": 25}
    assert mesh.reached() == {"west v1": 60, "west v2": 20, "north v1": 20}
    mesh.probed("west", FAILING)
    assert (mesh.reached(version="v1"), mesh.reached(version="v2")) == ({"north v1": 100}, {})
    assert "west does not answer probes" in said(mesh.east)["SubsetHasNoEndpoint"]
    assert conditions(mesh.east)["Routed"].status == "False"


@everywhere
@by_both_names
@pytest.mark.parametrize("annotations", [{DISTRIBUTION: "PreferClose"}, notes(failover="west")], ids=str)
def test_a_peer_that_stands_by_gets_only_the_subset_without_a_local_pod(flat, host, annotations):
    mesh = Versions("v1", "v1 v2", host=host, annotations=annotations, flat=flat)
    assert mesh.reached(version="v2") == {"west v2": 100}
    if not (flat and DISTRIBUTION in annotations):  # without zones, all Pods of one network are close
        assert mesh.reached(version="v1") == {"east v1": 100}
        assert mesh.percent(host) == {"east": 100}


def test_a_subset_follows_the_order_of_failover_and_uses_a_drained_peer_last():
    mesh = Versions("v1", "v2", "v2", annotations=notes(failover="north,west"))
    assert mesh.reached(version="v2") == {"north v2": 100}
    mesh.link("north", ADDRESSES["north"], annotations={"solo.io/draining-weight": "100"})
    assert mesh.reached(version="v2") == {"west v2": 100}
    mesh.probed("west", FAILING)
    assert mesh.reached(version="v2") == {"north v2": 100}


def test_a_global_name_that_our_pods_serve_keeps_its_subset_here_on_one_network():
    assert Versions("v1", "v1", host=HOST, flat=True).reached(version="v1") == {"east v1": 100}


@everywhere
def test_weights_hold_within_a_subset(flat):
    mesh = Versions("v1 v2", "v1 v2", annotations=notes(weights="east=25,west=75"), flat=flat)
    assert mesh.percent() == {"east": 25, "west": 75}
    assert mesh.reached(version="v2") == {"east v2": 25, "west v2": 75}


@pytest.mark.parametrize(("count", "west", "share"), [(9, "v1 v2", 10), (2, "v1 v2 v3", 50)])
def test_rounded_versions_do_not_raise_the_share_of_their_peer(count, west, share):
    mesh = Versions(
        "v1 " * (count - 1) + "v2", west, annotations=notes(weights=f"east={100 - share},west={share}")
    )
    mesh.east.apply(put_all(route(gateway="plain", **{"": 100})))
    assert sum(percent for to, percent in mesh.reached().items() if to.startswith("west")) == share


def test_requests_spread_over_the_pods_of_a_group():
    mesh = Versions("v1", "v1 v1 v2 v2 v2 v2")
    mesh.east.apply([PortOverrideChange(PortOverride())])
    assert [len(mesh.endpoints(version=version)) for version in VERSIONS] == [1 + 2, 4 + 2]
    assert mesh.reached(version="v1") == {"east v1": 33, "west v1": 67}


def test_a_new_version_gets_no_request_of_the_one_that_it_replaces():
    mesh = Versions("", "v1")
    old = mesh.endpoints(version="v1")
    mesh.peers["west"].apply([gone("Pod", "shop", "v1-0"), *pods("west", "v2")])
    assert mesh.reached(version="v1") == {"refused": 100}, "east does not know yet"
    change(mesh, "west")
    assert (mesh.reached(version="v1"), mesh.reached()) == ({}, {"west v2": 100})
    mesh.gateway.reserve()
    assert mesh.reached(version="v2") == {"west v2": 100}
    assert mesh.endpoints(version="v2").keys().isdisjoint(old)


def test_a_subset_keeps_its_peer_while_both_clusters_add_a_key():
    mesh, finer = Versions("", "v1 v2"), put_all(rule(VERSIONS | {"beta": {"track": "beta"}}))
    change(mesh, "west", *put_all(pod("west", "v2", 1, {"track": "beta"})))
    for step in (lambda: change(mesh, "west", *finer), lambda: mesh.east.apply(finer), mesh.gateway.reserve):
        step()
        assert mesh.reached(version="v2") == {"west v2": 100}
    assert mesh.reached(track="beta") == {"west v2": 100}


@everywhere
@by_both_names
def test_no_selector_finds_a_peers_pod_by_the_labels_of_a_subset(flat, host):
    mesh, labels = Versions("", "v1", host=host, flat=flat), {"app": "reviews", "version": "v1"}
    change(mesh, "west", *put_all(rule({"v1": labels}, host)))
    mesh.east.apply(put_all(rule({"v1": labels}, host)))
    mesh.gateway.reserve()
    assert mesh.reached(**labels) == {"west v1": 100}
    ready = [to for to in mesh.east.mirrored.values() if isinstance(to, MirrorPod) and to.addresses]
    entries = [to for key, to in mesh.east.generated.items() if key.startswith("WorkloadEntry/")]
    assert not [to for to in (*ready, *entries) if labels.keys() & dict(to.labels)]


def test_only_version_and_the_harmless_keys_of_the_owners_subsets_leave_a_cluster():
    mesh, labels = Versions("", "", flat=True), {"track": "a", "team": "b", "istio.io/use-waypoint": "none"}
    own = rule({"a": {"track": "a", "istio.io/use-waypoint": "none"}})
    change(mesh, "west", *put_all(pod("west", "v1", 0, labels), own, rule({"b": labels}, namespace="other")))
    west = mesh.peers["west"]
    sent = *west.exports["shop/reviews"].groups.groups, *west.flat_exports.values()
    assert [each.labels for each in sent] == [(("track", "a"), ("version", "v1"))] * 2
    assert mesh.peers["north"].exports["shop/reviews"].groups == NO_GROUPS


def test_without_the_owners_rule_proxies_get_nothing_new():
    mesh = Versions("v1", "v1 v2")
    mesh.east.apply([gone("DestinationRule", "shop", "rule"), *put_all(rule(namespace="other"))])
    assert for_envoys(mesh.east, ORDINARY) == {f"{ADDRESSES['west']}:15008": 2}
    assert (mesh.east.subset_groups, mesh.east.subset_routes) == ({}, {})


def test_another_teams_route_does_not_wake_a_standby():
    mesh = Versions("v1", "v2", annotations=notes(failover="west"))
    mesh.east.apply(put_all(route(v1=100, v2=0), route(namespace="other", v2=100)))
    assert mesh.reached() == {"east v1": 100}
    assert mesh.east.codes("Namespace/other") == ["SubsetHasNoEndpoint"]


@by_both_names
def test_subsets_with_our_clusters_id_stay_here(host):
    mesh, pinned = Versions("", "v1", host=host), VERSIONS["v1"] | {"topology.istio.io/cluster": "east"}
    mesh.east.apply(put_all(rule({"v1": pinned}, host)))
    assert (mesh.reached(**pinned), [*mesh.endpoints()]) == ({}, [f"{ADDRESSES['west']}:15008"])


def test_sidecars_get_no_address_of_our_gateway():
    assert for_envoys(Versions("", "v1 v2").east, ORDINARY, sidecar=True) == {}


@everywhere
@pytest.mark.provokes("SubsetLacksPeer", "SubsetHasNoEndpoint")
def test_a_peer_that_announces_no_groups_is_left_out(flat):
    mesh = Versions("v1", "v1 v2", mode=RunMode.STANDALONE, flat=flat)
    assert (mesh.reached(version="v1"), mesh.reached(version="v2")) == ({"east v1": 100}, {})
    assert "does not announce its Pods' label version" in said(mesh.east)["SubsetLacksPeer"]
    assert "subset v2" in conditions(mesh.east)["Routed"].message


@pytest.mark.provokes("SubsetOnlyHere")
@pytest.mark.parametrize(("west", "codes"), [("v2", ["SubsetOnlyHere"]), ("v1", [])])
def test_a_main_version_that_no_peer_runs_is_reported_but_a_canary_is_not(west, codes):
    assert Versions("v1 v2", west).east.codes(SERVICE) == codes


NO_EGRESS = attached("NetworkPolicy", "closed", "istio-system", podSelector={}, policyTypes=["Egress"])
SILENT = Probed(tuple(ProbedAddress(f"10.97.255.{number}:15008", FAILING) for number in (1, 2)))


@pytest.mark.parametrize(
    ("changes", "cause"),
    [
        (put_all(*running_gateway(ready=False)), "has no ready Pod"),
        ([ProbeChange(ObjectKey("istio-system", "eastwest"), SILENT)], "does not answer probes"),
        ([gone("Gateway", "istio-system", "eastwest")], "has no east-west gateway"),
        (put_all(NO_EGRESS), "NetworkPolicy istio-system/closed"),
    ],
)
def test_without_a_way_through_our_gateway_subsets_stay_here_and_other_requests_go_directly(changes, cause):
    mesh = Versions("v1", "v1 v2")
    mesh.east.apply(changes)
    assert (mesh.reached(version="v1"), mesh.reached(version="v2")) == ({"east v1": 100}, {})
    assert for_envoys(mesh.east, ORDINARY) == {f"{ADDRESSES['west']}:15008": 2}
    assert cause in said(mesh.east)["SubsetLacksPeer"]


def test_a_subset_with_sticky_sessions_leaves_only_without_a_local_pod():
    mesh = Versions("v1", "v1 v2")
    mesh.east.apply(put_all(rule(trafficPolicy={"loadBalancer": {"consistentHash": {"useSourceIp": True}}})))
    assert (mesh.reached(version="v1"), mesh.reached(version="v2")) == ({"east v1": 100}, {"west v2": 100})


@pytest.mark.provokes("TooManyPodGroups")
def test_over_the_limits_the_groups_of_subsets_come_first():
    mesh = Versions("", " ".join(f"v{number}" for number in range(10, 11 + SUBSET_GROUPS.value)) + " v2")
    many = {f"key-{number}": "a" for number in range(SUBSET_LABELS.value)}
    change(mesh, "west", *put_all(rule(VERSIONS | {"many": many})))
    mesh.gateway.reserve()
    announced = mesh.peers["west"].exports["shop/reviews"].groups
    assert (len(announced.keys), len(announced.groups)) == (SUBSET_LABELS.value, SUBSET_GROUPS.value)
    assert mesh.reached(version="v2") == {"west v2": 100}
    assert "TooManyPodGroups" in mesh.peers["west"].codes(SERVICE)


@pytest.mark.parametrize(("labels", "reconnects"), [({"version": "v2"}, True), ({"team": "a"}, False)])
def test_peers_replace_their_connections_when_a_pod_changes_its_group(labels, reconnects):
    west = Versions("", "v1 v1").peers["west"].world
    west.apply(put_all(pod("west", "v1", 0, labels)))
    assert bool(finish(west).reconnects) == reconnects


def behind_waypoints(*of_east, of_west=()):
    """East has no ready Pod, and west has one of v1. Return east, and the routes of east's endpoints."""
    both = rule(), route(gateway="mesh", v1=100)
    server = labelled(SERVER, VERSIONS["v1"])
    east, west = two_waypoints.linked([*both, two_waypoints.UNREADY, *of_east], [*both, server, *of_west])
    gateway = SubsetGateway(east)
    two_waypoints.settle(east, west)
    return east, west, [gateway.route(f"{ORDINARY}:80", to) for to in for_envoys(east, ORDINARY)]


def test_only_our_waypoint_asks_for_a_group_behind_the_peers_waypoint():
    east, west, (way,) = behind_waypoints()
    assert (way.selector, way.only_for, said(east)) == (
        "version=v1",
        ("spiffe://cluster.local/ns/shop/sa/wp",),
        {},
    )
    groups = {name: to.places[0].endpoints[0].group for name, to in west.gateway_endpoints.items()}
    assert groups == {"shop/reviews:80": "", f"{PAST_WAYPOINT}shop/reviews:80": "version=v1"}


def with_only_policies(*of_east):
    """Like `behind_waypoints`, but both have a DENY, and west's waypoint has no route."""
    unused = attached("VirtualService", "mesh", hosts=["unused.example"])
    return behind_waypoints(two_waypoints.DENY, *of_east, of_west=[two_waypoints.DENY, unused])


def test_an_ingress_that_calls_a_subset_cannot_enter_a_waypoint_without_a_route_to_subsets():
    east, _, ways = with_only_policies(route(v1=100))
    assert [way.only_for for way in ways if way] == [()]
    assert "skips our waypoint" in said(east)["SubsetHasNoEndpoint"]


def test_a_fail_over_keeps_its_subset_while_the_peer_releases():
    _, _, (way,) = behind_waypoints(
        route(gateway="mesh", v1=100, v2=0), of_west=[route(gateway="mesh", v1=70, v2=30)]
    )
    assert way.selector == "version=v1"


def test_another_teams_ingress_route_moves_no_request_and_is_reported_there():
    east, _, (way,) = behind_waypoints(labelled(SERVER, VERSIONS["v1"]), route(namespace="other", v1=100))
    assert (way.selector, way.only_for) == ("version=v1", ())
    assert (east.codes("Namespace/other"), conditions(east)["Routed"].status) == (
        ["SubsetChosenByPeer"],
        "True",
    )


@pytest.mark.parametrize("team", ["shop", "other"])
def test_an_ingress_route_to_the_whole_service_is_never_refused(team):
    _, _, (way,) = with_only_policies(route(gateway="plain", **{"": 100}), route(namespace=team, v1=100))
    assert way is None if team == "shop" else way.only_for


def test_a_peer_with_export_to_is_no_last_resort_while_our_waypoint_would_relay_to_it():
    restricted = two_waypoints.reviews(**{"export-to": "east"})
    east, _, ways = behind_waypoints(labelled(SERVER, VERSIONS["v2"]), of_west=[restricted])
    assert ways == []
    assert "export-to" in said(east)["SubsetHasNoEndpoint"]


def test_an_empty_subset_without_requests_is_no_problem():
    mesh = Versions("v1", "v1")
    mesh.east.apply(put_all(route(v1=100, v2=0)))
    assert (said(mesh.east), conditions(mesh.east)["Routed"].status) == ({}, "True")


def test_too_many_groups_are_reported_also_with_one_key():
    mesh = Versions(" ".join(f"v{number}" for number in range(SUBSET_GROUPS.value + 1)), "v1")
    assert "TooManyPodGroups" in mesh.east.codes(SERVICE)


@everywhere
def test_the_versions_of_one_peer_do_not_take_its_mirror_over_the_limit(flat, monkeypatch):
    monkeypatch.setattr(sizes, "MIRROR_PODS", MIRROR_PODS._replace(value=20))
    mesh = Versions("v1", " ".join(f"v{number}" for number in range(1, 13)), "v1", flat=flat)
    assert sum(key[:2] == ("west", "pods") for key in mesh.east.mirrored) <= 20
    assert mesh.reached(version="v1") == {"east v1": 50, "north v1": 50}
    assert "west v12" in mesh.reached()
    assert "mirror_pods" in said(mesh.east)["SubsetLacksPeer"]


def test_a_subset_that_names_the_peers_network_is_not_reported_as_served():
    """Envoys see a version in a network of peerd's own, so that subset cannot match it."""
    mesh = Versions("v1", "v2")
    mesh.east.apply(put_all(rule(VERSIONS | {"v2": {"version": "v2", "topology.istio.io/network": "west"}})))
    assert "names a network" in said(mesh.east)["SubsetHasNoEndpoint"]


def test_a_gateway_that_listens_on_a_port_for_subsets_carries_none():
    mesh, (gateway, *_) = Versions("v1", "v1 v2"), running_gateway()
    gateway["spec"]["listeners"][0]["port"] = 15100
    mesh.east.apply(put_all(gateway))
    assert (mesh.reached(version="v2"), "15100" in mesh.east.problems(SERVICE)[-1].fix) == ({}, True)


@by_both_names
def test_another_teams_failing_route_does_not_hide_that_of_the_owner(host):
    mesh = Versions("v1", "v1", host=host)
    mesh.east.apply(put_all(*(route(host, team, v2=100) for team in ("a-team", "z-team"))))
    assert conditions(mesh.east)["Routed"].status == "False"


def test_a_global_name_that_our_pods_serve_gives_a_subset_no_endpoint_behind_a_gateway():
    mesh = Versions("v1", "v1 v1", host=HOST)
    assert [key for key in mesh.east.generated if key.endswith(".subsets")] == []


def test_an_ingress_route_that_also_leads_to_another_service_cannot_enter_the_peers_waypoint():
    door = route(namespace="other", v1=100)
    door["spec"]["http"].append({"route": [{"destination": {"host": "ratings"}}]})
    _, _, (way,) = with_only_policies(door)
    assert way.only_for == ()


def test_the_versions_of_a_global_name_have_no_region_that_could_overrule_the_order_of_failover():
    mesh = Versions("", "v1", "v1", host=HOST, annotations=notes(failover="north,west"))
    mesh.link("west", ADDRESSES["west"], labels={"topology.kubernetes.io/region": "eu"})
    entries = (to.entry for key, to in mesh.east.generated.items() if key.endswith(".subsets"))
    assert {endpoint.locality for entry in entries for endpoint in entry.endpoints} == {""}


def test_a_peer_whose_accounts_overflow_its_mirror_is_no_last_resort(monkeypatch):
    monkeypatch.setattr(sizes, "MIRROR_PODS", MIRROR_PODS._replace(value=28))
    mesh = Versions("v1", "v2")
    change(mesh, "west", *put_all(*(pod("west", "v2", n, account=f"a{n}") for n in range(30))))
    assert (mesh.reached(version="v2"), conditions(mesh.east)["Routed"].status) == ({}, "False")


NEIGHBOUR = kube_objects.service("front", two_waypoints.BOUND, clusterIP="10.96.8.2")


def delegated(*roots, hosts=("*",), gateway="public", **more):
    """Return shop's delegate, which routes to v1, and a root for it in each of these namespaces."""
    team = attached("VirtualService", "team", http=route(v1=100)["spec"]["http"], **more)
    spec = {
        "hosts": hosts,
        "gateways": [gateway],
        "http": [{"delegate": {"name": "team", "namespace": "shop"}}],
    }
    return [team, *(attached("VirtualService", f"root-{gateway}", root, **spec) for root in roots)]


def beside_waypoints(*routes):
    """Both clusters run v1, and their waypoints have only a DENY. Return east, and its ways to west."""
    both = rule(), policy(TO_WAYPOINT), labelled(SERVER, VERSIONS["v1"])
    east, west = two_waypoints.linked([*both, *routes], both)
    gateway = SubsetGateway(east)
    two_waypoints.settle(east, west)
    return east, [gateway.route(f"{ORDINARY}:80", to) for to in for_envoys(east, ORDINARY)]


@pytest.mark.parametrize(
    ("routes", "skips"),
    [
        (delegated("shop"), True),
        (delegated("edge"), True),
        (delegated("edge", exportTo=["edge"]), True),
        ([*waypoint_in("web"), *delegated("web", hosts=["front"], gateway="mesh")], True),
        ([NEIGHBOUR, *delegated("shop", hosts=["front"], gateway="mesh")], False),
        (delegated("edge", exportTo=["."]), False),
        (delegated(), False),
    ],
)
def test_a_delegate_skips_our_waypoint_if_its_root_does(routes, skips):
    east, ways = beside_waypoints(*routes)
    assert ("skips our waypoint" in str(said(east)), not any(ways)) == (skips, skips)


def test_another_teams_root_for_the_owners_delegate_moves_no_request_and_is_reported_there():
    routes = NEIGHBOUR, *delegated("shop", hosts=["front"], gateway="mesh"), *delegated("other")
    east, (way,) = beside_waypoints(*routes)
    assert (way.selector, way.only_for) == ("version=v1", ())
    assert east.codes("Namespace/other") == ["SubsetHasNoEndpoint"]


@pytest.mark.parametrize(("visible", "counts"), [("*", False), ("edge", True)])
def test_the_rule_beside_a_root_counts_only_if_the_owner_has_chosen_that_namespace(visible, counts):
    mesh, trees = Versions("", "v1"), (rule(namespace="edge"), *delegated("edge", exportTo=[visible]))
    mesh.east.apply([gone("DestinationRule", "shop", "rule"), *put_all(*trees)])
    assert bool(mesh.reached(version="v1")) == counts


@pytest.mark.provokes("SubsetLabelsTooLarge")
@pytest.mark.parametrize("length", [5, 63])
def test_the_labels_of_one_namespace_take_only_its_share_of_the_gateway(length, monkeypatch):
    monkeypatch.setattr(pod_groups, "SUBSET_LABEL_BYTES", SUBSET_LABEL_BYTES._replace(value=40_000))
    mesh, labels = Versions("", ""), {letter * length: "x" * length for letter in "abcd"}
    west, own = mesh.peers["west"], (pod("west", "v1", 0, labels), rule({"a": labels}))
    services = [
        kube_objects.service(
            f"s{n}", BY_RULE, namespace="batch", selector={"app": "reviews"}, clusterIP=f"10.96.7.{n}"
        )
        for n in range(1, 21)
    ]
    west.apply(put_all(*own, *services, *(pod("west", "v2", n, labels, namespace="batch") for n in range(4))))

    def size():
        return sum(len(encode_endpoints(to).frame) for to in west.gateway_endpoints.values())

    before = size()
    west.apply(put_all(rule({"a": labels}, "*.batch.svc.cluster.local", "batch")))
    assert 20_000 < size() - before < 40_000
    keys = {name: len(west.exports[name].groups.keys) for name in ("shop/reviews", "batch/s1", "batch/s9")}
    assert keys == {"shop/reviews": 5, "batch/s1": 5, "batch/s9": 1}
    assert "SubsetLabelsTooLarge" in west.codes("Service/batch/s9")


def test_one_more_pod_does_not_check_the_labels_of_each_equal_pod_again(monkeypatch):
    west, checked = Versions("", "v1 " * 50).peers["west"].world, []
    monkeypatch.setattr(pod_groups, "may_share", lambda *label: checked.append(label) or True)
    west.apply(put_all(pod("west", "v1", 50)))
    finish(west)
    assert 0 < len(checked) < 5
