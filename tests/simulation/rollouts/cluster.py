"""The calling cluster: peerd runs its gateway, and its API server has admission and a garbage collector."""

from collections import defaultdict
from typing import NamedTuple

from msgspec.structs import replace

from peerd.kube.base import Response
from tests.simulation.addon.cluster import AddonCluster, AddonReplica
from tests.simulation.checks import watch_calls
from tests.support.builders.drafts import running_gateway
from tests.support.fakes.fake_apiserver.faults import status
from tests.support.fakes.fake_apiserver.storage import Definition

REFUSED = "the admission webhook does not allow this"
_OF_GATEWAYS = "subset_routes", "hop_targets", "gateway_endpoints"


class Refusal(NamedTuple):
    """The writes that a webhook or a quota refuses, and the status code of its answer."""

    kind: str
    verbs: tuple[str, ...]
    code: int


class CallingReplica(AddonReplica):
    """`gateway` has what its process tells our east-west gateway, by the field of `Commit`."""

    def config(self):
        return replace(super().config(), gateway_image="peerd")

    def _build(self, parts):
        peerd, self.gateway = super()._build(parts), defaultdict(dict)
        watch_calls(peerd.pipeline, "_on_commit", self._committed)
        return peerd

    def _committed(self, commit):
        for field in _OF_GATEWAYS:
            self.gateway[field].update(getattr(commit, field))


class CallingCluster(AddonCluster):
    new_replica = CallingReplica

    def __init__(self, name, address, **options):
        super().__init__(name, address, **options)
        self.gateway_ports = {}  # by each cluster IP of our gateway: the port of its Pods behind 15008
        self.api.define(Definition("policy", "v1", "poddisruptionbudgets", "PodDisruptionBudget"))
        self.api.define(
            Definition("autoscaling", "v2", "horizontalpodautoscalers", "HorizontalPodAutoscaler")
        )
        for replica in self.replicas:
            replica.api_path.write_seconds = 0.005, 0.03
        self.api.admit = self._admit
        watch_calls(self.api.storage, "create", self._allocate_cluster_ip)
        gateway, _, pod = running_gateway()
        gateway["metadata"]["annotations"] = {"gateway.istio.io/service-account": "eastwest"}
        self._fabric.names[pod["status"]["podIP"]] = [name]
        self.api.put(gateway)
        self.api.put(pod)

    def refuses(self, verb, kind):
        return self.refusal is not None and self.refusal.kind == kind and verb in self.refusal.verbs

    def collect_garbage(self):
        """Delete the WorkloadEntries whose Pod is gone, as Kubernetes does."""
        if self.api.is_down or self.refuses("delete", "WorkloadEntry"):
            return
        pods = {tree["metadata"]["uid"] for tree in self.api.objects("Pod").values()}
        for key, tree in self.api.objects("WorkloadEntry").items():
            owners = tree["metadata"].get("ownerReferences", ())
            if owners and all(owner["kind"] == "Pod" and owner["uid"] not in pods for owner in owners):
                self.api.delete("WorkloadEntry", *key)

    def _admit(self, verb, kind):
        if self.refuses(verb, kind):
            return Response(self.refusal.code, status(self.refusal.code, "Failure", REFUSED))
        return None

    def _allocate_cluster_ip(self, resource, _key, tree):
        if resource == "services." and "clusterIP" not in tree["spec"]:
            ip = tree["spec"]["clusterIP"] = f"10.97.0.{len(self.gateway_ports) + 1}"
            self.gateway_ports[ip] = {to["port"]: to["targetPort"] for to in tree["spec"]["ports"]}[15008]
            self._fabric.names[ip] = [self.name]
