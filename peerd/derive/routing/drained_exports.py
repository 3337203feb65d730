"""Applies this cluster's draining to its exports, and warns of hostnames drained everywhere (D47)."""

from collections.abc import Iterable

import msgspec

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.summaries import Summaries
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine, Total
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import SERVICE
from peerd.derive.names.narrow_names import is_narrow
from peerd.derive.problems import keyed
from peerd.derive.routing.decision import Routing
from peerd.derive.routing.ranks import BEST, BLOCKED, LOSSY, RECOVERING
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import FederatedService, count_healthy
from peerd.model.problems.routing import SteeringProblem
from peerd.model.routing import Reason


class DrainedExports:
    """Keeps the exports as peers receive them in `offers`. Only draining makes them differ from *exports*."""

    def __init__(self, engine: Engine, given: GivenWorkloads, exports: Summaries, routing: Routing) -> None:
        self._global_services = given.global_services
        self._hostnames = given.hostnames
        self._routing = routing
        self._own_draining = given.info.draining
        drained = engine.aggregate("drained capacity", (given.global_services.drained_imports,), _drained)
        self.offers: Collection[str, FederatedService] = engine.derive("offers", exports.table, self._offer)
        self.diagnostics = engine.derive_many("names that are drained everywhere", drained, self._check)

    def _offer(self, ctx: Context, key: str, service: FederatedService) -> FederatedService | None:
        """Return an export with the percentage of its endpoints that older peers may use during our drain.

        These peers do not know draining. In a full drain, they keep all endpoints if no other cluster serves.
        """
        if is_narrow(key):
            return None  # peers build it from the whole service
        share = 100 - (ctx.get(self._own_draining, ONLY) or 0)
        if not share:
            share = (
                0
                if self._a_peer_serves(ctx, service.namespace, service.global_host, service.local_host)
                else 100
            )
        return service if share == 100 else msgspec.structs.replace(service, offered=share)

    def _a_peer_serves(self, ctx: Context, namespace: str, *hosts: str) -> bool:
        """Return whether a peer that answers and is not fully drained serves one of the *hosts*."""
        ranks = BEST, RECOVERING, LOSSY, BLOCKED  # our NetworkPolicies keep no other cluster from it
        return any(self._routing.ranks.has(ctx, f"{namespace}/{host}", ranks) for host in hosts)

    def _check(self, ctx: Context, place: tuple[str, str], total: Total) -> dict[str, Diagnostic]:
        """Return a warning if all clusters that serve a local Service are drained, which has no effect."""
        service, key = place
        namespace, _, rest = service.partition("/")
        host = self._global_services.local_host(rest, namespace)
        name = host if ctx.get(self._global_services.definitions, key) is None else key.partition("/")[2]
        if not total.amount or self._a_peer_serves(ctx, namespace, name, host):
            return {}
        if (
            self._routing.local_state(ctx, service, f"{namespace}/{name}") is Reason.SERVING
            and ctx.get(self._own_draining, ONLY) != 100
        ):
            return {}
        local = ctx.get(self._hostnames.table, f"{namespace}/{host}")
        if local is None or local.source != SERVICE:
            return {}
        return keyed([SteeringProblem.AllClustersDrained(f"Service/{service}", "(endpoints)", name)])


def _drained(_key: tuple[str, str], imported: Import) -> Iterable[tuple[tuple[str, str], int]]:
    """Yield the service, the hostname and the number of ready endpoints of a fully drained import."""
    if not imported.origin.share:
        yield (imported.service.resource_name, imported.key), count_healthy(imported.service.capacity)
