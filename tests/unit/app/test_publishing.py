"""Exactly one of several replicas writes status and Events, even when the API server fails."""

import asyncio
from collections import Counter
from contextlib import asynccontextmanager
from random import Random

from peerd.app.publishing import Publishing
from peerd.derive.commit import Commit
from peerd.model.config import ServeConfig
from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.federation import FederatedName, Freshness, RemotePeer
from peerd.model.kube.meta import ObjectKey
from peerd.peering.core.importer import ImportCounts
from peerd.peering.core.session import PeerState, PeerStatus
from peerd.peering.peers import PeerSnapshot
from peerd.publish.gateway_conditions import Path, PathFacts
from peerd.sources.kubernetes import KubernetesSource
from tests.simulation.loop import SimClock
from tests.support.builders.kube_objects import kube_object
from tests.support.fakes.fake_apiserver import kinds
from tests.support.fakes.fake_apiserver.storage import Definition
from tests.support.rigs.virtual import virtual
from tests.support.waiting import cancel

WEST = ObjectKey("istio-system", "west")
REMOTE = RemotePeer(WEST, "west", "west-net", ("192.0.2.1",), 15012, "cluster.local", "istio-system", "peerd")
EVENT = Definition("", "v1", "events", "CoreEvent")
CONNECTED = "gloo.solo.io/PeerConnected"
FEDERATED = "peering.peerd.io/Federated"
GATEWAY = {
    "apiVersion": "gateway.networking.k8s.io/v1",
    "kind": "Gateway",
    "metadata": {"namespace": "istio-system", "name": "west", "generation": 1},
    "spec": {"gatewayClassName": "istio-remote", "addresses": [{"type": "IPAddress", "value": "192.0.2.1"}]},
}
NAME = FederatedName("shop/web", "web.shop.mesh.internal", True, ("west",), 1, called=("west",))
COMMIT = Commit(1, network="east-net", federation=(("shop/web.shop.mesh.internal", NAME),))


class Replica:
    """One peerd process with one peer. It runs only a source and the code that publishes status."""

    def __init__(self, server, seed):
        transport, random = server.transport(), Random(seed)
        config = ServeConfig(source="kube", state_dir="", cluster_id="east")
        self.state, self.freshness, self.error = PeerState.LIVE, Freshness.FRESH, ""
        clock = SimClock(asyncio.get_running_loop())
        self.publishing = Publishing(config, transport, clock=clock, source=random)
        self.publishing.follow(self, lambda _key: PathFacts(Path.PROBING))
        self.publishing.committed(COMMIT)
        self._source = KubernetesSource(transport, system_namespace="istio-system", random=random)
        self._tasks = []

    # -- the table of peers

    def row(self, key):
        if key != WEST:
            return None
        counts = ImportCounts(services=1, synced=True, last_heartbeat=1.0, freshness=self.freshness)
        return PeerSnapshot(WEST, REMOTE, PeerStatus(self.state, 0.0, self.error), counts)

    def snapshot(self):
        return (self.row(WEST),)

    def change_peer(self, state, freshness=Freshness.FRESH, error=""):
        self.state, self.freshness, self.error = state, freshness, error
        self.publishing.peer_changed(WEST)

    # -- `peerd.sources.base.Sink`

    def apply(self, changes):
        self.publishing.applied(changes)

    def apply_generated(self, changes):
        raise AssertionError(f"nothing was generated: {changes}")

    def report(self, where, diagnostics):
        pass

    def synced(self):
        self.publishing.settle()

    # -- life

    def start(self):
        parts = (self.publishing.run(), self.publishing.writer.run(), self._source.run(self))
        self._tasks = [asyncio.ensure_future(each) for each in parts]

    async def kill(self):
        """Kill the replica without releasing the Lease."""
        await cancel(*self._tasks)

    @property
    def writes(self):
        return self.publishing.view().writes


class Rig:
    def __init__(self, replicas):
        self.server = kinds.cluster()
        self.server.define(EVENT)
        self.server.put(GATEWAY)
        self.server.put(kinds.service("web"))
        self.replicas = [Replica(self.server, seed) for seed in range(replicas)]

    @property
    def writer(self):
        (replica,) = [each for each in self.replicas if each.writes]
        return replica

    def change_peer(self, *state, **more):
        for replica in self.replicas:
            replica.change_peer(*state, **more)

    def conditions(self, kind, namespace, name):
        status = self.server.objects(kind)[namespace, name].get("status", {})
        return {each["type"]: f"{each['status']}, {each['reason']}" for each in status.get("conditions", [])}

    @property
    def connected(self):
        return self.conditions("Gateway", "istio-system", "west")[CONNECTED]

    @property
    def events(self):
        return [tree for _, tree in self.server.storage.items(EVENT.name)]

    def reasons(self):
        return Counter(event["reason"] for event in self.events for _ in range(event["count"]))

    def writes(self):
        return sum(
            method in {"PATCH", "PUT", "POST", "DELETE"}
            and "/leases" not in path
            and "accessreviews" not in path
            for method, path, _ in self.server.requests
        )


@asynccontextmanager
async def running(replicas=2, seconds=30):
    rig = Rig(replicas)
    for each in rig.replicas:
        each.start()
    await asyncio.sleep(seconds)
    try:
        yield rig
    finally:
        for each in rig.replicas:
            await each.kill()


@virtual
async def test_one_of_three_replicas_writes_the_status():
    async with running(3, seconds=5) as rig:
        assert rig.connected == "True, Connected"
        assert rig.conditions("Service", "shop", "web")[FEDERATED] == "True, Exported"
        assert rig.reasons() == {"PeerConnected": 1, "PeerSynced": 1, "Federated": 1}
        before = rig.writes()
        assert rig.writer
        await asyncio.sleep(600)
        assert rig.writes() == before


@virtual
async def test_a_killed_writer_is_replaced_and_changes_are_written():
    """Another replica takes over within 20 s. Objects that are already correct are not written again."""
    async with running() as rig:
        killed = rig.writer
        (other,) = [each for each in rig.replicas if each is not killed]
        await killed.kill()
        before = rig.writes()
        other.change_peer(PeerState.CONNECTING, error="connection reset")
        await asyncio.sleep(20)
        assert rig.connected == "False, Unreachable"
        assert rig.reasons()["PeerUnreachable"] == 1
        assert rig.writes() - before == 2  # the status and the Event


@virtual
async def test_a_stopped_writer_releases_the_lease():
    async with running() as rig:
        first = rig.writer
        await first.kill()
        await first.publishing.close()
        rig.replicas.remove(first)
        await asyncio.sleep(4)
        assert rig.writer is not first


@virtual
async def test_a_revision_has_ended_ten_minutes_after_its_last_replica():
    async with running(1) as rig:
        publishing = rig.writer.publishing
        assert await publishing.has_ended("green")
        assert not await publishing.has_ended("default")
        rig.server.stop()
        assert not await publishing.has_ended("green"), "without the API server, the end is unknown"
        rig.server.start()
        await rig.writer.kill()
        await asyncio.sleep(500)
        assert not await publishing.has_ended("default")
        await asyncio.sleep(200)
        assert await publishing.has_ended("default")


@virtual
async def test_changes_are_written_after_an_outage_of_the_api_server():
    async with running() as rig:
        before = rig.reasons()
        rig.server.stop()
        for number in range(30):
            rig.change_peer(PeerState.CONNECTING, error=f"attempt {number}")
            await asyncio.sleep(10)
        rig.server.start()
        mark = len(rig.server.requests)
        await asyncio.sleep(90)
        assert rig.connected == "False, Unreachable"
        patched = [path for method, path, _ in rig.server.requests[mark:] if method == "PATCH"]
        assert 1 <= len(patched) <= 4
        assert rig.reasons() - before == {"PeerUnreachable": 1}
        assert rig.writer


@virtual
async def test_a_problem_of_an_object_without_our_status_is_an_event():
    policy = kube_object("AuthorizationPolicy", "odd", "shop", spec={})
    problem = Diagnostic("AuthorizationPolicy/shop/odd", "spec.rules", "is odd", "mend it", Level.WARNING)
    async with running() as rig:
        rig.server.put(policy)
        await asyncio.sleep(5)
        for change in [((), (problem,)), ((problem,), ())] * 3:
            for each in rig.replicas:
                each.publishing.problem("derive/a", *change)
            await asyncio.sleep(5)
        (event,) = [event for event in rig.events if event["reason"] == "NotAsMeant"]
        assert (event["count"], event["message"]) == (1, "spec.rules: is odd; mend it [warning Unlisted]")
        assert event["involvedObject"]["kind"] == "AuthorizationPolicy"


@virtual
async def test_a_stale_peer_is_named_on_the_services_it_serves():
    async with running() as rig:
        rig.change_peer(PeerState.STALE, Freshness.STALE)
        await asyncio.sleep(3)
        assert "(stale)" not in str(rig.server.objects("Service"))
        await asyncio.sleep(5)
        assert "west (stale)" in str(rig.server.objects("Service"))
        assert rig.connected == "False, Stale"
        rig.change_peer(PeerState.LIVE)
        await asyncio.sleep(15)
        assert "(stale)" not in str(rig.server.objects("Service"))


@virtual
async def test_after_a_slow_start_no_peer_is_called_stale_before_it_was_dialled():
    """The API server is down for a minute. Restored imports are stale, but the peer is not at fault."""
    async with running(1) as rig:
        await rig.replicas[0].kill()
        rig.server.stop()
        again = Replica(rig.server, 7)
        again.change_peer(PeerState.STALE, Freshness.STALE)
        rig.replicas[:] = [again]
        again.start()
        await asyncio.sleep(60)
        rig.server.start()
        before = rig.writes()
        while not again.publishing._settled:  # noqa: ASYNC110 (no event to await)
            await asyncio.sleep(0.1)
        await asyncio.sleep(4)
        again.change_peer(PeerState.LIVE)
        await asyncio.sleep(60)
        assert again.writes
        assert rig.writes() == before


@virtual
async def test_a_recreated_gateway_gets_its_conditions_again():
    async with running(1) as rig:
        rig.server.delete("Gateway", "istio-system", "west")
        await asyncio.sleep(5)
        rig.server.put(GATEWAY)
        await asyncio.sleep(15)
        assert rig.connected == "True, Connected"
