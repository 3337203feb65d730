"""Renders the records of a mirror as Kubernetes objects. Only fields that istiod reads are set."""

import json
from typing import Any

from peerd.model import keys
from peerd.model.address import parse_ip
from peerd.model.kube.gateway import ISTIOS_EAST_WEST_CLASS
from peerd.model.mirror import (
    SIDECARS,
    ZTUNNELS,
    MirrorConfig,
    Mirrored,
    MirrorGateway,
    MirrorKey,
    MirrorNamespace,
    MirrorNode,
    MirrorPod,
    MirrorService,
    MirrorSlice,
    MirrorWaypoint,
    node_name,
    unused_address,
)

KINDS = {
    "configmaps": ("v1", "ConfigMap"),
    "namespaces": ("v1", "Namespace"),
    "nodes": ("v1", "Node"),
    "pods": ("v1", "Pod"),
    "services": ("v1", "Service"),
    "endpointslices": ("discovery.k8s.io/v1", "EndpointSlice"),
    "gateways": ("gateway.networking.k8s.io/v1", "Gateway"),
}
"""The API version and kind of each plural."""

_CREATED = "2200-01-01T00:00:00Z"  # where the oldest object wins, a mirror's must lose
# Slices alone would give the same endpoints. But istiod computes a Pod that no selector matches again at each
# change of any Service of its namespace, so 500 new Services would take it minutes.
_MEMBER = "mirrored-for"

_Tree = dict[str, Any]


def manifest(key: MirrorKey, record: Mirrored) -> _Tree:
    """Return the Kubernetes object for one record of a mirror, without a `resourceVersion`."""
    _, plural, namespace, name = key
    version, kind = KINDS[plural]
    body = _body(namespace, name, record)
    metadata = {"name": name, "uid": f"{namespace}/{name}", "creationTimestamp": _CREATED}
    if namespace:
        metadata["namespace"] = namespace
    return {"apiVersion": version, "kind": kind, **body, "metadata": metadata | body["metadata"]}


def _body(namespace: str, name: str, record: Mirrored) -> _Tree:  # noqa: PLR0911 (one for each kind)
    """Return the fields that depend on the object's kind: its labels, annotations, spec, status or data."""
    match record:
        case MirrorConfig(trust_domain):
            return {"metadata": {}, "data": {"mesh": json.dumps({"trustDomain": trust_domain})}}
        case MirrorNamespace(labels):
            return {"metadata": {"labels": dict(labels)}}
        case MirrorNode(locality):
            parts = {keys.REGION: locality.region, keys.ZONE: locality.zone, keys.SUBZONE: locality.subzone}
            return {"metadata": {"labels": {label: value for label, value in parts.items() if value}}}
        case MirrorService():
            return _service(name, record)
        case MirrorPod():
            return _pod(record)
        case MirrorSlice():
            return _slice(namespace, record)
        case MirrorGateway():
            return _gateway(record)
        case MirrorWaypoint():
            return _waypoint(record)


def _service(name: str, service: MirrorService) -> _Tree:
    """Return the metadata and spec of a mirrored Service, which selects by a label of peerd's own."""
    addresses = list(service.addresses) or ["None"]
    ports = [
        {"name": port.name, "protocol": "TCP", "port": port.number, "targetPort": port.target}
        | ({"appProtocol": port.app_protocol} if port.app_protocol else {})
        for port in service.ports
    ]
    annotations = {keys.ISTIO_EXPORT_TO.name: service.export_to} if service.export_to else {}
    return {
        "metadata": {"labels": dict(service.labels), "annotations": annotations},
        "spec": {
            "type": "ClusterIP",
            "clusterIP": addresses[0],
            "clusterIPs": addresses,
            "ports": ports,
            "selector": dict(service.entries) or {_MEMBER: name},
        },
    }


def _pod(pod: MirrorPod) -> _Tree:
    """Return the metadata, spec and status of a mirrored Pod, which is ready if it has an address."""
    ports = [{"name": name, "protocol": "TCP", "containerPort": number} for name, number in pod.ports]
    annotations = {keys.REDIRECTION.name: "enabled"} if pod.ambient else {}
    # For Envoys, istiod looks up a Pod's Node only once, and may not have it yet.
    locality = pod.locality.path
    labels = dict(pod.labels) | ({"topology.istio.io/locality": locality} if locality.strip("/") else {})
    labels |= {_MEMBER: pod.service} if pod.service else {}
    labels |= {keys.USE_WAYPOINT: "none"} if pod.has_node else {}  # a mirrored waypoint is not for peers
    return {
        "metadata": {"labels": labels, "annotations": annotations},
        "spec": {
            "serviceAccountName": pod.account,
            "nodeName": node_name(pod.locality) if pod.has_node else "",
            "containers": [{"name": "app", "ports": ports}] if ports else [],
            **({"hostname": pod.hostname, "subdomain": pod.subdomain} if pod.hostname else {}),
            **({"hostNetwork": True} if pod.host_network else {}),
        },
        "status": {
            "phase": "Running",
            "podIP": pod.addresses[0],
            "podIPs": [{"ip": address} for address in pod.addresses],
            "conditions": [{"type": "Ready", "status": "True"}],
        }
        if pod.addresses
        else {"phase": "Pending"},
    }


def _slice(namespace: str, record: MirrorSlice) -> _Tree:
    """Return the fields of a mirrored EndpointSlice: its Service's label, its ports and its endpoints.

    Envoys get a Pod by its name. ztunnels get a Pod that the Service does not select by its uid. Other Pods
    have no uid here, because istiod would compute them again at each change of the slice.
    """
    of_ztunnels = (to for to in record.endpoints if record.for_ztunnels and not to.only_for_envoys)
    unselected = {to for to in of_ztunnels if to.by_uid or to.namespace != namespace}
    endpoints = [
        {
            "addresses": [endpoint.address],
            "conditions": {"ready": True},
            "targetRef": {"kind": "Pod", "namespace": endpoint.namespace, "name": endpoint.pod}
            | ({"uid": f"{endpoint.namespace}/{endpoint.pod}"} if endpoint in unselected else {}),
        }
        for endpoint in record.endpoints
    ]
    endpoints += [{"addresses": [unused_address(n + 1)]} for n in range(record.bare)]
    return {
        "metadata": {"labels": {"kubernetes.io/service-name": record.service}},
        "addressType": "IPv6" if any(":" in endpoint.address for endpoint in record.endpoints) else "IPv4",
        "ports": [{"name": name, "protocol": "TCP", "port": number} for name, number in record.ports],
        "endpoints": endpoints,
    }


def _gateway(gateway: MirrorGateway) -> _Tree:
    """Return the fields of the east-west Gateway that leads one kind of proxy into a network.

    For ztunnels, istiod reads the addresses in the status. For Envoys, it reads those in the spec.
    """
    addresses = list(map(_address, gateway.addresses))
    listener = {"name": "mesh", "port": gateway.port, "protocol": "HBONE", "tls": {"mode": "Terminate"}}
    labels = {keys.NETWORK: gateway.network}
    if gateway.callers == SIDECARS:
        listener |= {"protocol": "TLS", "tls": {"mode": "Passthrough"}}
        labels["networking.istio.io/gatewayPort"] = str(gateway.port)
    more = range(gateway.port + 1, gateway.port + gateway.listeners)
    listeners = [listener, *(listener | {"name": f"mesh-{port}", "port": port} for port in more)]
    tls = {"mode": "Passthrough", "options": {"gateway.istio.io/listener-protocol": "auto-passthrough"}}
    unused = range(more.stop, more.stop + gateway.unused_listeners)
    listeners += [{"name": f"unused-{port}", "port": port, "protocol": "TLS", "tls": tls} for port in unused]
    tree: _Tree = {
        "metadata": {"labels": labels, "annotations": {keys.GATEWAY_ACCOUNT.name: gateway.account}},
        "spec": {"gatewayClassName": ISTIOS_EAST_WEST_CLASS, "listeners": listeners},
        "status": {},
    }
    tree["status" if gateway.callers == ZTUNNELS else "spec"]["addresses"] = addresses
    return tree


def _waypoint(waypoint: MirrorWaypoint) -> _Tree:
    """Return the fields of a Gateway that only workloads can use as their waypoint."""
    allowed = {"namespaces": {"from": "All" if waypoint.is_shared else "Same"}}
    listener = {"name": "mesh", "port": 15008, "protocol": "HBONE", "allowedRoutes": allowed}
    return {
        "metadata": {"labels": {keys.WAYPOINT_FOR: "workload"}},
        "spec": {"gatewayClassName": "istio-waypoint", "listeners": [listener]},
        "status": {"addresses": [_address(waypoint.address)]},
    }


def _address(text: str) -> _Tree:
    """Return one address of a Gateway."""
    return {"type": "Hostname" if parse_ip(text) is None else "IPAddress", "value": text}
