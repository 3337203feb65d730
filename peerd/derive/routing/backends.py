"""Whether the backends of a global Service's routes get endpoints that work (`--mode=addon`)."""

from collections.abc import Iterator

from peerd.derive.attachments.protections import ATTACHED_FIELD
from peerd.derive.attachments.routes import Area, Backend, TrafficObject
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import SERVICE
from peerd.derive.problems import keyed, some_of
from peerd.derive.routing.decision import Routing
from peerd.derive.routing.delivery import Delivery, NameFacts
from peerd.derive.routing.nearness import places_of
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import RouteStatus
from peerd.model.problems.addon import AddonProblem
from peerd.model.routing import Effect, Reason, Route


class Backends:
    """`table` has the ordinary names with routes. Those of an ingress count if they lead to a subset."""

    def __init__(
        self, engine: Engine, given: GivenNames, routing: Routing, deliveries: Collection[str, Delivery]
    ) -> None:
        self._by_host, self._routing, self._deliveries = given.hostnames.by_host, routing, deliveries
        self._mesh = given.mesh
        routed = engine.filter("names with routes", (deliveries,), lambda to: bool(to.name.traffic))
        self.table = engine.derive("status of routes", routed, self._status)
        self.diagnostics = engine.derive_many("backends without peers", routed, self._check)

    def _status(self, ctx: Context, key: str, delivery: Delivery) -> RouteStatus:
        name = delivery.name
        routes = [route for route in name.attached if route.rules and name.has_waypoint]
        backends = [to for route in routes for to in route.backends if to.weight]
        is_diverted = bool(backends) and all(to.host != key.partition("/")[2] for to in backends)
        diverted_by = some_of(map(str, routes)) if is_diverted else ""
        if name.overruled:  # while our waypoint is down, those of peers run their own routes
            return RouteStatus(diverted_by)
        is_idle = is_diverted and all(self._lost(ctx, to) == {} for to in backends)
        for route, to in _ends(key, delivery):
            if not self._is_owners(ctx, route, name):
                continue
            lost = self._lost(ctx, to) if to.weight and (to.subset or route in routes) else None
            if lost or (lost is not None and to.subset):
                cause = _text(lost) or "no cluster has a ready endpoint there"
                return RouteStatus(diverted_by, is_idle, f"{route} leads to {to}, but {cause}")
        return RouteStatus(diverted_by, is_idle)

    def _is_owners(self, ctx: Context, route: TrafficObject, name: NameFacts) -> bool:
        """Any namespace can write a route that fails. That must not show as a fault of the Service."""
        return name.is_owners(route, self._mesh.of(ctx).config.root_namespace)

    def _find(self, ctx: Context, backend: Backend) -> tuple[Delivery | None, Area | None]:
        """Peers send no labels of Pods, so only a subset that asks for a place can match theirs."""
        namespace = backend.host.partition(".")[2].partition(".")[0]
        delivery = ctx.get(self._deliveries, f"{namespace}/{backend.host}")
        rules = () if delivery is None else reversed(delivery.name.traffic)  # its own rules win
        subsets = dict(subset for rule in rules for subset in rule.subsets) | {"": Area()}
        return delivery if delivery and delivery.shares else None, subsets.get(backend.subset)

    def _lost(self, ctx: Context, backend: Backend) -> dict[str, Route] | None:
        """Return None if Envoys have an endpoint that works. Otherwise, the peers whose Pods they lack."""
        delivery, area = self._find(ctx, backend)
        if delivery is None or area is None:
            return {} if self._routing.is_idle(ctx, backend.host) else None
        name, lost = delivery.name, {}
        has_ours = any(area.has(pods.locality, name.cluster, pods.network) for pods in name.ours)
        if has_ours or (name.serves and not backend.subset):
            return None
        for share in delivery.shares:
            where, route = (share.cluster, share.facts.imported.origin.network), delivery.route(share.link)
            works = share.route.effect is not Effect.FAILING and share.facts.gap is not Reason.NOT_TAKEN
            if works and any(area.has(place, *where) for place in share.places_in_envoys):
                return None
            if any(area.has(place, *where) for place in places_of(share.facts.imported)):
                lost[share.cluster] = Route(Reason.LEFT_OUT) if route.reason is Reason.SERVING else route
        return lost

    def _check(self, ctx: Context, key: str, delivery: Delivery) -> dict[str, Diagnostic]:
        problems: dict[str, Diagnostic] = {}
        for route, backend in _ends(key, delivery) if delivery.shares else ():
            where = f"Service/{delivery.name.service}"
            if not self._is_owners(ctx, route, delivery.name):
                where = f"Namespace/{route.key.partition('/')[0]}"
            about = where, ATTACHED_FIELD, str(route), str(backend)
            problems |= keyed(self._problems(ctx, backend, about), f"{route} {backend}")
        return problems

    def _problems(
        self, ctx: Context, backend: Backend, about: tuple[str, str, str, str]
    ) -> Iterator[Diagnostic]:
        (delivery, area), lost = self._find(ctx, backend), self._lost(ctx, backend)
        is_service = any(info.source == SERVICE for info in ctx.find(self._by_host, backend.host))
        if delivery is not None and area is not None:
            if area.network and any(share.sidecars and not share.is_direct for share in delivery.shares):
                yield AddonProblem.SubsetMissesSidecars(*about)  # mirrors rename their network
            healthy = {peer: route for peer, route in (lost or {}).items() if route.effect is Effect.NONE}
            if backend.subset and backend.weight and healthy:
                yield AddonProblem.SubsetGetsNoCalls(*about, _text(healthy))
        elif lost is None and backend.subset:
            yield AddonProblem.RouteStaysHere(*about)
        elif backend.weight and is_service:
            yield (AddonProblem.BackendStaysHere if lost is None else AddonProblem.RouteHasNoEndpoint)(*about)


def _ends(key: str, delivery: Delivery) -> list[tuple[TrafficObject, Backend]]:
    host, name = key.partition("/")[2], delivery.name
    ends = ((route, to) for route in name.traffic for to in route.backends)
    return [(route, to) for route, to in ends if route in name.attached or to.host == host]


def _text(lost: dict[str, Route]) -> str:
    return some_of(f"{cluster} {route.reason.text}" for cluster, route in lost.items())
