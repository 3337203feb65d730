"""The rows of docs/reference/features.md that are the same in both modes."""

import pytest

from peerd.model.changes import IstiodChange
from peerd.model.keys import BRIDGE, CLUSTER_NAMES, EXPORT_TO
from peerd.model.mode import RunMode
from tests.support.oracles.through_istiod import SAFE
from tests.support.rigs.clusters import Cluster, remote_gateway, service, system
from tests.support.rigs.routing import SERVICE, Mesh, behind_waypoint, reviews, shop, steered
from tests.unit.derive.builders import GLOBAL, waypoint
from tests.unit.derive.sidecars import AMBIENT, GATEWAY, SIDECAR, USES_WAYPOINT, east

pytestmark = pytest.mark.parametrize("mode", [RunMode.ADDON, RunMode.STANDALONE])
HOST, OLD = "old.shop.mesh.internal", "Service/shop/old"


def exporter(mode, notes, *objects, labels=GLOBAL, **settings):
    pin = {"peering.peerd.io/issuer-sha256": "e" * 64}
    link = remote_gateway(
        "east", "east-net", "203.0.113.8", labels={"topology.istio.io/cluster": "east"}, annotations=pin
    )
    exported = service("old", labels, annotations=notes)
    own = IstiodChange(SAFE), system("west-net"), GATEWAY, link
    return Cluster("west", [*own, exported, *objects], mode=mode, **settings)


def test_a_restricted_export_has_no_bridge_and_no_port_for_sidecars(mode):
    unrestricted = exporter(mode, {BRIDGE.name: "*"}, SIDECAR)
    assert unrestricted.gateway_bridges
    assert unrestricted.exports["shop/old"].sidecars
    west = exporter(mode, {BRIDGE.name: "*", EXPORT_TO.name: "east"}, SIDECAR)
    assert not west.gateway_bridges
    assert not west.exports["shop/old"].sidecars
    assert {"BridgeWithExportTo", "Sidecars"} <= set(west.codes(OLD))
    assert not any(BRIDGE.name in problem.fix for problem in west.problems(OLD))


def test_the_gateway_admits_only_the_chosen_cluster(mode):
    west = exporter(mode, {EXPORT_TO.name: "east"}, AMBIENT)
    assert {each.audience.names for each in west.gateway_clusters.values()} == {("east",)}


def test_a_waypoint_takes_away_the_name_of_a_cluster(mode):
    for labels, exists in ((GLOBAL, True), (GLOBAL | USES_WAYPOINT, False)):
        west = exporter(mode, {CLUSTER_NAMES.name: "true"}, AMBIENT, waypoint(), labels=labels)
        assert (f"west.{HOST}:80" in west.gateway_clusters) == exists
        assert ("NameBypassesWaypoint" in west.codes(OLD)) != exists


@pytest.mark.provokes("BridgeSkipsNames")
def test_only_the_whole_service_has_a_bridge(mode):
    west = exporter(mode, {CLUSTER_NAMES.name: "true", BRIDGE.name: "*"}, SIDECAR)
    assert "BridgeSkipsNames" in west.codes(OLD)
    for host, is_bridged in ((HOST, True), (f"west.{HOST}", False)):
        assert (
            bool(west.gateway_endpoints[west.gateway_clusters[f"{host}:80"].endpoints].bridge) == is_bridged
        )


def test_no_bridge_leads_into_another_trust_domain(mode):
    for domain, is_called in (("cluster.local", True), ("west.example", False)):
        west = exporter(mode, {BRIDGE.name: "*"}, SIDECAR, trust_domain=domain)
        assert bool(east(west, mode=mode).workloads_of(f"shop/{HOST}")) == is_called


def test_weights_are_refused_behind_our_waypoint_and_for_calls_that_stay_on_the_node(mode):
    for objects, code in (
        (behind_waypoint("east"), "SteeringBehindWaypoint"),
        ([*reviews("east"), steered(spec={"internalTrafficPolicy": "Local"})], "SteeringStaysOnNode"),
    ):
        mesh = Mesh([IstiodChange(SAFE), shop(weights="east=1,west=1"), *objects], mode=mode)
        is_steered = mode.has_istiod and code == "SteeringBehindWaypoint"  # test_peer_waypoints.py
        assert (code in mesh.east.codes(SERVICE)) != is_steered
