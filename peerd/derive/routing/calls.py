"""Connects the collections that decide where the calls of global names go. The rules are in decision.py."""

from collections.abc import Callable

from peerd.derive.combined.global_services import GlobalServices
from peerd.derive.exports.summaries import Summaries
from peerd.derive.hop.links import HopLinks
from peerd.derive.imports.network_gateways import NetworkGateways
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import Mesh
from peerd.derive.local.service_entries import Hostnames
from peerd.derive.routing.annotations import Wish
from peerd.derive.routing.decision import Routing
from peerd.derive.routing.detours import Detours
from peerd.derive.routing.drained_exports import DrainedExports
from peerd.derive.routing.policy_conflicts import PolicyConflicts
from peerd.derive.routing.remote_endpoints import RemoteEndpoints
from peerd.derive.routing.unusual_routes import UnusualRoutes
from peerd.model.address import Service
from peerd.model.mesh import Settings


class Calls:
    """*istiod_has_ours* says whether an istiod would give a global name our own endpoints of a service."""

    def __init__(
        self,
        engine: Engine,
        *,
        settings: Settings,
        mesh: Mesh,
        names: GlobalServices,
        hostnames: Hostnames,
        gateways: NetworkGateways,
        exports: Summaries,
        own_draining: Collection[str, int],
        wishes: Collection[str, Wish],
        for_machines: Collection[str, Service],
        hop: HopLinks,
        istiod_has_ours: Callable[[Context, str], bool],
    ) -> None:
        beside = not settings.mode.serves_ztunnels
        self.routing = routing = Routing(
            engine,
            cluster=settings.cluster_id,
            global_services=names,
            exports=exports,
            hostnames=hostnames,
            answering=gateways.answering,
            wishes=wishes,
            is_usable=istiod_has_ours if beside else None,
            has_envoys=settings.mode.istiod_serves_only_envoys,
        )
        self.conflicts = PolicyConflicts(engine, names)
        self.detours = detours = Detours(
            engine, global_services=names, routing=routing, for_machines=for_machines, beside=beside
        )
        self.remote = RemoteEndpoints(
            engine,
            mesh=mesh,
            global_services=names,
            gateways=gateways,
            routing=routing,
            detours=detours,
            hop=hop,
            beside=beside,
        )
        self.unusual = UnusualRoutes(
            engine, cluster=settings.cluster_id, global_services=names, routing=routing, detours=detours
        )
        self.drained = DrainedExports(
            engine,
            global_services=names,
            exports=exports.table,
            hostnames=hostnames,
            routing=routing,
            own_draining=own_draining,
        )
