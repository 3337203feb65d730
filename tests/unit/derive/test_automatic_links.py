"""An automatic link is only a member's word: it ranks below links that an operator wrote (decision D48)."""

import pytest

from peerd.model.address import Workload
from peerd.model.changes import PeerChange
from peerd.model.federation import DataPlaneAddress, Freshness, PeerInfo, PeerView
from peerd.model.kube.meta import ObjectKey
from tests.support.builders.kube_objects import kube_object
from tests.support.rigs.clusters import Cluster, pod, put, remote_gateway, system

NORTH = ObjectKey("istio-system", "istio-remote-peer-north")
WESTS, NORTHS, POD = "203.0.113.7", "203.0.113.66", "10.0.0.5"


def east(network, written, announced=None):
    """East has a machine on west's network, a written link to west, and an automatic link to north."""
    entry = kube_object("WorkloadEntry", "ledger", "shop", spec={"address": "10.9.0.1", "network": "west"})
    marks = {"peerd.io/generated": "true", "topology.istio.io/cluster": "north"}
    automatic = remote_gateway(NORTH.name, network, written, labels=marks)
    objects = [pod("web-1", "web", POD), put("WorkloadEntry", entry), remote_gateway("west", "west", WESTS)]
    cluster = Cluster("east", [system("east"), *objects, automatic])
    if announced is not None:
        address = DataPlaneAddress("Hostname", announced, 15008, 15012)
        info = PeerInfo("north", network, "cluster.local", "lineage", addresses=(address,))
        cluster.apply([PeerChange(NORTH, PeerView(NORTH, info, Freshness.FRESH))])
    return cluster


def gateways(cluster):
    return {name.split("/")[2] for name in cluster.addresses if name.startswith("NetworkGateway/")}


def ways(cluster):
    workloads = (each for each in cluster.addresses.values() if isinstance(each, Workload))
    return {each.name: each.network_gateway for each in workloads if each.name in {"ledger", "web-1"}}


@pytest.mark.parametrize("network", ["west", "east", "north"])
def test_a_link_whose_cluster_never_answered_changes_nothing(network):
    cluster = east(network, NORTHS)
    assert gateways(cluster) == {WESTS}
    assert ways(cluster) == ways(east("north", NORTHS))


@pytest.mark.parametrize("network", ["west", "east"])
def test_a_member_does_not_become_the_gateway_of_our_network_or_of_a_written_links(network):
    assert ways(east(network, NORTHS, NORTHS)) == ways(east("north", NORTHS))


@pytest.mark.parametrize("address", ["localhost", "web.shop.svc.cluster.local", "169.254.0.7", POD])
def test_a_member_cannot_lead_calls_to_our_own_cluster(address):
    assert gateways(east("north", address, address)) == {WESTS}


@pytest.mark.provokes("GatewayAddressTaken")
def test_a_member_cannot_claim_the_address_of_a_written_link():
    cluster = east("west", WESTS, WESTS)
    assert "GatewayAddressTaken" in cluster.codes(f"Gateway/{NORTH}")


def test_only_the_address_that_the_cluster_itself_announces_is_used():
    assert gateways(east("north", NORTHS, NORTHS)) == {WESTS, NORTHS}
    assert gateways(east("north", "198.51.100.1", NORTHS)) == {WESTS, NORTHS}
