"""Asks `shares` for the proxies that need an answer of their own: by kind, and by port.

A danger may concern only ztunnels or only Envoys. And where peerd serves the ztunnels, they choose by port.
"""

from collections.abc import Sequence
from typing import NamedTuple

from msgspec.structs import replace

from peerd.derive.local.port_order import port_groups
from peerd.model.dangers import Proxies
from peerd.model.routing import CallShare
from peerd.model.steering import Steering
from peerd.routing.port_plans import PortPlan
from peerd.routing.shares import NO_STEERING, Backend, Shares, shares


class PortShares(NamedTuple):
    """The shares of ports that have the same endpoints. No *ports* stand for all."""

    ports: frozenset[int]
    shares: Shares


def shares_of_proxies(backends: Sequence[Backend], steering: Steering = NO_STEERING) -> Shares:
    """Turn dangers into verdicts. A cluster that only one kind of proxy calls is `left_by` the other."""

    def seen_by(proxies: Proxies) -> Shares:
        return shares([_with_verdict(to, proxies) if to.dangers else to for to in backends], steering)

    if all(each.proxies is Proxies.ALL for to in backends for each in to.dangers):
        return seen_by(Proxies.ALL)
    ztunnels, envoys = seen_by(Proxies.ZTUNNELS), seen_by(Proxies.ENVOYS)
    if ztunnels.weighted or envoys.weighted:
        return seen_by(Proxies.ALL)  # there is one set of weights for all proxies
    routes = dict(ztunnels.routes)
    for link, other in envoys.routes.items():
        if other.share and not routes[link].share:
            routes[link] = replace(other, left_by=Proxies.ZTUNNELS)
        elif routes[link].share and not other.share:
            routes[link] = replace(routes[link], left_by=Proxies.ENVOYS)
    return replace(ztunnels, routes=routes)


def _with_verdict(to: Backend, proxies: Proxies) -> Backend:
    return to._replace(
        verdict=max([to.verdict, *(each.verdict for each in to.dangers if each.proxies & proxies)])
    )


def shares_by_port(backends: Sequence[Backend], steering: Steering, plan: PortPlan) -> list[PortShares]:
    """Divide each group of ports among the clusters that serve it. The group of the main port comes first.

    The other clusters are in that first result too, without Pods, so that each has a route.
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


def routes_of_all_ports(by_port: Sequence[PortShares]) -> dict[str, CallShare]:
    """Return one route for each cluster. It has `only_ports` if the cluster gets no calls to another port."""
    main = by_port[0].shares
    routes = dict(main.routes)
    for link, usual in main.routes.items():
        own = [(ports, to.routes[link]) for ports, to in by_port if link in to.routes]
        own = (
            own[1:] if len(own) > 1 and link not in main.parts and usual.share else own
        )  # it lacks the main port
        called = [(ports, route) for ports, route in own if route.is_called]
        routes[link] = first = own[0][1]
        if called and len(called) < len(own):
            only = tuple(sorted(port for ports, _ in called for port in ports))
            best = called[0][1]
            part = first.part if first.is_called else None
            routes[link] = replace(first, share=best.share, last=best.last, part=part, only_ports=only)
    return routes
