"""Runs the publishing of replicas on an in-memory API server."""

import asyncio
from collections import Counter
from contextlib import asynccontextmanager
from random import Random

from peerd.app.publishing import Publishing
from peerd.derive.commit import Commit
from peerd.model.config import ServeConfig
from peerd.model.federation import FederatedName, Freshness, PeerState, RemotePeer
from peerd.model.kube.meta import ObjectKey
from peerd.peering.core.importer import ImportCounts
from peerd.peering.core.session import PeerStatus
from peerd.peering.peers import PeerSnapshot
from peerd.sources.kubernetes import KubernetesSource
from peerd.status.gateway_conditions import Path, PathFacts
from tests.simulation.loop import SimClock
from tests.support.fakes.fake_apiserver import kinds
from tests.support.fakes.fake_apiserver.storage import Definition
from tests.support.waiting import cancel

WEST = ObjectKey("istio-system", "west")
REMOTE = RemotePeer(WEST, "west", "west-net", ("192.0.2.1",), 15012, "cluster.local", "istio-system", "peerd")
EVENT = Definition("", "v1", "events", "CoreEvent")
CONNECTED = "gloo.solo.io/PeerConnected"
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
        self.publishing.follow(self, lambda _key: PathFacts(Path.PROBING), lambda _key: False)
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
