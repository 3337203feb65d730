"""Computes the routes of the hop, the local east-west gateway, for istiod's proxies (`--mode=addon`).

The hop chooses the cluster again, with the weights that the mirrors would have without it. ztunnels and
Envoys have their own routes, because the hop must send neither to a cluster that it could not call directly.
"""

from collections import Counter
from collections.abc import Iterator, Sequence

from peerd.addon.routing.assignment import LoadAssignment, NameFacts
from peerd.addon.routing.decision import FINER
from peerd.addon.routing.tables import IstiodTables
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.names.global_names import GlobalName
from peerd.model.federation import FederatedService, count_healthy
from peerd.model.hop import HopChoice, HopRoute
from peerd.model.routing import OWN_CLUSTER, WHOLE, CallShare, Reason
from peerd.routing.hop_attempts import hop_candidates, weighted_choices
from peerd.routing.weights import weight_of


class IstiodHopRoutes:
    """Keeps the hop's routes in `table`, by `<host>:<port>`."""

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        tables: IstiodTables,
        assignments: Collection[str, LoadAssignment],
    ) -> None:
        self._names = given.global_services
        self._targets = tables.hop
        self._routing = tables.routing
        self._exports, self._pod_policies = tables.exports.table, tables.pod_policies
        self._steering = tables.steering.table
        self._assignments = assignments
        self._past, self._closed_pods = tables.past, tables.pod_policies.closed.table
        joined = (self._steering, assignments)
        self.table = engine.derive_many("routes of the hop", tables.hop.names, self._routes, joined=joined)

    def _routes(self, ctx: Context, key: str, name: GlobalName) -> dict[str, HopRoute]:
        """Return the hop's route for each port of a hostname, with choices for ztunnels and for Envoys."""
        assignment = ctx.same(self._assignments)
        if assignment is None or self._names.is_closed(ctx, key):
            return {}
        has_waypoint = assignment.name.has_waypoint
        peers = [to for to in assignment.peers if to.has_room and ctx.get(self._targets.known, to.link)]
        imports = [peer.facts.imported for peer in peers]
        own = self._local_export(ctx, assignment.name)
        usable = [peer for peer in peers if peer.facts.can_use_hop]
        if not usable and not own:  # our Pods have just returned, and some callers do not know that yet
            usable = [peer for peer in peers if peer.call_share.reason is Reason.STANDBY]
        of_envoys = [(to.facts.imported, to.weight) for to in usable if to.envoy.is_eligible]
        of_ztunnels = [(to.facts.imported, to.ztunnel_weight) for to in usable]
        if has_waypoint:
            of_ztunnels = list(self._failovers(ctx, name, imports))
        routes = {}
        for port in sorted({port.number for to in imports for port in to.service.ports}):
            usual = self._choices(ctx, port, None if has_waypoint else own, of_ztunnels)
            other = self._choices(ctx, port, own, of_envoys)
            routes[f"{name.host}:{port}"] = HopRoute(usual, of_envoys=None if other == usual else other)
        return routes

    def _local_export(self, ctx: Context, name: NameFacts) -> FederatedService | None:
        """Return the local export, if a retry can come back through our gateway, straight to its Pods."""
        export = ctx.get(self._exports, name.service) if name.serves_locally else None
        is_straight = not name.has_waypoint or ctx.get(self._past.returns, name.service)
        is_closed = ctx.get(self._closed_pods, name.service) is not None
        has_way = is_straight and ctx.get(self._targets.known, OWN_CLUSTER)
        return export if export and export.capacity and has_way and not is_closed else None

    def _failovers(
        self, ctx: Context, name: GlobalName, imports: Sequence[Import]
    ) -> Iterator[tuple[Import, int]]:
        """Yield the peers whose waypoint may replace the local one for a hostname, each with its weight.

        ztunnels ask the hop for a hostname behind a waypoint only when they call a peer's waypoint.
        """
        service = f"{name.namespace}/{name.name}"
        call_shares = self._routing.waypoint_shares(ctx, service, name.key)
        call_back = ctx.get(self._past.last_callers, service) or ()
        is_split = any(0 < call_share.share < WHOLE for call_share in call_shares.values())
        for to in imports:
            reaches_pods = count_healthy(to.service.capacity) or to.origin.peer in call_back
            if (
                to.refusal
                or to.is_closed(name.key)
                or to.service.protection.only_by_grant
                or not reaches_pods
                or self._pod_policies.are_missing(ctx, to, name.key)
            ):
                continue
            call_share = call_shares.get(to.origin.peer, CallShare(share=0))
            if call_share.share or to.replaces_waypoint:
                yield to, weight_of(to, call_share, FINER if is_split else 1)

    def _choices(
        self, ctx: Context, port: int, own: FederatedService | None, peers: Sequence[tuple[Import, int]]
    ) -> tuple[HopChoice, ...]:
        """Return the hop's weighted choices among the clusters that serve *port*.

        A peer whose link does not use the hop gets only retries.
        """
        peers = [
            (to, weight if self._targets.links.host(ctx, to.origin.peer) else 0)
            for to, weight in peers
            if port not in to.closed_ports
        ]
        candidates = [to for to in hop_candidates(own, peers, ctx.same(self._steering)) if port in to.ports]
        return weighted_choices(candidates, Counter({to.origin.cluster: weight for to, weight in peers}))
