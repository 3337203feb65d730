"""Describes each peer's service as a `Backend` for each of its hostnames: the facts that `shares` needs.

Nothing here compares two clusters. A new reason to close a peer goes into `_verdict`, and a new reason why
calls would fail there into dangers.py. peerd/addon/routing/backends.py has those of istiod's proxies.
"""

from collections.abc import Iterator
from functools import lru_cache

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.differences.pod_rules import Mismatch
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.model.dangers import Danger, Proxies, Verdict
from peerd.model.federation import count_healthy
from peerd.model.record import shared
from peerd.model.routing import WHOLE, Health, Reason
from peerd.routing.dangers import Dangers
from peerd.routing.facts import RoutingFacts
from peerd.routing.shares import Backend, Rank

ImportKey = tuple[str, str]  # the link, and the service's `<namespace>/<name>`
NamedBackends = tuple[tuple[str, Backend], ...]  # each after its `<namespace>/<host>`
NamedDangers = tuple[tuple[str, tuple[Danger, ...]], ...]

_OF_HEALTH = {
    Health.GOOD: (Rank.HEALTHY, None),
    Health.RECOVERING: (Rank.RECOVERING, Reason.RECOVERING),
    Health.FLAPPING: (Rank.UNSTABLE, Reason.RECOVERING),
    Health.LOSSY: (Rank.UNSTABLE, Reason.LOSSY),
    Health.STALE: (Rank.DOUBTFUL, Reason.STALE),
    Health.PAST_WAYPOINT: (Rank.DOUBTFUL, Reason.PAST_WAYPOINT),
    Health.FAILING: (Rank.FAILING, Reason.UNREACHABLE),
    Health.NO_ADDRESS: (Rank.FAILING, None),
}


class Backends:
    """Keeps the backends of each import in `table`, and their sums by hostname in `pools`.

    A hostname may have thousands of peers. A *pool* stands for all that are equally healthy and have the same
    verdict. *blocked* has the imports that rank low because NetworkPolicies close them to all known callers.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        facts: RoutingFacts,
        dangers: Dangers,
        blocked: Collection[ImportKey, bool],
    ) -> None:
        self._names = names = given.global_services
        self._pod_policies, self.blocked, self.dangers = facts.pod_policies, blocked, dangers.table
        joined = names.taken_over, names.flat_endpoints, blocked, self.dangers
        self.table = engine.derive("backends", names.imports, self._of_import, joined=joined)
        self.pools = engine.tally("pools of backends", self.table, _pools)
        self._present = engine.view("names with a pool", self.pools, lambda _old, _new: True)
        self._kinds = engine.view(
            "kinds of pools", self.pools, lambda old, new: dict(old).keys() == dict(new).keys()
        )

    def get(self, ctx: Context, imported: Import, key: str) -> Backend | None:
        """Return the stored backend of an import for the hostname *key*."""
        named = ctx.get(self.table, (imported.origin.peer, imported.service.resource_name)) or ()
        return dict(named).get(key)

    def of(self, ctx: Context, imported: Import, key: str, *, for_sidecars: bool = False) -> Backend:
        """Compute the backend of any import, also of one with another health, or for our sidecars."""
        place = imported.origin.peer, imported.service.resource_name
        arrived = ctx.get(self._names.flat_endpoints, place) if imported.is_direct else None
        is_blocked = self.is_blocked(ctx, imported)
        backend = self._backend(
            ctx, imported, key, arrived.amount if arrived else 0, is_blocked=is_blocked, sidecars=for_sidecars
        )
        return backend if for_sidecars else _with_dangers(backend, key, ctx.get(self.dangers, place))

    def is_blocked(self, ctx: Context, to: Import) -> bool:
        return ctx.get(self.blocked, (to.origin.peer, to.service.resource_name)) is not None

    def has(self, ctx: Context, key: str) -> bool:
        """Return whether a peer that is not closed has ready endpoints for a name."""
        return ctx.get(self._present, key) is not None

    def has_undrained(self, ctx: Context, key: str) -> bool:
        """Return whether such a peer answers, and is not fully drained.

        Our NetworkPolicies keep no other cluster from a blocked one.
        """
        pools = (pool for pool, _ in ctx.get(self._kinds, key) or ())
        return any(pool.keeps and pool.rank not in {Rank.DOUBTFUL, Rank.FAILING} for pool in pools)

    def has_waypoint(self, ctx: Context, key: str) -> bool:
        """Return whether the calls of a hostname go through a waypoint of this cluster."""
        service = ctx.get(self._names.local_wire, key) or ctx.get(self._names.wire, key)
        return service is not None and service.has_waypoint

    def _keys(self, ctx: Context, imported: Import) -> tuple[str, ...]:
        return self._names.all_keys(ctx, imported, ctx.same(self._names.taken_over))

    def _of_import(self, ctx: Context, _key: ImportKey, imported: Import) -> NamedBackends | None:
        keys, total = self._keys(ctx, imported), ctx.same(self._names.flat_endpoints)
        is_blocked = ctx.same(self.blocked) is True
        arrived = total.amount if total else 0
        named = [(key, self._backend(ctx, imported, key, arrived, is_blocked=is_blocked)) for key in keys]
        dangers = ctx.same(self.dangers)
        return tuple((key, _with_dangers(to, key, dangers)) for key, to in named) or None

    def _backend(
        self, ctx: Context, to: Import, key: str, arrived: int, *, is_blocked: bool, sidecars: bool = False
    ) -> Backend:
        """On our network, only the endpoints count that have *arrived*."""
        pods = announced = count_healthy(to.service.sidecars if sidecars else to.service.capacity)
        if to.is_direct and not sidecars:
            # Sidecars with HBONE arrive too. They are not announced, because other networks cannot call them.
            pods = min(arrived, announced) if to.service.port_sets else arrived
        backend = by_health(to, pods, is_blocked=is_blocked)
        mismatch = self._pod_policies.mismatch(ctx, to, without_failover(key))
        verdict, reason = self._verdict(ctx, to, key, mismatch, sidecars=sidecars)
        if mismatch.danger:
            backend = shared(backend._replace(dangers=(mismatch.danger,)))
        if not (pods or announced):
            reason = Reason.NO_ENDPOINTS
        if reason or verdict:
            backend = shared(backend._replace(verdict=verdict, reason=reason or backend.reason))
        if backend.priority == (Rank.FAILING, False) and self._may_be_blind(ctx, to, key):
            backend = shared(backend._replace(probes_may_be_blocked=True))
        return backend

    def _may_be_blind(self, ctx: Context, to: Import, key: str) -> bool:
        """Return whether no peer answers, and calls could move to peers that are not probed yet."""
        has_rivals = key != to.key or ctx.get(self._names.shared, key) is not None
        return has_rivals and ctx.get(self._names.accepted.blind, ONLY) is not None

    def _verdict(
        self, ctx: Context, to: Import, key: str, mismatch: Mismatch, *, sidecars: bool
    ) -> tuple[Verdict, Reason | None]:
        """Return whether closed names, trust and policies let us call a peer, and why it is closed."""
        if reason := self._why_closed(ctx, to, key, sidecars=sidecars):
            return Verdict.CLOSED, reason
        return (Verdict.CLOSED, Reason.LACKS_POLICY) if mismatch.policies else (Verdict.OPEN, None)

    def _why_closed(self, ctx: Context, to: Import, key: str, *, sidecars: bool) -> Reason | None:
        if to.is_closed(key):
            return to.service.why_closed(key.partition("/")[2])
        if to.service.protection.routed_hosts and to.lacks_route(without_failover(key)):
            return Reason.NO_ENDPOINTS
        refusal = to.origin.admission.envoy_to_envoy if sidecars else to.refusal
        if refusal or to.health is Health.NO_ADDRESS:
            return refusal or Reason.NO_GATEWAY
        return to.refusal_of_envoys if to.refusal_of_envoys and self.has_waypoint(ctx, key) else None


def _with_dangers(to: Backend, key: str, dangers: NamedDangers | None) -> Backend:
    own = dict(dangers).get(key) if dangers else None
    return shared(to._replace(dangers=to.dangers + own)) if own else to


def by_health(imported: Import, pods: int = 0, *, is_blocked: bool = False) -> Backend:
    """Return an import as an open backend with these *pods*, its rank and its drain."""
    origin = imported.origin
    least = Rank.BLOCKED if is_blocked else Rank.DOUBTFUL if imported.is_last_resort else Rank.HEALTHY
    rank, fault = max(least, _OF_HEALTH[imported.health][0]), fault_of(imported)
    if rank is Rank.BLOCKED and origin.share:
        fault = Reason.NETWORK_POLICY
    if not fault or (rank <= Rank.UNSTABLE and not origin.share):
        fault = Reason.SERVING if origin.share == WHOLE else Reason.DRAINED
    return shared(Backend(origin.peer, origin.cluster, pods, rank, origin.share, reason=fault))


def fault_of(imported: Import) -> Reason | None:
    """Return the reason that describes a peer's bad health, such as UNREACHABLE; None if it is healthy."""
    origin = imported.origin
    if origin.gateway_health < origin.service_health == Health.FAILING and not imported.is_direct:
        return Reason.WORKLOADS_UNREACHABLE
    return _OF_HEALTH[imported.health][1]


def _pools(named: NamedBackends) -> Iterator[tuple[str, Backend, int]]:
    for key, to in named:
        if to.pods and to.verdict is not Verdict.CLOSED:
            kinds = frozenset((each.proxies, each.verdict) for each in to.dangers)
            yield key, _pool(to.rank, to.keeps and WHOLE, to.verdict, kinds), to.pods


@lru_cache
def _pool(rank: Rank, keeps: int, verdict: Verdict, kinds: frozenset[tuple[Proxies, Verdict]]) -> Backend:
    dangers = tuple(Danger("", "", *kind) for kind in sorted(kinds))
    link = f"pool {rank} {keeps} {verdict} {sorted(kinds)}"
    return Backend(link, rank=rank, keeps=keeps, verdict=verdict, dangers=dangers)


def failover_key(key: str) -> str:
    """Return the resource name of a hostname's failover waypoint, a Service for the peers' waypoints.

    No user's name can be the same, because hostnames have no underscore.
    """
    return key.replace("/", "/_waypoints.", 1)


def without_failover(key: str) -> str:
    """Return the resource name of the hostname that a failover waypoint belongs to. Others stay the same."""
    return key.replace("/_waypoints.", "/", 1)


def is_failover_waypoint(key: str) -> bool:
    """Return whether a resource name is that of a failover waypoint."""
    return "/_" in key
