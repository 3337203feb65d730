"""Closes a service whose waypoint would pass other clusters' requests on past a peer's `export-to` (addon).

Say west exports `reviews` only to east. East's waypoint cannot tell north's requests from local ones. While
east has a ready Pod, the waypoint therefore does not call west (peer_waypoints.py). Without one it must, so
east's gateway then admits nobody. The same holds for a service whose routes lead to `reviews`. But if that is
a foreign parent (waypoint_pairs.py), its Pods keep nobody from west, so it is closed although it has some.
"""

from collections.abc import Callable

from peerd.derive.attachments.protections import ATTACHED_FIELD
from peerd.derive.exports.audiences import Audiences
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import ServiceInfo
from peerd.derive.problems import keyed
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.waypoints import ClosedProblem


class Relays:
    """Finds the services that must close. `closed` has their problems, by `<namespace>/<name>`.

    `restricted` has the imports that only chosen clusters may call. `Summaries` passes two of its methods.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        audiences: Audiences,
        count_endpoints: Callable[[Context, str], int],
        is_waypoint_down: Callable[[Context, ServiceInfo], bool],
    ) -> None:
        self._names, self._audiences = given.global_services, audiences
        self._count_endpoints, self._is_waypoint_down = count_endpoints, is_waypoint_down
        imports = (self._names.imports,) if given.settings.mode.has_mirrors else ()
        self.restricted = engine.filter(
            "restricted imports", imports, lambda to: to.service.protection.restricted
        )
        relays = engine.derive_many("services that would relay", self.restricted, self._relays)
        self.closed = engine.index("relays by service", relays, lambda key, _problem: key[:1])
        self.diagnostics = engine.derive_many("problems of relays", self.closed, self._check)

    def would_relay(self, ctx: Context, info: ServiceInfo, imported: Import) -> bool:
        """Return whether the waypoint of *info* could relay a third cluster's calls to a restricted peer."""
        if not imported.service.protection.restricted or not info.service.has_waypoint:
            return False
        scoped = ctx.get(self._names.scoped, str(info.object))
        if scoped is None or scoped.definition is None:
            return False
        audience = self._audiences.of(ctx, scoped) or ctx.get(self._audiences.importers, ONLY)
        return audience is None or not set(audience.names) <= {imported.origin.cluster}

    def _relays(self, ctx: Context, key: tuple[str, str], to: Import) -> dict[tuple[str, ...], Diagnostic]:
        """Return a problem for each local service that must close because of one restricted import."""
        if to.service.protection.enforced.allows_gaps:
            return {}
        relays, own = [], ctx.get(self._names.scoped, key[1])
        if own is not None and self.would_relay(ctx, own.info, to):
            if not self._count_endpoints(ctx, own.info.key):
                relays.append(own.info)
            elif not self._is_waypoint_down(ctx, own.info):
                return {}  # the peer stands by, so no route leads there
        relays += (
            parent.info
            for parent in self._names.pairs.parents_of_import(ctx, to.service)
            if self.would_relay(ctx, parent.info, to)
            and (parent.enforcement.foreign_waypoints or not self._count_endpoints(ctx, parent.info.key))
        )
        about = ATTACHED_FIELD, key[1], to.origin.cluster
        return {(str(info.object), *key): ClosedProblem.RelayClosed(info.where, *about) for info in relays}

    def _check(self, ctx: Context, service: str, problems: tuple[Diagnostic, ...]) -> dict[str, Diagnostic]:
        """Report a closed service only if peers would call it: it has Pods, or its waypoint is shared."""
        scoped = ctx.get(self._names.scoped, service)
        if scoped is None:
            return {}
        waypoint = ctx.get(self._names.scoped, scoped.waypoint)
        is_shared = waypoint is not None and waypoint.definition is not None
        return keyed([min(problems)]) if is_shared or self._count_endpoints(ctx, scoped.info.key) else {}
