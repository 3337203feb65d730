"""The weights of a peer's endpoints, which are lower if the peer is stale or drained (decisions D21, D47)."""

from collections.abc import Callable, Iterable

import msgspec

from peerd.derive.federation.draining import WHOLE
from peerd.derive.federation.global_services import GlobalServices
from peerd.derive.federation.imports import Import
from peerd.derive.federation.summaries import Summaries
from peerd.derive.incremental.engine import Collection, Context, Engine, Total
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.service_entries import Hostnames
from peerd.derive.local.services import SERVICE
from peerd.derive.problems import keyed, warning
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import Capacity, FederatedService, count_healthy
from peerd.model.record import Record

STALE_DIVISOR = 10
FINER = 100
"""The factor for all remote weights of a name, while a peer that serves the name is partly drained.

With this factor, even a quarter of one endpoint's weight is a whole number. The factor is not used if the
service has local endpoints.
"""


def reduce_stale(capacity: int) -> int:
    """Return a stale peer's capacity while other clusters are fresh: a tenth, but at least 1 (D21)."""
    return max(1, capacity // STALE_DIVISOR) if capacity else 0


class Weight(Record, frozen=True):
    """The weight factor of one import: `share` / WHOLE * `times`, divided by 10 if `stale`."""

    share: int = WHOLE
    times: int = 1
    stale: bool = False

    def of(self, capacity: int) -> int:
        """Return the weight of *capacity* endpoints: at least 1, unless the share is 0."""
        if not capacity or not self.share:
            return 0
        weight = max(1, (capacity * self.times * self.share + WHOLE // 2) // WHOLE)
        return reduce_stale(weight) if self.stale else weight


class RemoteCapacity:
    """The total capacity of all imports of a name, by the resource name of the global name.

    For an imported service, *offered* returns the endpoints that callers can choose from.
    """

    def __init__(
        self,
        engine: Engine,
        imports: Collection[tuple[str, str], Import],
        offered: Callable[[FederatedService], Iterable[Capacity]],
        name: str = "capacity",
    ) -> None:
        def capacity(imported: Import) -> int:
            return count_healthy(offered(imported.service))

        def fresh(_key: tuple[str, str], imported: Import) -> Iterable[tuple[str, int]]:
            if not imported.origin.stale and imported.origin.share:
                yield imported.key, capacity(imported)

        def reduced(_key: tuple[str, str], imported: Import) -> Iterable[tuple[str, int]]:
            if 0 < imported.origin.share < WHOLE:
                yield imported.key, 0 if imported.origin.stale else capacity(imported)

        def taken(_key: tuple[str, str], imported: Import) -> Iterable[tuple[str, int]]:
            if imported.origin.share < WHOLE and not imported.origin.stale:
                yield imported.key, capacity(imported) * (WHOLE - imported.origin.share)

        self.fresh = engine.aggregate(f"fresh remote {name}", (imports,), fresh)
        # A stale peer's weight depends only on whether any fresh capacity exists, so hide other changes.
        self.any_fresh = engine.view(
            f"any fresh remote {name}", self.fresh, lambda old, new: bool(old.amount) == bool(new.amount)
        )
        self.reduced = engine.aggregate(f"{name} that is drained in part", (imports,), reduced)
        self.taken = engine.aggregate(f"{name} that draining takes away", (imports,), taken)


class Weights:
    """Weights of imports: lower for a stale or drained cluster while another one serves the name."""

    def __init__(
        self,
        engine: Engine,
        *,
        global_services: GlobalServices,
        exports: Summaries,
        hostnames: Hostnames,
        own_draining: Collection[str, int],
    ) -> None:
        self._global_services = global_services
        self._exports = exports
        self._hostnames = hostnames
        self._own_draining = own_draining
        imports = global_services.imports
        self._remote = RemoteCapacity(engine, imports, lambda service: service.capacity)
        drained = engine.aggregate("drained capacity", (imports,), _drained)
        # The exports as peers receive them. They differ from `exports.table` only while we are drained.
        self.offers = engine.derive("offers", exports.table, self._offer)
        self.diagnostics = engine.derive_many("names that are drained everywhere", drained, self._check)

    def of(self, ctx: Context, imported: Import, sidecars: RemoteCapacity | None = None) -> Weight:
        """Return the weight of an import's endpoints. With *sidecars*, only sidecar endpoints count."""
        remote = sidecars or self._remote
        stale, share = imported.origin.stale, imported.origin.share
        elsewhere = (stale or not share) and self._is_served_elsewhere(ctx, imported, remote)
        share = share if share or elsewhere else WHOLE
        reduced = ctx.get(remote.reduced, imported.key)
        if reduced is None:
            return Weight(share, stale=stale and elsewhere)
        local = self._local_capacity(ctx, imported)
        if 0 < share < WHOLE:
            fresh = ctx.get(remote.fresh, imported.key)
            untouched = local + (0 if fresh is None else fresh.amount - reduced.amount)
            taken = ctx.get(remote.taken, imported.key)
            share = _of_all_requests(share, untouched, 0 if taken is None else taken.amount)
        return Weight(share, 1 if local else FINER, stale=stale and elsewhere)

    def _offer(self, ctx: Context, _key: str, service: FederatedService) -> FederatedService:
        """Set the share that an export offers to peers that do not support draining.

        If no other cluster serves the name, these peers keep sending their traffic to this cluster.
        """
        share = 100 - (ctx.get(self._own_draining, ONLY) or 0)
        if not share:
            share = 0 if self._is_fresh(ctx, f"{service.namespace}/{service.global_host}") else 100
        return service if share == 100 else msgspec.structs.replace(service, offered=share)

    def _is_served_elsewhere(self, ctx: Context, imported: Import, remote: RemoteCapacity) -> bool:
        """Return whether we or another peer serve this name. Stale and fully drained peers do not count."""
        if self._is_fresh(ctx, imported.key, remote):
            return True
        return self._serves(ctx, imported.service.resource_name, imported.key, to_all=remote is self._remote)

    def _is_fresh(self, ctx: Context, key: str, remote: RemoteCapacity | None = None) -> bool:
        fresh = ctx.get((remote or self._remote).any_fresh, key)
        return fresh is not None and fresh.amount > 0

    def _serves(self, ctx: Context, service: str, key: str, *, to_all: bool = True) -> bool:
        """Return whether we can serve a global name. If *to_all* is false, only sidecar callers count."""
        scoped = ctx.get(self._global_services.scoped, service)
        if scoped is None or scoped.definition is None or scoped.definition.key != key:
            return False
        if not to_all:
            return self._exports.count_endpoints(ctx, scoped.info.key) > 0
        return bool(self._exports.capacity(ctx, scoped))

    def _local_capacity(self, ctx: Context, imported: Import) -> int:
        """Return the number of local endpoints that callers may choose. Each of them has the weight 1."""
        service = imported.service
        scoped = ctx.get(self._global_services.scoped, service.resource_name)
        host = self._global_services.local_host(service.name, service.namespace)
        key = f"{service.namespace}/{host}" if scoped is None else scoped.info.key
        return self._exports.count_endpoints(ctx, key)

    def _check(self, ctx: Context, place: tuple[str, str], total: Total) -> dict[str, Diagnostic]:
        """Warn if draining has no effect because all clusters that serve one of our Services are drained."""
        service, key = place
        if not total.amount or self._is_fresh(ctx, key):
            return {}
        if self._serves(ctx, service, key) and ctx.get(self._own_draining, ONLY) != 100:
            return {}
        namespace, _, rest = service.partition("/")
        host = self._global_services.local_host(rest, namespace)
        local = ctx.get(self._hostnames.table, f"{namespace}/{host}")
        if local is None or local.source != SERVICE:
            return {}
        name = key.partition("/")[2]
        text = f"all clusters that serve {name} are drained, so they still get new connections"
        fix = "stop draining one cluster (solo.io/draining-weight), or run the service elsewhere too"
        return keyed((warning(f"Service/{service}", "(endpoints)", text, fix),), "draining")


def _of_all_requests(share: int, untouched: int, taken: int) -> int:
    """Return the endpoint weight that gives a cluster *share* of its usual requests.

    *untouched* is the number of endpoints in clusters that are not drained. *taken* is the capacity that
    draining takes away, where one endpoint counts as WHOLE. That traffic goes to the untouched endpoints, so
    they get more requests than usual. Without untouched endpoints, the drained clusters share all requests.
    """
    return max(1, share * untouched * WHOLE // (untouched * WHOLE + taken)) if untouched else share


def _drained(_key: tuple[str, str], imported: Import) -> Iterable[tuple[tuple[str, str], int]]:
    if not imported.origin.share:
        yield (imported.service.resource_name, imported.key), count_healthy(imported.service.capacity)
