"""Builds objects as an API server returns them, such as the Pods, Services and links of small clusters."""

from peerd.model.kube.attached import ATTACHED_KINDS
from peerd.model.kube.kinds import KINDS

SYSTEM = "istio-system"
GLOBAL = {"solo.io/service-scope": "global"}
NODE = "node-1"
HTTP = {"name": "http", "port": 80, "targetPort": 8080}
_VERSIONS = {
    kind.name: f"{kind.group}/{kind.versions[0]}".lstrip("/") for kind in (*KINDS, *ATTACHED_KINDS.values())
} | {
    "CustomResourceDefinition": "apiextensions.k8s.io/v1",
    "HorizontalPodAutoscaler": "autoscaling/v2",
    "Lease": "coordination.k8s.io/v1",
    "PodDisruptionBudget": "policy/v1",
    **dict.fromkeys(("DaemonSet", "Deployment"), "apps/v1"),
    **dict.fromkeys(("ClusterRole", "ClusterRoleBinding"), "rbac.authorization.k8s.io/v1"),
    **dict.fromkeys(("ResourceQuota", "Secret", "ServiceAccount"), "v1"),
}


def kube_object(kind, name, namespace="", *, labels=None, annotations=None, created="", **parts):
    """Return an object; *parts* are its `spec`, `status`, `data` and so on."""
    metadata = {"name": name, "namespace": namespace, "labels": labels, "annotations": annotations}
    metadata = {key: value for key, value in (metadata | {"creationTimestamp": created}).items() if value}
    return {"apiVersion": _VERSIONS[kind], "kind": kind, "metadata": metadata, **parts}


def condition(kind, status="True", *, reason="", message="", since="2026-01-01T00:00:00Z"):
    fields = {"type": kind, "status": status, "reason": reason or kind.rpartition("/")[2], "message": message}
    return {**fields, "lastTransitionTime": since}


def namespace(name, labels=None):
    return kube_object("Namespace", name, labels=labels)


def pod(name, app, ip, *, namespace="shop", ready=True, ambient=True, node=NODE, account="", ports=None):
    """Return a running Pod with the label `app`. *ports* are named ports of its container."""
    named = [{"name": each, "containerPort": ports[each], "protocol": "TCP"} for each in ports or {}]
    return kube_object(
        "Pod",
        name,
        namespace,
        labels={"app": app},
        annotations={"ambient.istio.io/redirection": "enabled"} if ambient else {},
        spec={
            "serviceAccountName": account or app,
            "nodeName": node,
            "containers": [{"name": "app", "image": "app", "ports": named}],
        },
        status={
            "phase": "Running",
            "podIP": ip,
            "podIPs": [{"ip": ip}],
            "conditions": [{"type": "Ready", "status": "True" if ready else "False"}],
        },
    )


def deployment(name, container, *, kind="Deployment", namespace=SYSTEM, labels=None, **spec):
    """Return a Deployment, or a similar *kind*, with one container. It selects Pods by *labels*."""
    labels = labels or {"app": name}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [container]}}
    spec = {"selector": {"matchLabels": labels}, "template": template, **spec}
    return kube_object(kind, name, namespace, labels=labels, spec=spec)


def service(name, labels=None, *, ports=(80,), namespace="shop", created="", annotations=None, **spec):
    """Return a Service for the Pods of the app *name*. *ports* are numbers or complete port objects."""
    number = sum(map(ord, f"{name}.{namespace}")) % 250 + 1
    spec = {
        "clusterIP": f"10.96.0.{number}",
        "selector": {"app": name},
        "ports": [
            port if isinstance(port, dict) else {"port": port, "targetPort": 8080, "protocol": "TCP"}
            for port in ports
        ],
        **spec,
    }
    return kube_object(
        "Service", name, namespace, labels=labels, annotations=annotations, created=created, spec=spec
    )


def remote_gateway(name, network, *addresses, control=0, data=15008, **metadata):
    """Return an istio-remote Gateway in the system namespace. *control* is the control plane's port."""
    ports = {"cross-network": (data, "HBONE")} | ({"xds-tls": (control, "TLS")} if control else {})
    metadata["labels"] = {"topology.istio.io/network": network, **(metadata.get("labels") or {})}
    spec = {
        "gatewayClassName": "istio-remote",
        "addresses": [{"type": "IPAddress", "value": address} for address in addresses],
        "listeners": [
            {"name": each, "port": port, "protocol": protocol, "tls": {"mode": "Passthrough"}}
            for each, (port, protocol) in ports.items()
        ],
    }
    return kube_object("Gateway", name, SYSTEM, spec=spec, **metadata)
