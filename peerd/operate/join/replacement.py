"""Finds the Services that get endpoints from a remote secret, but none from peerd."""

from collections import defaultdict

import msgspec

from peerd.derive.names.scope import is_global_by_rule
from peerd.kube.resources import SERVICE, WORKLOAD_ENTRY, resource_of
from peerd.model import keys
from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.kube import kinds
from peerd.model.problems.addon import AddonProblem
from peerd.operate.control_plane import read_names, read_page, running_replicas
from peerd.operate.join.site import Site
from peerd.operate.trees import NAMESPACE, Tree, annotation, key_of, label

_DIFFERENCES = {
    each.code
    for each in (
        AddonProblem.ClustersShareNetwork,
        AddonProblem.RouteStaysHere,
        AddonProblem.WaypointsInSeries,
    )
}


async def unreplaced_services(site: Site, other: Site) -> list[str]:
    """Return the Services of *site* that reach *other* only while istiod reads that cluster."""
    here, there = await _global_services(site), await _global_services(other)
    imported = await imported_hosts(site, other)
    entries = defaultdict(list)
    for tree in await site.cluster.client.list(WORKLOAD_ENTRY, labels=keys.GENERATED_LABEL):
        if annotation(tree, keys.ENTRY_CLUSTER) == other.name:
            entries[tree["metadata"]["namespace"]].append(tree["metadata"]["labels"].items())

    def is_replaced(key: str) -> bool:
        (service, waypoint), (namespace, name) = here[key], key.split("/")
        if f"{name}.{namespace}.svc.{site.istio.domain}" not in imported:
            return False
        # A waypoint gets entries that the Service need not select, and only while it should call the peer.
        selector = service["spec"].get("selector", {}).items()
        return waypoint not in {"", "none"} or any(
            selector and selector <= each for each in entries[namespace]
        )

    return sorted(key for key in here.keys() & there.keys() & await _ready(other) if not is_replaced(key))


async def blocking_problems(site: Site) -> list[Diagnostic]:
    """Return what peerd reports that would make calls fail, or take another way than with remote secrets."""
    services = {f"Service/{key}" for key in await _global_services(site)}
    return [
        each
        for each in await problems_of(site)
        if each.code in _DIFFERENCES or (each.object in services and each.severity is Level.ERROR)
    ]


async def problems_of(site: Site) -> list[Diagnostic]:
    page = await read_page(site.cluster, (await running_replicas(site.cluster))[0], "diagnostics")
    return msgspec.convert(page, list[Diagnostic])


async def imported_hosts(site: Site, other: Site) -> set[str]:
    """Return the hosts for which our peerd knows healthy endpoints in *other*."""
    names = await read_names(site.cluster, (await running_replicas(site.cluster))[0])
    return {
        name["host"]
        for name in names
        if any(each["cluster"] == other.name and each["healthy"] != 0 for each in name["clusters"])
    }


async def _global_services(site: Site) -> dict[str, tuple[Tree, str]]:
    """Return the Services that are global to istiod, each with the name of its waypoint."""
    client, rules = site.cluster.client, site.istio.mesh.service_scope_configs
    namespaces = {key_of(tree): tree["metadata"].get("labels", {}) for tree in await client.list(NAMESPACE)}
    found = {}
    for tree in await client.list(SERVICE):
        own, above = tree["metadata"].get("labels", {}), namespaces.get(tree["metadata"]["namespace"], {})
        # Istio asks for the label on waypoints too, but peerd reaches them through their Services' names.
        is_helper = own.get(keys.GATEWAY_MANAGED) == "istio.io-mesh-controller" or keys.GENERATED_LABEL in own
        if is_global_by_rule(own, above, rules) and not is_helper:
            found[key_of(tree)] = tree, (above | own).get(keys.USE_WAYPOINT, "")
    return found


async def _ready(site: Site) -> set[str]:
    return {
        f"{tree['metadata']['namespace']}/{label(tree, 'kubernetes.io/service-name')}"
        for tree in await site.cluster.client.list(resource_of(kinds.ENDPOINT_SLICE))
        if any(each.get("conditions", {}).get("ready", True) for each in tree.get("endpoints") or ())
    }
