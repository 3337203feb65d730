"""Connects the collections that decide where the calls of hostnames go. The rules are in shares.py."""

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.incremental.engine import Collection, Engine
from peerd.derive.network.inbound import InboundDrops
from peerd.routing.decision import Routing
from peerd.routing.facts import RoutingFacts
from peerd.routing.policy_conflicts import PolicyConflicts
from peerd.routing.remote_endpoints import RemoteEndpoints
from peerd.routing.unusual_routes import override_routes
from peerd.routing.waypoint_failover import StandIns


class RoutingTables(RoutingFacts):
    """Each mode's subclass makes `routing` and `stand_ins` from the facts, and then calls `_connect`."""

    routing: Routing
    stand_ins: StandIns
    grants: Collection[str, tuple[int, ...]] | None = None  # for peers' waypoints, to go past ours

    def _connect(self, engine: Engine, given: GivenWorkloads) -> None:
        names, routing, stand_ins = given.global_services, self.routing, self.stand_ins
        self.inbound = InboundDrops(engine, given, self.pod_policies.closed, self.exports, self.grants)
        self.conflicts = PolicyConflicts(engine, names, self.grants, self.pod_policies, routing.routes)
        self.remote = RemoteEndpoints(engine, given, routing=routing, stand_ins=stand_ins, hop=self.hop.links)
        self.override_routes = override_routes(engine, names, stand_ins.routes)
