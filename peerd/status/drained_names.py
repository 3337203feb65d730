"""Warns of hostnames whose clusters are all drained, so that no drain has an effect (decision D47)."""

from collections.abc import Iterable

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Context, Engine, Total
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import SERVICE
from peerd.derive.problems import keyed
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import count_healthy
from peerd.model.problems.routing import SteeringProblem
from peerd.model.routing import Reason
from peerd.routing.decision import Routing


class DrainedNames:
    """Keeps the warnings in `diagnostics`."""

    def __init__(self, engine: Engine, given: GivenWorkloads, routing: Routing) -> None:
        self._global_services = given.global_services
        self._hostnames = given.hostnames
        self._routing = routing
        self._own_draining = given.info.draining
        drained = engine.aggregate("drained capacity", (given.global_services.drained_imports,), _drained)
        self.diagnostics = engine.derive_many("names that are drained everywhere", drained, self._check)

    def _a_peer_serves(self, ctx: Context, namespace: str, *hosts: str) -> bool:
        """Return whether a peer that answers and is not fully drained serves one of the *hosts*."""
        return any(self._routing.backends.has_undrained(ctx, f"{namespace}/{host}") for host in hosts)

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
