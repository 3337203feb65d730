"""A world in which east's Services have weights, waypoints and subsets, and Pods take time to stop."""

import asyncio
from dataclasses import dataclass, field, replace

from tests.simulation.addon.world import AddonWorld
from tests.simulation.rollouts.checks import RolloutChecks
from tests.simulation.rollouts.cluster import REFUSED, CallingCluster
from tests.simulation.rollouts.oracle import SUBSETS, shared_host, wrong_shares
from tests.support.builders import kube_objects
from tests.support.builders.attached import attached, labelled, waypoint
from tests.support.rigs import clusters as objects
from tests.support.rigs.addon import HTTP

_IN_ADDON = "east", "west"
_TICK = 0.25  # seconds


@dataclass(frozen=True)
class App:
    """What the owner of a Service has asked for, beside its scope."""

    weights: dict[str, int] = field(default_factory=dict)  # the annotation in east
    waypoints: tuple[str, ...] = ()  # the clusters in which it has one
    subsets: str = ""  # "defined" by a DestinationRule, or also "routed" to
    has_twin: bool = False  # a local Service in east has the same selector
    grace: float = 30.0  # seconds for which its Pods terminate


@dataclass(frozen=True)
class AppPod:
    cluster: str
    app: str
    address: str
    version: str


class RolloutWorld(AddonWorld):
    """The truth lists only ready Pods. `pods` has all that ever ran, by name."""

    new_checks = RolloutChecks

    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        self.east = self.clusters["east"]
        self.apps, self.pods = {}, {}
        self.versions = {}  # of new Pods, by cluster and Service
        for number, cluster in enumerate(_IN_ADDON, 1):
            self.pins[cluster] = self.clusters[cluster].certificate().issuer_key_sha256
            gateway, service, pod = waypoint()
            address = f"10.{number}.254.1"
            pod["status"] |= {"podIP": address, "podIPs": [{"ip": address}]}
            self.clusters[cluster].apply(*objects.put_all(gateway, service, pod))

    async def start(self):
        await super().start()
        self.background(self._follow_pods())

    def configure(self, name, **changes):
        """Change fields of a Service's `App`, and write its objects."""
        before = self.apps[name]
        app = self.apps[name] = replace(before, **changes)
        if len(app.waypoints) > 1 and app.subsets != before.subsets:
            self.validators.routes_edited(name)
        self.note("world", f"configure {name}: {app}")
        if app.has_twin:
            self.east.apply(objects.service(f"twin-{name}", ports=(HTTP,), selector={"app": name}))
        for cluster in _IN_ADDON:
            self.next_generation(cluster, name)
            self._write_subsets(cluster, name)

    def set_ready(self, pod, *, ready):
        cluster, name = self.pods[pod].cluster, self.pods[pod].app
        self.note(cluster, f"{pod} turns {'ready' if ready else 'unready'}")
        self._count(pod, ready=ready)
        self._write_pod(pod, ready=ready)
        self.truth.touch(cluster, [name], self.loop.time())

    def expects_error(self, process, event):
        # A route may name a version that no cluster runs.
        is_provoked = REFUSED in event.get("problem", "") or event.get("code") == "SubsetHasNoEndpoint"
        is_provoked = is_provoked or self.validators.has_provoked(event.get("code"), self.loop.time())
        return is_provoked or super().expects_error(process, event)

    def _cluster_type(self, istiods):
        return CallingCluster if istiods else super()._cluster_type(istiods)

    def _write_service(self, cluster, service, labels):
        app = self.apps[service.name]
        weights = ",".join(f"{at}={weight}" for at, weight in app.weights.items())
        notes = {"peering.peerd.io/weights": weights} if weights and cluster == "east" else {}
        bound = {"istio.io/use-waypoint": "wp"} if cluster in app.waypoints else {}
        self.clusters[cluster].apply(
            objects.service(service.name, labels | bound, ports=(HTTP,), annotations=notes)
        )

    def _write_subsets(self, cluster, name):
        """The route is for the Service's waypoint, or else for an ingress gateway."""
        app, host, api = self.apps[name], shared_host(self, name), self.clusters[cluster].api
        if app.subsets:
            subsets = [{"name": version, "labels": {"version": version}} for version in SUBSETS]
            api.put(attached("DestinationRule", name, host=host, subsets=subsets))
        else:
            api.delete("DestinationRule", "shop", name)
        if app.subsets == "routed":
            route = [{"destination": {"host": host, "subset": version}, "weight": 50} for version in SUBSETS]
            gateways = ["mesh" if cluster in app.waypoints else "public"]
            api.put(
                attached("VirtualService", name, hosts=[host], gateways=gateways, http=[{"route": route}])
            )
        else:
            api.delete("VirtualService", "shop", name)

    def _start_pod(self, cluster, name, pod, ip):
        self.pods[pod] = AppPod(cluster, name, ip, self.versions[cluster, name])
        self._write_pod(pod)

    def _delete_pod(self, cluster, name, pod):
        """The Pod terminates first. Its condition `Ready` stays true meanwhile."""
        self._count(pod, ready=False)
        self._write_pod(pod, deletionTimestamp="2026-01-01T00:00:00Z")
        self.background(self._remove_pod(cluster, pod, self.apps[name].grace))

    async def _remove_pod(self, cluster, pod, grace):
        await asyncio.sleep(grace)
        self.clusters[cluster].apply(objects.gone("Pod", "shop", pod))
        self.validators.pod_deleted(cluster, pod, self.pods[pod].address, self.loop.time())
        del self.fabric.pods[self.pods[pod].address]

    def _count(self, name, *, ready):
        pod = self.pods[name]
        pods = self.truth.services[pod.cluster][pod.app].pods
        (pods.append if ready else pods.remove)(name)
        if pod.cluster == "east":
            self.validators.local_pod_changed(pod.address, ready=ready)

    def _write_pod(self, name, *, ready=True, **metadata):
        pod = self.pods[name]
        tree = kube_objects.pod(name, pod.app, pod.address, ready=ready, account=f"{pod.app}-{pod.cluster}")
        tree["metadata"] |= metadata
        self.clusters[pod.cluster].apply(objects.put("Pod", labelled(tree, {"version": pod.version})))

    async def _follow_pods(self):
        while True:
            for _ in range(4):
                await asyncio.sleep(_TICK)
                self.validators.check_local_pods(self.loop.time())
            self.east.collect_garbage()

    def _has_pods(self, _cluster):
        return {}

    def _wrong_calls(self, istiod):
        return wrong_shares(self, istiod)
