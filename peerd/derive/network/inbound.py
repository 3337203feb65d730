"""The NetworkPolicies that keep other clusters from a shared Service."""

from collections.abc import Iterator
from itertools import islice

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.summaries import Summaries
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import ServiceInfo
from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.network.closed_pods import FIELD, ClosedPods
from peerd.derive.network.ends import Ends
from peerd.derive.network.openings import find_openings
from peerd.derive.network.rules import OTHER_CLUSTERS, Drop, End
from peerd.limits import NETWORK_POLICY_DROPS
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.exports import ReachProblem
from peerd.model.problems.network_policies import NetworkPolicyProblem


def waypoint_pods(ctx: Context, ends: Ends, exports: Summaries, info: ServiceInfo) -> list[End]:
    """Return the Pods of a Service's waypoints."""
    services = exports.services_of_waypoints(ctx, info)
    return [ends.of_group(ctx, group) for service in services for group in ends.of_service(ctx, service)]


def _ambient_pods(ctx: Context, ends: Ends, info: ServiceInfo) -> list[End]:
    """Return the Pods of a Service that are in ambient mode."""
    return [ends.of_group(ctx, group) for group in ends.of_service(ctx, info.key) if group.is_ambient]


def only_through_waypoint(
    engine: Engine, given: GivenWorkloads, ends: Ends, exports: Summaries
) -> Collection[str, Diagnostic]:
    """Return a warning for each service with Pods that its waypoint may call, but our gateway may not.

    The gateway must then lead no request past the waypoint. Probes end there, and would not see these fail.
    """

    def check(ctx: Context, key: str, scoped: ScopedService) -> Diagnostic | None:
        if not scoped.waypoint or is_per_pod_or_cluster(key) or not ends.has_policies(ctx):
            return None
        info = scoped.info
        waypoints = waypoint_pods(ctx, ends, exports, info)
        drops = (
            drop
            for pod in _ambient_pods(ctx, ends, info)
            if not any(ends.drops(ctx, waypoint, pod) for waypoint in waypoints)
            for gateway, _ in ends.gateways(ctx)
            for drop in ends.drops(ctx, gateway, pod)
        )
        found = find_openings(islice(drops, NETWORK_POLICY_DROPS.value))
        problem = NetworkPolicyProblem.NetworkPolicyNeedsWaypoint
        return found[0].as_problem(problem, info.where, FIELD) if found else None

    return engine.derive("Pods that only waypoints reach", given.global_services.scoped, check)


class InboundDrops:
    """`table` has the problems of each service that has any, under `<namespace>/<name>`."""

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        closed: ClosedPods,
        exports: Summaries,
        grants: Collection[str, tuple[int, ...]] | None,
    ) -> None:
        """*grants* has the services whose Pods the waypoints of peers may call past our own waypoint."""
        self._ends, self._exports, self._grants = closed.ends, exports, grants
        self._flat = closed.flat
        self.table = engine.derive("dropped calls of peers", given.global_services.scoped, self._check)

    def _check(self, ctx: Context, key: str, scoped: ScopedService) -> tuple[Diagnostic, ...] | None:
        if scoped.definition is None or is_per_pod_or_cluster(key) or not self._ends.has_policies(ctx):
            return None
        found = find_openings(islice(self._drops(ctx, scoped.info), NETWORK_POLICY_DROPS.value))
        problems = (
            to.as_problem(ReachProblem.NetworkPolicyDropsPeers, scoped.info.where, FIELD) for to in found
        )
        return tuple(sorted(problems)) or None

    def _drops(self, ctx: Context, info: ServiceInfo) -> Iterator[Drop]:
        ends = self._ends
        pods = _ambient_pods(ctx, ends, info)
        waypoints = waypoint_pods(ctx, ends, self._exports, info)
        if not ends.of_service(ctx, info.key) and info.selector:
            return  # no peer calls a Service without Pods
        flat, are_all_flat = ctx.get(self._flat, ONLY) or ((), False)
        gateways = ends.gateways(ctx) if waypoints or not are_all_flat else ()
        is_passed = not waypoints or (self._grants and ctx.get(self._grants, str(info.object)))
        entered = waypoints + pods if is_passed else waypoints
        for gateway, port in gateways if entered else ():
            yield from ends.drops(ctx, OTHER_CLUSTERS, gateway, port)
        for sources, destinations in (
            ([gateway for gateway, _ in gateways], entered),
            (waypoints or flat, pods),
        ):
            for destination in destinations:
                for source in sources:
                    yield from ends.drops(ctx, source, destination)
