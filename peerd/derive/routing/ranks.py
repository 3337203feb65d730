"""How healthy each import is, and how many endpoints a name has of each rank (decision D60)."""

from collections.abc import Iterable, Iterator

from peerd.derive.combined.global_services import GlobalServices
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Context, Engine, Total
from peerd.model.federation import count_healthy
from peerd.model.routing import WHOLE, Health, Reason

# The ranks, from best to worst.
BEST, RECOVERING, DRAINED, _DOUBTFUL, FAILING, _DRAINED_AND_FAILING = _RANKS = range(6)
_RANK_OF_HEALTH = {
    Health.GOOD: BEST,
    Health.RECOVERING: RECOVERING,
    Health.STALE: _DOUBTFUL,
    Health.PAST_WAYPOINT: _DOUBTFUL,
    Health.FAILING: FAILING,
}

_Sums = Iterable[tuple[tuple[str, int], int]]


def rank_of(imported: Import) -> int | None:
    """Return None if there is no path to the import."""
    rank = _RANK_OF_HEALTH.get(imported.health)
    if rank is None or imported.origin.share:
        return rank
    return DRAINED if rank < DRAINED else _DRAINED_AND_FAILING


def stand_in_key(key: str) -> str:
    """Return the resource name of the Service that stands for the peers' waypoints of a name.

    No user's name can be the same, because host names have no underscore.
    """
    return key.replace("/", "/_waypoints.", 1)


def without_stand_in(key: str) -> str:
    return key.replace("/_waypoints.", "/", 1)


def is_stand_in(key: str) -> bool:
    return "/_" in key


class Ranks:
    """The capacity of all imports, by the resource name of a name and by rank, for one kind of caller.

    For ztunnels, a peer on our network outranks nobody until its Pods arrive. An old peerd sends none.
    """

    def __init__(self, engine: Engine, names: GlobalServices, *, for_sidecars: bool = False) -> None:
        self._for_sidecars = for_sidecars
        callers = "sidecars" if for_sidecars else "callers"
        # Imports that also serve an ordinary name count once more, under that name.
        taken_over = engine.derive(
            f"imports that took a name over, for {callers}",
            names.taken_over,
            lambda ctx, _key, local: self._renamed(ctx.same(names.imports), local.key),
            joined=(names.imports,),
        )
        imports, drained = (names.imports, taken_over), (names.drained_imports, taken_over)
        self.capacity = engine.aggregate(f"capacity for {callers}", imports, self._capacity)
        # Most readers only ask whether a rank has any capacity, so hide all other changes from them.
        self._present = engine.view(f"ranks for {callers}", self.capacity, lambda _old, _new: True)
        self.reduced = engine.aggregate(f"partly drained capacity for {callers}", drained, self._reduced)
        self.taken = engine.aggregate(f"capacity that draining takes from {callers}", drained, self._taken)
        self._pods = names.flat_endpoints
        podless = [
            engine.derive(
                f"{what} without Pods, for {callers}", table, self._if_podless, joined=(self._pods,)
            )
            for what, table in (("imports", names.flat_imports), ("takeovers", taken_over))
            if not for_sidecars
        ]
        missing = engine.aggregate(f"capacity without Pods, for {callers}", podless, self._capacity)
        self._empty = engine.derive(f"ranks without Pods, for {callers}", missing, self._is_all)

    def has(self, ctx: Context, key: str, ranks: Iterable[int] = _RANKS) -> bool:
        """Return whether a peer of one of the *ranks* has endpoints for a name."""
        return any(
            ctx.get(self._present, (key, rank)) is not None and not ctx.get(self._empty, (key, rank))
            for rank in ranks
        )

    def count(self, ctx: Context, key: str, rank: int) -> int:
        """Return how many ready endpoints the peers of one *rank* have for a name."""
        total = ctx.get(self.capacity, (key, rank))
        return 0 if total is None else total.amount

    def _if_podless(self, ctx: Context, _key: tuple[str, str], imported: Import) -> Import | None:
        return imported if imported.is_direct and ctx.same(self._pods) is None else None

    def _is_all(self, ctx: Context, place: tuple[str, int], missing: Total) -> bool | None:
        return ctx.get(self.capacity, place) == missing or None

    def _capacity(self, _key: tuple[str, str], imported: Import) -> _Sums:
        capacity = self.ready(imported)
        return self._count(imported, rank_of(imported), capacity) if capacity else ()

    def _reduced(self, _key: tuple[str, str], imported: Import) -> _Sums:
        is_reduced = 0 < imported.origin.share < WHOLE
        return self._count(imported, rank_of(imported), self.ready(imported)) if is_reduced else ()

    def _taken(self, _key: tuple[str, str], imported: Import) -> _Sums:
        """Count the lost capacity under the rank that the peer would have without draining."""
        lost = WHOLE - imported.origin.share
        rank = _RANK_OF_HEALTH.get(imported.health)
        return self._count(imported, rank, lost * self.ready(imported)) if lost else ()

    def _count(self, imported: Import, rank: int | None, amount: int) -> _Sums:
        """Add *amount* to the sum of *rank*, for each name of the import."""
        if rank is None or self.refusal(imported):
            return ()
        return [((key, rank), amount) for key in _keys(imported)]

    def ready(self, imported: Import) -> int:
        return count_healthy(imported.service.sidecars if self._for_sidecars else imported.service.capacity)

    def refusal(self, imported: Import) -> Reason | None:
        return imported.origin.admission.envoy_to_envoy if self._for_sidecars else imported.refusal

    def _renamed(self, imported: Import | None, key: str) -> Import | None:
        if imported is None or (self._for_sidecars and not imported.service.sidecars):
            return None
        return Import(imported.origin, key, imported.service, pairing=imported.pairing)


def _keys(imported: Import) -> Iterator[str]:
    """Yield the resource names of all names that an import offers endpoints for."""
    for key in (imported.key, *(f"{imported.service.namespace}/{alias}" for alias in imported.aliases)):
        if imported.is_closed(key):
            continue
        yield key
        if imported.replaces_waypoint:
            yield stand_in_key(key)
