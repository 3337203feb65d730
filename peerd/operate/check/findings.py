"""The lines of a check's report."""

from collections.abc import Sequence

from peerd.model.diagnostic import Diagnostic, Level, note
from peerd.model.record import Record


class Line(Record, frozen=True):
    """One line of the report with its findings.

    `part`, such as `(ztunnel)`, follows the check's title. If `listed` is true, the report also shows the
    findings that are not problems.
    """

    text: str
    findings: tuple[Diagnostic, ...] = ()
    part: str = ""
    listed: bool = False

    @property
    def level(self) -> Level:
        return max((finding.severity for finding in self.findings), default=Level.OK)


def only(level: Level, text: str, obj: str = "", *, fix: str = "") -> Line:
    """Return a line that reports no problem."""
    return Line(text, (note(level, text, obj, fix=fix),))


def line_of(findings: Sequence[Diagnostic], fine: str = "", part: str = "", *, listed: bool = False) -> Line:
    """Return the line of one check. It says *fine* if no finding is a problem."""
    return Line(summary(findings, fine), tuple(findings), part, listed)


def summary(findings: Sequence[Diagnostic], fine: str) -> str:
    bad = [finding for finding in findings if finding.severity > Level.OK]
    if not bad:
        return fine
    return bad[0].message if len(bad) == 1 else f"{len(bad)} problems"
