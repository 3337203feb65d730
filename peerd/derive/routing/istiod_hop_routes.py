"""The routes of the local hop for the proxies of an istiod (`--mode=addon`).

The hop chooses the cluster again, with the shares that the mirrors would have without it. ztunnels and Envoys
have their own routes, because the hop must send neither to a cluster that it could not call directly.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.exports.past_waypoints import PastWaypoints
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.names.global_names import GlobalName
from peerd.derive.routing.calls import Calls
from peerd.derive.routing.hop_attempts import Candidate, choices, own_candidate, peer_candidate
from peerd.derive.routing.istiod_routes import Shares
from peerd.derive.routing.ranks import rank_of
from peerd.derive.routing.weights import weight_of
from peerd.model.federation import count_healthy
from peerd.model.hop import OWN_CLUSTER, HopChoice, HopRoute
from peerd.model.routing import Reason, Route


class IstiodHopRoutes:
    """`table` has the routes by `<host>:<port>`."""

    def __init__(
        self, engine: Engine, given: GivenNames, calls: Calls, shares: Shares, past: PastWaypoints
    ) -> None:
        self._names = given.global_services
        self._hop = calls.hop_names.table
        self._targets = calls.hop
        self._routing = calls.routing
        self._exports = calls.exports.table
        self._steering = calls.steering.table
        self._farther = calls.nearness.farther
        self._shares = shares
        self._last_callers = past.last_callers
        self._returns = past.returns
        joined = (self._steering, self._farther, self._hop, shares)
        self.table = engine.derive_many("routes of the hop", calls.hop.names, self._routes, joined=joined)

    def _routes(self, ctx: Context, key: str, name: GlobalName) -> dict[str, HopRoute]:
        if self._names.is_closed(ctx, key):
            return {}
        imports = [
            to for to in self._names.imports_of(ctx, key) if ctx.get(self._targets.known, to.origin.peer)
        ]
        routes = [(to, self._routing.route(ctx, to, key)) for to in imports]
        has_waypoint = self._routing.has_waypoint(ctx, key)
        own = list(self._own(ctx, name, has_waypoint=has_waypoint))
        hop = ctx.same(self._hop)
        usable = [(to, route) for to, route in routes if hop is not None and to.origin.peer in hop.usable]
        if not usable and not own:  # our Pods have just returned, and some callers do not know that yet
            usable = [(to, route) for to, route in routes if route.reason is Reason.STANDBY]
        mirrored = ctx.same(self._shares)
        weights = self._weights(ctx, usable, dict(mirrored or ()))
        of_ztunnels = self._line(ctx, (to for to, _ in usable), weights, own), weights
        admitting = (to for to, _ in usable if to.admits_envoys(behind_our_waypoint=has_waypoint))
        of_envoys = self._line(ctx, admitting, weights, own), weights
        if has_waypoint:
            stand_ins = list(self._stand_ins(ctx, name, imports))
            weights = self._weights(ctx, stand_ins, {})
            of_ztunnels = self._line(ctx, (to for to, _ in stand_ins), weights, ()), weights
        return {
            f"{name.host}:{port}": _route(_on_port(port, *of_ztunnels), _on_port(port, *of_envoys))
            for port in sorted({port.number for to in imports for port in to.service.ports})
        }

    def _own(self, ctx: Context, name: GlobalName, *, has_waypoint: bool) -> Iterator[Candidate]:
        """Yield this cluster, if a retry can come back through our gateway, straight to our own Pods."""
        service = f"{name.namespace}/{name.name}"
        if self._routing.own(ctx, service, name.key) is not Reason.SERVING:
            return
        export = ctx.get(self._exports, service)
        is_straight = not has_waypoint or ctx.get(self._returns, service)
        if export and export.capacity and is_straight and ctx.get(self._targets.known, OWN_CLUSTER):
            yield own_candidate(export)

    def _stand_ins(
        self, ctx: Context, name: GlobalName, imports: Sequence[Import]
    ) -> Iterator[tuple[Import, Route]]:
        """Yield the peers that may replace our waypoint. ztunnels ask for a name behind it only for that."""
        service = f"{name.namespace}/{name.name}"
        routes = self._routing.stand_ins(ctx, service, name.key)
        call_back = ctx.get(self._last_callers, service) or ()
        for to in imports:
            reaches_pods = count_healthy(to.service.capacity) or to.origin.peer in call_back
            if (
                to.refusal
                or to.is_closed(name.key)
                or to.service.protection.only_by_grant
                or not reaches_pods
            ):
                continue
            route = routes.get(to.origin.peer, Route(share=0))
            if route.share or to.replaces_waypoint:
                yield to, route

    def _weights(
        self, ctx: Context, routes: Sequence[tuple[Import, Route]], mirrored: dict[str, int]
    ) -> Counter[str]:
        """Return the weights of the clusters whose links take the hop. Not each name is *mirrored*."""
        routes = [(to, route) for to, route in routes if self._targets.links.host(ctx, to.origin.peer)]
        if any(to.origin.cluster in mirrored for to, _ in routes):
            return Counter({to.origin.cluster: mirrored.get(to.origin.cluster, 0) for to, _ in routes})
        farther = ctx.same(self._farther) or ()
        return Counter(
            {to.origin.cluster: weight_of(to, route) for to, route in routes if to.origin.peer not in farther}
        )

    def _line(
        self, ctx: Context, imports: Iterable[Import], weights: Counter[str], own: Iterable[Candidate]
    ) -> list[Candidate]:
        peers = (
            peer_candidate(to, rank, ctx.same(self._steering), waits=not weights[to.origin.cluster])
            for to in imports
            if (rank := rank_of(to)) is not None
        )
        return sorted((*own, *peers))


def _on_port(port: int, line: Sequence[Candidate], weights: Counter[str]) -> tuple[HopChoice, ...]:
    return choices([to for to in line if port in to.ports], weights)


def _route(of_ztunnels: tuple[HopChoice, ...], of_envoys: tuple[HopChoice, ...]) -> HopRoute:
    return HopRoute(of_ztunnels, of_envoys=None if of_envoys == of_ztunnels else of_envoys)
