"""Connects the collections that decide where the calls of global names go. The rules are in decision.py."""

from collections.abc import Callable

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.exports.summaries import Summaries
from peerd.derive.hop.links import HopLinks
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.routing.decision import Routing
from peerd.derive.routing.drained_exports import DrainedExports
from peerd.derive.routing.policy_conflicts import PolicyConflicts
from peerd.derive.routing.remote_endpoints import RemoteEndpoints
from peerd.derive.routing.steering_policies import SteeringPolicy
from peerd.derive.routing.unusual_routes import UnusualRoutes
from peerd.derive.routing.waypoint_failover import Detours
from peerd.model.address import Service


class Calls:
    """*istiod_has_ours* says whether an istiod would give a global name our own endpoints of a service."""

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        *,
        exports: Summaries,
        own_draining: Collection[str, int],
        steering: Collection[str, SteeringPolicy],
        for_machines: Collection[str, Service],
        hop: HopLinks,
        istiod_has_ours: Callable[[Context, str], bool],
    ) -> None:
        beside = not given.settings.mode.serves_ztunnels
        self.routing = routing = Routing(
            engine, given, exports=exports, steering=steering, is_usable=istiod_has_ours if beside else None
        )
        self.conflicts = PolicyConflicts(engine, given.global_services)
        self.detours = detours = Detours(engine, given, routing=routing, for_machines=for_machines)
        self.remote = RemoteEndpoints(engine, given, routing=routing, detours=detours, hop=hop)
        self.unusual = UnusualRoutes(engine, given, routing=routing, detours=detours)
        self.drained = DrainedExports(
            engine, given, exports=exports.table, routing=routing, own_draining=own_draining
        )
