"""If somebody edits a generated object, peerd undoes and reports the edit.

Labels and annotations that were added are kept.
"""

import pytest

from peerd.model.address import ip_text
from tests.support.builders.kube_objects import GLOBAL, kube_object
from tests.support.fakes.istiod_stand_in import generated

KEY = "ServiceEntry/shop/autogen.shop.reviews"
REVERTED, TAKEN = "GeneratedObjectReverted", "GeneratedNameTaken"


def entry(name, **spec):
    return kube_object("ServiceEntry", name, "shop", spec=spec)


_OTHER = {False: "240.240.200.7", True: "2001:2::c807"}
OURS = entry("autogen.shop.reviews")


@pytest.fixture
async def east(api_server, mesh):
    """Return a cluster with one global Service, after its peerd has recorded the service's address."""
    cluster = await mesh.add("east", api_server)
    cluster.service("reviews", "10.1", 1, labels=GLOBAL)
    await cluster.start("east-0")
    await cluster.until(lambda: addresses(cluster), 20, "a recorded address")
    return cluster


def addresses(cluster):
    return generated(cluster.api).get(KEY, {}).get("status", {}).get("addresses")


def messages(cluster, reason):
    return [
        each["message"]
        for each in cluster.api.admin.items("v1", "Event", "shop")
        if each["reason"] == reason and each["involvedObject"]["kind"] == "ServiceEntry"
    ]


async def test_edits_and_deletions_are_undone_and_reported(east):
    """The address must stay the same through all repairs."""
    before, recorded = generated(east.api)[KEY], addresses(east)
    admin = east.api.admin

    async def undone(edited):
        def as_before():
            now = generated(east.api).get(KEY, {})
            return now.get("spec") == before["spec"] and addresses(east) == recorded

        await east.until(as_before, 20, f"{edited} as it was")
        await east.until(lambda: edited in str(messages(east, REVERTED)), 20, f"an Event that names {edited}")

    admin.patch(OURS, {"metadata": {"labels": {"team": "blue"}, "annotations": {"tool": "x"}}})
    admin.patch(OURS, {"spec": {"hosts": ["evil.example.com"]}})
    await undone("spec.hosts")
    meta = generated(east.api)[KEY]["metadata"]
    assert (meta["labels"]["team"], meta["annotations"]["tool"]) == ("blue", "x")
    assert "team" not in str(messages(east, REVERTED))
    admin.patch(OURS, {"spec": {"exportTo": ["."]}})
    await undone("spec.exportTo")
    admin.patch(OURS, {"metadata": {"labels": {"peerd.io/generated": None}}})
    await undone("metadata.labels.peerd.io/generated")
    assert generated(east.api)[KEY]["metadata"]["uid"] == before["metadata"]["uid"]
    admin.delete(OURS)
    await undone("deleted")
    assert generated(east.api)[KEY]["metadata"]["uid"] != before["metadata"]["uid"]


async def test_a_name_in_use_is_reported_and_used_once_it_is_free(east):
    admin = east.api.admin
    ports = [{"number": 443, "name": "tls"}]
    theirs = entry("autogen.shop.ratings", hosts=["api.example.com"], ports=ports, resolution="DNS")
    admin.create(theirs)
    east.service("ratings", "10.2", 1, labels=GLOBAL)
    await east.until(lambda: messages(east, TAKEN), 20, "an Event of the name that is taken")
    held = admin.get(theirs)
    assert held["spec"]["hosts"] == ["api.example.com"]
    admin.delete(theirs)
    await east.until(lambda: "ServiceEntry/shop/autogen.shop.ratings" in generated(east.api), 30, "ours")


async def test_entries_of_a_backup_keep_their_addresses(east):
    """A backup tool restores the ServiceEntries, including their status, before peerd starts."""
    admin = east.api.admin
    saved = admin.get(OURS)
    assert saved is not None
    await east.replicas["east-0"].stop()
    admin.delete(OURS)
    # not the address that peerd would choose
    other = [
        {"host": each["host"], "value": _OTHER[":" in each["value"]]} for each in saved["status"]["addresses"]
    ]
    admin.create({**OURS, **saved, "status": {"addresses": other}})
    await east.start("east-0")

    client = await east.client(east.replicas["east-0"])
    served = f"shop/{other[0]['host']}"
    await east.until(lambda: served in client.services, 20, "the global name")
    ips = {ip_text(each.address) for each in client.services[served].addresses}
    assert ips == {*_OTHER.values()} == {each["value"] for each in addresses(east)}
