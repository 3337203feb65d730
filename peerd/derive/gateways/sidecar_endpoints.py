"""The routes from our gateway to Pods with a sidecar. These routes carry Istio's older mutual TLS.

The gateway does not terminate this TLS. It routes by the SNI, which contains the port and the host. The
caller's Envoy sets the SNI.
"""

from collections.abc import Callable, Iterable

from peerd.derive.gateways.gateway_endpoints import Member, places
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.workloads.endpoints import by_service, takes_names
from peerd.model.address import Service, Workload, WorkloadStatus
from peerd.model.bridge import Way
from peerd.model.federation import FederatedService
from peerd.model.gateway_config import (
    BRIDGED_CLUSTERS,
    SIDECAR_CLUSTERS,
    GatewayCluster,
    GatewayEndpoints,
    bridge_name,
)


def sni(host: str, port: int) -> str:
    """Return the SNI of a sidecar's calls to a host, with an empty subset."""
    return f"outbound_.{port}_._.{host}"


def has_only_sidecar(workload: Workload) -> bool:
    """Return whether gateways reach a workload only through its sidecar."""
    if not workload.sidecar or workload.withheld:
        return False
    return not any(takes_names(workload, entry) for entry in workload.services)


class SidecarEndpoints:
    """Envoy clusters (by SNI) and endpoints (by name) for the exports that sidecars can call."""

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
        self.members = engine.index_parts(
            "endpoints with a sidecar", (without_ztunnel,), _services_of, by_service
        )
        self.clusters = engine.derive_many("gateway clusters for sidecars", exports, self._clusters)
        self.endpoints = engine.derive_many("gateway endpoints with sidecars", exports, self._endpoints)

    def _hosts(self, ctx: Context, service: FederatedService) -> tuple[str, ...]:
        return service.open_hosts(*self._aliases(ctx, service))

    def _clusters(self, ctx: Context, _key: str, service: FederatedService) -> dict[str, GatewayCluster]:
        if not service.sidecars and not service.bridge:
            return {}
        names = {
            prefix + sni(host, port.number): _name(service, port.number)
            for prefix in ((SIDECAR_CLUSTERS, BRIDGED_CLUSTERS) if service.bridge else (SIDECAR_CLUSTERS,))
            for host in self._hosts(ctx, service)
            for port in service.ports
        }
        return {name: GatewayCluster(name, endpoints) for name, endpoints in names.items()}

    def _endpoints(self, ctx: Context, _key: str, service: FederatedService) -> dict[str, GatewayEndpoints]:
        if not service.sidecars and not service.bridge:
            return {}
        hosts, endpoints = self._hosts(ctx, service), {}
        for port, members in self.by_port(ctx, service).items():
            name, bridge = _name(service, port), ""
            if service.bridge and not members:
                bridge = bridge_name(Way.FROM_SIDECARS, service.main_host, port)
            endpoints[name] = GatewayEndpoints(name, places(members), (), hosts, (port,), bridge)
        return endpoints

    def by_port(self, ctx: Context, service: FederatedService) -> dict[int, list[Member]]:
        """Return the Pods with a sidecar that take calls. Behind a waypoint, `service.sidecars` has none."""
        key = f"{service.namespace}/{service.global_host}"
        members: dict[int, list[Member]] = {port.number: [] for port in service.ports}
        publishes = ctx.get(self._publishing, f"{service.namespace}/{service.main_host}") is not None
        networks = {each.network for each in service.sidecars}  # only our own
        for workload in ctx.find(self.members, key) if networks else ():
            if workload.network not in networks:
                continue
            if not publishes and workload.status is not WorkloadStatus.HEALTHY:
                continue
            for port in workload.services[0].ports:
                if port.service_port in members:
                    members[port.service_port].append(
                        Member.of(workload, service.ip_family, port.target_port)
                    )
        return members


def _services_of(_uid: str, workload: Workload) -> Iterable[str]:
    if not (has_only_sidecar(workload) and workload.addresses):
        return ()
    return [entry.service for entry in workload.services]


def _name(service: FederatedService, port: int) -> str:
    """Return the name of the endpoints that a port has for sidecars.

    A bridge adds Envoy clusters, which wait for their endpoints. So it renames the endpoints.
    """
    return f"{service.resource_name}:{port}/{'bridged' if service.bridge else 'sidecars'}"
