"""The one decision on where the calls of a name go: each cluster's share, and the reason (decision D60).

Each cluster that has ready endpoints for a name gets a rank (`rank_of`). Only the clusters of the best rank
get new connections, so a name never loses its last way. Our own endpoints always have the best rank. Within a
rank, draining may reduce a cluster's share. Among the endpoints that remain, ztunnel prefers the nearest.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence

from peerd.derive.combined.global_services import GlobalServices
from peerd.derive.exports.summaries import Summaries
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine, Total
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.service_entries import Hostnames
from peerd.derive.local.services import SERVICE, ServiceInfo
from peerd.model.address import ServicePorts
from peerd.model.federation import Capacity, FederatedService, count_healthy
from peerd.model.routing import WHOLE, Health, Reason, Route

FINER = 100
"""The scale of a name's remote weights while a peer that serves the name is partly drained.

With this factor, even a quarter of one endpoint's weight is a whole number. It is not used if the name has
local endpoints, because these always have the weight 1.
"""

# The ranks, from best to worst.
BEST, _RECOVERING, DRAINED, _STALE, _FAILING, _DRAINED_AND_FAILING = _RANKS = range(6)
_RANK_OF_HEALTH = {
    Health.GOOD: BEST,
    Health.RECOVERING: _RECOVERING,
    Health.STALE: _STALE,
    Health.FAILING: _FAILING,
}
_REASON_OF_HEALTH = {
    Health.RECOVERING: Reason.RECOVERING,
    Health.STALE: Reason.STALE,
    Health.FAILING: Reason.UNREACHABLE,
}
_USUAL = Route()

Offered = Callable[[FederatedService], Iterable[Capacity]]
"""Returns the endpoints of an imported service that a kind of caller can reach."""

_Sums = Iterable[tuple[tuple[str, int], int]]


def rank_of(imported: Import) -> int | None:
    """Return None if there is no way to the import."""
    rank = _RANK_OF_HEALTH.get(imported.health)
    if rank is None or imported.origin.share:
        return rank
    return DRAINED if rank < DRAINED else _DRAINED_AND_FAILING


def detour_key(key: str) -> str:
    """Return the resource name of the Service that stands for the peers' waypoints of a name (detours.py).

    No user's name can be the same, because host names have no underscore.
    """
    return key.replace("/", "/_waypoints.", 1)


class Ranks:
    """The capacity of all imports, by the resource name of a name and by rank."""

    def __init__(
        self,
        engine: Engine,
        names: GlobalServices,
        offered: Offered,
        callers: str = "callers",
        refusal: Callable[[Import], Reason | None] = lambda imported: imported.refusal,
    ) -> None:
        self.refusal = refusal
        self.offered = offered
        # Imports that also serve a local name count once more, under that name.
        taken_over = engine.derive(
            f"imports that took a name over, for {callers}",
            names.taken_over,
            lambda ctx, key, local: _renamed(ctx.get(names.imports, key), local.key),
        )
        imports = (names.imports, taken_over)
        self.capacity = engine.aggregate(f"capacity for {callers}", imports, self._capacity)
        # Most readers only ask whether a rank has any capacity, so hide all other changes from them.
        self._present = engine.view(f"ranks for {callers}", self.capacity, lambda _old, _new: True)
        self.reduced = engine.aggregate(f"partly drained capacity for {callers}", imports, self._reduced)
        self.taken = engine.aggregate(f"capacity that draining takes from {callers}", imports, self._taken)

    def has(self, ctx: Context, key: str, ranks: Iterable[int] = _RANKS) -> bool:
        """Return whether a peer of one of the *ranks* has endpoints for a name."""
        return any(ctx.get(self._present, (key, rank)) is not None for rank in ranks)

    def _sums(self, imported: Import) -> _Sums:
        rank, capacity = rank_of(imported), count_healthy(self.offered(imported.service))
        return (
            ()
            if rank is None or self.refusal(imported)
            else [((key, rank), capacity) for key in _keys(imported)]
        )

    def _capacity(self, _key: tuple[str, str], imported: Import) -> _Sums:
        return [(place, capacity) for place, capacity in self._sums(imported) if capacity]

    def _reduced(self, _key: tuple[str, str], imported: Import) -> _Sums:
        return self._sums(imported) if 0 < imported.origin.share < WHOLE else ()

    def _taken(self, key: tuple[str, str], imported: Import) -> _Sums:
        """Count the lost capacity under the rank that the peer would have without draining."""
        lost = WHOLE - imported.origin.share
        if not lost or imported.health not in _RANK_OF_HEALTH:
            return ()
        rank = _RANK_OF_HEALTH[imported.health]
        return [((name, rank), capacity * lost) for (name, _), capacity in self._capacity(key, imported)]


class Routing:
    """Decides the routes of imports.

    Args:
        answering: has a record while any peer answers our probes.
        is_usable: says whether callers get our own endpoints of a service. By default they do.
    """

    def __init__(
        self,
        engine: Engine,
        *,
        global_services: GlobalServices,
        exports: Summaries,
        hostnames: Hostnames,
        answering: Collection[str, Total],
        is_usable: Callable[[Context, str], bool] | None = None,
    ) -> None:
        self._global_services = global_services
        self._exports = exports
        self._hostnames = hostnames
        self._answering = answering
        self._is_usable = is_usable
        self.ranks = Ranks(engine, global_services, lambda service: service.capacity)
        self._own = engine.memo("our own part in names", self._find_own)

    def own(self, ctx: Context, service: str, key: str) -> Reason:
        """Return our own state: SERVING, NO_ENDPOINTS or WAYPOINT_DOWN. *service* is `<namespace>/<name>`."""
        return ctx.ask(self._own, (service, key))

    def has_waypoint(self, ctx: Context, key: str) -> bool:
        """Return whether a waypoint of this cluster makes the calls of a name."""
        names = self._global_services
        service = ctx.get(names.local_wire, key) or ctx.get(names.wire, key)
        return service is not None and (service.waypoint is not None or bool(service.weighted_waypoints))

    def route(self, ctx: Context, imported: Import, key: str, ranks: Ranks | None = None) -> Route:
        """Return the route of an import for the name *key*. *ranks* are for other callers than ztunnels."""
        ranks = ranks or self.ranks
        route = self._by_rank(ctx, imported, key, ranks)
        if count_healthy(ranks.offered(imported.service)):
            return route
        # The share stays, because a Service may let ztunnel use Pods that are not ready.
        return Route(Reason.NO_ENDPOINTS, route.share, route.scale)

    def _by_rank(self, ctx: Context, imported: Import, key: str, ranks: Ranks) -> Route:
        rank, share = rank_of(imported), imported.origin.share
        refusal = ranks.refusal(imported)
        if rank is None or refusal:
            is_last = not self._serves(ctx, imported, key) and not ranks.has(ctx, key)
            return Route(refusal or Reason.NO_GATEWAY, 0, last=is_last)
        if (refusal := imported.refusal_of_envoys) and self.has_waypoint(ctx, key):
            return Route(refusal, 0, last=not self._serves(ctx, imported, key))
        reason = Reason.SERVING if share == WHOLE else Reason.DRAINED
        if rank != DRAINED:
            reason = _REASON_OF_HEALTH.get(imported.health, reason)
        if rank != BEST and self._has_better(ctx, imported, key, rank, ranks):
            return Route(reason, 0)
        share, scale = self._drained(ctx, imported, (key, rank), ranks)
        route = Route(reason, share, scale, last=rank != BEST)
        return _USUAL if route == _USUAL else route

    def choose(
        self, ctx: Context, imported: Import, names: Sequence[ServicePorts], ranks: Ranks | None = None
    ) -> tuple[Route, list[ServicePorts]]:
        """Return those of *names* whose calls go to the import, and the route that weighs its endpoints.

        A Workload has one weight for all its names, so the first name decides. Without a name, the weight has
        no effect.
        """
        routes = [(self.route(ctx, imported, name.service, ranks), name) for name in names]
        used = [(route, name) for route, name in routes if route.share]
        return used[0][0] if used else _USUAL, [name for _, name in used]

    def _has_better(self, ctx: Context, imported: Import, key: str, rank: int, ranks: Ranks) -> bool:
        if self._serves(ctx, imported, key):
            return True
        # If no peer answers, our probes may be blocked. Do not move calls to peers that are not probed yet.
        if rank == _FAILING and ctx.get(self._answering, ONLY) is None:
            return False
        return ranks.has(ctx, key, range(rank))

    def _serves(self, ctx: Context, imported: Import, key: str) -> bool:
        return self.own(ctx, imported.service.resource_name, key) is Reason.SERVING

    def _drained(
        self, ctx: Context, imported: Import, place: tuple[str, int], ranks: Ranks
    ) -> tuple[int, int]:
        """Return the share and the scale of an import that gets calls."""
        share = imported.origin.share or WHOLE
        reduced = ctx.get(ranks.reduced, place)
        if reduced is None:
            return share, 1
        info = self._local(ctx, imported.service.resource_name, place[0])
        local = 0 if info is None else self._exports.count_endpoints(ctx, info.key)
        if share < WHOLE:
            total, taken = ctx.get(ranks.capacity, place), ctx.get(ranks.taken, place)
            untouched = local + (0 if total is None else total.amount - reduced.amount)
            share = _of_all_requests(share, untouched, 0 if taken is None else taken.amount)
        return share, 1 if local else FINER

    def _find_own(self, ctx: Context, place: tuple[str, str]) -> Reason:
        info = self._local(ctx, *place)
        if info is None:
            return Reason.NO_ENDPOINTS
        if self._exports.is_waypoint_down(ctx, info):
            return Reason.WAYPOINT_DOWN
        if self._is_usable is not None and not self._is_usable(ctx, place[0]):
            return Reason.NO_ENDPOINTS
        return Reason.SERVING if self._exports.count_endpoints(ctx, info.key) else Reason.NO_ENDPOINTS

    def _local(self, ctx: Context, service: str, key: str) -> ServiceInfo | None:
        """Return our own service behind the name *key*, which may be global, an alias or a local name."""
        local = ctx.get(self._hostnames.table, key)
        if local is not None:
            return local if local.source == SERVICE else None
        scoped = ctx.get(self._global_services.scoped, service)
        if scoped is None or scoped.definition is None:
            return None
        return scoped.info if key.partition("/")[2] in {scoped.definition.host, *scoped.aliases} else None


def _renamed(imported: Import | None, key: str) -> Import | None:
    return None if imported is None else Import(imported.origin, key, imported.service)


def _keys(imported: Import) -> Iterator[str]:
    """Yield the resource names of all names that an import offers endpoints for."""
    for key in (imported.key, *(f"{imported.service.namespace}/{alias}" for alias in imported.aliases)):
        yield key
        if imported.service.waypoint:
            yield detour_key(key)


def _of_all_requests(share: int, untouched: int, taken: int) -> int:
    """Return the endpoint weight that gives a cluster *share* of its usual requests.

    *untouched* is the number of endpoints in clusters that are not drained. *taken* is the capacity that
    draining takes away, where one endpoint counts as WHOLE. That traffic goes to the untouched endpoints, so
    they get more requests than usual. Without untouched endpoints, the drained clusters share all requests.
    """
    return max(1, share * untouched * WHOLE // (untouched * WHOLE + taken)) if untouched else share
