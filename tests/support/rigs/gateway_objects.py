"""Gateways on a real API server, and the objects that peerd creates to run them."""

from collections.abc import Callable, Mapping
from typing import Any

from peerd.gateway.manifests import Installation
from peerd.operate.trees import Tree
from tests.support.builders.kube_objects import kube_object
from tests.support.rigs.kube_cluster import KubeCluster

SYSTEM = "istio-system"
KINDS = {"ServiceAccount", "Service", "Deployment", "PodDisruptionBudget", "HorizontalPodAutoscaler"}
PATIENCE = 60.0
INSTALLATION = Installation(
    image="peerd:test",
    envoy_image="envoy:test",
    host="istiod.istio-system.svc",
    ca="istiod.istio-system.svc:15012",
    cluster_id="east",
    trust_domain="cluster.local",
    system_namespace="istio-system",
)
NEEDED = {
    "deployment": {
        "metadata": {"labels": {"team": "network"}, "annotations": {"a": "b"}},
        "spec": {
            "replicas": 3,
            "strategy": {"rollingUpdate": {"maxSurge": 2}},
            "template": {
                "metadata": {"annotations": {"cluster-autoscaler.kubernetes.io/safe-to-evict": "false"}},
                "spec": {
                    "nodeSelector": {"pool": "edge"},
                    "tolerations": [{"key": "edge", "operator": "Exists"}],
                    "affinity": {"podAntiAffinity": {}},
                    "priorityClassName": "edge",
                    "preemptionPolicy": "Never",
                    "runtimeClassName": "gvisor",
                    "schedulerName": "mine",
                    "dnsPolicy": "None",
                    "dnsConfig": {"nameservers": ["192.0.2.53"]},
                    "enableServiceLinks": False,
                    "imagePullSecrets": [{"name": "registry"}],
                    "terminationGracePeriodSeconds": 160,
                    "topologySpreadConstraints": [],
                    "initContainers": [
                        {
                            "name": "identity",
                            "securityContext": {
                                "runAsUser": 7,
                                "runAsGroup": 7,
                                "seccompProfile": {"type": "Localhost", "localhostProfile": "a"},
                            },
                        }
                    ],
                    "securityContext": {
                        "runAsUser": None,
                        "fsGroup": 1000660000,
                        "fsGroupChangePolicy": "OnRootMismatch",
                    },
                    "containers": [
                        {
                            "name": "envoy",
                            "resources": {"limits": {"memory": "4Gi", "cpu": "4"}},
                            "readinessProbe": {"periodSeconds": 5},
                        },
                        {"name": "companion", "imagePullPolicy": "Always"},
                    ],
                },
            },
        },
    },
    "service": {
        "metadata": {"annotations": {"service.beta.kubernetes.io/aws-load-balancer-type": "external"}},
        "spec": {
            "type": "LoadBalancer",
            "externalTrafficPolicy": "Local",
            "loadBalancerSourceRanges": ["203.0.113.0/24"],
            "ports": [{"name": "hbone", "port": 15008, "nodePort": 30008}],
        },
    },
    "serviceAccount": {"metadata": {"annotations": {"eks.amazonaws.com/role-arn": "x"}}},
    "podDisruptionBudget": {"spec": {"minAvailable": 1}},
    "horizontalPodAutoscaler": {"spec": {"minReplicas": 2, "maxReplicas": 9, "metrics": []}},
}
"""Parameters with all that users may set in the Pod."""


def a_gateway(name: str, *, parameters: str = "") -> Tree:
    """Return a Gateway of class istio-eastwest, as the chart makes it."""
    spec: Tree = {
        "gatewayClassName": "istio-eastwest",
        "listeners": [
            {"name": "cross-network", "port": 15008, "protocol": "HBONE", "tls": {"mode": "Passthrough"}}
        ],
    }
    if parameters:
        spec["infrastructure"] = {"parametersRef": {"group": "", "kind": "ConfigMap", "name": parameters}}
    return kube_object(
        "Gateway",
        name,
        SYSTEM,
        labels={"istio.io/expose-istiod": "15012", "topology.istio.io/network": "east-net"},
        spec=spec,
    )


class GatewayStory:
    def __init__(self, cluster: KubeCluster) -> None:
        self._cluster = cluster
        self._admin = cluster.api.admin

    async def create(self, gateway: Tree, parameters: Mapping[str, str] | None = None) -> None:
        """Create a Gateway with its ConfigMap, and wait until peerd has created the objects that run it."""
        name = gateway["metadata"]["name"]
        if parameters is not None:
            self.parameters(gateway["spec"]["infrastructure"]["parametersRef"]["name"], parameters)
        self._admin.create(gateway)
        always = KINDS - {"HorizontalPodAutoscaler"}
        await self.until(
            lambda: {each["kind"] for each in self.objects(name)} >= always, f"objects of {name}"
        )

    def parameters(self, name: str, data: Mapping[str, str]) -> None:
        tree = kube_object("ConfigMap", name, SYSTEM)
        if (present := self._admin.get(tree)) is None:
            self._admin.create({**tree, "data": dict(data)})
        else:
            gone = dict.fromkeys(present.get("data") or {})
            self._admin.patch(tree, {"data": gone | dict(data)})

    def gateway(self, name: str) -> Tree:
        tree = self._admin.get(a_gateway(name))
        assert tree is not None
        return tree

    def uid(self, name: str) -> str:
        return str(self.gateway(name)["metadata"]["uid"])

    def change(self, name: str, patch: Tree) -> None:
        self._admin.patch(a_gateway(name), patch)

    def delete(self, name: str) -> None:
        self._admin.delete(a_gateway(name))

    def object(self, kind: str, name: str) -> Any:
        return self._admin.get(kube_object(kind, name, SYSTEM))

    def objects(self, name: str) -> list[Tree]:
        return [
            {**each, "kind": kind}
            for kind in sorted(KINDS)
            if (each := self.object(kind, name)) is not None and "deletionTimestamp" not in each["metadata"]
        ]

    async def until(self, look: Callable[[], Any], what: str) -> None:
        await self._cluster.until(look, PATIENCE, what)
