"""Decides what follows if the clusters of a hostname do not all serve the same ports.

A cluster *serves* a port if it has a ready Pod for it. The *main port* is the first one that is not for
metrics and that a working cluster serves. Only the clusters that serve it count. Most hostnames have no plan,
and cost nothing.

Where peerd serves the ztunnels, they choose by port, so each port goes to the healthiest clusters that serve
it. istiod's proxies mostly cannot, so in mode addon a cluster gets all ports or none.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.exports.summaries import Summaries
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.port_order import order_of_peer
from peerd.derive.local.services import ServiceInfo
from peerd.derive.names.global_names import GlobalName, shared_ports
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.routing.ranks import BEST, BLOCKED
from peerd.derive.routing.steering_policies import SteeringPolicy
from peerd.model.address import Service
from peerd.model.federation import Capacity, count_healthy
from peerd.model.record import Record
from peerd.model.routing import OWN_CLUSTER, WHOLE

_Ports = frozenset[int]
Places = Callable[[Context, GlobalName, Import | None, Iterable[Capacity]], Mapping[Hashable, int]]


class Offer(NamedTuple):
    """A cluster that has ready Pods for a hostname, and that we may call."""

    link: str  # or OWN_CLUSTER
    rank: int
    share: int  # what a drain leaves it
    pods: int
    served: _Ports
    # Only in mode addon:
    complete: _Ports = frozenset()  # the served ports on which none of its calls would fail
    avoided: _Ports = frozenset()  # ztunnels call it on these only if it serves them
    of_each_pod: _Ports | None = None  # the ports that all its main Pods have; None behind a gateway
    places: Mapping[Hashable, int] = {}  # its Pods by their distance from the callers


class PortPlan(Record, frozen=True):
    """What the ports change for one hostname. Clusters are named by their link, or OWN_CLUSTER."""

    main: int
    differs: bool  # whether the clusters serve different ports now
    needed: dict[str, _Ports]  # the peers that get calls despite healthier clusters, and on which ports
    uncounted: tuple[Offer, ...]  # the sums of Pods have these, but they get no call to the main port
    # Only in mode addon:
    lacking: dict[str, _Ports] = {}  # the ports that only other clusters serve completely
    failing: dict[str, _Ports] = {}  # those of them on which ztunnels would call it
    of_each_pod: _Ports = frozenset()  # the ports that all main Pods on our network have
    replaced: frozenset[str] = frozenset()
    spares_envoys: bool = False  # they choose by port, so a replaced peer stands by only for ztunnels


def plan_by_port(offers: Sequence[Offer], main: int) -> PortPlan:
    """Give each port to the healthiest clusters that serve it."""
    best: dict[int, int] = {}
    for offer in sorted(offers, key=lambda offer: -offer.rank):
        best |= dict.fromkeys(offer.served, offer.rank)
    first = min(best.values(), default=BEST)
    kept = {to.link: frozenset(p for p in to.served if first < best[p] == to.rank) for to in offers}
    return PortPlan(
        main,
        differs=any(len(to.served) < len(best) for to in offers),
        needed={link: ports for link, ports in kept.items() if ports},
        uncounted=tuple(to for to in offers if main not in to.served),
    )


def plan_by_cluster(offers: Sequence[Offer], main: int, others: _Ports, *, spares_envoys: bool) -> PortPlan:
    """Give all ports to the healthiest clusters that serve the *main* one. The *others* may move calls."""
    counted = [to for to in offers if main in to.served]
    replaced = {to.link for to in offers if main not in to.served} | _dispensable(counted, others)
    first = min((to.rank for to in counted), default=BEST)
    called = [to for to in counted if to.link not in replaced and to.rank == first]
    served = frozenset[int]().union(*(to.served for to in offers))
    gaps = [to for to in offers if served - to.complete]
    return PortPlan(
        main,
        differs=any(to.served != served for to in offers),
        needed={to.link: to.served for to in called if replaced and first != BEST},
        uncounted=tuple(to for to in offers if to.link and to.link in replaced),
        lacking={to.link: served - to.complete for to in gaps},
        failing={to.link: served - to.complete - to.avoided for to in gaps},
        of_each_pod=served.intersection(*(to.of_each_pod for to in counted if to.of_each_pod is not None)),
        replaced=frozenset(replaced),
        spares_envoys=spares_envoys,
    )


def _dispensable(offers: Sequence[Offer], ports: _Ports) -> set[str]:
    """Return the peers that would fail calls to one of the *ports*, and whose calls others can take.

    These are undrained, equally healthy and equally near, and have all ports. Their load at most doubles.
    """
    rivals = defaultdict[Hashable, list[tuple[Offer, int]]](list)
    for to in offers:
        for place, pods in to.places.items():
            rivals[to.rank, place].append((to, pods))
    cleared = Counter[str]()
    for group in rivals.values():
        wanted = ports & frozenset[int]().union(*(to.served for to, _ in group))
        leaving = {to.link: pods for to, pods in group if to.link and wanted - to.complete - to.avoided}
        room = sum(pods for to, pods in group if to.share == WHOLE and wanted <= to.complete)
        cleared.update(leaving.keys() if sum(leaving.values()) <= room else ())
    return {to.link for to in offers if 0 < cleared[to.link] == len(to.places)}


class PortPlans:
    """Keeps a `PortPlan` in `table` for each such hostname, by `<namespace>/<host>`.

    *serving* returns the local service behind a hostname if its Pods can take calls. *rank* returns a peer's
    health rank, or None if it can get no calls. *places* is set in mode addon.
    """

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        *,
        exports: Summaries,
        steering: Collection[str, SteeringPolicy],
        serving: Callable[[Context, str, str], ServiceInfo | None],
        rank: Callable[[Context, Import, str], int | None],
        places: Places | None,
    ) -> None:
        self._names = names = given.global_services
        self._hostnames, self._places = given.hostnames.table, places
        self._exports, self._steering, self._serving, self._rank = exports, steering, serving, rank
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
        if self._places is None:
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
        worst = max(BLOCKED - 1, min((to.rank for to in offers if to.served), default=BEST))
        working = frozenset[int]().union(*(to.served for to in offers if to.rank <= worst))
        if (main := next((port for port in order if port in working), None)) is None:
            return PortPlan(0, differs=False, needed={}, uncounted=())
        if self._places is None:
            return plan_by_port(offers, main)
        is_steered = (policy := ctx.same(self._steering)) is not None and (policy.binds_us or local is None)
        others = frozenset(port for port, is_metrics in order.items() if not (is_metrics or is_steered))
        return plan_by_cluster(offers, main, others, spares_envoys=ordinary is not None and not is_steered)

    def _offers(
        self, ctx: Context, name: GlobalName, local: ServiceInfo | None, ordinary: ServiceInfo | None
    ) -> list[Offer]:
        """Return the clusters that serve a port which callers can use. *ordinary* is the name's Service."""
        decides = ordinary
        if decides is None and self._places and (own := local or self._names.own_service(ctx, name)):
            decides = own if self._exports.keeps_own_ports(ctx, own) else None
        ports = frozenset(dict(decides.protocols) if decides else (port.number for port in name.ports))
        named = frozenset(
            to.service_port for to in (ordinary.service.ports if ordinary else ()) if not to.target_port
        )

        def offer(
            to: Import | None, rank: int, served: _Ports, main: _Ports, pods: Sequence[Capacity]
        ) -> Offer:
            link, share = (to.origin.peer, to.origin.share) if to else (OWN_CLUSTER, WHOLE)
            plain = Offer(link, rank, share, count_healthy(pods), ports & served)
            if self._places is None:
                return plain
            # A gateway chooses by port. A global name gives each of its ports to each main Pod.
            is_direct = to is None or to.is_direct
            return plain._replace(
                complete=plain.served & main if is_direct and ordinary is None else plain.served,
                avoided=named if is_direct else frozenset(),
                of_each_pod=main if is_direct else None,
                places=self._places(ctx, name, to, pods),
            )

        offers = [
            offer(to, rank, to.usable_ports, to.main_ports, to.service.capacity)
            for to in self._names.imports_of(ctx, name.key)
            if (rank := self._rank(ctx, to, name.key)) is not None
        ]
        if local is not None:
            exports = self._exports
            served, main = exports.served_ports(ctx, local), exports.main_ports(ctx, local)
            offers.append(offer(None, BEST, served, main, exports.endpoints(ctx, local.key)))
        return offers
