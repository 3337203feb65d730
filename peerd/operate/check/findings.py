"""The findings of a check."""

from collections.abc import Sequence
from enum import IntEnum
from typing import Any

from peerd.model.record import Record


class Level(IntEnum):
    """The severity of a finding. Only errors make the command fail."""

    OK = 0
    INFO = 1
    UNKNOWN = 2  # it could not be checked
    WARNING = 3
    ERROR = 4


class Finding(Record, frozen=True):
    """The result for one thing that a check looks at.

    Args:
        level: the severity.
        text: describes the problem, or the good result.
        object: the object to correct, as `<Kind>/<namespace>/<name>`.
        field: the field to correct in that object.
        reason: the cause, for example the last error.
        since: when the problem began, as RFC 3339.
        works: what still works meanwhile.
        fix: the command or the change that fixes the problem.
        details: lines for `--verbose`.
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


class Line(Record, frozen=True):
    """One line of the report with its findings.

    `part` is a text such as `(ztunnel)` that is printed after the check's title.

    If `listed` is true, findings without a problem are shown too.
    """

    text: str
    findings: tuple[Finding, ...] = ()
    part: str = ""
    listed: bool = False

    @property
    def level(self) -> Level:
        """The level of the worst finding."""
        return max((finding.level for finding in self.findings), default=Level.OK)


def only(level: Level, text: str, *about: Any, part: str = "", **more: Any) -> Line:
    """Return a line with a single finding. Both get *text*; *about* and *more* are passed to `Finding`."""
    return Line(text, (Finding(level, text, *about, **more),), part)


def summary(findings: Sequence[Finding], fine: str) -> str:
    """Return the text for a report line.

    If there is no problem, the text is *fine*. A single problem is shown with its own text. Several problems
    are only counted.
    """
    bad = [finding for finding in findings if finding.level > Level.INFO]
    if not bad:
        return fine
    return bad[0].text if len(bad) == 1 else f"{len(bad)} problems"
