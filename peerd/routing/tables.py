"""Connects the collections that decide where the calls of hostnames go. The rules are in shares.py."""

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.incremental.engine import Collection, Engine
from peerd.derive.network.inbound import InboundDrops
from peerd.routing.decision import Routing
from peerd.routing.facts import RoutingFacts
from peerd.routing.policy_conflicts import PolicyConflicts
from peerd.routing.remote_endpoints import RemoteEndpoints
from peerd.routing.unusual_shares import override_shares
from peerd.routing.waypoint_failover import FailoverWaypoints


class RoutingTables(RoutingFacts):
    """Each mode's subclass makes `routing` and `failovers` from the facts, and then calls `_connect`."""

    routing: Routing
    failovers: FailoverWaypoints
    grants: Collection[str, tuple[int, ...]] | None = None  # for peers' waypoints, to go past ours

    def _connect(self, engine: Engine, given: GivenWorkloads) -> None:
        names, routing, failovers = given.global_services, self.routing, self.failovers
        self.inbound = InboundDrops(engine, given, self.pod_policies.closed, self.exports, self.grants)
        self.conflicts = PolicyConflicts(engine, names, self.grants, self.pod_policies, routing.call_shares)
        self.remote = RemoteEndpoints(engine, given, routing=routing, failovers=failovers, hop=self.hop.links)
        self.override_shares = override_shares(engine, names, failovers.call_shares)
