"""What the commands tell users about their release of Istio: its support, and the remedies for its faults."""

from collections.abc import Iterator, Sequence

from peerd.model.diagnostic import Diagnostic
from peerd.model.istio_faults import FAULTS, READY_TOO_EARLY, Fault, version_of_program
from peerd.model.mode import RunMode
from peerd.model.problems.checks import CheckProblem
from peerd.model.record import Record
from peerd.model.versions import Version, dotted
from peerd.operate.trees import Tree, containers


class ReleaseLine(Record, frozen=True):
    """One minor version of Istio."""

    patched: Version  # its first release with the fixes of all bulletins up to BULLETIN
    kubernetes: Version  # the oldest one on which Istio supports it
    has_ended: bool = False


BULLETIN = "ISTIO-SECURITY-2026-011"
LINES = {
    line.patched[:2]: line
    for line in (
        ReleaseLine((1, 30, 10), kubernetes=(1, 32), has_ended=True),
        ReleaseLine((1, 31, 6), kubernetes=(1, 32)),
        ReleaseLine((1, 32, 2), kubernetes=(1, 33)),
    )
}
RECOMMENDED = dotted(min(line.patched for line in LINES.values() if not line.has_ended))
RETIRED_REGISTRIES = ("gcr.io/istio-release/", "registry.istio.io/")
_DELAYING_SUCCESSES = 5  # of the readiness probe, as in the manual's patch


def image_of(workload: Tree) -> str:
    """Istio's program is the first container. Others have version numbers of their own."""
    return str(containers(workload)[0].get("image", ""))


def version_of(workload: Tree) -> Version:
    """Return Istio's version in a Pod, Deployment or DaemonSet, or none."""
    of_pods = workload["spec"].get("template", {}).get("metadata", {}).get("labels") or {}
    return version_of_program(image_of(workload), of_pods | (workload["metadata"].get("labels") or {}))


def support_problems(version: Version) -> Iterator[Diagnostic]:
    """Nothing can be said about an unknown version."""
    line, release = LINES.get(version[:2]), f"Istio {dotted(version)}"
    if version[:2] > max(LINES):
        yield CheckProblem.IstioNewerThanKnown.of(release, dotted(max(LINES)))
    elif version and (line is None or line.has_ended):
        yield CheckProblem.IstioEndOfLife.of(release, RECOMMENDED)
    if line and version < line.patched:
        yield CheckProblem.IstioLacksSecurityFixes.of(release, BULLETIN, dotted(line.patched))


def support_warnings(version: Version) -> list[str]:
    return [f"{problem.message}; {problem.fix}" for problem in support_problems(version)]


def has_fault(istiod: Tree, fault: Fault) -> bool:
    """Return whether the Deployment *istiod* has the fault, and still lacks the remedy."""
    probe = containers(istiod)[0].get("readinessProbe") or {}
    if fault is READY_TOO_EARLY and probe.get("successThreshold", 1) >= _DELAYING_SUCCESSES:
        return False
    return fault.affects(version_of(istiod))


def advice(istiods: Sequence[Tree], mode: RunMode, among: Sequence[Fault] = FAULTS) -> list[str]:
    """Return the faults of all these Deployments, each with its remedy."""
    return [
        f"{fault.text}: {fault.remedy}"
        for fault in among
        if fault.remedy and mode in fault.modes and any(has_fault(istiod, fault) for istiod in istiods)
    ]
