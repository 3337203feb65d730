"""Gateways can call all exported services, and no others."""

import pytest

from peerd.derive.gateways.gateway_config import listeners, preference
from peerd.derive.gateways.gateway_endpoints import Member, places, ranked
from peerd.model.address import Locality, Scope
from peerd.model.gateway_config import (
    GatewayEndpoint,
    GatewayEndpoints,
    GatewayLocation,
    GatewayPlace,
    ListenerKind,
)
from tests.support.reported import Reported
from tests.support.rigs.clusters import (
    Cluster,
    gone,
    namespace,
    node,
    pod,
    remote_gateway,
    service,
    sidecar,
    system,
)
from tests.unit.derive.builders import GLOBAL, HBONE, MEMBER, NAME, gateway, manifest, segment, waypoint

EDS = "shop/reviews:80"
USES_WAYPOINT = {**GLOBAL, "istio.io/use-waypoint": "wp"}
POD = pod("a", "reviews", "10.0.0.1")


def own_gateway(*addresses, name="eastwest", port=15008, expose_istiod=None):
    labels = {"istio.io/expose-istiod": expose_istiod} if expose_istiod is not None else {}
    listener = {**HBONE, "port": port}
    return gateway("istio-eastwest", *addresses, name=name, listeners=[listener], labels=labels)


def endpoints(cluster, name=EDS):
    """Return the endpoints of each zone as pairs: (last byte of the address, weight)."""
    return {
        place.locality.zone: [(each.address[-1], each.weight) for each in place.endpoints]
        for place in cluster.gateway_endpoints[name].places
    }


def west(*objects, labels=GLOBAL, **fields):
    own = [system("west"), namespace("shop"), service("reviews", labels, **fields)]
    return Cluster("west", [*own, *objects])


def test_both_names_of_a_service_lead_to_its_pods():
    """This holds even if this cluster takes over no names (D25)."""
    cluster = west(POD, pod("b", "reviews", "10.0.0.2"))
    names = {name: each.endpoints for name, each in cluster.gateway_clusters.items()}
    assert names == {"reviews.shop.mesh.internal:80": EDS, "reviews.shop.svc.cluster.local:80": EDS}
    assert endpoints(cluster) == {"": [(1, 1), (2, 1)]}
    cluster.apply([service("reviews")])
    assert (cluster.gateway_clusters, cluster.gateway_endpoints) == ({}, {})


def behind(cluster, port):
    """Return the name of the endpoint set that serves *port* of the global name."""
    return cluster.gateway_clusters[f"reviews.shop.mesh.internal:{port}"].endpoints


def test_peers_cannot_remove_endpoints_of_our_ports():
    """A peer's older Service has fewer ports, so the global name loses a port."""
    older = Cluster(
        "third", [system("elsewhere"), service("reviews", GLOBAL, created="2020-01-01T00:00:00Z")]
    )
    cluster = west(remote_gateway("third", "elsewhere", "198.51.100.30"), POD, ports=(80, 9000))
    before = dict(cluster.gateway_endpoints)
    assert endpoints(cluster, behind(cluster, 9000)) == {"": [(1, 1)]}
    cluster.pull("third", older)
    assert [each.service_port for each in cluster.service(NAME).ports] == [80]
    assert cluster.gateway_endpoints == before


@pytest.mark.provokes("SystemNamespaceNotShared")
def test_a_service_that_is_not_exported_has_no_name():
    services = [service("ratings"), service("x", GLOBAL, namespace="istio-system")]
    cluster = Cluster("west", [system("west"), *services])
    assert (cluster.gateway_clusters, cluster.gateway_endpoints) == ({}, {})


@pytest.mark.parametrize(
    "other",
    [
        pod("b", "reviews", "10.0.0.2", ready=False),
        pod("b", "reviews", "10.0.0.2", ambient=False),
        pod("b", "ratings", "10.0.0.2"),
        sidecar("b", "reviews", "10.0.0.2"),
    ],
    ids=["unready", "outside ambient", "another service's", "sidecar"],
)
def test_only_ready_ambient_pods_of_the_service_are_endpoints(other):
    assert endpoints(west(POD, other)) == {"": [(1, 1)]}


def test_a_service_without_pods_has_empty_endpoints():
    """The gateway knows the name, but has no endpoint for it, so it answers 503."""
    assert endpoints(west()) == {}


def test_endpoints_are_grouped_by_zone():
    nodes = [node("n1", "us", "us-1"), node("n2", "us", "us-2")]
    pods = [pod("a", "reviews", "10.0.0.1", node="n1"), pod("b", "reviews", "10.0.0.2", node="n2")]
    assert endpoints(west(*nodes, *pods)) == {"us-1": [(1, 1)], "us-2": [(2, 1)]}


def test_ports_share_their_endpoints_unless_a_pod_lacks_one():
    ports = [{"port": number, "name": f"p{number}", "targetPort": f"p{number}"} for number in (80, 81, 82)]
    reviews = manifest("Service", "reviews", {"selector": {"app": "reviews"}, "ports": ports}, labels=GLOBAL)

    def serving(name, ip, *numbers):
        return pod(name, "reviews", ip, ports={f"p{number}": number for number in numbers})

    cluster = west(reviews, serving("a", "10.0.0.1", 80, 81), serving("b", "10.0.0.2", 80, 81))
    assert behind(cluster, 80) == behind(cluster, 81) != behind(cluster, 82)
    assert endpoints(cluster, behind(cluster, 81)) == {"": [(1, 1), (2, 1)]}
    assert endpoints(cluster, behind(cluster, 82)) == {}
    cluster.apply([serving("b", "10.0.0.2", 80, 82)])
    by_port = [endpoints(cluster, behind(cluster, port))[""] for port in (80, 81, 82)]
    assert by_port == [[(1, 1), (2, 1)], [(1, 1)], [(2, 1)]]
    assert len(cluster.gateway_endpoints) == 3


def waypoint_with_pods(*numbers, name="wp", address=""):
    """Return a waypoint as istiod deploys it. The Gateway's *address* defaults to a host name."""
    labels = {
        "gateway.networking.k8s.io/gateway-name": name,
        "app": name,
        "istio.io/dataplane-mode": "none",
    }
    managed = {"gateway.istio.io/managed": "istio.io-mesh-controller"}
    ready = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    pods = [
        manifest(
            "Pod",
            f"{name}-{number}",
            {"serviceAccountName": name},
            labels=labels,
            status={**ready, "podIP": f"10.0.1.{number}"},
        )
        for number in numbers
    ]
    cluster_ip = address or f"10.96.9.{len(name)}"
    return [
        waypoint(address or f"{name}.shop.svc.cluster.local", name),
        service(name, managed, ports=(15008,), clusterIP=cluster_ip),
        *pods,
    ]


@pytest.mark.parametrize("address", ["", "10.96.9.1"], ids=["by name", "by address"])
def test_a_service_with_a_waypoint_is_only_reached_through_it(address):
    """The service's traffic distribution does not apply to the waypoint's Pods (D30)."""
    objects = [*waypoint_with_pods(7, 8, address=address), POD]
    cluster = west(*objects, labels=USES_WAYPOINT, trafficDistribution="PreferClose")
    assert endpoints(cluster) == {"": [(7, 1), (8, 1)]}
    assert cluster.gateway_endpoints[EDS].prefers == ()
    cluster.apply([gone("Pod", "shop", "wp-7"), gone("Pod", "shop", "wp-8")])
    assert endpoints(cluster) == {}


@pytest.mark.provokes("WaypointDown")
def test_a_waypoint_leads_to_pods_outside_ambient_too():
    pods = [pod("a", "reviews", "10.0.0.1", ambient=False), sidecar("b", "reviews", "10.0.0.2")]
    cluster = west(*pods, *waypoint_with_pods(7), labels=USES_WAYPOINT)
    export = cluster.exports["shop/reviews"]
    assert [each.healthy for each in export.capacity] == [2]
    assert export.identities == ("spiffe://cluster.local/ns/shop/sa/wp",)
    assert cluster.problems("Service/shop/reviews") == []

    cluster.apply([gone("Pod", "shop", "wp-7")])
    assert cluster.exports["shop/reviews"].capacity == ()
    assert cluster.problems("Service/shop/reviews") == [Reported("WaypointDown", "shop/wp")]


def test_a_canary_waypoint_gets_its_share_whatever_its_size():
    waypoints = [*waypoint_with_pods(1, 2), *waypoint_with_pods(9, name="new")]
    labels = {**USES_WAYPOINT, "istio.io/use-waypoint-canary": "new"}
    cluster = west(*waypoints, labels=labels, annotations={"istio.io/use-waypoint-canary-weight": "20"})
    weights = dict(endpoints(cluster)[""])
    assert weights[1] == weights[2]
    assert weights[1] + weights[2] == 4 * weights[9]


def test_a_gateway_has_a_listener_for_each_address():
    """The HBONE port comes from the Gateway's listener. Port 15012 is opened only if a label asks for it."""
    cluster = Cluster("west", [own_gateway("192.0.2.1", port=15443, expose_istiod="15012")])
    assert {(each.kind, each.bind, each.port) for each in cluster.gateway_listeners.values()} == {
        (kind, bind, port)
        for kind, port in ((ListenerKind.HBONE, 15443), (ListenerKind.PEERS, 15012))
        for bind in ("0.0.0.0", "::", "192.0.2.1")
    }
    cluster.apply([own_gateway()])
    assert {each.kind for each in cluster.gateway_listeners.values()} == {ListenerKind.HBONE}
    cluster.apply([gone("Gateway", "istio-system", "eastwest")])
    assert cluster.gateway_listeners == {}


def test_each_gateway_has_its_own_listeners():
    gateways = [own_gateway(name="a"), own_gateway(name="b", port=15999)]
    configured = Cluster("west", gateways).gateway_listeners.values()
    ports = {each.group: each.port for each in configured if each.bind == "0.0.0.0"}
    assert ports == {"gateway/istio-system/a/0.0.0.0": 15008, "gateway/istio-system/b/0.0.0.0": 15999}


@pytest.mark.provokes("ExposedPortInvalid")
@pytest.mark.parametrize("value", ["", "yes", "0", "65536", "-1", "１５", "15012.0"])
def test_a_label_with_an_invalid_port_is_reported(value):
    cluster = Cluster("west", [own_gateway(expose_istiod=value)])
    assert {each.kind for each in cluster.gateway_listeners.values()} == {ListenerKind.HBONE}
    assert cluster.problems("Gateway/istio-system/eastwest") == [Reported("ExposedPortInvalid", repr(value))]


@pytest.mark.provokes("ExposedPortInUse")
def test_one_port_for_both_listeners_is_reported():
    """Envoy would accept only one of the two listeners."""
    cluster = Cluster("west", [own_gateway(expose_istiod="15008")])
    assert cluster.problems("Gateway/istio-system/eastwest") == [
        Reported("ExposedPortInUse", "15008", "HBONE")
    ]


@pytest.mark.parametrize("class_name", ["istio-remote", "istio-east-west", "istio-waypoint"])
def test_gateways_of_other_classes_have_no_listeners(class_name):
    """istio-remote describes the gateway of another cluster.

    istio-east-west is the class of open source Istio, so istiod configures those gateways.
    """
    assert Cluster("west", [gateway(class_name)]).gateway_listeners == {}


def test_listeners_have_unique_names():
    """Envoy requires unique listener names."""
    by_name = listeners(own_gateway(expose_istiod="15012").object)
    assert set(by_name) == {each.name for each in by_name.values()}
    assert "gateway/istio-system/eastwest/0.0.0.0/hbone" in by_name


def test_an_address_counts_once_with_its_larger_weight():
    one, two = b"\x0a\0\0\1", b"\x0a\0\0\2"
    (place,) = places([Member(one, weight=2), Member(one, weight=5), Member(two, weight=5)])
    assert place.endpoints == (GatewayEndpoint(one, 15008, 1), GatewayEndpoint(two, 15008, 1))


def test_weights_stay_in_proportion_within_what_envoy_accepts():
    (place,) = places([Member(b"\x0a\0\0\1", weight=4_000_000_000), Member(b"\x0a\0\0\2", weight=3)])
    assert [each.weight for each in place.endpoints] == [65_535, 1]
    assert place.locality == Locality()


@pytest.mark.parametrize(
    ("distribution", "prefers"),
    [
        ("PreferClose", (Scope.REGION, Scope.ZONE)),
        ("prefersamezone", (Scope.REGION, Scope.ZONE)),
        ("PreferSameNode", (Scope.REGION, Scope.ZONE, Scope.SUBZONE, Scope.NODE)),
        ("PreferRegion", (Scope.REGION,)),
        ("PreferNetwork", ()),
        ("Any", ()),
        ("", ()),
    ],
)
def test_the_distribution_of_the_service_says_what_is_near(distribution, prefers):
    """The preferences omit network and cluster, because these are the same for all endpoints (D26)."""
    assert preference(distribution) == prefers
    assert west(POD, trafficDistribution=distribution).gateway_endpoints[EDS].prefers == prefers


def test_nodes_are_distinguished_only_if_a_service_asks_for_it():
    members = [Member(bytes((10, 0, 0, n)), node=f"node-{n}") for n in range(4)]
    assert len(places(members, (Scope.REGION, Scope.ZONE))) == 1
    assert [each.node for each in places(members, (Scope.NODE,))] == ["node-0", "node-1", "node-2", "node-3"]


CLOSE = (Scope.REGION, Scope.ZONE)


@pytest.mark.parametrize(
    ("prefers", "gateway_location", "priorities"),
    [
        (CLOSE, GatewayLocation(Locality("r1", "a")), [0, 0, 1, 2]),
        (CLOSE, GatewayLocation(Locality("r1", "x")), [0, 0, 0, 1]),
        (CLOSE, GatewayLocation(Locality("r9", "a")), [0, 0, 0, 0]),
        ((Scope.REGION,), GatewayLocation(Locality("r2", "z")), [1, 1, 1, 0]),
        ((*CLOSE, Scope.SUBZONE, Scope.NODE), GatewayLocation(Locality("r1", "a"), "n2"), [1, 0, 2, 3]),
        ((), GatewayLocation(Locality("r1", "a")), [0, 0, 0, 0]),
    ],
)
def test_places_are_ranked_by_the_leading_preferences_that_they_share(prefers, gateway_location, priorities):
    """As in ztunnel, a zone matches only within the same region. Envoy needs priorities without gaps."""
    where = (("r1", "a", "n1"), ("r1", "a", "n2"), ("r1", "b", "n3"), ("r2", "a", "n4"))
    places = tuple(GatewayPlace(Locality(region, zone), (), each) for region, zone, each in where)
    result = ranked(GatewayEndpoints(EDS, places, prefers), gateway_location)
    assert [place.priority for place in result.places] == priorities


def test_an_alias_leads_to_our_oldest_service():
    labels = GLOBAL | {"public": "www"}
    old = "2026-01-01T00:00:00Z"
    services = [service("aaa", labels, created="2026-02-02T00:00:00Z"), service("zzz", labels, created=old)]
    aliases = segment("{labels['public']}.acme.example")
    cluster = Cluster("west", [system("west", MEMBER), aliases, *services])
    assert cluster.gateway_clusters["www.acme.example:80"].endpoints == "shop/zzz:80"
    cluster.apply([service("zzz", GLOBAL, created=old)])
    assert cluster.gateway_clusters["www.acme.example:80"].endpoints == "shop/aaa:80"
    cluster.apply([gone("Service", "shop", "aaa")])
    assert "www.acme.example:80" not in cluster.gateway_clusters
