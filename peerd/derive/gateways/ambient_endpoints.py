"""The workloads to which our gateways may forward HBONE: those of global names, and waypoints."""

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.gateways.gateway_endpoints import Member
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.workloads.endpoints import takes_names
from peerd.model.address import IPFamilies, Port, ServicePorts, Workload, WorkloadStatus
from peerd.model.record import Record


class _Endpoint(Record, frozen=True):
    workload: Workload  # lists no service, so that all its services can share one copy
    entry: ServicePorts
    is_reachable: bool


class AmbientEndpoints:
    """Finds them by the resource name of a service."""

    def __init__(
        self, engine: Engine, given: GivenNames, workloads: Sequence[Collection[str, Workload]]
    ) -> None:
        self._mesh = given.mesh
        self._publishing = given.global_services.publishing
        self._ordinary_suffix = f".svc.{given.settings.domain}"
        self._endpoints = engine.index_parts(
            "gateway members", workloads, self._services_of, self._by_service
        )

    def uids(self, ctx: Context, service: str) -> list[str]:
        """Return the uids of a service's workloads, ready or not."""
        return [found.workload.uid for found in ctx.find(self._endpoints, service) if found.is_reachable]

    def healthy(
        self, ctx: Context, service: str, ordinary: str = "", family: IPFamilies = IPFamilies.AUTOMATIC
    ) -> list[tuple[tuple[Port, ...], Member]]:
        """Return a service's healthy endpoints on our own network. Only these count as capacity (D27).

        Each endpoint is returned with its ports. The ports of the *ordinary* name are preferred, because
        peers influence the ports of a global name.
        """
        network = self._mesh.of(ctx).network
        publishes = ctx.get(self._publishing, ordinary or service) is not None
        own = {found.workload.uid: found.entry for found in ctx.find(self._endpoints, ordinary)}
        return [
            (own.get(workload.uid, found.entry).ports, Member.of(workload, family))
            for found in ctx.find(self._endpoints, service)
            if found.is_reachable
            and (workload := found.workload).network == network
            and (publishes or workload.status is WorkloadStatus.HEALTHY)
            and workload.capacity != 0
        ]

    def _is_reachable(self, workload: Workload, entry: ServicePorts) -> bool:
        is_called = not entry.service.endswith(self._ordinary_suffix) or has_hbone_port(entry.ports)
        return is_called and bool(workload.addresses) and takes_names(workload, entry)

    def _services_of(self, _uid: str, workload: Workload) -> Iterable[str]:
        """Return all its services if a gateway reaches it by any. Other Pods cause no work here."""
        if not any(self._is_reachable(workload, entry) for entry in workload.services):
            return ()
        return [entry.service for entry in workload.services]

    def _by_service(self, workload: Workload) -> dict[str, _Endpoint]:
        bare = replace(workload, services=())
        return {
            entry.service: _Endpoint(bare, entry, self._is_reachable(workload, entry))
            for entry in workload.services
        }


def has_hbone_port(ports: Iterable[Port]) -> bool:
    return HBONE_PORT in [port.service_port for port in ports]
