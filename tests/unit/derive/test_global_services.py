"""Global services between two clusters: names, endpoints, takeover, routing, staleness, conflicts."""

import msgspec
import pytest

from peerd.model.address import (
    LoadBalancing,
    Mode,
    NamespacedHostname,
    NetworkAddress,
    Port,
    Scope,
    TunnelProtocol,
)
from peerd.model.changes import ImportChange, PeerChange
from peerd.model.federation import FederationScope
from peerd.model.kube.meta import ObjectKey
from tests.support.reported import Reported
from tests.support.rigs.clusters import Cluster, gone, node, pod, remote_gateway, service, system
from tests.unit.derive.builders import GLOBAL, GLOBAL_ONLY, LOCAL, NAME, east, gateway, linked, manifest, west

CLUSTER_ONLY = {"solo.io/service-scope": "cluster"}
ALLOW_TAKEOVER = {"peering.peerd.io/allow-takeover": "true"}
LINK = ObjectKey("istio-system", "west")
SAN = "spiffe://cluster.local/ns/shop/sa/reviews"
PREFER_NETWORK = LoadBalancing((Scope.NETWORK,), Mode.FAILOVER)
OWN_POD = pod("own", "reviews", "10.4.0.1")


def remote(cluster, name=NAME):
    return [workload for workload in cluster.workloads_of(name) if workload.network != cluster.network]


def capacities(cluster):
    return sorted((workload.network, workload.capacity) for workload in remote(cluster))


# --- the exporting cluster ---


@pytest.mark.provokes("NamespaceOutsideMesh")
def test_an_export_is_a_summary_of_healthy_ambient_endpoints_by_locality():
    """Only ready endpoints count, but the identities of unready endpoints are exported too (decision D27)."""
    cluster = west(
        node("n1", "us", "us-1"),
        node("n2", "us", "us-2"),
        pod("a", "reviews", "10.5.1.1", node="n1"),
        pod("b", "reviews", "10.5.1.2", node="n1"),
        pod("c", "reviews", "10.5.1.3", node="n2"),
        pod("unready", "reviews", "10.5.1.4", node="n2", ready=False, account="other"),
        pod("outside", "reviews", "10.5.1.5", node="n2", ambient=False, account="nobody"),
        pods=0,
        ports=(80, 443),
        created="2026-02-03T00:00:00Z",
    )
    export = cluster.exports["shop/reviews"]
    assert (export.global_host, export.local_host) == (
        NAME.removeprefix("shop/"),
        LOCAL.removeprefix("shop/"),
    )
    places = [(part.network, part.locality.zone, part.healthy) for part in export.capacity]
    assert places == [("west", "us-1", 2), ("west", "us-2", 1)]
    assert export.identities == ("spiffe://cluster.local/ns/shop/sa/other", SAN)
    assert [port.number for port in export.ports] == [80, 443]
    assert (export.scope, export.takeover) == (FederationScope.GLOBAL, False)
    assert export.created == "2026-02-03T00:00:00Z"
    assert cluster.problems("Service/shop/reviews") == [Reported("NamespaceOutsideMesh", "of outside")]


def test_replacing_a_pod_does_not_change_the_export():
    cluster = west()
    cluster.world.apply([gone("Pod", "shop", "reviews-0"), pod("reviews-9", "reviews", "10.5.0.9")])
    assert cluster.world.work()
    assert cluster.world.commit().exports == ()


def test_one_changed_pod_costs_the_same_among_ten_as_among_five_hundred():
    """peerd adjusts the sums instead of counting all Pods again (decision D3)."""
    runs = []
    for count in (10, 500):
        cluster = west(*[pod(f"p{i}", "reviews", f"10.6.{i // 250}.{i % 250 + 1}") for i in range(count)])
        before = cluster.world.transformations
        cluster.apply([pod("p1", "reviews", "10.6.0.2", ready=False)])
        runs.append(cluster.world.transformations - before)
        assert sum(part.healthy for part in cluster.exports["shop/reviews"].capacity) == count + 1
    assert runs[0] == runs[1]


def test_the_exporting_cluster_serves_the_global_name_itself():
    """The receiving ztunnel looks up the request's authority as a host name."""
    cluster = west()
    served = cluster.service(NAME)
    assert [address.network for address in served.addresses] == ["west", "west"]
    assert served.canonical
    assert served.subject_alt_names == ()
    assert [(port.service_port, port.target_port) for port in served.ports] == [(80, 8080)]
    members = cluster.workloads_of(NAME)
    assert [member.name for member in members] == ["reviews-0", "reviews-1"]
    by_service = {entry.service: entry.ports for entry in members[0].services}
    assert by_service[NAME] == by_service[LOCAL]


def test_a_name_is_not_served_before_its_address_is_recorded():
    cluster = Cluster("west")
    cluster.apply([system("west"), service("reviews", GLOBAL), OWN_POD], allocate=False)
    assert cluster.wanted_hosts == {"reviews.shop.mesh.internal": "global"}
    assert NAME not in cluster.addresses
    assert cluster.workloads_of(NAME) == []
    cluster.apply([])
    assert cluster.service(NAME).addresses
    assert len(cluster.workloads_of(NAME)) == 1


# --- the importing cluster ---


def test_an_imported_name_has_all_that_double_hbone_needs():
    """Double HBONE needs a local VIP, identities, a remote workload and a gateway workload (istio 57395)."""
    exporter = west(node("n1", "us", "us-1"), pod("x", "reviews", "10.5.0.50", node="n1"), pods=0)
    cluster = linked(east(), exporter)
    served = cluster.service(NAME)
    assert {address.network for address in served.addresses} == {"east"}
    assert served.subject_alt_names == (SAN,)
    assert served.load_balancing == PREFER_NETWORK
    (workload,) = cluster.workloads_of(NAME)
    # This value must not change: a new version of peerd must not rename old workloads.
    assert workload.uid == "autogen.west.shop.reviews.2d4cc035"
    assert (workload.addresses, workload.network, workload.cluster_id) == ((), "west", "west")
    assert (workload.tunnel_protocol, workload.trust_domain) == (TunnelProtocol.HBONE, "")
    assert (workload.locality.zone, workload.capacity) == ("us-1", 1)
    assert workload.network_gateway.destination == NetworkAddress("west", b"\xc6\x33\x64\x14")
    (gateway_address,) = [
        each for name, each in cluster.addresses.items() if name.startswith("NetworkGateway/")
    ]
    assert (gateway_address.network, gateway_address.service_account) == ("west", "eastwest")
    assert gateway_address.namespace == "istio-system"
    assert LOCAL not in cluster.addresses


def test_scaling_changes_only_one_workload():
    cluster, exporter = east(), west()
    linked(cluster, exporter)
    exporter.apply([pod("more", "reviews", "10.5.0.60")])
    linked(cluster, exporter)
    (workload,) = remote(cluster)
    assert workload.capacity == 3
    assert cluster.changed == {workload.uid}


def test_host_names_of_a_gateway_count_and_each_address_counts_once():
    addresses = ("198.51.100.20", "198.51.100.20", "gw.example.org")
    link = gateway("istio-remote", *addresses, name="west", labels={"topology.istio.io/network": "west"})
    workloads = remote(linked(east(link), west(pods=3)))
    capacities = [(type(each.network_gateway.destination), each.capacity) for each in workloads]
    assert sorted(capacities, key=str) == [(NamespacedHostname, 1), (NetworkAddress, 2)]


def test_a_remote_workload_has_a_number_for_a_named_target_port():
    """ztunnel never chooses a remote workload whose target port is 0 (wire-contract §3.3)."""
    ports = [{"name": "web", "port": 80, "targetPort": "web"}]
    named = manifest("Service", "reviews", {"selector": {"app": "reviews"}, "ports": ports}, labels=GLOBAL)
    with_port = pod("a", "reviews", "10.5.0.8", ports={"web": 8081})
    for exporter, target in ((west(), 8080), (west(named, with_port), 80)):
        (workload,) = remote(linked(east(named), exporter))
        assert workload.services[0].ports == (Port(80, target),)


def test_each_locality_is_a_workload_and_the_gateways_labels_fill_gaps():
    """One workload per locality keeps the weights correct if there are several zones (istio 56355)."""
    exporter = west(node("n1", "us", "us-1"), pod("a", "reviews", "10.5.0.8", node="n1"))
    labels = {"topology.kubernetes.io/region": "eu", "topology.kubernetes.io/zone": "eu-9"}
    workloads = remote(linked(east(labels=labels), exporter))
    places = sorted((each.locality.region, each.locality.zone, each.capacity) for each in workloads)
    assert places == [("eu", "eu-9", 2), ("us", "us-1", 1)]


def test_nothing_imported_is_exported_again():
    assert linked(east(), west()).exports == {}


@pytest.mark.provokes("NoGatewayIntoNetwork")
def test_a_peer_without_a_gateway_address_is_reported():
    cluster = linked(east(addresses=()), west())
    assert remote(cluster) == []
    assert Reported("NoGatewayIntoNetwork", "'west'") in cluster.problems("Gateway/istio-system/west")


# --- takeover ---


@pytest.mark.parametrize("labels", [GLOBAL, {}, CLUSTER_ONLY])
def test_an_exporter_cannot_take_over_a_local_name(labels):
    """Only the importing cluster can allow a takeover (decision D23)."""
    cluster = linked(east(service("reviews", labels)), west(labels=GLOBAL_ONLY))
    assert cluster.service(LOCAL).subject_alt_names == ()
    assert cluster.workloads_of(LOCAL) == []


def test_a_users_service_entry_of_that_name_does_not_change():
    entries = [
        manifest(
            "ServiceEntry",
            f"mine-{number}",
            {
                "hosts": [name.removeprefix("shop/")],
                "addresses": [f"192.0.2.{number}"],
                "resolution": "STATIC",
                "ports": [{"number": 80, "name": "http", "protocol": "HTTP"}],
            },
        )
        for number, name in enumerate((NAME, LOCAL))
    ]
    cluster = linked(east(*entries, annotations=ALLOW_TAKEOVER), Cluster("west", [system("west")]))
    before = dict(cluster.addresses)
    assert linked(cluster, west(labels=GLOBAL_ONLY)).addresses == before
    assert cluster.wanted_hosts == {}


# --- routing ---


@pytest.mark.parametrize(
    ("distribution", "expected"),
    [
        ("PreferNetwork", PREFER_NETWORK),
        ("PreferClose", LoadBalancing((Scope.NETWORK, Scope.REGION, Scope.ZONE), Mode.FAILOVER)),
        ("PreferRegion", LoadBalancing((Scope.REGION,), Mode.FAILOVER)),
        ("Any", None),
        ("", PREFER_NETWORK),
        ("Nonsense", PREFER_NETWORK),
    ],
)
def test_the_distribution_applies_to_the_global_name_in_both_clusters(distribution, expected):
    exporter = west(annotations={"networking.istio.io/traffic-distribution": distribution})
    assert exporter.service(NAME).load_balancing == expected
    assert linked(east(), exporter).service(NAME).load_balancing == expected
    reported = Reported("InvalidKeyValue", "'Nonsense'") in exporter.problems("Service/shop/reviews")
    assert reported == (distribution == "Nonsense")


# --- staleness (decision D21) ---


def north(pods=4):
    """Return a third cluster with a newer Service of the same name."""
    endpoints = [pod(f"n{i}", "reviews", f"10.7.0.{i + 1}", account="northern") for i in range(pods)]
    newer = service("reviews", GLOBAL, ports=(80, 90), created="2026-05-01T00:00:00Z")
    return Cluster("north", [system("north"), newer, *endpoints])


def linked_to_both(*, west_first=True):
    cluster = east(remote_gateway("north", "north", "198.51.100.30"))
    peers = [("west", west()), ("north", north())]
    for name, peer in peers if west_first else peers[::-1]:
        cluster.pull(name, peer)
    return cluster


def test_two_peers_can_serve_one_name_and_their_order_does_not_matter():
    cluster = linked_to_both()
    assert capacities(cluster) == [("north", 4), ("west", 2)]
    assert cluster.service(NAME).subject_alt_names == ("spiffe://cluster.local/ns/shop/sa/northern", SAN)
    assert cluster.addresses == linked_to_both(west_first=False).addresses


# --- conflicts (decision D32) ---


def test_a_remote_workload_has_the_ports_that_both_the_name_and_its_cluster_have():
    older = service("reviews", GLOBAL, ports=(80, 9000), created="2025-01-01T00:00:00Z")
    workloads = remote(linked_to_both()) + remote(linked(east(older), west()))
    assert {tuple(port.service_port for port in each.services[0].ports) for each in workloads} == {(80,)}


# --- what may be imported (decision D23) ---


def test_identities_outside_the_peers_trust_domain_are_refused():
    exporter = west()
    cluster = linked(east(), exporter)
    identities = ("spiffe://other.local/ns/shop/sa/reviews",)
    changed = msgspec.structs.replace(exporter.exports["shop/reviews"], identities=identities)
    cluster.apply([ImportChange(LINK, "shop/reviews", changed)])
    assert NAME not in cluster.addresses


def test_services_of_a_peer_are_not_served_before_its_peer_info_is_known():
    cluster, exporter = east(), west()
    cluster.apply([ImportChange(LINK, name, export) for name, export in exporter.exports.items()])
    assert NAME not in cluster.addresses
    linked(cluster, exporter)
    assert NAME in cluster.addresses
    cluster.apply([PeerChange(LINK, None)])
    assert NAME not in cluster.addresses
