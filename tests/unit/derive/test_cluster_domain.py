"""The DNS domains of a cluster and its peers can differ from cluster.local (setting `cluster-domain`)."""

import pytest

from tests.support.rigs.clusters import Cluster, pod, remote_gateway, service, system
from tests.unit.derive.builders import GLOBAL_ONLY, NAME


def cluster(name, domain, *more):
    objects = [system(name), service("reviews", GLOBAL_ONLY), pod("a", "reviews", "10.1.0.1"), *more]
    return Cluster(name, objects, domain=domain)


def test_local_names_have_the_domain_of_the_cluster():
    east = cluster("east", "k8s.example")
    assert "shop/reviews.shop.svc.k8s.example" in east.addresses
    assert NAME in east.addresses
    assert east.exports["shop/reviews"].local_host == "reviews.shop.svc.k8s.example"
    assert not [name for name in east.addresses if name.endswith(".svc.cluster.local")]


@pytest.mark.provokes("TakeoverOtherDomain")
@pytest.mark.parametrize(
    ("here", "there"),
    [("k8s.example", "k8s.example"), ("cluster.local", "k8s.example"), ("k8s.example", "cluster.local")],
)
def test_clusters_with_different_domains_share_only_global_names(here, there):
    east = cluster("east", here, remote_gateway("west", "west", "198.51.100.20"))
    east.pull("west", cluster("west", there))
    same = here == there
    assert len(east.workloads_of(NAME)) == 2
    assert len(east.workloads_of(f"shop/reviews.shop.svc.{here}")) == (2 if same else 1)
    assert f"shop/reviews.shop.svc.{there}" in east.addresses or not same
    problems = [each.object for each in east.diagnostics.values() if each.code == "TakeoverOtherDomain"]
    assert problems == ([] if same else ["Service/shop/reviews"])
