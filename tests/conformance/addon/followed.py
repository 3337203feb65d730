"""Follows east's requests from the proxy that chooses an endpoint, through both gateways, to the Pods."""

from collections import Counter
from typing import NamedTuple

from peerd.model.address import ip_text
from peerd.model.gateway_config import PAST_WAYPOINT, SubsetWay
from peerd.model.pod_groups import wider_selectors
from tests.support.builders.audiences import key_of
from tests.support.builders.drafts import EAST, GATEWAY_POD_IP, Site
from tests.support.rigs.bare_istiod.callers import ZTUNNEL


class End(NamedTuple):
    """Where requests end. They fail if there are no *versions*."""

    site: Site
    versions: frozenset[str] = frozenset()
    by_waypoint: bool = False  # the peer's
    by_our_gateway: bool = False

    def __repr__(self):
        return (
            f"{self.site.name}{' waypoint' * self.by_waypoint} {','.join(sorted(self.versions)) or 'fails'}"
        )


def follow(mesh, callers, combination, request):
    """Return the per cent of each `End`, for each priority of the proxy."""
    if request.caller == ZTUNNEL:
        priorities = filter(None, [callers.of_ztunnels(combination.draft, combination.host)])
    else:
        priorities = callers.priorities(combination, request)
    found = []
    for fractions in priorities:
        found.append(ends := Counter())
        for address, fraction in fractions.items():
            ends[_end(mesh, combination, request, address)] += 100 * fraction
    return [{end: float(percent) for end, percent in ends.items()} for ends in found]


def _end(mesh, combination, request, address):
    identity = f"spiffe://cluster.local/ns/{combination.draft.name}/sa/{request.caller}"
    authority, selector = f"{combination.host}:80", ""
    if route := mesh.gateway.route(authority, address):
        address = mesh.gateway.gateway_of(route)
        selector = route.selector if not route.only_for or identity in route.only_for else ""
    ips = {ip := address.partition(":")[0]}
    number = int(ip.split(".")[1 if ip.startswith("10.") else 3])
    (site,) = (site for site in (EAST, *combination.peers) if site.number == number)
    if ip == GATEWAY_POD_IP:  # a ztunnel's way to our Pods by a mixed name
        return End(
            EAST, frozenset(pod.labels["version"] for pod in combination.pods(EAST)), by_our_gateway=True
        )
    if site in mesh.health:
        return End(site)
    if ip == site.gateway:
        ips = _behind_gateway(mesh.clusters.peers[site], authority, identity, selector)
    pods = [pod for pod in combination.draft.members[site] if pod.address in ips]
    if all(pod.account != "waypoint" for pod in pods):
        return End(site, frozenset(pod.labels["version"] for pod in pods), by_our_gateway=bool(route))
    subsets = combination.route(site, is_preview=request.is_preview)
    pods = [pod for subset in subsets for pod in combination.pods(site, subset)]
    return End(
        site, frozenset(pod.labels["version"] for pod in pods), by_waypoint=True, by_our_gateway=bool(route)
    )


def _behind_gateway(peer, authority, identity, selector):
    """Return the addresses among which a peer's gateway chooses for a tunnel."""
    way, past = (peer.gateway_clusters.get(prefix + authority) for prefix in ("", PAST_WAYPOINT))
    if past and identity in past.waypoints and key_of(EAST.name) in past.audience.issuers:
        way = past
    elif way is None or (past and any(caller.identity == identity for caller in past.refused)):
        return set()
    elif selector and past and past.subset_way:
        way, selector = (past, selector) if past.subset_way is SubsetWay.PODS else (way, "")
    every = (to for place in peer.gateway_endpoints[way.endpoints].places for to in place.endpoints)
    return {ip_text(to.address) for to in every if not selector or selector in wider_selectors(to.group)}
