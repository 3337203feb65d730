"""Asks `shares` for each kind of proxy, because a danger may concern only ztunnels or only Envoys."""

from collections.abc import Sequence
from typing import NamedTuple

from msgspec.structs import replace

from peerd.model.dangers import Proxies
from peerd.model.steering import Steering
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
    call_shares = dict(ztunnels.call_shares)
    for link, other in envoys.call_shares.items():
        if other.share and not call_shares[link].share:
            call_shares[link] = replace(other, left_by=Proxies.ZTUNNELS)
        elif call_shares[link].share and not other.share:
            call_shares[link] = replace(call_shares[link], left_by=Proxies.ENVOYS)
    return replace(ztunnels, call_shares=call_shares)


def _with_verdict(to: Backend, proxies: Proxies) -> Backend:
    return to._replace(
        verdict=max([to.verdict, *(each.verdict for each in to.dangers if each.proxies & proxies)])
    )
