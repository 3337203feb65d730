"""Counts the istiods that read each mirror, over all replicas.

Replicas leave their counts in annotations of the Secret. A replica with news removes the reports of all
others, and those that still live write theirs again. So no heartbeat is needed: when a replica dies, its
readers come to another one, which then has news.
"""

from collections.abc import Iterable, Mapping, Sequence

import msgspec

from peerd.derive.objects.istiod_flags import has_istiods_labels
from peerd.mirror.kubeconfigs import Entry
from peerd.mirror.secret import REPORT, Report
from peerd.model.changes import ObjectChange
from peerd.model.kube.core import Pod

TAKEN_SECONDS = 5.0
"""The time that istiod gets to pass on to its proxies what it has read."""
_GAP_SECONDS = 2.0  # a report that is missing for so short a time is only being written again


class Readers:
    """The counts of all replicas. *replica* is the id of this process."""

    def __init__(self, replica: str, namespace: str) -> None:
        self._key = f"{REPORT}{replica}"
        self._namespace = namespace
        self.pods: set[str] = set()  # the ready istiods
        self._own = Report()
        self._published: Report | None = None
        self._reports: Mapping[str, Report] = {}
        self._counts: dict[str, Sequence[int]] = {}
        self._read: dict[str, tuple[float, float]] = {}  # by seat: from and until when all istiods read it
        self.istiods = 0

    def apply(self, changes: Iterable[ObjectChange]) -> None:
        """Follow the Pods of istiod, so that we notice an istiod that reads no mirror."""
        for change in changes:
            if change.kind == "Pod" and change.key.namespace == self._namespace:
                is_istiod = isinstance(change.object, Pod) and is_ready_istiod(change.object)
                (self.pods.add if is_istiod else self.pods.discard)(change.key.name)

    def stored(self, reports: Mapping[str, Report]) -> None:
        """Call this for every version of the Secret, or two replicas could remove each other for ever."""
        self._reports = reports
        self._published = reports.get(self._key, self._published)

    def update(self, own: Report, now: float) -> None:
        self._own = own
        rows: dict[str, list[list[int]]] = {}
        for report in {**self._reports, self._key: own}.values():
            for seat, row in report.readers.items():
                rows.setdefault(seat, []).append(row)
        self._counts = {seat: [*map(sum, zip(*found, strict=False))] or [0] for seat, found in rows.items()}
        self.istiods = max([len(self.pods), *map(min, self._counts.values())])
        self._read = {seat: span for seat, span in self._read.items() if now - span[1] <= _GAP_SECONDS}
        for seat, counts in self._counts.items():
            if min(counts) >= max(self.istiods, 1):
                self._read[seat] = self._read.get(seat, (now, now))[0], now

    def skip(self, seconds: float) -> None:
        """Do not count a pause of this process as a gap in istiod's reading."""
        self._read = {seat: (since + seconds, until + seconds) for seat, (since, until) in self._read.items()}

    def annotations(self) -> dict[str, str | None]:
        """Return the changes that bring this replica's report into the Secret."""
        if self._reports.get(self._key) == self._own:
            return {}
        others = dict.fromkeys(self._reports if self._own != self._published else ())
        return others | {self._key: msgspec.json.encode(self._own).decode()}

    def count(self, entry: Entry) -> int:
        return min(self._counts.get(entry.seat, [0]))

    def is_begun(self, entry: Entry) -> bool:
        """Whether every istiod reads at least a part of it."""
        return max(self._counts.get(entry.seat, [0])) >= self.istiods

    def is_taken(self, entry: Entry) -> bool:
        since, until = self._read.get(entry.seat, (0.0, 0.0))
        return until - since >= TAKEN_SECONDS

    def is_heard_elsewhere(self, name: str) -> bool:
        """Other reports count only if they were written after ours said that we do not hear the peer."""
        is_reported = name in self._reports.get(self._key, Report()).unheard
        return is_reported and any(name not in report.unheard for report in self._reports.values())


def is_ready_istiod(pod: Pod) -> bool:
    return (
        has_istiods_labels(pod.metadata.labels)
        and not pod.metadata.deletion_timestamp
        and any(state.type == "Ready" and state.status == "True" for state in pod.status.conditions)
    )
