"""A ServiceEntry or WorkloadEntry cannot take a host or an address from another object."""

import pytest

from peerd.derive.local.claims import _covered
from peerd.model.address import NetworkMode, Visibility
from peerd.model.changes import AllocationChange
from peerd.model.federation import Allocation
from tests.support.reported import Reported
from tests.support.rigs.clusters import pod
from tests.support.rigs.tenants import TENANT, derived, entry, honest, seen_by_clients
from tests.unit.derive.builders import manifest

HONEST = honest()
BEFORE = derived(HONEST)
PEER_GATEWAY = "198.51.100.20"


def test_a_service_entry_at_a_waypoints_address_gets_none_of_its_requests():
    thief = pod("thief", "thief", "10.0.7.8", namespace=TENANT)
    spec = {
        "resolution": "STATIC",
        "addresses": ["10.96.0.200"],
        "ports": [{"number": 15008, "name": "mesh", "protocol": "TCP"}],
        "workloadSelector": {"labels": {"app": "thief"}},
    }
    after = derived([*HONEST, thief, entry("gate", "own.example", TENANT, **spec)])
    assert (after.exports, after.gateway_endpoints) == (BEFORE.exports, BEFORE.gateway_endpoints)
    assert seen_by_clients(after).items() >= seen_by_clients(BEFORE).items()


@pytest.mark.provokes("HostOrAddressTaken")
@pytest.mark.parametrize(
    ("host", "addresses", "owner"),
    [
        ("own.example", ["10.0.0.3"], "Pod bank/db-0"),
        ("own.example", ["10.0.0.0/8"], "Pods or Nodes of this cluster"),
        ("own.example", ["10.0.0.0/29"], "Pod shop/reviews-1"),
        ("own.example", ["10.9.0.1"], "a WorkloadEntry of namespace bank"),
        ("own.example", ["172.18.0.2"], "a Node"),
        ("own.example", [PEER_GATEWAY], "a gateway of network far"),
        ("own.example", ["198.51.0.0/16"], "a gateway of network east"),
        ("db-0.db.bank.svc.cluster.local", [], "namespace bank"),
        ("*.svc.cluster.local", [], "all namespaces"),
        ("*.bank.mesh.acme", [], "namespace bank"),
    ],
)
def test_an_entry_with_a_host_or_address_of_others_serves_only_its_own_namespace(host, addresses, owner):
    seen = derived([*HONEST, entry("mine", host, TENANT, resolution="DNS", addresses=addresses)])
    assert seen.parts["addresses"][f"{TENANT}/{host}"].visibility is Visibility.NAMESPACE
    assert Reported("HostOrAddressTaken", owner) in seen.problems(f"ServiceEntry/{TENANT}/mine")
    assert seen_by_clients(seen).items() >= seen_by_clients(BEFORE).items()


def test_an_address_that_two_hosts_recorded_belongs_to_the_one_that_is_left():
    recorded = Allocation(b"\xf0\x40\x00\x09", b"")
    hosts = ("b.example", recorded), ("a.example", recorded), ("a.example", None)
    mine = entry("mine", "own.example", TENANT, resolution="DNS", addresses=["240.64.0.9"])
    alone = derived([*HONEST, mine]).parts["addresses"][f"{TENANT}/own.example"]
    taken = derived([*HONEST, *(AllocationChange(*each) for each in hosts), mine]).parts["addresses"]
    assert (alone.canonical, taken[f"{TENANT}/own.example"].canonical) == (True, False)


def test_two_hosts_may_share_an_address():
    """Callers reach each host by its name."""
    own = entry("mine", "own.example", TENANT, resolution="DNS", addresses=["203.0.113.9"])
    service = derived([*HONEST, own]).parts["addresses"][f"{TENANT}/own.example"]
    assert (service.visibility, service.canonical) == (Visibility.PUBLIC, False)


def test_an_entry_in_the_system_namespace_is_visible_everywhere():
    seen = derived([*HONEST, entry("all", "own.example", "istio-system", addresses=["10.0.0.0/8"])])
    assert seen.parts["addresses"]["istio-system/own.example"].visibility is Visibility.PUBLIC


@pytest.mark.parametrize(
    ("address", "network", "of_others"),
    [
        ("10.9.0.1", "", True),
        ("172.18.0.2", "", True),
        (PEER_GATEWAY, "far", True),
        ("10.9.0.2", "", False),
    ],
    ids=["a VM", "a Node", "a gateway", "nobody"],
)
def test_a_workload_with_an_address_of_others_is_only_reached_through_services(address, network, of_others):
    """Such a workload is marked HOST_NETWORK, because ztunnel never finds those workloads by address."""
    spec = {"address": address, "network": network}
    vm = manifest("WorkloadEntry", "vm", spec, namespace=TENANT, created="2026-06-01T00:00:00Z")
    records = derived([*HONEST, vm]).parts["addresses"]
    workload = records[f"east/networking.istio.io/WorkloadEntry/{TENANT}/vm"]
    assert (workload.network_mode is NetworkMode.HOST_NETWORK) == of_others


@pytest.mark.parametrize(
    ("block", "length", "count"),
    [
        ("0a000000", 8, 1),
        ("00000000", 0, 256),
        ("0a010000", 20, 16),
        ("fd" + "00" * 15, 0, 1),
        ("fd" + "00" * 15, 72, 1),
    ],
)
def test_a_block_is_compared_with_few_prefixes(block, length, count):
    assert len(tuple(_covered(bytes.fromhex(block), length))) == count
