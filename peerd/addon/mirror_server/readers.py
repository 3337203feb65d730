"""Counts the istiods that read each mirror, over all replicas.

Replicas leave their counts in annotations of the Secret. A replica with news removes the reports of all
others, and those that still live write theirs again. So no heartbeat is needed: when a replica dies, its
readers come to another one, which then has news.
"""

from collections.abc import Iterable, Mapping, Sequence

import msgspec

from peerd.addon.mirror_server.kubeconfigs import SecretEntry
from peerd.addon.mirror_server.secret import REPORT, ReplicaReport
from peerd.derive.istiod_flags import has_istiods_labels
from peerd.model.changes import ObjectChange
from peerd.model.kube.core import Pod
from peerd.model.versions import Version

TAKEN_SECONDS = 5.0
"""The time that istiod gets to pass on to its proxies what it has read."""
_GAP_SECONDS = 2.0  # a report that is missing for so short a time is only being written again


class IstiodReaders:
    """Adds up the watches that istiods have at all replicas, to tell which mirrors they have synced.

    *replica* is the id of this process.
    """

    def __init__(self, replica: str, namespace: str) -> None:
        self._key = f"{REPORT}{replica}"
        self._namespace = namespace
        self.pods: set[str] = set()  # the ready istiods
        self._own = ReplicaReport()
        self._published: ReplicaReport | None = None
        self._reports: Mapping[str, ReplicaReport] = {}
        self._counts: dict[str, Sequence[int]] = {}
        # By reader key: from and until when all istiods read the entry.
        self._read: dict[str, tuple[float, float]] = {}
        self.istiods = 0
        self._versions: set[Version] = set()
        self._knows_all = False

    def apply(self, changes: Iterable[ObjectChange]) -> None:
        """Update the set of ready istiod Pods, so that we notice an istiod that reads no mirror."""
        for change in changes:
            if change.kind == "Pod" and change.key.namespace == self._namespace:
                is_istiod = isinstance(change.object, Pod) and is_ready_istiod(change.object)
                (self.pods.add if is_istiod else self.pods.discard)(change.key.name)

    def stored(self, reports: Mapping[str, ReplicaReport]) -> None:
        """Record the replicas' reports that the Secret has now.

        Call this for every version of the Secret, or two replicas could remove each other's report for ever.
        """
        self._reports = reports
        self._published = reports.get(self._key, self._published)

    def update(self, own: ReplicaReport, now: float) -> None:
        """Add our *own* watch counts to the other replicas', and note which entries all istiods read."""
        self._own = own
        rows: dict[str, list[list[int]]] = {}
        reports = {**self._reports, self._key: own}.values()
        for report in reports:
            for reader_key, row in report.readers.items():
                rows.setdefault(reader_key, []).append(row)
        self._counts = {
            reader_key: [*map(sum, zip(*found, strict=False))] or [0] for reader_key, found in rows.items()
        }
        self.istiods = max([len(self.pods), *map(min, self._counts.values())])
        self._note_versions(reports)
        self._read = {
            reader_key: span for reader_key, span in self._read.items() if now - span[1] <= _GAP_SECONDS
        }
        for reader_key, counts in self._counts.items():
            if min(counts) >= max(self.istiods, 1):
                self._read[reader_key] = self._read.get(reader_key, (now, now))[0], now

    def _note_versions(self, reports: Iterable[ReplicaReport]) -> None:
        """While an istiod is not connected, it may be one that we have seen, so no version is forgotten."""
        # Readers without a version count as istiods of an unknown one.
        told = {version for report in reports if report.readers for version in report.versions or [()]}
        all_read = max(map(min, self._counts.values()), default=0) >= max(self.istiods, 1)
        self._knows_all = all_read and () not in told
        self._versions = (told if all_read else told | self._versions) - {()}

    def versions(self, guessed: Sequence[Version]) -> Sequence[Version]:
        """Return the versions in the istiods' user agents. Add those *guessed*, unless each has told one.

        An image's tag may be anybody's number, and a Deployment changes before its Pods do.
        """
        return [*self._versions, *(() if self._knows_all else guessed or [()])]

    def skip(self, seconds: float) -> None:
        """Shift the recorded times by *seconds*, so that a pause of this process is no gap in the reading."""
        self._read = {
            reader_key: (since + seconds, until + seconds)
            for reader_key, (since, until) in self._read.items()
        }

    def annotations(self) -> dict[str, str | None]:
        """Return the changes of annotations that write this replica's report into the Secret.

        If the report has changed, they also remove all others. Replicas that still run write theirs again.
        """
        if self._reports.get(self._key) == self._own:
            return {}
        others = dict.fromkeys(self._reports if self._own != self._published else ())
        return others | {self._key: msgspec.json.encode(self._own).decode()}

    def count(self, entry: SecretEntry) -> int:
        """Return the number of istiods that watch all kinds of objects through *entry*."""
        return min(self._counts.get(entry.reader_key, [0]))

    def is_partly_read(self, entry: SecretEntry) -> bool:
        """Return whether every istiod watches at least one kind of object through *entry*."""
        return max(self._counts.get(entry.reader_key, [0])) >= self.istiods

    def is_taken(self, entry: SecretEntry) -> bool:
        """Return whether all istiods have watched all kinds through *entry* for at least TAKEN_SECONDS."""
        since, until = self._read.get(entry.reader_key, (0.0, 0.0))
        return until - since >= TAKEN_SECONDS

    def is_connected_elsewhere(self, name: str) -> bool:
        """Return whether another replica is connected to the peer of the mirror *name*, while we are not.

        Other reports count only if they were written after ours said that we are disconnected.
        """
        is_reported = name in self._reports.get(self._key, ReplicaReport()).unheard
        return is_reported and any(name not in report.unheard for report in self._reports.values())

    def main_elsewhere(self) -> ReplicaReport | None:
        """Return the report of the replica with the most watches, unless that is this one.

        Our own report must be stored, because writing it removes those of replicas that have ended.
        """
        if self._reports.get(self._key) != self._own:
            return None
        sizes = ((sum(map(sum, report.readers.values())), key) for key, report in self._reports.items())
        size, key = max(sizes)
        return self._reports[key] if size and key != self._key else None


def is_ready_istiod(pod: Pod) -> bool:
    """Return whether *pod* is an istiod that is ready and not terminating."""
    return (
        has_istiods_labels(pod.metadata.labels)
        and not pod.metadata.deletion_timestamp
        and any(state.type == "Ready" and state.status == "True" for state in pod.status.conditions)
    )
