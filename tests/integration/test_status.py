"""The status that peerd writes on a real API server, and the parts that it leaves unchanged.

test_two_kubernetes_clusters.py tests the status of a linked peer.
"""

import asyncio
from functools import partial
from types import SimpleNamespace

import pytest

from tests.support.builders.cas import revocations
from tests.support.builders.kube_objects import GLOBAL, condition, kube_object, pod, service
from tests.support.oracles import rbac
from tests.support.rigs.gateway_objects import a_gateway

PROBLEM = "peering.peerd.io/Problem"
REACHABLE = "peering.peerd.io/Reachable"
NOBODY = SimpleNamespace(name="west", peer_port=1, gateway_port=0)


@pytest.fixture
async def east(api_server, mesh):
    return await mesh.add("east", api_server)


async def test_conditions_of_others_stay_and_edits_of_ours_are_undone(east):
    broken = east.gateway(NOBODY)
    broken["metadata"]["name"] = "broken"
    del broken["spec"]["addresses"]
    broken = east.api.admin.create(broken)
    secret = kube_object(
        "Secret", "istio-remote-secret-west", "istio-system", labels={"istio/multiCluster": "true"}
    )
    east.api.admin.create(secret)
    rbac.allow_listing_secrets(east.api)
    await east.start("east-0")
    await east.until(lambda: "RemoteSecretLeftover" in east.events(secret), 20, "a warning of leftovers")
    accepted = partial(east.until_condition, broken, "Accepted", 45)
    assert "spec.addresses" in (await accepted(status="False", reason="Invalid"))["message"]
    await east.until_condition(broken, PROBLEM, status="True", reason="NotServed")

    other = condition("example.org/Approved", reason="ByHand")
    east.api.admin.set_status(broken, {"conditions": [other]})
    await accepted(status="False", reason="Invalid")
    assert east.conditions(broken)["example.org/Approved"] == other
    await east.until(lambda: "GeneratedObjectReverted" in east.events(broken), 10, "an Event of it")

    east.api.admin.patch(broken, {"spec": {"addresses": [{"type": "IPAddress", "value": "127.0.0.1"}]}})
    await accepted(status="True", reason="Accepted")
    assert PROBLEM not in east.conditions(broken)
    assert east.conditions(broken)["example.org/Approved"] == other


async def test_a_developers_mistakes_are_told_by_a_condition_and_an_event(east):
    east.service("reviews", "20.1", 1, labels=GLOBAL)
    named = {"selector": {"app": "reviews"}, "ports": [{"port": 80, "targetPort": "htp"}]}
    mistakes = {
        "NoEndpoints": (REACHABLE, service("lonely", GLOBAL, clusterIP="")),
        "NoTargetPort": (REACHABLE, service("named", GLOBAL, clusterIP="", **named)),
        "NotAsMeant": (PROBLEM, service("noted", annotations=GLOBAL, clusterIP="")),
    }
    for _, manifest in mistakes.values():
        east.api.admin.create(manifest)
    await east.start("east-0")
    for reason, (type_, manifest) in mistakes.items():
        await east.until(lambda r=reason, m=manifest: r in east.events(m), 45, f"the Event {reason}")
        assert east.conditions(manifest)[type_]["reason"] == reason


async def test_a_bridge_says_that_a_revocation_shuts_out_sidecars_with_an_old_envoy(api_server, mesh):
    files = {"ca-crl.pem": revocations(mesh.issuer, 7)}
    flags = ("--gateway-image=peerd:test", "--envoy-image=envoyproxy/envoy:distroless-v1.36-latest")
    east = await mesh.add("east", api_server, flags=flags, ca_files=files)
    gateway = a_gateway("istio-eastwest")
    for_sidecars = {"name": "tls", "port": 15443, "protocol": "TLS", "tls": {"mode": "Passthrough"}}
    gateway["spec"]["listeners"].append(for_sidecars)
    east.api.admin.create(gateway)
    reviews = east.service("reviews", "20.1", 1, labels=GLOBAL)
    east.api.admin.patch(reviews, {"metadata": {"annotations": {"peering.peerd.io/bridge": "*"}}})
    await east.start("east-0")
    await east.until(lambda: "CallersRefused" in east.events(reviews), 45, "the Event")
    await east.until_condition(reviews, REACHABLE, status="False", reason="BridgeEnvoy")


async def test_pods_come_and_go_without_a_write(east):
    """A hundred Pods of a global Service come and go, and only the Lease is written."""
    east.service("reviews", "20.1", 2, labels=GLOBAL)
    replica = await east.start("east-0")
    await east.until(lambda: len(own_writes(east, 0)) > 0, 30, "the first status")
    await at_rest(east, replica)
    mark = east.api.audit.mark()
    await asyncio.to_thread(churn, east)
    await asyncio.sleep(3)
    assert replica.pid
    assert own_writes(east, mark) == []


async def at_rest(east, replica):
    """Wait until peerd has written nothing for three seconds, which shows that its start-up is over."""
    async with asyncio.timeout(120):
        while True:
            mark = east.api.audit.mark()
            await asyncio.sleep(3)
            if own_writes(east, mark) == [] and (await replica.debug("overview"))["writer"]["pending"] == 0:
                return


def churn(east):
    admin = east.api.admin
    for number in range(1, 101):
        admin.delete(admin.create(pod(f"reviews-x{number}", "reviews", f"10.250.0.{number}")))


def own_writes(cluster, mark):
    return [
        (each.verb, each.resource)
        for each in cluster.api.audit.requests(rbac.USER, mark)
        if each.verb in {"create", "update", "patch", "delete"}
        and each.resource not in {"leases", "tokenreviews"}
    ]
