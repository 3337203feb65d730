"""Marks the peers that no ztunnel calls, because a name prefers nearer endpoints (without an istiod).

Such a peer keeps its endpoints, so that calls fail over without peerd. Nothing here changes what ztunnels
get: it is the last rule of the shares that the status, the pages and `explain` read. In mode addon,
real_shares.py does the same for what istiod sends.

A caller may run on any node. So a peer stands by only if no node would choose it for any port.
"""

from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from typing import Any

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.names.global_names import Definition, GlobalName
from peerd.model.address import LoadBalancing, Locality, Mode, Scope, Service
from peerd.model.federation import PortSet
from peerd.model.record import Record
from peerd.model.routing import OWN_CLUSTER, WHOLE, CallShare, ClusterShare, Reason
from peerd.routing.tables import RoutingTables
from peerd.routing.traffic_distribution import Place, fill_locality, rank_in_ztunnel
from peerd.routing.unusual_shares import SharesByName

_NO_PREFERENCE = LoadBalancing()


class _Offer(Record, frozen=True):
    """Where a cluster has ready endpoints, and for which ports. It has no counts, so it rarely changes."""

    places: frozenset[tuple[Place, frozenset[int]]]

    def of_port(self, port: int) -> frozenset[Place]:
        return frozenset(place for place, ports in self.places if port in ports)

    def only(self, ports: Iterable[int]) -> _Offer:
        return _Offer(frozenset((place, has.intersection(ports)) for place, has in self.places))


class NearestClusters:
    """`call_shares` has the given ones of each hostname, and those of the peers that no ztunnel chooses."""

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        tables: RoutingTables,
        call_shares: SharesByName,
    ) -> None:
        self._given, self._tables, self._unusual = given, tables, call_shares
        self._names = names = given.global_services
        localities = engine.distinct("localities of nodes", (given.inputs.localities,), lambda each: [each])
        self._callers = engine.index("localities of callers", localities, lambda _key, _each: (ONLY,))
        self._imports = engine.view("places of imports", names.imports, _has_same_offer)
        self._on_our_network = engine.distinct(
            "services with peers on our network", (names.flat_imports,), lambda to: [to.service.resource_name]
        )
        self._own = engine.memo("places of our endpoints", self._own_offer)
        plans, services = tables.routing.plans, (names.local_wire, names.wire)
        ours = engine.filter("names that may have Pods here", (names.names,), self._may_have_pods_here)
        chosen: tuple[Collection[str, Any], ...] = names.shared, ours, plans
        choices = engine.union("names with a choice of clusters", *chosen)
        joined = names.definitions, call_shares, plans, *services
        marked = engine.derive("shares with farther peers", choices, self._call_shares, joined=joined)
        self.call_shares = engine.union("shares as ztunnels follow them", marked, call_shares)

    def _may_have_pods_here(self, name: GlobalName) -> bool:
        return name.own or name.host == self._names.local_host(name.name, name.namespace)

    def _call_shares(self, ctx: Context, key: str, _chosen: object) -> tuple[ClusterShare, ...] | None:
        """Return all unusual shares of a hostname if ztunnels do not follow them, and otherwise None."""
        plan, definitions = ctx.same(self._tables.routing.plans), ctx.same(self._names.definitions)
        service = ctx.same(self._names.local_wire) or ctx.same(self._names.wire)
        if definitions is None or service is None or service.has_waypoint:
            return None  # a waypoint chooses for itself
        call_shares = {to.peer: to for to in ctx.same(self._unusual) or ()}
        if plan is not None and plan.weighted:
            return None  # weights replace the preference
        marked = self._farther(ctx, key, service, definitions, call_shares)
        return tuple(to for _, to in sorted((call_shares | marked).items())) if marked else None

    def _farther(
        self,
        ctx: Context,
        key: str,
        service: Service,
        definitions: tuple[Definition, ...],
        call_shares: dict[str, ClusterShare],
    ) -> dict[str, ClusterShare]:
        """Return the shares of the peers that no ztunnel chooses, by link."""
        mode = _balancing(service).mode
        has_rivals = len(definitions) > 1 or ctx.same(self._names.local_wire) is not None
        if not (mode is Mode.STRICT or (mode is Mode.FAILOVER and has_rivals)):
            return {}
        idle = {link for link, to in call_shares.items() if not to.call_share.is_called}
        name = f"{definitions[0].namespace}/{definitions[0].name}"
        own = None if OWN_CLUSTER in idle else ctx.ask(self._own, (name, key))
        scopes = _balancing(service).routing_preference
        all_are_far = scopes[:1] == (Scope.NETWORK,) and ctx.get(self._on_our_network, name) is None
        # Most names take one of the next two ways, which read no import.
        if all_are_far and own is None and len(scopes) == 1:
            return {}
        peers = {to.peer: to.cluster for to in definitions if to.peer and to.peer not in idle}
        if mode is Mode.STRICT or (all_are_far and own and _serves_all(own, service)):
            offers, nearest = {}, set[str]()
        else:
            offers = dict(self._offers(ctx, name, peers, call_shares)) | ({OWN_CLUSTER: own} if own else {})
            nearest = _nearest(offers, service, ctx.find(self._callers, ONLY) or (Locality(),))
        shares = {
            link: call_shares[link].call_share.share if link in call_shares else WHOLE
            for link in peers.keys() - nearest
        }
        return {link: _farther(peers[link], link, share) for link, share in shares.items()}

    def _offers(
        self, ctx: Context, service: str, links: Iterable[str], call_shares: dict[str, ClusterShare]
    ) -> Iterator[tuple[str, _Offer]]:
        """Yield the endpoints of each link for a *service*."""
        for link in links:
            if to := ctx.get(self._imports, (link, service)):
                only_ports = call_shares[link].call_share.only_ports if link in call_shares else ()
                yield link, _offer(to).only(only_ports) if only_ports else _offer(to)

    def _own_offer(self, ctx: Context, names: tuple[str, str]) -> _Offer | None:
        """Return our endpoints for a pair of service and hostname, or None if we have none."""
        service, key = names
        if self._tables.routing.local_state(ctx, service, key) is not Reason.SERVING:
            return None
        scoped = ctx.get(self._names.scoped, service)
        info = ctx.get(self._given.hostnames.table, key) or (None if scoped is None else scoped.info)
        if info is None:
            return None
        network = self._given.mesh.of(ctx).network
        return _Offer(
            frozenset(
                ((pods.network == network, pods.locality), each.ports)
                for each in self._tables.exports.by_ports(ctx, info.key)
                for pods in each.capacity
            )
        )


def _nearest(offers: dict[str, _Offer], service: Service, callers: Sequence[Locality]) -> set[str]:
    """Return the links of the clusters that some caller chooses for some port."""
    scopes = _balancing(service).routing_preference
    kinds, chosen = set(offers.values()), set[_Offer]()
    ports = (port.service_port for port in service.ports)
    for rivals in {frozenset((to, to.of_port(port)) for to in kinds) for port in ports}:
        for caller in callers:
            ranks = {
                to: max(rank_in_ztunnel(scopes, caller, at) for at in places)
                for to, places in rivals
                if places
            }
            best = max(ranks.values(), default=())
            chosen.update(to for to, rank in ranks.items() if rank == best)
    return {link for link, offer in offers.items() if offer in chosen}


def _serves_all(own: _Offer, service: Service) -> bool:
    """Return whether our endpoints come before each peer behind a gateway, on every port."""
    here = {port for (on_our_network, _), ports in own.places if on_our_network for port in ports}
    return all(port.service_port in here for port in service.ports)


def _offer(to: Import) -> _Offer:
    ready = to.service.capacity or to.service.sidecars  # ztunnels call those with HBONE on our network
    return _Offer(
        frozenset(
            ((to.is_direct, fill_locality(pods.locality, to.origin.locality)), each.ports)
            for each in to.service.port_sets or (PortSet(to.service.declared_ports, ready),)
            for pods in each.capacity
            if pods.healthy
        )
    )


def _has_same_offer(old: Import, new: Import) -> bool:
    return _offer(old) == _offer(new)


def _balancing(service: Service) -> LoadBalancing:
    return service.load_balancing or _NO_PREFERENCE


@lru_cache(maxsize=1 << 13)
def _farther(cluster: str, link: str, share: int) -> ClusterShare:
    return ClusterShare(cluster, link, CallShare(Reason.FARTHER, share))
