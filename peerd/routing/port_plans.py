"""Decides what follows if the clusters of a hostname do not all serve the same ports.

A cluster *serves* a port if it has a ready Pod for it. Only the clusters that serve the *main port* count
(docs/reference/where-calls-go.md#ports). Most hostnames have no plan, and cost nothing.

Where peerd serves the ztunnels, they choose by port, so each port has its own shares (proxy_shares.py).
istiod's proxies mostly cannot, so in mode addon a peer that lacks a port is a danger.
"""

from collections.abc import Callable, Container, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.exports.summaries import Summaries
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.port_order import PortOrder, order_of_peer
from peerd.derive.local.services import ServiceInfo
from peerd.derive.names.global_names import GlobalName, shared_ports
from peerd.derive.names.scoped_services import ScopedService
from peerd.model.address import Service
from peerd.model.dangers import Danger, Proxies, Verdict, unusable_ports
from peerd.model.federation import PortSet, count_healthy
from peerd.model.record import Record
from peerd.model.routing import OWN_CLUSTER, WHOLE, CallShare
from peerd.routing.backends import Backends
from peerd.routing.shares import Backend, Rank
from peerd.routing.steering_policies import SteeringPolicy

_Ports = frozenset[int]


class _Offer(NamedTuple):
    """A cluster that has ready Pods for a hostname, and that is not closed."""

    backend: Backend
    served: _Ports
    sets: Sequence[PortSet]
    of_each_pod: _Ports | None  # the ports that all its main Pods have; None if a gateway chooses by port
    closed: Sequence[int] = ()

    @property
    def link(self) -> str:
        return self.backend.link


class PortPlan(Record, frozen=True):
    """What the ports change for one hostname. Clusters are named by their link, or OWN_CLUSTER."""

    main: int
    differs: bool = False  # whether the clusters serve different ports now
    pods: dict[str, list[tuple[_Ports, int]]] = {}  # counted by the ports that they have; without an istiod
    # Only in mode addon:
    needed: _Ports = frozenset()  # those that a working cluster serves, unless they are for metrics
    of_each_pod: _Ports = frozenset()  # the ports that all main Pods on our network have
    replaced: frozenset[str] = frozenset()  # their Pods do not count, because they lack the main port
    dangers: dict[str, Danger] = {}
    has_all_here: bool = True  # our Pods serve all `needed` ports

    def backend(self, to: Backend) -> Backend:
        """Return a cluster as `shares` must see it."""
        if to.link in self.replaced:
            return to._replace(pods=0)
        if to.link in self.dangers:
            return to._replace(dangers=(*to.dangers, self.dangers[to.link]))
        return to if to.link or self.has_all_here else to._replace(verdict=Verdict.AVOIDED)

    def route(self, link: str, route: CallShare) -> CallShare:
        """Take a peer without the main port from the proxies that cannot choose by port."""
        if link not in self.replaced or link not in self.dangers or not route.share:
            return route
        return route.without(self.dangers[link])


class PortPlans:
    """Keeps a `PortPlan` in `table` for each such hostname, by `<namespace>/<host>`.

    *serving* returns the local service behind a hostname if its Pods can take calls. *merged* has
    those that istiod merges with peers.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        backends: Backends,
        *,
        exports: Summaries,
        steering: Collection[str, SteeringPolicy],
        serving: Callable[[Context, str, str], ServiceInfo | None],
        merged: Collection[str, ServiceInfo],
    ) -> None:
        self._names = names = given.global_services
        self._hostnames, self._merged = given.hostnames.table, merged
        self._is_addon, self._cluster = given.settings.mode.has_istiod, given.settings.cluster_id
        self._exports, self._steering, self._serving, self._backends = exports, steering, serving, backends
        differing = engine.filter(
            "names whose ports differ", (names.names,), lambda name: len(name.common_ports) < len(name.ports)
        )
        imports, joined = names.accepted.main_ports.uneven, (names.offers, names.taken_over)
        sources = (
            engine.derive("names of imports with uneven Pods", imports, self._of_import, joined=joined),
            engine.derive("names of our services with uneven Pods", names.scoped, self._of_service),
            engine.derive("ordinary names whose ports may differ", differing, self._with_ordinary_name),
        )
        wanted = engine.distinct("names that need a port plan", sources, lambda keys: keys)
        self.table = engine.derive("port plans", wanted, self._plan, joined=(names.names, steering))

    def services(self, engine: Engine, usual: Collection[str, Service]) -> Collection[str, Service]:
        """Return the Services that make ztunnel choose by port, in place of the *usual* ones.

        Each name with a plan gets one, so that a peer's health changes no Service.
        """

        def by_port(ctx: Context, _key: str, _plan: PortPlan) -> Service | None:
            service = ctx.same(usual)
            return service and replace(service, ports=shared_ports(service.ports, frozenset()))

        return engine.derive("services that choose by port", self.table, by_port, joined=(usual,))

    def _with_ordinary_name(self, _ctx: Context, key: str, name: GlobalName) -> tuple[str, ...]:
        """Our Service may define only the global name, so the ordinary one does not show the difference.

        Our own ztunnels need no plan for that, because its Service already lets them choose by port.
        """
        if not self._is_addon:
            return (key,)
        return tuple({key, f"{name.namespace}/{self._names.local_host(name.name, name.namespace)}"})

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
        local, own = self._serving(ctx, service, key), self._names.accepted.main_ports.own_order(ctx, service)
        order = own | order_of_peer(name.ports) | own
        offers = self._offers(ctx, name, local, ordinary)
        best = min((to.backend.priority for to in offers if to.served), default=None)
        working = [
            to for to in offers if to.backend.priority[0] < Rank.BLOCKED or to.backend.priority == best
        ]
        served = frozenset[int]().union(*(to.served for to in working))
        if (main := next((port for port in order if port in served), None)) is None:
            return PortPlan(0)
        differs = len({to.served for to in offers}) > 1
        if not self._is_addon:
            return PortPlan(main, differs, {to.link: _pods_by_ports(to) for to in offers})
        policy = ctx.same(self._steering)
        policy = policy if policy and (policy.binds_us or local is None) else None
        weighted = {to for to, weight in policy.steering.weights if weight} if policy and ordinary else set()
        main = _main_port(main, order, working, name.common_ports, weighted)
        counted = [to for to in offers if main in to.served]
        ours = next((to for to in counted if to.link == OWN_CLUSTER), None)
        needed = frozenset(port for port in served if not order.get(port))
        dangers, has_waypoint = {}, self._backends.has_waypoint(ctx, key)
        stays_here = ours is not None and ctx.get(self._merged, key) is None
        for to in () if stays_here else offers:
            # By the ordinary name, Envoys choose by port. But a peer without the main port has no weight.
            is_replaced = main not in to.served
            proxies = Proxies.ZTUNNELS if ordinary and not (is_replaced and policy) else Proxies.ALL
            ports = served - to.served if is_replaced else _failing_ports(to, served, ours, ordinary)
            if ports and to.link and (proxies is Proxies.ALL or not has_waypoint):
                dangers[to.link] = _danger(to, ports, needed, ours, proxies)
        return PortPlan(
            main,
            differs or bool(dangers),
            needed=needed,
            of_each_pod=served.intersection(
                *(to.of_each_pod for to in counted if to.of_each_pod is not None)
            ),
            replaced=frozenset(to.link for to in offers if main not in to.served),
            dangers=dangers,
            has_all_here=ours is None or needed <= ours.served,
        )

    def _offers(
        self, ctx: Context, name: GlobalName, local: ServiceInfo | None, ordinary: ServiceInfo | None
    ) -> list[_Offer]:
        """Return the clusters that serve a port which callers can use. *ordinary* is the name's Service."""
        decides, exports, offers = ordinary, self._exports, []
        if decides is None and self._is_addon and (own := local or self._names.own_service(ctx, name)):
            decides = own if exports.keeps_own_ports(ctx, own) else None
        ports = frozenset(dict(decides.protocols) if decides else (port.number for port in name.ports))
        for to in self._names.imports_of(ctx, name.key):
            backend = self._backends.get(ctx, to, name.key)
            if backend and backend.pods and backend.verdict is not Verdict.CLOSED:
                each = to.main_ports if to.is_direct else None
                offers.append(
                    _Offer(backend, ports & to.usable_ports, to.service.port_sets, each, to.closed_ports)
                )
        if local is not None:
            sets = () if self._is_addon else exports.by_ports(ctx, local.key)
            served, each = exports.served_ports(ctx, local), exports.main_ports(ctx, local)
            offers.append(_Offer(Backend(OWN_CLUSTER, self._cluster), ports & served, sets, ports & each))
        return offers


def _main_port(
    first: int, order: PortOrder, offers: Sequence[_Offer], common: _Ports, weighted: Container[str]
) -> int:
    """Return the port of our main Pods that most clusters serve, so that its place in the list is no matter.

    Our Pods may be workers if they lack the *first* served port. So peers replace them, if all Services list
    that port, the peers serve our *common* ports too, and the *weighted* clusters do not include both sides.
    """
    own = next((to for to in offers if to.link == OWN_CLUSTER), None)
    ours = [port for port in order if own and port in (own.of_each_pod or ()) and not order[port]]
    if own is None or not ours:
        return first
    if first not in own.served:
        rivals, ours = [to for to in offers if first in to.served], [port for port in ours if port in common]
        undrained = (to.backend.cluster for to in rivals if to.backend.keeps == WHOLE)  # never rounded away
        is_split = own.backend.cluster in weighted and any(cluster in weighted for cluster in undrained)
        if not ours or (first in common and not is_split and all(to.served >= {*ours} for to in rivals)):
            return first
    return max(ours, key=lambda port: sum(port in to.served for to in offers))


def _failing_ports(to: _Offer, served: _Ports, ours: _Offer | None, ordinary: ServiceInfo | None) -> _Ports:
    """Return the *served* ports on which a proxy that cannot choose would reach a Pod of a peer in vain."""
    if to.of_each_pod is None:
        return served - to.served
    # On our network, ztunnels do choose by a port of the ordinary name whose target is a name.
    named = (
        port.service_port for port in (ordinary.service.ports if ordinary else ()) if not port.target_port
    )
    whole = (ours and ours.of_each_pod) or served
    return ((served - to.served) | (whole - to.of_each_pod)).difference(named)


def _danger(to: _Offer, ports: _Ports, needed: _Ports, ours: _Offer | None, proxies: Proxies) -> Danger:
    """Return the verdict. For a port that is for metrics, or not ours, no load may more than double."""
    danger = unusable_ports(
        sorted(ports.difference(to.closed)), sorted(ports.intersection(to.closed)), proxies
    )
    here = ports & ours.served if ours else frozenset()
    verdict = (
        Verdict.STANDBY if here & needed else Verdict.AVOIDED if here or ports & needed else Verdict.OPEN
    )
    return replace(danger, verdict=verdict, is_fault=bool(ports & needed))


def _pods_by_ports(offer: _Offer) -> list[tuple[_Ports, int]]:
    sets = [(offer.served & each.ports, count_healthy(each.capacity)) for each in offer.sets]
    return sets or [(offer.served, offer.backend.pods)]
