"""In mode addon, a global name that is not HTTP has one address in its entry's spec, and keeps it."""

import pytest
from msgspec.structs import replace

from tests.support.builders.generated_objects import NOBODY, Process, entry, puts
from tests.support.fakes.fake_objects import FakeObjects
from tests.support.rigs.addon import mesh_of, ours
from tests.support.rigs.clusters import service

DB = entry("db", address="240.64.0.1")
MYSQL = {"name": "mysql", "port": 80}


async def started(api, *entries):
    rig = Process(api)
    rig.kept.update(puts(*entries))
    rig.kept.start(NOBODY)
    await rig.settle(3)
    return rig


def stored(api, name="db"):
    return api.get("serviceentries", "shop", f"autogen.shop.{name}")


@pytest.mark.parametrize(
    ("objects", "start"),
    [
        ([ours()], ""),
        ([ours(ports=[MYSQL])], "240."),
        ([ours(ports=[80])], "240."),
        ([ours(ports=[MYSQL], clusterIP="fd00:96::5")], "fdf0"),
        (
            [
                ours(ports=[MYSQL], clusterIP="None"),
                service("kubernetes", namespace="default", clusterIP="fd00:96::1"),
            ],
            "fdf0",
        ),
    ],
)
def test_the_address_has_the_family_of_the_service_or_else_of_the_cluster(objects, start):
    assert mesh_of(*objects).east.generated["ServiceEntry/shop/autogen.shop.reviews"].address[:4] == start


async def test_the_address_that_istiod_gave_survives_the_upgrade_and_a_restart():
    api = FakeObjects()
    await started(api, replace(DB, address=""))
    given = [{"host": DB.hosts[0], "value": value} for value in ("2001:2::7", "240.240.0.7")]
    api.put("serviceentries", stored(api) | {"status": {"addresses": given}})
    await started(api, DB)
    api.put("serviceentries", stored(api) | {"status": {}})  # istiod erases it
    await started(api, DB)
    assert stored(api)["spec"]["addresses"] == ["240.240.0.7"]


async def test_a_new_name_with_the_same_hash_takes_no_address_away():
    api = FakeObjects()
    await started(api, DB)
    first = stored(api)["spec"]["addresses"]
    await started(api, replace(DB, name="autogen.shop.a"), replace(DB, name="autogen.shop.b"), DB)
    assert stored(api)["spec"]["addresses"] == first
    assert len({stored(api, name)["spec"]["addresses"][0] for name in ("a", "b", "db")}) == 3


async def test_a_replica_follows_the_first_writer_and_undoes_later_edits():
    elsewhere, api = FakeObjects(), FakeObjects()
    await started(elsewhere, DB)
    rig, tree = Process(api), stored(elsewhere)
    rig.kept.update(puts(DB))
    rig.kept.start(NOBODY)
    for address in ("240.64.9.9", "10.0.0.1"):
        api.put("serviceentries", tree | {"spec": tree["spec"] | {"addresses": [address]}})
        await rig.settle(10)
        assert stored(api)["spec"]["addresses"] == ["240.64.9.9"]


def moved(api):
    return api.get("serviceentries", "istio-system", "autogen.shop.db")["spec"].get("addresses")


@pytest.mark.parametrize("is_restarted", [False, True])
@pytest.mark.parametrize(
    ("address", "size", "kept"), [("", 4, "240.240.0.7"), ("", 16, "2001:2::7"), (DB.address, 4, None)]
)
async def test_an_entry_keeps_its_address_in_another_namespace(address, size, kept, is_restarted):
    api, first = FakeObjects(), replace(DB, address=address, address_bytes=size)
    api.namespace("istio-system")
    rig, second = await started(api, first), replace(first, namespace="istio-system")
    given = [{"host": DB.hosts[0], "value": value} for value in ("2001:2::7", "240.240.0.7")]
    if not address:
        api.put("serviceentries", stored(api) | {"status": {"addresses": given}})
    await rig.settle(3)
    before = [kept] if kept else stored(api)["spec"]["addresses"]
    if is_restarted:
        await started(api, second)
    else:
        rig.kept.update([("ServiceEntry/shop/autogen.shop.db", None), *puts(second)])
        await rig.settle(5)
    assert (stored(api), moved(api)) == (None, before)
    await started(api, second)
    assert moved(api) == before
    await started(api, first)
    assert stored(api)["spec"]["addresses"] == before


async def test_an_entry_of_the_same_name_in_a_tenants_namespace_does_not_choose_the_address():
    api, ours = FakeObjects(), replace(DB, address_bytes=4)
    api.namespace("tenant")
    await started(api, replace(ours, namespace="tenant"))
    copy = api.get("serviceentries", "tenant", ours.name)
    api.put("serviceentries", copy | {"spec": copy["spec"] | {"addresses": ["10.96.0.10"]}})
    await started(api, ours)
    assert stored(api)["spec"]["addresses"][0].startswith("240.")
