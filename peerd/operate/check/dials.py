"""Turns the results of `/debug/probe` into findings, with a fix for each failed dial.

A dial is a new test connection from a peerd to one of its peers.
"""

from collections.abc import Iterator

from msgspec.structs import replace

from peerd.model.diagnostic import Diagnostic, Level, note
from peerd.model.problems.checks import CheckProblem
from peerd.operate.check.dial_fixes import fix_of_dial, relink
from peerd.operate.check.facts import ClusterFacts, Mesh
from peerd.operate.check.findings import Line, line_of, only
from peerd.operate.links import Link
from peerd.operate.pages import CONTROL_PLANE, DATA_PLANE, Dial
from peerd.operate.trees import conditions
from peerd.status.conditions import CONNECTED
from peerd.status.gateway_conditions import Path, PathFacts, path_problem
from peerd.transport.dial import Cause, DialStep

_NAMES = {CONTROL_PLANE: "control plane", DATA_PLANE: "gateway"}


def dial_findings(here: ClusterFacts, mesh: Mesh, plane: str) -> Iterator[Line]:
    """*plane* is `controlPlane` or `dataPlane`."""
    findings = [_finding(here, mesh, link, plane) for link in here.links if not _leads_home(here, link)]
    if not findings:
        yield only(Level.INFO, "no other cluster is linked")
        return
    if plane == DATA_PLANE:
        answering = {finding.object for finding in findings if finding.severity in {Level.OK, Level.INFO}}
        findings += filter(
            None, (_past_the_dial(here, link) for link in here.links if link.object in answering)
        )
    yield line_of(findings, f"every peer's {_NAMES[plane]} answers")


def _past_the_dial(here: ClusterFacts, link: Link) -> Diagnostic | None:
    """Return a fault that only peerd's probes see: a dial ends at the gateway, and knows no past."""
    condition = link.data_plane
    unseen = [Path.WORKLOADS_UNREACHABLE, Path.GATEWAY_NEEDED, Path.RECOVERING, Path.LOSSY]
    if any((probe := replica.probe(link)) and probe.data_plane is None for replica in here.replicas):
        unseen.append(Path.UNREACHABLE)  # on a flat network, nothing was dialled
    for path in unseen:
        if condition.get("reason") == path.value[0] and (fault := path_problem(PathFacts(path), link.object)):
            finding = replace(
                fault,
                since=condition["lastTransitionTime"],
                details=tuple(filter(None, [condition["message"]])),
            )
            return replace(finding, message=f"{link.peer}: {fault.message}")
    return None


def _finding(here: ClusterFacts, mesh: Mesh, link: Link, plane: str) -> Diagnostic:
    answers = [answer for replica in here.replicas if (answer := replica.probe(link))]
    if not answers:
        return _remembered(here, link, plane)
    dials = [answer.to(plane) for answer in answers]
    if all(each is None for each in dials):
        return note(
            Level.OK, f"{link.peer} shares this cluster's network, so no gateway is needed", link.object
        )
    tried = [each for some in dials for each in some or ()]
    failed = {each.address: each for each in tried if each.failed}
    details = tuple(dict.fromkeys(f"{each.address}: {_describe_steps(each)}" for each in tried))
    if not tried:
        fix = relink(here, mesh, link)
        problem = CheckProblem.NoAddressToDial(link.object, "spec.listeners", link.peer, fix)
        reason = "the link has no HBONE listener, and the peer announces no address"
        return replace(problem, reason=reason, works=f"{link.peer}'s control plane")
    if not failed:
        addresses = ", ".join(dict.fromkeys(each.address for each in tried))
        return note(Level.OK, f"{link.peer} answers at {addresses}", link.object, details=details)
    if link.is_lossy and all(each.cause == Cause.TIMEOUT for each in failed.values()):
        text = f"a connection to {link.peer} has timed out, as some do on a lossy path"
        return note(Level.INFO, text, link.object, details=details)  # `_past_the_dial` has the error
    every = all(each.failed for each in tried)
    first = next(iter(failed.values()))
    kind = CheckProblem.AllDialsFail if every else CheckProblem.SomeDialsFail
    field, fix = _field(first.failed, plane), fix_of_dial(here, mesh, link, first, plane)
    problem = kind(link.object, field, link.peer, _NAMES[plane], ", ".join(failed), fix)
    reason = f"{first.address}: {_describe_steps(first)}"
    return replace(
        problem, reason=reason, works="" if every else "other addresses or replicas", details=details
    )


def _describe_steps(dial: Dial) -> str:
    steps = [step.value for step in DialStep]
    passed = steps[: steps.index(dial.failed)] if dial.failed else steps
    words = [f"{', '.join(passed)} succeeded"] if passed else []
    return "; ".join([*words, f"{dial.failed}: {dial.reason}"] if dial.failed else words)


def _remembered(here: ClusterFacts, link: Link, plane: str) -> Diagnostic:
    """Use the Gateway's status for a link that was not dialled. A good status may be outdated."""
    if plane == DATA_PLANE and (finding := _past_the_dial(here, link)):
        return finding
    condition = link.data_plane if plane == DATA_PLANE else conditions(link.tree).get(CONNECTED, {})
    if condition.get("status") == "False":
        fix = here.describe(link.tree)
        problem = CheckProblem.AllDialsFail(link.object, "", link.peer, _NAMES[plane], "any address", fix)
        return replace(problem, reason=condition["message"], since=condition["lastTransitionTime"])
    problems = [each.problems["probe"] for each in here.replicas if "probe" in each.problems]
    why = problems[0] if problems else here.unknown.get("peerd", "peerd could not be reached")
    status_note = f"; its status says {condition['reason']}" if condition else ""
    return note(Level.UNKNOWN, f"{link.peer} was not dialled{status_note}", link.object, reason=why)


def _leads_home(here: ClusterFacts, link: Link) -> bool:
    rows = link.rows.values()
    return any(row.state == "self" for row in rows) if rows else link.cluster == here.name


def _field(step: str, plane: str) -> str:
    if step == DialStep.IDENTITY:
        return "metadata.annotations"
    if step in {DialStep.TLS, DialStep.ANSWER}:
        return ""  # something answers at the address, so no field of the link is known to be wrong
    return "spec.addresses" if plane == CONTROL_PLANE or step == DialStep.NAME else "spec.listeners"
