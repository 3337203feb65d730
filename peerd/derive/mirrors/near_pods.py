"""The Pods of peers on our own network, with their real addresses and ports.

A Pod is mirrored once for each Service, so that no Service can change the ports or the weight of another.
"""

from msgspec.structs import replace

from peerd.derive import labels
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import SERVICE_ENTRY
from peerd.derive.mirrors.known_pods import KnownPod
from peerd.derive.names.generated_names import mirrored_name, pod_name
from peerd.derive.routing.assignment import MirroredAssignment, MirrorTarget
from peerd.derive.routing.weights import split_weight
from peerd.model import keys
from peerd.model.address import Locality, Workload, ip_text
from peerd.model.mirror import NO_PORT, Mirrored, MirrorEndpoint, MirrorKey, MirrorPod, MirrorSlice
from peerd.model.record import Record, shared


class _Member(Record, frozen=True):
    target: MirrorTarget
    workload: Workload
    weight: int
    for_envoys: bool
    counts_once: bool  # in Envoys
    for_ztunnels: bool


def port_name(number: int) -> str:
    """Return the name under which each Pod has its own target of a Service's port."""
    return f"port-{number}"


class NearPods:
    """`objects` has Pods and slices. `heavy` has a Workload for each Pod whose weight is above 1.

    ztunnels weigh such a Pod by its copies. An Envoy counts an address once, so it needs a WorkloadEntry.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        mirrored_assignments: Collection[tuple[str, str], MirroredAssignment],
        known: Collection[tuple[str, str], KnownPod],
    ) -> None:
        self._selecting = given.hostnames.selecting
        members = engine.derive_many("members on our network", mirrored_assignments, _members)
        idle = engine.derive("members without calls", known, _without_calls)
        everyone = engine.union("members with and without calls", members, idle)
        self.objects = engine.derive_many("mirrored Pods on our network", everyone, self._objects)
        self.heavy = engine.derive_many("heavy Pods on our network", members, _if_heavy)

    def _objects(self, ctx: Context, _key: tuple[str, str], member: _Member) -> dict[MirrorKey, Mirrored]:
        target, workload = member.target, member.workload
        theirs = {port.service_port: port.target_port for port in workload.services[0].ports}
        pod = MirrorPod(
            addresses=tuple(map(ip_text, workload.addresses)),
            account=workload.service_account,
            locality=workload.locality or Locality(),
            labels=self._labels(ctx, workload),
            ports=shared(tuple((port_name(number), port) for number, port in theirs.items())),
            service=target.name if member.for_ztunnels else "",
            has_node=True,
            # Peers do not send the hostname. A StatefulSet sets it to the Pod's name.
            hostname=pod_name(workload.uid) if target.is_headless else "",
        )
        # Envoys would not notice a change of these fields, so it makes another Pod.
        name = mirrored_name(target.name, repr((workload.uid, pod.account, pod.locality, pod.labels)))
        names = [name, *(f"{name}-{copy}" for copy in range(1, member.weight))]
        ports = tuple(
            (port.name, theirs[port.number]) for port in target.service.ports if port.number in theirs
        )
        endpoints = tuple(MirrorEndpoint(pod.addresses[0], target.namespace, copy) for copy in names)
        cluster = workload.cluster_id
        objects: dict[MirrorKey, Mirrored] = {
            (cluster, "pods", target.namespace, copy): pod for copy in names
        }
        objects[cluster, "endpointslices", target.namespace, name] = MirrorSlice(
            target.name, shared(ports) if member.for_envoys else NO_PORT, endpoints, member.for_ztunnels
        )
        return objects

    def _labels(self, ctx: Context, workload: Workload) -> labels.Labels:
        """Return the labels for metrics. The peer chose their values, so no ServiceEntry may select them."""
        named = {
            keys.WORKLOAD_NAME: workload.workload_name,
            "service.istio.io/canonical-name": workload.canonical_name,
            "service.istio.io/canonical-revision": workload.canonical_revision,
        }
        if any(info.source == SERVICE_ENTRY for info in self._selecting.find(ctx, workload.namespace, named)):
            named = {}
        if workload.native_tunnel:
            # One sidecar without this label makes ours call a headless Service in plain text.
            named[keys.TLS_MODE] = "istio"
        return shared(labels.freeze({label: value for label, value in named.items() if value}))


def _members(
    _ctx: Context, key: tuple[str, str], mirrored: MirroredAssignment
) -> dict[tuple[str, str], _Member]:
    peer, pods = mirrored.peer, mirrored.peer.pods if mirrored.peer.is_direct else ()
    if family := peer.facts.imported.ip_family.single:
        pods = tuple(replace(pod, addresses=(family.choose(pod.addresses),)) for pod in pods)
    return {
        (key[0], pod.uid): _Member(
            mirrored.target,
            pod,
            weight,
            peer.envoy.is_eligible,
            bool(peer.status.subset_rule),
            not peer.ztunnel.missing_ports,
        )
        for pod, weight in split_weight(peer.weight, pods, exact=True)
        if weight
    }


def _without_calls(_ctx: Context, _key: tuple[str, str], pod: KnownPod) -> _Member:
    """Return a member that no proxy calls. It keeps the Pod's name, so ztunnels never lose its address."""
    return _Member(pod.target, pod.workload, 1, for_envoys=False, counts_once=True, for_ztunnels=False)


def _if_heavy(_ctx: Context, _key: tuple[str, str], member: _Member) -> dict[str, Workload]:
    """Istiod takes an entry for a Pod of our own cluster, so `clusterLocal` would not keep Envoys from it."""
    if member.weight == 1 or member.counts_once or not member.for_envoys:
        return {}
    uid = f"{member.workload.uid}.{member.target.name}"
    return {uid: replace(member.workload, uid=uid, capacity=member.weight)}
