"""Decides which endpoints a traffic distribution, such as PreferClose, prefers.

`closeness` is how a ztunnel compares them. The rest is for mode addon, where istiod gives an endpoint behind
a gateway no locality, and knows neither PreferNetwork nor PreferRegion. So peerd compares the peers itself.
All callers get the same endpoints, so the local nodes stand for them: their regions, and their zone if they
have only one.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from functools import lru_cache

from msgspec.structs import replace

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.names.global_names import GlobalName, global_load_balancing
from peerd.limits import SELECTED_ACCOUNTS
from peerd.model.address import LoadBalancing, Locality, Scope
from peerd.model.federation import count_healthy
from peerd.model.record import Record
from peerd.model.ztunnel_features import closeness
from peerd.routing.shares import Backend

_ELSEWHERE, _SAME_REGION, _SAME_ZONE, _SAME_NETWORK = range(4)
Locator = Callable[[Backend, Import], Backend]
Place = tuple[bool, Locality]  # whether it is on our network, and where


class Preference(Record, frozen=True):
    """The traffic distribution of one hostname, and the localities of its callers."""

    levels: int = 0  # how many of network, region and zone the proxies compare themselves
    scopes: tuple[Scope, ...] = ()  # what peerd compares, by leaving peers out
    zones: tuple[Locality, ...] = ()  # of our nodes
    waypoints: tuple[Locality, ...] = ()  # the places of our waypoint's Pods, if the name has one
    stays_on_node: bool = False
    main_port: int = 0  # set if the clusters differ in their ports

    @property
    def callers(self) -> tuple[Locality, ...]:
        """The localities of the proxies that choose an endpoint; an empty one if that does not matter."""
        return (self.levels > 1 and (self.waypoints or self.zones)) or (Locality(),)


class Preferences:
    """Reads the traffic distribution of each hostname. `zones` has the zones of the local nodes."""

    def __init__(self, engine: Engine, given: GivenNames) -> None:
        self._names = given.global_services
        nodes = engine.aggregate("nodes by zone", (given.inputs.localities,), _zone_of)
        zones = engine.derive("zones of nodes", nodes, lambda _ctx, zone, _nodes: Locality(*zone))
        self.zones = engine.index("places of callers", zones, lambda _key, _zone: (ONLY,))

    def locator(self, ctx: Context, name: GlobalName) -> Locator:
        """Return a function that adds to a peer's backend how far it is by a hostname's distribution."""
        scopes = scopes_of(self._names.distribution(ctx, name))
        preference = Preference(scopes=scopes, zones=ctx.find(self.zones, ONLY))
        return locator_of(scopes, preference, nearest_only=False)  # each ztunnel compares localities itself


def locator_of(scopes: tuple[Scope, ...], preference: Preference, *, nearest_only: bool) -> Locator:
    def locate(backend: Backend, to: Import) -> Backend:
        is_far, steps = Scope.NETWORK in scopes and not to.is_direct, _distance(to, preference)
        return _located(backend, steps * nearest_only, (is_far, steps))

    return locate if scopes or preference.scopes else lambda backend, _to: backend


@lru_cache(maxsize=1 << 12)
def rank_in_ztunnel(scopes: tuple[Scope, ...], caller: Locality, place: Place) -> tuple[bool, ...]:
    """Return an endpoint's rank for a caller whose own node has no endpoint."""
    on_our_network, at = place
    same = {
        Scope.NETWORK: on_our_network,
        Scope.REGION: caller.region == at.region,
        Scope.ZONE: caller.zone == at.zone,
        Scope.SUBZONE: caller.subzone == at.subzone,
    }
    return closeness(scopes, lambda scope: same.get(scope, False))


def matching_levels(locality: Locality, caller: Locality) -> int:
    """Return how many of network, region and zone an endpoint on our network has in common with a caller."""
    return sum(rank_in_ztunnel((Scope.NETWORK, Scope.REGION, Scope.ZONE), caller, (True, locality)))


def lower_priority_than_local(peers: Sequence[Import], preference: Preference) -> set[str]:
    """Return the links of the peers that are farther from the callers than the local Pods are."""
    return {to.origin.peer for to in peers if _distance(to, preference) > 0}


@lru_cache(maxsize=1 << 13)
def _located(backend: Backend, distance: int, place: tuple[bool, int]) -> Backend:
    return backend._replace(is_far=place[0], distance=distance, place=place)


def _distance(to: Import, preference: Preference) -> int:
    """Return by how many steps a traffic distribution puts a peer behind the local Pods."""
    near = _SAME_REGION if preference.zones else _ELSEWHERE
    local = _SAME_NETWORK if Scope.NETWORK in preference.scopes else near
    return local - _closeness(to, preference) if preference.scopes else 0


def lower_priority_peers(peers: Sequence[Import], preference: Preference) -> dict[str, int]:
    """Return the links of the peers whose calls a nearer peer can take, each with its closeness."""
    ranked = [(_closeness(to, preference), to) for to in peers if preference.scopes]
    return {
        far.origin.peer: closeness
        for closeness, far in ranked
        if any(other > closeness and _can_replace(near, far, preference.main_port) for other, near in ranked)
    }


def clusters_in_zone_conflict(peers: Sequence[Import], preference: Preference) -> set[str]:
    """Return the nearest clusters, if callers in different local zones would prefer different peers.

    All callers get the same endpoints, so these clusters share all calls. Without a conflict the set is
    empty.
    """
    if len(preference.zones) <= 1 or Scope.REGION not in preference.scopes:
        return set()
    peers = [to for to in peers if not (preference.levels and to.is_direct)]
    lower_priority = lower_priority_peers(peers, preference).keys()
    nearest = [to for to in peers if to.origin.peer not in lower_priority and is_usable(to)]
    for there in (replace(preference, zones=(zone,)) for zone in preference.zones):
        if (
            lower_priority_peers(peers, there).keys() != lower_priority
            or len({_closeness(to, there) for to in nearest}) > 1
        ):
            return {to.origin.cluster for to in nearest}
    return set()


def fill_locality(locality: Locality, gateway: Locality) -> Locality:
    """Fill the gaps in a peer's locality from the labels of its Gateway (D27)."""
    return Locality(
        locality.region or gateway.region, locality.zone or gateway.zone, locality.subzone or gateway.subzone
    )


def localities_of(to: Import) -> set[Locality]:
    """Return the localities in which a peer has ready Pods of a service."""
    ready = (pods for pods in (*to.service.capacity, *to.service.sidecars) if pods.healthy)
    return {fill_locality(pods.locality, to.origin.locality) for pods in ready}


def pods_by_locality(to: Import) -> list[tuple[Locality, int]]:
    """Return each locality of a peer's service, with its number of ready Pods in ambient mode."""
    return [(fill_locality(pods.locality, to.origin.locality), pods.healthy) for pods in to.service.capacity]


def _zone_of(_node: str, locality: Locality) -> list[tuple[tuple[str, str], int]]:
    """Return a node's region and zone with the count 1, or nothing if it has no region."""
    return [((locality.region, locality.zone), 1)] if locality.region else []


def scopes_of(distribution: str) -> tuple[Scope, ...]:
    """Return what a traffic distribution compares, in order: for example network, region and zone."""
    return (global_load_balancing(distribution) or LoadBalancing()).routing_preference


def _closeness(to: Import, preference: Preference) -> int:
    """Return how near a peer's Pods are to the callers: elsewhere, same region, same zone or same network.

    A higher number is nearer. Only what the traffic distribution compares counts.
    """
    scopes, callers = preference.scopes, preference.zones
    if to.is_direct and Scope.NETWORK in scopes:
        return _SAME_NETWORK
    if Scope.REGION not in scopes:
        return _ELSEWHERE
    localities = localities_of(to)
    if Scope.ZONE in scopes and any([Locality(at.region, at.zone)] == list(callers) for at in localities):
        return _SAME_ZONE
    is_near = {at.region for at in localities} & {at.region for at in callers}
    return _SAME_REGION if is_near else _ELSEWHERE


def fits_mirror(to: Import) -> bool:
    """Return whether a mirror can hold a peer's service.

    Behind a gateway, the service needs at least one identity, and no more than the limit.
    """
    return to.is_direct or 0 < len(to.service.identities) <= SELECTED_ACCOUNTS.value


def is_usable(to: Import) -> bool:
    """Return whether a peer has a ready endpoint of a service, and a mirror can hold that service."""
    return bool(count_healthy(to.service.capacity)) and fits_mirror(to)


def _can_replace(near: Import, far: Import, main_port: int) -> bool:
    """Return whether the peer *near* can take all calls of the peer *far*.

    Neither the main port nor a kind of caller may lose its last path, and *near* must close no other port.
    """
    return (
        is_usable(near)
        and far.usable_ports.intersection((main_port, *near.closed_ports)) <= near.usable_ports
        and not near.refusal_of_envoys
        and near.bridged is far.bridged
        and bool(count_healthy(near.service.sidecars) or not count_healthy(far.service.sidecars))
    )


def main_locality(weights: Iterable[tuple[Locality, int]]) -> Locality:
    """Return the first locality of the region with the most weight, so that one Pod does not move a peer."""
    regions, first = Counter[str](), dict[str, Locality]()
    for locality, weight in sorted(weights, key=lambda pair: pair[0].path):
        regions[locality.region] += weight
        first.setdefault(locality.region, locality)
    return first[regions.most_common(1)[0][0]] if regions else Locality()
