"""A running peerd loses rights on a real API server, and gets them back."""

import copy

from tests.support.builders.kube_objects import GLOBAL, namespace
from tests.support.fakes.istiod_stand_in import generated
from tests.support.oracles import rbac
from tests.support.waiting import until

FEDERATED = "peering.peerd.io/Federated"


def role_without(verb, resource):
    (role,) = (copy.deepcopy(each) for each in rbac.manifests() if each["kind"] == "ClusterRole")
    for rule in role["rules"]:
        if verb in rule["verbs"] and resource in rule["resources"]:
            rule["resources"].remove(resource)
    role["rules"] = [rule for rule in role["rules"] if rule["resources"]]
    return role


async def lacking(cluster):
    problems = await cluster.replicas["east-0"].debug("diagnostics")
    return [each for each in problems if each["object"] == "Namespace/istio-system"]


async def test_a_removed_right_is_reported_and_blocks_nothing_else(api_server, mesh):
    east = await mesh.add("east", api_server)
    admin = east.api.admin
    await east.start("east-0")
    admin.apply(role_without("patch", "services/status"))
    first, second = (east.service(name, f"20.{n}", 1, labels=GLOBAL) for n, name in enumerate("ab", 1))

    (problem,) = await east.until(lambda: lacking(east), 30, "the right that is lacking")
    assert problem["field"] == "rules (patch services/status)"
    assert "in namespace shop" in problem["message"]
    assert "ServiceAccount peerd" in problem["fix"]
    entries = {"ServiceEntry/shop/autogen.shop.a", "ServiceEntry/shop/autogen.shop.b"}
    await east.until(lambda: generated(east.api).keys() == entries, 30, "what is generated")
    assert FEDERATED not in east.conditions(first)

    (event,) = (await east.until(lambda: east.events(namespace("istio-system")), 30, "an Event")).values()
    assert east.events(first) == east.events(second) == {}
    assert "patch services/status" in event["message"]

    admin.apply(role_without("", ""))
    for each in (first, second):
        await east.until_condition(each, FEDERATED, 90)
    await until(lambda: lacking(east), lambda problems: not problems)
