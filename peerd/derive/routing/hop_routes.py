"""Which cluster the hop tries first for each name, and which ones after that.

A ztunnel cannot tell the hop which endpoint it has chosen. So the hop chooses again, among the same endpoints
and with the same weights. That keeps the meaning of draining, of probes and of all annotations.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from math import gcd

import msgspec

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.hop.targets import Targets
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.names.global_names import GlobalName
from peerd.derive.routing.calls import Calls
from peerd.derive.routing.ranks import BEST, FAILING, detour_key, rank_of
from peerd.derive.routing.weights import Weights
from peerd.model.address import LoadBalancing, Locality, Scope, Service, Workload
from peerd.model.federation import FederatedService, count_healthy
from peerd.model.hop import OWN_CLUSTER, HopChoice, HopRoute, is_hop
from peerd.model.record import Record
from peerd.model.routing import Reason

_ALL = 1_000_000  # the sum of a route's weights, before they are reduced
_OTHERS = 2  # how many equally healthy clusters a connection tries after its first


class _Candidate(Record, frozen=True, order=True):
    """A cluster that can take a name's connections. The first in sort order is the next in line."""

    rank: int
    waits: bool  # it gets no calls while all is well
    position: int  # in the annotation `failover`
    target: str
    cluster: str
    ports: frozenset[int]


class HopRoutes:
    """`table` has the routes by `<host>:<port>`. `services` replace some of those that ztunnels get."""

    def __init__(
        self, engine: Engine, given: GivenNames, calls: Calls, targets: Targets, weights: Weights
    ) -> None:
        steering, workloads = calls.steering.table, (calls.remote.wire, weights.copies)
        services = weights.services, weights.usual  # the first table that has a Service wins
        self._links = calls.hop
        self._targets = engine.view("which targets the hop has", targets.table, lambda _old, _new: True)
        self._names = given.global_services
        self._routing = calls.routing
        self._steering = steering
        self._exports = calls.exports.table
        self._services = services
        self._endpoints = engine.index("endpoints behind the hop", workloads, _names_behind_hop)
        imported = engine.derive("names of the hop", given.global_services.names, self._imported)
        self._own = engine.derive("our exports behind the hop", imported, self._export)
        self.table = engine.derive_many(
            "routes of the hop", imported, self._routes, joined=(*services, steering, self._own)
        )
        self.services = engine.derive("services behind the hop", self._own, self._service, joined=services)

    def _imported(self, ctx: Context, _key: str, name: GlobalName) -> GlobalName | None:
        return name if name.peers and ctx.get(self._links.table, ONLY) is not None else None

    def _export(self, ctx: Context, key: str, name: GlobalName) -> FederatedService | None:
        """Return our export of a name, if a retry may come back through our gateway to our own Pods."""
        service = f"{name.namespace}/{name.name}"
        serves = self._routing.own(ctx, service, key) is Reason.SERVING
        export = ctx.get(self._exports, service) if serves else None
        return export if export is not None and export.capacity and not export.waypoint else None

    def _served(self, ctx: Context) -> Service | None:
        return next(filter(None, map(ctx.same, self._services)), None)

    def _service(self, ctx: Context, _key: str, export: FederatedService) -> Service | None:
        """Behind a gateway, ztunnel accepts only the identities that the Service lists."""
        service = self._served(ctx)
        if service is None:
            return None
        identities = tuple(sorted({*service.subject_alt_names, *export.identities}))
        return msgspec.structs.replace(service, subject_alt_names=identities)

    def _routes(self, ctx: Context, key: str, name: GlobalName) -> dict[str, HopRoute]:
        service = self._served(ctx)
        if service is None or self._names.is_closed(ctx, key):
            return {}
        # If a name has a waypoint here, ztunnels call only the waypoints of other clusters.
        called = detour_key(key) if service.has_waypoint else key
        line = sorted(self._candidates(ctx, name, called))
        endpoints = ctx.find(self._endpoints, called)
        scopes = (service.load_balancing or LoadBalancing()).routing_preference
        depth = len({Scope.REGION, Scope.ZONE}.intersection(scopes))
        routes = {}
        for port in service.ports:
            if serving := [each for each in line if port.service_port in each.ports]:
                routes[f"{name.host}:{port.service_port}"] = _route(serving, endpoints, depth)
        return routes

    def _candidates(self, ctx: Context, name: GlobalName, called: str) -> Iterator[_Candidate]:
        policy, own, targets = ctx.same(self._steering), ctx.same(self._own), self._targets
        order = () if policy is None else policy.steering.failover
        if own is not None and called == name.key and ctx.get(targets, OWN_CLUSTER) is not None:
            yield _Candidate(BEST, waits=True, position=-1, target=OWN_CLUSTER, cluster="", ports=_ports(own))
        for each in ctx.find(self._names.definitions, name.key):
            imported = ctx.get(self._names.imports, (each.peer, f"{each.namespace}/{each.name}"))
            if imported is None or imported.refusal or ctx.get(targets, each.peer) is None:
                continue
            rank, service = rank_of(imported), imported.service
            if rank is None or not count_healthy(service.capacity) or imported.is_closed(name.key):
                continue
            if called == name.key or imported.replaces_waypoint:
                waits = not self._routing.route(ctx, imported, called).is_called
                position = order.index(each.cluster) if each.cluster in order else len(order)
                yield _Candidate(rank, waits, position, each.peer, each.cluster, _ports(service))


def _route(line: Sequence[_Candidate], endpoints: Sequence[Workload], depth: int) -> HopRoute:
    """*depth* is 1 if callers prefer their region, and 2 if they also prefer their zone."""
    places: dict[tuple[str, ...], list[Workload]] = {}
    for endpoint in endpoints:
        locality = endpoint.locality or Locality()
        for parts in range(depth):
            places.setdefault((locality.region, locality.zone)[: parts + 1], []).append(endpoint)
    usual = _choices(line, endpoints)
    near = tuple((place, _choices(line, places[place])) for place in sorted(places, reverse=True))
    return HopRoute(usual, near if any(choices != usual for _, choices in near) else ())


def _choices(line: Sequence[_Candidate], endpoints: Iterable[Workload]) -> tuple[HopChoice, ...]:
    """A name without *endpoints* has a route too, because a ztunnel may get a change before the hop does."""
    sums: Counter[str] = Counter()
    for endpoint in endpoints:
        sums[endpoint.cluster_id] += endpoint.weight
    total = sum(sums[each.cluster] for each in line)
    if total > _ALL:
        sums = Counter({cluster: weight * _ALL // total for cluster, weight in sums.items()})
    weights = {each: sums[each.cluster] for each in line if sums[each.cluster]} or {line[0]: 1}
    chosen, rest = list(weights), [each for each in line if each not in weights]
    divisor = gcd(*weights.values())  # so that more names have equal routes
    return tuple(
        HopChoice(weights[first] // divisor, _attempts(first, [*chosen[at + 1 :], *chosen[:at], *rest]))
        for at, first in enumerate(chosen)
    )


def _attempts(first: _Candidate, others: Sequence[_Candidate]) -> tuple[str, ...]:
    """Other clusters come before a second try of the *first*, because each silent attempt takes seconds.

    A cluster that is drained or not stable yet comes last. One that does not answer probes is left out.
    """
    equal = [each for each in others if each.rank <= first.rank]
    worse = [each for each in others if first.rank < each.rank < FAILING]
    return tuple(each.target for each in (first, *equal[:_OTHERS], first, *worse[:1]))


def _ports(service: FederatedService) -> frozenset[int]:
    return frozenset(port.number for port in service.ports)


def _names_behind_hop(_uid: str, workload: Workload) -> Iterable[str]:
    gateway = workload.network_gateway
    return [entry.service for entry in workload.services] if gateway is not None and is_hop(gateway) else ()
