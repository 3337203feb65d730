"""The workloads of this cluster's Pods (wire-contract §4.2, §4.3)."""

from msgspec.structs import replace

from peerd.derive.given import Given
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.pod_facts import PodFacts
from peerd.derive.local.services import SERVICE, hostname
from peerd.derive.workloads.endpoints import Endpoints, pod_ports
from peerd.derive.workloads.reused_addresses import ReusedAddresses
from peerd.derive.workloads.slices import PodReference, Slices
from peerd.model.address import (
    NetworkMode,
    ServicePorts,
    TunnelProtocol,
    Withheld,
    Workload,
    WorkloadStatus,
    WorkloadType,
)


class Pods:
    """`wire` has the workloads of Pods by uid. `copies` serve the Services of other namespaces."""

    def __init__(self, engine: Engine, given: Given, endpoints: Endpoints, slices: Slices) -> None:
        self._pods = given.inputs.pods
        self._rights = given.rights
        self._cluster = given.settings.cluster_id
        self._domain = given.settings.domain
        self._localities = given.inputs.localities
        self._endpoints = endpoints
        self._slices = slices
        self._reused = ReusedAddresses(engine, given.own_addresses, self._cluster)
        self._names = endpoints.global_services.per_pod.of_pod
        joined = (slices.of_pod, self._reused.lost, self._names)
        self.wire = engine.derive("pod workloads", given.inputs.pods, self._workload, joined=joined)
        self.copies = engine.derive_many("copies of foreign pods", slices.foreign, self._copy)

    def _workload(self, ctx: Context, uid: str, pod: PodFacts) -> Workload | None:
        context = ctx.ask(self._endpoints.pod, pod.shape)
        if not context.selected:
            return None
        services = context.services
        if ctx.same(self._slices.of_pod) is not None:
            services = self._with_slices(ctx, pod, services)
        if (name := ctx.same(self._names)) is not None:
            services = self._endpoints.global_services.with_pod_name(ctx, services, name)
        has_lost = self._reused.has_lost(ctx, pod)
        if has_lost and pod.terminating:
            services = ()  # some Services call unready Pods too, and these calls would reach the new owner
        hbone = pod.captured or context.speaks_hbone
        # The gateway calls a sidecar at any port. On the host's network, that would be a port of the node.
        opens_node = pod.host_network and context.sidecar and not self._rights.is_trusted(pod.shape.namespace)
        return Workload(
            uid,
            pod.name,
            pod.shape.namespace,
            pod.addresses,
            context.network,
            TunnelProtocol.HBONE if hbone else TunnelProtocol.NONE,
            context.trust_domain,
            pod.service_account,
            context.waypoint,
            pod.node,
            pod.workload_name if context.labelled_name is None else context.labelled_name,
            context.canonical_revision,
            WorkloadType.POD,
            pod.workload_name,
            context.speaks_hbone,
            context.policies,
            WorkloadStatus.HEALTHY if pod.healthy else WorkloadStatus.UNHEALTHY,
            self._cluster,
            context.network_gateway,
            "",  # hostname
            services,
            context.tunnel,
            ctx.get(self._localities, pod.node),
            # ztunnel never finds a workload of this mode by its address.
            NetworkMode.HOST_NETWORK if pod.host_network or has_lost else NetworkMode.STANDARD,
            None,  # capacity
            context.sidecar,
            Withheld.FOREIGN if opens_node else None,
        )

    def _with_slices(
        self, ctx: Context, pod: PodFacts, services: tuple[ServicePorts, ...]
    ) -> tuple[ServicePorts, ...]:
        """Add services that do not select the Pod, but list it in an EndpointSlice (wire-contract §4.3)."""
        by_name = {entry.service: entry for entry in services}
        hosts = {key.partition("/")[2] for key in by_name}
        for reference in ctx.same(self._slices.of_pod) or ():
            if hostname(reference.service, reference.namespace, self._domain) not in hosts:
                by_name |= {entry.service: entry for entry in self._services(ctx, pod, reference)}
        return tuple(by_name[key] for key in sorted(by_name))

    def _services(self, ctx: Context, pod: PodFacts, reference: PodReference) -> tuple[ServicePorts, ...]:
        host = hostname(reference.service, reference.namespace, self._domain)
        info = ctx.get(self._endpoints.hostnames.table, f"{reference.namespace}/{host}")
        if reference.uid not in {"", pod.uid} or info is None or info.source != SERVICE:
            return ()
        if self._endpoints.policies.in_place_of_waypoint(ctx, info.key):
            return ()  # only the Pods that the selector finds enforce these policies
        entry = reference.ports or pod_ports(info, pod.shape.port_numbers())
        return self._endpoints.global_services.expand(ctx, (entry,))

    def _copy(self, ctx: Context, _key: tuple[str, int], reference: PodReference) -> dict[str, Workload]:
        """Return a copy of a Pod's workload for the Service whose slice names it.

        A slice may name a Pod of another namespace, but must not change that Pod's own workload.
        """
        pod, workload = ctx.get(self._pods, reference.pod), ctx.get(self.wire, reference.pod)
        if pod is None or workload is None or not (services := self._services(ctx, pod, reference)):
            return {}
        if pod.terminating and not pod.host_network and workload.network_mode is NetworkMode.HOST_NETWORK:
            return {}  # it has lost its address
        uid = f"{self._cluster}//Service/{reference.namespace}/{reference.service}"
        uid += f"/{workload.namespace}/{workload.name}"
        # With this name and mode, ztunnel takes the copy neither for the Pod nor for the address's owner.
        copy = replace(workload, uid=uid, name=uid, network_mode=NetworkMode.HOST_NETWORK)
        return {uid: replace(copy, services=services, withheld=Withheld.FOREIGN)}
