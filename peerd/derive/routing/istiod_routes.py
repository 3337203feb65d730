"""Corrects the routes of each name by what istiod gets (`--mode=addon`), for status, pages and `explain`.

`Routing` says what should happen. But istiod always uses our ready Pods, and a mirror has only whole Pods.
"""

from collections.abc import Mapping

from msgspec.structs import replace

from peerd.derive.combined.given_names import GivenNames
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
    """`by_name` replaces that of `UnusualRoutes`. Only a steered name has numbers that follow its Pods."""

    def __init__(self, engine: Engine, given: GivenNames, calls: Calls, shares: Shares) -> None:
        self._cluster = given.settings.cluster_id
        self._names = given.global_services
        self._hostnames = given.hostnames.table
        self._flags = given.inputs.istiod
        self._routing = calls.routing
        self._meant = calls.unusual.by_name
        self._farther = calls.nearness.farther
        self.shares = shares
        joined = (self._meant, self._routing.plans, self._hostnames, self._farther, shares)
        self.by_name = engine.derive("routes in istiod", self._names.definitions, self._routes, joined=joined)

    def _routes(
        self, ctx: Context, key: str, definitions: tuple[Definition, ...]
    ) -> tuple[ClusterRoute, ...] | None:
        service = f"{definitions[0].namespace}/{definitions[0].name}"
        own = self._routing.own(ctx, service, key)
        if own is Reason.WAYPOINT_DOWN:  # the calls follow the waypoint's own Service
            return ctx.same(self._meant)
        clusters = {"": self._cluster} | {found.peer: found.cluster for found in definitions}
        routes = dict.fromkeys(clusters, _USUAL) | {to.peer: to.route for to in ctx.same(self._meant) or ()}
        called = [link for link in clusters if link and routes[link].is_called]
        near = {link for link in called if ctx.get(self._names.flat_imports, (link, service)) is not None}
        serves, flags = own is Reason.SERVING, ctx.get(self._flags, ONLY)
        info, weights = ctx.same(self._hostnames), dict(ctx.same(self.shares) or ())
        waiting: list[str]
        if flags is not None and not flags.safe:
            is_mirrored, waiting = True, []
        elif info is not None:
            is_mirrored, waiting = True, _farther(info.service.load_balancing, called, near, serves=serves)
        elif serves:  # the ServiceEntry of a global name selects only our Pods
            is_mirrored, waiting = False, called
        elif self._routing.has_waypoint(ctx, key):  # it calls WorkloadEntries
            is_mirrored, waiting = False, []
        else:  # so do ztunnels on our network, and they take no detour then
            is_mirrored, waiting = not near, [link for link in called if near and link not in near]
        if flags is None or flags.safe:
            farther = ctx.same(self._farther) or ()
            waiting = [*waiting, *(link for link in farther if clusters[link] not in weights)]
        for link in called:
            if link in waiting:
                routes[link] = Route(Reason.FARTHER, routes[link].share)
                weights.pop(clusters[link], None)
            elif is_mirrored and clusters[link] not in weights:
                is_small = _is_below_one_pod(routes[link], routes[""], weights.get(self._cluster, 0))
                routes[link] = Route(Reason.SMALL_SHARE if is_small else Reason.LEFT_OUT, 0)
        if ctx.same(self._routing.plans) is not None:
            parts = {
                link: weights.get(cluster, 0) if is_mirrored else routes[link].part or 0
                for link, cluster in clusters.items()
            }
            routes |= _with_parts(routes, parts)
        unusual = (link for link in clusters if routes[link] != _USUAL)
        return tuple(shared(ClusterRoute(clusters[link], link, routes[link])) for link in unusual) or None


def _farther(
    balancing: LoadBalancing | None, called: list[str], near: set[str], *, serves: bool
) -> list[str]:
    """Return the links that a Service's own settings leave idle. Each preference begins with the network."""
    mode = (balancing or LoadBalancing()).mode
    if mode is Mode.STRICT:
        return called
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
