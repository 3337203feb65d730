"""Finds the waypoints of peers that our gateway refuses, because their routes would pass a policy (addon).

A peer's summary lists the routes of other namespaces that lead to a service: its foreign parents
(waypoint_pairs.py). Our summary announces which of their waypoints we refuse. Only then does the peer let its
other Envoys call us. So we announce a refusal only if it holds under each hostname of the service.
"""

from collections import Counter
from collections.abc import Iterable

from peerd.derive.combined.global_services import GlobalServices
from peerd.derive.exports.summaries import Summaries
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Context, Engine
from peerd.limits import REFUSED_WAYPOINTS, hit
from peerd.model.audience import Audience
from peerd.model.federation import FederatedService
from peerd.model.gateway_config import PAST_WAYPOINT, GatewayCluster, RefusedWaypoint
from peerd.model.protection import grant_for


class ForeignWaypoints:
    """Keeps the waypoints in `refused`, and what peers are told in `announced`, by `<namespace>/<name>`."""

    def __init__(self, engine: Engine, names: GlobalServices, exports: Summaries) -> None:
        self._names, self._exports = names, exports
        self._alias_users = engine.aggregate(
            "exports of each alias", (exports.table,), lambda _key, to: [(alias, 1) for alias in to.aliases]
        )
        routed = engine.index("imports with foreign parents", names.guarded_imports, _if_foreign_parent)
        self.refused = engine.derive("refused foreign waypoints", routed, self._refused)
        self.announced = engine.derive("announced refusals of waypoints", self.refused, self._announced)

    def alias_clusters(
        self, ctx: Context, export: FederatedService, port: int, endpoints: str
    ) -> dict[str, GatewayCluster]:
        """Return the records that carry the refusals for a service's aliases. No grant covers an alias."""
        if not (refused := ctx.get(self.refused, export.resource_name)):
            return {}
        names = (f"{PAST_WAYPOINT}{alias}:{port}" for alias in self._aliases(ctx, export))
        return {name: GatewayCluster(name, endpoints, Audience(), refused=refused) for name in names}

    def _aliases(self, ctx: Context, export: FederatedService) -> tuple[str, ...]:
        """Return the aliases under which we can refuse a waypoint: those that no other export has."""
        users = ((alias, ctx.get(self._alias_users, alias)) for alias in export.aliases)
        return tuple(alias for alias, total in users if total is not None and total.amount == 1)

    def _refused(
        self, ctx: Context, service: str, imports: tuple[Import, ...]
    ) -> tuple[RefusedWaypoint, ...] | None:
        """Return the waypoints with unsafe routes to *service*, of the clusters that the gateway knows."""
        scoped = ctx.get(self._names.scoped, service)
        if scoped is None:
            return None
        verdicts = {to.origin.cluster: self._names.rollouts.judge(ctx, scoped, to) for to in imports}
        refused = {
            RefusedWaypoint(identity, peer.issuer, hides_callers=True, cluster=peer.cluster, is_foreign=True)
            for peer in self._exports.audiences.among(ctx, set(verdicts)).clusters
            for parent in verdicts[peer.cluster].foreign
            for identity in parent.foreign_waypoints
        }
        return tuple(sorted(refused)) or None

    def _announced(
        self, ctx: Context, service: str, refused: tuple[RefusedWaypoint, ...]
    ) -> tuple[int, ...] | None:
        """Return the value of `Protection.refused_waypoints`."""
        export = ctx.get(self._exports.table, service)
        if export is None or self._aliases(ctx, export) != export.aliases:
            return None
        waypoints = sorted({(each.cluster, each.identity) for each in refused})
        if len(waypoints) > REFUSED_WAYPOINTS.value:
            hit(REFUSED_WAYPOINTS)  # the clusters that have the most are left out first
            counts = Counter(cluster for cluster, _ in waypoints)
            waypoints.sort(key=lambda each: counts[each[0]])
        return tuple(sorted(grant_for(*each) for each in waypoints[: REFUSED_WAYPOINTS.value]))


def _if_foreign_parent(key: tuple[str, str], imported: Import) -> Iterable[str]:
    parents = imported.service.protection.route_parents
    return key[1:] if any(each.foreign_waypoints for each in parents) else ()
