"""A database outside Kubernetes is shared through the waypoint of the one cluster that reaches it."""

import pytest

from tests.support.builders.databases import DATABASE, DATABASES, ORDINARY_DATABASE, entry, without_selector
from tests.support.builders.kube_objects import kube_object, service
from tests.support.oracles.istiod_webhook import refusals
from tests.support.oracles.through_istiod import manifests
from tests.support.rigs.addon import for_envoys
from tests.support.rigs.two_waypoints import GLOBAL, linked, write

OF_A_POD = {"addresses": ["10.1.0.1"], "targetRef": {"kind": "Pod", "namespace": "shop", "name": "reviews-1"}}


@pytest.mark.parametrize("case", DATABASES)
def test_the_global_name_leads_to_the_peer_and_there_to_the_database(case):
    trees, dialled = DATABASES[case]
    east, west = linked(west=trees)
    assert for_envoys(east, DATABASE, 5432)
    written = manifests(west.generated)["ServiceEntry/shop/autogen.shop.orders"]
    assert not refusals("ServiceEntry", written)
    spec = written["spec"]
    endpoints = spec.get("endpoints") or [
        tree["spec"] for tree in trees if tree["metadata"]["labels"] == spec["workloadSelector"]["labels"]
    ]
    (port,) = spec["ports"]
    usual = port.get("targetPort", port["number"])
    assert {f"{to['address']}:{to.get('ports', {}).get(port['name'], usual)}" for to in endpoints} == dialled
    assert (spec["resolution"] == "STATIC") == (case == "addresses")
    assert "subjectAltNames" not in spec, "the database has no identity of the mesh"
    assert not west.codes(f"{trees[0]['kind']}/shop/orders")


def test_nobody_calls_or_probes_an_entry_by_an_ordinary_name_that_its_cluster_lacks():
    east, _ = linked([service("orders", GLOBAL, ports=[{"name": "tcp", "port": 5432}])], [entry("DNS")])
    assert not for_envoys(east, ORDINARY_DATABASE, 5432)
    assert DATABASE in {probed.host for probed in east.probed_services.values()}


@pytest.mark.provokes("EndpointsNotShared", "GlobalNameNeedsSelector")
@pytest.mark.parametrize(
    ("trees", "code"),
    [
        ([entry("DYNAMIC_DNS", ["*.example.com"])], "EndpointsNotShared"),
        (without_selector(OF_A_POD), "EndpointsNotShared"),
        (without_selector(OF_A_POD, GLOBAL), "GlobalNameNeedsSelector"),
    ],
    ids=["a wildcard", "a Pod in a slice", "with an ordinary name"],
)
def test_a_global_name_that_would_lead_nowhere_is_not_offered(trees, code):
    east, west = linked(west=trees)
    assert not for_envoys(east, DATABASE, 5432)
    assert code in west.codes(f"{trees[0]['kind']}/shop/orders")


@pytest.mark.provokes("ExternalNameDoesNotResolve")
def test_an_external_name_for_a_name_that_only_the_mesh_knows_is_reported():
    east, _ = linked(west=[entry("DNS")])
    for name, space, target, is_dead in (
        ("orders", "shop", DATABASE, True),
        ("db", "other", f"{DATABASE}.", True),
        ("db", "other", "reviews.shop.svc.cluster.local", False),
        ("db", "other", "shop.example.com", False),
    ):
        write(
            east, kube_object("Service", name, space, spec={"type": "ExternalName", "externalName": target})
        )
        assert ("ExternalNameDoesNotResolve" in east.codes(f"Service/{space}/{name}")) == is_dead
