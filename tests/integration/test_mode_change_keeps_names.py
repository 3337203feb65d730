"""A cluster changes its mode in place, on real API servers. Its global names keep their addresses."""

from tests.support.builders.kube_objects import GLOBAL
from tests.support.fakes.istiod_stand_in import generated
from tests.support.rigs.istiod_cluster import linked
from tests.support.rigs.mirroring import Mirroring, grant

HOST = "reviews.shop.mesh.internal"
ENTRY = "ServiceEntry/shop/autogen.shop.reviews"


def identity_of_entry(east):
    tree = generated(east.api)[ENTRY]
    addresses = (tree.get("status") or {}).get("addresses", ())
    return tree["metadata"]["uid"], sorted(each["value"] for each in addresses if each["host"] == HOST)


async def serve_alone(east):
    """Start peerd in mode standalone, and wait until a ztunnel has the Pods of both clusters."""
    east.set_mode("standalone")
    client, name = await east.client(await east.start("east-0")), f"shop/{HOST}"

    def pods():
        return name in client.services and sum(each.capacity or 1 for each in client.endpoints(name))

    await east.until(lambda: pods() == 4, 30, "both clusters")


async def test_from_standalone_to_addon_and_back(two_api_servers, tmp_path):
    async with linked(two_api_servers, tmp_path) as (east, west):
        east.service("reviews", "20.1", 1, labels=GLOBAL)
        await west.start("west-0")
        await serve_alone(east)
        _, addresses = before = identity_of_entry(east)
        assert len(addresses) == 2

        await east.replicas["east-0"].stop()
        grant(east.api)
        rig = Mirroring(east, west)
        replica = await rig.start("east-0")
        await east.until(rig.kubeconfigs, 30, "the mirrors")
        assert identity_of_entry(east) == before, "istiod reads the same addresses from the entry's status"
        spec = generated(east.api)[ENTRY]["spec"]
        assert set(spec.get("addresses", ())) <= set(addresses)

        await replica.stop()
        grant(east.api, mode="standalone")
        await serve_alone(east)
        await east.until_written(ENTRY)
        assert identity_of_entry(east) == before
