"""Closes a service whose waypoint would pass other clusters' requests on past a peer's `export-to` (addon).

Say west exports `reviews` only to east. East's waypoint cannot tell north's requests from local ones. While
east has a ready Pod, the waypoint therefore does not call west (peer_waypoints.py). Without one it must, so
east's gateway then admits nobody. The same holds for a service whose routes lead to `reviews`. But if that is
a foreign parent (waypoint_pairs.py), its Pods keep nobody from west, so it is closed although it has some.

West announces the clusters that it admits. A service that admits no others cannot lead anybody past that
list, and stays open.
"""

from collections.abc import Callable

from peerd.derive.attachments.protections import ATTACHED_FIELD
from peerd.derive.attachments.waypoint_pairs import GuardedService
from peerd.derive.exports.audiences import Audiences
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.routed_pods import RoutedOffer
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import ServiceInfo
from peerd.derive.problems import keyed
from peerd.limits import ADMITTED_CLUSTERS, hit
from peerd.model.audience import Audience
from peerd.model.bridge import Bridge
from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.waypoints import ClosedProblem
from peerd.model.protection import grant_for
from peerd.model.record import shared


def admitted_clusters(audience: Audience) -> tuple[int, ...]:
    """Return how a summary announces *audience*. A peer can recognise only clusters whose CA it knows."""
    if len(audience.clusters) > ADMITTED_CLUSTERS.value:
        hit(ADMITTED_CLUSTERS)
    listed = audience.clusters[: ADMITTED_CLUSTERS.value]
    return shared(tuple(sorted(grant_for(each.cluster, each.issuer) for each in listed)))


class Relays:
    """Finds the services that must close. `closed` has their problems, by `<namespace>/<name>`.

    `restricted` has the imports that only chosen clusters may call. `Summaries` passes two of its methods.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenWorkloads,
        audiences: Audiences,
        bridges: Collection[str, Bridge],
        *,
        routed: Collection[str, RoutedOffer],
        count_endpoints: Callable[[Context, str], int],
        is_waypoint_down: Callable[[Context, ServiceInfo], bool],
    ) -> None:
        self._names, self._audiences, self._bridges = given.global_services, audiences, bridges
        self._count_endpoints, self._is_waypoint_down = count_endpoints, is_waypoint_down
        self._routed = routed
        imports = (self._names.offers,) if given.settings.mode.has_istiod else ()
        self.restricted = engine.filter(
            "restricted imports", imports, lambda to: to.service.protection.restricted
        )
        relays = engine.derive_many("services that would relay", self.restricted, self._relays)
        self.closed = engine.index("relays by service", relays, lambda key, _problem: key[:1])
        self.diagnostics = engine.derive_many("problems of relays", self.closed, self._check)

    def would_relay(self, ctx: Context, info: ServiceInfo, imported: Import) -> bool:
        """Return whether the waypoint of *info* could relay a third cluster's calls to a restricted peer."""
        return self._relays_others(ctx, info, imported, ())

    def would_pass_list(self, ctx: Context, info: ServiceInfo, imported: Import) -> bool:
        """Return whether it could relay those of a cluster that the peer has not announced to admit."""
        return self._relays_others(ctx, info, imported, imported.service.protection.admitted_clusters)

    def _relays_others(self, ctx: Context, info: ServiceInfo, to: Import, admitted: tuple[int, ...]) -> bool:
        """Return whether the waypoint of *info* has callers besides the peer and the *admitted* clusters."""
        if not to.service.protection.restricted or not info.service.has_waypoint:
            return False
        scoped = ctx.get(self._names.scoped, str(info.object))
        if scoped is None or scoped.definition is None:
            return False
        audience = self._audiences.of(ctx, scoped) or ctx.get(self._audiences.importers, ONLY)
        has_bridge = ctx.get(self._bridges, str(info.object)) is not None
        if audience is None or (audience.open_to_sidecars and has_bridge):
            return True
        # One common CA is enough, because clusters learn of a renewed CA at different times.
        known = (each for each in audience.clusters if grant_for(each.cluster, each.issuer) in admitted)
        return not set(audience.names) <= {to.origin.cluster, *(each.cluster for each in known)}

    def _relays(self, ctx: Context, key: tuple[str, str], to: Import) -> dict[tuple[str, ...], Diagnostic]:
        """Return a problem for each local service that must close because of one restricted import."""
        if to.service.protection.enforced.allows_gaps or not (hosts := self._called_hosts(ctx, key, to)):
            return {}
        parents = self._names.pairs.parents_of_import(ctx, to.service)
        relays = [parent.info for parent in parents if self._sends_to(ctx, parent, hosts)]
        own = ctx.get(self._names.scoped, key[1])
        if own is not None and not self._count_endpoints(ctx, own.info.key):
            relays.append(own.info)
        about = ATTACHED_FIELD, key[1], to.origin.cluster
        return {
            (str(info.object), *key): ClosedProblem.RelayClosed(info.where, *about)
            for info in relays
            if self.would_pass_list(ctx, info, to)
        }

    def _called_hosts(self, ctx: Context, key: tuple[str, str], to: Import) -> set[str]:
        """Return the hostnames by which our Envoys may get endpoints of a restricted peer now."""
        theirs = to.service
        if not (theirs.capacity or theirs.sidecars or to.is_direct):
            return set()
        ordinary = ctx.get(self._names.taken_over, key)
        hosts = {theirs.global_host, *to.aliases, *([ordinary.host] if ordinary else [])}
        own = ctx.get(self._names.scoped, key[1])
        if own is None or own.definition is None:
            return hosts
        info = own.info
        stands_by = self.would_relay(ctx, info, to) or (info.service.has_waypoint and theirs.waypoint)
        if stands_by and self._count_endpoints(ctx, info.key) and not self._is_waypoint_down(ctx, info):
            return hosts - {info.service.hostname, own.definition.host, *own.aliases}
        return hosts

    def _sends_to(self, ctx: Context, parent: GuardedService, hosts: set[str]) -> bool:
        """Return whether a route parent leads to one of *hosts*, and its Pods do not keep the peer away."""
        if hosts.isdisjoint(parent.backends):
            return False
        return bool(parent.enforcement.foreign_waypoints) or not self._count_endpoints(ctx, parent.info.key)

    def _check(self, ctx: Context, service: str, problems: tuple[Diagnostic, ...]) -> dict[str, Diagnostic]:
        """Report a closed service only if peers would call it: it has Pods, backends or a shared waypoint."""
        scoped = ctx.get(self._names.scoped, service)
        if scoped is None:
            return {}
        waypoint = ctx.get(self._names.scoped, scoped.waypoint)
        is_shared = waypoint is not None and waypoint.definition is not None
        has_backends = ctx.get(self._routed, service) is not None
        return (
            keyed([min(problems)])
            if is_shared or has_backends or self._count_endpoints(ctx, scoped.info.key)
            else {}
        )
