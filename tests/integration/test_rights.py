"""A running peerd loses rights on a real API server, and gets them back."""

import copy

import pytest

from tests.support.builders.kube_objects import namespace
from tests.support.oracles import rbac

GLOBAL = {"solo.io/service-scope": "global"}
FEDERATED = "peering.peerd.io/Federated"


@pytest.fixture
async def east(api_server, mesh):
    return await mesh.add("east", api_server)


def role_without(verb, resource):
    (role,) = (copy.deepcopy(each) for each in rbac.manifests() if each["kind"] == "ClusterRole")
    for rule in role["rules"]:
        if verb in rule["verbs"] and resource in rule["resources"]:
            rule["resources"].remove(resource)
    role["rules"] = [rule for rule in role["rules"] if rule["resources"]]
    return role


def federated(cluster, service):
    tree = cluster.api.admin.get(service)
    assert tree is not None
    return any(each["type"] == FEDERATED for each in (tree.get("status") or {}).get("conditions", ()))


async def lacking(cluster):
    problems = await cluster.replicas["east-0"].debug("diagnostics")
    return [each for each in problems if each["object"] == "Namespace/istio-system"]


async def test_a_removed_right_is_reported_and_blocks_nothing_else(east):
    admin = east.api.admin
    await east.start("east-0")
    admin.apply(role_without("patch", "services/status"))
    first, second = (east.service(name, f"20.{n}", 1, labels=GLOBAL) for n, name in enumerate("ab", 1))

    async def named():
        return [each["field"] for each in await lacking(east)] == ["rules (patch services/status)"]

    await east.until(named, 30, "the right that is lacking")
    (problem,) = await lacking(east)
    assert "in namespace shop" in problem["message"]
    assert "ServiceAccount peerd" in problem["fix"]
    await east.until(
        lambda: (
            {each["metadata"]["name"] for each in admin.items("networking.istio.io/v1", "ServiceEntry")}
            == {"autogen.shop.a", "autogen.shop.b"}
        ),
        30,
        "what is generated",
    )
    assert not federated(east, first)

    def events():
        return [
            each
            for each in admin.items("v1", "Event")
            if each["involvedObject"]["kind"] in {"Namespace", "Service"}
        ]

    (event,) = await east.until(events, 30, "an Event on the system Namespace")
    uid = admin.get(namespace("istio-system"))["metadata"]["uid"]
    assert event["involvedObject"]["uid"] == uid
    assert "patch services/status" in event["message"]

    admin.apply(role_without("", ""))
    await east.until(
        lambda: federated(east, first) and federated(east, second), 90, "the status of both Services"
    )

    async def healed():
        return not await lacking(east)

    await east.until(healed, 30, "nothing is lacking")
