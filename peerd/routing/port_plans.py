"""Decides what follows if the clusters of a hostname do not all serve the same ports.

A cluster *serves* a port if it has a ready Pod for it. Only the clusters that serve the *main port* count
(docs/reference/where-calls-go.md#ports). Most hostnames have no plan, and cost nothing.
"""

from abc import ABC, abstractmethod
from collections.abc import Sequence
from typing import NamedTuple

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.port_order import PortOrder, main_first, order_of_peer
from peerd.derive.local.services import ServiceInfo
from peerd.derive.names.global_names import GlobalName
from peerd.derive.names.scoped_services import ScopedService
from peerd.model.dangers import Danger, Verdict
from peerd.model.federation import PortSet
from peerd.model.record import Record
from peerd.model.routing import OWN_CLUSTER, CallShare
from peerd.routing.backends import Backends
from peerd.routing.facts import RoutingFacts
from peerd.routing.own_pods import OwnPods
from peerd.routing.shares import Backend, Rank

Ports = frozenset[int]


class Offer(NamedTuple):
    """A cluster that has ready Pods for a hostname, and that is not closed."""

    backend: Backend
    served: Ports
    sets: Sequence[PortSet]
    of_each_pod: Ports | None  # the ports that all its main Pods have; None if a gateway chooses by port
    new_ports: Sequence[int]  # those that a rollout is adding there
    closed: Sequence[int] = ()

    @property
    def link(self) -> str:
        return self.backend.link


class Offers(NamedTuple):
    """The clusters of one hostname. `order` sorts the `served` ports of the `working` ones."""

    every: list[Offer]
    working: list[Offer]
    served: Ports
    order: PortOrder
    local: ServiceInfo | None  # the local service, if its Pods can take calls
    ordinary: ServiceInfo | None  # the Service whose ordinary name this is

    @property
    def differ(self) -> bool:
        return len({to.served for to in self.every}) > 1


class PortPlan(Record, frozen=True):
    """What the ports change for one hostname. Clusters are named by their link, or OWN_CLUSTER."""

    main: int
    differs: bool = False  # whether the clusters serve different ports now
    pods: dict[str, list[tuple[Ports, int]]] = {}  # counted by the ports that they have; without an istiod
    # Only in mode addon:
    needed: Ports = frozenset()  # those that only working peers serve, unless they are for metrics
    of_each_pod: Ports = frozenset()  # the ports that all main Pods on our network have
    replaced: frozenset[str] = frozenset()  # their Pods do not count, because they lack the main port
    dangers: dict[str, Danger] = {}
    has_all_here: bool = True  # our Pods serve all such ports too, so none is `needed`

    def backend(self, to: Backend) -> Backend:
        """Return a cluster as `shares` must see it."""
        if to.link in self.replaced:
            return to._replace(pods=0)
        if to.link in self.dangers:
            return to._replace(dangers=(*to.dangers, self.dangers[to.link]))
        return to if to.link or self.has_all_here else to._replace(verdict=Verdict.AVOIDED)

    def call_share(self, link: str, call_share: CallShare) -> CallShare:
        """Take a peer without the main port from the proxies that cannot choose by port."""
        if link not in self.replaced or link not in self.dangers or not call_share.share:
            return call_share
        return call_share.without(self.dangers[link])


class PortPlans(ABC):
    """Keeps a `PortPlan` in `table` for each such hostname, by `<namespace>/<host>`."""

    def __init__(
        self, engine: Engine, given: GivenNames, facts: RoutingFacts, backends: Backends, own: OwnPods
    ) -> None:
        self._names = names = given.global_services
        self._hostnames, self._cluster = given.hostnames.table, given.settings.cluster_id
        self._exports = facts.exports
        self._steering = facts.steering.table
        self._own = own
        self._backends = backends
        differing = engine.filter(
            "names whose ports differ", (names.names,), lambda name: len(name.common_ports) < len(name.ports)
        )
        imports, joined = names.accepted.main_ports.uneven, (names.offers, names.taken_over)
        sources = (
            engine.derive("names of imports with uneven Pods", imports, self._of_import, joined=joined),
            engine.derive("names of our services with uneven Pods", names.scoped, self._of_service),
            engine.derive("ordinary names whose ports may differ", differing, self._concerned),
        )
        wanted = engine.distinct("names that need a port plan", sources, lambda keys: keys)
        self.table = engine.derive("port plans", wanted, self._plan, joined=(names.names, self._steering))

    def _concerned(self, _ctx: Context, key: str, _name: GlobalName) -> tuple[str, ...]:
        return (key,)

    def _of_import(self, ctx: Context, _key: tuple[str, str], _received: object) -> tuple[str, ...] | None:
        imported = ctx.same(self._names.offers)
        return self._names.all_keys(ctx, imported, ctx.same(self._names.taken_over)) if imported else None

    def _of_service(self, ctx: Context, _key: str, scoped: ScopedService) -> tuple[str, ...] | None:
        if not self._exports.has_uneven_pods(ctx, scoped.info):
            return None
        return tuple({f"{scoped.info.object.namespace}/{host}" for host in scoped.hosts})

    def _plan(self, ctx: Context, key: str, _key: str) -> PortPlan | None:
        name = ctx.same(self._names.names)
        if name is None or not name.peers:
            return None
        service, ordinary = f"{name.namespace}/{name.name}", ctx.get(self._hostnames, key)
        local = self._own.serving(ctx, service, key)
        own = self._names.accepted.main_ports.own_order(ctx, service)
        offers = self._offers(ctx, name, local, ordinary)
        best = min((to.backend.priority for to in offers if to.served), default=None)
        working = [
            to for to in offers if to.backend.priority[0] < Rank.BLOCKED or to.backend.priority == best
        ]
        served = frozenset[int]().union(*(to.served for to in working))
        new = {port for to in working for port in to.new_ports}
        if not (order := main_first(served, new, own, order_of_peer(name.ports))):
            return PortPlan(0)
        return self._choose(ctx, name, Offers(offers, working, served, order, local, ordinary))

    @abstractmethod
    def _choose(self, ctx: Context, name: GlobalName, found: Offers) -> PortPlan:
        """Return the plan, which depends on whether the proxies can choose by port."""

    def _service_of_ports(
        self, _ctx: Context, _name: GlobalName, _local: ServiceInfo | None
    ) -> ServiceInfo | None:
        """Return the Service whose ports a global name has, if it does not have those of all clusters."""
        return None

    def _offers(
        self, ctx: Context, name: GlobalName, local: ServiceInfo | None, ordinary: ServiceInfo | None
    ) -> list[Offer]:
        """Return the clusters that serve a port which callers can use. *ordinary* is the name's Service."""
        decides, exports, offers = ordinary or self._service_of_ports(ctx, name, local), self._exports, []
        ports = frozenset(dict(decides.protocols) if decides else (port.number for port in name.ports))
        for to in self._names.imports_of(ctx, name.key):
            backend = self._backends.get(ctx, to, name.key)
            if backend and backend.pods and backend.verdict is not Verdict.CLOSED:
                each, sets = to.main_ports if to.is_direct else None, to.service.port_sets
                offers.append(
                    Offer(backend, ports & to.usable_ports, sets, each, to.service.new_ports, to.closed_ports)
                )
        if local is not None:
            served, each = exports.served_ports(ctx, local), exports.main_ports(ctx, local)
            own, new = Backend(OWN_CLUSTER, self._cluster), exports.new_ports(ctx, local)
            offers.append(Offer(own, ports & served, (), ports & each, new))
        return offers
