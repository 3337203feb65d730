"""Gives each port its own shares, because the ztunnels that peerd serves can choose by port."""

from collections.abc import Sequence

from msgspec.structs import replace

from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.port_order import port_groups
from peerd.derive.names.global_names import GlobalName, shared_ports
from peerd.model.address import Service
from peerd.model.federation import PortSet, count_healthy
from peerd.model.routing import CallShare
from peerd.model.steering import Steering
from peerd.routing.port_plans import Offer, Offers, PortPlan, PortPlans, Ports
from peerd.routing.proxy_shares import PortShares, shares_of_proxies
from peerd.routing.shares import Backend


class ZtunnelPortPlans(PortPlans):
    """An ordinary name needs no plan for Services that differ, because it already lets ztunnels choose."""

    def _choose(self, ctx: Context, _name: GlobalName, found: Offers) -> PortPlan:
        own = self._exports.by_ports(ctx, found.local.key) if found.local else ()
        pods = {to.link: _pods_by_ports(to, to.sets if to.link else own) for to in found.every}
        return PortPlan(next(iter(found.order)), found.differ, pods)


def _pods_by_ports(offer: Offer, sets: Sequence[PortSet]) -> list[tuple[Ports, int]]:
    pods = [(offer.served & each.ports, count_healthy(each.capacity)) for each in sets]
    return pods or [(offer.served, offer.backend.pods)]


def services_by_port(
    engine: Engine, plans: PortPlans, usual: Collection[str, Service]
) -> Collection[str, Service]:
    """Return the Services that make ztunnel choose by port, in place of the *usual* ones.

    Each name with a plan gets one, so that a peer's health changes no Service.
    """

    def by_port(ctx: Context, _key: str, _plan: PortPlan) -> Service | None:
        service = ctx.same(usual)
        return service and replace(service, ports=shared_ports(service.ports, frozenset()))

    return engine.derive("services that choose by port", plans.table, by_port, joined=(usual,))


def shares_by_port(backends: Sequence[Backend], steering: Steering, plan: PortPlan) -> list[PortShares]:
    """Divide each group of ports among the clusters that serve it. The group of the main port comes first.

    The other clusters are in that first result too, without Pods, so that each has a share.
    """
    groups = port_groups(list({ports for sets in plan.pods.values() for ports, _ in sets}))
    results: list[PortShares] = []
    for ports in sorted(groups, key=lambda group: plan.main not in group) or [frozenset()]:
        pods = {link: sum(n for own, n in sets if ports <= own) for link, sets in plan.pods.items() if ports}
        serving = [to._replace(pods_on_port=pods[to.link]) for to in backends if pods.get(to.link)]
        others = [] if results else [to._replace(pods=0) for to in backends if not pods.get(to.link)]
        results.append(PortShares(ports, shares_of_proxies(serving + others, steering)))
        if not results[0].shares.weighted:  # only the main port's Pods count for `min-ready`
            steering = replace(steering, min_ready=0)
    return results


def shares_of_all_ports(by_port: Sequence[PortShares]) -> dict[str, CallShare]:
    """Return one share for each cluster. It has `only_ports` if the cluster gets no calls to another port."""
    main = by_port[0].shares
    call_shares = dict(main.call_shares)
    for link, usual in main.call_shares.items():
        own = [(ports, to.call_shares[link]) for ports, to in by_port if link in to.call_shares]
        if len(own) > 1 and link not in main.parts and usual.share:  # it lacks the main port
            own = own[1:]
        called = [(ports, call_share) for ports, call_share in own if call_share.is_called]
        call_shares[link] = first = own[0][1]
        if called and len(called) < len(own):
            only = tuple(sorted(port for ports, _ in called for port in ports))
            best = called[0][1]
            part = first.part if first.is_called else None
            call_shares[link] = replace(first, share=best.share, last=best.last, part=part, only_ports=only)
    return call_shares
