"""Corrects the routes of each name by what istiod gets (`--mode=addon`), for status, pages and `explain`.

`Routing` says what should happen. But istiod always uses our ready Pods, and a mirror has only whole Pods.
"""

from collections.abc import Mapping

from msgspec.structs import replace

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.exports.past_waypoints import PastWaypoints
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.names.global_names import Definition
from peerd.derive.routing.calls import Calls
from peerd.model.address import LoadBalancing, Mode
from peerd.model.record import shared
from peerd.model.routing import WHOLE, ClusterRoute, Reason, Route

Shares = Collection[str, tuple[tuple[str, int], ...]]
"""The weight that each cluster has in the mirrors, by the resource name of a name."""

_USUAL = Route()


class IstiodRoutes:
    """Its tables replace those of `UnusualRoutes`. Only a steered name has numbers that follow its Pods."""

    def __init__(
        self, engine: Engine, given: GivenNames, calls: Calls, shares: Shares, past: PastWaypoints
    ) -> None:
        self._cluster = given.settings.cluster_id
        self._names = given.global_services
        self._hostnames = given.hostnames.table
        self._flags = given.inputs.istiod
        self._routing = calls.routing
        self._meant = calls.unusual.by_name
        self._farther = calls.nearness.farther
        self._uptake = calls.uptake
        self._last_callers = past.last_callers
        self.shares = shares
        joined = (self._meant, self._routing.plans, self._hostnames, self._farther, shares)
        self.by_name = engine.derive("routes in istiod", self._names.definitions, self._routes, joined=joined)
        self.table = engine.derive_many("routes in istiod by link", self.by_name, _by_link)

    def _routes(
        self, ctx: Context, key: str, definitions: tuple[Definition, ...]
    ) -> tuple[ClusterRoute, ...] | None:
        service = f"{definitions[0].namespace}/{definitions[0].name}"
        own = self._routing.own(ctx, service, key)
        clusters = {"": self._cluster} | {found.peer: found.cluster for found in definitions}
        routes = dict.fromkeys(clusters, _USUAL) | {to.peer: to.route for to in ctx.same(self._meant) or ()}
        if own is Reason.WAYPOINT_DOWN:  # the calls follow the waypoint's own Service
            routes |= self._round_trips(ctx, service, key, routes)
            routes |= self._gaps(ctx, clusters, routes, by_waypoint=False)
            return tuple(replace(to, route=routes[to.peer]) for to in ctx.same(self._meant) or ()) or None
        called = [link for link in clusters if link and routes[link].is_called]
        near = {link for link in called if ctx.get(self._names.flat_imports, (link, service)) is not None}
        serves, flags = own is Reason.SERVING, ctx.get(self._flags, ONLY)
        mirrored = ctx.same(self.shares)
        weights = dict(mirrored or ())
        is_mirrored, waiting = True, list[str]()
        if flags is None or flags.safe:
            is_mirrored, waiting = self._way(ctx, key, called, near, serves=serves)
            waiting += [link for link in ctx.same(self._farther) or () if clusters[link] not in weights]
        for link in called:
            if link in waiting:
                routes[link] = Route(Reason.FARTHER, routes[link].share)
                weights.pop(clusters[link], None)
            elif is_mirrored and clusters[link] not in weights:
                is_small = _is_below_one_pod(routes[link], routes[""], weights.get(self._cluster, 0))
                routes[link] = Route(Reason.SMALL_SHARE if is_small else Reason.LEFT_OUT, 0)
        in_mirrors = {link: cluster for link, cluster in clusters.items() if is_mirrored or link not in near}
        by_waypoint = self._routing.has_waypoint(ctx, key)
        for link, route in self._gaps(ctx, in_mirrors, routes, by_waypoint=by_waypoint).items():
            routes[link] = replace(route, last=route.last and not serves)
            weights[clusters[link]] = weights.get(clusters[link], 0) if route.share else 0
        if ctx.same(self._routing.plans) is not None:
            parts = {
                link: weights.get(cluster, 0) if is_mirrored else routes[link].part or 0
                for link, cluster in clusters.items()
            }
            routes |= _with_parts(routes, parts)
        return _unusual(clusters, routes)

    def _round_trips(
        self, ctx: Context, service: str, key: str, routes: Mapping[str, Route]
    ) -> dict[str, Route]:
        """Return new routes if a peer without Pods stands in for our waypoint, and calls our Pods."""
        links = ctx.get(self._last_callers, service) or ()
        trips = {
            link: route
            for link, route in self._routing.stand_ins(ctx, service, key).items()
            if link in links and route.is_called and routes.get(link, _USUAL).reason is Reason.NO_ENDPOINTS
        }
        return trips | {"": replace(routes[""], last=False)} if trips else {}

    def _way(
        self, ctx: Context, key: str, called: list[str], near: set[str], *, serves: bool
    ) -> tuple[bool, list[str]]:
        """Return whether the Pods of mirrors carry a name's calls, and the links that istiod leaves idle.

        For a global name, this follows from the ServiceEntry that `GlobalDetours` makes.
        """
        if (info := ctx.same(self._hostnames)) is not None:
            return True, _farther(info.service.load_balancing, called, near, serves=serves)
        if serves:  # the ServiceEntry of a global name selects only our Pods
            return False, [*called]
        if self._routing.has_waypoint(ctx, key):  # it calls WorkloadEntries
            return False, []
        # So do ztunnels on our network, and they take no detour then.
        return not near, [link for link in called if near and link not in near]

    def _gaps(
        self, ctx: Context, clusters: Mapping[str, str], routes: Mapping[str, Route], *, by_waypoint: bool
    ) -> dict[str, Route]:
        """Return new routes for those called *clusters* whose mirror an istiod in use has not taken."""
        called = [link for link in routes if link and routes[link].is_called]
        gaps = {
            link: self._uptake.gap(ctx, clusters[link], by_waypoint=by_waypoint) if link in clusters else None
            for link in called
        }
        lost = Route(Reason.NOT_TAKEN, 0, last=all(gap is Reason.NOT_TAKEN for gap in gaps.values()))
        return {
            link: lost if gap is Reason.NOT_TAKEN else replace(routes[link], reason=gap)
            for link, gap in gaps.items()
            if gap is not None and (gap is Reason.NOT_TAKEN or not routes[link].last)
        }


def _unusual(clusters: Mapping[str, str], routes: Mapping[str, Route]) -> tuple[ClusterRoute, ...] | None:
    links = (link for link in clusters if routes[link] != _USUAL)
    return tuple(shared(ClusterRoute(clusters[link], link, routes[link])) for link in links) or None


def _by_link(
    _ctx: Context, key: str, routes: tuple[ClusterRoute, ...]
) -> dict[tuple[str, str], ClusterRoute]:
    return {(key, to.peer): to for to in routes}


def _farther(
    balancing: LoadBalancing | None, called: list[str], near: set[str], *, serves: bool
) -> list[str]:
    """Return the links that a Service's own settings leave idle. Each preference begins with the network."""
    mode = (balancing or LoadBalancing()).mode
    if mode is Mode.STRICT:
        return [*called]
    return [link for link in called if link not in near] if mode is Mode.FAILOVER and (serves or near) else []


def _is_below_one_pod(theirs: Route, ours: Route, our_pods: int) -> bool:
    return bool(our_pods and theirs.part and ours.part and theirs.part * our_pods < ours.part)


def _with_parts(routes: Mapping[str, Route], weights: Mapping[str, float]) -> dict[str, Route]:
    """Return the routes of a steered name that have a weight, each with its real part of the calls."""
    total = sum(weights.values())
    return {
        link: replace(routes[link], share=routes[link].share or WHOLE, part=weight / total)
        for link, weight in weights.items()
        if weight and (routes[link].part is not None or not routes[link].share)
    }
