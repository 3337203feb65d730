"""A problem in the user's configuration, with the fix."""

from enum import Enum
from functools import total_ordering

from peerd.model.record import Record

SNAPSHOT_FIELD = "(snapshot of imports)"
"""The `field` of every problem with the snapshot of imports."""

INVENTORY_PLACE = "inventory "
"""The `where` of every problem of an inventory is this text and the inventory's name."""

INVENTORY_FIELD = "(inventory)"
"""The `field` of a problem that concerns a whole inventory."""

OWN_CERTIFICATE_FIELD = "(certificate)"
XDS_CERTIFICATE_FIELD = "(certificate for ztunnels)"
MISDIRECTED_FIELD = "(address of the CA)"
EXTERNAL_CA_FIELDS = (OWN_CERTIFICATE_FIELD, XDS_CERTIFICATE_FIELD, MISDIRECTED_FIELD)
"""The `field` of every problem that comes with an external CA."""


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
    """One problem of one object."""

    object: str  # `<Kind>/<namespace>/<name>` or `<Kind>/<name>`
    field: str  # its path, such as `spec.addresses[0]`
    message: str  # what is wrong
    fix: str  # what to do about it
    severity: Level = Level.ERROR
    where: str = ""  # the file or API server that the object came from; may be empty
    # A policy may be missing because of this problem. At the start there is no last good state to use
    # instead, so peerd does not become ready (decision D7).
    blocks_start: bool = False
    code: str = ""  # its name in peerd/model/problems
    clusters: tuple[str, ...] = ()  # if it concerns only some other clusters

    def __str__(self) -> str:
        place = f"{self.where}: " if self.where else ""
        return f"{place}{self.object}: {self.field}: {self.message}; {self.fix}"


def annotation_field(annotation: str) -> str:
    """Return the `field` of a problem with an annotation."""
    return f"metadata.annotations[{annotation}]"
