"""Names the link that a shared Service lacks: it has no endpoints here, but in a cluster that is not linked.

Clusters without a link are no fault by themselves. The spokes of a hub may never call each other.
"""

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from peerd.explain.facts import details_of
from peerd.model.diagnostic import Diagnostic
from peerd.model.key import BareMetadata
from peerd.model.keys import EXPORT_TO
from peerd.model.printable import some
from peerd.model.problems.catalogue import AREAS
from peerd.model.problems.checks import CheckProblem
from peerd.model.problems.exports import ReachProblem
from peerd.operate.check.facts import ClusterFacts, Mesh
from peerd.operate.clusters import peerd_command
from peerd.operate.trees import Tree, conditions, key_of
from peerd.status.service_conditions import REACHABLE

_NO_ENDPOINTS = ReachProblem.SelectorMatchesNothing.reason
_CODES = frozenset(each.code for each in AREAS[ReachProblem] if each.reason == _NO_ENDPOINTS)


def with_missing_links(findings: Sequence[Diagnostic], here: ClusterFacts, mesh: Mesh) -> list[Diagnostic]:
    """Return the *findings* about Services, with a missing link in place of advice about a selector."""
    idle = {each.object for each in findings if each.code in _CODES}
    idle |= {
        f"Service/{key_of(tree)}"
        for tree in here.items("services")
        if conditions(tree).get(REACHABLE, {}).get("reason") == _NO_ENDPOINTS
    }
    if not idle or "gateways" not in here.objects:
        return list(findings)
    linked = {here.name, *(link.cluster for link in here.links)}
    servers: dict[str, set[str]] = {}
    for other in mesh.clusters:
        for tree in other.objects.get("services", ()):
            if (name := f"Service/{key_of(tree)}") in idle:
                servers.setdefault(name, set()).update(_servers(other, tree, caller=here.name))
    missing = {name: sorted(clusters) for name, clusters in servers.items() if clusters.isdisjoint(linked)}
    links = {name: _finding(here, mesh, name, clusters) for name, clusters in missing.items() if clusters}
    kept = (each for each in findings if each.object not in links or not _blames_selector(each))
    return [*links.values(), *kept]


def _blames_selector(finding: Diagnostic) -> bool:
    """Return whether a finding says that there are no endpoints. If peerd was not asked, it has no code."""
    return finding.code in _CODES or (not finding.code and finding.field == f"status.conditions[{REACHABLE}]")


def _servers(other: ClusterFacts, service: Tree, *, caller: str) -> Iterator[str]:
    """Yield the clusters that have endpoints of a *service* for the *caller*, as far as *other* knows."""
    yield from details_of(service).called
    reachable = conditions(service).get(REACHABLE, {})
    audience = EXPORT_TO.read(BareMetadata(annotations=service["metadata"].get("annotations") or {}))
    is_offered = audience is None or audience.names is None or caller in audience.names
    has_endpoints = reachable.get("reason") != ReachProblem.OnlyElsewhere.reason
    if reachable.get("status") == "True" and has_endpoints and is_offered:
        yield other.name


def _finding(here: ClusterFacts, mesh: Mesh, name: str, servers: Sequence[str]) -> Diagnostic:
    peer = mesh.find(servers[0])
    contexts = here.context, peer.context if peer else servers[0]  # a context is often the cluster's id
    if here.mode.has_istiod:
        fix = peerd_command("join", contexts, "--link-joined")
    else:
        fix = peerd_command("multicluster link", contexts)
    problem = CheckProblem.LinkMissing(name, "", name.partition("/")[2], some(servers), here.name, fix)
    return replace(problem, reason="a cluster does not pass calls on between its peers")
