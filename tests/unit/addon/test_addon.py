"""In mode addon, istiod's proxies reach peers by ordinary and global names, and by no other name."""

import pytest

from peerd.limits import SELECTED_ACCOUNTS
from peerd.model.changes import IstiodChange, MirrorSyncChange
from peerd.model.generated import SyntheticWaypoint
from tests.support.builders.kube_objects import kube_object
from tests.support.oracles.through_istiod import UNSAFE
from tests.support.rigs.addon import (
    BY_RULE,
    GUARDED,
    HTTP,
    ORDINARY,
    TWIN,
    Addon,
    mesh_of,
    ours,
    routed,
    twin,
)
from tests.support.rigs.clusters import (
    config_map,
    gone,
    namespace,
    pod,
    put,
    remote_gateway,
    service,
    sidecar,
    system,
)
from tests.support.rigs.routing import (
    FAILING,
    HOST,
    SERVICE,
    behind_waypoint,
    change,
    notes,
    pods,
    scale,
)
from tests.support.rigs.tenants import gateway_with_hop
from tests.unit.derive.builders import GLOBAL

BY_NAME = {"port": 80, "targetPort": "web"}
PEERS, ALL = {"west": 50, "north": 50}, {"east": 33, "west": 33, "north": 33}
TWO_EACH = {"west": 2, "north": 2}
everywhere = pytest.mark.parametrize("flat", [False, True], ids=["gateways", "flat"])


def synthetic_waypoints(mesh):
    return [each for each in mesh.east.generated.values() if isinstance(each, SyntheticWaypoint)]


@everywhere
@pytest.mark.parametrize("port", [HTTP, 80, BY_NAME, HTTP | BY_NAME], ids=str)
def test_an_ordinary_name_gets_each_endpoint_of_a_peer_once(flat, port):
    mesh = mesh_of(ours(ports=[port]), flat=flat)
    assert (mesh.percent(), mesh.of_envoys()) == (PEERS, TWO_EACH)
    mesh.east.apply(pods("east", ports={"web": 8080}))
    assert (mesh.percent(), mesh.of_envoys()) == (ALL, TWO_EACH)
    assert mesh.east.codes(SERVICE) == []


@everywhere
@pytest.mark.parametrize("host", [ORDINARY, HOST])
def test_calls_leave_a_peer_that_fails(flat, host):
    mesh = mesh_of(ours(), flat=flat)
    mesh.probed("west", FAILING)
    assert (mesh.percent(host), mesh.of_envoys(host)) == ({"north": 100}, {"north": 2})


@everywhere
def test_a_global_name_reaches_peers_while_we_have_no_ready_pod_and_leaves_the_service_alone(flat):
    mesh = Addon(ours(GLOBAL), routed(HOST), *pods("east"), flat=flat)
    assert mesh.percent(HOST) == {"east": 100}
    before = dict(mesh.east.generated)
    scale(mesh, "east", 0)
    assert (mesh.percent(HOST), mesh.of_envoys(HOST)) == (PEERS, TWO_EACH)
    assert (mesh.percent(), mesh.of_envoys()) == ({}, {})
    written = [key for key, each in mesh.east.generated.items() if before.get(key) != each]
    assert written == ["ServiceEntry/shop/autogen.shop.reviews"]


@pytest.mark.parametrize("host", [ORDINARY, HOST])
def test_without_a_local_service_the_gateway_is_asked_for_the_called_name(host):
    mesh = mesh_of(namespace("shop", {"solo.io/service-takeover": "true"}))
    assert [each.authority for each in mesh.targets(host)] == [f"{host}:80"] * 2


def test_a_service_with_pods_and_only_istios_label_gets_no_synthetic_waypoint():
    assert synthetic_waypoints(mesh_of(ours(), *pods("east"))) == []


@pytest.mark.parametrize("host", [ORDINARY, HOST])
def test_each_account_of_a_peer_is_accepted(host):
    mesh = mesh_of(ours())
    change(
        mesh,
        "west",
        *(pod(name, "reviews", f"10.7.0.{ord(name)}", account=name, ready=False) for name in "xyz"),
    )
    offered = set(mesh.peers["west"].exports["shop/reviews"].identities)
    assert [set(each.identities) for each in mesh.targets(host)] == [offered] * 2
    assert mesh.percent(host) == PEERS


def test_ztunnels_accept_the_identity_of_a_peers_bridge():
    mesh = mesh_of(ours())
    bridged = (
        ours(annotations=notes(bridge="*")),
        *pods("west", ready=False),
        sidecar("old", "reviews", "10.7.0.1"),
    )
    change(mesh, "west", *gateway_with_hop(), *bridged)
    assert mesh.percent() == mesh.percent(HOST) == {"west": 33, "north": 67}
    assert set(mesh.peers["west"].exports["shop/reviews"].bridge) < set(mesh.targets()[0].identities)


@pytest.mark.provokes("TooManyAccounts")
def test_the_accounts_of_a_peer_are_limited():
    mesh, numbers = mesh_of(ours()), range(1, SELECTED_ACCOUNTS.value + 1)
    change(
        mesh,
        "west",
        *(pod(f"p{n}", "reviews", f"10.7.{n // 100}.{n % 100}", account=f"a{n}") for n in numbers),
    )
    assert mesh.percent() == {"north": 100}


def test_a_users_entry_stays_in_its_service_and_is_offered_to_peers():
    spec, ambient = {"address": "10.9.0.1", "weight": 2}, {"ambient.istio.io/redirection": "enabled"}
    vm = kube_object("WorkloadEntry", "vm", "shop", labels={"app": "reviews"}, annotations=ambient, spec=spec)
    mesh = mesh_of(ours(), namespace("shop", {"peerd.io/machines": "true"}), put("WorkloadEntry", vm))
    assert mesh.percent() == ALL
    assert [each.healthy for each in mesh.east.exports["shop/reviews"].capacity] == [2]


@pytest.mark.parametrize("labels", [None, GLOBAL])
def test_a_peer_joins_no_other_service_with_the_same_selector(labels):
    mesh = mesh_of(ours(), twin(labels), *pods("east"))
    assert (mesh.percent(), mesh.of_envoys()) == (ALL, TWO_EACH)
    assert (mesh.percent(TWIN), mesh.of_envoys(TWIN)) == ({"east": 100}, {})
    assert mesh.of_envoys("twin.shop.mesh.internal") == {}


@everywhere
def test_services_with_one_selector_each_get_their_own_peers(flat):
    mesh = mesh_of(ours(ports=[80]), twin(BY_RULE), flat=flat)
    change(mesh, "west", twin(BY_RULE))
    assert (mesh.percent(), mesh.of_envoys()) == (PEERS, TWO_EACH)
    assert (mesh.percent(TWIN), mesh.of_envoys(TWIN)) == ({"west": 100}, {"west": 2})
    assert mesh.east.codes(SERVICE) == []


@everywhere
def test_the_weights_of_one_service_leave_another_with_the_same_pods_alone(flat):
    mesh = mesh_of(ours(annotations=notes(weights="west=90,north=10")), twin(BY_RULE), flat=flat)
    for name in mesh.peers:
        change(mesh, name, twin(BY_RULE))
    assert mesh.of_envoys()["west"] == 9 * mesh.of_envoys()["north"] > 0
    assert (mesh.percent(TWIN), mesh.of_envoys(TWIN)) == (PEERS, TWO_EACH)


def test_the_last_path_of_one_version_brings_no_dead_peer_into_the_whole_service():
    def version(**more):
        return service("twin", BY_RULE, ports=[HTTP], selector={"app": "reviews", **more})

    mesh = mesh_of(ours(), version(version="v2"))
    change(mesh, "west", version())
    assert mesh.percent(TWIN) == {"west": 100}
    mesh.probed("west", FAILING)
    assert mesh.percent() == {"north": 100}


def test_a_peer_that_lacks_a_port_waits_until_we_have_no_pods():
    mesh = mesh_of(ours(ports=[HTTP, {"name": "admin", "port": 81}]), *pods("east", 4))
    assert mesh.percent() == {"east": 100}
    mesh.east.apply(pods("east", 4, ready=False))
    assert mesh.percent() == PEERS


@everywhere
def test_envoys_call_a_port_only_in_the_peers_that_have_it(flat):
    both = ours(ports=[HTTP, {"name": "admin", "port": 81}])
    mesh = mesh_of(both, flat=flat)
    assert not mesh.of_envoys(port=81)
    change(mesh, "north", both)
    assert (mesh.of_envoys(), mesh.of_envoys(port=81)) == (TWO_EACH, {"north": 2})


@pytest.mark.provokes("WaypointsInSeries")
def test_our_waypoint_gets_the_waypoints_of_peers_only_while_it_has_no_pods():
    mesh = mesh_of(*behind_waypoint("east"), ours(GUARDED))
    change(mesh, "west", *behind_waypoint("west"))
    assert mesh.of_envoys() == {"north": 2}
    assert mesh.east.federation[f"shop/{ORDINARY}"].called == ("north",)
    scale(mesh, "east", 0)
    assert mesh.of_envoys() == mesh.of_envoys(HOST) == TWO_EACH
    assert [each.workload.name for each in mesh.targets(HOST)] == ["wp-east"]


def test_a_peers_waypoint_may_be_in_another_namespace():
    listener = {
        "name": "mesh",
        "port": 15008,
        "protocol": "HBONE",
        "allowedRoutes": {"namespaces": {"from": "All"}},
    }
    spec = {"gatewayClassName": "istio-waypoint", "listeners": [listener]}
    status = {"addresses": [{"type": "Hostname", "value": "wp.common.svc.cluster.local"}]}
    mesh = mesh_of(ours())
    change(
        mesh,
        "west",
        put("Gateway", kube_object("Gateway", "wp", "common", spec=spec, status=status)),
        service("wp", namespace="common", ports=[15008]),
        pod("wp", "wp", "10.9.9.9", namespace="common"),
        ours(GUARDED | {"istio.io/use-waypoint-namespace": "common"}),
    )
    assert mesh.percent() == mesh.percent(HOST) == PEERS
    assert any("/ns/common/" in identity for identity in mesh.targets()[0].identities)


@pytest.mark.parametrize(
    ("steering", "own", "expected"),
    [
        ({"weights": "west=90,north=10"}, 0, {"west": 90, "north": 10}),
        ({"weights": "east=20,west=80"}, 2, {"east": 20, "west": 80}),
        ({"weights": "east=0,west=100"}, 2, {"west": 100}),
        ({"failover": "north,west"}, 0, {"north": 100}),
        ({"failover": "north,west"}, 2, {"east": 100}),
    ],
    ids=str,
)
@everywhere
def test_annotations_steer_both_names(steering, own, expected, flat):
    mesh = mesh_of(ours(annotations=notes(**steering)), *pods("east", own), flat=flat)
    assert mesh.percent() == expected
    assert own or mesh.percent(HOST) == expected


def test_a_synthetic_waypoint_has_the_labels_that_the_meshs_rule_asks_for():
    rule = (
        "{scope: GLOBAL, servicesSelector: {matchExpressions: [{key: reach, operator: In, values: [far]}]}}"
    )
    mesh = mesh_of(config_map(f"serviceScopeConfigs: [{rule}]"))
    (synthetic,) = synthetic_waypoints(mesh)
    assert ("reach", "far") in mesh.east.mirrored["west", "services", "shop", synthetic.name].labels


def case(code, *objects, place=SERVICE):
    return pytest.param(code, objects, place, marks=pytest.mark.provokes(code), id=code)


WEIGHTS = notes(weights="east=1,west=1")
TO_SUBSET = {
    "hosts": ["reviews"],
    "http": [{"route": [{"destination": {"host": "reviews", "subset": "v2"}}]}],
}
ROUTED = (
    *behind_waypoint("east"),
    ours(GUARDED),
    put("VirtualService", kube_object("VirtualService", "v2", "shop", spec=TO_SUBSET)),
)


@pytest.mark.parametrize(
    ("code", "objects", "place"),
    [
        case("NotGlobalToIstiod", ours({"solo.io/service-scope": "global-only"})),
        case("IstiodIgnoresPeers", ours(), IstiodChange(UNSAFE)),
        case("GlobalNameStaysHere", ours(GLOBAL, annotations=WEIGHTS)),
        case("DistributionBeforeSteering", ours(annotations=WEIGHTS, trafficDistribution="PreferClose")),
        case("RouteStaysHere", *ROUTED),
        case("RouteHasNoEndpoint", *ROUTED, *pods("east", ready=False)),
        case(
            "NamespaceNeeded",
            config_map("discoverySelectors: [{matchLabels: {a: b}}]"),
            place="Namespace/shop",
        ),
        case("NoGlobalScope", config_map("serviceScopeConfigs: [{scope: LOCAL}]"), place="Namespace/shop"),
    ],
)
def test_what_istiod_cannot_do_is_reported(code, objects, place):
    mesh = mesh_of(ours())
    assert mesh.east.codes(place) == []
    mesh.east.apply([gone("Service", "shop", "reviews"), *objects])
    assert code in mesh.east.codes(place)


@pytest.mark.provokes("IstiosGatewayRuns")
def test_istios_own_gateway_gets_no_global_service_that_nobody_asked_for():
    """It would end its open connections. A tenant's Gateway of that class does not count."""
    spec = {"gatewayClassName": "istio-east-west", "listeners": []}
    mesh = mesh_of(ours(), put("Gateway", kube_object("Gateway", "istios", "shop", spec=spec)))
    assert synthetic_waypoints(mesh)
    mesh.east.apply([put("Gateway", kube_object("Gateway", "istios", "istio-system", spec=spec))])
    assert (synthetic_waypoints(mesh), mesh.percent()) == ([], PEERS)
    assert mesh.east.codes("Namespace/shop") == ["IstiosGatewayRuns"]
    mesh.east.apply([ours(GLOBAL)])
    assert mesh.percent(HOST) == PEERS


def test_a_link_without_a_network_label_has_the_network_that_the_peer_announces():
    mesh = mesh_of(ours())
    mesh.east.apply([remote_gateway("north", "", "198.51.100.30")])
    for host in (ORDINARY, HOST):
        assert (mesh.percent(host), mesh.of_envoys(host)) == (PEERS, TWO_EACH)
    mesh.east.apply([remote_gateway("north", "", "198.51.100.30", data=30008)])
    assert mesh.east.codes("Gateway/istio-system/north") == ["NoGatewayIntoNetwork"]


@pytest.mark.provokes("ClustersShareNetwork")
def test_two_peers_can_share_another_network_unless_ztunnels_need_a_link():
    mesh = mesh_of(ours())
    mesh.east.apply([remote_gateway("north", "west", "198.51.100.30")])
    change(mesh, "north", system("west"))
    for host in (ORDINARY, HOST):
        assert (mesh.percent(host), mesh.of_envoys(host)) == (PEERS, TWO_EACH)
    assert mesh.east.codes("Gateway/istio-system/north") == []
    mesh.east.apply([remote_gateway("north", "west", "198.51.100.30", data=30008)])
    assert mesh.percent() == PEERS
    mesh.east.apply([MirrorSyncChange({"west": True, "north": True})])  # not the mirror of the nodes
    assert "ClustersShareNetwork" in mesh.east.codes("Gateway/istio-system/north")
