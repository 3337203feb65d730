"""The report of all checks, as text and as JSON."""

from collections.abc import Collection, Iterable, Iterator
from typing import Any

from msgspec.structs import replace

from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.printable import some
from peerd.model.problems.catalogue import manual_of
from peerd.model.problems.checks import CHECKS_PAGE
from peerd.model.record import Record
from peerd.operate.check.catalogue import CHECKS, MESH_CHECKS, Check
from peerd.operate.check.facts import ClusterFacts, Mesh
from peerd.operate.check.findings import Line, only
from peerd.operate.check.merging import Group, merge
from peerd.operate.errors import FINDINGS, NOT_ASKED
from peerd.operate.times import age, moment, seconds_of

_SYMBOLS = {Level.OK: "✅", Level.INFO: "ℹ️ ", Level.UNKNOWN: "❔", Level.WARNING: "⚠️ ", Level.ERROR: "❌"}
_RESULTS = {
    Level.OK: "success",
    Level.INFO: "success",
    Level.UNKNOWN: "skipped",
    Level.WARNING: "warning",
    Level.ERROR: "error",
}
_ALL = "All clusters"


class Result(Record, frozen=True):
    """One line of a check."""

    check: Check
    line: Line

    @property
    def title(self) -> str:
        return f"{self.check.title} {self.line.part}".rstrip()


class Section(Record, frozen=True):
    """The part of the report about one cluster, or about all clusters together.

    `problem` is the error if the cluster was unreachable. `unread` has the errors from reading debug pages.
    `is_cluster` is false for a section about several clusters.
    """

    name: str
    heading: str
    results: tuple[Result, ...] = ()
    problem: str = ""
    unread: tuple[str, ...] = ()
    is_cluster: bool = True


class Report(Record, frozen=True):
    """All results. `now` is when the facts were read. A finding of the level `threshold` is a failure."""

    sections: tuple[Section, ...]
    now: float
    threshold: Level = Level.ERROR

    def count(self, level: Level) -> int:
        return sum(
            finding.severity is level
            for section in self.sections
            for result in section.results
            for finding in result.line.findings
        )

    @property
    def exit_code(self) -> int:
        fails = self.count(Level.ERROR) or self.count(self.threshold)
        return FINDINGS if fails else NOT_ASKED if self.not_asked else 0

    @property
    def not_asked(self) -> bool:
        return any(section.problem for section in self.sections)


def run(mesh: Mesh, wanted: Collection[str], threshold: Level = Level.ERROR) -> Report:
    sections = [_cluster(here, mesh, wanted) for here in mesh.clusters]
    results: list[Result] = []
    for check in _wanted(MESH_CHECKS, mesh, wanted):
        if asked := tuple(filter(check.fits, mesh.clusters)):
            results += (Result(check, line) for line in check.run(replace(mesh, clusters=asked)))
    if results:
        sections.append(Section("all", _ALL, tuple(results), is_cluster=False))
    return Report(tuple(sections), mesh.clusters[0].now, threshold)


def merged(report: Report, *, only_problems: bool) -> Report:
    """Return the *report* with what several clusters have in common in a section for these clusters.

    *only_problems* says that the reader will see nothing else.
    """
    clusters = [section for section in report.sections if section.is_cluster]
    checks = {check.id: check for check in CHECKS}
    lines = [[(each.check.id, each.line) for each in section.results] for section in clusters]
    groups: dict[Group, list[Result]] = {}
    for each in merge(lines, only_problems=only_problems):
        groups.setdefault(each.group, []).append(Result(checks[each.check], each.line))
    sections = [replace(each, results=tuple(groups.pop((at,), ()))) for at, each in enumerate(clusters)]
    everywhere = groups.pop(tuple(range(len(clusters))), [])
    for group, results in groups.items():
        names = [clusters[at].name for at in group]
        sections.append(
            Section(some(names), f"Clusters: {', '.join(names)}", tuple(results), is_cluster=False)
        )
    everywhere += (each for section in report.sections if not section.is_cluster for each in section.results)
    if everywhere:
        sections.append(Section("all", _ALL, tuple(everywhere), is_cluster=False))
    return replace(report, sections=tuple(sections))


def _cluster(here: ClusterFacts, mesh: Mesh, wanted: Collection[str]) -> Section:
    heading = f"Cluster: {here.name}"
    if here.problem:
        return Section(here.name, heading, problem=here.problem)
    results = [
        Result(check, line)
        for check in _wanted(CHECKS, mesh, wanted)
        if check.fits(here)
        for line in check.run(here, mesh)
    ]
    unread = {problem: None for replica in here.replicas for problem in replica.problems.values()}
    return Section(here.name, heading, tuple(results), unread=tuple(unread))


def _wanted(checks: Collection[Check], mesh: Mesh, wanted: Collection[str]) -> Iterator[Check]:
    return (check for check in checks if check.id in wanted and not (check.linked and mesh.precheck))


# -- text ------------------------------------------------------------------------------------------------


def text(report: Report, *, symbols: bool, verbose: bool = False, short: bool = False) -> Iterator[str]:
    """Yield the lines of the report: with *short* only the problems, with *verbose* each cluster in full."""
    if not verbose:
        report = merged(report, only_problems=short)
    marks = _SYMBOLS if symbols else {level: level.name for level in Level}
    for section in report.sections:
        shown = [each for each in section.results if not short or each.line.level > Level.OK]
        if not (shown or section.problem or section.unread):
            continue
        yield f"=== {section.heading} ==="
        if section.problem:
            yield f"{marks[Level.UNKNOWN]} the cluster could not be reached: {section.problem}"
        for result in shown:
            yield from _result(result, marks, report.now, verbose=verbose, short=short)
        unread = section.unread if verbose else _first_of_each_cause(section.unread)
        yield from (f"{marks[Level.UNKNOWN]} not read: {problem}" for problem in unread)
        yield ""
    yield total(report)


def _first_of_each_cause(errors: Iterable[str]) -> Iterator[str]:
    """Yield one of the *errors* for each cause. Each has the form `<Pod and page>: <cause>`."""
    causes: dict[str, list[str]] = {}
    for error in errors:
        causes.setdefault(error.partition(": ")[2] or error, []).append(error)
    for first, *others in causes.values():
        yield f"{first} (and {_plural(len(others), 'more page')})" if others else first


def _result(
    result: Result, marks: dict[Level, str], now: float, *, verbose: bool, short: bool
) -> Iterator[str]:
    line = result.line
    yield f"{marks[line.level]} {result.title}: {line.text}"
    for finding in line.findings:
        bad = finding.severity > Level.OK
        if not bad and (short or not (verbose or line.listed)):
            continue
        if finding.message != line.text:
            yield f"     {marks[finding.severity]} {finding.message}"
        for detail in _explain(finding, now, verbose=verbose):
            yield f"        {detail}"
    if line.level >= Level.WARNING:
        yield f"     more: {CHECKS_PAGE}#{result.check.id}"


def _explain(finding: Diagnostic, now: float, *, verbose: bool) -> Iterator[str]:
    bad = finding.severity > Level.OK
    if bad or verbose:
        since = (
            f"since {moment(when, now)} ({age(now - when)})" if (when := seconds_of(finding.since)) else ""
        )
        if since or finding.reason:
            yield "; ".join(filter(None, (since, finding.reason)))
    if bad:
        if finding.works:
            yield f"still works: {finding.works}"
        if finding.code:
            yield f"code: {finding.code} ({manual_of(finding.code)})"
        if not finding.message.startswith(finding.object):
            yield f"in {finding.object}" + (f", {finding.field}" if finding.field else "")
    if finding.severity is not Level.OK:
        yield from (f"fix: {fix}" for fix in finding.fixes)
        yield from (f"  {line}" for line in finding.manifest.splitlines())
    if verbose:
        yield from finding.details


def total(report: Report, *, with_unknown: bool = True) -> str:
    words = [_plural(report.count(Level.ERROR), "error"), _plural(report.count(Level.WARNING), "warning")]
    if with_unknown and (unknown := report.count(Level.UNKNOWN)):
        words.append(f"{unknown} not known")
    away = sum(bool(section.problem) for section in report.sections)
    if away:
        words.append(f"{_plural(away, 'cluster')} not reached")
    clusters = sum(section.is_cluster for section in report.sections)
    return f"{', '.join(words)} in {_plural(clusters, 'cluster')}"


def _plural(count: int, noun: str) -> str:
    return f"{count} {noun}" if count == 1 else f"{count} {noun}s"


# -- JSON ------------------------------------------------------------------------------------------------


def tree(report: Report) -> dict[str, Any]:
    """Return the report in the same format as `linkerd check -o json`, with extra fields."""
    return {
        "version": 1,
        "success": not report.exit_code,
        "clusters": [section.name for section in report.sections if section.is_cluster],
        "categories": [
            {"categoryName": section.name, "checks": list(_checks(section)), "unread": section.unread}
            for section in report.sections
        ],
    }


def _checks(section: Section) -> Iterator[dict[str, str]]:
    if section.problem:
        yield {"id": "access", "description": "Access Check", "result": "skipped", "error": section.problem}
    for result in section.results:
        for finding in result.line.findings or only(Level.OK, result.line.text).findings:
            entry = {"id": result.check.id, "description": result.title, "result": _RESULTS[finding.severity]}
            bad = finding.severity > Level.OK
            reason = f"; {finding.reason}" if finding.reason else ""
            entry["error" if bad else "message"] = f"{finding.message}{reason}"
            more = {
                "hint": f"{CHECKS_PAGE}#{result.check.id}" if bad else "",
                "code": finding.code,
                "object": finding.object,
                "field": finding.field,
                "since": finding.since,
                "works": finding.works,
                "fix": finding.fix,
                "manifest": finding.manifest,
            }
            yield entry | {name: value for name, value in more.items() if value}
