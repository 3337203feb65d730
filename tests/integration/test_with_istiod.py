"""peerd writes, changes and deletes objects next to an istiod.

peerd runs as a process and uses real API servers. In east, tests/support/fakes/istiod_stand_in.py plays the
role of istiod. West is east's peer.
"""

import asyncio

import pytest

from tests.support.builders.kube_objects import GLOBAL, SYSTEM, kube_object
from tests.support.fakes.istiod_stand_in import (
    ADDON_ROLES,
    ISTIO,
    MULTI_NETWORK,
    RIGHT,
    deployment,
    generated,
    short,
)
from tests.support.oracles import rbac
from tests.support.rigs.gateway_objects import GatewayStory, a_gateway
from tests.support.rigs.istiod_cluster import linked
from tests.support.rigs.mirroring import grant
from tests.support.rigs.ports import unused_ports


@pytest.fixture
async def clusters(two_api_servers, tmp_path):
    """East has an istiod and is linked to west, which exports `reviews`. No peerd runs yet."""
    async with linked(two_api_servers, tmp_path) as (east, west):
        grant(east.api)
        east.api.admin.delete(kube_object("Secret", "cacerts", SYSTEM))
        east.set_mode("addon")
        east.flags += (f"--mirror-addr=127.0.0.1:{unused_ports(1)[0]}",)
        # Peers get a WorkloadEntry only for a name that Envoys may call.
        east.api.admin.create(kube_object("Service", "alias", "default", spec=ALIAS))
        yield east, west


HOST = "reviews.shop.mesh.internal"
ALIAS = {"type": "ExternalName", "externalName": HOST}
ENTRY = "ServiceEntry/shop/autogen.shop.reviews"
ENDPOINTS = "WorkloadEntry/shop/autogen.west.shop.reviews"
OWN = {"serviceentries", "workloadentries", "deployments", "gatewayclasses/status"}
OUR_CLASS = kube_object(
    "GatewayClass", "istio-eastwest", spec={"controllerName": "peerd.io/eastwest-controller"}
)
THEIR_CLASS = {
    **OUR_CLASS,
    "metadata": {"name": "istio-remote"},
    "spec": {"controllerName": "istio.io/unmanaged-gateway"},
}
AWAY = {
    "ServiceEntry/istio-system/autogen.shop.reviews",
    "WorkloadEntry/istio-system/autogen.west.shop.reviews",
}


async def test_entries_for_imports_are_written_and_deleted(clusters):
    """The test also checks that peerd needs exactly the rights of manifests/beside."""
    east, west = clusters
    mark = east.api.audit.mark()
    east.service("reviews", "20.1", 1, labels=GLOBAL)
    theirs = east.api.admin.create(
        kube_object(
            "ServiceEntry",
            "theirs",
            "shop",
            spec={
                "hosts": ["db.example.org"],
                "ports": [{"number": 5432, "name": "tcp"}],
                "resolution": "DNS",
            },
        )
    )
    for each in (OUR_CLASS, THEIR_CLASS):
        east.api.admin.create(each)
    _, replica = await asyncio.gather(west.start("west-0"), east.start("east-0"))
    await east.until_written(ENTRY, ENDPOINTS)
    # The entry may be written for our own Service first, and get the peer's identity a moment later.
    await east.until(lambda: "subjectAltNames" in _tree(east, ENTRY)["spec"], 20, "the peer's identity")
    written = await east.until_written(ENTRY, ENDPOINTS)
    entry = written[ENTRY]["spec"]
    assert entry["hosts"] == [HOST]
    assert entry["workloadSelector"] == {"labels": {"app": "reviews"}}
    assert entry["subjectAltNames"] == ["spiffe://cluster.local/ns/shop/sa/reviews"]
    assert "status" not in written[ENTRY]
    (endpoints,) = (tree["spec"] for key, tree in written.items() if short(key) == ENDPOINTS)
    assert (endpoints["network"], endpoints["weight"]) == ("peerd.west", 3)
    assert "address" not in endpoints

    for number in (2, 3):
        west.api.admin.delete(kube_object("Pod", f"reviews-{number}", "shop"))
    await east.until(lambda: _weights(east) == [1], 20, "a weight of 1")
    east.api.admin.patch(_tree(east, ENDPOINTS), {"spec": {"weight": 1000}})
    await east.until(lambda: _weights(east) == [1], 20, "the hand edit undone")

    east.api.admin.delete(east.gateway(west))
    await east.until_written(ENTRY)  # our own Service is still global
    east.api.admin.patch(_service("reviews"), {"metadata": {"labels": {"solo.io/service-scope": None}}})
    await east.until_written()
    assert east.api.admin.get(theirs) is not None
    assert await replica.debug("peers") is not None  # TokenReview also works in mode addon
    await east.until_condition(OUR_CLASS, "Accepted", status="True")
    assert east.conditions(THEIR_CLASS)["Accepted"]["status"] == "Unknown", "only istiod accepts it (D33)"
    requests = east.api.audit.requests(rbac.USER, mark)
    assert rbac.refused(requests) == []
    # test_rbac.py tests the common rights, and servers that cannot stream lists.
    own = [each for each in rbac.granted(ADDON_ROLES) if each.resource in OWN and each.verb != "list"]
    assert rbac.unused(own, requests) == []


async def test_a_wrong_flag_of_istiod_shows_in_the_status_an_event_and_a_metric(clusters):
    east, west = clusters
    east.istiod.flags({})
    east.service("reviews", "20.1", 1, labels=GLOBAL)
    _, replica = await asyncio.gather(west.start("west-0"), east.start("east-0"))
    reviews = _service("reviews")
    await east.until(lambda: MULTI_NETWORK in str(east.conditions(reviews)), 20, "the status")
    await east.until(lambda: MULTI_NETWORK in str(east.api.admin.items("v1", "Event")), 20, "an Event")
    assert MULTI_NETWORK in str(await replica.debug("diagnostics"))
    wrong = f'peerd_istiod_flags_wrong{{flag="{MULTI_NETWORK}"}} 1.0'
    assert wrong.encode() in (await replica._get("/metrics", ""))[1]

    east.istiod.flags(RIGHT)
    await east.until(lambda: MULTI_NETWORK not in str(east.conditions(reviews)), 20, "the end of it")


async def test_peerd_and_its_gateway_outlive_their_revision_of_istiod(clusters):
    east, _ = clusters
    admin, story = east.api.admin, GatewayStory(east)

    def install(revision):
        labels, istiod = {"istio.io/rev": revision}, deployment(RIGHT)
        istiod["metadata"] |= {"name": f"istiod-{revision}", "labels": istiod["metadata"]["labels"] | labels}
        mesh = {"mesh": f"trustDomain: {revision}.example"}
        return [
            admin.create(tree)
            for tree in (
                istiod,
                kube_object("ConfigMap", f"istio-{revision}", SYSTEM, labels=labels, data=mesh),
            )
        ]

    def follows(revision):
        text = str(story.object("Deployment", "edge"))
        return f"istiod-{revision}.{SYSTEM}.svc:15012" in text and f"{revision}.example" in text

    admin.delete(deployment(RIGHT))
    old, _ = install("old"), install("new")
    east.flags += ("--revision=old", "--gateway-image=peerd:test")
    await east.start("east-0")
    await story.create(a_gateway("edge"))
    assert follows("old")
    for tree in old:
        admin.delete(tree)
    await story.until(lambda: follows("new"), "the CA and the mesh configuration of the new revision")


async def test_restart_without_state_deletes_nothing(clusters, tmp_path):
    """East loses its state while west is down. All objects stay until west has synced again (D13)."""
    east, west = clusters
    replica = (await asyncio.gather(west.start("west-0"), east.start("east-0")))[1]
    before = await east.until_written(*AWAY)
    await west.replicas["west-0"].stop()
    await replica.kill()
    (replica.root / "state").rename(tmp_path / "lost")
    await east.start("east-0")
    await asyncio.sleep(3)
    after = generated(east.api)
    assert {key: tree["metadata"]["resourceVersion"] for key, tree in after.items()} == {
        key: tree["metadata"]["resourceVersion"] for key, tree in before.items()
    }, "the restart must not write any object"
    reviews = _service("reviews")
    west.api.admin.patch(reviews, {"metadata": {"labels": {"solo.io/service-scope": None}}})
    await west.start("west-0")
    await east.until_written()


def _weights(east):
    return [tree["spec"]["weight"] for key, tree in generated(east.api).items() if short(key) == ENDPOINTS]


def _tree(east, wanted):
    (tree,) = (tree for key, tree in generated(east.api).items() if short(key) == wanted)
    return {"apiVersion": ISTIO, "kind": wanted.partition("/")[0], **tree}


def _service(name):
    return kube_object("Service", name, "shop")
