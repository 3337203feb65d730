"""The report on one screen, for `peerd status`: the peers, the worst problems, and a verdict."""

from collections.abc import Iterator
from contextlib import suppress

from peerd.model.diagnostic import Level
from peerd.model.printable import columns, some
from peerd.operate.check.facts import ClusterFacts, Mesh, UnknownError
from peerd.operate.check.findings import Finding
from peerd.operate.check.report import Report, Section, total
from peerd.operate.check.services import exported
from peerd.operate.clusters import peerd_command
from peerd.operate.errors import FINDINGS, NOT_ASKED
from peerd.operate.links import Link
from peerd.operate.overview import BASICS

_MOST_PEERS, _MOST_PROBLEMS, _VERSION_WIDTH = 8, 5, 30
_VERSIONS = {"": "unknown", "0.1.0": "before 0.5.0"}  # the first four releases all say 0.1.0
_HEALTH = {Level.ERROR: "error", Level.WARNING: "warning", Level.UNKNOWN: "not known"}
_VERDICTS = {
    0: "The mesh is well",
    FINDINGS: "The mesh is not well",
    NOT_ASKED: "The mesh's state is not known",
}
_FIRST_STEPS = ("peers", "services")
"""The checks whose hints lead to the first call."""


def exit_code(mesh: Mesh, report: Report) -> int:
    """Return that of `check`, but never call a mesh well whose peerd could not be asked."""
    return report.exit_code or (NOT_ASKED if any(map(_why_unknown, mesh.clusters)) else 0)


def screen(mesh: Mesh, report: Report) -> Iterator[str]:
    for here, section in zip(mesh.clusters, report.sections, strict=False):
        yield _heading(here)
        with suppress(UnknownError):
            yield from _peers(here, mesh, section)
    yield ""
    code, problems = exit_code(mesh, report), _problems(report)
    for place, finding in problems[:_MOST_PROBLEMS]:
        yield f"{finding.level.name} {place}: " + "; ".join(filter(None, (finding.text, finding.reason)))
        if finding.fix:
            yield f"  fix: {finding.fix}"
    if len(problems) > _MOST_PROBLEMS:
        yield f"and {len(problems) - _MOST_PROBLEMS} more"
    if problems:
        yield ""
    verdict = "The mesh works, but needs a look" if problems and not code else _VERDICTS[code]
    yield f"{verdict}: {total(report)}."
    if not code and (step := next(_first_steps(report), None)):
        yield f"But {step.text}. Next: {step.fix}"
    if code or problems or report.count(Level.UNKNOWN):
        yield f"Details: {peerd_command('check', (here.context for here in mesh.clusters))}"


def _why_unknown(here: ClusterFacts) -> str:
    """Return why no peerd of the cluster has told its links and problems, or ""."""
    if here.problem or any({"overview", "peers", "diagnostics"} <= pod.pages.keys() for pod in here.replicas):
        return here.problem
    errors = (error for replica in here.replicas for error in replica.problems.values())
    return next(errors, here.unknown.get("peerd", "no peerd answers"))


def _heading(here: ClusterFacts) -> str:
    if here.awaits_join:
        return f"{here.name}: runs Istio, and has not joined"
    if why := _why_unknown(here):
        return f"{here.name}: {why}"
    facts = [f"peerd {_own_version(here)} in mode {here.mode}"]
    with suppress(UnknownError):
        facts.append(f"shared Services: {len(exported(here))}")
    return f"{here.name}: {'; '.join(facts)}"


def _peers(here: ClusterFacts, mesh: Mesh, section: Section) -> Iterator[str]:
    """Yield the table of links, the worst first."""
    worst = {link.object: Level.OK for link in here.links}
    for finding in (finding for result in section.results for finding in result.line.findings):
        if finding.object in worst:
            worst[finding.object] = max(worst[finding.object], finding.level)
    links = sorted(here.links, key=lambda link: worst[link.object], reverse=True)
    rows = [
        (
            link.peer,
            _HEALTH.get(worst[link.object], "ok"),
            ", ".join(sorted({row.state for row in link.rows.values()})) or "-",
            str(max((row.services for row in link.rows.values()), default="-")),
            _peer_version(link, mesh),
        )
        for link in links[:_MOST_PEERS]
    ]
    if rows:
        yield from (
            f"  {line}" for line in columns([("PEER", "HEALTH", "LINK", "SERVICES", "VERSION"), *rows], 3)
        )
    if rest := links[_MOST_PEERS:]:
        versions = sorted({_peer_version(link, mesh) for link in rest})
        yield f"  and {len(rest)} more, with version {some(versions)}"


def _peer_version(link: Link, mesh: Mesh) -> str:
    """Return what the peer has told. An older peerd does not pass that on, so then ask the peer's context."""
    told = {row.version for row in link.rows.values()} - {""}
    peer = None if told else mesh.find(link.cluster)
    return _own_version(peer) if peer else _versions(told)


def _own_version(here: ClusterFacts) -> str:
    try:
        return _versions({page.version for page in here.pages(BASICS)})
    except UnknownError:
        return _VERSIONS[""]


def _versions(told: set[str]) -> str:
    return " and ".join(_VERSIONS.get(version, version[:_VERSION_WIDTH]) for version in sorted(told or {""}))


def _problems(report: Report) -> list[tuple[str, Finding]]:
    """Return the errors, and then the warnings, each with its place. The checks' order puts causes first."""
    problems = [
        (f"{section.name} {result.line.part}".rstrip(), finding)
        for section in report.sections
        for result in section.results
        for finding in result.line.findings
        if finding.level >= Level.WARNING
    ]
    return sorted(problems, key=lambda problem: problem[1].level, reverse=True)


def _first_steps(report: Report) -> Iterator[Finding]:
    """Yield the hints that all clusters get: to link, and to share a Service."""
    for check in _FIRST_STEPS:
        lines = [
            result.line
            for section in report.sections
            for result in section.results
            if result.check.id == check
        ]
        if lines and all(line.level is Level.INFO and line.findings[0].fix for line in lines):
            yield lines[0].findings[0]
