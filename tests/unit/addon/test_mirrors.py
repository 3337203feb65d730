"""Mirrors give each Service the right endpoints of peers, and need no write for it."""

import pytest
import yaml
from msgspec.structs import replace

from peerd.limits import MIRROR_PODS, MIRROR_WEIGHT
from peerd.model.changes import ImportChange
from peerd.model.generated import GeneratedWorkloadEntry
from peerd.model.kube.meta import ObjectKey
from peerd.model.mirror import Mirror
from peerd.model.routing import Probed, ProbedAddress
from tests.support.builders import kube_objects
from tests.support.builders.kube_objects import kube_object
from tests.support.oracles.ztunnel_choice import Client, Ztunnel
from tests.support.rigs.addon import (
    BY_RULE,
    GUARDED,
    HTTP,
    ORDINARY,
    TWIN,
    for_envoys,
    for_ztunnels,
    mesh_of,
    ours,
    peer_mirrors,
    routed,
    twin,
    with_sidecars,
)
from tests.support.rigs.clusters import config_map, gone, namespace, node, pod, put, remote_gateway, service
from tests.support.rigs.routing import (
    ADDRESSES,
    FAILING,
    GOOD,
    HOST,
    RECOVERING,
    SERVICE,
    behind_waypoint,
    change,
    notes,
    pods,
    scale,
)

PEERS, TWO_EACH = {"west": 50, "north": 50}, {"west": 2, "north": 2}
everywhere = pytest.mark.parametrize("flat", [False, True], ids=["gateways", "flat"])


def only_west(*east, west, **options):
    return mesh_of(*east, objects=lambda name: west if name == "west" else [], **options)


def count_pods(mesh, cluster):
    """A bare address counts as a Pod."""
    return sum(len(set(mirror.workloads())) for mirror in peer_mirrors(mesh.east) if mirror.name == cluster)


@everywhere
def test_without_global_names_a_service_gets_no_object(flat):
    mesh = mesh_of(ours(), flat=flat, global_names=False)
    assert (mesh.percent(), mesh.of_envoys(), mesh.east.generated) == (PEERS, TWO_EACH, {})


def test_a_global_name_costs_two_objects_and_one_for_each_peer_in_any_number_of_zones():
    mesh = mesh_of(ours(), routed(HOST))
    change(
        mesh, "west", node("m", "west", "west-b"), pod("far", "reviews", "10.7.0.1", node="m", account="b")
    )
    kinds = sorted(key.partition("/")[0] for key in mesh.east.generated)
    assert kinds == ["Gateway", "ServiceEntry", "WorkloadEntry", "WorkloadEntry"]
    assert mesh.of_envoys(HOST) == {"west": 3, "north": 2}


@pytest.mark.parametrize("own", [0, 2])
def test_a_peer_dies_and_returns_without_a_write(own):
    mesh = mesh_of(ours(), routed(HOST), *pods("east", own))
    before = dict(mesh.east.generated)
    recovering = {"north": 2} if own else TWO_EACH  # north alone is too small for west to wait
    for health, weights in ((FAILING, {"north": 2}), (RECOVERING, recovering), (GOOD, TWO_EACH)):
        mesh.probed("west", health)
        assert (mesh.east.generated, mesh.of_envoys()) == (before, weights)
        assert mesh.of_envoys(HOST) == ({} if own else weights)


def test_no_entry_changes_even_for_a_moment_when_a_peer_of_many_services_dies():
    many = [
        service(f"s{n}", BY_RULE, selector={"app": "reviews"}, clusterIP=f"10.97.0.{n}") for n in range(130)
    ]
    routes = (routed(f"s{n}.shop.mesh.internal") for n in range(130))
    mesh, written = mesh_of(*many, *routes, objects=lambda cluster: [*many, *pods(cluster, 1)]), []
    take = mesh.east.take
    mesh.east.take = lambda commit: (written.extend(commit.generated), take(commit))
    for health in (FAILING, GOOD, FAILING, RECOVERING, GOOD):
        mesh.probed("west", health)
    assert not written


@pytest.mark.parametrize(("labels", "entries"), [({}, 0), ({"solo.io/service-scope": "global"}, 2)])
def test_entries_exist_in_advance_only_for_a_global_name_that_the_owner_asked_for(labels, entries):
    mesh = mesh_of(ours(BY_RULE | labels), routed(HOST), *pods("east"))
    assert sum(key.startswith("WorkloadEntry/") for key in mesh.east.generated) == entries
    scale(mesh, "east", 0)
    assert mesh.of_envoys(HOST) == TWO_EACH


def test_the_next_cluster_of_an_order_gets_calls_before_any_write():
    mesh = mesh_of(ours(annotations=notes(failover="west,north")), routed(HOST))
    before = dict(mesh.east.generated)
    mesh.probed("west", FAILING)
    mesh.east.parts["generated"] = before
    for host in (ORDINARY, HOST):
        assert (mesh.percent(host), set(mesh.of_envoys(host))) == ({"north": 100}, {"north"})


@pytest.mark.parametrize("host", [ORDINARY, HOST])
def test_a_failing_peer_stays_as_the_last_path(host):
    mesh = mesh_of(ours())
    scale(mesh, "north", 0)
    mesh.probed("west", FAILING)
    assert (mesh.percent(host), mesh.of_envoys(host)) == ({"west": 100}, {"west": 2})


@pytest.mark.parametrize("host", [ORDINARY, HOST])
@pytest.mark.parametrize("dead", [0, 1])
def test_a_dead_address_of_a_peer_gets_no_call(host, dead):
    mesh, addresses = only_west(ours(), west=[ours(), *pods("west")]), ["198.51.100.21"]
    addresses.insert(1 - dead, ADDRESSES["west"])
    mesh.link("west", *addresses)
    results = (ProbedAddress(f"{ip}:15008", FAILING if n == dead else GOOD) for n, ip in enumerate(addresses))
    mesh.results("west", Probed(tuple(results)))
    assert (mesh.percent(host), mesh.of_envoys(host)) == ({"west": 100}, {"west": 2})


@pytest.mark.parametrize("host", [ORDINARY, HOST])
def test_a_gateway_on_a_node_port_is_called_there(host):
    mesh = only_west(ours(), west=[ours(), *pods("west")])
    mesh.link("west", ADDRESSES["west"], data=30008)
    (target,), ztunnel = mesh.targets(host), Ztunnel(for_ztunnels(mesh.east).values())
    assert ztunnel.gateway_addresses(Client("east"), target.workload) == {(ADDRESSES["west"], 30008): 1}
    assert for_envoys(mesh.east, host) == {f"{ADDRESSES['west']}:30008": 2}


@everywhere
@pytest.mark.parametrize(("drained", "left"), [("100", 0), ("50", 25)])
def test_draining_takes_calls_from_a_peer(flat, drained, left):
    mesh = mesh_of(ours(), flat=flat)
    mesh.link("west", ADDRESSES["west"], annotations={"solo.io/draining-weight": drained})
    for host in (ORDINARY, HOST):
        weights = mesh.of_envoys(host)
        assert mesh.percent(host).get("west", 0) == round(100 * weights["west"] / weights.total()) == left
    assert count_pods(mesh, "north") <= 12


def test_a_link_whose_peer_has_never_answered_has_a_mirror_that_can_be_drained():
    mesh, named = mesh_of(), {"topology.istio.io/cluster": "south"}
    for drained in (0, 100):
        noted = {"solo.io/draining-weight": str(drained)}
        mesh.east.apply([remote_gateway("south", "south", "198.51.100.40", labels=named, annotations=noted)])
        assert mesh.east.mirrors["istio-system/south"] == Mirror("south", is_avoided=bool(drained))


@everywhere
def test_a_service_without_a_selector_gets_peers(flat):
    mesh = mesh_of(ours(selector={}), flat=flat)
    assert (mesh.percent(), mesh.of_envoys()) == (PEERS, TWO_EACH)


@everywhere
def test_a_peer_reaches_no_service_that_we_lack_or_keep_local_or_may_not_import(flat):
    mesh = mesh_of(ours(None), flat=flat)
    assert not [key for key in mesh.east.mirrored if key[3].startswith("reviews")]
    mesh.east.apply([gone("Service", "shop", "reviews")])
    assert not [key for key in mesh.east.mirrored if key[3].startswith("reviews")]
    mesh.east.apply([ours()])
    change(mesh, "west", ours(annotations=notes(export_to="north")))
    assert (mesh.percent(), mesh.of_envoys()) == ({"north": 100}, {"north": 2})


def test_a_rollout_in_a_peer_leaves_the_active_service_its_pods():
    mesh = only_west(ours(), twin(BY_RULE), west=[ours(), twin(BY_RULE), *pods("west")], flat=True)
    before = for_envoys(mesh.east, ORDINARY)
    change(mesh, "west", service("twin", BY_RULE, ports=[HTTP]), pod("preview", "twin", "10.7.0.1"))
    assert (len(mesh.targets()), for_envoys(mesh.east, ORDINARY)) == (2, before)
    assert for_envoys(mesh.east, TWIN) == {"10.7.0.1:8080": 1}


@everywhere
def test_pods_that_are_not_ready_serve_only_the_service_that_publishes_them(flat):
    both = [ours(), twin(BY_RULE, publishNotReadyAddresses=True)]
    mesh = only_west(*both, *pods("east"), west=[*both, *pods("west", ready=False)], flat=flat)
    assert (mesh.percent(), mesh.of_envoys()) == ({"east": 100}, {})
    assert mesh.percent(TWIN) == {"east": 50, "west": 50}


def test_two_services_with_one_port_name_keep_their_own_target_ports():
    admin = service("twin", BY_RULE, ports=[HTTP | {"targetPort": "http"}], selector={"app": "reviews"})
    both = [ours(ports=[HTTP | {"targetPort": 4444}]), admin]
    mesh = only_west(*both, west=[*both, pod("p", "reviews", "10.7.0.1", ports={"http": 4445})], flat=True)
    for host, port in ((ORDINARY, 4444), (TWIN, 4445)):
        assert [target.port for target in mesh.targets(host)] == [port]
        assert for_envoys(mesh.east, host) == {f"10.7.0.1:{port}": 1}


@pytest.mark.parametrize("name", ["", "web"])
def test_a_peers_own_target_port_is_used_whatever_the_ports_are_called(name):
    west = [ours(ports=[{"name": name, "port": 80, "targetPort": 3000}]), pod("p", "reviews", "10.7.0.1")]
    mesh = only_west(ours(ports=[80]), west=west, flat=True)
    assert [target.port for target in mesh.targets()] == [3000]
    assert for_envoys(mesh.east, ORDINARY) == {"10.7.0.1:3000": 1}


@everywhere
@pytest.mark.parametrize("labels", [BY_RULE, {"solo.io/service-scope": "global"}], ids=["istio", "solo"])
def test_a_headless_service_takes_nothing_from_its_twin_and_gets_only_real_addresses(flat, labels):
    both = [ours(), twin(labels, clusterIP="None")]
    mesh = only_west(*both, west=[*both, *pods("west")], flat=flat)
    assert mesh.percent() == {"west": 100}
    assert mesh.of_envoys(TWIN) == ({"west": 2} if flat and labels == BY_RULE else {})


def test_a_second_service_with_the_same_selector_adds_no_weight():
    both = [ours(), twin(BY_RULE)]
    mesh = only_west(*both, *pods("east", 1), west=[*both, *pods("west", 1)])
    assert mesh.percent() == mesh.percent(TWIN) == {"east": 50, "west": 50}


def test_a_pod_on_our_network_has_its_cluster_and_version_unless_a_service_entry_would_select_it():
    tree = kube_objects.pod("p", "reviews", "10.7.0.1")
    tree["metadata"]["labels"] |= {"version": "v2", "service.istio.io/workload-name": "reviews-v2"}
    mesh = only_west(ours(), west=[ours(), put("Pod", tree)], flat=True)
    found = mesh.targets()[0].workload
    assert (found.cluster_id, found.workload_name, found.canonical_revision) == ("west", "reviews-v2", "v2")
    spec = {
        "hosts": ["vault.example.com"],
        "resolution": "STATIC",
        "ports": [{"name": "http", "number": 80}],
        "workloadSelector": {"labels": {"service.istio.io/canonical-revision": "v2"}},
    }
    mesh.east.apply([put("ServiceEntry", kube_object("ServiceEntry", "vault", "shop", spec=spec))])
    assert mesh.targets()[0].workload.canonical_revision == "latest"


def test_sidecars_and_ingress_gateways_reach_the_sidecars_of_a_peer_and_ztunnels_do_not():
    mesh, way = with_sidecars(global_names=False), f"{ADDRESSES['west']}:15443"
    assert for_envoys(mesh.east, ORDINARY, sidecar=True) == {way: 3}
    assert for_envoys(mesh.east, ORDINARY) == {way: 1, f"{ADDRESSES['north']}:15008": 2}
    assert (mesh.percent(), mesh.east.generated) == ({"north": 100}, {})


def test_behind_our_waypoint_only_envoys_get_peers():
    """Otherwise istiod 1.30 lets ingress gateways skip the waypoint."""
    mesh = mesh_of(*behind_waypoint("east"), ours(GUARDED))
    assert mesh.of_envoys() == TWO_EACH
    assert not [key for key in for_ztunnels(mesh.east) if "SplitHorizon" in key]


def test_with_outlier_detection_envoys_get_the_next_cluster_as_a_reserve():
    mesh = mesh_of(ours(annotations=notes(failover="west,north")))
    assert mesh.of_envoys() == {"west": 2}
    spec = {"host": "reviews", "trafficPolicy": {"outlierDetection": {"consecutive5xxErrors": 1}}}
    mesh.east.apply([put("DestinationRule", kube_object("DestinationRule", "eject", "shop", spec=spec))])
    assert (mesh.of_envoys(), mesh.percent()) == ({"west": 1000, "north": 1}, {"west": 100})


def test_the_entry_for_weights_is_hidden_so_that_sidecars_get_no_listener_on_all_addresses():
    mesh = mesh_of(ours(annotations=notes(weights="west=90,north=10")), flat=True)
    assert mesh.east.generated["ServiceEntry/shop/autogen.svc.shop.reviews"].export_to == ("~",)


@pytest.mark.provokes("WeightsNeedPortName")
def test_weights_on_our_network_need_a_port_name_for_envoys():
    mesh = mesh_of(ours(ports=[80], annotations=notes(weights="west=90,north=10")), flat=True)
    assert (mesh.percent(), mesh.of_envoys()) == ({"west": 90, "north": 10}, TWO_EACH)
    assert "WeightsNeedPortName" in mesh.east.codes(SERVICE)


@pytest.mark.parametrize("labels", [{}, {"istio.io/dataplane-mode": "none"}, None], ids=str)
def test_a_peer_causes_no_object_in_a_namespace_outside_the_mesh_and_its_name_still_works(labels):
    mesh = mesh_of(gone("Namespace", "", "shop") if labels is None else namespace("shop", labels))
    assert {record.namespace for record in mesh.east.generated.values()} == {"istio-system"}
    assert (mesh.percent(HOST), mesh.of_envoys(HOST)) == (PEERS, TWO_EACH)
    assert {target.identities for target in mesh.targets(HOST)} == {
        ("spiffe://cluster.local/ns/shop/sa/reviews",)
    }


def test_discovery_selectors_match_each_namespace_of_a_mirror():
    selectors = config_map("discoverySelectors: [{matchLabels: {mesh: one}}]")
    mesh = mesh_of(ours(), selectors, namespace("shop", {"mesh": "one"}))
    for name in ("shop", "istio-system"):
        assert ("mesh", "one") in mesh.east.mirrored["west", "namespaces", "", name].labels


@pytest.mark.provokes("MirrorTooLarge")
def test_a_peer_that_claims_many_pods_gets_few_in_its_mirror(monkeypatch):
    def claim(mesh):
        offer = mesh.peers["west"].exports["shop/reviews"]
        huge = replace(offer, capacity=(replace(offer.capacity[0], healthy=4_000_000_000),))
        mesh.east.apply([ImportChange(ObjectKey("istio-system", "west"), "shop/reviews", huge)])
        assert count_pods(mesh, "north") == 1
        return count_pods(mesh, "west")

    assert claim(mesh_of(ours(), global_names=False)) == 100
    assert claim(mesh_of(ours(), *pods("east", 30))) == MIRROR_WEIGHT.value
    monkeypatch.setattr("peerd.addon.mirrors.sizes.MIRROR_PODS", MIRROR_PODS._replace(value=40))
    mesh = mesh_of(ours(), *pods("east"))
    assert claim(mesh) <= 40
    assert mesh.east.codes("Gateway/istio-system/west") == ["MirrorTooLarge"]


@everywhere
def test_a_removed_link_leaves_nothing(flat):
    mesh = mesh_of(ours(), routed(HOST), flat=flat)
    mesh.east.apply([gone("Gateway", "istio-system", "west")])
    assert [mirror.name for mirror in peer_mirrors(mesh.east)] == ["north"]
    entries = (entry for entry in mesh.east.generated.values() if isinstance(entry, GeneratedWorkloadEntry))
    assert {entry.cluster for entry in entries} == {"north"}


@everywhere
def test_cluster_local_keeps_envoys_here_also_with_weights(flat):
    mesh = mesh_of(ours(annotations=notes(weights="west=90,north=10")), flat=flat)
    rules = "serviceSettings:\n- {settings: {clusterLocal: true}, hosts: ['*.svc.cluster.local']}\n"
    mesh.east.apply([config_map(rules)])
    assert (mesh.of_envoys(), mesh.percent()) == ({}, {"west": 90, "north": 10})
    mesh.east.apply([config_map(rules + "- {hosts: ['*.shop.svc.cluster.local']}")])
    assert mesh.of_envoys()["west"] == 9 * mesh.of_envoys()["north"] > 0


def test_peers_on_our_network_are_in_it_also_if_istiod_knows_it_by_no_name():
    mesh = mesh_of(ours(), namespace("istio-system"), flat=True, network="flat")
    assert {mirror.network for mirror in peer_mirrors(mesh.east)} == {""}


def test_a_mirror_has_our_trust_domain():
    mesh = mesh_of(config_map("trustDomain: corp.example"))
    (config,) = peer_mirrors(mesh.east)[0].all("ConfigMap")
    assert yaml.safe_load(config["data"]["mesh"]) == {"trustDomain": "corp.example"}


@everywhere
def test_a_pod_depends_on_no_slice_and_behind_a_gateway_on_no_node(flat):
    """Istiod would compute it again at their changes, which delays a fail-over by seconds."""
    guarded = mesh_of(*behind_waypoint("east"), ours(GUARDED), flat=flat)
    for mesh in (mesh_of(ours(), flat=flat), guarded, with_sidecars(flat=flat)):
        members = [member for mirror in peer_mirrors(mesh.east) for member in mirror.endpoints()]
        assert members
        for _, _, endpoint, member in members:
            assert "uid" not in endpoint["targetRef"]
            assert bool(member["spec"]["nodeName"]) == flat


def test_a_mirrored_service_has_only_valid_ports_and_each_has_a_target():
    """Objects from files lack the API server's defaults and checks."""
    mesh = mesh_of(ours(ports=[HTTP, {"name": "admin", "port": 81}, {"name": "wrong", "port": 70_000}]))
    ports = mesh.east.mirrored["west", "services", "shop", "reviews"].ports
    assert [(port.number, port.target) for port in ports] == [(80, 8080), (81, 81)]


def test_a_service_with_one_account_has_its_pod_in_only_one_slice():
    mirrored = mesh_of(ours(), global_names=False).east.mirrored
    slices = [each for key, each in mirrored.items() if key[:2] == ("west", "endpointslices")]
    assert sum(bool(each.endpoints) for each in slices) == 1
