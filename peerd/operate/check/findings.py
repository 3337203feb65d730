"""The findings of a check."""

from collections.abc import Sequence

from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.record import Record


class Finding(Record, frozen=True):
    """The result for one thing that a check looks at.

    `object` (`<Kind>/<namespace>/<name>`) and `field` say what to correct. `since` (RFC 3339) is when the
    problem began, and `works` is what still works meanwhile. `details` are lines for `--verbose`.
    """

    level: Level
    text: str
    object: str = ""
    field: str = ""
    reason: str = ""
    since: str = ""
    works: str = ""
    fix: str = ""
    details: tuple[str, ...] = ()
    code: str = ""  # if it is a problem of the catalogue
    manifest: str = ""  # the YAML of an object that solves the problem
    other_fixes: tuple[str, ...] = ()  # in a merged report: the fixes for the other clusters

    @property
    def fixes(self) -> tuple[str, ...]:
        return tuple(filter(None, (self.fix, *self.other_fixes)))


class Line(Record, frozen=True):
    """One line of the report with its findings.

    `part`, such as `(ztunnel)`, follows the check's title. If `listed` is true, the report also shows the
    findings that are not problems.
    """

    text: str
    findings: tuple[Finding, ...] = ()
    part: str = ""
    listed: bool = False

    @property
    def level(self) -> Level:
        return max((finding.level for finding in self.findings), default=Level.OK)


def found(
    problem: Diagnostic, *, reason: str = "", since: str = "", works: str = "", details: tuple[str, ...] = ()
) -> Finding:
    about = problem.severity, problem.message, problem.object, problem.field
    return Finding(*about, reason, since, works, problem.fix, details, problem.code, problem.manifest)


def only(level: Level, text: str, obj: str = "", *, fix: str = "") -> Line:
    """Return a line that reports no problem."""
    return Line(text, (Finding(level, text, obj, fix=fix),))


def line_of(findings: Sequence[Finding], fine: str = "", part: str = "", *, listed: bool = False) -> Line:
    """Return the line of one check. It says *fine* if no finding is a problem."""
    return Line(summary(findings, fine), tuple(findings), part, listed)


def summary(findings: Sequence[Finding], fine: str) -> str:
    bad = [finding for finding in findings if finding.level > Level.OK]
    if not bad:
        return fine
    return bad[0].text if len(bad) == 1 else f"{len(bad)} problems"
