"""Which clusters serve each global name, for the status of its Service."""

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.exports.obstacles import Obstacles
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.services import SERVICE
from peerd.derive.names.global_names import Definition
from peerd.derive.problems import some_of
from peerd.derive.routing.calls import Calls
from peerd.derive.routing.istiod_routes import IstiodRoutes
from peerd.limits import STATUS_NAMES
from peerd.model.federation import FederatedName
from peerd.model.routing import Effect, Reason, effect_of


class NameStatus:
    """One FederatedName for each global name, under `<namespace>/<host>`."""

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        calls: Calls,
        obstacles: Obstacles,
        istiod: IstiodRoutes | None,
    ) -> None:
        self._bridges = calls.exports.bridges
        self._local_host = given.global_services.local_host
        self._routing = calls.routing
        self._mode = given.settings.mode
        self._hostnames = given.hostnames.table
        self._traffic = given.global_services.traffic
        self._unusual = calls.unusual.by_name if istiod is None else istiod.by_name
        self._obstacles = obstacles.table
        self.table = engine.derive(
            "status of names",
            given.global_services.definitions,
            self._status,
            joined=(self._unusual, calls.routing.plans, self._hostnames),
        )

    def _status(self, ctx: Context, key: str, definitions: tuple[Definition, ...]) -> FederatedName:
        first = definitions[0]
        service = f"{first.namespace}/{first.name}"
        # The clusters that serve a name appear only in a Service's status, not in a ServiceEntry's status.
        own = any(not each.peer and each.source == SERVICE for each in definitions)
        clusters = sorted({each.cluster for each in definitions if each.peer})
        routes, plan = ctx.same(self._unusual) or (), ctx.same(self._routing.plans)
        is_serving = self._routing.own(ctx, service, key) is Reason.SERVING
        is_passed_over = any(not each.peer and not each.route.is_called for each in routes)
        left_out = {each.cluster for each in routes if each.peer and not each.route.is_called}
        called = [cluster for cluster in clusters if cluster not in left_out]
        idle = sorted(
            {each.cluster for each in routes if each.peer and each.route.reason is Reason.NO_ENDPOINTS}
        )
        # Faults come first, and then parts, so that a long list still shows them.
        unusual = sorted(
            (each for each in routes if each.route.reason is not Reason.SERVING or each.route.part),
            key=lambda each: (each.route.effect is Effect.NONE, not each.route.part, each.cluster),
        )
        return FederatedName(
            service=service,
            host=first.host,
            own=own,
            clusters=tuple(clusters[: STATUS_NAMES.value]),
            others=len(clusters),
            obstacles=(ctx.get(self._obstacles, service) or ()) if own else (),
            bridge=ctx.get(self._bridges, service) if own else None,
            mode=self._mode,
            is_local=first.host == self._local_host(first.name, first.namespace),
            idle_here=own and not is_serving,
            idle=tuple(idle[: STATUS_NAMES.value]),
            more_idle=max(0, len(idle) - STATUS_NAMES.value),
            here=bool(clusters) and is_serving and not is_passed_over,
            called=tuple(called[: STATUS_NAMES.value]),
            more_called=max(0, len(called) - STATUS_NAMES.value),
            unusual=tuple(unusual[: STATUS_NAMES.value]),
            effect=effect_of(routes),
            steered_by="" if plan is None else plan.author,
            diverted_by=self._diverted_by(ctx, first.host),
        )

    def _diverted_by(self, ctx: Context, host: str) -> str:
        """Name the routes of a Service, if its waypoint sends no request to the Service's own endpoints."""
        info = ctx.same(self._hostnames)
        if not self._mode.has_mirrors or info is None or not info.service.has_waypoint:
            return ""
        routes = [route for route in self._traffic.of(ctx, info, host) if route.rules]
        backends = {to.host for route in routes for to in route.backends if to.weight}
        return some_of(map(str, routes)) if backends and host not in backends else ""
