"""Shares probe results between replicas (peerd/probes/agreement.py), through the `peerd-mirrors` Secret."""

from collections.abc import Callable, Mapping

import msgspec

from peerd.addon.mirror_server.secret import PROBES, REPORT, MirrorSecret
from peerd.model.routing import ProbeNote

_ORPHANED_SECONDS = 30.0  # a replica that lives writes its missing report again long before that

ExchangeNotes = Callable[[Mapping[str, ProbeNote], float], ProbeNote]
"""Takes the notes of the other replicas and the monotonic time, and returns our note."""


class ProbeNotes:
    """Reads the other replicas' probe results from annotations of the Secret, and prepares our own.

    Each replica has one annotation, and none while it has nothing to report.
    """

    def __init__(self, secret: MirrorSecret, replica: str, exchange: ExchangeNotes) -> None:
        self._secret = secret
        self._replica = replica
        self._exchange = exchange
        self._own = ProbeNote()
        self._orphaned_since: dict[str, float] = {}

    def update(self, now: float) -> None:
        """Pass the other replicas' probe results to our prober, and keep its answer as our own note.

        While the Secret cannot be read, only our own probes count.
        """
        others = {replica: note for replica, note in self._secret.probes.items() if replica != self._replica}
        self._own = self._exchange(others if self._secret.is_current else {}, now)
        self._orphaned_since = {
            replica: self._orphaned_since.get(replica, now)
            for replica in others
            if REPORT + replica not in self._secret.reports
        }

    def annotations(self, now: float) -> dict[str, str | None]:
        """Return the annotations that store our probe results, and with None those of ended replicas."""
        ended = (
            replica for replica, since in self._orphaned_since.items() if now - since > _ORPHANED_SECONDS
        )
        changes: dict[str, str | None] = {PROBES + replica: None for replica in ended}
        stored = self._secret.probes.get(self._replica, ProbeNote())
        has_reader = bool(self._secret.reports.keys() - {REPORT + self._replica})
        if self._own != stored and (has_reader or stored != ProbeNote()):
            text = None if self._own == ProbeNote() else msgspec.json.encode(self._own).decode()
            changes[PROBES + self._replica] = text
        return changes
