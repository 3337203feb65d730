"""Decides what follows if the clusters of a hostname do not all serve the same ports.

A cluster *serves* a port if it has a ready Pod for it. Another cluster may have a port first, or its selector
may match workers that are ready while the other Pods are not. Most hostnames have no plan, and cost nothing.

Where peerd serves the ztunnels, they choose by port. So a peer that has lost its calls to healthier clusters
keeps the ports that these do not serve. istiod's proxies mostly cannot, so in mode addon a cluster that
serves more ports *replaces* one that serves fewer.
"""

from collections.abc import Callable, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.exports.summaries import Summaries
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import ServiceInfo
from peerd.derive.names.global_names import GlobalName, shared_ports
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.routing.ranks import BEST, BLOCKED
from peerd.derive.routing.steering_policies import SteeringPolicy
from peerd.model.address import Service
from peerd.model.record import Record
from peerd.model.routing import WHOLE

_Ports = frozenset[int]


class Offer(NamedTuple):
    """A cluster that has ready Pods for a hostname, and that we may call."""

    link: str  # empty for this cluster
    rank: int
    declared: _Ports  # the ports of its Service
    served: _Ports
    is_reduced: bool = False  # by a drain


class PortPlan(Record, frozen=True):
    """What the ports change for one hostname. Clusters are named by their link, and ours by ""."""

    needed: dict[str, _Ports]  # the peers that get calls despite healthier clusters, and on which ports
    differs: bool = False  # whether the clusters serve different ports now
    # The partly drained peers that serve a port which no undrained cluster serves.
    last_with_port: frozenset[str] = frozenset()
    # Only in mode addon:
    lacking: dict[str, _Ports] = {}  # the ports that only other clusters serve
    replaced: frozenset[str] = frozenset()
    spares_envoys: bool = False  # they choose by port, so a replaced peer stands by only for ztunnels


def plan_by_port(offers: Sequence[Offer]) -> PortPlan:
    """Give each port to the healthiest clusters that serve it."""
    best: dict[int, int] = {}
    for offer in sorted(offers, key=lambda offer: -offer.rank):
        best |= dict.fromkeys(offer.served, offer.rank)
    first = min(best.values(), default=BEST)
    kept = {to.link: frozenset(p for p in to.served if first < best[p] == to.rank) for to in offers}
    differs = any(len(to.served) < len(best) for to in offers)
    covered = {port for to in offers if not to.is_reduced for port in to.served if best[port] == to.rank}
    last_with_port = frozenset(
        to.link for to in offers if differs and to.is_reduced and not to.served <= covered
    )
    return PortPlan({link: ports for link, ports in kept.items() if ports}, differs, last_with_port)


def _replaces(other: Offer, offer: Offer, *, is_steered: bool) -> bool:
    """Return whether the cluster *other* takes the calls of *offer*, because it serves more ports.

    Nobody may call a port yet that a cluster's Service lacks. So that alone overrules neither health nor
    steering, and takes no calls from our own Pods.
    """
    if (other.served - offer.served) & offer.declared:
        return offer.served & other.declared <= other.served and other.rank <= max(offer.rank, BLOCKED - 1)
    return other.served > offer.served and other.rank <= offer.rank and bool(offer.link) and not is_steered


def plan_by_cluster(offers: Sequence[Offer], *, is_steered: bool, is_ordinary: bool) -> PortPlan:
    """Give all ports to the healthiest clusters that no other replaces."""
    kinds = {to._replace(link="") for to in offers}  # most clusters are alike
    replaced = frozenset(
        to.link for to in offers if any(_replaces(by, to, is_steered=is_steered) for by in kinds)
    )
    if len(replaced) == len(offers):
        replaced = frozenset()
    first = min((to.rank for to in offers if to.link not in replaced), default=BEST)
    called = [to for to in offers if to.link not in replaced and to.rank == first]
    served = frozenset[int]().union(*(to.served for to in offers))
    return PortPlan(
        needed={to.link: to.served for to in called if replaced and first != BEST},
        differs=any(to.served != served for to in offers),
        lacking={to.link: served - to.served for to in offers if served - to.served},
        replaced=replaced,
        spares_envoys=is_ordinary and not is_steered,
    )


class PortPlans:
    """Keeps a `PortPlan` in `table` for each such hostname, by `<namespace>/<host>`.

    *serving* returns the local service behind a hostname if its Pods can take calls. *rank* returns a peer's
    health rank, or None if it can get no calls.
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
    ) -> None:
        self._names = names = given.global_services
        self._hostnames, self._is_addon = given.hostnames.table, given.settings.mode.has_mirrors
        self._exports, self._steering, self._serving, self._rank = exports, steering, serving, rank
        imports = engine.filter(
            "imports with uneven Pods", (names.offers,), lambda to: bool(to.service.port_sets)
        )
        differing = engine.filter(
            "names whose ports differ", (names.names,), lambda name: len(name.common_ports) < len(name.ports)
        )
        with_uneven_pods = (
            engine.derive("names of such imports", imports, self._of_import, joined=(names.taken_over,)),
            engine.derive("names of our services with uneven Pods", names.scoped, self._of_service),
        )
        uneven = engine.distinct("names with uneven Pods", with_uneven_pods, lambda keys: keys)
        keys = engine.derive("keys of such names", differing, lambda _ctx, key, _name: key)
        wanted = engine.union("names that need a port plan", uneven, keys)
        self.table = engine.derive("port plans", wanted, self._plan, joined=(names.names, steering))

    def services(self, engine: Engine, usual: Collection[str, Service]) -> Collection[str, Service]:
        """Return the Services that make ztunnel choose by port, in place of the *usual* ones.

        Each name with a plan gets one, so that a peer's health changes no Service.
        """

        def by_port(ctx: Context, _key: str, _plan: PortPlan) -> Service | None:
            service = ctx.same(usual)
            return service and replace(service, ports=shared_ports(service.ports, frozenset()))

        return engine.derive("services that choose by port", self.table, by_port, joined=(usual,))

    def _of_import(self, ctx: Context, _key: tuple[str, str], imported: Import) -> tuple[str, ...]:
        return self._names.all_keys(ctx, imported, ctx.same(self._names.taken_over))

    def _of_service(self, ctx: Context, _key: str, scoped: ScopedService) -> tuple[str, ...] | None:
        if not self._exports.has_uneven_pods(ctx, scoped.info):
            return None
        return tuple({f"{scoped.info.object.namespace}/{host}" for host in scoped.hosts})

    def _plan(self, ctx: Context, key: str, _key: str) -> PortPlan | None:
        name = ctx.same(self._names.names)
        if name is None or not name.peers:
            return None
        local = self._serving(ctx, f"{name.namespace}/{name.name}", key)
        ordinary = ctx.get(self._hostnames, key)
        ports = self._ports(ctx, name, ordinary or (local if self._is_addon else None))
        offers = [
            Offer(
                to.origin.peer,
                rank,
                ports & to.service.declared_ports,
                ports & to.usable_ports,
                to.origin.share < WHOLE,
            )
            for to in self._names.imports_of(ctx, key)
            if (rank := self._rank(ctx, to, key)) is not None
        ]
        if local is not None:
            declared = ports.intersection(port.service_port for port in local.service.ports)
            offers.append(Offer("", BEST, declared, ports & self._exports.served_ports(ctx, local)))
        if not self._is_addon:
            return plan_by_port(offers)
        is_steered = (policy := ctx.same(self._steering)) is not None and (policy.binds_us or local is None)
        return plan_by_cluster(offers, is_steered=is_steered, is_ordinary=ordinary is not None)

    def _ports(self, ctx: Context, name: GlobalName, local: ServiceInfo | None) -> _Ports:
        """Return the ports that callers can use: those of the *local* service, if that decides."""
        if local is None and self._is_addon and (own := self._names.own_service(ctx, name)):
            local = own if self._exports.keeps_own_ports(ctx, own) else None
        if local is None:
            return frozenset(port.number for port in name.ports)
        return frozenset(port.service_port for port in local.service.ports)
