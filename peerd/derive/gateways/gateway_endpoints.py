"""Endpoints as a gateway's Envoy receives them: grouped by place, and ranked by the service's preferences."""

from collections.abc import Callable, Collection, Mapping, Sequence
from itertools import takewhile
from math import gcd

import msgspec

from peerd.derive.local.waypoints import HBONE_PORT
from peerd.model.address import IPFamilies, Locality, Scope, Workload
from peerd.model.gateway_config import GatewayEndpoint, GatewayEndpoints, GatewayLocation, GatewayPlace
from peerd.model.record import Record, shared

_LARGEST_WEIGHT = 65_535  # Envoy limits the sum of a cluster's weights to 32 bits


class Member(Record, frozen=True):
    """A Pod that accepts HBONE for a service. The Pod is an endpoint or a waypoint of that service."""

    address: bytes
    port: int = HBONE_PORT
    weight: int = 1
    locality: Locality = Locality()
    node: str = ""

    @classmethod
    def of(cls, workload: Workload, family: IPFamilies, port: int = HBONE_PORT) -> Member:
        capacity = workload.weight
        locality = workload.locality or shared(Locality())
        return cls(family.choose(workload.addresses), port, capacity, locality, workload.node)

    def times(self, factor: int) -> Member:
        return msgspec.structs.replace(self, weight=self.weight * factor)


def places(members: Sequence[Member], prefers: Sequence[Scope] = ()) -> tuple[GatewayPlace, ...]:
    """Group members by locality. If *prefers* contains NODE, group them by node too.

    If several members have the same address and port, the largest weight is used.
    """
    by_address: dict[tuple[bytes, int], Member] = {}
    for member in members:
        known = by_address.get((member.address, member.port))
        if known is None or known.weight < member.weight:
            by_address[member.address, member.port] = member
    weights = _scale([member.weight for member in by_address.values()])
    by_node = Scope.NODE in prefers
    by_place: dict[tuple[Locality, str], list[GatewayEndpoint]] = {}
    for member, weight in zip(by_address.values(), weights, strict=True):
        endpoint = GatewayEndpoint(member.address, member.port, weight)
        by_place.setdefault((member.locality, member.node if by_node else ""), []).append(endpoint)
    return tuple(
        GatewayPlace(locality, tuple(sorted(by_place[locality, node])), node)
        for locality, node in sorted(by_place)
    )


_IS_SHARED: Mapping[Scope, Callable[[GatewayPlace, GatewayLocation], bool]] = {
    Scope.REGION: lambda place, here: place.locality.region == here.locality.region,
    Scope.ZONE: lambda place, here: place.locality.zone == here.locality.zone,
    Scope.SUBZONE: lambda place, here: place.locality.subzone == here.locality.subzone,
    Scope.NODE: lambda place, here: place.node == here.node,
}
RANKED = tuple(_IS_SHARED)
"""The routing preferences that can distinguish between endpoints within one cluster and network."""


def ranked(endpoints: GatewayEndpoints, here: GatewayLocation) -> GatewayEndpoints:
    """Set the priorities as ztunnel does in mode FAILOVER (wire-contract §3.3).

    *here* is the gateway's location. Places that match more preferences rank higher. Preferences are checked
    in order, and those after the first mismatch do not count. Priorities start at 0 and have no gaps, because
    Envoy requires that.
    """

    def count_shared(place: GatewayPlace) -> int:
        return sum(takewhile(bool, (_IS_SHARED[scope](place, here) for scope in endpoints.prefers)))

    counts = [count_shared(place) for place in endpoints.places]
    order = sorted(set(counts), reverse=True)
    with_priority = tuple(
        GatewayPlace(place.locality, place.endpoints, priority=order.index(count))
        for place, count in zip(endpoints.places, counts, strict=True)
    )
    return GatewayEndpoints(endpoints.name, with_priority, hosts=endpoints.hosts, ports=endpoints.ports)


def _scale(weights: Collection[int]) -> list[int]:
    """Scale *weights* into the range from 1 to _LARGEST_WEIGHT, and keep their proportions."""
    divisor = gcd(*weights) or 1
    largest = max(weights, default=1) // divisor
    if largest <= _LARGEST_WEIGHT:
        return [weight // divisor for weight in weights]
    return [max(1, weight // divisor * _LARGEST_WEIGHT // largest) for weight in weights]
