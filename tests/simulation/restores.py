"""West renews its CA, is copied in drills, and is restored from backups. This checks the guarantee Pins.

All clusters run in mode addon, with real certificates and proofs. East has a pinned link to west. North has
no link, and pins west in `importers`.
"""

import asyncio
import shutil
from functools import cache
from itertools import count
from pathlib import Path
from random import Random
from types import SimpleNamespace
from typing import NamedTuple
from unittest import mock

from peerd.identity import ca_create, external_ca, pem
from peerd.identity.ca_bundle import parse_bundle
from peerd.identity.certificate_client import read_identity
from peerd.identity.own_certificate import identity_certificate
from peerd.identity.succession import extended
from peerd.kube.client import KubeClient
from peerd.model.audience import KnownCluster
from peerd.model.federation import PeerState
from peerd.model.keys import CLUSTER, IMPORTERS, ISSUER, NETWORK
from peerd.operate.pins import plan_new_pin
from peerd.operate.plan.executor import carry_out
from peerd.peering.renewals import own_proof
from peerd.transport.base import PeerCertificate
from peerd.transport.tls import public_key_sha256
from tests.simulation.addon.cluster import AddonCluster
from tests.simulation.base_world import LIVENESS_SECONDS
from tests.simulation.cluster import IDENTITY
from tests.simulation.guarantees import LIVENESS, PINS
from tests.simulation.history import History, Violation
from tests.simulation.logs import watched_logs
from tests.simulation.loop import EPOCH, run
from tests.simulation.network import Fabric
from tests.support.builders.kube_objects import SYSTEM, kube_object
from tests.support.rigs import clusters as objects

_OVERLAP = 30  # seconds for which a former CA counts, instead of 25 hours
_SECRET = "peerd-succession"


@cache
def _root():
    return ca_create.make_root("simulation", EPOCH - 86_400)


@cache
def _ca(number):
    """Keys differ from run to run, so a history names a CA by its number."""
    return parse_bundle(ca_create.make_cluster_ca(_root(), "any", EPOCH - 86_400), Path("ca"), EPOCH)


@cache
def _key(number):
    return public_key_sha256(_ca(number).certificate)


class Backup(NamedTuple):
    ca: int
    uid: str
    secret: dict


class Mesh:
    def __init__(self, seed, root, ca):
        self.loop = asyncio.get_running_loop()
        self.history = History(self.loop.time)
        self.failure = None
        self.running = []
        self._fabric = Fabric(Random(f"{seed}/network"), (0.001, 0.08))
        self._arguments = {"fabric": self._fabric, "root": root, "ca": ca, "seed": seed}
        self._cas, self._clusters = count(), count(1)
        self._backups = []
        self._rightful = set()  # the CAs of the real west since the operator last pinned it

    def fail(self, failure):
        self.failure = self.failure or failure

    async def begin(self, random):
        self.east, self.north, self.west = (
            self._new(name, next(self._cas), random.choice(replicas))
            for name, replicas in (("east", (1, 2)), ("north", (1,)), ("west", (1, 2)))
        )
        self._rightful = {self.west.ca}
        _put_namespace(self.north, {IMPORTERS.name: f"west={_key(self.west.ca)}"})
        await self._start(self.north)
        await self._start(self.west, self.east, self.north)
        await self._start(self.east, self.west)
        await self.settle()

    def _new(self, name, ca, replicas, uid="", secret=None):
        number = next(self._clusters)
        cluster = AddonCluster(
            f"{name}{number}",
            f"198.51.100.{number}",
            network=f"{name}-net",
            replicas=replicas,
            **self._arguments,
        )
        cluster.name, cluster.ca, cluster.uid = name, ca, uid or f"uid-{number}"
        cluster.api.delete("Namespace", "", SYSTEM)
        _put_namespace(cluster, {})
        metadata = {"namespace": SYSTEM, "name": _SECRET}
        cluster.api.put(
            {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": {**(secret or {})}}
        )
        return cluster

    async def _start(self, cluster, *peers):
        for peer in peers:
            _link(cluster, peer)
        self.running.append(cluster)
        for replica in cluster.replicas:  # so they notice a new CA at different times
            await replica.start()
            await asyncio.sleep(3.0)

    async def shut_down(self, cluster):
        self.running.remove(cluster)
        for replica in cluster.replicas:
            await replica.crash()

    async def sign(self, applicant, _ask, clock):
        """Stand in for istiod. From now on, the replica shows this certificate."""
        (replica,) = (one for cluster in self.running for one in cluster.replicas if one.clock is clock)
        ca = _ca(replica.cluster.ca)
        replica.show(PeerCertificate((IDENTITY,), _key(replica.cluster.ca), EPOCH + 1e9))
        own = identity_certificate(ca, IDENTITY, clock.time())
        return read_identity(
            own.certificate_chain.decode(), own.private_key.decode(), ca.roots_pem.decode(), applicant
        )

    def _from_backup(self, random, what):
        """A snapshot of etcd keeps the uid. cert-manager may make a new CA before peerd starts."""
        backup, is_exact = random.choice(self._backups), random.random() < 0.4
        ca = backup.ca if random.random() < 0.6 else next(self._cas)
        uid = "the same" if is_exact else "a new"
        self.history.note(
            "west", f"is {what} from a backup with CA {backup.ca}; it has CA {ca} and {uid} uid"
        )
        return self._new("west", ca, 1, backup.uid if is_exact else "", backup.secret), is_exact

    async def renew(self, random):
        self.west.ca = next(self._cas)
        self._rightful.add(self.west.ca)
        self.history.note("west", f"gets CA {self.west.ca}")
        await self.pass_time(random.uniform(1.0, 15.0))

    async def drill(self, random):
        """North has no address by which it could tell an exact copy from west (SECURITY.md)."""
        copy, is_exact = self._from_backup(random, "copied")
        is_away = random.random() < 0.3
        if is_away:
            await self.settle()
            self.history.note("west", "is away")
            await self.shut_down(self.west)
        await self._start(copy, self.east, *(() if is_exact else (self.north,)))
        copy.ca = next(self._cas)
        self.history.note("the copy", f"gets CA {copy.ca}")
        await self.pass_time(15.0)
        if is_away:
            await self._start(self.west)
        elif random.random() < 0.5:
            await self.renew(random)
        await self.settle()
        await self.shut_down(copy)

    async def restore(self, random):
        """Follow "Restore a cluster" of the manual, with the steps that the commands use."""
        await self.shut_down(self.west)
        self.west, _ = self._from_backup(random, "restored")
        self._rightful.add(self.west.ca)
        await self._start(self.west, self.east, self.north)
        await self.pass_time(random.uniform(2.0, 10.0))
        self.history.note("operator", f"pins CA {self.west.ca}")
        _link(self.east, self.west)
        for peer in (self.east, self.north):
            cluster = SimpleNamespace(client=KubeClient(peer.api.transport()), context=peer.name)
            side = SimpleNamespace(
                cluster=cluster,
                name=peer.name,
                overview=SimpleNamespace(system_namespace=SYSTEM, linked_from=()),
            )
            for step in await plan_new_pin(side, KnownCluster("west", _key(self.west.ca))):
                await carry_out(step, print, 0)
        await self.pass_time(3.0)
        self._rightful = {self.west.ca}
        for replica, accepted in self._accepted(self.east, self.north):
            self._check(accepted == (_key(self.west.ca),), f"{replica.name} accepts a CA besides the new pin")

    async def replace_pod(self, random):
        replica = random.choice([*self.east.replicas, *self.north.replicas])
        self.history.note(replica.name, "is replaced by a new Pod")
        await replica.crash()
        replica.lose_disk()
        await replica.start()

    def _accepted(self, *clusters):
        for replica in (each for cluster in clusters for each in cluster.replicas if each.running):
            pins = replica.peerd._renewals.pins
            yield from ((replica, pins.accepted(pin)) for pin in pins.written())

    def _check(self, holds, problem):
        self.history.checks[PINS] += 1
        if not holds:
            raise Violation(PINS, problem)

    async def pass_time(self, seconds):
        for _ in range(round(seconds)):
            await asyncio.sleep(1.0)
            for replica, (current, *_) in self._accepted(self.east, self.north):
                self._check(current in map(_key, self._rightful), f"the pin of {replica.name} has left west")
            if self.failure is not None:
                raise self.failure

    async def settle(self):
        """Wait until all links of the real west work, and east's pin has followed. Then make a backup."""
        end = self.loop.time() + LIVENESS_SECONDS
        while wrong := list(self._wrong()):
            if self.loop.time() > end:
                raise Violation(LIVENESS, "; ".join(wrong))
            await self.pass_time(2.0)
        secret = self.west.api.objects("Secret")[SYSTEM, _SECRET]["data"]
        self._backups.append(Backup(self.west.ca, self.west.uid, dict(secret)))
        self.history.note("west", "is linked, and backed up")

    def _wrong(self):
        for cluster, peer in ((self.east, "west"), (self.west, "east"), (self.west, "north")):
            for replica in cluster.replicas:
                if (state := replica.peer_state(peer)) is not PeerState.LIVE:
                    yield f"{replica.name} shows {peer} as {state}"
        for replica, accepted in self._accepted(self.east, self.north):
            if _key(self.west.ca) not in (accepted[:1] if replica.cluster is self.east else accepted):
                yield f"the pin of {replica.name} has not followed"


def _put_namespace(cluster, annotations):
    tree = kube_object("Namespace", SYSTEM, labels={NETWORK: cluster.network}, annotations=annotations)
    tree["metadata"]["uid"] = cluster.uid
    cluster.api.put(tree)


def _link(cluster, peer):
    marks = {"labels": {CLUSTER: peer.name}, "annotations": {ISSUER.name: _key(peer.ca)}}
    cluster.apply(objects.remote_gateway(f"peer-{peer.name}", peer.network, peer.address, **marks))


EVENTS = {"renewal": Mesh.renew, "drill": Mesh.drill, "restore": Mesh.restore, "new Pod": Mesh.replace_pod}


def run_mesh(seed, root, ca, events=None):
    """Run one history, by default with every event. Return the history and its failure, or None."""
    home, random = root / f"restores-{seed}", Random(f"{seed}/restores")
    names = [*EVENTS, "renewal", random.choice(list(EVENTS))]
    meshes = []

    async def main():
        meshes.append(mesh := Mesh(f"{seed}/restores", home, ca))
        with (
            watched_logs(mesh.fail, lambda _process, event: event.get("code") == "MirrorNotRead"),
            mock.patch.object(external_ca, "request", mesh.sign),
            mock.patch.object(pem, "read_certificates", cache(pem.read_certificates)),
            mock.patch.object(own_proof, "extended", lambda *given: extended(*given[:-1], _OVERLAP)),
        ):
            try:
                await mesh.begin(random)
                for name in events or random.sample(names, len(names)):
                    mesh.history.events[name] += 1
                    await EVENTS[name](mesh, random)
                    if events or random.random() < 0.6:
                        await mesh.settle()
                await mesh.pass_time(_OVERLAP)
                await mesh.settle()
            finally:
                for cluster in list(mesh.running):
                    await mesh.shut_down(cluster)

    try:
        run(main())
    except Exception as error:  # noqa: BLE001 (reported with its seed)
        return meshes[0].history, error
    finally:
        shutil.rmtree(home, ignore_errors=True)
    return meshes[0].history, meshes[0].failure
