"""To write an address is not to own it: what gateways and peers get of entries, slices and waypoints."""

import pytest

from peerd.model.address import NetworkMode, ip_text, parse_ip
from peerd.model.changes import AllocationChange, PeerChange
from peerd.model.federation import Allocation, DataPlaneAddress, Freshness, PeerInfo, PeerView
from peerd.model.kube.meta import ObjectKey
from tests.support.builders import kube_objects
from tests.support.builders.random_tenants import (
    AMBIENT,
    NEW,
    OLD,
    OWN_POD,
    SIDECAR,
    exported,
    own_pod,
    written,
)
from tests.support.oracles.ztunnel_choice import Client, Ztunnel
from tests.support.rigs.clusters import namespace, pod, put, remote_gateway
from tests.support.rigs.tenants import TENANT, Neighbours

POD, NODE, SERVICE, MACHINE, OUTSIDE = "10.0.0.2", "172.18.0.2", "10.96.0.200", "10.9.0.1", "192.0.2.77"
PEERS_POD, RATES = "10.2.0.1", "shop/rates.shop.mesh.internal"
MACHINES = namespace(TENANT, {"peerd.io/machines": "true"})


def east(*objects, ranges=""):
    cluster = Neighbours(endpoint_ranges=tuple(ranges.split())).east
    cluster.apply(objects)
    return cluster


def behind_gateway(cluster, owner=TENANT):
    groups = (each for name, each in cluster.gateway_endpoints.items() if name.startswith(f"{owner}/"))
    return {ip_text(each.address) for group in groups for place in group.places for each in place.endpoints}


def problem(cluster, code):
    (found,) = [each for each in cluster.diagnostics.values() if each.code == code]
    return found


def called(cluster, destination):
    client = Client(network="east", namespace="nobody", cluster="east", node="n1")
    return Ztunnel(cluster.addresses.values()).request(client, destination, 80)


@pytest.mark.parametrize(
    ("way", "address"),
    [
        *((way, POD) for way in ("entry", "sidecar", "inline", "slice", "reference", "waypoint")),
        ("sidecar", NODE),
        ("sidecar", SERVICE),
        ("waypoint", NODE),
        ("entry", "::ffff:a00:2"),
    ],
)
def test_the_gateway_leads_to_an_address_of_others_only_with_the_setting_that_status_names(way, address):
    cluster = east(MACHINES, *exported(way, address), ranges=f"{TENANT}=0.0.0.0/0 ::/0")
    assert behind_gateway(cluster) <= {OWN_POD}
    assert TENANT not in str(cluster.flat_exports)
    assert not any(each.capacity for each in cluster.exports.values() if each.namespace == TENANT)
    assert (
        "--endpoint-ranges"
        in problem(cluster, "ForeignWaypoint" if way == "waypoint" else "ForeignAddress").fix
    )
    assert ip_text(parse_ip(address)) in behind_gateway(east(*exported(way, address), ranges=f"{TENANT}=any"))


@pytest.mark.parametrize(
    ("way", "address", "machines", "ranges", "leads"),
    [
        ("entry", OUTSIDE, False, "", False),
        ("entry", OUTSIDE, True, "", True),
        ("entry", OUTSIDE, True, f"{TENANT}=198.18.0.0/16", False),
        ("entry", OUTSIDE, False, "shop=192.0.2.0/24", False),
        ("entry", "127.0.0.1", True, "", False),
        ("sidecar", OUTSIDE, True, "", False),
        ("sidecar", OUTSIDE, False, "192.0.2.0/24", True),
        ("sidecar", OUTSIDE, False, f"{TENANT}={OUTSIDE}", True),
        ("sidecar", "127.0.0.1", False, "0.0.0.0/0", False),
        ("sidecar", "169.254.0.9", False, "0.0.0.0/0", False),
        ("sidecar", "127.0.0.1", False, "127.0.0.0/8", True),
        ("entry", MACHINE, True, "", False),
    ],
)
def test_an_address_outside_the_cluster_needs_an_operator(way, address, machines, ranges, leads):
    cluster = east(*[MACHINES][:machines], *exported(way, address), ranges=ranges)
    assert (address in behind_gateway(cluster)) == leads
    assert leads or "--endpoint-ranges" in problem(cluster, "AddressNotAllowed").fix
    at_home = called(cluster, f"door.{TENANT}.svc.cluster.local")
    assert address in {ip_text(each.workload.addresses[0]) for each in at_home}


@pytest.mark.provokes("ForeignAddress")
def test_the_gateway_follows_an_address_from_one_owner_to_the_next():
    cluster = east(*exported("entry", OWN_POD), own_pod("p", {}, AMBIENT))
    assert behind_gateway(cluster) == {OWN_POD}
    cluster.apply([pod("new", "new", OWN_POD)])
    assert behind_gateway(cluster) == set()


@pytest.mark.provokes("ForeignWaypoint")
def test_a_tenant_cannot_borrow_the_waypoint_of_others_or_pass_as_another_network():
    assert behind_gateway(east(*exported("waypoint", SERVICE))) == set()
    assert behind_gateway(east(*exported("sidecar", NODE, network="far"))) == {OWN_POD}


def test_a_pod_on_the_hosts_network_does_not_open_the_ports_of_its_node():
    tree = kube_objects.pod("host", "door", NODE, namespace=TENANT, ambient=False)
    tree["metadata"]["labels"] |= SIDECAR
    tree["spec"]["hostNetwork"] = True
    assert behind_gateway(east(*exported("sidecar", OWN_POD), put("Pod", tree))) == {OWN_POD}


@pytest.mark.provokes("AddressNotAllowed")
def test_an_older_entry_does_not_take_a_machine_from_a_namespace_with_a_better_right():
    cluster = east(MACHINES, *exported("entry", MACHINE, created=OLD), ranges="bank=10.9.0.0/24")
    assert MACHINE in behind_gateway(cluster, "bank") - behind_gateway(cluster)
    assert [each.workload.namespace for each in called(cluster, MACHINE)] == ["bank"]


def test_a_slice_may_lead_local_callers_to_a_foreign_pod_but_does_not_change_it():
    before, after, uid = east(), east(*exported("reference", POD)), "east//Pod/bank/ledger-1"
    assert (after.addresses[uid], after.flat_exports) == (before.addresses[uid], before.flat_exports)
    (by_name,), (direct,) = called(after, f"door.{TENANT}.svc.cluster.local"), called(after, POD)
    assert (by_name.path, by_name.identities, by_name.port) == (
        direct.path,
        direct.identities,
        direct.port,
    )
    assert direct.workload.uid == uid


@pytest.mark.parametrize("home", ["east", "elder"])
@pytest.mark.parametrize("way", ["slice", "entry", "inline", "address"])
def test_a_written_address_does_not_remove_a_peers_pod_from_its_name(home, way):
    spec = {"hosts": ["own.example"], "addresses": [PEERS_POD], "resolution": "DNS"}
    entry, mesh = written("ServiceEntry", "own", {}, {}, spec, created=OLD), Neighbours()
    mesh.apply(home, [entry] if way == "address" else exported(way, PEERS_POD, created=OLD))
    assert [each.workload.cluster_id for each in called(mesh.east, "rates.shop.mesh.internal")] == ["near"]


@pytest.mark.parametrize("home", ["east", "elder"])
@pytest.mark.parametrize("state", ["ready", "lost", "terminating"])
def test_only_a_ready_pod_keeps_its_address_against_a_peers_ready_pod(home, state):
    tree = kube_objects.pod("old", "door", PEERS_POD, namespace=TENANT, ready=state != "lost")
    tree["metadata"] |= {"deletionTimestamp": NEW} if state == "terminating" else {}
    mesh = Neighbours()
    mesh.apply(home, [*exported("slice", OUTSIDE), put("Pod", tree)])
    assert any(each.cluster_id == "near" for each in mesh.east.workloads_of(RATES)) == (state != "ready")


@pytest.mark.parametrize("address", [OUTSIDE, "198.51.100.20"], ids=["our newer machine", "a gateway"])
def test_an_entry_in_a_peers_cluster_takes_no_calls_to_an_address_that_we_know(address):
    mesh = Neighbours()
    mesh.apply("east", exported("entry", OUTSIDE))
    mesh.apply("elder", exported("inline", address))
    (imported,) = mesh.east.workloads_of(f"{TENANT}/inline.{TENANT}.mesh.internal")
    assert imported.network_mode is NetworkMode.HOST_NETWORK


def test_an_old_entry_does_not_take_the_gateway_that_a_peer_announces():
    link, address = ObjectKey("istio-system", "south"), DataPlaneAddress("IPAddress", OUTSIDE, 15008)
    view = PeerView(
        link, PeerInfo("south", "south", "cluster.local", "s", addresses=(address,)), Freshness.FRESH
    )
    entry = exported("entry", OUTSIDE, created=OLD, network="south")
    cluster = east(remote_gateway("south", "south"), PeerChange(link, view), *entry)
    there = (each for each in cluster.addresses.values() if each.addresses == (parse_ip(OUTSIDE),))
    (found,) = [each.uid for each in there if each.network_mode is NetworkMode.STANDARD]
    assert found.startswith("NetworkGateway/")


@pytest.mark.provokes("RecordedAddressTaken")
@pytest.mark.parametrize("address", [POD, SERVICE, NODE])
def test_a_tenant_cannot_record_an_address_of_the_cluster_for_its_own_global_name(address):
    host, cluster = f"door.{TENANT}.mesh.acme", east(*exported("entry", OUTSIDE))
    cluster.apply([AllocationChange(host, Allocation(parse_ip(address), b""))])
    assert f"{TENANT}/{host}" not in cluster.addresses
    assert host in problem(cluster, "RecordedAddressTaken").message
