"""Checks that other clusters can reach global services."""

import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress

from msgspec.structs import replace

from peerd.derive.names.clusterset import clusterset_host
from peerd.derive.names.scope import SHARING_LABEL
from peerd.explain.facts import details_of
from peerd.model.diagnostic import Diagnostic, Level, note
from peerd.model.keys import ISTIO_GLOBAL, SCOPE
from peerd.model.printable import some
from peerd.model.problems.checks import CheckProblem
from peerd.model.problems.exports import ReachProblem
from peerd.model.routing import LOSSY
from peerd.operate.check.conditions_only import is_asked
from peerd.operate.check.facts import ClusterFacts, Mesh, UnknownError
from peerd.operate.check.findings import Line, line_of, only
from peerd.operate.check.missing_links import with_missing_links
from peerd.operate.check.problems import finding_of
from peerd.operate.overview import BASICS
from peerd.operate.trees import Tree, conditions, key_of, label
from peerd.status.conditions import PROBLEM
from peerd.status.service_conditions import (
    CALLS_FAIL,
    CONFLICT,
    FEDERATED,
    NO_WAY,
    REACHABLE,
    ROUTED,
    TAKEOVER,
    WAITING,
    condition_of,
)
from peerd.status.shared_services import BAD_STATUS, level_of

_WORKS = {
    CONFLICT: "the service",
    REACHABLE: "",
    ROUTED: "",
    TAKEOVER: "its global name",
    PROBLEM: "",
}
"""For each type of condition, what still works while it shows a problem."""


def services(here: ClusterFacts, mesh: Mesh) -> Iterator[Line]:
    """Check that global services are the same everywhere, and that other clusters reach them."""
    shared = [tree for tree in here.items("services") if FEDERATED in conditions(tree)]
    problems: dict[tuple[str, str], list[Diagnostic]] = {}
    for each in here.diagnostics:
        problems.setdefault((each.object, condition_of(each)), []).append(each)
    # A Service that a mistake keeps from being global has only the condition PROBLEM.
    findings = [finding for tree in here.items("services") for finding in _service(here, tree, problems)]
    findings = with_missing_links(findings, here, mesh)
    if here.mode.has_istiod:
        findings += _forgotten_labels(here, mesh)
    # The conditions of new Services come late. This count also has those that only peers share.
    count = len(shared) + max(0, shared_count(here) - len(exported(here)))
    if not count and not findings:
        place = shlex.join(("--namespace", "NAMESPACE", "--context", here.context))
        fix = f"kubectl label service NAME {SHARING_LABEL} {place}"
        yield only(Level.INFO, "no service is shared with other clusters yet", fix=fix)
        return
    names = note(
        Level.OK,
        f"global services: {count}",
        details=tuple(conditions(tree)[FEDERATED]["message"] for tree in shared),
    )
    yield line_of((names, *findings), f"{names.message}; none has a problem")
    if here.mode.has_istiod and not here.has_only_asked_names:
        yield from _unasked_names(here)


def _unasked_names(here: ClusterFacts) -> Iterator[Line]:
    """Say what `global-names: asked` would save. Only the owners know whether anybody calls these names."""
    scoped, names = _scoped_namespaces(here), []
    for tree in exported(here):
        namespace, name = tree["metadata"]["namespace"], tree["metadata"]["name"]
        hosts = details_of(tree).hosts
        if not (label(tree, SCOPE.name) or namespace in scoped or clusterset_host(name, namespace) in hosts):
            names += [host for host in hosts if not host.endswith(f".svc.{here.overview.cluster_domain}")]
    if names:
        text = (
            f"global names that no Service asks for: {len(names)} ({some(names)}). Each costs a ServiceEntry"
            " and memory in istiod. If nobody calls them, `peerd join --global-names asked` saves that"
        )
        yield only(Level.INFO, text)


def _scoped_namespaces(here: ClusterFacts) -> set[str]:
    return {
        tree["metadata"]["name"] for tree in here.objects.get("namespaces", ()) if label(tree, SCOPE.name)
    }


def _service(
    here: ClusterFacts, tree: Tree, problems: Mapping[tuple[str, str], Sequence[Diagnostic]]
) -> Iterator[Diagnostic]:
    """Report the problems of one Service.

    A condition says since when a problem lasts. It may lag, so it counts only if peerd cannot be asked.
    """
    by_type, name = conditions(tree), f"Service/{key_of(tree)}"
    for kind, works in _WORKS.items():
        condition = by_type.get(kind)
        # The check `calls` reports these reasons. If there is REACHABLE, it says more than ROUTED.
        if (
            condition is None
            or condition["reason"] in {NO_WAY, LOSSY, CALLS_FAIL}
            or (kind == ROUTED and REACHABLE in by_type)
        ):
            continue
        if condition["status"] != BAD_STATUS[kind] and condition["reason"] != WAITING:
            continue
        has_name = here.has_global_names and not details_of(tree).no_global_names
        still = "calls within this cluster" if kind == TAKEOVER and not has_name else works
        level = level_of(condition["reason"])
        reported = [*map(finding_of, problems.get((name, kind), ()))]
        # A further problem does not change the condition's time, so only the oldest of them began then.
        since = condition["lastTransitionTime"] if len(reported) <= 1 else ""
        if not reported and is_asked(here) and condition["reason"] != WAITING:
            continue  # the problem has ended, or the check `calls` has it
        for each in reported or [
            note(level, f"{name}: {condition['message']}", name, f"status.conditions[{kind}]")
        ]:
            level, fix = Level.UNKNOWN if condition["reason"] == WAITING else each.severity, each.fix
            if each.code == ReachProblem.NamespaceOutsideMesh.code:
                ambient = tree["metadata"]["namespace"], "istio.io/dataplane-mode=ambient"
                fix = here.kubectl("label", "namespace", *ambient)
            yield replace(each, severity=level, since=since, works=still, fix=fix)


def _forgotten_labels(here: ClusterFacts, mesh: Mesh) -> Iterator[Diagnostic]:
    """Find the Services that only peers share. An ordinary name spans clusters only if both label it."""
    # Without global names, such a Service has no status, so only the peer's context can tell.
    sharers: dict[str, set[str]] = {}
    with suppress(UnknownError):
        for peer in filter(None, (mesh.find(link.cluster) for link in here.links)):
            for tree in exported(peer):
                sharers.setdefault(key_of(tree), set()).add(peer.name)
    shared = set(map(key_of, exported(here)))
    scoped = _scoped_namespaces(here)
    for tree in here.items("services"):
        key, namespace, name = key_of(tree), tree["metadata"]["namespace"], tree["metadata"]["name"]
        is_decided = (
            key in shared or namespace in scoped or label(tree, SCOPE.name) or label(tree, ISTIO_GLOBAL)
        )
        if is_decided or tree.get("spec", {}).get("type") == "ExternalName":
            continue
        if peers := sorted({*details_of(tree).exporters, *sharers.get(key, ())}):
            fix = here.kubectl("--namespace", namespace, "label", "service", name, SHARING_LABEL)
            problem = CheckProblem.LabelMissing(f"Service/{key}", "metadata.labels", key, some(peers), fix)
            yield replace(
                problem,
                reason=f"if you mean that, label it {ISTIO_GLOBAL}=false",
                works="calls within this cluster",
            )


def shared_count(here: ClusterFacts) -> int:
    """Return how many Services a cluster shares: now, if peerd says so; raises UnknownError."""
    told = [page.shared_services for page in here.pages(BASICS) if page.shared_services is not None]
    return max(told) if told else len(exported(here))


def exported(here: ClusterFacts) -> list[Tree]:
    """Return the Services that a cluster shares with others; raises UnknownError."""
    return [
        tree
        for tree in here.items("services")
        if (conditions(tree).get(FEDERATED) or {}).get("status") == "True"
    ]
