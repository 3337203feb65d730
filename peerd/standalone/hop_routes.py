"""Computes the routes of the hop, the local east-west gateway, where peerd serves the ztunnels.

A ztunnel cannot tell the hop which endpoint it has chosen. So the hop chooses again, among the same endpoints
and with the same weights. That keeps the meaning of draining, of probes and of all annotations.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

import msgspec

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.names.global_names import GlobalName
from peerd.derive.workloads.endpoints import ports_in
from peerd.model.address import LoadBalancing, Locality, Scope, Service, Workload
from peerd.model.federation import FederatedService, count_healthy
from peerd.model.hop import HopChoice, HopRoute, is_hop
from peerd.model.routing import OWN_CLUSTER, Reason
from peerd.routing.backends import failover_key
from peerd.routing.hop_attempts import HopCandidate, hop_candidates, weighted_choices
from peerd.routing.tables import RoutingTables
from peerd.routing.weights import Weights


class HopRoutes:
    """Keeps the hop's routes in `table`, by `<host>:<port>`. `services` replace some that ztunnels get."""

    def __init__(self, engine: Engine, given: GivenNames, tables: RoutingTables, weights: Weights) -> None:
        steering, workloads = tables.steering.table, (tables.remote.wire, weights.copies)
        services = weights.services, weights.usual  # the first table that has a Service wins
        self._targets = tables.hop.known
        self._names = given.global_services
        self._routing = tables.routing
        self._steering = steering
        self._exports, self._pod_policies = tables.exports.table, tables.pod_policies
        self._services = services
        self._endpoints = engine.index("endpoints behind the hop", workloads, _names_behind_hop)
        imported = tables.hop.names
        self._own = engine.derive("our exports behind the hop", imported, self._export)
        self.table = engine.derive_many(
            "routes of the hop", imported, self._routes, joined=(*services, steering, self._own)
        )
        self.services = engine.derive("services behind the hop", self._own, self._service, joined=services)

    def _export(self, ctx: Context, key: str, name: GlobalName) -> FederatedService | None:
        """Return a hostname's local export, if a retry may come back through our gateway to its Pods."""
        service = f"{name.namespace}/{name.name}"
        serves = self._routing.local_state(ctx, service, key) is Reason.SERVING
        export = ctx.get(self._exports, service) if serves else None
        return export if export and export.capacity and export.open_hosts() and not export.waypoint else None

    def _served(self, ctx: Context) -> Service | None:
        """Return the Service that ztunnels get for the current hostname, the weighted one if it exists."""
        return next(filter(None, map(ctx.same, self._services)), None)

    def _service(self, ctx: Context, _key: str, export: FederatedService) -> Service | None:
        """Return the hostname's Service with the local Pods' identities added, as a retry may reach them.

        Behind a gateway, ztunnel accepts only the identities that the Service lists.
        """
        service = self._served(ctx)
        if service is None:
            return None
        identities = tuple(sorted({*service.subject_alt_names, *export.identities}))
        return msgspec.structs.replace(service, subject_alt_names=identities)

    def _routes(self, ctx: Context, key: str, name: GlobalName) -> dict[str, HopRoute]:
        """Return the hop's route for each port of a hostname, by `<host>:<port>`."""
        service = self._served(ctx)
        if service is None or self._names.is_closed(ctx, key):
            return {}
        # If a name has a waypoint here, ztunnels call only the waypoints of other clusters.
        called = failover_key(key) if service.has_waypoint else key
        own = ctx.same(self._own) if called == key and ctx.get(self._targets, OWN_CLUSTER) else None
        candidates = hop_candidates(own, self._peers(ctx, key, called), ctx.same(self._steering))
        endpoints = ctx.find(self._endpoints, called)
        scopes = (service.load_balancing or LoadBalancing()).routing_preference
        depth = len({Scope.REGION, Scope.ZONE}.intersection(scopes))
        routes = {}
        for port in service.ports:
            if serving := [each for each in candidates if port.service_port in each.ports]:
                with_port = [
                    to for to in endpoints if called != key or port.service_port in ports_in(to, key)
                ]
                routes[f"{name.host}:{port.service_port}"] = _route(serving, with_port, depth)
        return routes

    def _peers(self, ctx: Context, key: str, called: str) -> Iterator[tuple[Import, bool]]:
        """Yield each peer that the hop can send the hostname *key* to, and whether it gets calls now.

        *called* is *key*, or its failover waypoint if ztunnels call only the waypoints of peers.
        """
        for to in self._names.imports_of(ctx, key):
            if to.refusal or to.is_closed(key) or not count_healthy(to.service.capacity):
                continue
            if self._pod_policies.are_missing(ctx, to, key):
                continue
            if ctx.get(self._targets, to.origin.peer) and (called == key or to.replaces_waypoint):
                yield to, self._routing.call_share(ctx, to, called).is_called


def _route(candidates: Sequence[HopCandidate], endpoints: Sequence[Workload], depth: int) -> HopRoute:
    """Return the hop's route for one port, with separate choices for callers that have endpoints nearby.

    *depth* is 1 if callers prefer their region, and 2 if they also prefer their zone.
    """
    places: dict[tuple[str, ...], list[Workload]] = {}
    for endpoint in endpoints:
        locality = endpoint.locality or Locality()
        for parts in range(depth):
            places.setdefault((locality.region, locality.zone)[: parts + 1], []).append(endpoint)
    usual = _choices(candidates, endpoints)
    near = tuple((place, _choices(candidates, places[place])) for place in sorted(places, reverse=True))
    return HopRoute(usual, near if any(there != usual for _, there in near) else ())


def _choices(candidates: Sequence[HopCandidate], endpoints: Iterable[Workload]) -> tuple[HopChoice, ...]:
    """Return the hop's weighted choices, where each cluster has the summed weight of its *endpoints*."""
    sums: Counter[str] = Counter()
    for endpoint in endpoints:
        sums[endpoint.cluster_id] += endpoint.weight
    return weighted_choices(candidates, sums)


def _names_behind_hop(_uid: str, workload: Workload) -> Iterable[str]:
    """Return the hostnames that a Workload serves, if ztunnels reach it through the hop."""
    gateway = workload.network_gateway
    return [entry.service for entry in workload.services] if gateway is not None and is_hop(gateway) else ()
