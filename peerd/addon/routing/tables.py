"""Connects the collections that decide where the calls of istiod's proxies go."""

from peerd.addon.routing.decision import IstiodRouting
from peerd.addon.routing.gateway_families import GatewayFamilies
from peerd.addon.routing.mixed_names import MixedNames
from peerd.addon.waypoints.past_waypoints import PastWaypoints
from peerd.derive.differences.pod_rules import PodPolicies
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.summaries import Summaries
from peerd.derive.hop.targets import HopUpstreams
from peerd.derive.incremental.engine import Engine
from peerd.derive.network.inbound import only_through_waypoint
from peerd.derive.objects.placement import EntryPlacements
from peerd.routing.tables import RoutingTables
from peerd.routing.waypoint_failover import FailoverWaypoints


class IstiodTables(RoutingTables):
    """Adds the mixed names, and the grants that let peers' waypoints go `past` ours."""

    routing: IstiodRouting

    def __init__(
        self, engine: Engine, given: GivenWorkloads, exports: Summaries, hop: HopUpstreams, pods: PodPolicies
    ) -> None:
        super().__init__(engine, given, exports, hop, pods)
        self.placement = EntryPlacements(engine, given, exports.outside.table)
        self.mixed = mixed = MixedNames(engine, given, self.steering.table)
        self.routing = routing = IstiodRouting(engine, given, self, mixed, self.placement)
        walled = only_through_waypoint(engine, given, self.ends, exports)
        self.past = past = PastWaypoints(
            engine, given, exports, hop.links.table, mixed=mixed.table, walled=walled
        )
        self.grants, self.preferences = past.grants, routing.preferences
        self.failovers = FailoverWaypoints(
            engine,
            given,
            routing,
            self.for_machines,
            waypoint_shares=routing.waypoint_shares,
            calling_back=past.last_callers,
        )
        self.families = GatewayFamilies(engine, given)
        self._connect(engine, given)
