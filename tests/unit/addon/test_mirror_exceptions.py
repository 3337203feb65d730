"""Mirrors show istiod nothing that it would misread or that our callers cannot use, and warn only then."""

import pytest

from peerd.addon.mirrors import sizes
from peerd.addon.mirrors.endpoint_groups import network_size
from peerd.limits import MIRROR_PODS
from peerd.model.address import NetworkMode
from peerd.model.changes import PortOverrideChange
from peerd.model.mirror import MirrorPod, MirrorService, PortOverride
from tests.support.builders import attached, kube_objects
from tests.support.rigs.addon import (
    BY_RULE,
    GUARDED,
    HTTP,
    ORDINARY,
    PROFILE,
    TWIN,
    for_envoys,
    mesh_of,
    ours,
    routed,
    twin,
    with_sidecars,
)
from tests.support.rigs.announcements import announce, announce_pod, protect
from tests.support.rigs.clusters import config_map, gone, namespace, node, put_all, sidecar, system
from tests.support.rigs.hop import hop_of_addon
from tests.support.rigs.routing import ADDRESSES, SERVICE, change, notes, pods, scale
from tests.support.rigs.two_waypoints import conditions

WEST = "Gateway/istio-system/west"
CLUSTER_LOCAL = config_map(
    f"{PROFILE}serviceSettings: [{{settings: {{clusterLocal: true}}, hosts: [{ORDINARY}]}}]"
)
STICKY = {"loadBalancer": {"consistentHash": {"httpHeaderName": "x-user"}}}
ADMIN = {"name": "admin", "port": 81, "targetPort": 9000}


def mirrored(mesh, kind, cluster="west"):
    return [each for key, each in mesh.east.mirrored.items() if key[0] == cluster and isinstance(each, kind)]


def real_addresses(mesh):
    """Return the addresses of west's Pods that its mirror has."""
    return {ip for each in mirrored(mesh, MirrorPod) for ip in each.addresses if ip.startswith("10.4.")}


def test_a_mirrored_service_has_no_udp_port_even_with_the_number_of_a_tcp_port():
    mesh = mesh_of(ours(ports=[HTTP, HTTP | {"name": "quic", "protocol": "UDP"}]), global_names=False)
    assert [port.name for each in mirrored(mesh, MirrorService) for port in each.ports] == ["http"]


@pytest.mark.parametrize(
    "fields", [{"network_mode": NetworkMode.HOST_NETWORK}, {"namespace": "bank"}, {"addresses": ()}], ids=str
)
def test_a_standbys_pod_is_addressable_only_if_it_owns_its_address_in_the_services_namespace(fields):
    mesh = mesh_of(ours(annotations=notes(failover="north")), *pods("east"), flat=True)
    assert len(real_addresses(mesh)) == 2
    announce_pod(mesh, "west", "west//Pod/shop/west-0", **fields)
    assert len(real_addresses(mesh)) == 1


def test_a_peer_that_has_closed_the_name_has_no_addressable_pod():
    mesh = mesh_of(ours(), flat=True, global_names=False)
    protect(mesh, "west", closed=(ORDINARY,))
    assert real_addresses(mesh) == set()


def test_a_peer_without_pods_adds_no_identity():
    mesh = mesh_of(ours())
    change(mesh, "west", gone("Pod", "shop", "west-0"), gone("Pod", "shop", "west-1"))
    announce(mesh, "west", identities=())
    assert (mirrored(mesh, MirrorPod), mesh.percent()) == ([], {"north": 100})


def test_a_rounded_network_has_room_for_all_endpoints():
    assert all(network_size(count, rounds_up=True) >= count for count in range(1, 9))


def test_a_pod_whose_name_is_no_dns_label_is_mirrored_under_another():
    headless, name = ours(clusterIP="None"), "a" * 64
    mesh = mesh_of(headless, flat=True)
    change(mesh, "west", headless, *put_all(kube_objects.pod(name, "reviews", "10.4.0.9")))
    assert "10.4.0.9" in real_addresses(mesh)
    assert name not in {key[3] for key in mesh.east.mirrored}


def test_sidecars_get_no_port_that_the_peer_lacks():
    mesh = with_sidecars()
    mesh.east.apply([ours(ports=[HTTP, ADMIN])])
    assert for_envoys(mesh.east, ORDINARY, 80, sidecar=True)
    assert not for_envoys(mesh.east, ORDINARY, 81, sidecar=True)


def by_ipv6(*east, **options):
    """Our waypoint has only IPv4, and west's gateway only IPv6."""
    mesh = mesh_of(ours(GUARDED), *put_all(*attached.waypoint()), *east, global_names=False, **options)
    mesh.link("west", "2001:db8::20")
    return mesh


def test_a_missing_ip_family_is_an_error_only_while_envoys_would_call_the_peer():
    mesh = by_ipv6()
    assert "EnvoysLackIpFamily" in mesh.east.codes(SERVICE)
    scale(mesh, "west", 0)
    assert "EnvoysLackIpFamily" not in mesh.east.codes(SERVICE)
    assert "EnvoysLackIpFamily" not in by_ipv6(CLUSTER_LOCAL).east.codes(SERVICE)


def test_nor_does_it_matter_for_a_peer_on_our_network():
    assert "GatewayLacksIpFamily" not in by_ipv6(flat=True).east.codes(WEST)


def test_our_waypoint_calls_only_the_peer_whose_gateway_has_its_family():
    rule = attached.attached("DestinationRule", host=ORDINARY, trafficPolicy={"outlierDetection": {}})
    assert by_ipv6(*put_all(rule)).east.federation[f"shop/{ORDINARY}"].called == ("north",)


def test_a_backend_is_cut_off_if_our_waypoint_lacks_the_family_of_its_only_peer():
    mesh = by_ipv6(twin(BY_RULE), *put_all(attached.route(attached.to(twin=1))))
    change(mesh, "west", twin(BY_RULE))
    assert conditions(mesh.east)["Routed"].reason == "BackendCutOff"


def test_with_the_hop_a_gateway_in_another_ip_family_matters_only_once_envoys_bypass_it():
    mesh, code = (
        mesh_of(ours(GUARDED), *put_all(*attached.waypoint()), *hop_of_addon()),
        "GatewayLacksIpFamily",
    )
    mesh.link("west", "2001:db8::20")
    assert code not in mesh.east.codes(WEST)
    mesh.east.apply(put_all(attached.attached("DestinationRule", host=ORDINARY, trafficPolicy=STICKY)))
    assert code in mesh.east.codes(WEST)


@pytest.mark.parametrize(
    ("config", "has_service"),
    [(PROFILE, True), ("{}", False), (PROFILE + "discoverySelectors: [{matchLabels: {a: b}}]", False)],
    ids=["usual", "no scope rule", "not discovered"],
)
def test_node_ports_get_a_mirrored_service_only_if_istiod_would_read_it(config, has_service):
    mesh = mesh_of(ours(), namespace("shop", {"a": "b"}), config_map(config))
    mesh.link("west", ADDRESSES["west"], data=31008)
    assert any(key[1:3] == ("services", "istio-system") for key in mesh.east.mirrored) == has_service


def test_a_rule_for_some_localities_keeps_their_endpoints_while_requests_spread():
    subsets = [{"name": "a", "labels": {"topology.kubernetes.io/zone": "west-a"}}]
    rule = attached.attached("DestinationRule", host=ORDINARY, subsets=subsets)
    mesh = mesh_of(ours(), routed(ORDINARY), *put_all(rule), PortOverrideChange(PortOverride()))
    other = kube_objects.pod("other", "reviews", "10.4.0.9", node="b")
    change(mesh, "west", node("b", "west", "west-b"), *put_all(other))
    assert {"west-a", "west-b"} <= {each.locality.zone for each in mirrored(mesh, MirrorPod)}


def test_a_gateway_with_a_hostname_gets_no_mirrored_service_for_its_port():
    mesh, link = mesh_of(ours()), kube_objects.remote_gateway("west", "west", data=31008)
    link["spec"]["addresses"] = [{"type": "Hostname", "value": "west.example.com"}]
    mesh.east.apply(put_all(link | {"status": {"addresses": link["spec"]["addresses"]}}))
    assert not any(key[1:3] == ("services", "istio-system") for key in mesh.east.mirrored)


@pytest.mark.parametrize(
    ("address", "config", "is_copied"),
    [
        ("10.96.0.9", PROFILE, True),
        ("no address", PROFILE, False),
        ("10.96.0.9", PROFILE + "discoverySelectors: [{matchLabels: {a: b}}]", False),
    ],
    ids=["usual", "no address", "not discovered"],
)
def test_the_waypoint_of_a_machine_is_copied_only_if_istiod_would_use_it(address, config, is_copied):
    gateway = attached.waypoint(traffic="all")[0]
    gateway["spec"]["listeners"][0]["allowedRoutes"] = {"namespaces": {"from": "All"}}
    gateway["status"]["addresses"] = [{"type": "IPAddress", "value": address}]
    labels = {"istio.io/use-waypoint": "wp", "istio.io/use-waypoint-namespace": "shop"}
    machine = kube_objects.kube_object(
        "WorkloadEntry", "vm", "vms", labels=labels, spec={"address": "10.9.0.1"}
    )
    places = namespace("shop", {"a": "b"}), namespace("vms"), system("east", {"a": "b"})
    mesh = mesh_of(ours(), *places, config_map(config), *put_all(gateway, machine))
    assert any(key[1:] == ("gateways", "shop", "wp") for key in mesh.east.mirrored) == is_copied


def test_a_full_mirror_changes_no_name_that_it_does_not_serve(monkeypatch):
    monkeypatch.setattr(sizes, "MIRROR_PODS", MIRROR_PODS._replace(value=6))
    mesh = mesh_of(ours(), twin(BY_RULE), flat=True, global_names=False)
    change(mesh, "north", twin(BY_RULE))
    scale(mesh, "west", 9)
    assert len(real_addresses(mesh)) <= 6
    assert (mesh.percent(TWIN), len(mesh.targets(TWIN))) == ({"north": 100}, 2)


def headless_with_sidecars(*east, **options):
    own = ours(clusterIP="None"), sidecar("old", "reviews", "10.7.0.1")
    return mesh_of(*own, *east, global_names=False, **options)


def test_mutual_tls_of_a_headless_service_is_at_risk_only_if_envoys_would_get_the_peer():
    assert headless_with_sidecars(flat=True).east.codes(SERVICE) != ["Sidecars"]
    assert headless_with_sidecars(CLUSTER_LOCAL, flat=True).east.codes(SERVICE) == ["Sidecars"]
