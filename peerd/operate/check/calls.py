"""Checks for names whose calls fail or have moved."""

from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime

from msgspec.structs import replace

from peerd.explain.derived import details_of
from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.printable import some
from peerd.model.problems.base import Error, Warn
from peerd.model.problems.checks import CheckProblem
from peerd.model.routing import FAULT_FIXES, LOSS_FIX, LOSSY, Effect, Reason
from peerd.model.troubles import CallState
from peerd.operate.check.facts import AFFECTED_NAMES, ClusterFacts, Mesh
from peerd.operate.check.findings import Line, line_of
from peerd.operate.pages import NameRow, TroubleRow
from peerd.operate.times import seconds_of
from peerd.operate.trees import conditions, key_of
from peerd.publish.service_conditions import BACKEND_CUT_OFF, MOVED, NO_WAY, ROUTED

_NAMED = 5  # the maximum number of names in a finding's text; its details have all

_SEE_LINKS = "let somebody who may open a port-forward to peerd run `peerd check`, which says what fails"
_SEE_PODS = "look at the Service's Pods and routes in each cluster"
_TOGETHER_SECONDS = 60.0
_FAILURES: dict[str, Error[str, str] | Warn[str, str]] = {
    CallState.NO_PATH: CheckProblem.CallsHaveNoPath,
    CallState.NOT_READY: CheckProblem.CallsHaveNoReadyPod,
    CallState.LOSSY: CheckProblem.CallsLosePackets,
    CallState.NO_ENDPOINTS: CheckProblem.CallsHaveNoEndpoint,
}
_FAULTS = {reason.value: reason for reason in FAULT_FIXES}


def calls(here: ClusterFacts, _mesh: Mesh) -> Iterator[Line]:
    """Each replica steers its own ztunnels, so the worst answer of any replica counts."""
    pages = here.pages(AFFECTED_NAMES)
    if not pages and (written := sorted(_by_conditions(here), key=worst_first)):
        yield line_of(written)
        return
    pages = pages or [here.page(AFFECTED_NAMES)]
    names = [name for page in pages for name in page.names]
    findings = [*_of_troubles(names), *_of_faults([name for name in names if name.trouble is None])]
    yield line_of(sorted(findings, key=worst_first), "no fault of a cluster moves or stops calls")


def worst_first(finding: Diagnostic) -> tuple[bool, bool, float]:
    """Return the key that sorts failing calls before moved ones, and then the latest first."""
    is_moved = finding.code == CheckProblem.CallsAvoidCluster.code
    return finding.severity is not Level.ERROR, is_moved, -seconds_of(finding.since)


def _of_troubles(names: Iterable[NameRow]) -> Iterator[Diagnostic]:
    """Yield one finding for the names that have had the same trouble since about the same time."""
    oldest: dict[tuple[str, str], tuple[TroubleRow, NameRow]] = {}  # of all replicas
    for trouble, name in sorted(((to.trouble, to) for to in names if to.trouble), key=lambda to: to[0].since):
        oldest.setdefault((name.host, trouble.state), (trouble, name))
    first: dict[tuple[str, str], TroubleRow] = {}
    groups: dict[TroubleRow, list[NameRow]] = {}
    for trouble, name in oldest.values():
        kind = trouble.state, trouble.cause
        if kind not in first or trouble.since - first[kind].since > _TOGETHER_SECONDS:
            first[kind] = trouble
        groups.setdefault(first[kind], []).append(name)
    for trouble, group in groups.items():
        yield _finding(trouble, sorted(group, key=lambda name: name.host))


def _of_faults(names: Iterable[NameRow]) -> Iterator[Diagnostic]:
    """Yield the findings for names of which peerd tells only the faults of clusters."""
    groups: dict[TroubleRow, dict[str, NameRow]] = {}
    for name in names:
        state = CallState.NO_PATH if name.effect == Effect.FAILING else CallState.MOVED
        for to in name.clusters:
            if reason := _FAULTS.get(to.reason):
                cause, fix = f"{to.cluster} {reason.text}", FAULT_FIXES[reason].format(cluster=to.cluster)
                trouble = TroubleRow(state, cause, fix, (to.cluster,), to.gateway, called=(), since=0)
                groups.setdefault(trouble, {})[name.host] = name
    return (_finding(trouble, list(group.values())) for trouble, group in groups.items())


def _by_conditions(here: ClusterFacts) -> Iterator[Diagnostic]:
    """Yield what the condition `Routed` of Services shows, for when peerd cannot be asked."""
    for tree in here.objects.get("services", ()):
        routed, name = conditions(tree).get(ROUTED) or {}, key_of(tree)
        about, reason = (f"Service/{name}", "", name), routed.get("reason")
        if reason == NO_WAY:
            problem = CheckProblem.CallsHaveNoPath(*about, _SEE_LINKS)
        elif reason in {"NoEndpoints", BACKEND_CUT_OFF}:
            state = CallState.NOT_READY if details_of(tree).unready else CallState.NO_ENDPOINTS
            problem = _FAILURES[state](*about, _SEE_PODS)
        elif reason == LOSSY:
            fix = LOSS_FIX.format(cluster=some(details_of(tree).lossy))
            problem = CheckProblem.CallsLosePackets(*about, fix)
        elif reason == MOVED:
            clusters = some(list(details_of(tree).moved_from)) or "a cluster"
            problem = CheckProblem.CallsAvoidCluster(*about, clusters, _SEE_LINKS)
        else:
            continue
        yield replace(problem, reason=routed["message"], since=routed["lastTransitionTime"])


def _finding(trouble: TroubleRow, names: Sequence[NameRow]) -> Diagnostic:
    hosts = some([name.host for name in names], most=_NAMED)
    where = (
        f"Gateway/{trouble.gateway}" if trouble.gateway else f"Service/{names[0].namespace}/{names[0].name}"
    )
    details = tuple(f"{each.host}: calls go to {', '.join(_called(each)) or 'no cluster'}" for each in names)
    since = f"{datetime.fromtimestamp(trouble.since, UTC):%Y-%m-%dT%H:%M:%SZ}" if trouble.since else ""
    if trouble.state != CallState.MOVED:
        kind = _FAILURES.get(trouble.state, CheckProblem.CallsHaveNoPath)  # a newer peerd has more states
        problem = kind(where, "", hosts, trouble.fix)
        return replace(problem, reason=trouble.cause, since=since, details=details)
    others = ", ".join(sorted({each for name in names for each in _called(name)}))
    problem = CheckProblem.CallsAvoidCluster(where, "", hosts, some(trouble.clusters), trouble.fix)
    return replace(
        problem, reason=trouble.cause, since=since, works=f"the calls, which go to {others}", details=details
    )


def _called(name: NameRow) -> Sequence[str]:
    if name.trouble is not None:
        return name.trouble.called
    usable = [row for row in name.clusters if row.share and row.healthy]
    nearest = [row for row in usable if row.reason != Reason.FARTHER]
    return [row.cluster for row in nearest or usable]
