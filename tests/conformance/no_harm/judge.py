"""Decides whether a stage has harmed a proxy."""

from collections import Counter

from tests.conformance.no_harm.allowed import ALLOWED, Case
from tests.conformance.no_harm.changes import changes, comparable
from tests.support.rigs.bare_istiod.trees import fields_of

UNLABELLED = "An ingress gateway without Istio's label"
_CHART = "ingress chart"


def judge(before, after, stage):
    """Return a line for each harm, and how often each row of the manual was needed."""
    old, new = ({proxy: comparable(each) for proxy, each in side.items()} for side in (before, after))
    case, harms, rows = Case(old, new, stage), [], Counter()
    for change in changes(old, new):
        if title := next((title for title, explains in ALLOWED.items() if explains(case, change)), None):
            rows[title] += 1
        else:
            harms.append(str(change))
    used = set(_targets([after[_CHART]["listeners"], after[_CHART]["routes"]]))
    for proxy in sorted(after.keys() - {"ztunnel"}):
        lacking = _lacking(after[proxy])
        # A route of the user may have named a wrong port from the start.
        wrong = lacking and {target for _, target in _lacking(before[proxy]) if target.startswith("clusters")}
        for source, target in sorted(pair for pair in lacking if pair[1] not in wrong):
            if (proxy, target) == (_CHART, "listeners > inner_connect_originate") and _loses_nothing(
                used, source, old[_CHART]
            ):
                rows[UNLABELLED] += 1
            else:
                harms.append(f"{proxy} > {source}: points to {target}, which the proxy lacks")
    return harms, rows


def _targets(resource):
    """Yield the type and name of all that a resource points to."""
    fields = "cluster", "weighted_clusters", "server_listener_name", "route_config_name", "eds_cluster_config"
    for pair in fields_of(resource, *fields):
        match pair:
            case "cluster", str(name):
                yield "clusters", name
            case "weighted_clusters", split:
                yield from (("clusters", each["name"]) for each in split["clusters"])
            case "server_listener_name", name:
                yield "listeners", name
            case "route_config_name", name:
                yield "routes", name
            case "eds_cluster_config", config:
                yield "endpoints", config["service_name"]


def _lacking(resources):
    return {
        (f"{kind} > {name}", f"{other_kind} > {target}")
        for kind, by_name in resources.items()
        for name, resource in by_name.items()
        for other_kind, target in _targets(resource)
        if target not in resources[other_kind]
    }


def _loses_nothing(used, source, before):
    """Either no route leads to these endpoints, or the gateway had no working one before either."""
    cluster = source.removeprefix("endpoints > ")
    members = before["endpoints"].get(cluster, {}).get("endpoints", {}).values()
    return ("clusters", cluster) not in used or all(each.get("health_status", 0) > 1 for each in members)
