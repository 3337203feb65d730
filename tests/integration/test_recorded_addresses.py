"""One replica records a virtual address in the cluster, and all replicas keep serving it (D16, D28)."""

import asyncio
import shutil

import pytest

from peerd.model.address import ip_text
from tests.support.builders.kube_objects import GLOBAL, kube_object
from tests.support.fakes.istiod_stand_in import ISTIO, generated

ENTRY = "ServiceEntry/shop/autogen.shop.reviews"
NAME = "shop/reviews.shop.mesh.internal"
THEIRS = kube_object(
    "ServiceEntry",
    "theirs",
    "shop",
    spec={
        "hosts": ["db.example.org"],
        "ports": [{"number": 5432, "name": "tcp", "protocol": "TCP"}],
        "resolution": "STATIC",
        "endpoints": [{"address": "192.0.2.10"}],
    },
)


@pytest.fixture
async def east(api_server, mesh):
    cluster = await mesh.add("east", api_server)
    cluster.service("reviews", "20.1", 2, labels=GLOBAL)
    return cluster


async def test_all_replicas_serve_what_one_recorded(east):
    """The addresses come from the ServiceEntry's status, whether peerd or a user created the entry."""
    clients = await _two_clients(east)
    served = await _served(east, clients, NAME)
    assert served == _recorded(generated(east.api)[ENTRY], "reviews.shop.mesh.internal")
    assert len(served) == 2
    assert any(each.startswith("240.") for each in served)

    theirs = east.api.admin.create(THEIRS)
    served = await _served(east, clients, "shop/db.example.org")
    stored = east.api.admin.get(theirs)
    assert stored is not None
    assert served == _recorded(stored, "db.example.org")
    assert any(each.startswith("240.240.") for each in served), "the address comes from istiod's pool"
    assert stored["spec"] == theirs["spec"], "the user's spec must stay unchanged"


async def test_addresses_outlive_every_replica(east):
    """All replicas are killed and lose their state. The addresses stay, without a single write."""
    served = await _served(east, await _two_clients(east), NAME)
    before = generated(east.api)[ENTRY]["metadata"]["resourceVersion"]
    for replica in east.replicas.values():
        await replica.kill()
        shutil.rmtree(replica.root / "state")
    assert await _served(east, await _two_clients(east), NAME) == served
    await asyncio.sleep(2)
    assert generated(east.api)[ENTRY]["metadata"]["resourceVersion"] == before


async def test_record_that_somebody_else_wrote_wins(east):
    """For example, istiod may have recorded an address first. Both replicas then serve that address."""
    await east.start("east-0")
    await east.until(lambda: ENTRY in generated(east.api), 20, "the entry")
    await east.until(lambda: generated(east.api)[ENTRY].get("status", {}).get("addresses"), 20, "addresses")
    await east.replicas["east-0"].stop()
    theirs = {"addresses": [{"host": "reviews.shop.mesh.internal", "value": "240.240.7.7"}]}
    east.api.admin.set_status(
        {"apiVersion": ISTIO, "kind": "ServiceEntry", **generated(east.api)[ENTRY]}, theirs
    )
    clients = await _two_clients(east)
    assert await _served(east, clients, NAME) == ["240.240.7.7"]


async def _two_clients(east):
    replicas = await asyncio.gather(east.start("east-0"), east.start("east-1"))
    return list(await asyncio.gather(*(east.client(replica) for replica in replicas)))


async def _served(east, clients, name):
    def both():
        ips = [
            sorted(ip_text(each.address) for each in client.services[name].addresses)
            for client in clients
            if name in client.services
        ]
        assert len(ips) == 2
        assert ips[0]
        assert ips[0] == ips[1]
        return ips[0]

    served: list[str] = await east.until(both, 30, f"{name} at both replicas")
    return served


def _recorded(tree, host):
    return sorted(each["value"] for each in tree["status"]["addresses"] if each["host"] == host)
