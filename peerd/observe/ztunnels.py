"""Nodes whose Pods of the mesh lack a working ztunnel."""

from collections import Counter
from collections.abc import Iterable

from peerd.derive.local.pod_facts import PodFacts
from peerd.model.record import Record
from peerd.observe.debug import Snapshot

_LABEL = ("app", "ztunnel")


class MissingZtunnel(Record, frozen=True):
    """A node with `pods` Pods of the mesh. `pod` is its ztunnel, if it has one."""

    node: str
    pods: int
    pod: str = ""  # `<name>.<namespace>`, as clients are named
    is_ready: bool = False  # the ztunnel is ready, but not connected


def missing_ztunnels(pods: Iterable[PodFacts], snapshot: Snapshot) -> tuple[MissingZtunnel, ...]:
    """Call this function in a thread. A ready ztunnel counts as connected if another replica may serve it."""
    in_mesh: Counter[str] = Counter()
    ztunnels: dict[str, PodFacts] = {}
    replicas = 0
    for pod in pods:
        namespace = pod.shape.namespace
        if pod.captured and pod.node and not pod.terminating:
            in_mesh[pod.node] += 1
        elif _LABEL in pod.shape.labels and (pod.healthy or pod.node not in ztunnels):
            ztunnels[pod.node] = pod
        elif namespace == snapshot.system_namespace:
            replicas += snapshot.identity.endswith(f"/ns/{namespace}/sa/{pod.service_account}")
    sees_all = replicas <= 1 and not snapshot.mode.has_istiod and not snapshot.not_ready
    connected = {stream.node for stream in snapshot.streams}
    missing = []
    for node in sorted(in_mesh.keys() - connected):
        ztunnel = ztunnels.get(node)
        if ztunnel is None:
            missing.append(MissingZtunnel(node, in_mesh[node]))
        elif sees_all or not ztunnel.healthy:
            name = f"{ztunnel.name}.{ztunnel.shape.namespace}"
            missing.append(MissingZtunnel(node, in_mesh[node], name, ztunnel.healthy))
    return tuple(missing)
