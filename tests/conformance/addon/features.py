"""Draws combinations of the features that teams use together. combined.py turns them into objects.

A combination has only the features that are on. Every second one has many, so that each pair of values
occurs. The others have little more than one pair of features, because a third can hide their fault.
"""

from functools import cache
from itertools import combinations, cycle, product
from random import Random

from tests.conformance.addon.situations import SERVICES

RARE, MENDED = "rare", "mended"
ROUND = 10
"""So many meshes in a row have each pair of values."""

# Without any feature, east and west each have a waypoint and two Pods of v1. PEER stands for the first peer.
FEATURES = {
    "peer": ("north", "near"),
    "second peer": ("south", "dead", "drained"),
    "our Pods": ("none", "one", "three versions"),
    "their Pods": ("a canary", "three versions"),
    "their zone": ("a",),
    "name": ("global",),
    "waypoints": ("none", "only ours", "only theirs"),
    "gateway": ("one replica is dead",),
    "subsets": ("by version", "repeat the selector"),
    "route": ("v1", "canary", "preview"),
    "edit": ("they add v2", "we add v2", "they add a header"),
    "ingress": ("whole Service", "v1", "v1 by a delegate", "uses the waypoint"),
    "weights": ("east=90,PEER=10", "east=50,PEER=50", "east=0,PEER=100"),
    "failover": ("PEER",),
    "min-ready": ("4",),
    "spread-requests": ("false",),
    "distribution": ("PreferClose", "PreferNetwork", "PreferRegion"),
    "outliers": ("rule", "port", "subset"),
    "locality": ("off", "our zones", "both regions", "next region", "by network"),
    "sticky": ("rule", "subset"),
    "policy": ("authorizer", "deny"),
    "default rule": ("sticky namespace", "mesh detects outliers", "their mesh has mutual TLS"),
}
_CHANCES = {"our Pods": 0.55, "their Pods": 0.7, "their zone": 0.2, "second peer": 0.15, "route": 0.35}
_PAIRED = (
    "peer", "name", "waypoints", "route", "edit", "ingress", "weights", "failover", "min-ready", "outliers",
    "locality", "sticky", "policy", "default rule",
)  # fmt: skip
_MOST = 12  # features, beyond which a combination takes no further missing pair


def is_possible(features):
    """Return whether the features that need a waypoint have one."""
    return features.get("waypoints") != "none" or features.keys().isdisjoint({"route", "edit", "policy"})


def drawn(seed):
    """Return the combinations of one mesh. They share its gateway."""
    if seed == RARE:
        return _rare()
    if seed == MENDED:
        return _mended()
    number, mesh = divmod(seed, ROUND)
    return _round(number)[mesh]


def _rare():
    """Chance seldom draws weights with a setting that makes Envoys choose among several localities."""
    usual = {"weights": "east=90,PEER=10", "our Pods": "three versions", "their Pods": "three versions"}
    flat = {"peer": "near", "waypoints": "only ours"}
    rare = (
        {"locality": "both regions", "subsets": "repeat the selector", "route": "v1"},
        flat | {"locality": "both regions", "waypoints": "none"},
        flat | {"locality": "both regions", "route": "preview"},
        flat | {"locality": "our zones", "route": "v1"},
        flat | {"name": "global", "their zone": "a", "subsets": "by version", "route": "v1"},
    )
    return [_completed(usual | features, Random(0)) for features in rare]


def _mended():
    """These broke a law once, and need more features than a round draws together."""
    weighted = {"weights": "east=90,PEER=10", "waypoints": "only ours", "outliers": "rule"}
    zones, v1 = {"locality": "our zones"}, {"subsets": "repeat the selector", "route": "v1"}
    by_global_name = weighted | {"name": "global"}
    rounded_away = by_global_name | v1 | {"our Pods": "one"}
    two_peers = {"second peer": "south", "waypoints": "only ours"}
    ordered = two_peers | {"failover": "PEER", "outliers": "rule"}
    beside_us = {"peer": "near", "waypoints": "only theirs", "their zone": "a", "our Pods": "one"}
    mended = (
        by_global_name | zones | {"weights": "east=0,PEER=100", "subsets": "by version", "route": "v1"},
        by_global_name | {"locality": "both regions", "peer": "north", "waypoints": "none"},
        by_global_name | zones | two_peers | {"our Pods": "none"},
        zones | two_peers | {"name": "global", "our Pods": "none", "distribution": "PreferRegion"},
        ordered | {"name": "global", "our Pods": "none", "locality": "both regions"},
        rounded_away,
        rounded_away | {"our Pods": "three versions", "weights": "east=99,PEER=1"},
        rounded_away | {"locality": "off"},
        rounded_away | zones | ordered,
        weighted | zones | beside_us,
        {"distribution": "PreferRegion", "peer": "north", "locality": "off", "our Pods": "one"},
        ordered | {"peer": "near", "our Pods": "none"},
        ordered | {"route": "canary", "their Pods": "a canary"},
        ordered | v1 | {"name": "global", "our Pods": "none", "their Pods": "three versions"},
    )
    return [_completed(features, Random(0)) for features in mended]


@cache
def _round(number):
    random, meshes = Random(number), []
    missing = [pair for names in combinations(FEATURES, 2) for pair in _values(names)]
    alone = [_values(names) for names in combinations(_PAIRED, 2)]
    for pairs in (missing, alone):
        random.shuffle(pairs)
    alone = cycle(alone)
    for mesh in range(ROUND):
        shared = {"gateway": FEATURES["gateway"][0]} if mesh % 3 == 1 else {}
        meshes.append([])
        for service in range(SERVICES):
            features = (
                _with_pairs(shared, missing)
                if service % 2 and missing
                else shared | random.choice(next(alone))
            )
            features = _completed(_with_chance(features, random), random)
            missing = [pair for pair in missing if not pair.items() <= features.items()]
            meshes[-1].append(features)
    return meshes


def _values(names):
    every = (dict(zip(names, values, strict=True)) for values in product(*map(FEATURES.get, names)))
    return list(filter(is_possible, every))


def _with_pairs(features, pairs):
    for pair in pairs:
        both = features | pair
        if both == pair | features and both.get("gateway") == features.get("gateway") and is_possible(both):
            features = both
        if len(features) >= _MOST:
            break
    return features


def _with_chance(features, random):
    for name, chance in _CHANCES.items():
        more = {name: random.choice(FEATURES[name])} | features
        if random.random() < chance and is_possible(more):
            features = more
    return features


def _completed(features, random):
    """Add what the features need to have an effect: an Envoy, subsets, and a route to them."""
    needs_route = "subset" in features.values() or "edit" in features
    if features.get("waypoints") in {"none", "only theirs"}:
        features = {"ingress": "v1" if needs_route or "subsets" in features else "whole Service"} | features
    elif needs_route:
        features = {"route": "v1"} | features
    if needs_route or "route" in features or "v1" in features.get("ingress", ""):
        features = {"subsets": random.choice(FEATURES["subsets"])} | features
    return features
