"""The cluster's segment: its domain, its alias templates, and mistakes in either (decision D25)."""

import pytest

from peerd.model.federation import FederationScope
from tests.support.reported import Reported
from tests.support.rigs.clusters import Cluster, gone, pod, remote_gateway, service, system
from tests.unit.derive.builders import GLOBAL, MEMBER, NAME, east, linked, segment

SCOPE = {"solo.io/service-scope": "segment"}


def member(*objects, labels=SCOPE):
    """Return cluster west with the Service `reviews`. *objects* must include the Segment."""
    return Cluster("west", [system("west", MEMBER), service("reviews", labels), *objects])


def hosts(cluster):
    export = cluster.exports["shop/reviews"]
    return {export.global_host, *export.aliases}


def test_a_cluster_uses_the_domain_of_its_segment_or_mesh_internal():
    cluster = member(segment())
    assert hosts(cluster) == {"reviews.shop.mesh.acme"}
    assert (cluster.info.segment, cluster.info.segment_domain) == ("acme", "mesh.acme")
    cluster.apply([segment(domain="mesh.corp")])
    assert {name for name in cluster.addresses if "mesh" in name} == {"shop/reviews.shop.mesh.corp"}
    cluster.apply([system("west")])
    assert hosts(cluster) == {"reviews.shop.mesh.internal"}


@pytest.mark.parametrize("domain", ["com", "local", "mesh.acme"])
def test_a_peers_domain_counts_only_if_this_cluster_lists_it(domain):
    exporter = member(segment(domain=domain), labels=GLOBAL)
    name = f"shop/reviews.shop.{domain}"
    assert name in exporter.addresses
    cluster = linked(east(), exporter)
    assert name not in cluster.addresses
    assert name in linked(east(segment(domain=domain)), exporter).addresses
    listed = {"peering.peerd.io/segment-domains": f"mesh.corp, {domain}"}
    cluster.apply([remote_gateway("west", "west", "198.51.100.20", annotations=listed)])
    assert name in cluster.addresses
    cluster.apply([remote_gateway("west", "west", "198.51.100.20")])
    assert name not in cluster.addresses


def test_services_of_scope_segment_are_visible_only_in_the_segment():
    exporter = member(segment())
    assert exporter.exports["shop/reviews"].scope is FederationScope.SEGMENT
    name = "shop/reviews.shop.mesh.acme"
    cluster = linked(east(segment()), exporter)
    assert name not in cluster.addresses
    cluster.apply([system("east", MEMBER)])
    assert name in cluster.addresses


@pytest.mark.provokes("SegmentUnusable")
def test_a_missing_segment_is_reported_on_the_namespace():
    cluster = Cluster("east", [system("east", MEMBER)])
    assert cluster.problems("Namespace/istio-system") == [Reported("SegmentUnusable", "acme", "not exist")]
    assert (cluster.info.segment, cluster.info.segment_domain) == ("acme", "mesh.internal")
    cluster.apply([segment(domain="")])
    assert cluster.problems("Namespace/istio-system") == [Reported("SegmentUnusable", "acme", "is empty")]
    cluster.apply([segment()])
    assert cluster.problems("Namespace/istio-system") == []


@pytest.mark.provokes("SegmentDomainInvalid")
@pytest.mark.parametrize(
    "domain", ["Mesh.Acme", "mesh.acme.", "*.acme", "svc.cluster.local", "cluster.local"]
)
def test_an_invalid_domain_is_reported_and_not_used(domain):
    cluster = member(segment(domain=domain))
    assert hosts(cluster) == {"reviews.shop.mesh.internal"}
    assert cluster.problems("Segment/istio-system/acme") == [Reported("SegmentDomainInvalid", repr(domain))]
    assert cluster.problems("Namespace/istio-system") == [Reported("SegmentUnusable", repr(domain))]
    cluster.apply([segment()])
    assert cluster.problems("Segment/istio-system/acme") == []


def test_aliases_follow_their_template():
    cluster = member(segment(), pod("r", "reviews", "10.1.0.1"))
    cluster.apply([segment("{service}.acme.example")])
    assert hosts(cluster) == {"reviews.shop.mesh.acme", "reviews.acme.example"}
    assert [workload.name for workload in cluster.workloads_of("shop/reviews.acme.example")] == ["r"]
    assert cluster.service("shop/reviews.acme.example").addresses
    cluster.apply([segment("{service}.acme.test")])
    assert hosts(cluster) == {"reviews.shop.mesh.acme", "reviews.acme.test"}
    assert "shop/reviews.acme.example" not in cluster.addresses
    cluster.apply([gone("Segment", "istio-system", "acme")])
    assert hosts(cluster) == {"reviews.shop.mesh.internal"}


def test_templates_of_other_segments_make_no_names():
    cluster = Cluster("east", [system("east"), segment("{service}.acme.example"), service("reviews", SCOPE)])
    assert hosts(cluster) == {NAME.removeprefix("shop/")}


@pytest.mark.provokes("AliasTemplateInvalid")
def test_an_invalid_template_is_reported_and_the_others_apply():
    cluster = member(segment("{service}.{oops}", "{service}.acme.example"))
    assert cluster.problems("Segment/istio-system/acme") == [Reported("AliasTemplateInvalid", "{oops}")]
    assert hosts(cluster) == {"reviews.shop.mesh.acme", "reviews.acme.example"}


@pytest.mark.provokes("AliasTaken")
def test_of_two_services_with_one_alias_the_older_one_gets_it():
    cluster = Cluster("east", [system("east", MEMBER), segment("www.acme.example")])
    services = [
        service("new", SCOPE, created="2026-03-01T00:00:00Z"),
        service("old", SCOPE, created="2026-02-01T00:00:00Z"),
    ]
    cluster.apply([*services, pod("new", "new", "10.1.0.1"), pod("old", "old", "10.1.0.2")])
    assert [workload.name for workload in cluster.workloads_of("shop/www.acme.example")] == ["old"]
    assert cluster.problems("Service/shop/new") == [Reported("AliasTaken", "www.acme.example", "shop/old")]
    cluster.apply([gone("Service", "shop", "old")])
    assert [workload.name for workload in cluster.workloads_of("shop/www.acme.example")] == ["new"]
    assert cluster.problems("Service/shop/new") == []
