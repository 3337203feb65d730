"""What derivation reads of Pods and Nodes (wire-contract §4.2, §4.3)."""

import re
import sys
from collections.abc import Callable, Container
from itertools import chain

from peerd.derive import labels
from peerd.derive.addresses import parse_address
from peerd.derive.local.services import valid_port
from peerd.derive.problems import name_of
from peerd.model import keys
from peerd.model.address import Locality
from peerd.model.diagnostic import Diagnostic
from peerd.model.keys import REDIRECTION
from peerd.model.kube.core import LifecycleHandler, Node, Pod
from peerd.model.problems.services import ServiceProblem
from peerd.model.record import Record, shared

_CRON_JOB = re.compile(r"(.+)-\d{8,10}", re.ASCII)
_SLEEP = re.compile(r"\bsleep +(\d{1,6})(?:\.\d+)?(m?)", re.ASCII)
_USUAL_SLEEP = 5  # seconds, for a hook that does not tell its length
_NO_LOAD_BALANCERS = "node.kubernetes.io/exclude-from-external-load-balancers"
# The cluster autoscaler, Karpenter since and before 1.0, clouds and Kubernetes taint a node that goes away.
_LEAVING = frozenset(
    {
        "ToBeDeletedByClusterAutoscaler",
        "karpenter.sh/disrupted",
        "karpenter.sh/disruption",
        "aws-node-termination-handler/spot-itn",
        "aws-node-termination-handler/asg-lifecycle-termination",
        "aws-node-termination-handler/scheduled-maintenance",
        "cloudprovider.azure.microsoft.com/draining",
        "cloud.google.com/impending-node-termination",
        "node.cloudprovider.kubernetes.io/shutdown",
        "node.kubernetes.io/out-of-service",
    }
)
_PREEMPTED = "PreemptionScheduled"  # a condition of Azure; its VMEventScheduled also covers harmless pauses
# Virtual nodes run no kube-proxy, so they have no node ports. These labels or taints mark them.
_VIRTUAL_LABELS = frozenset(
    {
        ("eks.amazonaws.com/compute-type", "fargate"),
        ("type", "virtual-kubelet"),
        ("liqo.io/type", "virtual-node"),
    }
)
_VIRTUAL_KEYS = frozenset({"virtual-kubelet.io/provider", "node-role.kubernetes.io/virtual-node"})


def node_locality(node: Node) -> Locality | None:
    """Pods depend only on the locality of their Node, so the Node's heartbeats cause no derivation."""
    node_labels = node.metadata.labels
    locality = Locality(*(node_labels.get(label, "") for label in (keys.REGION, keys.ZONE, keys.SUBZONE)))
    return None if locality == Locality() else locality


class NodeAddresses(Record, frozen=True):
    """A node, and the addresses of its node ports. The node's heartbeats do not change this record."""

    name: str
    external: tuple[str, ...]
    internal: tuple[str, ...]
    ready: bool
    is_leaving: bool = False
    is_excluded: bool = False  # from load balancers
    is_cordoned: bool = False

    def addresses(self, families: Container[str]) -> tuple[str, str]:
        """Return the address for a Service with these IP *families*, and a second one to fall back on.

        An external address is preferred. The second is an internal one, or else one of the other family.
        Either is empty if there is none.
        """
        usable = [to for to in (*self.external, *self.internal) if _family(to) in families]
        first = next(iter(usable), "")
        internal = (to for to in self.internal if first in self.external and to != first and to in usable)
        return first, next(chain(internal, (to for to in usable if _family(to) != _family(first))), "")


def _family(address: str) -> str:
    return "IPv6" if ":" in address else "IPv4"


def addresses_of_node(node: Node) -> NodeAddresses | None:
    """Return the addresses at which peers can reach a node's ports, or None if it has no such ports.

    A node without conditions, as in a file, counts as ready.
    """
    marks, taints = node.metadata.labels, {taint.key for taint in node.spec.taints}
    if not _VIRTUAL_LABELS.isdisjoint(marks.items()) or not _VIRTUAL_KEYS.isdisjoint((*marks, *taints)):
        return None
    conditions = {each.type: each.status for each in node.status.conditions}
    ready = (
        conditions.get("Ready", "True") == "True"
        and conditions.get("NetworkUnavailable") != "True"
        and not node.metadata.deletion_timestamp
    )
    is_leaving = not _LEAVING.isdisjoint(taints) or conditions.get(_PREEMPTED) == "True"
    external, internal = (
        tuple(each.address for each in node.status.addresses if each.address and each.type == kind)
        for kind in ("ExternalIP", "InternalIP")
    )
    is_excluded = _NO_LOAD_BALANCERS in marks
    return NodeAddresses(
        node.metadata.name, external, internal, ready, is_leaving, is_excluded, node.spec.unschedulable
    )


def node_ips(node: Node) -> tuple[bytes, ...]:
    """Return all IP addresses of *node*. A peer's endpoint must not use any of these addresses."""
    addresses = (parse_address(address.address) for address in node.status.addresses)
    return tuple(dict.fromkeys(address for address in addresses if address is not None))


class PodShape(Record, frozen=True, order=True, cache_hash=True):
    """The fields that the Pods of a Deployment have in common."""

    namespace: str
    labels: labels.Labels
    ports: tuple[tuple[str, int], ...]  # the name and number of each named TCP port
    declared_ports: tuple[int, ...] = ()  # all TCP ports; empty if a container lists none

    def port_numbers(self) -> dict[str, int]:
        """If two containers have a port of the same name, the first one is used."""
        return dict(reversed(self.ports))


class PodFacts(Record, frozen=True):
    """The parts of a Pod that derivation reads; the rest of the object is dropped."""

    name: str
    uid: str
    shape: PodShape
    addresses: tuple[bytes, ...]
    service_account: str
    node: str
    workload_name: str
    healthy: bool
    # Traffic is redirected to ztunnel.
    captured: bool
    host_network: bool
    created: str
    terminating: bool
    revision: str = ""  # of the istiod that serves its proxy, if it says so
    fails_probe: bool = False  # its kubelet calls it unready, so its node is alive
    stop_seconds: int = 0  # for how long `preStop` keeps it answering; 0 unless it terminates


class PodName(Record, frozen=True):
    """A Pod that asks for the DNS name `<hostname>.<subdomain>`, as the Pods of a StatefulSet do."""

    name: str
    namespace: str
    hostname: str
    subdomain: str
    labels: dict[str, str]


def pod_name(pod: Pod) -> PodName | None:
    """Return a Pod's host name, if it has one.

    A Pod has its name before it has an address, so that the name stays while the Pod is replaced.
    """
    meta, spec = pod.metadata, pod.spec
    if not spec.hostname or not spec.subdomain or pod.status.phase in {"Succeeded", "Failed"}:
        return None
    return PodName(meta.name, meta.namespace, spec.hostname, spec.subdomain, meta.labels)


def pod_uid(cluster: str, namespace: str, name: str) -> str:
    """Return `<cluster>//Pod/<namespace>/<name>`; the empty API group causes the double slash."""
    return f"{cluster}//Pod/{namespace}/{name}"


def workload_name(pod: Pod) -> str:
    """Return the name of the controller that created the Pod, unless a label overrides it.

    For a ReplicaSet, return the name of its Deployment or Rollout. For a Job, return the name of its CronJob.
    """
    meta = pod.metadata
    override = meta.labels.get(keys.WORKLOAD_NAME)
    if override is not None:
        return override
    if meta.generate_name:
        for owner in meta.owner_references:
            if owner.controller:
                return _controller_name(owner.kind, owner.name, meta.labels) or meta.name
    return meta.name


def _controller_name(kind: str, name: str, pod_labels: dict[str, str]) -> str:
    if kind == "ReplicaSet":
        for label in ("pod-template-hash", "rollouts-pod-template-hash"):
            suffix = pod_labels.get(label, "")
            if suffix and name.endswith(suffix):
                return name.removesuffix(f"-{suffix}")
    elif kind == "ReplicationController":
        return pod_labels.get("deploymentconfig") or name
    elif kind == "Job":
        match = _CRON_JOB.fullmatch(name)
        if match is not None:
            return match.group(1)
    return name


def named_ports(pod: Pod) -> tuple[tuple[str, int], ...]:
    """Return the named TCP ports of the containers, then those of native sidecars."""
    spec = pod.spec
    sidecars = (container for container in spec.init_containers if container.restart_policy == "Always")
    return tuple(
        (port.name, port.container_port)
        for container in (*spec.containers, *sidecars)
        for port in container.ports
        if port.name and port.protocol == "TCP" and valid_port(port.container_port)
    )


def declared_ports(pod: Pod) -> tuple[int, ...]:
    """Return the TCP ports that a Pod's containers list.

    A container that lists no ports may listen anywhere. Then nothing is known about the Pod.
    """
    if not all(container.ports for container in pod.spec.containers):
        return ()
    ports = (port for each in (*pod.spec.containers, *pod.spec.init_containers) for port in each.ports)
    return tuple(sorted({port.container_port for port in ports if port.protocol == "TCP"}))


def is_ready(pod: Pod) -> bool:
    if pod.metadata.deletion_timestamp:
        return False
    for condition in pod.status.conditions:
        if condition.type == "Ready":
            return condition.status == "True"
    return False


def _fails_probe(pod: Pod) -> bool:
    """When a node is lost, Kubernetes changes only the condition `Ready` of its Pods, and not this one."""
    return any(each.type == "ContainersReady" and each.status == "False" for each in pod.status.conditions)


def _stop_seconds(pod: Pod) -> int:
    """Return the length of the shortest `preStop` hook that takes any time, or 0 if there is none."""
    hooks = (each.lifecycle.pre_stop for each in (*pod.spec.containers, *pod.spec.init_containers))
    return min((seconds for hook in hooks if hook and (seconds := _length(hook)) > 0), default=0)


def _length(hook: LifecycleHandler) -> int:
    if hook.sleep is not None:
        return hook.sleep.seconds
    found = _SLEEP.search(" ".join(hook.exec.command))
    return _USUAL_SLEEP if found is None else int(found[1]) * (60 if found[2] else 1)


def pod_shape(pod: Pod) -> PodShape:
    meta = pod.metadata
    ports, declared = shared((named_ports(pod), declared_ports(pod)))
    return PodShape(shared(meta.namespace), labels.freeze(meta.labels), ports, declared)


def pod_facts(
    pod: Pod, shape_of: Callable[[Pod], PodShape] = pod_shape
) -> tuple[PodFacts | None, tuple[Diagnostic, ...]]:
    """Return what derivation needs of a Pod, and the Pod's problems.

    The facts are None if the Pod is not a workload: it has finished, or has no valid IP address.
    """
    status, meta = pod.status, pod.metadata
    if status.phase in {"Succeeded", "Failed"}:
        return None, ()
    texts = [entry.ip for entry in status.pod_ips] or ([status.pod_ip] if status.pod_ip else [])
    if not texts:
        return None, ()
    addresses: list[bytes] = []
    for text in texts:
        address = parse_address(text)
        if address is None:
            return None, (
                ServiceProblem.AddressInvalid(name_of("Pod", pod), "status.podIPs", text, "the Pod"),
            )
        addresses.append(address)
    healthy = is_ready(pod)
    return (
        # The arguments here and in `Pods._workload` are positional, because a call with keyword arguments
        # would take four times as long.
        PodFacts(
            meta.name,
            meta.uid,
            shape_of(pod),
            tuple(addresses),
            # These strings are interned, because thousands of Pods have the same account and node.
            sys.intern(pod.spec.service_account_name),
            sys.intern(pod.spec.node_name),
            shared(workload_name(pod)),
            healthy,
            meta.annotations.get(REDIRECTION.name) == "enabled",
            pod.spec.host_network,
            sys.intern(meta.creation_timestamp),
            bool(meta.deletion_timestamp),
            sys.intern(meta.annotations.get(keys.REVISION, "")),
            not healthy and _fails_probe(pod),
            _stop_seconds(pod) if meta.deletion_timestamp else 0,
        ),
        (),
    )
