"""All kinds that peerd uses, and helpers that build common manifests."""

import msgspec

from peerd.model.kube.attached import ATTACHED_KINDS
from peerd.model.kube.kinds import KINDS, KINDS_BY_NAME
from tests.support.builders.kube_objects import kube_object
from tests.support.fakes.fake_apiserver.server import FakeApiServer
from tests.support.fakes.fake_apiserver.storage import Definition

BUILT_IN = (
    Definition("", "v1", "namespaces", "Namespace", namespaced=False),
    Definition("", "v1", "nodes", "Node", namespaced=False),
    Definition("", "v1", "configmaps", "ConfigMap"),
    Definition("", "v1", "secrets", "Secret"),
    Definition("", "v1", "pods", "Pod"),
    Definition("", "v1", "services", "Service"),
    Definition("", "v1", "serviceaccounts", "ServiceAccount"),
    Definition("discovery.k8s.io", "v1", "endpointslices", "EndpointSlice"),
    Definition("networking.k8s.io", "v1", "networkpolicies", "NetworkPolicy"),
    Definition("networking.k8s.io", "v1", "ingresses", "Ingress"),
    Definition("events.k8s.io", "v1", "events", "Event"),
    Definition("coordination.k8s.io", "v1", "leases", "Lease"),
    Definition("apps", "v1", "deployments", "Deployment"),
)
DEFINED = tuple(
    Definition(kind.group, kind.versions[0], kind.plural, kind.name, kind.namespaced)
    for kind in (*KINDS, *ATTACHED_KINDS.values())
    if kind.group not in {each.group for each in BUILT_IN}
)


def cluster(random=None, *, streams_lists=True, definitions=True):
    server = FakeApiServer(random, streams_lists=streams_lists)
    for each in (*BUILT_IN, *(DEFINED if definitions else ())):
        server.define(each)
    server.put(namespace("istio-system"))
    return server


def manifest(kind_name, value):
    kind = KINDS_BY_NAME[kind_name]
    version = f"{kind.group}/{kind.versions[0]}" if kind.group else kind.versions[0]
    tree = msgspec.json.decode(msgspec.json.encode(value))
    tree.get("spec", {}).pop("doubtful", None)  # peerd's own marker, not a field of the API
    return {"apiVersion": version, "kind": kind_name, **tree}


def namespace(name):
    return kube_object("Namespace", name)


def pod(name, address="10.0.0.1", namespace="shop"):
    return kube_object(
        "Pod",
        name,
        namespace,
        labels={"app": "web"},
        spec={"nodeName": "node-1", "serviceAccountName": "web", "containers": [{"name": "main"}]},
        status={
            "phase": "Running",
            "podIP": address,
            "podIPs": [{"ip": address}],
            "conditions": [{"type": "Ready", "status": "True", "lastProbeTime": None}],
        },
    )


def service(name, namespace="shop", **labels):
    return kube_object(
        "Service",
        name,
        namespace,
        labels=labels,
        spec={"clusterIP": "10.96.0.7", "ports": [{"port": 80, "targetPort": 8080}]},
    )


def service_entry(name, host, namespace="shop", **labels):
    return kube_object(
        "ServiceEntry",
        name,
        namespace,
        labels=labels,
        spec={"hosts": [host], "ports": [{"number": 80, "name": "http"}]},
    )


def remote_gateway(cluster, address):
    labels = {"topology.istio.io/network": f"{cluster}-net", "topology.istio.io/cluster": cluster}
    return kube_object(
        "Gateway",
        cluster,
        "istio-system",
        labels=labels,
        spec={
            "gatewayClassName": "istio-remote",
            "addresses": [{"type": "IPAddress", "value": address}],
            "listeners": [{"name": "mesh", "port": 15008, "protocol": "HBONE"}],
        },
    )
