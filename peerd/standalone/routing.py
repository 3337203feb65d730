"""Connects routing for the ztunnels that peerd serves. They choose by port, and call failover waypoints."""

from peerd.derive.differences.pod_rules import PodPolicies
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.summaries import Summaries
from peerd.derive.hop.targets import HopUpstreams
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import ServiceInfo
from peerd.derive.problems import keyed
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.routing import SteeringProblem
from peerd.model.routing import OWN_CLUSTER, USUAL, ClusterShare
from peerd.model.steering import Steering
from peerd.routing.backends import Backends, failover_key
from peerd.routing.dangers import Dangers
from peerd.routing.decision import Decision, Division, Routing
from peerd.routing.port_plans import PortPlan
from peerd.routing.shares import NO_STEERING, Backend, Shares
from peerd.routing.steering_policies import SteeringPolicy
from peerd.routing.tables import RoutingTables
from peerd.routing.traffic_distribution import Preferences
from peerd.routing.unusual_shares import SharesByName, by_link, shares_by_name
from peerd.routing.waypoint_failover import FailoverWaypoints
from peerd.standalone.ports import ZtunnelPortPlans, shares_by_port, shares_of_all_ports


class ZtunnelTables(RoutingTables):
    """A peer that NetworkPolicies block keeps its rank here, and is a danger."""

    def __init__(
        self, engine: Engine, given: GivenWorkloads, exports: Summaries, hop: HopUpstreams, pods: PodPolicies
    ) -> None:
        super().__init__(engine, given, exports, hop, pods)
        preferences, dangers = Preferences(engine, given), Dangers(engine, given, self)
        backends = _Backends(engine, given, self, dangers, engine.union("imports that rank as blocked"))
        self.routing = _Routing(engine, given, self, backends, preferences, port_plans=ZtunnelPortPlans)
        self.failovers = FailoverWaypoints(engine, given, self.routing, self.for_machines)
        self._connect(engine, given)


class _Backends(Backends):
    def _keys(self, ctx: Context, imported: Import) -> tuple[str, ...]:
        keys = super()._keys(ctx, imported)
        if imported.replaces_waypoint:
            keys += tuple(failover_key(key) for key in keys if not imported.is_closed(key))
        return keys


class _Routing(Routing):
    def _divide(self, backends: list[Backend], steering: Steering, ports: PortPlan | None) -> Division:
        if ports is None:
            return super()._divide(backends, steering, None)
        by_port = shares_by_port(backends, steering, ports)
        return backends, by_port, shares_of_all_ports(by_port)

    def _has_plan(self, main: Shares, steering: Steering) -> bool:
        return main.is_steered or bool(main.parts and steering != NO_STEERING)

    def _beside_our_pods(self, _ctx: Context, info: ServiceInfo, _key: str, steering: Steering) -> Steering:
        # Our waypoint would also send on the calls that peers have steered to us, maybe in a circle.
        return Steering(steering.failover) if info.service.has_waypoint else steering

    def _check(self, ctx: Context, key: str, policy: SteeringPolicy) -> dict[str, Diagnostic]:
        info, steering = self.local_service(ctx, policy.service, key), policy.steering
        problems = super()._check(ctx, key, policy)
        if info and info.service.has_waypoint and policy.moves_our_calls:
            where = f"{info.source}/{policy.service}"
            return problems or keyed([SteeringProblem.SteeringBehindWaypoint(where, steering.field)])
        return problems


def unusual_shares(
    engine: Engine, routing: Routing, overruled: SharesByName
) -> Collection[tuple[str, str], ClusterShare]:
    """Return the collection of all shares that need an explanation."""
    return engine.union(
        "unusual shares",
        engine.derive_many("overruled shares by link", overruled, by_link),
        shares_by_name(engine, routing),
        engine.derive_many("our shares for steered names", routing.decisions, _own_share),
    )


def _own_share(_ctx: Context, key: str, decision: Decision) -> dict[tuple[str, str], ClusterShare]:
    call_share = decision.call_shares.get(OWN_CLUSTER, USUAL)
    return (
        {}
        if call_share == USUAL
        else {(key, OWN_CLUSTER): ClusterShare(decision.backends[0].cluster, OWN_CLUSTER, call_share)}
    )
