"""A machine in another network reaches global names only through gateways (docs/optional/machines.md)."""

import pytest

from peerd.limits import MACHINE_NETWORKS
from peerd.model.changes import AllocationChange
from peerd.model.federation import Allocation
from peerd.model.mesh import Settings
from tests.support.oracles.ztunnel_choice import DOUBLE_HBONE, HBONE, Client, Ztunnel
from tests.support.rigs.clusters import namespace, pod, service, system
from tests.support.rigs.worlds import from_scratch
from tests.unit.derive.builders import GLOBAL, NAME, gateway, manifest

HOST = NAME.removeprefix("shop/")
ALLOWED = {"peerd.io/machines": "true"}


def world(labels=ALLOWED, networks=("vm-net",)):
    """Return a cluster with a global Service, and a machine in each of these networks."""
    machines = [
        manifest(
            "WorkloadEntry",
            f"machine-{number}",
            {"address": "198.51.100.5", "network": network, "serviceAccount": "legacy"},
            annotations={"ambient.istio.io/redirection": "enabled"},
        )
        for number, network in enumerate(networks)
    ]
    objects = [
        system("east-net"),
        namespace("shop", labels),
        gateway("istio-eastwest", "203.0.113.8", name="istio-eastwest"),
        service("reviews", GLOBAL),
        pod("reviews-1", "reviews", "10.0.0.1"),
        AllocationChange(HOST, Allocation(b"\xf0\x40\x00\x09", b"")),
    ]
    return from_scratch([*objects, *machines], Settings(cluster_id="east")).parts["addresses"]


def networks_of_the_name(records):
    return {address.network for address in records[NAME].addresses}


def test_a_machine_reaches_our_pods_through_our_gateway():
    (target,) = Ztunnel(world().values()).request(Client("vm-net", "shop"), HOST, 80)
    assert (target.path, target.problem, target.authority) == (DOUBLE_HBONE, "", f"{HOST}:80")
    assert target.outer == ("spiffe://cluster.local/ns/istio-system/sa/istio-eastwest",)
    assert target.identities == ("spiffe://cluster.local/ns/shop/sa/reviews",)


def test_our_own_workloads_still_call_pods_directly():
    (target,) = Ztunnel(world().values()).request(Client("east-net", "shop"), HOST, 80)
    assert (target.path, target.problem, target.workload.name) == (HBONE, "", "reviews-1")


@pytest.mark.parametrize(("labels", "network"), [({}, "vm-net"), (ALLOWED, "east-net"), (ALLOWED, "")])
def test_a_workload_entry_changes_nothing_where_no_operator_allows_machines(labels, network):
    """Even where machines are allowed, an entry on the cluster's own network changes nothing."""
    records = world(labels, [network])
    assert networks_of_the_name(records) == {"east-net"}
    assert records["east//Pod/shop/reviews-1"].network_gateway is None
    assert not [name for name in records if name.startswith("NetworkGateway/")]


def test_machines_can_be_in_a_limited_number_of_networks():
    """The number is limited because every global name needs an address in each network."""
    records = world(networks=[f"vm-{number}" for number in range(MACHINE_NETWORKS.value + 1)])
    assert len(networks_of_the_name(records)) == 1 + MACHINE_NETWORKS.value
