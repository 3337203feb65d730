"""Narrows the importers that a Service asks for to the clusters that this cluster admits."""

from msgspec.structs import replace

from peerd.limits import STATUS_NAMES
from peerd.model.audience import EVERYBODY
from peerd.model.record import Record
from peerd.model.service_details import Importers


class Admitted(Record, frozen=True):
    """The clusters that may import from this one, and those that are known to be in another segment."""

    clusters: tuple[str, ...] = (EVERYBODY,)
    in_other_segments: frozenset[str] = frozenset()


class ImporterLists:
    """The lists for one state of `Admitted`. Services that ask for the same share one list."""

    def __init__(self, admitted: Admitted) -> None:
        self.admitted = admitted
        self._usual: dict[bool, Importers] = {}  # for Services without `export-to`

    def whole(self, asked: Importers) -> Importers:
        if asked.chosen:
            return self._narrow(asked, asked.clusters)
        if asked.segment_only not in self._usual:
            self._usual[asked.segment_only] = self._narrow(asked, self.admitted.clusters)
        return self._usual[asked.segment_only]

    def first(self, asked: Importers) -> Importers:
        """Return as many as a status lists. So in a large mesh, a new link changes few statuses."""
        importers, most = self.whole(asked), STATUS_NAMES.value
        return replace(importers, clusters=importers.clusters[:most], more=len(importers.clusters) > most)

    def _narrow(self, asked: Importers, clusters: tuple[str, ...]) -> Importers:
        others = self.admitted.in_other_segments if asked.segment_only else ()
        return replace(asked, clusters=tuple(sorted(each for each in clusters if each not in others)))
