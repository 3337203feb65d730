"""Two linked clusters in mode addon. Each gets a waypoint and a Pod that calls."""

import os

import pytest

from tests.real import sample
from tests.real.clusters import at_once, offered, until
from tests.real.with_istiod import shop


@pytest.fixture(scope="session")
def pair():
    contexts = os.environ.get("PEERD_TEST_ISTIOD", "")
    if not contexts:
        pytest.skip("needs two linked clusters in mode addon: ISTIOD=east,west")
    east, west = clusters = [offered(each) for each in contexts.split(",")]
    east.link_to(west)
    at_once(sample.remove, clusters)
    try:
        at_once(_install, clusters)
        yield clusters
    finally:
        at_once(sample.remove, clusters)


def _install(cluster):
    sample.install(cluster, 0, [])
    waypoint = shop.gateway(shop.WAYPOINT, "istio-waypoint", name="mesh", port=15008, protocol="HBONE")
    until(lambda: cluster.get("serviceaccount", "default"), "the namespace has its account")
    cluster.apply(waypoint, shop.pod(shop.CLIENT, "client"))
    cluster.settle(until(lambda: cluster.get("deployment", shop.WAYPOINT), "istiod makes the waypoint"))
    shop.ready(cluster, shop.CLIENT)
