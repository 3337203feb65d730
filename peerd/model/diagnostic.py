"""A problem in the user's configuration, with the fix."""

from enum import Enum
from functools import total_ordering

from msgspec.structs import replace

from peerd.model.record import Record

UNLISTED = "Unlisted"
"""The code of a problem that a plug-in reports."""

INVENTORY_PLACE = "inventory "
"""The `where` of every problem of an inventory is this text and the inventory's name."""


@total_ordering
class Level(Enum):
    """The severity of a problem, and of a finding of the page or of `check`. Worse levels are greater."""

    INFO = "info"  # there is nothing to judge
    OK = "ok"
    UNKNOWN = "unknown"
    WARNING = "warning"
    ERROR = "error"

    def __lt__(self, other: "Level") -> bool:
        return _RANKS[self] < _RANKS[other]


_RANKS = {level: rank for rank, level in enumerate(Level)}


class Diagnostic(Record, frozen=True, order=True):
    """One problem of one object. Only the catalogue, peerd/model/problems, makes these records."""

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

    @property
    def status_text(self) -> str:
        """How a condition or an Event shows it."""
        return f"{self.message}; {self.fix} [{self.severity.value} {self.code}]"

    def as_warning(self) -> "Diagnostic":
        """Return this problem for the time in which no known call fails because of it."""
        return replace(self, severity=Level.WARNING)

    def __str__(self) -> str:
        place = f"{self.where}: " if self.where else ""
        return f"{place}{self.object}: {self.field}: {self.message}; {self.fix}"
