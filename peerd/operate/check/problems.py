"""The problems that peerd itself reports: which check shows each of them, and how."""

from collections.abc import Callable, Iterable, Iterator

from msgspec.structs import replace

from peerd.model.diagnostic import INVENTORY_PLACE, Diagnostic
from peerd.model.problems.catalogue import AREAS
from peerd.model.problems.identity import ExternalCaProblem
from peerd.model.problems.istiod import IstiodProblem
from peerd.model.problems.links import LinkProblem
from peerd.model.problems.process import ProcessProblem, SnapshotProblem
from peerd.model.problems.renewal import RenewalProblem
from peerd.operate.check.facts import ClusterFacts, Mesh
from peerd.operate.check.findings import Line
from peerd.operate.pages import DIAGNOSTICS

_CHECK_OF_CODE = {
    IstiodProblem.IstiodFlagsWrong.code: "env",
    IstiodProblem.IstiodFlagUnsuitable.code: "env",
    IstiodProblem.MirrorNotRead.code: "mirrors",
    ProcessProblem.PermissionMissing.code: "rights",
    ProcessProblem.ZtunnelLacksFeature.code: "versions",
    LinkProblem.LinkOutdated.code: "drift",
    LinkProblem.PodsDistrustUs.code: "trust",
    LinkProblem.TrustIsRenewing.code: "trust",
    LinkProblem.NamespaceNotTrusted.code: "stale",
    LinkProblem.GatewayNetworkDiffers.code: "network",
    **{each.code: "ca" for each in (*AREAS[ExternalCaProblem], *AREAS[RenewalProblem])},
    **{each.code: "snapshot" for each in AREAS[SnapshotProblem]},
}
_CHECK_OF_KIND = {"Service": "services", "AuthorizationPolicy": "policy", "PeerAuthentication": "policy"}
_STILL_WORKS = {
    "snapshot": "all calls, as long as the present Pods of peerd run or the peer's control plane answers",
    "inventories": "the cluster's own services, and calls to the workloads that are already known",
}


def check_of(problem: Diagnostic) -> str:
    """Return the id of the check that shows *problem*."""
    if problem.where.startswith(INVENTORY_PLACE):
        return "inventories"
    by_kind = _CHECK_OF_KIND.get(problem.object.partition("/")[0], "problems")
    return _CHECK_OF_CODE.get(problem.code, by_kind)


def finding_of(problem: Diagnostic) -> Diagnostic:
    place = ", ".join(filter(None, (problem.where, problem.object, problem.field)))
    message = f"{place}: {problem.message}" if place else problem.message
    return replace(problem, message=message, works=_STILL_WORKS.get(check_of(problem), ""))


def not_shown(check: str, clusters: Iterable[ClusterFacts], lines: Iterable[Line]) -> Iterator[Diagnostic]:
    """Yield the problems of a *check*, except those for which its own *lines* have a fuller finding."""
    shown = {(each.code, each.object) for line in lines for each in line.findings}
    for problem in (each for here in clusters for each in here.diagnostics):
        if check_of(problem) == check and (problem.code, problem.object) not in shown:
            yield finding_of(problem)


def reported(fine: str) -> Callable[[ClusterFacts, Mesh], Iterator[Line]]:
    """Return a check that judges nothing itself. It says *fine* if peerd reports none of its problems."""

    def look(here: ClusterFacts, _mesh: Mesh) -> Iterator[Line]:
        here.page(DIAGNOSTICS)
        yield Line(fine)

    return look
