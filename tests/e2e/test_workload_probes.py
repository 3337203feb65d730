"""Calls leave Pods that have died without a word from their control plane. The gateway is a real Envoy."""

from tests.support.rigs.gateways import GatewayCluster
from tests.support.waiting import PATIENCE


async def test_only_the_service_whose_pods_are_all_dead_leaves_the_cluster(new_peerd):
    east, west = (new_peerd(name, GatewayCluster) for name in ("east", "west"))
    for cluster in (east, west):
        await cluster.deploy("reviews", 10)
        await cluster.deploy("ratings", 20, 21)
        cluster.own_gateway(1)
        cluster.settings["probe_failover"] = True
        await cluster.start()
    gateway = await west.replica(1)
    east.link_through(west, 1)
    await east.connect()

    def in_west():
        return {
            name
            for name in ("reviews", "ratings")
            if east.discovery.remote(f"shop/{name}.shop.mesh.internal")
        }

    await gateway.until_logged(3, route="exported", code=200)
    await east.discovery.until(lambda: in_west() == {"reviews", "ratings"}, PATIENCE, "both services")
    assert not any(each.served for each in west.receivers.values())
    for number in (10, 20):
        await west.receivers.pop(f"{west.block}.{number}").stop()
    await east.discovery.until(lambda: in_west() == {"ratings"}, PATIENCE, "only ratings")
