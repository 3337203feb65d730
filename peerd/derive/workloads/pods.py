"""The workloads of this cluster's Pods (wire-contract §4.2, §4.3)."""

from peerd.derive.incremental.engine import Context, Engine, Input
from peerd.derive.local.own_addresses import OwnAddresses
from peerd.derive.local.pod_facts import PodFacts, pod_uid
from peerd.derive.local.services import SERVICE, hostname
from peerd.derive.workloads.endpoints import Endpoints, pod_ports
from peerd.derive.workloads.reused_addresses import ReusedAddresses
from peerd.derive.workloads.slices import Slices
from peerd.model.address import (
    Locality,
    NetworkMode,
    ServicePorts,
    TunnelProtocol,
    Workload,
    WorkloadStatus,
    WorkloadType,
)


class Pods:
    """The workloads of Pods, by uid."""

    def __init__(
        self,
        engine: Engine,
        *,
        cluster: str,
        domain: str,
        pods: Input[str, PodFacts],
        localities: Input[str, Locality],
        endpoints: Endpoints,
        slices: Slices,
        own: OwnAddresses,
    ) -> None:
        self._cluster = cluster
        self._domain = domain
        self._localities = localities
        self._endpoints = endpoints
        self._slices = slices
        self._reused = ReusedAddresses(
            engine, own, lambda pod: pod_uid(cluster, pod.shape.namespace, pod.name)
        )
        self._names = endpoints.global_services.narrow.of_pod
        joined = (slices.of_pod, self._reused.lost, self._names)
        self.wire = engine.derive("pod workloads", pods, self._workload, joined=joined)

    def _workload(self, ctx: Context, uid: str, pod: PodFacts) -> Workload | None:
        context = ctx.ask(self._endpoints.pod, pod.shape)
        if not context.selected or self._reused.has_lost(ctx, pod):
            return None
        services = context.services
        if ctx.same(self._slices.of_pod) is not None:
            services = self._with_slices(ctx, pod, services)
        if (name := ctx.same(self._names)) is not None:
            services = self._endpoints.global_services.with_pod_name(ctx, services, name)
        hbone = pod.captured or context.speaks_hbone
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
            NetworkMode.HOST_NETWORK if pod.host_network else NetworkMode.STANDARD,
            None,  # capacity
            context.sidecar,
        )

    def _with_slices(
        self, ctx: Context, pod: PodFacts, services: tuple[ServicePorts, ...]
    ) -> tuple[ServicePorts, ...]:
        """Add services that do not select the Pod, but list it in an EndpointSlice (wire-contract §4.3)."""
        by_name = {entry.service: entry for entry in services}
        hosts = {key.partition("/")[2] for key in by_name}
        added: list[ServicePorts] = []
        for reference in ctx.same(self._slices.of_pod) or ():
            host = hostname(reference.service, reference.namespace, self._domain)
            if reference.uid not in {"", pod.uid} or host in hosts:
                continue
            info = ctx.get(self._endpoints.hostnames.table, f"{reference.namespace}/{host}")
            if info is not None and info.source == SERVICE:
                added.append(reference.ports or pod_ports(info, pod.shape.port_numbers()))
        for entry in self._endpoints.global_services.expand(ctx, tuple(added)):
            by_name[entry.service] = entry
        return tuple(by_name[key] for key in sorted(by_name))
