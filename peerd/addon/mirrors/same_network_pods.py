"""Mirrors the Pods of peers on our own network, with their real addresses and ports.

A Pod is mirrored once for each Service, so that no Service can change the ports or the weight of another.
"""

from msgspec.structs import replace

from peerd.addon.mirrors.addressable_pods import AddressablePod
from peerd.addon.mirrors.ip_families import with_callable_addresses
from peerd.addon.mirrors.labelled_pods import with_labelled_copy
from peerd.addon.mirrors.named_pods import NamedPod, NamedPods, named_pod_key
from peerd.addon.routing.assignment import MirroredAssignment, MirrorTarget
from peerd.addon.subsets.records import PeerMembers
from peerd.derive import labels
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import SERVICE_ENTRY
from peerd.derive.names.generated_names import mirrored_name, pod_name
from peerd.derive.workloads.endpoints import target_ports
from peerd.model import keys
from peerd.model.address import Locality, Workload, ip_text
from peerd.model.dangers import Proxies
from peerd.model.mirror import NO_PORT, Mirrored, MirrorEndpoint, MirrorKey, MirrorPod, MirrorSlice
from peerd.model.record import Record, shared
from peerd.routing.weights import split_weight


class _ServicePod(Record, frozen=True):
    """A peer's Pod as an endpoint of one Service: its weight, and which proxies may call it."""

    target: MirrorTarget
    workload: Workload
    weight: int
    for_envoys: bool
    envoy_weight: int
    for_ztunnels: bool


def port_name(number: int) -> str:
    """Return the container port name that a mirrored Service's port *number* has as its `targetPort`.

    Through this name, each Pod can have its own target port.
    """
    return f"port-{number}"


class SameNetworkPods:
    """Derives, in `objects`, the mirrored Pods and EndpointSlices of peers on our own network.

    `weighted` has a Workload for each Pod whose weight is above 1. ztunnels weigh such a Pod by its copies.
    An Envoy counts an address once, so it needs a WorkloadEntry.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        mirrored_assignments: Collection[tuple[str, str], MirroredAssignment],
        addressable: Collection[tuple[str, str], AddressablePod],
        subsets: Collection[tuple[str, str], PeerMembers],
    ) -> None:
        self._selecting = given.hostnames.selecting
        members = engine.derive_many("members on our network", mirrored_assignments, _service_pods)
        idle = engine.derive("members without calls", addressable, _unselected)
        self._subsets = subsets
        in_subsets = engine.derive_many(
            "members of subsets", mirrored_assignments, self._in_subsets, joined=(subsets,)
        )
        self._subset_labels = engine.derive(
            "labels of such members", in_subsets, lambda _c, _k, to: to.workload.labels
        )
        everyone = engine.union("members with and without calls", members, in_subsets, idle)
        wanted = engine.derive("members of headless Services", members, self._named_pod)
        self._named = NamedPods(engine, given, wanted)
        hashed = engine.derive_many(
            "mirrored Pods on our network", everyone, self._objects, joined=(self._subset_labels,)
        )
        self.objects = hashed, self._named.objects
        self.weighted = engine.derive_many("heavy Pods on our network", members, _weighted_workload)

    def _in_subsets(
        self, ctx: Context, key: tuple[str, str], mirrored: MirroredAssignment
    ) -> dict[tuple[str, str], _ServicePod]:
        """Return the Pods that subsets get, with the labels that these need. Their peer may stand by."""
        subsets, target = ctx.same(self._subsets), mirrored.target
        families, pods = (target.service.ip_families, mirrored.peer.facts.imported.ip_family), {}
        for member in subsets.members if subsets else ():
            if member.workload and member.weight:
                pod = with_callable_addresses(replace(member.workload, labels=member.labels), *families)
                pods[key[0], pod.uid] = _ServicePod(
                    target, pod, 1, for_envoys=True, envoy_weight=1, for_ztunnels=False
                )
        return pods

    def _objects(self, ctx: Context, _key: tuple[str, str], member: _ServicePod) -> dict[MirrorKey, Mirrored]:
        """Return a mirrored copy of a peer's Pod for each unit of its weight, and their EndpointSlice.

        If the Pod is also mirrored under its real name, a second slice gives that to ztunnels, in place of
        the first copy.
        """
        target, workload, pod = member.target, member.workload, self._pod(ctx, member)
        cluster, address = workload.cluster_id, pod.addresses[0]
        # Envoys would not notice a change of these fields, so it makes another Pod.
        name = mirrored_name(target.name, repr((workload.uid, pod.account, pod.locality, pod.labels)))
        names = [name, *(f"{name}-{copy}" for copy in range(1, member.weight))]
        peer_ports = target_ports(workload.services[0])
        ports = tuple(
            (port.name, peer_ports[port.number]) for port in target.service.ports if port.number in peer_ports
        )
        endpoints = tuple(MirrorEndpoint(address, target.namespace, copy) for copy in names)
        objects: dict[MirrorKey, Mirrored] = {
            (cluster, "pods", target.namespace, copy): pod for copy in names
        }
        objects[cluster, "endpointslices", target.namespace, name] = MirrorSlice(
            target.name, shared(ports) if member.for_envoys else NO_PORT, endpoints, member.for_ztunnels
        )
        if shown := ctx.same(self._subset_labels):
            objects |= _for_subsets(target, (cluster, "pods", target.namespace, name), pod, shown, ports)
        named = ctx.get(self._named.table, key) if (key := _real_name_key(member)) else None
        if named is not None and named.uid == workload.uid:
            endpoint = MirrorEndpoint(named.pod.addresses[0], target.namespace, named.key[3], by_uid=True)
            objects[cluster, "pods", target.namespace, name] = replace(pod, service="")
            objects[cluster, "endpointslices", target.namespace, f"{name}.named"] = MirrorSlice(
                target.name, NO_PORT, (endpoint,)
            )
        return objects

    def _pod(self, ctx: Context, member: _ServicePod) -> MirrorPod:
        """Return the mirrored Pod for a peer's Pod, with its addresses and the ports of one Service."""
        target, workload = member.target, member.workload
        service, ports = target.name if member.for_ztunnels else "", target_ports(workload.services[0])
        return MirrorPod(
            addresses=tuple(map(ip_text, workload.addresses)),
            account=workload.service_account,
            locality=workload.locality or Locality(),
            labels=self._labels(ctx, workload),
            ports=shared(tuple((port_name(number), to) for number, to in ports.items())),
            service=service,
            has_node=True,
            # Peers do not send the hostname. A StatefulSet sets it to the Pod's name.
            hostname=pod_name(workload.uid) if target.is_headless else "",
            subdomain=service if target.is_headless else "",
        )

    def _named_pod(self, ctx: Context, _key: tuple[str, str], member: _ServicePod) -> NamedPod | None:
        """Return the request for a Pod's real name, if ztunnels get that Pod through a headless Service."""
        key = _real_name_key(member)
        return None if key is None else NamedPod(key, member.workload.uid, self._pod(ctx, member))

    def _labels(self, ctx: Context, workload: Workload) -> labels.Labels:
        """Return a mirrored Pod's labels: workload name and version for metrics, and a sidecar's `tlsMode`.

        The peer chose the names, so they are left out if a local ServiceEntry would select them.
        """
        named = {
            keys.WORKLOAD_NAME: workload.workload_name,
            "service.istio.io/canonical-name": workload.canonical_name,
            "service.istio.io/canonical-revision": workload.canonical_revision,
        }
        if any(info.source == SERVICE_ENTRY for info in self._selecting.find(ctx, workload.namespace, named)):
            named = {}
        if workload.native_tunnel:
            # If one sidecar lacks this label, local sidecars call a headless Service in plain text.
            named[keys.TLS_MODE] = "istio"
        return shared(labels.freeze({label: value for label, value in named.items() if value}))


def _for_subsets(
    target: MirrorTarget,
    key: MirrorKey,
    pod: MirrorPod,
    shown: labels.Labels,
    ports: tuple[tuple[str, int], ...],
) -> dict[MirrorKey, Mirrored]:
    """Return the objects that give Envoys a Pod with the labels *shown*, in place of its usual EndpointSlice.

    The Pod that ztunnels know keeps its name, so they never lose its address.
    """
    cluster, _, namespace, usual = key
    name = mirrored_name(target.name, repr((usual, shown)))
    copy, objects = with_labelled_copy((cluster, "pods", namespace, name), replace(pod, service=""), shown)
    # istiod keeps the first of two equal addresses. The second tells overlap.py which Pod ztunnels have.
    endpoints = tuple(MirrorEndpoint(pod.addresses[0], namespace, each) for each in (copy, usual))
    return objects | {
        (cluster, "endpointslices", namespace, usual): MirrorSlice(target.name, ports, endpoints)
    }


def _real_name_key(member: _ServicePod) -> MirrorKey | None:
    """Return the key for a mirrored Pod with the real name, if ztunnels get it by a headless Service."""
    return named_pod_key(member.workload) if member.target.is_headless and member.for_ztunnels else None


def _service_pods(
    _ctx: Context, key: tuple[str, str], mirrored: MirroredAssignment
) -> dict[tuple[str, str], _ServicePod]:
    """Return the Pods of a peer on our network that get a Service's calls, each with its weight."""
    peer, pods = mirrored.peer, mirrored.peer.pods if mirrored.peer.is_direct else ()
    families = mirrored.target.service.ip_families, peer.facts.imported.ip_family
    in_envoys = peer.pod_weights_in_envoys if pods else {}
    # A higher weight needs a WorkloadEntry, which istiod lists for all ports and in our own cluster's subset.
    counts_once = peer.facts.lacks_main_port or peer.status.subset_rule
    return {
        (key[0], pod.uid): _ServicePod(
            mirrored.target,
            with_callable_addresses(pod, *families),
            weight,
            peer.envoy.is_eligible and bool(in_envoys[pod.uid]),
            1 if counts_once else in_envoys[pod.uid],
            not peer.call_share.left_by & Proxies.ZTUNNELS,
        )
        for pod, weight in split_weight(peer.weight, pods, exact=True)
        if weight
    }


def _unselected(_ctx: Context, _key: tuple[str, str], pod: AddressablePod) -> _ServicePod:
    """Return a peer's Pod as an endpoint that no proxy calls through the Service.

    It has the same name as when it gets calls, so ztunnels never lose its address.
    """
    return _ServicePod(pod.target, pod.workload, 1, for_envoys=False, envoy_weight=1, for_ztunnels=False)


def _weighted_workload(_ctx: Context, _key: tuple[str, str], member: _ServicePod) -> dict[str, Workload]:
    """Return the Workload for a WorkloadEntry that gives Envoys a Pod's weight, if that is above 1.

    A Pod that Envoys may not call gets none: istiod counts an entry as local, so `clusterLocal` would not
    keep Envoys from it.
    """
    if member.envoy_weight == 1 or not member.for_envoys:
        return {}
    uid = f"{member.workload.uid}.{member.target.name}"
    return {uid: replace(member.workload, uid=uid, capacity=member.envoy_weight)}
