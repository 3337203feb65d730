"""The routes that need an explanation, for status, metrics and pages.

Nearly all clusters simply serve their names, so only the other routes are stored.
"""

from collections.abc import Iterable

from peerd.derive.combined.global_services import GlobalServices
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine, Total
from peerd.derive.routing.decision import Routing
from peerd.derive.routing.ranks import is_stand_in
from peerd.derive.routing.steering_plan import SteeringPlan
from peerd.model.federation import count_healthy
from peerd.model.routing import USUAL, WHOLE, Affected, ClusterRoute, Effect, Health, Reason, Route

RoutesByName = Collection[str, tuple[ClusterRoute, ...]]
_Routes = dict[tuple[str, str], ClusterRoute]  # by the name's resource name and the link


def overruled_routes(engine: Engine, names: GlobalServices, stand_ins: RoutesByName) -> RoutesByName:
    """Return the routes of the names that are closed, or whose calls cannot take our waypoint."""

    def closed(ctx: Context, key: str, _closed: object) -> tuple[ClusterRoute, ...] | None:
        definitions = ctx.find(names.definitions, key)
        return tuple(ClusterRoute(to.cluster, to.peer, Route(Reason.CLOSED, 0)) for to in definitions) or None

    of_closed = engine.derive("routes of closed names", names.closed.names, closed)
    return engine.union("overruled routes", of_closed, stand_ins)


def routes_of_imports(
    engine: Engine, names: GlobalServices, routing: Routing, imports: Collection[tuple[str, str], Import]
) -> Collection[tuple[str, str], ClusterRoute]:
    def unusual(ctx: Context, _key: tuple[str, str], imported: Import) -> _Routes:
        origin, local = imported.origin, ctx.same(names.taken_over)
        find = routing.route if ctx.same(routing.steered) else routing.unsteered
        return {
            (key, origin.peer): ClusterRoute(origin.cluster, origin.peer, route)
            for key in (*names.global_keys(ctx, imported), *(() if local is None else (local.key,)))
            if (route := find(ctx, imported, key)) != USUAL
        }

    joined = names.taken_over, routing.steered
    return engine.derive_many("routes of imports", imports, unusual, joined=joined)


def unusual_routes(
    engine: Engine, names: GlobalServices, routing: Routing, overruled: RoutesByName
) -> Collection[tuple[str, str], ClusterRoute]:
    """Return those of the modes without mirrors. There, most imports need no closer look."""
    imports = engine.filter("unusual imports", (names.imports,), _is_unusual)
    return engine.union(
        "unusual routes",
        engine.derive_many("overruled routes by link", overruled, by_link),
        routes_of_imports(engine, names, routing, imports),
        engine.derive_many("routes of steered names", routing.plans, _of_plan),
    )


def by_link(_ctx: Context, key: str, routes: Iterable[ClusterRoute]) -> _Routes:
    return {(key, to.peer): to for to in routes}


def affected_by_links(
    engine: Engine, routes: Collection[tuple[str, str], ClusterRoute]
) -> Collection[str, Affected]:
    effects = engine.aggregate("effects of links", (routes,), _effects)
    return engine.derive("names that links affect", effects, _affected)


def _of_plan(_ctx: Context, key: str, plan: SteeringPlan) -> _Routes:
    """The plan of a stand-in is shown under the name that it replaces."""
    return {} if is_stand_in(key) else {(key, peer): each for peer, each in plan.routes.items()}


def _is_unusual(imported: Import) -> bool:
    return (
        imported.health is not Health.GOOD
        or imported.origin.share != WHOLE
        or bool(imported.refusal or imported.refusal_of_envoys or imported.service.protection.closed)
        or not count_healthy(imported.service.capacity)
    )


def _effects(_key: tuple[str, str], each: ClusterRoute) -> Iterable[tuple[str, int]]:
    """Each affected name is one record of the link's sum, and each failing name adds 1 to the amount."""
    effect = each.route.effect
    return ((each.peer, int(effect is Effect.FAILING)),) if each.peer and effect is not Effect.NONE else ()


def _affected(_ctx: Context, _peer: str, total: Total) -> Affected:
    return Affected(moved=total.records - total.amount, failing=total.amount)
