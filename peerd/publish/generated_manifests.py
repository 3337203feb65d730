"""Manifests of the objects that derivation generates, and how to read them back."""

from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.names.generated_names import LOCAL
from peerd.kube.objects import Ref
from peerd.kube.resources import GATEWAY, SERVICE_ENTRY, SERVICE_IMPORT, WORKLOAD_ENTRY
from peerd.model.address import AppProtocol
from peerd.model.changes import WrittenWeightChange
from peerd.model.federation import FederatedPort, Takeover
from peerd.model.generated import (
    GENERATED_PREFIX,
    GENERATED_VALUE,
    LOCAL_WEIGHT_PREFIX,
    SYNTHETIC_CLASS,
    Generated,
    GeneratedPort,
    GeneratedServiceEntry,
    GeneratedServiceImport,
    GeneratedWorkloadEntry,
    Outside,
    SecondServiceEntry,
    SyntheticWaypoint,
    argo_cd_annotations,
)
from peerd.model.keys import (
    ENTRY_ALIASES,
    ENTRY_CLUSTER,
    ENTRY_CLUSTERS,
    ENTRY_GATEWAY,
    ENTRY_SERVICE,
    ENTRY_TAKEOVER,
    GENERATED_LABEL,
    REDIRECTION,
    TLS_MODE,
)
from peerd.status.conditions import conditions_tree, true

RESOURCES = {each.kind: each for each in (SERVICE_ENTRY, WORKLOAD_ENTRY, SERVICE_IMPORT, GATEWAY)}

_BY_RULE, _BY_LABEL = "rule", "label"  # values of ENTRY_TAKEOVER

_KUBERNETES_DISTRIBUTIONS = frozenset({"PreferClose", "PreferSameZone", "PreferSameNode"})
_APP_PROTOCOLS = {
    AppProtocol.HTTP11: "http",
    AppProtocol.HTTP2: "kubernetes.io/h2c",
    AppProtocol.GRPC: "kubernetes.io/h2c",
}


def ref_of(key: str) -> Ref:
    """*key* is `<Kind>/<namespace>/<name>`, as in `Commit.generated`."""
    kind, namespace, name = key.split("/")
    return Ref(RESOURCES[kind], namespace, name)


def order_of(ref: Ref) -> int:
    """Return an object's place in the order of writes.

    An endpoint is written after the ServiceEntry that makes callers accept its identity.
    """
    return 0 if ref.resource is SERVICE_ENTRY else 1


def manifest(generated: Generated, takeover: Takeover | None = None, clusters: str = "") -> dict[str, Any]:
    """Return a generated object as JSON data.

    A ServiceEntry records *takeover* (decision D23), and the *clusters* that serve its global name.

    *clusters* is empty if a local Service already lists these clusters (D33).
    """
    if isinstance(generated, GeneratedServiceEntry):
        return _service_entry(generated, takeover, clusters)
    if isinstance(generated, SecondServiceEntry):
        return _service_entry(generated.entry, None, "")
    if isinstance(generated, GeneratedServiceImport):
        return _service_import(generated)
    if isinstance(generated, SyntheticWaypoint):
        return _synthetic_waypoint(generated)
    return _workload_entry(generated)


def synthetic_waypoint_status(gateway: SyntheticWaypoint) -> dict[str, Any]:
    text = "peerd leads a global name to other networks by this Gateway; it needs no proxy"
    conditions = [true(kind, kind, text) for kind in ("Accepted", "Programmed")]
    return {
        "addresses": [{"type": "Hostname", "value": gateway.host}],
        "conditions": conditions_tree(conditions, 0),
    }


def import_status(generated: GeneratedServiceImport) -> dict[str, Any]:
    ready = true("Ready", "Ready", "the service can be called")
    return {
        "clusters": [{"cluster": cluster} for cluster in generated.clusters],
        "conditions": conditions_tree((ready,), 0),
    }


def recorded_takeover(tree: Mapping[str, Any]) -> tuple[str, Takeover | None]:
    """Return the service and the takeover that a generated ServiceEntry records."""
    annotations = tree["metadata"].get("annotations") or {}
    value = annotations.get(ENTRY_TAKEOVER, "")
    return annotations.get(ENTRY_SERVICE, ""), Takeover(by_rule=value == _BY_RULE) if value else None


def written_weight(key: str, tree: Mapping[str, Any] | None) -> WrittenWeightChange | None:
    """Return what derivation must know of a generated object, if the weights of local Pods depend on it."""
    if not key.rpartition("/")[2].startswith((LOCAL_WEIGHT_PREFIX, f"{GENERATED_PREFIX}.{LOCAL}.")):
        return None
    spec = (tree or {}).get("spec") or {}
    if tree is None or not isinstance(weight := spec.get("weight", 0), int) or weight < 0:
        return WrittenWeightChange(key, None)
    owner = (tree["metadata"].get("ownerReferences") or [{}])[0]
    pod = owner.get("name", ""), owner.get("uid", "")
    return WrittenWeightChange(key, weight, pod, spec.get("address", ""))


def _service_entry(entry: GeneratedServiceEntry, takeover: Takeover | None, clusters: str) -> dict[str, Any]:
    annotations = {
        ENTRY_SERVICE: entry.service,
        ENTRY_ALIASES: ",".join(entry.aliases),
        ENTRY_TAKEOVER: "" if takeover is None else _BY_RULE if takeover.by_rule else _BY_LABEL,
        ENTRY_CLUSTERS: clusters,
        **dict(entry.annotations),
    }
    spec: dict[str, Any] = {
        "hosts": list(entry.hosts),
        "addresses": [entry.address] if entry.address else [],
        "location": "MESH_INTERNAL",
        "resolution": "STATIC",
        "ports": [_port(port) for port in entry.ports],
        "workloadSelector": {"labels": dict(entry.selector)},
        "subjectAltNames": list(entry.subject_alt_names),
        "exportTo": list(entry.export_to),
    }
    if entry.endpoints:
        endpoints = [_nonempty(msgspec.to_builtins(endpoint)) for endpoint in entry.endpoints]
        spec |= {"endpoints": endpoints, "workloadSelector": None}
    if entry.outside is not None:
        spec |= _outside(entry.outside, entry.ports)
    return {"metadata": _metadata(entry, entry.labels, annotations), "spec": _nonempty(spec)}


def _outside(outside: Outside, ports: tuple[GeneratedPort, ...]) -> dict[str, Any]:
    endpoints = []
    for endpoint in outside.endpoints:
        # istiod refuses an endpoint's port that the entry lacks.
        numbers = {
            port.name: endpoint.ports.get(port.name) if outside.maps_ports else port.number for port in ports
        }
        endpoints.append(_nonempty(msgspec.to_builtins(endpoint) | {"ports": _nonempty(numbers)}))
    fields = {
        "location": "MESH_EXTERNAL",
        "resolution": outside.resolution,
        "subjectAltNames": list(outside.subject_alt_names),
    }
    return fields | ({"endpoints": endpoints, "workloadSelector": None} if endpoints else {})


def _port(port: GeneratedPort) -> dict[str, Any]:
    return _nonempty(
        {"number": port.number, "name": port.name, "protocol": port.protocol, "targetPort": port.target}
    )


def _workload_entry(entry: GeneratedWorkloadEntry) -> dict[str, Any]:
    spec = {
        "address": entry.address,
        "network": entry.network,
        "weight": entry.weight,
        "locality": entry.locality,
        "serviceAccount": entry.service_account,
        "ports": dict(entry.ports),
    }
    redirection = "" if entry.sidecar else "enabled"
    annotations = {REDIRECTION.name: redirection, ENTRY_CLUSTER: entry.cluster, ENTRY_GATEWAY: entry.gateway}
    # Without this label, istiod assumes that every WorkloadEntry with a service account has a sidecar.
    tls_mode = (TLS_MODE, "istio" if entry.sidecar or entry.bridged else "disabled")
    metadata = _metadata(entry, (*entry.labels, tls_mode), annotations)
    if (pod := entry.pod) and pod.uid:  # Kubernetes deletes it with its Pod, also while we are away
        metadata["ownerReferences"] = [{"apiVersion": "v1", "kind": "Pod", "name": pod.name, "uid": pod.uid}]
    return {"metadata": metadata, "spec": _nonempty(spec)}


def _synthetic_waypoint(gateway: SyntheticWaypoint) -> dict[str, Any]:
    listener = {"name": "mesh", "port": HBONE_PORT, "protocol": "HBONE"}
    spec = {"gatewayClassName": SYNTHETIC_CLASS, "listeners": [listener]}
    return {"metadata": _metadata(gateway, (), {}), "spec": spec}


def _service_import(generated: GeneratedServiceImport) -> dict[str, Any]:
    affinity = (
        {"clientIP": {"timeoutSeconds": generated.affinity_seconds}} if generated.affinity_seconds else {}
    )
    spec = {
        "type": "Headless" if generated.headless else "ClusterSetIP",
        "ips": list(generated.addresses),
        "ipFamilies": ["IPv6" if ":" in address else "IPv4" for address in generated.addresses],
        "sessionAffinity": "ClientIP" if affinity else "None",
        "sessionAffinityConfig": affinity,
        "internalTrafficPolicy": "Local" if generated.same_node else "Cluster",
        "trafficDistribution": generated.distribution
        if generated.distribution in _KUBERNETES_DISTRIBUTIONS
        else "",
    }
    ports = [_import_port(port) for port in generated.ports]
    return {"metadata": _metadata(generated, (), {}), "spec": {"ports": ports, **_nonempty(spec)}}


def _import_port(port: FederatedPort) -> dict[str, Any]:
    protocol = _APP_PROTOCOLS.get(port.app_protocol, "")
    return _nonempty(
        {"name": port.name, "port": port.number, "protocol": port.protocol, "appProtocol": protocol}
    )


def _metadata(
    generated: GeneratedServiceEntry | GeneratedWorkloadEntry | GeneratedServiceImport | SyntheticWaypoint,
    labels: Iterable[tuple[str, str]],
    annotations: dict[str, str],
) -> dict[str, Any]:
    all_labels = {**dict(labels), GENERATED_LABEL: GENERATED_VALUE}
    return {
        "namespace": generated.namespace,
        "name": generated.name,
        "labels": all_labels,
        "annotations": _nonempty(annotations) | argo_cd_annotations(all_labels),
    }


def _nonempty(fields: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value}
