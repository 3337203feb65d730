"""Finds the Services that get endpoints from a remote secret, but none from peerd."""

from collections.abc import Callable

from peerd.derive.names.scope import is_global_by_rule
from peerd.kube.resources import POD, SERVICE, resource_of
from peerd.model import keys
from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.kube import kinds
from peerd.model.problems.addon import AddonProblem
from peerd.model.problems.subsets import SubsetProblem
from peerd.model.problems.waypoints import WaypointProblem
from peerd.model.routing import Reason
from peerd.operate.join.site import Site
from peerd.operate.pages import DIAGNOSTICS, NameRow, read_names
from peerd.operate.trees import NAMESPACE, Tree, key_of, label

_NOT_IN_ISTIOD = (Reason.LEFT_OUT, Reason.NOT_TAKEN, Reason.NO_SCOPE_RULE)
_DIFFERENCES = {
    each.code
    for each in (
        AddonProblem.ClustersShareNetwork,
        AddonProblem.RouteStaysHere,
        SubsetProblem.SubsetLacksPeer,
        AddonProblem.SubsetMissesSidecars,
        AddonProblem.WaypointsInSeries,
        WaypointProblem.AuthorizerAskedAgain,
        WaypointProblem.SessionsNotSticky,
        WaypointProblem.WaypointNotPassed,
    )
}


async def unreplaced_services(site: Site, other: Site) -> list[str]:
    """Return the Services of *site* that reach *other* only while istiod reads that cluster."""
    here, there = await global_services(site), await global_services(other)
    imported = {name.host for name in await names_of(site) if _is_served(name, other.name)}

    def host(key: str) -> str:
        namespace, name = key.split("/")
        return f"{name}.{namespace}.svc.{site.istio.domain}"

    return sorted(key for key in here & there & await _ready(other) if host(key) not in imported)


async def a_sidecar(site: Site) -> str:
    """Return a Pod that has a sidecar, or ""."""
    pods = await site.cluster.client.list(POD, labels="security.istio.io/tlsMode=istio")
    return key_of(pods[0]) if pods else ""


async def blocking_problems(site: Site) -> list[Diagnostic]:
    """Return what peerd reports that would make calls fail, or take another way than with remote secrets."""
    services = {f"Service/{key}" for key in await global_services(site)}
    return [
        each
        for each in await problems_of(site)
        if each.code in _DIFFERENCES or (each.object in services and each.severity is Level.ERROR)
    ]


async def problems_of(site: Site) -> list[Diagnostic]:
    return await DIAGNOSTICS.read(site.cluster)


async def names_of(site: Site) -> list[NameRow]:
    return await read_names(site.cluster)


def _is_served(name: NameRow, peer: str) -> bool:
    """Return whether a name works through the mirrors, and knows this peer.

    A peer that is drained or avoided has no endpoint in its mirror, so another cluster must serve.
    """
    usable = (row for row in name.clusters if row.healthy != 0 and row.reason not in _NOT_IN_ISTIOD)
    shares = {row.cluster: row.share for row in usable}
    return peer in shares and any(shares.values())


async def global_services(
    site: Site, keeps: Callable[[Tree, Tree], bool] = lambda _own, _above: True
) -> set[str]:
    """Return the Services that are global to istiod. *keeps* gets their labels and their Namespace's."""
    client, rules = site.cluster.client, site.istio.mesh.service_scope_configs
    namespaces = {key_of(tree): tree["metadata"].get("labels", {}) for tree in await client.list(NAMESPACE)}
    found = set()
    for tree in await client.list(SERVICE):
        own, above = tree["metadata"].get("labels", {}), namespaces.get(tree["metadata"]["namespace"], {})
        # Istio asks for the label on waypoints too, but peerd reaches them through their Services' names.
        is_helper = own.get(keys.GATEWAY_MANAGED) == "istio.io-mesh-controller" or keys.GENERATED_LABEL in own
        if is_global_by_rule(own, above, rules) and not is_helper and keeps(own, above):
            found.add(key_of(tree))
    return found


async def _ready(site: Site) -> set[str]:
    return {
        f"{tree['metadata']['namespace']}/{label(tree, 'kubernetes.io/service-name')}"
        for tree in await site.cluster.client.list(resource_of(kinds.ENDPOINT_SLICE))
        if any(each.get("conditions", {}).get("ready", True) for each in tree.get("endpoints") or ())
    }
