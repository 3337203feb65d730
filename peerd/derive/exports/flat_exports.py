"""Our endpoints of global services, for peers that reach them directly on our own network (decision D31)."""

import msgspec

from peerd.derive.combined.global_services import GlobalServices
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import Mesh
from peerd.derive.names.narrow_names import is_narrow
from peerd.derive.names.scoped_services import ScopedService
from peerd.model.address import Port, ServicePorts, TunnelProtocol, Workload, WorkloadStatus
from peerd.model.federation import FederationScope
from peerd.model.record import Record


class ExportedName(Record, frozen=True):
    """A global name that we export."""

    scope: FederationScope
    local: str  # the resource name of the local Service behind it
    publishes_unready: bool


class FlatExports:
    """Exported Workloads by uid. `everybody` is for all peers, and `segment` is for peers in our segment."""

    def __init__(
        self,
        engine: Engine,
        *,
        mesh: Mesh,
        domain: str,
        global_services: GlobalServices,
        workloads: tuple[Collection[str, Workload], ...],
    ) -> None:
        self._mesh = mesh
        local = f".svc.{domain}"
        # The key is `<namespace>/<global host>`.
        self._names = engine.derive_many("exported names", global_services.scoped, _exported_name)
        # Most workloads serve only local names, and are left out here.
        candidates = engine.filter(
            "candidates of flat exports", workloads, lambda workload: _is_candidate(workload, local)
        )
        self.segment = engine.derive("flat exports", candidates, self._export)
        self.everybody = engine.derive("flat exports for everybody", self.segment, self._without_segment)

    def _export(self, ctx: Context, _uid: str, workload: Workload) -> Workload | None:
        served = [
            (entry, name)
            for entry in workload.services
            if (name := ctx.get(self._names, entry.service)) is not None
        ]
        if not served or workload.network != self._mesh.of(ctx).network:
            return None
        status = workload.status
        if status is not WorkloadStatus.HEALTHY and any(name.publishes_unready for _, name in served):
            # A Workload has one status for all its services. So it is sent as healthy, without the others.
            served = [(entry, name) for entry, name in served if name.publishes_unready]
            status = WorkloadStatus.HEALTHY
        return msgspec.structs.replace(
            workload,
            status=status,
            services=tuple(
                ServicePorts(entry.service, _own_ports(workload, entry, name)) for entry, name in served
            ),
            authorization_policies=(),
            waypoint=None,
            network_gateway=None,
            application_tunnel=None,
        )

    def _without_segment(self, ctx: Context, _uid: str, workload: Workload) -> Workload | None:
        services = tuple(
            entry
            for entry in workload.services
            if (name := ctx.get(self._names, entry.service)) is not None
            and name.scope is FederationScope.GLOBAL
        )
        if services == workload.services:
            return workload
        return msgspec.structs.replace(workload, services=services) if services else None


def _is_candidate(workload: Workload, local: str) -> bool:
    """A candidate need not be ready, but it must use HBONE so that callers can check its identity."""
    for entry in workload.services:
        if not entry.service.endswith(local):
            return workload.tunnel_protocol is TunnelProtocol.HBONE and bool(workload.addresses)
    return False


def _own_ports(workload: Workload, entry: ServicePorts, name: ExportedName) -> tuple[Port, ...]:
    """Prefer the ports of our own Service, because the ports of the global name may come from peers."""
    local = (entry.ports for entry in workload.services if entry.service == name.local)
    return next(local, entry.ports)


def _exported_name(_ctx: Context, _key: str, scoped: ScopedService) -> dict[str, ExportedName]:
    service, definition = scoped.info.service, scoped.definition
    if definition is None or service.has_waypoint or is_narrow(definition.name):
        return {}
    return {definition.key: ExportedName(definition.scope, service.resource_name, service.publishes_unready)}
