"""Checks for names whose calls fail or have moved."""

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from peerd.explain.facts import details_of
from peerd.model.call_status import CallState, CallStatus
from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.printable import some
from peerd.model.problems.checks import CheckProblem
from peerd.model.routing import LOSS_FIX, LOSSY
from peerd.operate.check.facts import AFFECTED_NAMES, ClusterFacts, Mesh
from peerd.operate.check.findings import Line, line_of
from peerd.operate.pages import NameRow
from peerd.operate.times import seconds_of
from peerd.operate.trees import conditions, key_of
from peerd.status.call_status import DROPPED_BY
from peerd.status.service_conditions import BACKEND_CUT_OFF, CALLS_FAIL, MOVED, NO_WAY, ROUTED

_NAMED = 5  # the maximum number of names in a finding's text; its details have all

_SEE_LINKS = "let somebody who may open a port-forward to peerd run `peerd check`, which says what fails"
_SEE_PODS = "look at the Service's Pods and routes in each cluster"
_TOGETHER_SECONDS = 60.0
_STATES = {
    NO_WAY: CallState.NO_PATH,
    "NoEndpoints": CallState.NO_ENDPOINTS,
    BACKEND_CUT_OFF: CallState.NO_ENDPOINTS,
    LOSSY: CallState.LOSSY,
    **dict.fromkeys((CALLS_FAIL, *DROPPED_BY.values()), CallState.SOME_FAIL),
    MOVED: CallState.MOVED,
}


def calls(here: ClusterFacts, _mesh: Mesh) -> Iterator[Line]:
    """Each replica steers its own ztunnels, so the worst answer of any replica counts."""
    pages = here.pages(AFFECTED_NAMES)
    if not pages and (written := sorted(_by_conditions(here), key=worst_first)):
        yield line_of(written)
        return
    pages = pages or [here.page(AFFECTED_NAMES)]
    findings = _of_troubles(name for page in pages for name in page.names)
    yield line_of(sorted(findings, key=worst_first), "no fault of a cluster moves or stops calls")


def worst_first(finding: Diagnostic) -> tuple[bool, bool, float]:
    """Return the key that sorts failing calls before moved ones, and then the latest first."""
    is_moved = finding.code == CheckProblem.CallsAvoidCluster.code
    return finding.severity is not Level.ERROR, is_moved, -seconds_of(finding.since)


def _of_troubles(names: Iterable[NameRow]) -> Iterator[Diagnostic]:
    """Yield one finding for the names that have had the same trouble since about the same time."""
    oldest: dict[tuple[str, str], tuple[CallStatus, NameRow]] = {}  # of all replicas
    for trouble, name in sorted(((to.trouble, to) for to in names if to.trouble), key=lambda to: to[0].since):
        oldest.setdefault((name.host, trouble.state), (trouble, name))
    first: dict[tuple[str, str], CallStatus] = {}
    groups: dict[CallStatus, dict[str, tuple[CallStatus, NameRow]]] = {}
    for trouble, name in oldest.values():
        kind = trouble.state, trouble.cause
        if kind not in first or trouble.since - first[kind].since > _TOGETHER_SECONDS:
            first[kind] = trouble
        groups.setdefault(first[kind], {})[name.host] = trouble, name
    for trouble, group in groups.items():
        called = {host: group[host][0].called for host in sorted(group)}
        name, all_called = group[min(group)][1], tuple(sorted(set().union(*called.values())))
        found = replace(trouble, called=all_called).diagnostic(
            some(list(called), most=_NAMED), f"{name.namespace}/{name.name}"
        )
        details = (f"{host}: calls go to {', '.join(to) or 'no cluster'}" for host, to in called.items())
        yield replace(found, details=tuple(details))


def _by_conditions(here: ClusterFacts) -> Iterator[Diagnostic]:
    """Yield the statuses that the condition `Routed` of Services shows, for when peerd cannot be asked."""
    for tree in here.objects.get("services", ()):
        routed = conditions(tree).get(ROUTED) or {}
        if (state := _STATES.get(routed.get("reason", ""))) is None:
            continue
        details, fix = details_of(tree), _SEE_LINKS
        if state is CallState.NO_ENDPOINTS:
            state, fix = CallState.NOT_READY if details.unready else state, _SEE_PODS
        elif state is CallState.LOSSY:
            fix = LOSS_FIX.format(cluster=some(details.lossy))
        clusters, since = (
            tuple(details.moved_from) or ("a cluster",),
            seconds_of(routed["lastTransitionTime"]),
        )
        yield CallStatus(state, routed["message"], fix, clusters, since=since).diagnostic(
            key_of(tree), key_of(tree)
        )
