"""A peerd of the last release and today's link both ways, as during the upgrade of a mesh."""

import asyncio

import pytest

from peerd.status.conditions import CONNECTED
from tests.support.builders.kube_objects import GLOBAL
from tests.support.rigs.istiod_cluster import linked
from tests.support.rigs.last_release import unpack

REVIEWS, CART = "reviews.shop.mesh.internal", "shop/cart.shop.mesh.internal"


async def until_called(cluster, replica, name, peer):
    """Wait until the cluster's ztunnel has an endpoint of *name* in *peer*."""
    ztunnel = await cluster.client(replica)

    def clusters():
        workloads = ztunnel.workloads.values()
        return {each.cluster_id for each in workloads if any(to.service == name for to in each.services)}

    await cluster.until(lambda: clusters() == {peer}, 30, f"{name} in {peer}")


@pytest.mark.parametrize(("mode", "released"), [("split", "east"), ("addon", "west")])
async def test_each_imports_the_service_of_the_other(mode, released, two_api_servers, tmp_path):
    """East has the *mode*, which today's peerd may lack. West is standalone."""
    code = {released: unpack(tmp_path / "released")}
    async with linked(two_api_servers, tmp_path) as (east, west):
        east.set_mode(mode)
        east.service("cart", "10.2", 2, labels=GLOBAL)
        of_east, of_west = await asyncio.gather(
            *(each.start(f"{each.name}-0", code=code.get(each.name)) for each in (east, west))
        )
        for here, there in (east, west), (west, east):
            await here.until_condition(here.gateway(there), CONNECTED, status="True")
        await until_called(west, of_west, CART, "east")

        async def has_reviews():
            name = {each["host"]: each for each in (await of_east.debug("names"))["names"]}[REVIEWS]
            return [(to["cluster"], to["healthy"]) for to in name["clusters"]] == [("west", 3)]

        await east.until(has_reviews, 30, "three Pods of reviews in west")
        assert (await of_east.debug("overview"))["mode"] == mode
