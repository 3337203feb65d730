"""Proxies get an address that they can use for each mix of IP families, or the status says why not."""

import pytest

from peerd.model.address import ip_text
from peerd.model.routing import Probed, ProbedAddress
from peerd.status.service_conditions import service_conditions
from tests.support.builders import kube_objects
from tests.support.rigs.addon import GUARDED, ORDINARY, Addon, for_envoys, mesh_of, ours, peer_mirrors, routed
from tests.support.rigs.clusters import pod, put, service
from tests.support.rigs.hop import hop_of_addon
from tests.support.rigs.routing import ADDRESSES, FAILING, GOOD, SERVICE
from tests.unit.derive.builders import waypoint

V4, V6 = "IPv4", "IPv6"
POD_IPS = {V4: "10.2.0.1", V6: "fd00:2::1"}
CLUSTER_IPS = {V4: "10.1.0.1", V6: "fd00:1::1"}
WEST = "Gateway/istio-system/west"
GATEWAY_V4, GATEWAY_V6, GATEWAY_NAME = ADDRESSES["west"], "2001:db8::20", "gw.example.org"


def reviews(*families):
    addresses = [CLUSTER_IPS[family] for family in families]
    return ours(ipFamilies=list(families), clusterIP=addresses[0], clusterIPs=addresses)


def pod_with(name, app, *addresses, labels=None):
    tree = kube_objects.pod(name, app, addresses[0])
    tree["status"]["podIPs"] = [{"ip": address} for address in addresses]
    tree["metadata"]["labels"] |= labels or {}
    return put("Pod", tree)


def flat_mesh(local, of_peer, of_pod, *east):
    west = [reviews(*of_peer), pod_with("p", "reviews", *(POD_IPS[family] for family in of_pod))]
    return Addon(reviews(*local), *east, objects=lambda name: west if name == "west" else [], flat=True)


def routed_condition(mesh):
    conditions = service_conditions("east", [mesh.east.federation[f"shop/{ORDINARY}"]], {})
    return next((each.status, each.reason) for each in conditions if each.type.endswith("Routed"))


@pytest.mark.parametrize("of_pod", [(V4, V6), (V6, V4)], ids="-".join)
@pytest.mark.parametrize(
    ("local", "of_peer", "mirrored"),
    [
        ((V6, V4), (V6, V4), (V4, V6)),
        ((V4, V6), (V6, V4), (V4, V6)),
        ((V4,), (V6, V4), (V4, V6)),
        ((V6,), (V4, V6), (V6, V4)),
        ((V4, V6), (V6,), (V6,)),
        ((V6, V4), (V4,), (V4,)),
        ((V4,), (V6,), (V4,)),
        ((V6,), (V6,), (V6,)),
    ],
    ids="-".join,
)
def test_a_dual_stack_pod_is_listed_under_an_address_that_istiod_reads(local, of_peer, of_pod, mirrored):
    mesh = flat_mesh(local, of_peer, of_pod)
    ((_, part, endpoint, found),) = (each for west in peer_mirrors(mesh.east) for each in west.endpoints())
    assert [each["ip"] for each in found["status"]["podIPs"]] == [POD_IPS[family] for family in mirrored]
    assert (part["addressType"], endpoint["addresses"]) == (mirrored[0], [found["status"]["podIP"]])
    assert mesh.percent() == {"west": 100}


@pytest.mark.parametrize(("local", "other"), [(V4, V6), (V6, V4)])
def test_a_pod_without_the_family_of_our_service_gets_no_calls_and_the_status_says_so(local, other):
    mesh = flat_mesh([local], [other], [other])
    assert not mesh.targets()
    assert routed_condition(mesh)[0] == "False"
    assert "IPFamilyConflict" in mesh.east.codes(SERVICE)


@pytest.mark.parametrize(("local", "other"), [(V4, V6), (V6, V4)])
def test_probes_dial_a_dual_stack_pod_in_the_family_of_this_cluster(local, other):
    api_server = service("kubernetes", namespace="default", clusterIP=CLUSTER_IPS[local] + "0")
    mesh = flat_mesh([local], [other, local], [other, local], api_server)
    (probed,) = mesh.east.probed_endpoints.values()
    assert ip_text(probed.addresses[0]) == POD_IPS[local]


def envoy(*addresses):
    return pod_with("wp", "wp", *addresses, labels={"gateway.networking.k8s.io/gateway-name": "wp"})


def behind_waypoint(*addresses, more=()):
    """Only west has Pods. East's waypoint has these addresses."""
    west = [ours(), pod("p", "reviews", "10.2.0.1")]
    east = [ours(GUARDED), waypoint(), service("wp", ports=(15008,)), envoy(*addresses), *more]
    return mesh_of(*east, objects=lambda name: west if name == "west" else [], global_names=False)


def link(mesh, *results):
    """Give west's link these addresses, each with its health and the families that it resolves to."""
    tree = kube_objects.remote_gateway("west", "west", *(address for address, *_ in results))
    for address in tree["spec"]["addresses"]:
        address["type"] = "Hostname" if address["value"] == GATEWAY_NAME else "IPAddress"
    mesh.east.apply([put("Gateway", tree | {"status": {"addresses": tree["spec"]["addresses"]}})])
    probed = (
        ProbedAddress(f"[{host}]:15008" if ":" in host else f"{host}:15008", health, (), tuple(families))
        for host, health, *families in results
    )
    mesh.results("west", Probed(tuple(probed)))


@pytest.mark.provokes("EnvoysLackIpFamily", "GatewayLacksIpFamily")
@pytest.mark.parametrize(
    ("of_envoy", "gateway", "works"),
    [
        ([V6], [(GATEWAY_V4, GOOD)], False),
        ([V4], [(GATEWAY_V6, GOOD)], False),
        ([V6], [(GATEWAY_V6, GOOD)], True),
        ([V6, V4], [(GATEWAY_V4, GOOD)], True),
        ([V6], [(GATEWAY_V4, GOOD), (GATEWAY_V6, GOOD)], True),
        ([V6], [(GATEWAY_V4, GOOD), (GATEWAY_V6, FAILING)], False),
        ([V6], [(GATEWAY_NAME, GOOD, V4)], False),
        ([V6], [(GATEWAY_NAME, GOOD, V4, V6)], True),
        ([V6], [(GATEWAY_NAME, GOOD)], True),
    ],
)
def test_the_status_is_green_only_if_the_gateway_has_the_family_of_our_waypoint(of_envoy, gateway, works):
    mesh = behind_waypoint(*({V4: "10.3.0.2", V6: "fd00:3::2"}[family] for family in of_envoy))
    link(mesh, *gateway)
    assert routed_condition(mesh)[0] == str(works)
    assert ("EnvoysLackIpFamily" in mesh.east.codes(SERVICE)) is not works
    assert ("GatewayLacksIpFamily" in mesh.east.codes(WEST)) is not works
    assert for_envoys(mesh.east, ORDINARY), "an istiod that does not filter by family must keep the gateway"


def test_without_a_waypoint_ztunnels_keep_the_peer_and_only_a_route_makes_the_service_report():
    mesh = mesh_of(ours(), envoy("fd00:3::2"), global_names=False)
    assert (mesh.east.codes(SERVICE), mesh.east.codes(WEST)) == ([], ["GatewayLacksIpFamily"])
    mesh.east.apply([routed(ORDINARY)])
    assert "EnvoysLackIpFamily" in mesh.east.codes(SERVICE)
    assert mesh.percent() == {"west": 50, "north": 50}


def test_through_the_local_hop_envoys_need_no_gateway_of_their_family():
    mesh = behind_waypoint("fd00:3::2", more=hop_of_addon())
    assert mesh.of_envoys() == {"hop": 1}
    assert routed_condition(mesh)[0] == "True"
    assert not mesh.east.codes(SERVICE) + mesh.east.codes(WEST)
