"""Which DestinationRule and policy istiod applies, and what its locality settings do to Envoy's endpoints.

The caller is in the Service's namespace or the root namespace. The model leaves out `exportTo`,
`workloadSelector`, several rules for one host, and the locality settings of the mesh configuration.
It has one known error: in `failoverPriority`, a real istiod does not count a WorkloadEntry without a network
as one of our network.
"""

from collections import defaultdict
from fnmatch import fnmatchcase
from fractions import Fraction
from math import ceil
from typing import NamedTuple


class Group(NamedTuple):
    """Endpoints of one locality and priority. *weight* is None unless Envoy first chooses a locality."""

    priority: int
    weight: int | None
    members: tuple[tuple[str, int], ...]  # each `address:port` with its weight


def rule_for(trees, host, root="istio-system"):
    """Return the spec of the only rule that applies: the nearest namespace's, with the most exact host."""
    for namespace in (host.split(".")[1], root):
        specs = {
            _full_name(tree["spec"]["host"], namespace): tree["spec"]
            for tree in trees
            if (tree["kind"], tree["metadata"].get("namespace")) == ("DestinationRule", namespace)
        }
        if matching := [pattern for pattern in specs if fnmatchcase(host, pattern)]:
            return specs.get(host) or specs[max(matching, key=len)]
    return {}


def subset_of(rule, name, port):
    """Return a subset's labels and policy. Each field of its own policy replaces that of the rule."""
    subset = next((to for to in rule.get("subsets", ()) if to["name"] == name), {})
    usual, own = rule.get("trafficPolicy", {}), subset.get("trafficPolicy", {})
    return subset.get("labels", {}), _of_port(own, port) or (_of_port(usual, port) or usual) | own


def grouped(listed, policy, place, labels, preferred):
    """Return the groups that istiod makes of the *listed* endpoints, for a caller's *place* and *labels*.

    *preferred* has the label keys of the Service's traffic distribution, which a rule's setting replaces.
    """
    setting = policy.get("loadBalancer", {}).get("localityLbSetting")
    fails_over = "outlierDetection" in policy
    if setting is None and preferred:
        setting, fails_over = {"failoverPriority": preferred}, True
    elif setting and not setting.get("enabled", True):
        setting, fails_over = None, False
    setting, members = setting or {}, defaultdict(list)
    for to in listed:
        priority = _priority(to, setting, place, labels) if fails_over and "distribute" not in setting else 0
        members[to.locality, priority].append((to.address, to.weight))
    weights = {key: sum(weight for _, weight in own) for key, own in members.items()}
    if shares := next((to["to"] for to in setting.get("distribute", ()) if covers(to["from"], place)), None):
        weights = dict(_distributed(weights, shares))
    is_weighted = "distribute" in setting or (fails_over and setting.keys() - {"enabled"})
    return [
        Group(key[1], weights[key] if is_weighted else None, tuple(members[key])) for key in sorted(weights)
    ]


def by_priority(groups):
    """Return each endpoint's fraction of the requests, for each priority in turn, as Envoy uses *groups*."""
    priorities, seen = defaultdict(dict), set()
    for group in groups:
        kept = {address: weight for address, weight in reversed(group.members) if address not in seen}
        seen.update(kept)
        for address, weight in kept.items():
            factor = Fraction(group.weight, sum(kept.values())) if group.weight else 1
            priorities[group.priority][address] = weight * factor
    return [
        {address: Fraction(weight, total) for address, weight in weights.items()}
        for _, weights in sorted(priorities.items())
        if (total := sum(weights.values()))
    ]


def covers(pattern, locality):
    return all(ours in {"", "*", its} for ours, its in zip(_parts(pattern), _parts(locality), strict=True))


def _full_name(host, namespace):
    return host if "." in host or host == "*" else f"{host}.{namespace}.svc.cluster.local"


def _of_port(policy, port):
    return next((to for to in policy.get("portLevelSettings", ()) if to["port"]["number"] == port), None)


def _parts(locality):
    return f"{locality}//".split("/")[:3]


def _priority(endpoint, setting, place, labels):
    if keys := setting.get("failoverPriority"):
        return sum(not endpoint.has({key: labels[key] for key in keys[: n + 1]}) for n in range(len(keys)))
    ours, its = _parts(place), _parts(endpoint.locality)
    following = next((to["to"] for to in setting.get("failover", ()) if to["from"] == ours[0]), its[0])
    return sum(ours[:depth] != its[:depth] for depth in (1, 2, 3)) + (its[0] not in {ours[0], following})


def _distributed(weights, shares):
    """A locality that has no share loses its endpoints."""
    for pattern, share in shares.items():
        inside = {key: weight for key, weight in weights.items() if covers(pattern, key[0])}
        yield from ((key, ceil(Fraction(share * own, sum(inside.values())))) for key, own in inside.items())
