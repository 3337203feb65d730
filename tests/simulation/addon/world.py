"""A world in which some clusters run in mode addon. The others are standalone, and only export."""

import asyncio
import json
from contextlib import ExitStack
from functools import cache
from random import Random
from types import SimpleNamespace
from unittest import mock

from peerd.addon.mirror_server import kubeconfigs
from peerd.app import port_override
from peerd.identity import external_ca, pem
from peerd.identity.certificate_client import CertificateError, read_identity
from peerd.identity.own_certificate import OwnTls, identity_certificate
from peerd.model.mirror import PortOverride
from tests.simulation.addon.bad_networks import BACK_WITHIN
from tests.simulation.addon.checks import IstiodChecks
from tests.simulation.addon.cluster import AddonCluster
from tests.simulation.addon.istiod import SimIstiod
from tests.simulation.addon.oracle import CALLED_BY_ENVOYS, has_pods, stale_mirrors, wrong_calls
from tests.simulation.base_world import BaseWorld
from tests.simulation.cluster import SimCluster
from tests.simulation.replica import load_ca
from tests.simulation.user_actions import NAMES
from tests.support.rigs import clusters as objects
from tests.support.rigs.addon import HTTP, IN_MESH
from tests.support.rigs.clusters import AMBIENT_PROFILE

_PROVOKED = {
    "CaDoesNotSign",
    "WatchFails",
    "PermissionMissing",
    "SnapshotNotSaved",
    "MirrorNotRead",
    "IstiodNeedsRestart",
}
"""The errors that faults of istiod and of the API server cause, and new credentials."""


def _mesh_config(hosts):
    """Return a mesh configuration by which all Envoys call these *hosts*."""
    providers = [{"name": host, "zipkin": {"service": host, "port": 80}} for host in hosts]
    return objects.config_map(json.dumps(AMBIENT_PROFILE | {"extensionProviders": providers}))


class AddonWorld(BaseWorld):
    """*names* has the number of replicas of each cluster, and *addons* the number of istiods.

    A cluster with 0 istiods runs in mode addon too, but only exports. `addons` leaves it out.
    """

    new_checks = IstiodChecks

    def __init__(self, seed, root, ca, names, addons, *, networks, global_names="on"):
        super().__init__(seed, names)
        self.validators = self.new_checks(self)
        self._lossy_at = {}  # by cluster: when the path to it last lost so many packets that calls failed
        common = {"fabric": self.fabric, "root": root, "ca": ca, "seed": seed, "prepare": self._prepare}
        for name, count in names.items():
            cluster = self.clusters[name] = self._cluster_type(addons.get(name))(
                name,
                self.new_address(name),
                network=networks.get(name, f"{name}-net"),
                replicas=count,
                **common,
            )
            self.replicas |= {replica.name: replica for replica in cluster.replicas}
            cluster.apply(
                objects.system(cluster.network),
                objects.namespace("shop", IN_MESH),
                objects.node("node-1", name, f"{name}-a"),
            )
        self.addons = [self.clusters[name] for name, istiods in addons.items() if istiods]
        self.envoys_call_services = False
        for name in addons:
            self.clusters[name].global_names = global_names
            self.clusters[name].apply(_mesh_config(CALLED_BY_ENVOYS.values()))
        self.istiods = {}
        self._random = Random(f"{seed}/istiods")
        self._ca = load_ca(ca)
        self._patches = ExitStack()
        for name, count in addons.items():
            for number in range(1, count + 1):
                self.start_istiod(f"istiod-{name}-{number}", self.clusters[name])

    def let_envoys_call_services(self, names=NAMES):
        """Otherwise they call only some global names."""
        self.envoys_call_services = True
        hosts = *CALLED_BY_ENVOYS.values(), *(f"{name}.shop.svc.cluster.local" for name in names)
        for cluster in self.addons:
            cluster.apply(_mesh_config(hosts))

    def _cluster_type(self, istiods):
        return SimCluster if istiods is None else AddonCluster

    async def start(self):
        # A mirror's second id has a hash of the token.
        tokens = SimpleNamespace(token_urlsafe=lambda size: self._random.randbytes(size).hex())
        self._patches.enter_context(mock.patch.object(kubeconfigs, "secrets", tokens))
        self._patches.enter_context(mock.patch.object(external_ca, "request", self._sign))
        self._patches.enter_context(mock.patch.object(pem, "read_certificates", cache(pem.read_certificates)))
        self._patches.enter_context(mock.patch.object(port_override.PortOverrideCheck, "_fetch_clusters"))
        self._patches.enter_context(
            mock.patch.object(port_override, "read_answer", return_value=PortOverride())
        )
        await asyncio.gather(*(replica.start() for replica in self.replicas.values()))
        self.background(self._look_every_second())

    async def close(self):
        with self._patches:
            await self._close(list(self.istiods.values()))

    def start_istiod(self, name, cluster):
        for replica in cluster.replicas:
            for way in ((name, replica.name), (replica.name, name)):
                self.fabric.link(*way).latency = (0.0001, 0.002)
        istiod = self.istiods[name] = SimIstiod(name, cluster, self.fabric, Random(self._random.random()))
        self.loop.spawn(istiod.process, istiod.run()).add_done_callback(self.task_ended)

    async def stop_istiod(self, name):
        istiod = self.istiods.pop(name)
        self.fabric.host_died(name, silently=False)
        await self.loop.kill(istiod.process)
        istiod.cluster.api.delete("Pod", "istio-system", name)

    async def _sign(self, applicant, _ask, clock):
        """Only a ready istiod signs. A starting one waits for the mirrors, so these must not wait for it."""
        (replica,) = (replica for replica in self.replicas.values() if replica.clock is clock)
        is_ready = replica.cluster not in self.addons or any(
            istiod.is_ready for istiod in self.istiods.values() if istiod.cluster is replica.cluster
        )
        if not is_ready or replica.cluster.api.is_down:
            raise CertificateError("no istiod reviews the token")
        if replica.running and not replica.peerd.identity.proof.is_certified:
            replica.disturbed_at = self.loop.time()
        who = str(applicant.identity)
        tls = OwnTls(lambda: self._ca, lambda ca, now: identity_certificate(ca, who, now), clock).current()
        return read_identity(
            tls.certificate_chain.decode(), tls.private_key.decode(), tls.roots.decode(), applicant
        )

    def note(self, where, what):
        """Every action leaves a note, so the checks see even a state that lasts less than a second."""
        super().note(where, what)
        self.loop.call_soon(self.validators.follow_users)

    def expects_error(self, _process, event):
        if event.get("code") in {"WriteRefused", "GlobalNameNotWritten"}:  # only by an injected answer
            injected = "410 Expired", "429 : too many", "by chance", "bad gateway"
            return any(text in event["problem"] for text in injected)
        return event.get("code") in _PROVOKED

    def _ports(self, _service):
        """All clusters have the same ports. Otherwise calls would leave only a cluster without Pods."""
        return (HTTP,)

    def _differences(self):
        istiods = self.istiods.values()
        return (
            self._unsettled_replicas()
            or list(self.validators.leftovers())
            or [text for istiod in istiods for text in stale_mirrors(self, istiod)]
            or [text for istiod in istiods for text in self._wrong_calls(istiod)]
        )

    def _wrong_calls(self, istiod):
        return wrong_calls(self, istiod)

    def _has_pods(self, cluster):
        since = self.loop.time() - BACK_WITHIN
        lately_lossy = {peer for peer, time in self._lossy_at.items() if time >= since}
        return has_pods(self, cluster, lately_lossy) if cluster in self.addons else {}

    def _quiet(self, now):
        self.validators.quiet(now)

    async def _look_every_second(self):
        while True:
            await asyncio.sleep(1.0)
            self._lossy_at |= dict.fromkeys(filter(self.fabric.is_lossy, self.clusters), self.loop.time())
            self.validators.look(self.loop.time())

    def _delivered(self, _parcel):
        self.history.deliveries += 1

    def _prepare(self, replica, peerd):
        self._tasks.append(self.loop.create_task(self._watch_for_failures(replica, peerd)))
