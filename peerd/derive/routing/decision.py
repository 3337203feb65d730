"""Decides in both modes whether a peer gets the calls of a hostname, how many, and why (decision D60).

Each cluster that has ready endpoints gets a health rank (ranks.py). Only the clusters of the best rank get
new connections, so a hostname never loses its last path. Local endpoints always have the best rank. In one
rank, draining may reduce a cluster's share. Steering annotations then decide among the clusters that remain
(steering_plan.py), and ztunnel prefers the nearest of their endpoints.

A hostname may have thousands of peers, so each is judged alone, against sums.
Mode addon goes on in rules.py.
"""

from collections.abc import Callable, Container, Iterator, Sequence
from functools import partial

from msgspec.structs import replace

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.exports.summaries import Summaries
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.port_order import capacity_of_port
from peerd.derive.local.services import SERVICE, ServiceInfo
from peerd.derive.names.global_names import GlobalName, global_load_balancing
from peerd.derive.problems import keyed
from peerd.derive.routing.mixed_names import MixedNames
from peerd.derive.routing.partial_drains import NamesByShare, Pools, names_by_share, pods_on_port, pools_of
from peerd.derive.routing.peer_waypoints import PeerWaypoints
from peerd.derive.routing.port_plans import Offer, Places, PortPlan, PortPlans
from peerd.derive.routing.ranks import (
    BEST,
    BLOCKED,
    DRAINED,
    FAILING,
    PODS_TO_REPLACE,
    Ranks,
    is_needed,
    rank_of,
    stand_in_key,
    without_stand_in,
)
from peerd.derive.routing.steering_plan import SteeringCandidate, SteeringPlan, changes_nothing, plan_steering
from peerd.derive.routing.steering_policies import SteeringPolicy
from peerd.model.address import Mode, Scope, ServicePorts
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import count_healthy
from peerd.model.problems.routing import SteeringProblem
from peerd.model.routing import OWN_CLUSTER, USUAL, WHOLE, CallShare, Effect, Health, Reason
from peerd.model.steering import Steering

FINER = 100
"""The scale of a name's remote weights while a peer that serves the name is partly drained.

With this factor, even a quarter of one endpoint's weight is a whole number. It is not used if the name has
local endpoints, because these always have the weight 1.
"""

_AS_NEAR_AS_OURS = True, 0
_PoolKey = tuple[str, int, int | None, Ranks]  # a hostname, a port or 0 for the main one, and a rank

_REASON_OF_HEALTH = {
    Health.RECOVERING: Reason.RECOVERING,
    Health.FLAPPING: Reason.RECOVERING,
    Health.LOSSY: Reason.LOSSY,
    Health.STALE: Reason.STALE,
    Health.PAST_WAYPOINT: Reason.PAST_WAYPOINT,
    Health.FAILING: Reason.UNREACHABLE,
}


class Routing:
    """Decides the route of each import: a peer's share of the calls of a hostname, and the reason.

    A *key* is a hostname's `<namespace>/<host>`. *istiod_has_ours* is as in `RoutingTables`. `plans` has the
    result of the annotations for each steered hostname, and `steered` the keys of the imports in these plans.
    *distance* says how much farther than our own Pods a peer is.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        *,
        exports: Summaries,
        steering: Collection[str, SteeringPolicy],
        mixed: MixedNames,
        istiod_has_ours: Callable[[Context, str], bool],
        blocked: Collection[tuple[str, str], bool],
        distance: Callable[[Context, GlobalName, Import], int],
        places: Places | None,
    ) -> None:
        self._distance = distance
        self._is_addon = given.settings.mode.has_istiod
        self._cluster = given.settings.cluster_id
        self._global_services = given.global_services
        self._exports = exports
        self._steering = steering
        self._mixed = mixed
        self._hostnames = given.hostnames
        self._is_usable = istiod_has_ours if self._is_addon else None
        self.ranks = Ranks(engine, given.global_services, blocked if self._is_addon else None)
        self.waypoints = PeerWaypoints(engine, given, exports, steering) if self._is_addon else None
        self.ports = PortPlans(
            engine,
            given,
            exports=exports,
            steering=steering,
            serving=self._serving,
            rank=self.usable_rank,
            places=places,
        )
        self._own = engine.memo("our own part in names", self._compute_local_state)
        self._pools = engine.memo("clusters beside a partial drain", self._compute_pools)
        self.plans = engine.derive_many("plans of steering names", steering, self._plans)
        self.steered = engine.derive_many("imports that plans name", self.plans, _imports_of)
        self.diagnostics = (
            engine.derive_many("steering that has no effect", steering, self._check),
            *(self.waypoints.diagnostics if self.waypoints else ()),
        )

    def local_state(self, ctx: Context, service: str, key: str) -> Reason:
        """Return whether this cluster can serve a hostname: SERVING, NO_ENDPOINTS or WAYPOINT_DOWN.

        *service* is the `<namespace>/<name>` behind the hostname *key*.
        """
        return ctx.ask(self._own, (service, key))

    def has_waypoint(self, ctx: Context, key: str) -> bool:
        """Return whether the calls of a hostname go through a waypoint of this cluster."""
        names = self._global_services
        service = ctx.get(names.local_wire, key) or ctx.get(names.wire, key)
        return service is not None and service.has_waypoint

    def skips_waypoint(self, ctx: Context, service: str, key: str) -> bool:
        """Return whether the waypoints of peers should take the calls of a name, because ours is down."""
        return self.local_state(ctx, service, key) is Reason.WAYPOINT_DOWN

    def waypoint_routes(self, ctx: Context, service: str, key: str) -> dict[str, CallShare]:
        """Return each peer's route for the Service of a hostname's local waypoint, by link.

        In mode addon, only these peers can take the calls while the local waypoint is down.
        """
        info = self._local_service(ctx, service, key)
        if info is None or self.waypoints is None:
            return {}
        return {
            imported.origin.peer: self.route(ctx, imported, waypoint)
            for waypoint in self._exports.services_of_waypoints(ctx, info)
            for imported in self._global_services.imports_of(ctx, waypoint)
        }

    def is_idle(self, ctx: Context, host: str) -> bool:
        """Return whether *host* is a Service of this cluster without a ready endpoint."""
        services = (each for each in ctx.find(self._hostnames.by_host, host) if each.source == SERVICE)
        return any(not self._exports.count_endpoints(ctx, each.key) for each in services)

    def route(self, ctx: Context, imported: Import, key: str) -> CallShare:
        """Return a peer's share of the calls of the hostname *key* and the reason, with steering applied."""
        steered = ctx.get(self.plans, key)
        if steered is not None and imported.origin.peer in steered.routes:
            return steered.routes[imported.origin.peer].route
        return self.unsteered_route(ctx, imported, key)

    def unsteered_route(
        self, ctx: Context, imported: Import, key: str, ranks: Ranks | None = None
    ) -> CallShare:
        """Return a peer's share of the calls of a hostname and the reason, as if there were no steering.

        *ranks* are for other callers than ztunnels.
        """
        ranks = ranks or self.ranks
        judged = ranks.judged(ctx, imported)
        route = self._route_by_health(ctx, judged, key, ranks)
        if route.share and not route.only_ports:
            route = self._after_draining(ctx, judged, key, route, ranks)
        if ranks.ready(imported):
            return (
                _to_routed_pods(imported, key, route) if imported.service.protection.routed_hosts else route
            )
        if ranks is self.ranks and imported.is_direct and self._ready_endpoints(ctx, imported):
            return route  # sidecars with HBONE, which are no capacity because other networks cannot call them
        # The share stays, because a Service may let ztunnel use Pods that are not ready.
        return CallShare(Reason.NO_ENDPOINTS, route.share, route.scale)

    def _route_by_health(self, ctx: Context, imported: Import, key: str, ranks: Ranks) -> CallShare:
        """Return a peer's route by closed names, trust, policies and health, before partial drains."""
        if imported.is_closed(key):
            return CallShare(imported.service.why_closed(key.partition("/")[2]), 0)
        rank, share = rank_of(imported), imported.origin.share
        refusal = ranks.refusal(imported)
        if rank is None or refusal:
            is_last = not self._serves_locally(ctx, imported, key) and not ranks.has(ctx, key)
            return CallShare(refusal or Reason.NO_GATEWAY, 0, last=is_last)
        if refusal := self._refusal_by_waypoints(ctx, imported, key):
            return CallShare(refusal, 0, last=not self._serves_locally(ctx, imported, key))
        stays = rank in PODS_TO_REPLACE and self._is_needed(ctx, imported, key, rank, ranks)
        rank = BEST if stays else rank
        if self._is_addon and rank == BEST and self._must_stand_by(ctx, imported, key):
            return CallShare(Reason.STANDBY, 0)
        reason = Reason.SERVING if share == WHOLE else Reason.DRAINED
        if rank != DRAINED and not (stays and imported.health.is_returning):
            reason = Reason.NETWORK_POLICY if rank == BLOCKED else fault_of(imported) or reason
        has_better = rank != BEST and self._has_better(ctx, imported, key, rank, ranks)
        # Only the Pods that ztunnels can call are counted by port.
        may_differ = (has_better or self._is_addon) and ranks is self.ranks
        plan = ctx.get(self.ports.table, key) if may_differ else None
        if by_ports := self._route_by_ports(plan, imported.origin.peer, reason, has_better=has_better):
            return by_ports
        route = CallShare(reason, last=rank != BEST)
        return USUAL if route == USUAL else route

    def _refusal_by_waypoints(self, ctx: Context, imported: Import, key: str) -> Reason | None:
        """Return why a peer would refuse our waypoint, or why its calls would skip a policy; or None."""
        if imported.refusal_of_envoys and self.has_waypoint(ctx, key):
            return imported.refusal_of_envoys
        loses_policy = self.waypoints and self.waypoints.loses_policy(ctx, imported, key)
        return Reason.OTHER_POLICIES if loses_policy else None

    def usable_rank(self, ctx: Context, imported: Import, key: str) -> int | None:
        """Return a peer's health rank, or None if it can get no calls of the hostname *key* at all."""
        if imported.is_closed(key) or imported.lacks_route(key) or imported.refusal:
            return None
        if self._refusal_by_waypoints(ctx, imported, key) or not self._ready_endpoints(ctx, imported):
            return None
        return rank_of(self.ranks.judged(ctx, imported))

    def _route_by_ports(
        self, plan: PortPlan | None, link: str, reason: Reason, *, has_better: bool
    ) -> CallShare | None:
        """Return a peer's route if a healthier cluster or a missing port takes its calls, or None."""
        if has_better and (plan is None or link not in plan.needed):
            return CallShare(reason, 0)
        if plan is None:
            return None
        if not self._is_addon:
            return CallShare(reason, last=True, only_ports=tuple(sorted(plan.needed[link])))
        if link in plan.replaced and not plan.spares_envoys:
            return CallShare(Reason.STANDBY, 0, missing_ports=tuple(sorted(plan.lacking[link])))
        return None

    def _is_needed(self, ctx: Context, imported: Import, key: str, rank: int, ranks: Ranks) -> bool:
        """Return whether a recovering or lossy peer gets calls, as healthier clusters have too few Pods.

        Otherwise they could fail under its load.
        """
        if not self._has_better(ctx, imported, key, rank, ranks):
            return False
        healthy = sum(ranks.count(ctx, key, better) for better in range(rank))
        healthy += self.local_pods(ctx, imported.service.resource_name, key)
        uncounted = self._uncounted(ctx, key, ranks)
        healthy -= sum(to.pods for to in uncounted if to.rank < rank)
        pods = ranks.count(ctx, key, rank) - sum(to.pods for to in uncounted if to.rank == rank)
        return is_needed(rank, pods, healthy, self.min_ready(ctx, key))

    def _uncounted(self, ctx: Context, key: str, ranks: Ranks) -> tuple[Offer, ...]:
        """Return the clusters that are in the sums of the *ranks*, but get no call to the main port."""
        plan = ctx.get(self.ports.table, key) if ranks is self.ranks else None
        return plan.uncounted if plan else ()

    def local_pods(self, ctx: Context, service: str, key: str) -> int:
        """Return how many ready Pods of this cluster can take the calls of a hostname."""
        info = self._local_service(ctx, service, key)
        if info is None or self.local_state(ctx, service, key) is not Reason.SERVING:
            return 0
        return self._exports.count_endpoints(ctx, info.key)

    def follow_local_pods(self, changed: Callable[[str], None]) -> None:
        """Call *changed* with a Service's `<namespace>/<name>` whenever `local_pods` may differ for it."""
        self._own.listen(lambda place, _old, _new: changed(place[0]))
        self._exports.table.listen(lambda service, _old, _new: changed(service))

    def min_ready(self, ctx: Context, key: str) -> int:
        policy = ctx.get(self._steering, without_stand_in(key))
        return policy.steering.min_ready if policy else 0

    def _must_stand_by(self, ctx: Context, imported: Import, key: str) -> bool:
        """Return whether a peer must get no calls by an ordinary or mixed name while local Pods serve it.

        istiod would mix it with the local Pods, and two waypoints could pass a request back and forth.
        """
        info = ctx.get(self._mixed.merged, key)
        if info is None or not self._serves_locally(ctx, imported, key):
            return False
        host = key.partition("/")[2]
        return self.waypoints is not None and bool(self.waypoints.standby_cause(ctx, info, imported, host))

    def choose(
        self, ctx: Context, imported: Import, names: Sequence[ServicePorts], ranks: Ranks | None = None
    ) -> tuple[CallShare, list[ServicePorts]]:
        """Return those of *names* whose calls go to a peer, and the route that sets its endpoints' weight.

        A Workload has one weight for all its hostnames, so the first one decides. A collection that asks for
        ztunnels must have the keys of imports, and join `steered`. So all other imports need no dependency on
        `plans`.
        """
        find = (
            self.route
            if ranks is None and ctx.same(self.steered)
            else partial(self.unsteered_route, ranks=ranks)
        )
        routes = [(find(ctx, imported, name.service), name) for name in names]
        used = [
            (to, with_ports(name, to.only_ports) if to.only_ports else name)
            for to, name in routes
            if to.share
        ]
        return used[0][0] if used else USUAL, [name for _, name in used]

    def _has_better(self, ctx: Context, imported: Import, key: str, rank: int, ranks: Ranks) -> bool:
        """Return whether this cluster, or a peer of a better health rank than *rank*, serves the hostname."""
        if key == imported.key and not ctx.get(self._global_services.shared, key):
            return False  # one dependency in place of eight, for each name of a failing peer
        if self._serves_locally(ctx, imported, key):
            return True
        # If no peer answers, our probes may be blocked. Do not move calls to peers that are not probed yet.
        if rank == FAILING and ctx.get(self._global_services.accepted.blind, ONLY):
            return False
        return ranks.has(ctx, key, range(rank))

    def _serves_locally(self, ctx: Context, imported: Import, key: str) -> bool:
        """Return whether the local Pods can take the calls of the hostname *key* of an imported service."""
        return self.local_state(ctx, imported.service.resource_name, key) is Reason.SERVING

    def _after_draining(
        self, ctx: Context, imported: Import, key: str, route: CallShare, ranks: Ranks
    ) -> CallShare:
        """Return a peer's *route* with the share that drains leave it, and a scale for whole weights."""
        rank = rank_of(imported) if route.last else BEST
        share, service = imported.origin.share or WHOLE, imported.service.resource_name
        is_reduced = rank is not None and ctx.get(ranks.reduced, (key, rank)) is not None
        if share < WHOLE:
            share = self._share_in_pool(ctx, imported, (key, 0, rank, ranks))
        scale = FINER if is_reduced and not self._counted_local_pods(ctx, service, key) else 1
        return route if (share, scale) == (WHOLE, 1) else replace(route, share=share, scale=scale)

    def by_share(self, ctx: Context, imported: Import, names: Sequence[ServicePorts]) -> NamesByShare:
        """Group the called *names* of a partly drained peer, and their ports, by the weight that it keeps.

        Other clusters may lack a name, or have other Pods for a port. In mode addon, ports have one weight.
        """

        def share_of(key: str, port: int) -> int:
            route = self.route(ctx, imported, key)
            if route.share == WHOLE or self._is_addon or ctx.get(self.ports.table, key) is None:
                return route.share
            rank = rank_of(imported) if route.last else BEST
            return self._share_in_pool(ctx, imported, (key, port, rank, self.ranks))

        return names_by_share(names, share_of)

    def _share_in_pool(self, ctx: Context, imported: Import, place: _PoolKey) -> int:
        name, share = ctx.get(self._global_services.names, without_stand_in(place[0])), imported.origin.share
        return (
            ctx.ask(self._pools, place).weight(self._nearness(ctx, name, imported), share) if name else share
        )

    def _compute_pools(self, ctx: Context, place: _PoolKey) -> Pools:
        """Sum the clusters that get the calls of a hostname in one rank. Only a partial drain asks for it."""
        key, port, rank, ranks = place
        name = ctx.get(self._global_services.names, without_stand_in(key))
        if name is None:
            return pools_of(())
        service = f"{name.namespace}/{name.name}"
        clusters = [(_AS_NEAR_AS_OURS, self._counted_local_pods(ctx, service, key, port), WHOLE)]
        without_main_port = {to.link for to in (() if port else self._uncounted(ctx, key, ranks))}
        for each in self._global_services.imports_of(ctx, name.key):
            to = ranks.judged(ctx, each)
            if to.origin.peer in without_main_port or not ranks.offers(to, key):
                continue
            route = self._route_by_health(ctx, to, key, ranks)
            if route.share and (rank_of(to) if route.last else BEST) == rank:
                pods = pods_on_port(to, port) if port else ranks.ready(to)
                clusters.append((self._nearness(ctx, name, to), pods, to.origin.share or WHOLE))
        return pools_of(clusters)

    def _counted_local_pods(self, ctx: Context, service: str, key: str, port: int = 0) -> int:
        info = self._local_service(ctx, service, key)
        if info is None or self.is_replaced(ctx, info, key):
            return 0
        if port:
            return count_healthy(capacity_of_port(self._exports.by_ports(ctx, info.key), port))
        return self._exports.count_endpoints(ctx, info.key)

    def _nearness(self, ctx: Context, name: GlobalName, imported: Import) -> tuple[bool, int]:
        return self._is_near(ctx, name, imported), self._distance(ctx, name, imported)

    def _is_near(self, ctx: Context, name: GlobalName, imported: Import) -> bool:
        """Return False if the proxies themselves prefer our network, and the peer is on another one."""
        balancing = global_load_balancing(self._mixed.distribution(ctx, name))
        prefers_network = balancing is not None and Scope.NETWORK in balancing.routing_preference
        return imported.is_direct or not prefers_network

    def _plans(self, ctx: Context, key: str, policy: SteeringPolicy) -> dict[str, SteeringPlan]:
        """Return the steering plan of a hostname and of its stand-in, by key; nothing if no plan applies."""
        name = ctx.get(self._global_services.names, key)
        if name is None or not name.peers or self._global_services.is_closed(ctx, key):
            return {}
        own, info = self.local_state(ctx, policy.service, key), self._local_service(ctx, policy.service, key)
        if info is not None and _stays_on_node(info):
            return {}
        keys = (key, stand_in_key(key)) if self.skips_waypoint(ctx, policy.service, key) else (key,)
        candidates = list(self._candidates(ctx, name, keys[-1]))
        steering = policy.steering
        if info is not None and own is Reason.SERVING:
            if self._is_addon and ctx.get(self._mixed.merged, key) is None:
                return {}  # the name's ServiceEntry selects only our Pods (routed_entries.py)
            if info.service.has_waypoint and not self._is_addon:
                # Our waypoint would also send on the calls that peers have steered to us, maybe in a circle.
                steering = Steering(steering.failover)
            if not policy.binds_us or steering == Steering():
                return {}
            ports, ready = self._exports.served_ports(ctx, info), self._exports.count_endpoints(ctx, info.key)
            candidates.insert(0, SteeringCandidate(self._cluster, OWN_CLUSTER, ready, ports))
            if not steering.failover and self._mixed.stays_here_unless_steered(ctx, key):
                steering = Steering((self._cluster,), steering.weights, steering.min_ready)
        if not candidates or (self._is_addon and changes_nothing(steering, candidates)):
            return {}
        return dict.fromkeys(keys, plan_steering(policy.service, policy.author, steering, candidates))

    def _candidates(self, ctx: Context, name: GlobalName, key: str) -> Iterator[SteeringCandidate]:
        """Yield the peers that would get calls without steering. *key* names the hostname or its stand-in."""
        names = self._global_services
        served = ctx.get(names.local_ports, name.key) or ctx.get(names.ports, name.key)
        # In mode addon, no standby can get the calls of one port alone.
        ports = frozenset(to.service_port for to in (served.ports if served and not self._is_addon else ()))
        for imported in names.imports_of(ctx, name.key):
            if imported.is_closed(name.key) or (key != name.key and not imported.replaces_waypoint):
                continue
            usual = self.unsteered_route(ctx, imported, key)
            ready = self._ready_endpoints(ctx, imported)
            if usual.is_called and ready and not usual.only_ports:
                yield SteeringCandidate(
                    cluster=imported.origin.cluster,
                    peer=imported.origin.peer,
                    ready=ready,
                    ports=ports & imported.service.served_ports,
                    near=self._is_near(ctx, name, imported),
                    distance=self._distance(ctx, name, imported) if self._is_addon else 0,
                    behind_gateway=not imported.is_direct,
                    undrained=imported.origin.share or WHOLE,  # a last path is used although it is drained
                    usual=usual,
                )

    def _ready_endpoints(self, ctx: Context, imported: Import) -> int:
        """Return a peer's number of ready endpoints. On our network, only those that have arrived count."""
        if not imported.is_direct:
            return count_healthy(imported.service.capacity)
        key = imported.origin.peer, imported.service.resource_name
        arrived = ctx.get(self._global_services.flat_endpoints, key)
        if arrived is None:
            return 0
        service = imported.service
        return min(arrived.amount, count_healthy(service.capacity)) if service.port_sets else arrived.amount

    def _check(self, ctx: Context, key: str, policy: SteeringPolicy) -> dict[str, Diagnostic]:
        """Return a problem if steering has no effect, because the Service is node-local or has a waypoint."""
        info, steering = self._local_service(ctx, policy.service, key), policy.steering
        if info is None or not policy.binds_us:
            return {}
        where = f"{info.source}/{policy.service}"
        if _stays_on_node(info):
            return keyed([SteeringProblem.SteeringStaysOnNode(where, steering.field)])
        if info.service.has_waypoint and not self._is_addon and (steering.weights or steering.min_ready):
            return keyed([SteeringProblem.SteeringBehindWaypoint(where, steering.field)])
        return {}

    def _compute_local_state(self, ctx: Context, place: tuple[str, str]) -> Reason:
        """Compute the result of `local_state` for a pair of service and hostname."""
        info = self._local_service(ctx, *place)
        is_replaced = info is not None and self.is_replaced(ctx, info, place[1])
        return Reason.NO_ENDPOINTS if is_replaced else self._state_of(ctx, info, place)

    def is_replaced(self, ctx: Context, info: ServiceInfo, key: str) -> bool:
        """Return whether our ready Pods do not count for a hostname, as only peers serve its main port."""
        if not self._is_addon or not self._exports.has_uneven_pods(ctx, info):
            return False
        plan = ctx.get(self.ports.table, key)
        return plan is not None and OWN_CLUSTER in plan.replaced

    def _serving(self, ctx: Context, service: str, key: str) -> ServiceInfo | None:
        """Return the local service behind a hostname, if it could take the calls of some port."""
        info = self._local_service(ctx, service, key)
        return info if self._state_of(ctx, info, (service, key)) is Reason.SERVING else None

    def _state_of(self, ctx: Context, info: ServiceInfo | None, place: tuple[str, str]) -> Reason:
        """Return the state of the local service *info*, whichever ports its endpoints have."""
        if info is None:
            return Reason.NO_ENDPOINTS
        if self._exports.is_waypoint_down(ctx, info):
            return Reason.WAYPOINT_DOWN
        if self._is_usable is not None and place[1] != info.key and not self._is_usable(ctx, place[0]):
            return Reason.NO_ENDPOINTS
        return Reason.SERVING if self._exports.count_endpoints(ctx, info.key) else Reason.NO_ENDPOINTS

    def _local_service(self, ctx: Context, service: str, key: str) -> ServiceInfo | None:
        """Return the local service behind a global name, an alias or an ordinary name, or None."""
        local = ctx.get(self._hostnames.table, key)
        if local is not None:
            return local if local.source == SERVICE else None
        scoped = ctx.get(self._global_services.scoped, service)
        if scoped is None or scoped.definition is None:
            return None
        return scoped.info if key.partition("/")[2] in {scoped.definition.host, *scoped.aliases} else None


def with_ports(name: ServicePorts, ports: Container[int]) -> ServicePorts:
    return ServicePorts(name.service, tuple(port for port in name.ports if port.service_port in ports))


def _to_routed_pods(imported: Import, key: str, route: CallShare) -> CallShare:
    """Correct the *route* of a peer that has no Pod of the service, but routes it to other Pods."""
    if imported.lacks_route(without_stand_in(key)) or (
        imported.is_last_resort and not (route.share or route.last)
    ):
        return CallShare(Reason.NO_ENDPOINTS, 0)
    if imported.service.protection.routed_in_part and route.share and route.effect is Effect.NONE:
        return CallShare(Reason.PARTLY_ROUTED, route.share, route.scale, last=True)
    return route


def fault_of(imported: Import) -> Reason | None:
    """Return the reason that describes a peer's bad health, such as UNREACHABLE; None if it is healthy."""
    origin = imported.origin
    if not imported.is_direct and origin.gateway_health < origin.service_health == Health.FAILING:
        return Reason.WORKLOADS_UNREACHABLE
    return _REASON_OF_HEALTH.get(imported.health)


def _imports_of(_ctx: Context, _key: str, steered: SteeringPlan) -> dict[tuple[str, str], bool]:
    """Return the key of each import that a steering plan has a route for."""
    return {(peer, steered.service): True for peer in steered.routes if peer}


def _stays_on_node(info: ServiceInfo) -> bool:
    """Return whether a Service keeps calls on the caller's node (`internalTrafficPolicy: Local`)."""
    balancing = info.service.load_balancing
    return balancing is not None and balancing.mode is Mode.STRICT
