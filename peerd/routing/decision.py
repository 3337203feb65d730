"""Feeds `shares` with the backends of each hostname, and keeps the result for the encoders (decision D60).

A hostname may have thousands of peers, and a mesh thousands of hostnames. So the work has three sizes:

- If all peers simply serve a hostname, `shares` is not called. A change of one peer updates one sum.
- A peer with a fault, a verdict or a full drain is compared with the pools of all others (backends.py).
- With steering, a partial drain or a `PortPlan`, `shares` gets each cluster. The result is a `Decision`.
"""

from collections.abc import Callable, Container, Mapping, Sequence
from functools import lru_cache
from typing import Any

from msgspec.structs import replace

from peerd.addon.waypoints.peer_waypoints import PeerWaypoints
from peerd.derive.attachments.ingresses import Ingresses
from peerd.derive.differences.pod_rules import PodPolicies
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.summaries import Summaries
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import ServiceInfo
from peerd.derive.names.global_names import GlobalName
from peerd.derive.problems import keyed
from peerd.model.address import Mode, ServicePorts
from peerd.model.dangers import Verdict
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.routing import SteeringProblem
from peerd.model.record import Record, shared
from peerd.model.routing import OWN_CLUSTER, USUAL, WHOLE, CallShare, ClusterRoute, Effect, Reason
from peerd.model.steering import Steering
from peerd.routing.backends import Backends, ImportKey, NamedBackends, NamedDangers, stand_in_key
from peerd.routing.mixed_names import MixedNames
from peerd.routing.own_pods import OwnPods
from peerd.routing.port_plans import PortPlan
from peerd.routing.proxy_shares import (
    PortShares,
    routes_of_all_ports,
    shares_by_port,
    shares_of_proxies,
)
from peerd.routing.shares import NO_STEERING, Backend, shares
from peerd.routing.steering_plan import SteeringPlan, plan_of
from peerd.routing.steering_policies import SteeringPolicy
from peerd.routing.traffic_distribution import Preferences

FINER = 100  # so that even a quarter of one endpoint's weight is a whole number

_Routes = Mapping[str, ClusterRoute]  # of one import, by `<namespace>/<host>`
_Pools = frozenset[tuple[Backend, int]]


class Decision(Record, frozen=True):
    """The shares of a hostname whose clusters are compared one by one."""

    service: str  # `<namespace>/<name>`
    backends: Sequence[Backend]
    routes: dict[str, CallShare]  # by link
    by_port: Sequence[PortShares]  # the main port comes first
    plan: SteeringPlan | None

    @property
    def is_weighted(self) -> bool:
        return self.plan is not None and self.plan.weighted


class Routing(OwnPods):
    """Keeps the `routes` of each import that does not simply serve its hostnames.

    `decisions` has the hostnames whose clusters are compared one by one, and `plans` the steered ones among
    them. In mode addon, `scales` has a factor for all weights of a hostname that makes a partial drain whole.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        *,
        exports: Summaries,
        steering: Collection[str, SteeringPolicy],
        mixed: MixedNames,
        istiod_has_ours: Callable[[Context, str], bool],
        blocked: Collection[ImportKey, bool],
        dangers: Collection[ImportKey, NamedDangers],
        ingresses: Ingresses,
        preferences: Preferences,
        pod_policies: PodPolicies,
    ) -> None:
        is_addon, self._cluster = given.settings.mode.has_istiod, given.settings.cluster_id
        self._names = names = given.global_services
        self._steering, self._mixed, self._preferences = steering, mixed, preferences
        self.waypoints = (
            PeerWaypoints(engine, given, exports, steering, pod_policies, ingresses=ingresses)
            if is_addon
            else None
        )
        self.backends = Backends(
            engine,
            given,
            waypoints=self.waypoints,
            pod_policies=pod_policies,
            blocked=blocked,
            dangers=dangers,
            merged=mixed.merged,
        )
        self.has_waypoint = self.backends.has_waypoint
        super().__init__(
            engine,
            given,
            self.backends,
            exports=exports,
            steering=steering,
            istiod_has_ours=istiod_has_ours,
            merged=mixed.merged,
        )
        unusual = engine.filter("unusual backends", (self.backends.table,), _is_unusual)
        drained = engine.distinct("partly drained names", (unusual,), _partly_drained)
        causes: tuple[Collection[str, Any], ...] = steering, self.ports.table, drained
        compared = engine.union("names that compare clusters", *causes)
        joined = names.names, steering, self.ports.table
        self.decisions = engine.derive_many("decisions", compared, self._decide, joined=joined)
        self.plans = engine.derive("plans of steered names", self.decisions, lambda _c, _k, to: to.plan)
        self.scales = engine.derive("scales of weights", drained, self._scale, joined=(self.decisions,))
        decided = engine.derive_many("decided routes", self.decisions, _by_import)
        self._decided = engine.index("decided routes by import", decided, lambda key, _route: (key[:2],))
        self._in_pools = engine.memo("routes among pools", self._route_among_pools)
        self._of_sidecars = engine.memo("routes to sidecars", self._routes_to_sidecars)
        self.routes: Collection[ImportKey, _Routes] = engine.derive(
            "routes of imports",
            engine.union("imports that may have unusual routes", unusual, self._decided),
            self._routes,
            joined=(names.imports, self._decided),
        )
        self.diagnostics = (
            engine.derive_many("steering that has no effect", steering, self._check),
            *(self.waypoints.diagnostics if self.waypoints else ()),
        )

    def route(self, ctx: Context, imported: Import, key: str) -> CallShare:
        """Return a peer's share of the calls of the hostname *key*, and the reason."""
        routes = ctx.get(self.routes, (imported.origin.peer, imported.service.resource_name))
        return routes[key].route if routes and key in routes else USUAL

    def called(self, ctx: Context, names: list[ServicePorts]) -> list[ServicePorts]:
        """Return those *names* and ports that an import's endpoints serve. The caller must join `routes`."""
        if (routes := ctx.same(self.routes)) is None:
            return names
        found = ((name, routes[name.service].route if name.service in routes else USUAL) for name in names)
        return [with_ports(name, to.only_ports) if to.only_ports else name for name, to in found if to.share]

    def unsteered_route(
        self, ctx: Context, imported: Import, key: str, *, heeds_dangers: bool = False
    ) -> CallShare:
        """Return the route that a peer would have without steering, if its import were this one."""
        backend, ports = self.backends.of(ctx, imported, key), ctx.get(self.ports.table, key)
        dangers = (ports.backend(backend) if ports else backend).dangers if heeds_dangers else ()
        backend = backend._replace(dangers=tuple(to for to in dangers if to.verdict is Verdict.STANDBY))
        route = self._pooled_route(ctx, imported, key, backend)
        return ports.route(backend.link, route) if ports else route

    def route_to_sidecars(self, ctx: Context, imported: Import, key: str) -> CallShare:
        """Return the share of a peer's Pods with a sidecar. Steering does not apply to them."""
        return ctx.ask(self._of_sidecars, key).get(imported.origin.peer, USUAL)

    def waypoint_routes(self, ctx: Context, service: str, key: str) -> dict[str, CallShare]:
        """Return each peer's route for the Service of a hostname's local waypoint, by link.

        In mode addon, only these peers can take the calls while the local waypoint is down.
        """
        info = self.local_service(ctx, service, key)
        if info is None or self.waypoints is None:
            return {}
        return {
            imported.origin.peer: self.route(ctx, imported, waypoint)
            for waypoint in self._exports.services_of_waypoints(ctx, info)
            for imported in self._names.imports_of(ctx, waypoint)
        }

    def min_ready(self, ctx: Context, key: str) -> int:
        policy = ctx.get(self._steering, key)
        return policy.steering.min_ready if policy else 0

    def _routes(self, ctx: Context, _key: ImportKey, _unusual: object) -> _Routes | None:
        imported, pairs = ctx.same(self._names.imports), ctx.same(self._decided)
        decided, routes = dict(pairs or ()), {}
        if imported is None:
            return None
        for key, backend in ctx.same(self.backends.table) or ():
            route = decided.get(key) or self._pooled_route(ctx, imported, key, backend)
            if imported.is_last_resort:
                route = _to_routed_pods(imported, route)
            if route != USUAL:
                routes[key] = shared(ClusterRoute(backend.cluster, backend.link, route))
        return routes or None

    def _pooled_route(self, ctx: Context, imported: Import, key: str, backend: Backend) -> CallShare:
        if backend.simply_serves:
            return USUAL
        kind = _kind_of(backend)
        if key == imported.key and not ctx.get(self._names.shared, key):
            return _route_among(kind, frozenset(), 0)  # one dependency for each name of a failing peer
        return ctx.ask(self._in_pools, (imported.service.resource_name, key, kind))

    def _route_among_pools(self, ctx: Context, place: tuple[str, str, Backend]) -> CallShare:
        service, key, kind = place
        pools = ctx.get(self.backends.pools, key) or frozenset()
        return _route_among(kind, pools, self.local_pods(ctx, service, key))

    def _routes_to_sidecars(self, ctx: Context, key: str) -> dict[str, CallShare]:
        if (name := ctx.get(self._names.names, key)) is None:
            return {}
        locate = self._preferences.locator(ctx, name)
        backends = [
            locate(self.backends.of(ctx, to, key, for_sidecars=True), to)._replace(is_far=False, distance=0)
            for to in self._names.imports_of(ctx, key)
        ]
        return shares(
            self._own_backend(ctx, name) + backends, Steering(min_ready=self.min_ready(ctx, key))
        ).routes

    def _own_backend(self, ctx: Context, name: GlobalName) -> list[Backend]:
        pods = self.local_pods(ctx, f"{name.namespace}/{name.name}", name.key)
        return [Backend(OWN_CLUSTER, self._cluster, pods)] if pods else []

    def _decide(self, ctx: Context, key: str, _compared: object) -> dict[str, Decision]:
        """Return the decision of a hostname by its key, and that of its stand-in if our waypoint is down."""
        name = ctx.same(self._names.names)
        if name is None or not name.peers:
            return {}
        service, imports = f"{name.namespace}/{name.name}", self._names.imports_of(ctx, key)
        locate, steering = self._preferences.locator(ctx, name), self._steering_of(ctx, service, key)
        policy, behind = ctx.same(self._steering), {to.origin.peer for to in imports if not to.is_direct}

        def decide(backends: list[Backend], steering: Steering, ports: PortPlan | None) -> Decision:
            if ports is not None and not self._is_addon:
                by_port = shares_by_port(backends, steering, ports)
                routes = routes_of_all_ports(by_port)
            else:
                backends = list(map(ports.backend, backends)) if ports else backends
                result = shares_of_proxies(backends, steering)
                by_port = [PortShares(frozenset(), result)]
                routes = {link: ports.route(link, to) if ports else to for link, to in result.routes.items()}
            main = replace(by_port[0].shares, weighted=any(to.weighted for _, to in by_port))
            has_plan = main.is_steered or (main.parts and steering != NO_STEERING and not self._is_addon)
            plan = plan_of(policy, backends, main, behind) if policy and has_plan else None
            return Decision(service, backends, routes, by_port, plan)

        peers = [locate(backend, to) for to in imports if (backend := self.backends.get(ctx, to, key))]
        if not self.skips_waypoint(ctx, service, key):
            return {key: decide(self._own_backend(ctx, name) + peers, steering, ctx.same(self.ports.table))}
        stand_in, usual = stand_in_key(key), decide(peers, NO_STEERING, ctx.same(self.ports.table))
        guarded = (to for to in imports if to.replaces_waypoint and not to.is_closed(key))
        other = decide([locate(self.backends.of(ctx, to, stand_in), to) for to in guarded], steering, None)
        if other.plan is not None:
            usual = replace(
                other, routes=usual.routes | {link: to.route for link, to in other.plan.routes.items()}
            )
            usual = replace(usual, backends=peers)
        return {key: usual} if self._is_addon else {key: usual, stand_in: other}

    def _steering_of(self, ctx: Context, service: str, key: str) -> Steering:
        """Return those of a hostname's annotations that can have an effect."""
        policy, info = ctx.same(self._steering), self.local_service(ctx, service, key)
        if policy is None or self._names.is_closed(ctx, key) or (info is not None and _stays_on_node(info)):
            return NO_STEERING
        steering = policy.steering
        if info is None or self.local_state(ctx, service, key) is not Reason.SERVING:
            return steering
        if not policy.binds_us or (self._is_addon and ctx.get(self._mixed.merged, key) is None):
            return NO_STEERING  # an unmixed name's ServiceEntry selects only our Pods (routed_entries.py)
        if info.service.has_waypoint and not self._is_addon:
            # Our waypoint would also send on the calls that peers have steered to us, maybe in a circle.
            return Steering(steering.failover)
        stays_here = not steering.failover and self._mixed.stays_here_unless_steered(ctx, key)
        return replace(steering, failover=(self._cluster,)) if stays_here else steering

    def _scale(self, ctx: Context, _key: str, _drained: object) -> int | None:
        """Beside our Pods there is no scale, because these have the weight 1."""
        decision = ctx.same(self.decisions)
        if decision is None or not self._is_addon or OWN_CLUSTER in decision.routes:
            return None
        is_split = any(0 < route.share < WHOLE for route in decision.routes.values())
        return FINER if is_split and not decision.is_weighted else None

    def _check(self, ctx: Context, key: str, policy: SteeringPolicy) -> dict[str, Diagnostic]:
        """Return a problem if steering has no effect, because the Service is node-local or has a waypoint."""
        info, steering = self.local_service(ctx, policy.service, key), policy.steering
        if info is None or not policy.binds_us:
            return {}
        where = f"{info.source}/{policy.service}"
        if _stays_on_node(info):
            return keyed([SteeringProblem.SteeringStaysOnNode(where, steering.field)])
        if info.service.has_waypoint and not self._is_addon and (steering.weights or steering.min_ready):
            return keyed([SteeringProblem.SteeringBehindWaypoint(where, steering.field)])
        return {}


def with_ports(name: ServicePorts, ports: Container[int]) -> ServicePorts:
    return ServicePorts(name.service, tuple(port for port in name.ports if port.service_port in ports))


def _is_unusual(named: NamedBackends) -> bool:
    return not all(to.simply_serves for _, to in named)


def _partly_drained(named: NamedBackends) -> list[str]:
    return [key for key, to in named if 0 < to.keeps < WHOLE]


@lru_cache(maxsize=1 << 13)
def _kind_of(to: Backend) -> Backend:
    """Return what decides a backend's route among the pools, which have its Pods."""
    return to._replace(link="peer", cluster="", pods=0)


@lru_cache(maxsize=1 << 12)
def _route_among(kind: Backend, pools: _Pools, own_pods: int) -> CallShare:
    others = [pool._replace(pods=pods) for pool, pods in pools]
    return shares_of_proxies([Backend(OWN_CLUSTER, pods=own_pods), *others, kind]).routes[kind.link]


def _by_import(
    _ctx: Context, key: str, decision: Decision
) -> dict[tuple[str, str, str], tuple[str, CallShare]]:
    """Return the routes that the peers would not find among the pools, by link, service and hostname."""
    return {
        (to.link, decision.service, key): (key, route)
        for to in decision.backends
        if to.link and ((route := decision.routes[to.link]) != USUAL or not to.simply_serves)
    }


def _to_routed_pods(imported: Import, route: CallShare) -> CallShare:
    """Correct the reason of a peer that has no Pod of the service, but routes it to other Pods."""
    if not (route.share or route.last):
        return CallShare(Reason.NO_ENDPOINTS, 0)
    is_in_part = imported.service.protection.routed_in_part and route.reason is not Reason.NO_ENDPOINTS
    if is_in_part and route.share and route.effect is Effect.NONE:
        return replace(route, reason=Reason.PARTLY_ROUTED, last=True)
    return route


def _stays_on_node(info: ServiceInfo) -> bool:
    """Return whether a Service keeps calls on the caller's node (`internalTrafficPolicy: Local`)."""
    balancing = info.service.load_balancing
    return balancing is not None and balancing.mode is Mode.STRICT
