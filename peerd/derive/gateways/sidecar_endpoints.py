"""The routes from our gateway to Pods with a sidecar. These routes carry Istio's older mutual TLS.

The gateway does not terminate this TLS. It routes by the SNI, which contains the port and the host. The
caller's Envoy sets the SNI.
"""

from collections.abc import Callable, Iterable

from peerd.derive.gateways.gateway_endpoints import Member, places
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.workloads.endpoints import takes_names
from peerd.model.address import Service, Workload, WorkloadStatus
from peerd.model.federation import FederatedService
from peerd.model.gateway_config import SIDECAR_CLUSTERS, GatewayCluster, GatewayEndpoints


def cluster_name(host: str, port: int) -> str:
    """Return the Envoy cluster name for calls to a host. It contains the calls' SNI, with an empty subset."""
    return f"{SIDECAR_CLUSTERS}outbound_.{port}_._.{host}"


def has_only_sidecar(workload: Workload) -> bool:
    """Return whether gateways reach a workload only through its sidecar."""
    return workload.sidecar and not any(takes_names(workload, entry) for entry in workload.services)


class SidecarEndpoints:
    """Envoy clusters (by SNI) and endpoints (by name) for the exports that offer Pods with a sidecar."""

    def __init__(
        self,
        engine: Engine,
        *,
        exports: Collection[str, FederatedService],
        without_ztunnel: Collection[str, Workload],
        publishing: Collection[str, Service],
        aliases: Callable[[Context, FederatedService], tuple[str, ...]],
    ) -> None:
        self._publishing = publishing
        self._aliases = aliases
        self.members = engine.index("endpoints with a sidecar", without_ztunnel, _services_of)
        self.clusters = engine.derive_many("gateway clusters for sidecars", exports, self._clusters)
        self.endpoints = engine.derive_many("gateway endpoints with sidecars", exports, self._endpoints)

    def _hosts(self, ctx: Context, service: FederatedService) -> tuple[str, ...]:
        return (service.global_host, service.local_host, *self._aliases(ctx, service))

    def _clusters(self, ctx: Context, _key: str, service: FederatedService) -> dict[str, GatewayCluster]:
        if not service.sidecars:
            return {}
        return {
            cluster_name(host, port.number): GatewayCluster(
                cluster_name(host, port.number), _name(service, port.number)
            )
            for host in dict.fromkeys(self._hosts(ctx, service))
            for port in service.ports
        }

    def _endpoints(self, ctx: Context, _key: str, service: FederatedService) -> dict[str, GatewayEndpoints]:
        if not service.sidecars:
            return {}
        key = f"{service.namespace}/{service.global_host}"
        members: dict[int, list[Member]] = {port.number: [] for port in service.ports}
        publishes = ctx.get(self._publishing, key) is not None
        for workload in ctx.find(self.members, key):
            if not publishes and workload.status is not WorkloadStatus.HEALTHY:
                continue
            ports = next(entry.ports for entry in workload.services if entry.service == key)
            for port in ports:
                if port.service_port in members:
                    members[port.service_port].append(
                        Member.of(workload, service.ip_family, port.target_port)
                    )
        hosts = self._hosts(ctx, service)
        return {
            _name(service, port): GatewayEndpoints(
                _name(service, port), places(endpoints), hosts=hosts, ports=(port,)
            )
            for port, endpoints in members.items()
        }


def _services_of(_uid: str, workload: Workload) -> Iterable[str]:
    if not (has_only_sidecar(workload) and workload.addresses):
        return ()
    return [entry.service for entry in workload.services]


def _name(service: FederatedService, port: int) -> str:
    return f"{service.resource_name}:{port}/sidecars"
