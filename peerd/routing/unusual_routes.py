"""Collects the routes that need an explanation, for status, metrics and pages.

Nearly all clusters simply serve their hostnames, so only the other routes are stored.
"""

from collections.abc import Iterable

from peerd.derive.combined.global_services import GlobalServices
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.model.routing import CallShare, ClusterRoute, Reason
from peerd.routing.backends import is_stand_in
from peerd.routing.decision import Routing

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


def routes_by_name(engine: Engine, routing: Routing) -> Collection[tuple[str, str], ClusterRoute]:
    """Return the collection of the peers' routes that are not the usual one, by hostname and link."""
    return engine.derive_many(
        "routes by name and link",
        routing.routes,
        lambda _ctx, key, routes: {
            (name, key[0]): to for name, to in routes.items() if not is_stand_in(name)
        },
    )


def by_link(_ctx: Context, key: str, routes: Iterable[ClusterRoute]) -> _Routes:
    """Return the routes of one hostname, each under the hostname and its link."""
    return {(key, to.peer): to for to in routes}
