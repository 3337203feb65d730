"""Predicts how one Envoy divides requests among clusters, by its endpoints and its traffic policy."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from itertools import takewhile
from math import ceil
from typing import NamedTuple

from peerd.derive.attachments.traffic_policies import Shares, TrafficPolicy, is_within
from peerd.model import keys
from peerd.model.address import Locality

Fractions = dict[str, float]  # by cluster


class Endpoint(NamedTuple):
    """Endpoints that Envoys treat alike."""

    cluster: str
    locality: Locality
    weight: float
    is_gateway: bool = False
    duplicates: float = 0  # further weight, which counts only for the locality


def divide_requests(
    endpoints: Sequence[Endpoint], policy: TrafficPolicy, caller: Endpoint, *, prefers_close: bool
) -> Fractions:
    """Return each cluster's fraction of a *caller*'s requests, while no endpoint is ejected."""
    if shares := fixed_shares(policy, caller.locality, prefers_close=prefers_close):
        parts: list[tuple[Fractions, float]] = []
        for pattern, weight in shares:
            places = _by_locality(to for to in endpoints if is_within(to.locality, pattern))
            total = sum(own for _, own in places)
            parts += [(fractions, ceil(round(weight * own / total, 6))) for fractions, own in places]
            endpoints = [to for to in endpoints if not is_within(to.locality, pattern)]
        return mix(parts)
    setting = policy.locality
    labels = setting.failover_priority if setting else ()
    if prefers_close and (setting is None or setting.is_of_mesh):
        labels = keys.NETWORK, keys.REGION, keys.ZONE
    elif not policy.prefers_own_zone:
        return _by_weight(endpoints)
    best = max((_closeness(to, caller, labels) for to in endpoints), default=0)
    nearest = (to for to in endpoints if _closeness(to, caller, labels) == best)
    return mix(_by_locality(nearest)) if labels else _by_weight(nearest)


def fixed_shares(policy: TrafficPolicy, caller: Locality, *, prefers_close: bool) -> Shares:
    """Return a caller's entry of `distribute`. A traffic distribution replaces the mesh's, but no rule's."""
    setting = policy.locality
    return () if setting is None or (prefers_close and setting.is_of_mesh) else setting.shares_for(caller)


def mix(parts: Iterable[tuple[Fractions, float]]) -> Fractions:
    """Return the weighted mean of several divisions."""
    sums = defaultdict[str, float](float)
    for fractions, weight in parts:
        for cluster, fraction in fractions.items():
            sums[cluster] += fraction * weight
    total = sum(sums.values())
    return {cluster: weight / total for cluster, weight in sums.items() if weight}


def _by_weight(endpoints: Iterable[Endpoint]) -> Fractions:
    return mix(({to.cluster: 1}, to.weight) for to in endpoints)


def _by_locality(endpoints: Iterable[Endpoint]) -> list[tuple[Fractions, float]]:
    """Return each locality's division and weight, for an Envoy that first chooses a locality."""
    places = defaultdict(list)
    for to in endpoints:
        if to.weight or to.duplicates:
            places[to.locality].append(to)
    return [(_by_weight(own), sum(to.weight + to.duplicates for to in own)) for own in places.values()]


def _closeness(endpoint: Endpoint, caller: Endpoint, labels: Sequence[str]) -> int:
    """Return how many of the first *labels* are equal. Without any, istiod compares the localities."""
    has_place = not (labels and endpoint.is_gateway)  # a gateway's locality is not among its labels
    equal = {
        keys.NETWORK: not endpoint.is_gateway,
        keys.CLUSTER: endpoint.cluster == caller.cluster,
        f"{keys.CLUSTER}={endpoint.cluster}": True,
        keys.REGION: caller.locality.region == (endpoint.locality.region if has_place else ""),
        keys.ZONE: caller.locality.zone == (endpoint.locality.zone if has_place else ""),
    }
    return len(list(takewhile(equal.get, labels or (keys.REGION, keys.ZONE))))
