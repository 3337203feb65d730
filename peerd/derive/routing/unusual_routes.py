"""Collects the routes that need an explanation, for status, metrics and pages.

Nearly all clusters simply serve their hostnames, so only the other routes are stored.
"""

from collections.abc import Iterable

from peerd.derive.combined.global_services import GlobalServices
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine, Total
from peerd.derive.routing.decision import Routing
from peerd.derive.routing.ranks import is_stand_in
from peerd.derive.routing.steering_plan import SteeringPlan
from peerd.model.federation import count_healthy
from peerd.model.routing import USUAL, WHOLE, Affected, CallShare, ClusterRoute, Effect, Health, Reason

RoutesByName = Collection[str, tuple[ClusterRoute, ...]]
_Routes = dict[tuple[str, str], ClusterRoute]  # by the name's resource name and the link


def override_routes(engine: Engine, names: GlobalServices, stand_ins: RoutesByName) -> RoutesByName:
    """Return the collection of routes for hostnames that are closed, or that skip the local waypoint."""

    def closed(ctx: Context, key: str, _closed: object) -> tuple[ClusterRoute, ...] | None:
        """Return the route CLOSED for each cluster that defines a closed hostname."""
        definitions = ctx.find(names.definitions, key)
        return (
            tuple(ClusterRoute(to.cluster, to.peer, CallShare(Reason.CLOSED, 0)) for to in definitions)
            or None
        )

    of_closed = engine.derive("routes of closed names", names.closed.names, closed)
    return engine.union("overruled routes", of_closed, stand_ins)


def routes_of_imports(
    engine: Engine, names: GlobalServices, routing: Routing, imports: Collection[tuple[str, str], Import]
) -> Collection[tuple[str, str], ClusterRoute]:
    """Return the collection of the routes of those *imports* that do not simply serve their hostnames."""

    def unusual(ctx: Context, _key: tuple[str, str], imported: Import) -> _Routes:
        """Return an import's route for each of its hostnames that it does not simply serve."""
        origin, local = imported.origin, ctx.same(names.taken_over)
        find = routing.route if ctx.same(routing.steered) else routing.unsteered_route
        return {
            (key, origin.peer): ClusterRoute(origin.cluster, origin.peer, route)
            for key in names.all_keys(ctx, imported, local)
            if (route := find(ctx, imported, key)) != USUAL
        }

    joined = names.taken_over, routing.steered
    return engine.derive_many("routes of imports", imports, unusual, joined=joined)


def unusual_routes(
    engine: Engine, names: GlobalServices, routing: Routing, overruled: RoutesByName
) -> Collection[tuple[str, str], ClusterRoute]:
    """Return the collection of all routes that need an explanation, in the modes without mirrors."""
    imports = engine.filter("unusual imports", (names.imports,), _is_unusual)
    return engine.union(
        "unusual routes",
        engine.derive_many("overruled routes by link", overruled, by_link),
        routes_of_imports(engine, names, routing, imports),
        engine.derive_many("routes of steered names", routing.plans, _of_plan),
    )


def by_link(_ctx: Context, key: str, routes: Iterable[ClusterRoute]) -> _Routes:
    """Return the routes of one hostname, each under the hostname and its link."""
    return {(key, to.peer): to for to in routes}


def affected_by_links(
    engine: Engine, routes: Collection[tuple[str, str], ClusterRoute]
) -> Collection[str, Affected]:
    """Return the collection that counts for each link the hostnames whose calls have moved away or fail."""
    effects = engine.aggregate("effects of links", (routes,), _effects)
    return engine.derive("names that links affect", effects, _affected)


def _of_plan(_ctx: Context, key: str, plan: SteeringPlan) -> _Routes:
    """Return the routes of a steering plan by hostname and link.

    The plan of a stand-in gives none, because it is shown under the hostname that it replaces.
    """
    return {} if is_stand_in(key) else {(key, peer): each for peer, each in plan.routes.items()}


def _is_unusual(imported: Import) -> bool:
    """Return whether an import is unhealthy, drained, refused, closed or without a ready endpoint."""
    return (
        imported.health is not Health.GOOD
        or imported.origin.share != WHOLE
        or bool(imported.refusal or imported.refusal_of_envoys or imported.service.protection.closed)
        or not count_healthy(imported.service.capacity)
    )


def _effects(_key: tuple[str, str], each: ClusterRoute) -> Iterable[tuple[str, int]]:
    """Return a route's link with 1 if its calls fail, with 0 if they have moved, and otherwise nothing."""
    effect = each.route.effect
    return ((each.peer, int(effect is Effect.FAILING)),) if each.peer and effect is not Effect.NONE else ()


def _affected(_ctx: Context, _peer: str, total: Total) -> Affected:
    """Return how many hostnames of a link have moved and how many fail, from the sum of `_effects`."""
    return Affected(moved=total.records - total.amount, failing=total.amount)
