"""Two replicas of peerd in cluster east, with a faulty fake API server.

Cluster west has no faults, and exports services to east.

Create `rig = Rig(seed, root, ca)`, and await `rig.start()`. Change east with `rig.server.put(manifest)`, and
west with `rig.west.apply(*changes)`. `rig.violations` lists forbidden writes, and must be empty at the end.
Finally, await `rig.close()`.
"""

import asyncio
import uuid
from collections import Counter
from random import Random

import msgspec

from peerd.app.kube import join
from peerd.app.parts import Parts
from peerd.kube.base import ApiUnreachableError, Response
from peerd.kube.resources import ISSUERS_CONFIG_MAP
from peerd.model.resource import ADDRESS
from peerd.xds.core.address import decode_address
from peerd.xds.core.protobuf import decode_frame
from tests.simulation.cluster import SimCluster
from tests.simulation.loop import Process
from tests.simulation.network import Fabric, Host
from tests.simulation.replica import Replica
from tests.support.fakes.fake_apiserver import Chaos, kinds
from tests.support.fakes.fake_apiserver.faults import status
from tests.support.fakes.fake_apiserver.storage import Definition
from tests.support.rigs import clusters as objects

EVENT = Definition("", "v1", "events", "CoreEvent")
GLOBAL = {"solo.io/service-scope": "global"}
KEPT = "kept"
"""a Service that is always global in both clusters"""
LATEST = 900.0
"""Seconds within which peerd must write a change.

The value is high because peerd needs ten minutes to notice a silent watch.
"""


def host(name):
    return f"shop/{name}.shop.mesh.internal"


class WriteChaos(Chaos):
    """Makes writes fail as well as reads. A write may get a conflict, or a lost or truncated answer."""

    def __init__(self, random, written):
        super().__init__(random)
        self._written = written

    async def before(self, method, path):
        if method not in {"GET", "WATCH"} and not self.calm and self._random.random() < self.rate / 3:
            self.done.add("409")
            return Response(409, status(409, "Conflict", "the object has been modified by chance"))
        return await super().before(method, path)

    def after(self, method, path, answer):
        if method == "GET":
            return answer
        self._written(method, path, answer)
        if self.calm or self._random.random() >= self.rate / 2:
            return answer
        fault = self._random.choice(("lost", "torn"))
        self.done.add(f"answer {fault}")
        if fault == "lost":
            raise ApiUnreachableError("connection reset")
        return Response(answer.status, answer.body[: len(answer.body) // 2])


class KubeReplica(Replica):
    """One replica of east. A new process connects to the API server and waits for its answer."""

    rig = built = _starting = None  # `built` is the replica's Peerd, even before it is ready

    def begin(self):
        """Start a process, without waiting until it is ready."""
        self._runs += 1
        self.process = Process(f"{self.name}-{self._runs}")
        random = Random(f"{self._seed}/{self.name}/{self._runs}")
        self.host = Host(self._fabric, self.name, self.process, self.cluster.certificate())
        self._starting = self.loop.spawn(self.process, self._join(random))

    async def _join(self, random):
        chaos = WriteChaos(random, lambda *write: self.rig.wrote(self, *write))
        chaos.calm = self.rig.calm
        self.rig.chaoses.append(chaos)
        config = self.config()
        kube = await join(self.rig.server.transport(chaos), config, self.clock, random)
        await self._boot(Parts(kube.source(config, random), self.clock, random, self.host, kube=kube))

    async def end(self):
        """Kill the process, even if it is not ready yet."""
        self.peerd, self.built = self.built, None
        if self.peerd is not None:
            await self.crash()
        elif self.process is not None:
            await self._bury(silently=False)
        self.process = None

    def failure(self):
        tasks = [self._starting, *(() if self.built is None else self.built._tasks)]
        ended = (task for task in tasks if task is not None and task.done() and not task.cancelled())
        return next(filter(None, (task.exception() for task in ended)), None)

    def config(self):
        return msgspec.structs.replace(super().config(), source="kube", insecure_plaintext_addr="")


class Rig:
    def __init__(self, seed, root, ca):
        self.loop = asyncio.get_running_loop()
        self.random = Random(seed)
        self.calm = False
        self.chaoses = []
        self.violations = []
        self.writes = Counter()
        """The number of successful writes, by process and path. Writes of the Lease are not counted."""
        self._absent = {}, {}
        """For east and for west: the last time when each name was not global there."""
        self.unsettled = 0.0
        """Until this time, both replicas may claim the Lease, because a backup was restored."""
        fabric = Fabric(Random(f"{seed}/network"), (0.0005, 0.08))
        common = {"fabric": fabric, "ca": ca, "seed": str(seed)}
        east = SimCluster("east", "192.0.2.1", network="east-net", root=root, replicas=0, **common)
        self.west = SimCluster("west", "192.0.2.2", network="west-net", root=root, **common)
        self.replicas = []
        for name in ("east-0", "east-1"):
            replica = KubeReplica(name, east, state=root / name, prepare=self._prepare, **common)
            replica.rig = self
            replica.state.mkdir(parents=True)
            own_id = uuid.UUID(int=self.random.getrandbits(128), version=4)
            (replica.state / "replica").write_text(f"{own_id}\n")
            self.replicas.append(replica)
        self.server = kinds.cluster(streams_lists=seed % 2 == 0)
        self.server.define(EVENT)

    async def start(self):
        """Start everything. West starts first, so it is ready before east's replicas meet any fault."""
        self.west.apply(objects.system("west-net"), objects.namespace("shop"))
        self.export(KEPT, 2)
        await self.west.replicas[0].start()
        for each in self.manifests():
            self.server.put(each)
        self.look()
        for replica in self.replicas:
            replica.begin()

    async def close(self):
        for replica in self.replicas:
            await replica.end()
        await self.west.replicas[0].crash(silently=True)

    # -- what people do ----------------------------------------------------------------------------------

    def manifests(self):
        """Return east's manifests. They are applied again after the API server has lost all objects."""
        system = kinds.namespace("istio-system")
        system["metadata"]["labels"] = {"topology.istio.io/network": "east-net"}
        gateway = kinds.remote_gateway("west", "192.0.2.2")
        theirs = kinds.service_entry("theirs", "db.example.org")
        return [kinds.namespace("shop"), gateway, kinds.service(KEPT, **GLOBAL), theirs, system]

    def export(self, name, pods):
        """Let west export a name with *pods* Pods. With 0, delete the Service."""
        known = [key for kind, key in self.west.objects if kind == "Pod" and key.name.startswith(f"{name}-")]
        self.west.apply(*(objects.gone("Pod", "shop", key.name) for key in known))
        if not pods:
            self.west.apply(objects.gone("Service", "shop", name))
            return
        block = sum(map(ord, name)) % 250
        members = [
            objects.pod(f"{name}-{each}", name, f"10.2.{block}.{each + 1}", account=f"{name}-west")
            for each in range(pods)
        ]
        self.west.apply(objects.service(name, GLOBAL), *members)

    # -- what there is -----------------------------------------------------------------------------------

    def shared_here(self):
        return {
            name
            for (namespace, name), tree in self.server.objects("Service").items()
            if namespace == "shop" and (tree["metadata"].get("labels") or {}).keys() & GLOBAL.keys()
        }

    def shared_there(self):
        return {key.name for kind, key in self.west.objects if kind == "Service"}

    def look(self):
        """Record which names are not global in each cluster. Call this after each change."""
        for absent, wanted in zip(self._absent, (self.shared_here(), self.shared_there()), strict=True):
            absent.update(dict.fromkeys({"a", "b", "c", "d"} - wanted, self.loop.time()))

    def entries(self):
        """Return the generated ServiceEntries, keyed by the name of their Service."""
        return {
            name.removeprefix("autogen.shop."): tree
            for (_, name), tree in self.server.objects("ServiceEntry").items()
            if (tree["metadata"].get("labels") or {}).get("peerd.io/generated") == "true"
        }

    def conditions(self, kind, namespace, name):
        """Return `<status>, <reason>` by type."""
        tree = self.server.objects(kind)[namespace, name]
        listed = (tree.get("status") or {}).get("conditions", ())
        return {each["type"]: f"{each['status']}, {each['reason']}" for each in listed}

    def served(self, replica):
        """Return the services with global names that *replica* serves to its clients."""
        collection = replica.peerd.store.collection(ADDRESS)
        names = [name for name in collection.names() if name.endswith(".mesh.internal")]
        return {name: decode_address(decode_frame(collection.get(name).frame).payload) for name in names}

    def failure(self):
        return next(filter(None, (replica.failure() for replica in self.replicas)), None)

    # -- what must never happen --------------------------------------------------------------------------

    def _violation(self, problem):
        self.violations.append(f"{self.loop.time():.0f}: {problem}")

    def wrote(self, replica, method, path, answer):
        """Check a write that reached the server."""
        if "tokenreviews" in path or "/leases" in path or answer.status >= 300:
            return
        self.writes[f"{replica.name}-{replica._runs}", path] += 1
        lease = self.server.storage.get("leases.coordination.k8s.io", ("istio-system", "peerd"))
        holder = "" if lease is None else lease["spec"]["holderIdentity"]
        own = None if replica.built is None else replica.built.own_cluster.publishing
        is_shared = path.endswith(f"/{ISSUERS_CONFIG_MAP}")  # each replica merges the CAs that it has met
        if (
            own is not None
            and own.lease.identity != holder
            and self.loop.time() > self.unsettled
            and not is_shared
        ):
            self._violation(f"{replica.name} wrote {path}, but the lease holder is {holder}")
        if "(stale)" in answer.body.decode(errors="replace"):
            self._violation(f"{path} wrongly reports a cluster as stale")
        if method != "DELETE":
            return
        kind, _, name = path.rpartition("/")
        service = name.removeprefix("autogen.shop.")
        # A replica with old information may believe that no cluster exports a name.
        unwanted = min(absent.get(service, float("-inf")) for absent in self._absent)
        if not kind.endswith("/shop/serviceentries") or service == name:
            self._violation(f"{path} was deleted")
        elif self.loop.time() - unwanted > LATEST:
            self._violation(f"{path} was deleted although {service} is still wanted")

    def _prepare(self, replica, peerd):
        """Check each revision that clients receive."""
        replica.built = peerd
        commit, collection = peerd.store.commit, peerd.store.collection(ADDRESS)

        def watched(changes=()):
            before = collection.get(host(KEPT))
            revision = commit(changes)
            if before is not None and collection.get(host(KEPT)) is None:
                self._violation(f"{replica.name} stopped serving {KEPT}")
            return revision

        peerd.store.commit = watched
