"""Simulates the Deployment and Job controllers and the garbage collector. Each call does one step."""

import hashlib
import json

from peerd.operate.trees import Tree
from tests.support.apiserver import Client

NODE = "node-0"
_HASH = "pod-template-hash"
_OWNERS = {
    "Deployment": "apps/v1",
    "Job": "batch/v1",
    "Gateway": "gateway.networking.k8s.io/v1",
    "GatewayClass": "gateway.networking.k8s.io/v1",
}
_OWNED = {
    "Deployment": "apps/v1",
    "Service": "v1",
    "ServiceAccount": "v1",
    "PodDisruptionBudget": "policy/v1",
}


def collect(admin: Client) -> None:
    """Delete objects whose owner is gone."""
    there = {
        each["metadata"]["uid"] for kind, version in _OWNERS.items() for each in admin.items(version, kind)
    }
    for kind, version in {**_OWNED, "Pod": "v1"}.items():
        for each in admin.items(version, kind):
            owners = {owner["uid"] for owner in each["metadata"].get("ownerReferences", ())}
            if owners and not owners & there and "deletionTimestamp" not in each["metadata"]:
                _delete(admin, {"apiVersion": version, "kind": kind, **each})


def deploy(admin: Client, deployment: Tree, pods: list[Tree]) -> None:
    """Roll a Deployment forward by one Pod, with maxSurge 1 and maxUnavailable 0."""
    metadata, spec = deployment["metadata"], deployment["spec"]
    digest = hashlib.sha256(json.dumps(spec["template"], sort_keys=True).encode()).hexdigest()[:9]
    own = [each for each in _owned(metadata, pods) if "deletionTimestamp" not in each["metadata"]]
    new = [each for each in own if each["metadata"]["labels"][_HASH] == digest]
    old = [each for each in own if each not in new]
    ready = [each for each in own if _is_ready(each)]
    wanted = spec["replicas"]
    for _ in range(min(wanted - len(new), wanted + 1 - len(own)) if old else wanted - len(new)):
        _create(admin, deployment, "Deployment", {_HASH: digest})
    spare = [each for each in own if not _is_ready(each)] + ready
    if old and len(ready) > wanted:
        _delete(admin, {"apiVersion": "v1", "kind": "Pod", **old[0]})
    elif len(new) > wanted or not wanted:
        for each in spare[: len(own) - wanted]:
            _delete(admin, {"apiVersion": "v1", "kind": "Pod", **each})
    available = {"type": "Available", "status": "True" if len(ready) >= wanted else "False"}
    status = {
        "observedGeneration": metadata["generation"],
        "replicas": len(own),
        "updatedReplicas": len(new),
        "readyReplicas": len(ready),
        "availableReplicas": len(ready),
        "conditions": [available],
    }
    if {key: deployment.get("status", {}).get(key, 0) for key in status} != status:
        admin.set_status({"apiVersion": "apps/v1", "kind": "Deployment", **deployment}, status)


def work(admin: Client, job: Tree, pods: list[Tree]) -> None:
    """Start a Job's Pod, retry failures up to the Job's limit, then write its status."""
    if job.get("status", {}).get("conditions"):
        return
    phases = [each["status"].get("phase") for each in _owned(job["metadata"], pods)]
    done, failed = "Succeeded" in phases, phases.count("Failed")
    if not done and failed == len(phases) and failed <= job["spec"]["backoffLimit"]:
        _create(admin, job, "Job", {"batch.kubernetes.io/job-name": job["metadata"]["name"]})
        return
    if not done and failed < len(phases):
        return
    words = ("SuccessCriteriaMet", "Complete") if done else ("FailureTarget", "Failed")
    started = job["metadata"]["creationTimestamp"]
    conditions = [{"type": word, "status": "True", "lastTransitionTime": started} for word in words]
    status: Tree = {"startTime": started, "conditions": conditions, "uncountedTerminatedPods": {}}
    status |= {"succeeded": 1, "completionTime": started} if done else {}
    admin.set_status({"apiVersion": "batch/v1", "kind": "Job", **job}, {**status, "failed": failed})


def publish(admin: Client, service: Tree, pods: list[Tree]) -> None:
    """Write the EndpointSlice of a Service, if it has changed."""
    metadata, selector = service["metadata"], service["spec"].get("selector")
    if not selector:
        return
    chosen = [
        pod
        for pod in pods
        if pod["metadata"]["namespace"] == metadata["namespace"]
        and selector.items() <= pod["metadata"].get("labels", {}).items()
        and pod.get("status", {}).get("podIP")
    ]
    endpoints = [
        {
            "addresses": [pod["status"]["podIP"]],
            "conditions": {"ready": _is_ready(pod), "serving": _is_ready(pod), "terminating": False},
            "nodeName": pod["spec"]["nodeName"],
            "targetRef": {
                "kind": "Pod",
                **{key: pod["metadata"][key] for key in ("name", "namespace", "uid")},
            },
        }
        for pod in chosen
    ]
    ports = [
        {"name": port.get("name", ""), "port": number, "protocol": port["protocol"]}
        for port in service["spec"]["ports"]
        if (number := _number(port["targetPort"], chosen))
    ]
    wanted = {
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {
            "name": f"{metadata['name']}-slice",
            "namespace": metadata["namespace"],
            "labels": {
                "kubernetes.io/service-name": metadata["name"],
                "endpointslice.kubernetes.io/managed-by": "endpointslice-controller.k8s.io",
            },
            "ownerReferences": [
                {"apiVersion": "v1", "kind": "Service", "name": metadata["name"], "uid": metadata["uid"]}
            ],
        },
        "addressType": "IPv4",
        "endpoints": endpoints,
        "ports": ports,
    }
    stored = admin.get(wanted)
    if stored is None or (stored.get("endpoints") or [], stored.get("ports") or []) != (endpoints, ports):
        admin.apply(wanted, "kube-controller-manager")


def _number(target: int | str, pods: list[Tree]) -> int:
    """Return the number of the port *target* in these Pods, or 0 if no port has that name."""
    if isinstance(target, int):
        return target
    ports = [port for pod in pods for each in pod["spec"]["containers"] for port in each.get("ports", ())]
    return next((port["containerPort"] for port in ports if port.get("name") == target), 0)


def _create(admin: Client, owner: Tree, kind: str, labels: dict[str, str]) -> None:
    template, metadata = owner["spec"]["template"], owner["metadata"]
    reference = {"apiVersion": _OWNERS[kind], "kind": kind, "name": metadata["name"], "uid": metadata["uid"]}
    given = template.get("metadata", {})
    meta = {
        **given,
        "generateName": f"{metadata['name']}-",
        "namespace": metadata["namespace"],
        "labels": {**given.get("labels", {}), **labels},
        "ownerReferences": [{**reference, "controller": True}],
    }
    node = template["spec"].get("nodeSelector", {}).get("kubernetes.io/hostname", NODE)
    spec = {"serviceAccountName": "default", **template["spec"], "nodeName": node}
    admin.create({"apiVersion": "v1", "kind": "Pod", "metadata": meta, "spec": spec})


def _owned(owner: Tree, pods: list[Tree]) -> list[Tree]:
    return [
        each
        for each in pods
        if any(one["uid"] == owner["uid"] for one in each["metadata"].get("ownerReferences", ()))
    ]


def _is_ready(pod: Tree) -> bool:
    conditions = pod.get("status", {}).get("conditions", ())
    return any(each["type"] == "Ready" and each["status"] == "True" for each in conditions)


def _delete(admin: Client, manifest: Tree) -> None:
    admin.request("DELETE", admin.path(manifest))
