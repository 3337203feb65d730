"""Global ServiceEntries: which label counts, what is exported, and which problems are reported (D25)."""

import pytest

from tests.support.reported import Reported
from tests.support.rigs.clusters import Cluster, namespace, pod, service, system
from tests.unit.derive.builders import GLOBAL, manifest

POD = pod("l", "legacy", "10.1.0.1")


def entry(name="legacy", labels=GLOBAL, **spec):
    spec = {
        "hosts": ["b.example.org", "a.example.org"],
        "resolution": "STATIC",
        "ports": [
            {"number": 80, "name": "http", "protocol": "HTTP"},
            {"number": 53, "name": "dns", "protocol": "UDP"},
        ],
        "workloadSelector": {"labels": {"app": "legacy"}},
    } | spec
    return manifest("ServiceEntry", name, spec, labels=labels)


def cluster(*objects):
    return Cluster("west", [system("west"), *objects])


def test_a_service_entry_is_exported_like_a_service():
    export = cluster(entry(), POD).exports["shop/legacy"]
    assert (export.global_host, export.local_host) == (
        "legacy.shop.mesh.internal",
        "legacy.shop.svc.cluster.local",
    )
    assert [port.number for port in export.ports] == [80]
    assert [part.healthy for part in export.capacity] == [1]
    assert export.identities == ("spiffe://cluster.local/ns/shop/sa/legacy",)
    assert not export.takeover


@pytest.mark.provokes("NameHasDots")
def test_a_name_with_dots_is_reported():
    assert "NameHasDots" in cluster(entry("legacy.v1"), POD).codes("ServiceEntry/shop/legacy.v1")


def test_the_label_of_a_namespace_applies_only_to_services():
    assert cluster(namespace("shop", GLOBAL), entry(labels={})).exports == {}


def test_a_service_of_the_same_name_comes_first():
    export = cluster(entry(), service("legacy", GLOBAL, ports=(8443,))).exports["shop/legacy"]
    assert [port.number for port in export.ports] == [8443]


@pytest.mark.provokes("ResolutionNone")
def test_an_entry_without_endpoints_of_its_own_is_reported_and_not_exported():
    west = cluster(entry(resolution="NONE"))
    assert west.exports == {}
    assert "ResolutionNone" in west.codes("ServiceEntry/shop/legacy")


def test_endpoints_outside_the_mesh_are_reported():
    west = cluster(entry(), pod("l", "legacy", "10.1.0.1", ambient=False))
    assert west.codes("ServiceEntry/shop/legacy") == ["NamespaceOutsideMesh"]
    assert west.exports["shop/legacy"].capacity == ()


def test_an_unknown_scope_is_reported():
    west = cluster(entry(labels={"solo.io/service-scope": "globl"}))
    assert west.problems("ServiceEntry/shop/legacy") == [Reported("InvalidKeyValue", "'globl'")]
    assert west.exports == {}
