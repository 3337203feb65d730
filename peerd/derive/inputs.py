"""The inputs of derivation, and how changes enter them.

If derivation does not read some parts of an object, those parts are dropped here.
"""

from collections import deque
from collections.abc import Iterable, Iterator
from typing import Any

from msgspec.structs import replace

from peerd.derive.incremental.engine import Engine, Input
from peerd.derive.local.mesh import (
    ONLY,
    MeshConfigs,
    NamespaceFacts,
    ParsedMesh,
    namespace_facts,
)
from peerd.derive.local.pod_facts import (
    NodeAddresses,
    PodFacts,
    PodName,
    PodShape,
    addresses_of_node,
    node_ips,
    node_locality,
    pod_facts,
    pod_name,
    pod_shape,
    pod_uid,
)
from peerd.derive.local.slice_facts import SliceFacts, slice_facts
from peerd.derive.problems import has_valid_name, invalid_name
from peerd.derive.typos import find_typos
from peerd.limits import POD_SHAPES
from peerd.model.address import Locality, Workload
from peerd.model.audience import Audience, KnownCluster
from peerd.model.changes import (
    AllocationChange,
    Change,
    FailedTunnelsChange,
    GatewayHistoryChange,
    GatewayReading,
    ImportChange,
    ImportedWorkloadChange,
    IstiodChange,
    LinkedChange,
    MirrorSyncChange,
    ObjectChange,
    PeerChange,
    PortOverrideChange,
    ProbeChange,
    ReconnectChange,
    RefusedWeightsChange,
    RenewalChange,
    RolloutChange,
    TakeoverChange,
    TrustChange,
    WrittenWeightChange,
)
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import Allocation, FederatedService, GatewayHistory, PeerView, Takeover, Trust
from peerd.model.generated import IstiodFlags
from peerd.model.kube.attached import ATTACHED_KINDS, ISTIO_GATEWAY, Attached
from peerd.model.kube.core import ConfigMap, EndpointSlice, Namespace, Node, Pod, Service
from peerd.model.kube.gateway import Gateway, GatewayClass
from peerd.model.kube.ingress import Ingress
from peerd.model.kube.istio import (
    AuthorizationPolicy,
    PeerAuthentication,
    Segment,
    ServiceEntry,
    WorkloadEntry,
)
from peerd.model.kube.meta import KubeObject, ObjectKey
from peerd.model.kube.multicluster import ServiceExport
from peerd.model.kube.networking import NetworkPolicy
from peerd.model.mesh import Settings
from peerd.model.mirror import PortOverride
from peerd.model.mode import RunMode
from peerd.model.record import shared
from peerd.model.rollout import Rollout, RolloutKey
from peerd.model.routing import Probed
from peerd.model.service_details import DETAILS

_RECENT_PODS = 256  # a list is sorted by name, so similar Pods follow each other

# One change for the engine: an input, a key, and the record (None deletes it).
_Put = tuple[Input[Any, Any], Any, Any]


class Inputs:
    """The inputs of the graph. Pods are stored by uid, other objects by `<namespace>/<name>` or `<name>`."""

    def __init__(self, engine: Engine, settings: Settings) -> None:  # noqa: PLR0915 (one for each input)
        self._settings = settings
        self._shapes: dict[PodShape, PodShape] = {}
        # Recently used shapes, each with the Pod fields that it was made from. The key is the `id` of the
        # labels object, because similar Pods share that object.
        self._by_parts: dict[int, tuple[PodShape, tuple[object, ...]]] = {}
        self._mesh_configs = MeshConfigs(settings)
        self.config_maps: Input[str, dict[str, ParsedMesh]] = engine.input("mesh config maps")
        self.mesh_texts: Input[str, str] = engine.input("mesh configurations of all istiods")
        self.namespaces: Input[str, NamespaceFacts] = engine.input("namespaces")
        self.localities: Input[str, Locality] = engine.input("node localities")
        self.node_addresses: Input[str, NodeAddresses] = engine.input("node addresses")
        self.node_ips: Input[str, tuple[bytes, ...]] = engine.input("all IPs of nodes")
        self.gateways: Input[str, Gateway] = engine.input("gateways")
        self.gateway_classes: Input[str, GatewayClass] = engine.input("gateway classes")
        self.services: Input[str, Service] = engine.input("kubernetes services")
        self.slices: Input[str, SliceFacts] = engine.input("endpoint slices")
        self.pods: Input[str, PodFacts] = engine.input("pods")
        self.pending_pods: Input[str, PodShape] = engine.input("pods without an address")
        self.pod_names: Input[str, PodName] = engine.input("names of pods")
        self.problems: Input[str, tuple[Diagnostic, ...]] = engine.input("problems of incoming objects")
        self.service_entries: Input[str, ServiceEntry] = engine.input("all service entries")
        self.workload_entries: Input[str, WorkloadEntry] = engine.input("all workload entries")
        self.authorizations: Input[str, AuthorizationPolicy] = engine.input("all authorization policies")
        self.authentications: Input[str, PeerAuthentication] = engine.input("all peer authentications")
        self.attached: Input[str, Attached] = engine.input("attached objects")  # the key begins with the kind
        self.unapplied: Input[str, Attached] = engine.input("attached objects without an istiod")
        self.istio_gateways: Input[str, Attached] = engine.input("gateways of Istio's own API")
        self.ingresses: Input[str, Ingress] = engine.input("ingresses")
        self.segments: Input[str, Segment] = engine.input("segments")
        self.service_exports: Input[str, ServiceExport] = engine.input("service exports")
        self.network_policies: Input[str, NetworkPolicy] = engine.input("network policies")
        self.allocations: Input[str, Allocation] = engine.input("allocations")
        self.allocated: Input[bytes, str] = engine.input("hosts by allocated address")
        self._rivals: dict[bytes, set[str]] = {}  # by address: the hosts that share it, if there are several
        self.views: Input[str, PeerView] = engine.input("peer views")
        self.histories: Input[str, GatewayHistory] = engine.input("histories of peers' gateways")
        self.probes: Input[str, Probed] = engine.input("results of probes")
        self.renewed_parts: Input[tuple[str, str], int] = engine.input("reconnects")
        self.failed_hosts: Input[str, bool] = engine.input("hosts that our gateways failed to reach")
        self.reads_gateways: Input[str, GatewayReading] = engine.input("whether all gateway Pods are read")
        self.imports: Input[tuple[str, str], FederatedService] = engine.input("imports")
        self.imported_workloads: Input[tuple[str, str], Workload] = engine.input("imported workloads")
        self.takeovers: Input[str, Takeover] = engine.input("recorded takeovers")
        self.istiod: Input[str, IstiodFlags] = engine.input("flags of istiod")
        self.istiod.common = True
        self.taken: Input[str, dict[str, bool]] = engine.input("mirrors that istiod has taken")
        self.written_weights: Input[str, WrittenWeightChange] = engine.input("written weights of local Pods")
        self.refused_weights: Input[str, RefusedWeightsChange] = engine.input("refused weights of local Pods")
        self.port_override: Input[str, PortOverride] = engine.input("port that Envoys dial")
        self.port_override.common = True
        self.trust: Input[str, Trust] = engine.input("what this cluster trusts")
        self.own_issuer: Input[str, str] = engine.input("issuer of this cluster")
        self.renewed: Input[KnownCluster, tuple[str, ...]] = engine.input("successors of pinned CAs")
        self.linked: Input[str, Audience] = engine.input("linked clusters")
        self.rollouts: Input[RolloutKey, Rollout] = engine.input("rollout windows")
        self.has_revocations: Input[str, bool] = engine.input("whether any certificate is revoked")
        # Kinds that enter unchanged.
        self._by_kind: dict[str, Input[str, Any]] = {
            "Gateway": self.gateways,
            "GatewayClass": self.gateway_classes,
            ISTIO_GATEWAY.name: self.istio_gateways,
            "Service": self.services,
            "ServiceEntry": self.service_entries,
            "WorkloadEntry": self.workload_entries,
            "AuthorizationPolicy": self.authorizations,
            "PeerAuthentication": self.authentications,
            "Ingress": self.ingresses,
            "Segment": self.segments,
            "ServiceExport": self.service_exports,
            "NetworkPolicy": self.network_policies,
        }

    def puts(self, changes: Iterable[Change]) -> Iterator[_Put]:
        """Take *changes* now. Each is freed once it is read, so that derivation can reuse its memory."""
        return self._puts(deque(changes))

    def _puts(self, changes: deque[Change]) -> Iterator[_Put]:
        while changes:
            change = changes.popleft()
            if isinstance(change, ObjectChange):
                if not has_valid_name(change.kind, change.key):
                    problem = None if change.object is None else (invalid_name(change.kind, change.key),)
                    yield self.problems, f"{change.kind}/{change.key}", problem
                elif change.kind == "Pod":
                    yield from self._pod(change.key, change.object)
                else:
                    yield from self._object(change.kind, change.key, change.object)
            elif isinstance(change, ImportChange):
                yield self.imports, (shared(str(change.peer)), change.name), change.service
            elif isinstance(change, ImportedWorkloadChange):
                yield self.imported_workloads, (shared(str(change.peer)), change.uid), change.workload
            else:
                yield from self._other(change)

    def _other(self, change: Change) -> Iterator[_Put]:  # noqa: PLR0912 (one for each kind of change)
        match change:
            case AllocationChange():
                yield from self._allocation(change.host, change.allocation)
            case TakeoverChange():
                yield self.takeovers, change.service, change.takeover
            case IstiodChange():
                yield self.istiod, ONLY, change.flags
            case RenewalChange():
                yield self.renewed, change.pin, change.issuers
            case LinkedChange():
                yield self.linked, ONLY, change.linked
            case TrustChange():
                yield self.trust, ONLY, change.trust
                yield self.own_issuer, ONLY, change.issuer
                yield self.has_revocations, ONLY, change.has_revocations or None
            case MirrorSyncChange():
                yield self.taken, ONLY, change.taken
            case PortOverrideChange():
                yield self.port_override, ONLY, change.override
            case WrittenWeightChange():
                yield self.written_weights, change.key, None if change.weight is None else change
            case RefusedWeightsChange():
                yield self.refused_weights, change.service, change if change.reason else None
            case ReconnectChange():
                yield self.renewed_parts, change.key, change.parts or None
            case RolloutChange():
                yield self.rollouts, change.key, change.rollout
            case PeerChange():
                yield self.views, str(change.peer), change.view
            case GatewayHistoryChange():
                yield self.histories, str(change.peer), change.history
            case ProbeChange():
                yield self.probes, str(change.peer), change.probed
            case FailedTunnelsChange():
                yield self.reads_gateways, ONLY, change.reading
                for host in sorted(change.hosts | self.failed_hosts.values.keys()):
                    yield self.failed_hosts, host, host in change.hosts or None

    def _pod(self, key: ObjectKey, pod: KubeObject | None) -> tuple[_Put, ...]:
        uid = pod_uid(self._settings.cluster_id, key.namespace, key.name)
        facts, problems = pod_facts(pod, self._shape) if isinstance(pod, Pod) else (None, ())
        problems += self._typos("Pod", pod)
        name = pod_name(pod) if isinstance(pod, Pod) else None
        is_pending = (
            facts is None and isinstance(pod, Pod) and pod.status.phase not in {"Succeeded", "Failed"}
        )
        was_unusual = (
            uid in self.problems.values or uid in self.pod_names.values or uid in self.pending_pods.values
        )
        if problems or name or is_pending or was_unusual:
            return (
                (self.pods, uid, facts),
                (self.problems, uid, problems or None),
                (self.pod_names, uid, name),
                (self.pending_pods, uid, self._shape(pod) if is_pending and isinstance(pod, Pod) else None),
            )
        return ((self.pods, uid, facts),)

    def _object(self, kind: str, key: ObjectKey, obj: KubeObject | None) -> Iterator[_Put]:
        name = str(key)
        match kind:
            case "Node":
                node = obj if isinstance(obj, Node) else None
                yield self.localities, key.name, None if node is None else node_locality(node)
                yield self.node_addresses, key.name, None if node is None else addresses_of_node(node)
                yield self.node_ips, key.name, None if node is None else node_ips(node)
            case "Namespace":
                yield self.namespaces, key.name, namespace_facts(obj) if isinstance(obj, Namespace) else None
            case "EndpointSlice":
                yield self.slices, name, slice_facts(obj) if isinstance(obj, EndpointSlice) else None
            case "ConfigMap":
                if self._mesh_configs.put(key, obj):
                    yield self.config_maps, ONLY, self._mesh_configs.chosen() or None
                yield self.mesh_texts, name, obj.data.get("mesh") if isinstance(obj, ConfigMap) else None
            case "ServiceExport" if not self._settings.service_exports:
                return
            case "Service" if isinstance(obj, Service):
                yield self.services, name, _without_our_status(obj)
            case _ if kind in ATTACHED_KINDS:
                is_unapplied = self._settings.mode is RunMode.STANDALONE  # then it must change no call
                yield self.unapplied if is_unapplied else self.attached, f"{kind}/{name}", obj
            case _ if kind in self._by_kind:
                yield self._by_kind[kind], name, obj
        yield self.problems, f"{kind}/{name}", self._typos(kind, obj) or None

    def _typos(self, kind: str, obj: KubeObject | None) -> tuple[Diagnostic, ...]:
        return () if obj is None else find_typos(kind, obj, self._settings.system_namespace)

    def _allocation(self, host: str, allocation: Allocation | None) -> Iterator[_Put]:
        """If several hosts share an address, the first host in alphabetical order owns it."""
        before, now = (_addresses(each) for each in (self.allocations.values.get(host), allocation))
        yield self.allocations, host, allocation
        for address in [each for each in before if each not in now]:
            rivals = self._rivals.get(address, set()) - {host}
            yield self.allocated, address, min(rivals, default=None)
            if len(rivals) > 1:
                self._rivals[address] = rivals
            else:
                self._rivals.pop(address, None)
        for address in [each for each in now if each not in before]:
            owner = self.allocated.values.get(address, host)
            if owner != host:
                self._rivals.setdefault(address, {owner}).add(host)
            yield self.allocated, address, min(owner, host)

    def _shape(self, pod: Pod) -> PodShape:
        """Return the shape of a Pod; all similar Pods share one copy."""
        parts = (pod.metadata.labels, pod.metadata.namespace, pod.spec.containers, pod.spec.init_containers)
        identity = id(pod.metadata.labels)
        known = self._by_parts.get(identity)
        if known is not None and known[1] == parts:
            return known[0]
        shape = pod_shape(pod)
        if len(self._shapes) >= POD_SHAPES.value:
            self._shapes.clear()  # existing Pods keep their shapes; only the cache is emptied
        shape = self._shapes.setdefault(shape, shape)
        if len(self._by_parts) >= _RECENT_PODS:
            self._by_parts.clear()
        self._by_parts[identity] = shape, parts
        return shape


def _addresses(allocation: Allocation | None) -> tuple[bytes, ...]:
    return () if allocation is None else tuple(filter(None, (allocation.ipv4, allocation.ipv6)))


def _without_our_status(service: Service) -> Service:
    """Drop the status that peerd writes itself, or each write would derive the Service again.

    Only a running rollout window stays, because a new process continues it.
    """
    kept = (to for to in service.status.conditions if to.type == DETAILS and '"rollouts"' in to.message)
    return replace(service, status=replace(service.status, conditions=tuple(kept)))
