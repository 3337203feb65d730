"""Which endpoints a cluster exports and imports when it shares a network with a peer (decisions D23, D31)."""

from collections import Counter

import msgspec
import pytest

from peerd.limits import GRADUAL_READERS
from peerd.model.address import Workload, WorkloadStatus, ip_text
from peerd.model.changes import ImportedWorkloadChange, PeerChange
from peerd.model.federation import DataPlaneAddress, Freshness, PeerInfo, PeerView
from peerd.model.kube.meta import ObjectKey
from tests.support.reported import Reported
from tests.support.rigs.clusters import Cluster, gone, pod, put, remote_gateway, service, system
from tests.support.rigs.worlds import finish
from tests.unit.derive.builders import GLOBAL, NAME, linked, manifest

PEER = ObjectKey("istio-system", "west")
POD = pod("r", "reviews", "10.1.0.1")


def west(*objects):
    return Cluster("west", [system("flat"), service("reviews", GLOBAL), *objects])


def east(*objects):
    gateway = remote_gateway("west", "flat", "198.51.100.20", labels={"topology.kubernetes.io/region": "eu"})
    return Cluster("east", [system("flat"), gateway, *objects])


def exported(cluster):
    (workload,) = cluster.flat_exports.values()
    return workload


def test_only_endpoints_of_global_services_are_exported_with_only_their_global_names():
    exporter = west(POD, service("other"), pod("o", "other", "10.1.0.2"))
    assert list(exporter.flat_exports) == ["west//Pod/shop/r"]
    assert [entry.service for entry in exported(exporter).services] == [NAME]
    assert exporter.flat_exports == exporter.segment_flat_exports
    exporter.apply([service("reviews")])
    assert exporter.flat_exports == {}


def test_a_pod_outside_ambient_is_not_exported_and_an_unready_one_is_unhealthy():
    exporter = west(pod("r", "reviews", "10.1.0.1", ambient=False))
    assert exporter.flat_exports == {}
    exporter.apply([pod("r", "reviews", "10.1.0.1", ready=False)])
    assert exported(exporter).status is WorkloadStatus.UNHEALTHY


def test_policies_and_gateways_of_the_exporter_are_not_exported():
    workload = exported(west(remote_gateway("own", "flat", "198.51.100.9"), POD))
    assert (workload.network_gateway, workload.waypoint, workload.authorization_policies) == (None, None, ())


def test_an_exported_endpoint_keeps_its_ports_if_a_third_cluster_has_others():
    third = Cluster(
        "third", [system("elsewhere"), service("reviews", GLOBAL, created="2020-01-01T00:00:00Z")]
    )
    link = remote_gateway("third", "elsewhere", "198.51.100.30")
    exporter = west(link, service("reviews", GLOBAL, ports=(80, 9000)), POD)
    before = exported(exporter)
    assert [port.service_port for port in before.services[0].ports] == [80, 9000]
    exporter.pull("third", third)
    assert exported(exporter) == before


def test_an_imported_endpoint_has_its_own_name_and_no_node():
    cluster = linked(east(), west(pod("r", "reviews", "10.1.0.1", node="n1")))
    (workload,) = cluster.workloads_of(NAME)
    assert workload.uid.startswith("autogenflat.west.shop.r.")
    assert len(workload.uid.rpartition(".")[2]) == 12
    assert (workload.name, workload.node) == (workload.uid, "")
    assert (workload.cluster_id, workload.network) == ("west", "flat")
    assert workload.locality.region == "eu"  # the Gateway's label is used if the peer sends no region


@pytest.mark.parametrize(
    "changes", [{"trust_domain": "other.local"}, {"cluster_id": "east"}, {"namespace": "istio-system"}]
)
def test_a_peer_cannot_export_workloads_of_others(changes):
    exporter = west(POD)
    cluster = linked(east(), exporter)
    workload = msgspec.structs.replace(exported(exporter), **changes)
    cluster.apply([ImportedWorkloadChange(PEER, workload.uid, workload)])
    assert cluster.workloads_of(NAME) == []


def test_endpoints_of_services_that_are_not_imported_are_ignored():
    limited = {"peering.peerd.io/import-namespaces": "other"}
    cluster = east(remote_gateway("west", "flat", "198.51.100.20", annotations=limited))
    linked(cluster, west(POD))
    assert [uid for uid in cluster.addresses if uid.startswith("autogenflat")] == []


MANY = GRADUAL_READERS.value + 10


def many_pods(count=MANY, app="reviews", block=1, **options):
    return [pod(f"{app}-{n}", app, f"10.{block}.0.{n + 1}", **options) for n in range(count)]


def two_large_services(**options):
    ratings = many_pods(app="ratings", block=2, **options)
    return west(*many_pods(**options), service("ratings", GLOBAL), *ratings)


def batches(cluster, change):
    """Derive *change*. Return the number of changed endpoints in each batch."""
    cluster.world.apply([change])
    sizes = []
    while not cluster.world.idle:
        commit = finish(cluster.world)
        cluster.take(commit)
        sizes.append(sum("autogenflat." in name for name, _ in commit.addresses))
    return sizes


def edited(address="198.51.100.20", **options):
    options.setdefault("labels", {"topology.kubernetes.io/region": "eu"})
    return remote_gateway("west", "flat", address, **options)


def test_each_large_service_of_a_drained_peer_changes_in_one_batch_of_its_own():
    """The copies are thousands of times heavier, so a service must never have only some of them."""
    ours = [
        [service(app, GLOBAL), *many_pods(1, app, at)] for at, app in enumerate(("reviews", "ratings"), 8)
    ]
    cluster = linked(east(*ours[0], *ours[1]), two_large_services())
    assert batches(cluster, edited(annotations={"solo.io/draining-weight": "50"})) == [MANY, MANY]


def gateway_ips(cluster):
    """Return the addresses of the gateway Workloads, and the gateway that each other Workload names."""
    workloads = [each for each in cluster.addresses.values() if isinstance(each, Workload)]
    known = {ip_text(each.addresses[0]) for each in workloads if each.uid.startswith("NetworkGateway/")}
    named = [ip_text(each.network_gateway.destination.address) for each in workloads if each.network_gateway]
    return known, named


@pytest.mark.parametrize("moves", [["198.51.100.21"], ["198.51.100.21", "198.51.100.20"]])
def test_a_moved_gateway_of_our_network_reaches_workloads_in_small_batches_and_is_always_known(moves):
    """Own Pods name this gateway too. The second move begins before the first is complete."""
    replicas = 20
    own = [each for app in range(20) for each in many_pods(replicas, f"own{app}", block=10 + app)]
    cluster = linked(east(*own), two_large_services())
    waiting = [edited(address) for address in moves]
    while waiting or not cluster.world.idle:
        cluster.world.apply([waiting.pop(0)] if waiting else [])
        before = Counter(gateway_ips(cluster)[1])
        cluster.take(finish(cluster.world))
        known, named = gateway_ips(cluster)
        assert (Counter(named) - before).total() <= GRADUAL_READERS.value + replicas
        assert len(named) == len(own) + 2 * MANY
        assert set(named) <= known
    assert set(named) == known == {moves[-1]}


def test_a_second_link_on_our_network_does_not_derive_the_workloads_again():
    def runs(count):
        cluster = linked(east(*many_pods(count, "own", block=9)), west(*many_pods(count)))
        before = cluster.world.transformations
        cluster.apply([remote_gateway("westmost", "flat", "198.51.100.30")])
        return cluster.world.transformations - before

    assert runs(100) == runs(10)


def test_endpoints_that_are_no_longer_allowed_leave_at_once():
    cluster = linked(east(), two_large_services())
    assert batches(cluster, edited(annotations={"peering.peerd.io/import-namespaces": "other"})) == [2 * MANY]


def test_the_cost_of_a_new_endpoint_or_a_note_on_the_gateway_does_not_grow_with_the_endpoints():
    def runs(count):
        exporter = west(*many_pods(count))
        cluster = linked(east(), exporter)
        before = cluster.world.transformations
        exporter.apply([pod("new", "reviews", "10.3.0.1")])
        cluster.pull("west", exporter)
        cluster.apply([edited(labels={"topology.kubernetes.io/region": "eu", "team": "blue"})])
        assert len(cluster.workloads_of(NAME)) == count + 1
        return cluster.world.transformations - before

    assert runs(100) == runs(10)


NODE = {
    "metadata": {"name": "n1"},
    "status": {"addresses": [{"type": "InternalIP", "address": "10.1.0.1"}]},
}


@pytest.mark.provokes("PodAddressesOverlap")
@pytest.mark.parametrize(
    ("own", "deleted"),
    [
        (put("Node", NODE), gone("Node", "", "n1")),
        (pod("host", "agent", "10.1.0.1"), gone("Pod", "shop", "host")),
    ],
    ids=["Node", "Pod"],
)
def test_an_imported_endpoint_with_an_address_of_this_cluster_is_not_used(own, deleted):
    cluster = linked(east(), west(POD))
    assert len(cluster.workloads_of(NAME)) == 1
    cluster.apply([own])
    assert cluster.workloads_of(NAME) == []
    assert Reported("PodAddressesOverlap", "10.1.0.1") in cluster.problems("Gateway/istio-system/west")
    cluster.apply([deleted])
    assert len(cluster.workloads_of(NAME)) == 1


def test_endpoints_of_an_expired_peer_are_removed():
    exporter = west(POD)
    cluster = linked(east(), exporter, Freshness.STALE)
    assert len(cluster.workloads_of(NAME)) == 1
    assert linked(cluster, exporter, Freshness.EXPIRED).workloads_of(NAME) == []


@pytest.mark.parametrize(("created", "gateways"), [("2025-06-01T00:00:00Z", 0), ("2026-06-01T00:00:00Z", 1)])
def test_a_peers_gateway_cannot_have_the_address_of_an_older_service_entry(created, gateways):
    """The peer announces its gateway's address. The link to the peer was created on 2026-01-01."""
    spec = {
        "hosts": ["api.example"],
        "addresses": ["10.96.9.1"],
        "ports": [{"number": 443, "name": "tls", "protocol": "TLS"}],
        "resolution": "STATIC",
    }
    entry = manifest("ServiceEntry", "api", spec, namespace="partners", created=created)
    cluster = Cluster("east", [system("flat"), remote_gateway("west", "flat"), entry])
    address = DataPlaneAddress("IPAddress", "10.96.9.1", 15008)
    info = PeerInfo("west", "flat", "cluster.local", "west", addresses=(address,))
    cluster.apply([PeerChange(PEER, PeerView(PEER, info, Freshness.FRESH))])
    assert len([name for name in cluster.addresses if name.startswith("NetworkGateway/")]) == gateways
    assert (Reported("GatewayAddressTaken", "10.96.9.1") in cluster.diagnostics.values()) == (not gateways)
