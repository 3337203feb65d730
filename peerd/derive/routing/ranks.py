"""Ranks each peer's service by its health, and sums the endpoints of a hostname by rank (decision D60).

A rank is like an Envoy priority: only the best rank that has endpoints gets calls.
"""

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from peerd.derive.combined.global_services import GlobalServices
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine, Total
from peerd.derive.local.mesh import ONLY
from peerd.model.federation import count_healthy
from peerd.model.routing import WHOLE, Health, Reason

# The ranks, from best to worst. A blocked peer comes before a dead one: the cluster may enforce no policy.
_RANKS = range(9)
BEST, RECOVERING, FLAPPING, LOSSY, DRAINED, _DOUBTFUL, BLOCKED, FAILING, _DRAINED_AND_FAILING = _RANKS
_RANK_OF_HEALTH = {
    Health.GOOD: BEST,
    Health.RECOVERING: RECOVERING,
    Health.FLAPPING: FLAPPING,
    Health.LOSSY: LOSSY,
    Health.STALE: _DOUBTFUL,
    Health.PAST_WAYPOINT: _DOUBTFUL,
    Health.FAILING: FAILING,
}

# A peer of these ranks loses its calls only if the healthier clusters have so many Pods for each of its own.
# So a recovering peer adds at most half to their load, and a flapping or lossy one at most triples it.
PODS_TO_REPLACE = {RECOVERING: 2.0, FLAPPING: 0.5, LOSSY: 0.5}

_Sums = Iterable[tuple[tuple[str, int], int]]


def rank_of(imported: Import) -> int | None:
    """Return the rank of a peer's service by its health and draining; None if there is no path to it.

    A lower rank is better.
    """
    rank = _RANK_OF_HEALTH.get(imported.health)
    if rank is None:
        return None
    rank = max(rank, BLOCKED if imported.is_blocked else _DOUBTFUL if imported.is_last_resort else BEST)
    if imported.origin.share:
        return rank
    return DRAINED if rank < DRAINED else _DRAINED_AND_FAILING


def is_needed(rank: int, pods: int, healthier: int, min_ready: int) -> bool:
    """Return whether the *pods* of a *rank* get calls, because the *healthier* Pods could fail under them."""
    return rank in PODS_TO_REPLACE and healthier < max(PODS_TO_REPLACE[rank] * pods, min_ready)


def stand_in_key(key: str) -> str:
    """Return the resource name of a hostname's stand-in: the Service that leads to the peers' waypoints.

    No user's name can be the same, because hostnames have no underscore.
    """
    return key.replace("/", "/_waypoints.", 1)


def without_stand_in(key: str) -> str:
    """Return the resource name of the hostname that a stand-in belongs to. Other names stay as they are."""
    return key.replace("/_waypoints.", "/", 1)


def is_stand_in(key: str) -> bool:
    """Return whether a resource name is that of a stand-in, the Service that leads to peers' waypoints."""
    return "/_" in key


class Ranks:
    """Sums the peers' ready endpoints by hostname and health rank, for ztunnels or for sidecars.

    For ztunnels, a peer on our network outranks nobody until its Pods arrive. An old peerd sends none.
    *blocked* has the keys of the imports that NetworkPolicies close to all known callers, in mode addon.
    """

    def __init__(
        self,
        engine: Engine,
        names: GlobalServices,
        blocked: Collection[tuple[str, str], bool] | None,
        *,
        for_sidecars: bool = False,
    ) -> None:
        self._for_sidecars = for_sidecars
        callers = "sidecars" if for_sidecars else "callers"
        self.blocked = blocked
        every: Collection[tuple[str, str], Import] = names.imports
        of_drained: Collection[tuple[str, str], Import] = names.drained_imports
        of_flat: Collection[tuple[str, str], Import] = names.flat_imports
        if blocked is not None:
            self._any_blocked = engine.distinct(
                f"whether {callers} are blocked", (blocked,), lambda _: [ONLY]
            )
            self._any_blocked.common = True  # every import reads it
            every, of_drained, of_flat = (
                engine.derive(
                    f"judged {table.name}, for {callers}", table, lambda ctx, _key, one: self.judged(ctx, one)
                )
                for table in (every, of_drained, of_flat)
            )
        # Imports that also serve an ordinary name count once more, under that name.
        taken_over = engine.derive(
            f"imports that took a name over, for {callers}",
            names.taken_over,
            lambda ctx, _key, local: self._renamed(ctx.same(every), local.key),
            joined=(every,),
        )
        imports, drained = (every, taken_over), (of_drained, taken_over)
        self.capacity = engine.aggregate(f"capacity for {callers}", imports, self._capacity)
        # Most readers only ask whether a rank has any capacity, so hide all other changes from them.
        self._present = engine.view(f"ranks for {callers}", self.capacity, lambda _old, _new: True)
        self.reduced = engine.aggregate(f"partly drained capacity for {callers}", drained, self._reduced)
        self._pods = names.flat_endpoints
        podless = [
            engine.derive(
                f"{what} without Pods, for {callers}", table, self._if_pods_missing, joined=(self._pods,)
            )
            for what, table in (("imports", of_flat), ("takeovers", taken_over))
            if not for_sidecars
        ]
        missing = engine.aggregate(f"capacity without Pods, for {callers}", podless, self._capacity)
        self._empty = engine.derive(f"ranks without Pods, for {callers}", missing, self._if_all_pods_missing)

    def judged(self, ctx: Context, imported: Import) -> Import:
        """Return the import with `is_blocked` set, if NetworkPolicies close it to all known callers."""
        if self.blocked is None or ctx.get(self._any_blocked, ONLY) is None:
            return imported
        is_blocked = ctx.get(self.blocked, (imported.origin.peer, imported.service.resource_name))
        return replace(imported, is_blocked=True) if is_blocked else imported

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

    def _if_pods_missing(self, ctx: Context, _key: tuple[str, str], imported: Import) -> Import | None:
        """Return the import if it is on our network and none of its Pods has arrived yet; otherwise None."""
        return imported if imported.is_direct and ctx.same(self._pods) is None else None

    def _if_all_pods_missing(self, ctx: Context, place: tuple[str, int], missing: Total) -> bool | None:
        """Return True if none of the endpoints of a hostname and rank has arrived yet; otherwise None."""
        return ctx.get(self.capacity, place) == missing or None

    def _capacity(self, _key: tuple[str, str], imported: Import) -> _Sums:
        """Return an import's number of ready endpoints, under each of its hostnames and its rank."""
        capacity = self.ready(imported)
        return self._count(imported, rank_of(imported), capacity) if capacity else ()

    def _reduced(self, _key: tuple[str, str], imported: Import) -> _Sums:
        """Return an import's number of ready endpoints by hostname and rank, if it is partly drained."""
        is_reduced = 0 < imported.origin.share < WHOLE
        return self._count(imported, rank_of(imported), self.ready(imported)) if is_reduced else ()

    def _count(self, imported: Import, rank: int | None, amount: int) -> _Sums:
        """Return *amount* under each of the import's hostnames and *rank*; nothing if it is unusable."""
        if rank is None or self.refusal(imported):
            return ()
        return [((key, rank), amount) for key in _keys(imported)]

    def offers(self, imported: Import, key: str) -> bool:
        """Return whether an import has endpoints for the hostname or stand-in *key*, which it defines."""
        name = without_stand_in(key)
        return (
            not imported.lacks_route(name)
            and not imported.is_closed(name)
            and (key == name or imported.replaces_waypoint)
        )

    def ready(self, imported: Import) -> int:
        """Return how many ready endpoints a peer announces for this kind of caller."""
        return count_healthy(imported.service.sidecars if self._for_sidecars else imported.service.capacity)

    def refusal(self, imported: Import) -> Reason | None:
        """Return why a peer would refuse the certificates of this kind of caller, or None."""
        return imported.origin.admission.envoy_to_envoy if self._for_sidecars else imported.refusal

    def _renamed(self, imported: Import | None, key: str) -> Import | None:
        """Return the import under the ordinary name *key*, or None if this kind of caller cannot use it."""
        if imported is None or (self._for_sidecars and not imported.service.sidecars):
            return None
        return Import(
            imported.origin,
            key,
            imported.service,
            pairing=imported.pairing,
            is_blocked=imported.is_blocked,
            is_last_resort=imported.is_last_resort,
        )


def _keys(imported: Import) -> Iterator[str]:
    """Yield the resource names of all hostnames that an import offers endpoints for, with their stand-ins."""
    for key in (imported.key, *(f"{imported.service.namespace}/{alias}" for alias in imported.aliases)):
        if imported.is_closed(key) or imported.lacks_route(key):
            continue
        yield key
        if imported.replaces_waypoint:
            yield stand_in_key(key)
