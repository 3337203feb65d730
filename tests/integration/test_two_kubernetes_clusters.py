"""Two clusters, each with a real API server and two replicas: sharing, failures, and a new lease holder."""

import asyncio
import time
from functools import partial

import pytest

from tests.support.builders.kube_objects import GLOBAL, kube_object
from tests.support.fakes.istiod_stand_in import generated
from tests.support.fakes.recording_ztunnel import Ztunnel
from tests.support.oracles import rbac
from tests.support.rigs.kube_cluster import SYSTEM, Tree

UNLABEL = {"metadata": {"labels": {"solo.io/service-scope": None}}}
LABEL = {"metadata": {"labels": GLOBAL}}
REVIEWS = "shop/reviews.shop.mesh.internal"
RATINGS = "shop/ratings.shop.mesh.internal"
ENTRY = "ServiceEntry/shop/autogen.shop.ratings"
FEDERATED = "peering.peerd.io/Federated"
TAKEOVER_SECONDS = 20.0
HEARTBEAT_SECONDS = 4  # instead of 15


class Pair:
    """East and west; `watchers` are clients of east's two replicas."""

    def __init__(self, east, west):
        self.east = east
        self.west = west
        self.gateway: Tree = {}
        self.watchers: dict[str, Ztunnel] = {}

    async def begin(self):
        await self.west.start_gateway("peer-west-istio-remote")
        self.gateway = self.east.link(self.west)
        self.west.link(self.east)
        # Both replicas of east dial west's only replica, which must see two peers.
        await asyncio.gather(self.east.start("east-0"), self.east.start("east-1"), self.west.start("west-0"))
        await self.east.until(lambda: all(map(synced, self.east.replicas.values())), 20, "both links")
        await self.west.start("west-1")
        for name, replica in self.east.replicas.items():
            self.watchers[name] = await self.east.client(replica)

    # -- what is seen in east --------------------------------------------------------------------------------

    async def until_known(self, name, *, remote=1):
        """Wait until both clients know the service *name*, with *remote* workloads behind gateways."""
        await self._all(lambda each: name in each.services and len(each.remote(name)) == remote, name)

    async def until_unknown(self, name):
        await self._all(lambda each: name not in each.services, f"the end of {name}")

    async def _all(self, happened, what):
        for client in self.watchers.values():
            await client.until(partial(happened, client), 30.0, what)

    def writer(self):
        (lease,) = self.east.api.admin.items("coordination.k8s.io/v1", "Lease", SYSTEM)
        holder = lease["spec"]["holderIdentity"]
        (replica,) = [each for each in self.east.replicas.values() if each.name in holder]
        return replica


@pytest.fixture
async def pair(two_api_servers, mesh):
    flags = f"--heartbeat-seconds={HEARTBEAT_SECONDS}", "--probe-failover=on"  # west has a gateway here
    pair = Pair(*await mesh.pair(two_api_servers, flags=flags))
    await pair.begin()
    return pair


QUIET_SECONDS = 6.0
"""Each replica probes the peer's gateway itself, so one may learn something seconds after the other."""


def updates(client):
    return sum(1 for message in client.messages if message.resources or message.removed)


def what_it_holds(client):
    return {**client.services, **client.workloads, **client.policies}


def settled(pair):
    """Return whether both clients are idle and have the same resources, which count all of west's Pods."""
    one, other = pair.watchers.values()
    capacities = [each.capacity for name in (REVIEWS, RATINGS) for each in one.remote(name)]
    last = max(client.messages[-1].at for client in (one, other))
    is_quiet = time.monotonic() - last > QUIET_SECONDS
    return is_quiet and what_it_holds(one) == what_it_holds(other) and capacities == [2, 2]


def removed(client):
    return sum(message.removed for message in client.messages)


async def test_a_shared_service_and_its_status_survive_a_killed_writer_or_peer(pair):
    east, west = pair.east, pair.west
    marks = [(each.api, each.api.audit.mark()) for each in (east, west)]
    for condition in (
        "Accepted",
        "Programmed",
        "gloo.solo.io/PeerConnected",
        "gloo.solo.io/PeeringSucceeded",
        "gloo.solo.io/PeerDataPlaneProgrammed",
    ):
        reported = await east.until_condition(pair.gateway, condition, status="True")
        assert reported["observedGeneration"] == pair.gateway["metadata"]["generation"]
    wanted = {"PeerConnected", "PeerSynced", "PeerGatewayReached"}
    await east.until(lambda: wanted <= east.events(pair.gateway).keys(), 10, "Events about the Gateway")
    assert {east.events(pair.gateway)[each]["type"] for each in wanted} == {"Normal"}

    # Both clusters have `reviews`, which is global only in east so far. Only west has `ratings`.
    ours = east.service("reviews", "10.1", 1, labels=GLOBAL)
    await pair.until_known(REVIEWS, remote=0)
    theirs = west.service("reviews", "10.1", 2)
    ratings = west.service("ratings", "10.2", 2)
    west.api.admin.patch(theirs, LABEL)
    west.api.admin.patch(ratings, LABEL)
    await pair.until_known(REVIEWS)
    await pair.until_known(RATINGS)
    addresses = {
        tuple(each.address for each in client.services[RATINGS].addresses)
        for client in pair.watchers.values()
    }
    assert len(addresses) == 1, "both replicas serve one address"
    recorded = await east.until(
        lambda: generated(east.api).get(ENTRY), 10, "the entry that records the address"
    )
    assert recorded["status"]["addresses"]
    assert recorded["metadata"]["annotations"]["peering.peerd.io/clusters"] == "west"
    await east.until(lambda: "west" in east.conditions(ours)[FEDERATED]["message"], 30, "west in the status")
    assert east.conditions(ours)[FEDERATED]["status"] == "True"

    await west.until(lambda: west.conditions(ratings), 30, "conditions of a global Service")

    # Without the labels, `ratings` disappears, and `reviews` loses west's endpoints.
    west.api.admin.patch(theirs, UNLABEL)
    west.api.admin.patch(ratings, UNLABEL)
    await pair.until_unknown(RATINGS)
    await pair.until_known(REVIEWS, remote=0)
    await east.until(lambda: generated(east.api).get(ENTRY) is None, 30, "the end of the entry")
    await east.until_condition(ours, FEDERATED, reason="OnlyHere")
    await west.until(lambda: not west.conditions(ratings), 30, "an ordinary Service without conditions")
    west.api.admin.patch(theirs, LABEL)
    west.api.admin.patch(ratings, LABEL)
    await pair.until_known(REVIEWS)
    await pair.until_known(RATINGS)

    assert [line for each in (east, west) for line in links_lost(each)] == []
    await a_writer_is_replaced(pair)
    await a_dead_peer_is_kept_and_named(pair, ours)

    requests = [request for api, mark in marks for request in api.audit.requests(rbac.USER, mark)]
    assert rbac.refused(requests) == []


def synced(replica):
    return '"peer_synced"' in replica.log.read_text("utf-8")


def links_lost(cluster):
    """Return the log lines about links that were lost after the first sync.

    There should be none, because one replica's connection must not replace another's (D16).
    """
    lines = []
    for replica in cluster.replicas.values():
        _, _, after = replica.log.read_text("utf-8").partition('"peer_synced"')
        lines += [line for line in after.splitlines() if '"peer_disconnected"' in line]
    return lines


async def a_writer_is_replaced(pair):
    """The lease holder is killed. The other replica starts writing within 20 s, and no client notices."""
    dead = pair.writer()
    survivor = next(each for each in pair.east.replicas.values() if each is not dead)
    await pair.east.until(lambda: settled(pair), 20, "both replicas to have told the same")
    before = {name: updates(client) for name, client in pair.watchers.items()}
    held = {name: what_it_holds(client) for name, client in pair.watchers.items()}
    await dead.kill()
    killed = time.monotonic()
    pair.east.forward(dead, survivor)
    await pair.east.reconnect(pair.watchers[dead.name])
    # A new namespace gets the roots, which shows that the other replica now writes.
    pair.east.api.admin.create(kube_object("Namespace", "later"))
    roots = kube_object("ConfigMap", "istio-ca-root-cert", "later")
    await pair.east.until(
        lambda: pair.east.api.admin.get(roots), TAKEOVER_SECONDS, "the roots, by the other writer"
    )
    assert time.monotonic() - killed <= TAKEOVER_SECONDS
    assert pair.writer() is survivor
    assert {name: what_it_holds(client) for name, client in pair.watchers.items()} == held
    assert {name: updates(client) for name, client in pair.watchers.items()} == before


async def a_dead_peer_is_kept_and_named(pair, ours):
    east = pair.east
    before = [removed(client) for client in pair.watchers.values()]
    for replica in pair.west.replicas.values():
        await replica.kill()
    connected = "gloo.solo.io/PeerConnected"
    await east.until_condition(pair.gateway, connected, status="False", seconds=20)
    await east.until_condition(
        pair.gateway, connected, status="False", reason="Stale", seconds=3 * HEARTBEAT_SECONDS + 30
    )
    await east.until_condition(pair.gateway, "gloo.solo.io/PeeringSucceeded", status="True")
    await east.until_condition(pair.gateway, "gloo.solo.io/PeerDataPlaneProgrammed", status="True")
    assert "(stale)" not in east.conditions(ours)[FEDERATED]["message"], "no call has moved"
    await east.until(lambda: east.events(pair.gateway)["PeerStale"]["type"] == "Warning", 10, "a warning")
    assert [removed(client) for client in pair.watchers.values()] == before
    await pair.until_known(REVIEWS)
    await pair.until_known(RATINGS)
