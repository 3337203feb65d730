"""North dies, the others forget it, and a new north joins. This computer must reach the gateways."""

import asyncio

import pytest

from tests.real import sample
from tests.real.clusters import GATEWAYS, SYSTEM, at_once
from tests.real.empty import wipe
from tests.real.joined.later import HBONE, PEERS, address_of, admits, ca_of, ten_and_ten
from tests.real.joined.streams import streaming
from tests.real.joined.team import SERVERS
from tests.real.operators import ROLES
from tests.real.with_istiod import shop
from tests.support.builders.identities import material
from tests.support.rigs.documented import commands

FAR = "far"
"""A Service with Pods only in north."""


def _kill(cluster):
    """Its mesh gets no time to say goodbye."""
    cluster.kubectl("delete", "deployments,replicasets", "--all", "--cascade=orphan", namespace=SYSTEM)
    cluster.kubectl(
        "delete", "pods", "--selector=pod-template-hash", "--grace-period=1", "--wait=false", namespace=SYSTEM
    )


def _rebuild(team):
    """Give north a new Istio, with a root of its own."""
    wipe(team.north)
    team.install_istio(team.north)
    team.open_shop(team.north)


def _call_north(team):
    team.north.apply(shop.service(FAR, shop.EVERYWHERE, SERVERS))
    shop.expect(team.east, [(shop.ordinary(FAR), "/", {})], [200], "one")


def _call_a_new_global_name(cluster):
    """Some releases of istiod miss each new ServiceEntry once a cluster has left the mirrors' Secret."""
    with cluster.applied(shop.service("late", shop.WITH_GLOBAL_NAME, SERVERS)):
        shop.expect(cluster, [(sample.host("late"), "/", {})], [200], "one")


def _gateway_pods(*clusters):
    """Open tunnels end with these."""
    return {pod["metadata"]["uid"] for cluster in clusters for pod in cluster.pods(*cluster.gateways())}


@pytest.mark.timeout(1800)
def test_a_lost_cluster_is_forgotten_and_a_new_one_takes_its_name(team, tmp_path):
    east, west, north = team.clusters
    stolen = material(ca_of(north, tmp_path / "stolen"))
    doors = [(address_of(cluster, north), port) for cluster in (east, west) for port in (HBONE, PEERS)]
    (forget,) = commands("docs/start/add-to-istio.md", "Forget a lost cluster")
    with east.applied(shop.service(FAR, shop.EVERYWHERE)), streaming(ten_and_ten(team)) as streams:
        _call_north(team)
        assert all(asyncio.run(admits(*door, stolen)) for door in doors)
        with streams.step("north dies and is forgotten"):
            _kill(north)
            before = _gateway_pods(east, west)
            works = lambda: team.run_seeing(ROLES[:2], forget), lambda: _rebuild(team)
            plan, _ = at_once(lambda work: work(), works)
            still_open = before & _gateway_pods(east, west)
            admitting = [door for door in doors if asyncio.run(admits(*door, stolen))]
            for cluster in (east, west):
                assert not cluster.items(GATEWAYS, "--selector=topology.istio.io/cluster=north", "-A")
            assert "north" not in str(east.get("service", FAR)["status"])
        with streams.step("a new north joins"):
            team.join()
            _call_north(team)
    assert f"no remaining cluster serves {shop.ordinary(FAR)}" in plan
    assert (still_open, admitting) == (set(), [])
    assert not any(asyncio.run(admits(*door, stolen)) for door in doors)
    at_once(_call_a_new_global_name, (east, west))
