"""Checks that the backends of a global Service's routes get endpoints that work (`--mode=addon`)."""

from collections.abc import Iterator

from peerd.derive.attachments.protections import ATTACHED_FIELD
from peerd.derive.attachments.routes import Area, Backend, TrafficObject
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import SERVICE
from peerd.derive.problems import keyed, some_of
from peerd.derive.routing.assignment import LoadAssignment, NameFacts
from peerd.derive.routing.decision import Routing
from peerd.derive.routing.traffic_distribution import localities_of
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import RouteStatus
from peerd.model.problems.addon import AddonProblem
from peerd.model.routing import Effect, Reason, Route


class Backends:
    """Keeps the state of each ordinary name's routes in `table`, and their problems in `diagnostics`.

    The routes of an ingress gateway count if they lead to a subset.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        routing: Routing,
        assignments: Collection[str, LoadAssignment],
    ) -> None:
        self._by_host, self._routing, self._assignments = given.hostnames.by_host, routing, assignments
        self._mesh = given.mesh
        routed = engine.filter("names with routes", (assignments,), lambda to: bool(to.name.traffic_rules))
        self.table = engine.derive("status of routes", routed, self._status)
        self.diagnostics = engine.derive_many("backends without peers", routed, self._check)

    def _status(self, ctx: Context, key: str, assignment: LoadAssignment) -> RouteStatus:
        """Return what a hostname's routes do: send all requests elsewhere, or to an unusable backend."""
        name = assignment.name
        routes = [route for route in name.attached_rules if route.rules and name.has_waypoint]
        backends = [to for route in routes for to in route.backends if to.weight]
        is_diverted = bool(backends) and all(to.host != key.partition("/")[2] for to in backends)
        diverted_by = some_of(map(str, routes)) if is_diverted else ""
        if name.override_routes:  # while our waypoint is down, those of peers run their own routes
            return RouteStatus(diverted_by)
        is_idle = is_diverted and all(self._unusable_peers(ctx, to) == {} for to in backends)
        for route, to in _routes_and_backends(key, assignment):
            if not self._is_from_owner(ctx, route, name):
                continue
            lost = self._unusable_peers(ctx, to) if to.weight and (to.subset or route in routes) else None
            if lost or (lost is not None and to.subset):
                cause = _describe(lost) or "no cluster has a ready endpoint there"
                return RouteStatus(diverted_by, is_idle, f"{route} leads to {to}, but {cause}")
        return RouteStatus(diverted_by, is_idle)

    def _is_from_owner(self, ctx: Context, route: TrafficObject, name: NameFacts) -> bool:
        """Return whether a route comes from the Service's owner, or from the mesh's operator.

        Any namespace can write a route that fails. That must not show as a fault of the Service.
        """
        return name.is_from_owner(route, self._mesh.of(ctx).config.root_namespace)

    def _resolve(self, ctx: Context, backend: Backend) -> tuple[LoadAssignment | None, Area | None]:
        """Return the assignment of a route's backend, and the cluster or locality that its subset selects.

        The first is None if no peer serves the backend. The second is None for a subset by labels of Pods,
        which peers do not send.
        """
        namespace = backend.host.partition(".")[2].partition(".")[0]
        assignment = ctx.get(self._assignments, f"{namespace}/{backend.host}")
        rules = () if assignment is None else reversed(assignment.name.traffic_rules)  # its own rules win
        subsets = dict(subset for rule in rules for subset in rule.subsets) | {"": Area()}
        return assignment if assignment and assignment.peers else None, subsets.get(backend.subset)

    def _unusable_peers(self, ctx: Context, backend: Backend) -> dict[str, Route] | None:
        """Return None if Envoys have a working endpoint for a backend, or else the peers that they lack.

        These have matching Pods that Envoys do not get. Each comes with the route that says why.
        """
        assignment, area = self._resolve(ctx, backend)
        if assignment is None or area is None:
            return {} if self._routing.is_idle(ctx, backend.host) else None
        name, lost = assignment.name, {}
        has_ours = any(area.has(pods.locality, name.cluster, pods.network) for pods in name.local_endpoints)
        if has_ours or (name.serves_locally and not backend.subset):
            return None
        for peer in assignment.peers:
            where, route = (peer.cluster, peer.facts.imported.origin.network), assignment.route(peer.link)
            works = peer.route.effect is not Effect.FAILING and peer.facts.sync_gap is not Reason.NOT_TAKEN
            if (
                works
                and not peer.envoys_lack_family
                and any(area.has(place, *where) for place in peer.envoy_localities)
            ):
                return None
            if any(area.has(place, *where) for place in localities_of(peer.facts.imported)):
                lost[peer.cluster] = Route(Reason.LEFT_OUT) if route.reason is Reason.SERVING else route
        return lost

    def _check(self, ctx: Context, key: str, assignment: LoadAssignment) -> dict[str, Diagnostic]:
        """Return the problems of all backends that the routes of a hostname lead to."""
        problems: dict[str, Diagnostic] = {}
        for route, backend in _routes_and_backends(key, assignment) if assignment.peers else ():
            where = f"Service/{assignment.name.service}"
            if not self._is_from_owner(ctx, route, assignment.name):
                where = f"Namespace/{route.key.partition('/')[0]}"
            about = where, ATTACHED_FIELD, str(route), str(backend)
            problems |= keyed(self._problems(ctx, backend, about), f"{route} {backend}")
        return problems

    def _problems(
        self, ctx: Context, backend: Backend, about: tuple[str, str, str, str]
    ) -> Iterator[Diagnostic]:
        """Yield the problems of one backend: it has no endpoint, stays local, or its subset misses peers."""
        (assignment, area), lost = self._resolve(ctx, backend), self._unusable_peers(ctx, backend)
        is_service = any(info.source == SERVICE for info in ctx.find(self._by_host, backend.host))
        if assignment is not None and area is not None:
            if area.network and any(
                peer.envoy.sidecar_pods and not peer.is_direct for peer in assignment.peers
            ):
                yield AddonProblem.SubsetMissesSidecars(*about)  # mirrors rename their network
            healthy = {
                cluster: route for cluster, route in (lost or {}).items() if route.effect is Effect.NONE
            }
            if backend.subset and backend.weight and healthy:
                yield AddonProblem.SubsetGetsNoCalls(*about, _describe(healthy))
        elif lost is None and backend.subset:
            yield AddonProblem.RouteStaysHere(*about)
        elif backend.weight and is_service:
            yield (AddonProblem.BackendStaysHere if lost is None else AddonProblem.RouteHasNoEndpoint)(*about)


def _routes_and_backends(key: str, assignment: LoadAssignment) -> list[tuple[TrafficObject, Backend]]:
    """Return each route that concerns a hostname, paired with each of its backends that does.

    These are all backends of its own routes, and the hostname itself in the routes of ingress gateways.
    """
    host, name = key.partition("/")[2], assignment.name
    ends = ((route, to) for route in name.traffic_rules for to in route.backends)
    return [(route, to) for route, to in ends if route in name.attached_rules or to.host == host]


def _describe(lost: dict[str, Route]) -> str:
    """Return words that say for each cluster why it gets no calls, such as "west is drained"."""
    return some_of(f"{cluster} {route.reason.text}" for cluster, route in lost.items())
