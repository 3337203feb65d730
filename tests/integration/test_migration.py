"""Every step of docs/platform/migration.md on real API servers, and what ztunnels receive at each step.

East migrates, and west is its peer. peerd's ztunnels are real clients. istiod's ztunnels are modelled from
the objects in the API server.
"""

import asyncio

import msgspec
import pytest
import yaml

from peerd.model.address import Service, Workload
from peerd.model.kube.kinds import KINDS_BY_NAME
from tests.support.fakes.istiod_stand_in import (
    BESIDE_ROLES,
    ISTIO,
    MULTI_NETWORK,
    RIGHT,
    generated,
)
from tests.support.oracles.istiod_model import Flags, istiod
from tests.support.rigs.beside_cluster import linked

GLOBAL = {"solo.io/service-scope": "global"}
HOST = "reviews.shop.mesh.internal"
LOCAL = "reviews.shop.svc.cluster.local"
ENTRY = "ServiceEntry/shop/autogen.shop.reviews"
ENDPOINTS = "WorkloadEntry/shop/autogen.west.shop.reviews"
_READ = (
    ("v1", "Namespace"), ("v1", "Node"), ("v1", "Service"), ("v1", "Pod"), (ISTIO, "ServiceEntry"),
    (ISTIO, "WorkloadEntry"), ("gateway.networking.k8s.io/v1", "Gateway"),
)  # fmt: skip


async def restart_in(east, mode):
    for replica in east.replicas.values():
        await replica.stop()
    east.set_mode(mode)
    await east.start("east-0")


def seen_through_istiod(east, flags=None):
    """Return the endpoints that istiod would send now, by host, as (network, capacity) pairs."""
    objects = [
        msgspec.convert({**tree, "kind": kind}, KINDS_BY_NAME[kind].type)
        for version, kind in _READ
        for tree in east.api.admin.items(version, kind)
    ]
    records = istiod(objects, flags or Flags(), cluster="east").values()
    endpoints: dict[str, list[tuple[str, int]]] = {}
    for service in records:
        if isinstance(service, Service):
            endpoints[service.hostname] = sorted(
                (each.network, each.capacity or 1)
                for each in records
                if isinstance(each, Workload)
                and any(entry.service == service.resource_name for entry in each.services)
            )
    return endpoints


async def until_istiod_tells(east, host, *endpoints):
    await east.until(lambda: seen_through_istiod(east).get(host) == sorted(endpoints), 30, host)


def addresses(east):
    status = generated(east.api)[ENTRY].get("status") or {}
    return sorted(each["value"] for each in status.get("addresses", ()) if each["host"] == HOST)


EAST, WEST = ("east-net", 1), ("west-net", 3)


@pytest.fixture
async def clusters(two_api_servers, tmp_path):
    """East and west share a root. East has an istiod with the right flags. West is running."""
    async with linked(two_api_servers, tmp_path) as (east, west):
        _rights(east)
        east.service("reviews", "20.1", 1, labels=GLOBAL)
        await west.start("west-0")
        yield east, west


def _rights(east):
    """Grant east's peerd the rights of both modes, which it needs while the mode changes."""
    for file in BESIDE_ROLES.glob("*role.yaml"):
        tree = yaml.safe_load(file.read_text())
        held = east.api.admin.get(tree)
        east.api.admin.apply({**tree, "rules": [*held["rules"], *tree["rules"]]})


async def test_from_standalone_to_beside_and_back(clusters):
    """The mode goes from standalone through `both` to beside, and back the same way."""
    east, _ = clusters
    await restart_in(east, "standalone")
    client = await east.client(east.replicas["east-0"])
    name = f"shop/{HOST}"
    await east.until(lambda: name in client.services and _capacity(client, name) == 4, 30, "both clusters")
    vips = addresses(east)
    assert len(vips) == 2
    uid = (await east.until_written(ENTRY))[ENTRY]["metadata"]["uid"]

    await restart_in(east, "both")  # 1: peerd and istiod both serve
    await until_istiod_tells(east, HOST, EAST, WEST)
    await east.until(lambda: _capacity(client, name) == 4, 30, "ztunnels that have not moved yet")
    assert seen_through_istiod(east)[LOCAL] == [EAST]

    await restart_in(east, "beside")  # 2: all ztunnels have moved
    await until_istiod_tells(east, HOST, EAST, WEST)
    written = await east.until_written(ENTRY, ENDPOINTS)
    assert written[ENTRY]["metadata"]["uid"] == uid, "the entry must not be created again"
    assert addresses(east) == vips, "istiod reads the same addresses from the entry's status"

    await restart_in(east, "both")
    again = await east.client(east.replicas["east-0"])
    await east.until(lambda: name in again.services and _capacity(again, name) == 4, 30, "both clusters")
    await restart_in(east, "standalone")
    await east.until_written(ENTRY)
    assert addresses(east) == vips


def _capacity(client, service):
    """Return how many endpoints a client of peerd has for a service. A remote one of weight n counts as n."""
    return sum(each.capacity or 1 for each in client.endpoints(service))


async def test_from_remote_secrets(clusters):
    """Nothing changes until istiod's flags are changed. Local endpoints work at every step."""
    east, _ = clusters
    east.istiod.flags({MULTI_NETWORK: "true"})
    east.istiod.rolled_out()
    flags = Flags(services_select_entries=True, multi_network=True)
    before = seen_through_istiod(east, flags)
    await restart_in(east, "beside")  # 1: installed and linked
    await east.until_written(
        "ServiceEntry/istio-system/autogen.shop.reviews",
        "WorkloadEntry/istio-system/autogen.west.shop.reviews",
    )
    after = seen_through_istiod(east, flags)
    assert {host: after[host] for host in before} == before, "the names in use must not change"
    assert after[HOST] == [], "the global name has no endpoints yet"

    east.istiod.flags({**RIGHT, MULTI_NETWORK: "false"})  # 2: change the flags, and remove the secrets
    await asyncio.sleep(2)
    assert seen_through_istiod(east, flags)[LOCAL] == before[LOCAL]
    east.istiod.rolled_out()
    await until_istiod_tells(east, HOST, EAST, WEST)  # 3: callers move to the global name
    assert seen_through_istiod(east)[LOCAL] == before[LOCAL]


async def test_from_istiod_as_xds_server_and_back(clusters):
    """After the ztunnels move to peerd and back, istiod serves the same data as before."""
    east, _ = clusters
    east.istiod.flags({})
    east.istiod.rolled_out()
    flags = Flags(services_select_entries=True)
    before = seen_through_istiod(east, flags)
    await restart_in(east, "standalone")  # 1: peerd is installed under its own name, and has no clients
    await east.until_written(ENTRY)
    after = seen_through_istiod(east, flags)
    assert {host: after[host] for host in before} == before
    client = await east.client(east.replicas["east-0"])  # 2: ztunnels now use it
    name = f"shop/{HOST}"
    await east.until(lambda: name in client.services and _capacity(client, name) == 4, 30, "both clusters")
    assert f"shop/{LOCAL}" in client.services
    await east.replicas["east-0"].stop()  # back: ztunnels use istiod again, and peerd is uninstalled
    assert {host: seen_through_istiod(east, flags)[host] for host in before} == before
