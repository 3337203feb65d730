"""Which object's `export-to` applies to a service."""

from peerd.model import keys
from peerd.model.key import Metadata, Mistake
from peerd.model.record import Record


class ExportList(Record, frozen=True):
    """What one object's annotation says."""

    object: str  # as in a Diagnostic
    names: tuple[str, ...] | None = ()  # None: all clusters
    mistake: Mistake | None = None


def read_list(where: str, meta: Metadata) -> ExportList | None:
    """Return None if the object *where* does not have the annotation, nor anything that resembles it."""
    listed = keys.EXPORT_TO.read(meta)
    return None if listed is None else ExportList(where, listed.names, keys.EXPORT_TO.closing_mistake(meta))


def misplaced_list(where: str, meta: Metadata) -> ExportList | None:
    """Return a list of no clusters if the ServiceExport *where* tries to restrict its Service."""
    listed = keys.EXPORT_TO.read(meta)
    if listed is None or listed.names is None:
        return None
    text = f"is not read there, so {keys.TO_NOBODY}"
    return ExportList(where, mistake=Mistake(keys.EXPORT_TO.field, text, "move it to the Service"))
