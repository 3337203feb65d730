"""The one record for all that peerd and its commands report: a problem with its fix, or a good result."""

from enum import Enum
from functools import total_ordering
from typing import Any

from msgspec.structs import replace

from peerd.model.record import Record

UNLISTED = "Unlisted"
"""The code of a problem that a plug-in reports."""

INVENTORY_PLACE = "inventory "
"""The `where` of every problem of an inventory is this text and the inventory's name."""


@total_ordering
class Level(Enum):
    """The severity of a diagnostic. Worse levels are greater."""

    INFO = "info"  # there is nothing to judge
    OK = "ok"
    UNKNOWN = "unknown"
    WARNING = "warning"
    ERROR = "error"

    def __lt__(self, other: Level) -> bool:
        return _RANKS[self] < _RANKS[other]


_RANKS = {level: rank for rank, level in enumerate(Level)}


class Diagnostic(Record, frozen=True, order=True):
    """One result about one thing. The catalogue, peerd/model/problems, makes those that have a code."""

    object: str  # `<Kind>/<namespace>/<name>` or `<Kind>/<name>`
    field: str  # its path, such as `spec.addresses[0]`
    message: str  # what is wrong
    fix: str  # what to do about it
    severity: Level = Level.ERROR
    where: str = ""  # the file or API server that the object came from; may be empty
    # A policy may be missing because of this problem. At the start there is no last good state to use
    # instead, so peerd does not become ready (decision D7).
    blocks_start: bool = False
    code: str = UNLISTED
    clusters: tuple[str, ...] = ()  # if it concerns only some other clusters
    manifest: str = ""  # the YAML of an object that solves the problem
    # The page and the commands add these (`PRINTED_FIELDS`):
    state: str = ""  # a word or two for the badge on the page
    reason: str = ""  # the cause, if `message` tells only the effect
    since: str = ""  # RFC 3339
    works: str = ""  # what still works meanwhile
    details: tuple[str, ...] = ()  # lines for `--verbose`
    other_fixes: tuple[str, ...] = ()  # in a merged report: the fixes for the other clusters
    is_sure: bool = True

    @property
    def fixes(self) -> tuple[str, ...]:
        return tuple(filter(None, (self.fix, *self.other_fixes)))

    @property
    def status_text(self) -> str:
        """How a condition or an Event shows it."""
        return f"{self.message}; {self.fix} [{self.severity.value} {self.code}]"

    def as_warning(self) -> Diagnostic:
        """Return this problem for the time in which no known call fails because of it."""
        return replace(self, severity=Level.WARNING)

    def __str__(self) -> str:
        place = f"{self.where}: " if self.where else ""
        return f"{place}{self.object}: {self.field}: {self.message}; {self.fix}"


PRINTED_FIELDS = frozenset({"state", "reason", "since", "works", "details", "other_fixes", "is_sure"})


def note(severity: Level, message: str, obj: str = "", field: str = "", **more: Any) -> Diagnostic:
    """Return a diagnostic that has no entry in the catalogue. *more* sets further fields."""
    return replace(Diagnostic(obj, field, message, "", severity, code=""), **more)
