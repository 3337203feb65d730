"""A calm mesh for fixed histories. East runs as the README installs it, or else in mode standalone."""

from collections import Counter
from contextlib import asynccontextmanager
from unittest import mock

from msgspec.structs import replace

from tests.simulation.addon.cluster import AddonCluster, AddonReplica
from tests.simulation.addon.rest import writes
from tests.simulation.addon.world import AddonWorld
from tests.simulation.logs import watched_logs
from tests.simulation.replica import Replica, gateway_key
from tests.simulation.simulate import scratch
from tests.simulation.truth import TAKEOVER
from tests.support.builders.attached import waypoint
from tests.support.rigs import clusters as objects
from tests.support.rigs.addon import BY_RULE, HTTP


class _StandaloneReplica(AddonReplica):
    """It serves ztunnels, and has an API server for its statuses."""

    _build = Replica._build

    def config(self):
        return replace(Replica.config(self), source="kube")


class _StandaloneCluster(AddonCluster):
    new_replica = _StandaloneReplica


class _SteadyWorld(AddonWorld):
    def _cluster_type(self, istiods):
        return _StandaloneCluster if istiods == 0 else super()._cluster_type(istiods)

    def set_waypoint(self, cluster, ready=2):
        """Give the namespace `shop` a waypoint with two Pods, of which so many are *ready*."""
        for number in (1, 2):
            gateway, service, pod = waypoint(ready=number <= ready)
            address = f"10.{list(self.clusters).index(cluster) + 1}.254.{number}"
            pod["metadata"] |= {"name": f"wp-{number}", "uid": f"wp-{number}"}
            pod["status"] |= {"podIP": address, "podIPs": [{"ip": address}]}
            self.clusters[cluster].apply(*objects.put_all(gateway, service, pod))


class SteadyMesh:
    def __init__(self, world):
        self.world, self.fabric, self.wait = world, world.fabric, world.pass_time
        self.east, self.istiod = world.clusters["east"], world.istiods.get("istiod-east-1")
        self._counted = 0

    def writes(self):
        """Return east's writes since the last call, by plural."""
        found, self._counted = writes(self.east, self._counted), len(self.east.api.requests)
        return Counter(plural for plural, _ in found.elements())

    def called(self, peer):
        """Return the Services for which istiod has an endpoint of *peer*."""
        return {name for name, _ in self.istiod.remotes[peer].endpoints()}

    def routed(self):
        """Count the Services by the reason of their condition `Routed`."""
        return Counter(
            _reason(tree, "Routed")
            for key, tree in self.east.api.objects("Service").items()
            if key[1] != "wp"
        )

    def link(self, peer, condition="PeerDataPlaneProgrammed"):
        return _reason(self.east.api.objects("Gateway")["istio-system", gateway_key(peer).name], condition)

    def reader_and_other(self, peer):
        """Return the replica at which istiod reads the mirror of *peer*, and then the other one."""
        at = self.istiod.remotes[peer].kinds["pods"].at
        return sorted(self.east.replicas, key=lambda replica: replica.name != at)

    async def cut(self, peer, seconds):
        self.fabric.blocked[peer] = "vanish"
        await self.wait(seconds)
        del self.fabric.blocked[peer]


def _reason(tree, ending):
    return next(found["reason"] for found in tree["status"]["conditions"] if found["type"].endswith(ending))


@asynccontextmanager
async def steady_mesh(
    services,
    *,
    is_flat=False,
    expire_after="",
    envoys_call=False,
    links=None,
    waypoints=(),
    is_standalone=False,
    prepare=None,
    seed="1",
    calm_seconds=150,
):
    """*services* has the Pods of s0, s1 and so on, by cluster. The checks of seeds are off.

    East links to all others. *links* has the peers of further clusters. In the clusters *waypoints*, all
    Services share a waypoint with two Pods. *prepare* may add objects to the world before it starts.
    """
    replicas = {cluster: 1 for pods in services for cluster in pods} | {"east": 2}
    with scratch() as place:
        networks = dict.fromkeys(replicas if is_flat else (), "flat")
        istiods = {"east": 0 if is_standalone else 1}
        world = _SteadyWorld(seed, *place, replicas, istiods, networks=networks, global_names="asked")
        world.validators = mock.Mock()
        world.truth.touch = lambda *_: None  # only checks need it, and each call looks at all Services
        for cluster in waypoints:
            world.set_waypoint(cluster)
        for number, pods in enumerate(services):
            name, address = f"s{number}", f"10.96.{1 + number // 250}.{1 + number % 250}"
            for cluster, count in pods.items():
                world.put_service(cluster, name, TAKEOVER)
                labels = BY_RULE | ({"istio.io/use-waypoint": "wp"} if cluster in waypoints else {})
                world.clusters[cluster].apply(objects.service(name, labels, ports=(HTTP,), clusterIP=address))
                world.scale(cluster, name, count)
        if envoys_call:
            world.let_envoys_call_services(f"s{number}" for number in range(len(services)))
        for cluster, peers in {"east": sorted(replicas.keys() - {"east"}), **(links or {})}.items():
            for peer in peers:
                world.link(cluster, peer, expire_after)
        if prepare is not None:
            prepare(world)
        with watched_logs(world.fail, world.expects_error):
            try:
                await world.start()
                await world.pass_time(calm_seconds)
                mesh = SteadyMesh(world)
                mesh.writes()
                yield mesh
            finally:
                await world.close()
