"""Decides what follows if the clusters of a hostname do not all serve the same ports.

A cluster *serves* a port if it has a ready Pod for it. The *main port* is the first one that is not for
metrics and that a working cluster serves. Only the clusters that serve it count. Most hostnames have no plan,
and cost nothing.

Where peerd serves the ztunnels, they choose by port, so each port has its own shares (port_shares.py).
istiod's proxies mostly cannot, so in mode addon a plan names the clusters that `shares` must not count.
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
from peerd.derive.routing.backends import Backends
from peerd.derive.routing.shares import Backend, Rank, Verdict
from peerd.derive.routing.steering_policies import SteeringPolicy
from peerd.model.address import Service
from peerd.model.federation import Capacity, PortSet, count_healthy
from peerd.model.record import Record
from peerd.model.routing import OWN_CLUSTER, WHOLE

_Ports = frozenset[int]
Places = Callable[[Context, GlobalName, Import | None, Iterable[Capacity]], Mapping[Hashable, int]]


class _Offer(NamedTuple):
    """A cluster that has ready Pods for a hostname, and that is not closed."""

    backend: Backend
    served: _Ports
    sets: Sequence[PortSet]
    # Only in mode addon:
    complete: _Ports = frozenset()  # the served ports on which none of its calls would fail
    avoided: _Ports = frozenset()  # ztunnels call it on these only if it serves them
    of_each_pod: _Ports | None = None  # the ports that all its main Pods have; None behind a gateway
    places: Mapping[Hashable, int] = {}  # its Pods by their distance from the callers

    @property
    def link(self) -> str:
        return self.backend.link


class PortPlan(Record, frozen=True):
    """What the ports change for one hostname. Clusters are named by their link, or OWN_CLUSTER."""

    main: int
    differs: bool = False  # whether the clusters serve different ports now
    pods: dict[str, list[tuple[_Ports, int]]] = {}  # counted by the ports that they have; without an istiod
    # Only in mode addon:
    lacking: dict[str, _Ports] = {}  # the ports that only other clusters serve completely
    failing: dict[str, _Ports] = {}  # those of them on which ztunnels would call it
    of_each_pod: _Ports = frozenset()  # the ports that all main Pods on our network have
    replaced: frozenset[str] = frozenset()  # their Pods do not count, because they lack a port
    spares_envoys: bool = False  # they choose by port, so a replaced peer stands by only for ztunnels


def _with_gaps(plan: PortPlan, offers: Sequence[_Offer], others: _Ports) -> PortPlan:
    """Add the ports that each cluster lacks. Beside the main one, only the *others* can replace it."""
    counted = [to for to in offers if plan.main in to.served]
    served = frozenset[int]().union(*(to.served for to in offers))
    gaps = [to for to in offers if served - to.complete]
    return replace(
        plan,
        lacking={to.link: served - to.complete for to in gaps},
        failing={to.link: served - to.complete - to.avoided for to in gaps},
        of_each_pod=served.intersection(*(to.of_each_pod for to in counted if to.of_each_pod is not None)),
        replaced=frozenset(to.link for to in offers if plan.main not in to.served)
        | _dispensable(counted, others),
    )


def _dispensable(offers: Sequence[_Offer], ports: _Ports) -> set[str]:
    """Return the peers that would fail calls to one of the *ports*, and whose calls others can take.

    These are undrained, equally healthy and equally near, and have all ports. Their load at most doubles.
    """
    rivals = defaultdict[Hashable, list[tuple[_Offer, int]]](list)
    for to in offers:
        for place, pods in to.places.items():
            rivals[to.backend.priority, place].append((to, pods))
    cleared = Counter[str]()
    for group in rivals.values():
        wanted = ports & frozenset[int]().union(*(to.served for to, _ in group))
        leaving = {to.link: pods for to, pods in group if to.link and wanted - to.complete - to.avoided}
        room = sum(pods for to, pods in group if to.backend.keeps == WHOLE and wanted <= to.complete)
        cleared.update(leaving.keys() if sum(leaving.values()) <= room else ())
    return {to.link for to in offers if 0 < cleared[to.link] == len(to.places)}


class PortPlans:
    """Keeps a `PortPlan` in `table` for each such hostname, by `<namespace>/<host>`.

    *serving* returns the local service behind a hostname if its Pods can take calls. *places* is set in
    mode addon.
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
        places: Places | None,
    ) -> None:
        self._names = names = given.global_services
        self._hostnames, self._places = given.hostnames.table, places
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
        best = min((to.backend.priority for to in offers if to.served), default=None)
        working = (
            to for to in offers if to.backend.priority[0] < Rank.BLOCKED or to.backend.priority == best
        )
        served = frozenset[int]().union(*(to.served for to in working))
        if (main := next((port for port in order if port in served), None)) is None:
            return PortPlan(0)
        plan = PortPlan(main, differs=len({to.served for to in offers}) > 1)
        if self._places is None:
            return replace(plan, pods={to.link: _pods_by_ports(to) for to in offers})
        is_steered = (policy := ctx.same(self._steering)) is not None and (policy.binds_us or local is None)
        others = frozenset(port for port, is_metrics in order.items() if not (is_metrics or is_steered))
        return _with_gaps(
            replace(plan, spares_envoys=ordinary is not None and not is_steered), offers, others
        )

    def _offers(
        self, ctx: Context, name: GlobalName, local: ServiceInfo | None, ordinary: ServiceInfo | None
    ) -> list[_Offer]:
        """Return the clusters that serve a port which callers can use. *ordinary* is the name's Service."""
        decides = ordinary
        if decides is None and self._places and (own := local or self._names.own_service(ctx, name)):
            decides = own if self._exports.keeps_own_ports(ctx, own) else None
        ports = frozenset(dict(decides.protocols) if decides else (port.number for port in name.ports))
        named = frozenset(
            to.service_port for to in (ordinary.service.ports if ordinary else ()) if not to.target_port
        )

        def offer(to: Import | None, plain: _Offer, main: _Ports, pods: Sequence[Capacity]) -> _Offer:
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

        offers = []
        for to in self._names.imports_of(ctx, name.key):
            backend = self._backends.get(ctx, to, name.key)
            if backend and backend.pods and backend.verdict is not Verdict.CLOSED:
                plain = _Offer(backend, ports & to.usable_ports, to.service.port_sets)
                offers.append(offer(to, plain, to.main_ports, to.service.capacity))
        if local is not None:
            exports = self._exports
            sets = () if self._places else exports.by_ports(ctx, local.key)
            plain = _Offer(Backend(OWN_CLUSTER), ports & exports.served_ports(ctx, local), sets)
            offers.append(
                offer(None, plain, exports.main_ports(ctx, local), exports.endpoints(ctx, local.key))
            )
        return offers


def _pods_by_ports(offer: _Offer) -> list[tuple[_Ports, int]]:
    sets = [(offer.served & each.ports, count_healthy(each.capacity)) for each in offer.sets]
    return sets or [(offer.served, offer.backend.pods)]
