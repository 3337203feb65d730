"""Connects the collections that decide where the calls of hostnames go. The rules are in shares.py."""

from collections.abc import Callable

from peerd.addon.waypoints.past_waypoints import PastWaypoints
from peerd.derive.attachments.ingresses import Ingresses
from peerd.derive.differences.pod_rules import PodPolicies
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.summaries import Summaries
from peerd.derive.hop.targets import HopUpstreams
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.network.inbound import InboundDrops, only_through_waypoint
from peerd.derive.network.outbound import OutboundDrops
from peerd.routing.dangers import Dangers
from peerd.routing.decision import Routing
from peerd.routing.mixed_names import MixedNames
from peerd.routing.policy_conflicts import PolicyConflicts
from peerd.routing.remote_endpoints import RemoteEndpoints
from peerd.routing.steering_policies import SteeringPolicies
from peerd.routing.traffic_distribution import Preferences
from peerd.routing.unusual_routes import override_routes
from peerd.routing.waypoint_failover import StandIns


class RoutingTables:
    """Holds what routing needs in both modes: steering, routes and remote endpoints.

    *istiod_has_ours* says whether an istiod would give a global name the local endpoints of a service.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        exports: Summaries,
        hop: HopUpstreams,
        istiod_has_ours: Callable[[Context, str], bool],
        *,
        pod_policies: PodPolicies,
    ) -> None:
        self.exports, self.hop, self.pod_policies = exports, hop, pod_policies
        self.for_machines = given.endpoints.outside.services(
            engine, given.global_services.wire, exports.table
        )
        self.steering = SteeringPolicies(engine, given)
        ends = pod_policies.closed.ends
        self.ingresses = Ingresses(engine, given, given.global_services.traffic)
        self.ends, self.mixed = ends, MixedNames(engine, given, self.steering.table)
        self.outbound = OutboundDrops(engine, given, ends, exports=exports, hop=hop, ingresses=self.ingresses)
        self.preferences = Preferences(engine, given, exports, self.mixed)
        dangers = Dangers(
            engine,
            given,
            self.mixed.merged,
            exports=exports,
            hop=hop,
            ingresses=self.ingresses,
            outbound=self.outbound,
        )
        self.routing = routing = Routing(
            engine,
            given,
            exports=exports,
            steering=self.steering.table,
            mixed=self.mixed,
            istiod_has_ours=istiod_has_ours,
            blocked=self.outbound.blocked,
            dangers=dangers.table,
            ingresses=self.ingresses,
            preferences=self.preferences,
            pod_policies=pod_policies,
        )
        calling_back = grants = None
        if given.settings.mode.has_istiod:
            walled = only_through_waypoint(engine, given, ends, exports)
            self.past = PastWaypoints(
                engine, given, exports, hop.links.table, mixed=self.mixed.table, walled=walled
            )
            calling_back, grants = self.past.last_callers, self.past.grants
        self.inbound = InboundDrops(engine, given, pod_policies.closed, exports, grants)
        self.conflicts = PolicyConflicts(engine, given.global_services, grants, pod_policies, routing.routes)
        self.stand_ins = stand_ins = StandIns(engine, given, routing, self.for_machines, calling_back)
        self.remote = RemoteEndpoints(engine, given, routing=routing, stand_ins=stand_ins, hop=hop.links)
        self.override_routes = override_routes(engine, given.global_services, stand_ins.routes)
