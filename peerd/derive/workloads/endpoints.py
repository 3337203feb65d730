"""Logic shared by all kinds of workload (wire-contract §4.2).

Pods of a ReplicaSet differ in name, address and node only. The fields that depend on namespace, labels and
named ports are computed once for all these Pods, in one memo. So each Pod has two dependencies instead of
twenty.
"""

from collections.abc import Mapping

from msgspec.structs import replace

from peerd.derive import labels
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.pod_facts import PodShape
from peerd.derive.local.services import SERVICE, ServiceInfo
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.policy.policies import Policies
from peerd.derive.workloads.remote_machines import RemoteMachines
from peerd.model.address import (
    ApplicationTunnel,
    GatewayAddress,
    Port,
    ServicePorts,
    TunnelProtocol,
    Workload,
    WorkloadStatus,
)
from peerd.model.record import Record


class Routes(Record, frozen=True):
    """How traffic enters a workload: through its waypoint.

    A waypoint's own Pod has no waypoint, but may expect inbound traffic in a `tunnel`.
    """

    waypoint: GatewayAddress | None = None
    tunnel: ApplicationTunnel | None = None
    problem: str = ""


class PodContext(Record, frozen=True):
    """The Workload fields that similar Pods share. `selected` is true if discovery includes the Pod."""

    selected: bool
    network: str = ""
    network_gateway: GatewayAddress | None = None
    trust_domain: str = ""
    services: tuple[ServicePorts, ...] = ()
    policies: tuple[str, ...] = ()
    waypoint: GatewayAddress | None = None
    tunnel: ApplicationTunnel | None = None
    labelled_name: str | None = None
    canonical_revision: str = ""
    speaks_hbone: bool = False
    sidecar: bool = False


def takes_names(workload: Workload, entry: ServicePorts) -> bool:
    """Whether *workload* accepts calls to the host name of *entry*'s service.

    Gateways send such calls. Both ztunnels and waypoints accept them. A Pod counts as a waypoint if its
    Service has port 15008. A sidecar accepts only calls to its own address.
    """
    if workload.withheld:
        return False
    return has_ztunnel(workload) or any(port.service_port == HBONE_PORT for port in entry.ports)


def has_ztunnel(workload: Workload) -> bool:
    """Whether other clusters can call *workload* through a ztunnel. Usually true, so rules check it first."""
    return workload.tunnel_protocol is TunnelProtocol.HBONE and not workload.sidecar and not workload.withheld


def by_service(workload: Workload) -> dict[str, Workload]:
    """Return, for each of its services, *workload* as it would be with only that one."""
    if len(workload.services) == 1:
        return {workload.services[0].service: workload}
    return {entry.service: replace(workload, services=(entry,)) for entry in workload.services}


def services_of(_key: object, workload: Workload) -> list[str]:
    return [entry.service for entry in workload.services]


def ready_services_of(key: object, workload: Workload) -> list[str]:
    return services_of(key, workload) if workload.status is WorkloadStatus.HEALTHY else []


def target_ports(entry: ServicePorts) -> dict[int, int]:
    """Return a workload's port for each port of the service."""
    return {port.service_port: port.target_port for port in entry.ports}


def ports_in(workload: Workload, service: str) -> frozenset[int]:
    """Return the ports of a service that *workload* has. *service* is the resource name."""
    entries = (entry for entry in workload.services if entry.service == service)
    return frozenset(port.service_port for entry in entries for port in entry.ports)


def pod_ports(info: ServiceInfo, named: Mapping[str, int], *, of_entry: bool = False) -> ServicePorts:
    """Return a Pod's ports in a service.

    If a Service's `targetPort` is a name, that name is looked up in the containers' ports. If no container
    has it, the service port is left out. A ServiceEntry's port maps to the container port of the same name,
    or else to its own target port (§4.3). So does a Service's port if *named* is the port map *of_entry*: of
    a WorkloadEntry or an inline endpoint.
    """
    ports: list[Port] = []
    for port, (name, target_name) in zip(info.service.ports, info.port_names, strict=True):
        target = port.target_port
        if target_name:
            if target_name not in named:
                continue
            target = named[target_name]
        elif (of_entry or info.source != SERVICE) and name in named:
            target = named[name]
        ports.append(Port(port.service_port, target))
    return ServicePorts(info.key, tuple(ports))


class Endpoints:
    """Look-ups that all kinds of workload need."""

    def __init__(
        self, engine: Engine, given: GivenNames, *, policies: Policies, outside: RemoteMachines
    ) -> None:
        self.mesh = given.mesh
        self.hostnames = given.hostnames
        self.global_services = given.global_services
        self._waypoints = given.waypoints
        self.policies = policies
        self._gateways = given.gateways
        self.outside = outside
        self.pod = engine.memo("pod contexts", self._pod)

    def gateway(self, ctx: Context, network: str) -> GatewayAddress | None:
        return self._gateways.into(ctx, network) or self.outside.gateway(ctx, network)

    def services(self, ctx: Context, namespace: str, frozen: labels.Labels) -> list[ServiceInfo]:
        return sorted(self.hostnames.selecting.find(ctx, namespace, dict(frozen)), key=lambda info: info.key)

    def routes(self, ctx: Context, namespace: str, all_labels: Mapping[str, str]) -> Routes:
        """Return the waypoint or the tunnel of a workload.

        A waypoint's own Pod has no waypoint (wire-contract §4.5).
        """
        own = self._waypoints.instance(ctx, namespace, all_labels)
        if own is not None:
            return Routes(tunnel=own.tunnel)
        binding = self._waypoints.for_workload(ctx, namespace, all_labels)
        return Routes(None if binding.waypoint is None else binding.waypoint.address, None, binding.problem)

    def _pod(self, ctx: Context, shape: PodShape) -> PodContext:
        namespace, frozen = shape.namespace, shape.labels
        if not ctx.ask(self.mesh.selected, namespace):
            return PodContext(selected=False)
        mesh = self.mesh.of(ctx)
        all_labels = dict(frozen)
        named = shape.port_numbers()
        routes = self.routes(ctx, namespace, all_labels)
        services = tuple(pod_ports(info, named) for info in self.services(ctx, namespace, frozen))
        return PodContext(
            selected=True,
            network=mesh.network,
            network_gateway=self.gateway(ctx, mesh.network),
            trust_domain=mesh.trust_domain,
            services=self.global_services.expand(ctx, services),
            policies=self.policies.listed(ctx, namespace, frozen),
            waypoint=routes.waypoint,
            tunnel=routes.tunnel,
            labelled_name=labels.labelled_name(all_labels),
            canonical_revision=labels.canonical_revision(all_labels),
            speaks_hbone=labels.speaks_hbone_itself(all_labels),
            sidecar=labels.has_sidecar(all_labels),
        )
