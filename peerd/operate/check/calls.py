"""Checks where the calls of global names go while a cluster has a fault."""

from collections.abc import Iterator, Sequence

from peerd.model.printable import some
from peerd.model.problems.checks import CheckProblem
from peerd.model.routing import FAULT_FIXES, Effect, Reason
from peerd.operate.check.facts import AFFECTED_NAMES, ClusterFacts, Mesh, UnknownError
from peerd.operate.check.findings import Finding, Line, found, line_of
from peerd.operate.pages import NameRow
from peerd.operate.trees import conditions, key_of
from peerd.publish.service_conditions import MOVED, NO_WAY, ROUTED

_NAMED = 5  # the maximum number of names in a finding's text; its details have all

_SEE_LINKS = "let somebody who may open a port-forward to peerd run `peerd check`, which says what fails"
_FAULTS = {reason.value: reason for reason in FAULT_FIXES}


def calls(here: ClusterFacts, _mesh: Mesh) -> Iterator[Line]:
    """Each replica steers its own ztunnels, so the worst answer of any replica counts."""
    pages = here.pages(AFFECTED_NAMES)
    if not pages and (written := list(_by_conditions(here))):
        yield line_of(written)
        return
    pages = pages or [here.page(AFFECTED_NAMES)]
    names = [name for page in pages for name in page.names]
    if not all(name.effect for name in names):
        raise UnknownError("this cluster's peerd is too old to say where calls go; upgrade it")
    faults: dict[tuple[str, str, str, str], dict[str, NameRow]] = {}
    for name in names:
        for each in name.clusters:
            if each.reason in _FAULTS:
                fault = name.effect, each.cluster, each.gateway, each.reason
                faults.setdefault(fault, {})[name.host] = name
    findings = [_finding(*fault, list(names.values())) for fault, names in sorted(faults.items())]
    yield line_of(findings, "no fault of a cluster moves or stops calls")


def _by_conditions(here: ClusterFacts) -> Iterator[Finding]:
    """Yield the faults that the condition `Routed` of Services shows, for when peerd cannot be asked."""
    for tree in here.objects.get("services", ()):
        routed, name = conditions(tree).get(ROUTED) or {}, key_of(tree)
        if routed.get("reason") == NO_WAY:
            problem = CheckProblem.CallsHaveNoPath(f"Service/{name}", "", name, _SEE_LINKS)
        elif routed.get("reason") == MOVED:
            problem = CheckProblem.CallsAvoidCluster(f"Service/{name}", "", name, "a cluster", _SEE_LINKS)
        else:
            continue
        yield found(problem, reason=routed["message"], since=routed["lastTransitionTime"])


def _finding(effect: str, cluster: str, gateway: str, reason: str, names: Sequence[NameRow]) -> Finding:
    hosts = some([name.host for name in names], most=_NAMED)
    where = f"Gateway/{gateway}" if gateway else f"Service/{names[0].namespace}/{names[0].name}"
    why, fix = f"{cluster} {_FAULTS[reason].text}", FAULT_FIXES[_FAULTS[reason]].format(cluster=cluster)
    details = tuple(f"{each.host}: calls go to {', '.join(_called(each)) or 'no cluster'}" for each in names)
    if effect == Effect.FAILING:
        return found(CheckProblem.CallsHaveNoPath(where, "", hosts, fix), reason=why, details=details)
    others = ", ".join(sorted({each for name in names for each in _called(name)}))
    problem = CheckProblem.CallsAvoidCluster(where, "", hosts, cluster, fix)
    return found(problem, reason=why, works=f"the calls, which go to {others}", details=details)


def _called(name: NameRow) -> list[str]:
    usable = [row for row in name.clusters if row.share and row.healthy]
    nearest = [row for row in usable if row.reason != Reason.FARTHER]
    return [row.cluster for row in nearest or usable]
