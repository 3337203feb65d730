"""Decides which links, services and endpoints of peers get health probes (decision D60)."""

from msgspec.structs import replace

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.imports.health import LinkHealth
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.model.address import TunnelProtocol, Workload, WorkloadStatus
from peerd.model.bridge import Way
from peerd.model.federation import SUSPECTS_CAPABILITY, UNREAD_CAPABILITY, Freshness, PeerView, count_healthy
from peerd.model.record import shared
from peerd.model.routing import Health, ProbedLink, ProbedService

_Key = tuple[str, str]  # the link's key, and the name or uid at the peer


class ProbeTargets:
    """Keeps what the probes need in `links`, `services` and `endpoints`.

    *accepted* has the endpoints of peers on our network that ztunnels get.
    """

    def __init__(self, engine: Engine, given: GivenNames, *, accepted: Collection[_Key, Workload]) -> None:
        self._taken_over = given.global_services.taken_over
        self._received = given.inputs.imported_workloads
        self._views = given.inputs.views
        self._has_sidecars = given.settings.mode.has_istiod
        self._shared = given.global_services.shared
        self._gateway_users = engine.aggregate(
            "imports through a gateway on our network",
            (given.global_services.flat_imports,),
            self._gateway_use,
        )
        self.links = engine.derive(
            "probed links", given.gateways.health, self._link, joined=(self._gateway_users, self._views)
        )
        self.services = engine.derive(
            "probed services",
            given.global_services.offers,
            self._service,
            joined=(given.global_services.taken_over,),
        )
        self._shared.read_by(self.services, given.global_services.import_keys)
        self.endpoints = engine.derive(
            "probed endpoints", accepted, self._endpoint, joined=(given.inputs.imported_workloads,)
        )

    def _gateway_use(self, key: _Key, imported: Import) -> list[tuple[str, int]]:
        """Return the link of a same-network import that needs a gateway, with 1 if that has no address."""
        origin, service = imported.origin, imported.service
        if not imported.is_direct and service.capacity:
            return [(key[0], origin.gateway_health is Health.NO_ADDRESS)]
        return [(key[0], 0)] if self._has_sidecars and service.sidecars and origin.sidecar_port else []

    def _link(self, ctx: Context, _key: str, health: LinkHealth) -> ProbedLink | None:
        """Return what probes must know about a link beyond its addresses, or None if that is nothing."""
        users, view = ctx.same(self._gateway_users), ctx.same(self._views)
        info = None if view is None else view.info
        link = ProbedLink(
            was_silent=health.was_silent,
            was_lossy=health.unprobed is Health.LOSSY,
            names_suspects=_names_suspects(view),
            is_unread=info is not None and UNREAD_CAPABILITY in info.capabilities,
            callers=0 if info is None else info.links,
            needs_gateway=users is not None,
            lacks_gateway=users is not None and users.amount > 0,
        )
        return None if link == ProbedLink() else link

    def _service(self, ctx: Context, key: _Key, imported: Import) -> ProbedService | None:
        """Return the host, ports and identities by which to probe a peer's service; None for no probe."""
        service = imported.service
        # A bridge ends the inner TLS in the gateway, and any further step would reach the application.
        if is_per_pod_or_cluster(key[1]) or imported.refusal or imported.bridged is Way.TO_SIDECARS:
            return None
        is_shared = ctx.same(self._taken_over) is not None or ctx.get(self._shared, imported.key) is not None
        if imported.is_direct:
            return shared(ProbedService(is_shared))
        served = service.served_ports
        ports = tuple(
            to.number for to in service.open_ports() if to.protocol == "TCP" and to.number in served
        )
        hosts = service.open_hosts()
        if (
            not ports
            or not hosts
            or service.protection.only_by_grant  # probes have no grant
            or not count_healthy(service.capacity)
        ):
            return None
        # The peer's proxies may lack a global name: it may be switched off there, or not written yet.
        host = service.local_host if service.local_host in hosts else hosts[0]
        return shared(
            ProbedService(
                is_shared, host, shared(ports), service.identities, bool(service.waypoint), service.suspect
            )
        )

    def _endpoint(self, ctx: Context, _key: _Key, workload: Workload) -> Workload | None:
        """Return a same-network endpoint as its peer sent it, if it is ready and accepts HBONE, or None."""
        is_ready = workload.status is WorkloadStatus.HEALTHY and bool(workload.addresses)
        received = ctx.same(self._received)
        if received is None or not is_ready or workload.tunnel_protocol is not TunnelProtocol.HBONE:
            return None
        if not all(entry.ports for entry in received.services):  # it gets no calls of these services
            received = replace(received, services=tuple(entry for entry in received.services if entry.ports))
        if not received.services:
            return None
        # Probes dial the first address, which must be of this cluster's IP family.
        return replace(received, addresses=workload.addresses) if len(workload.addresses) > 1 else received


def _names_suspects(view: PeerView | None) -> bool:
    """Return whether a peer is connected, and tells which of its services its gateways fail to reach."""
    if view is None or view.info is None:
        return False
    return view.freshness is Freshness.FRESH and SUSPECTS_CAPABILITY in view.info.capabilities
