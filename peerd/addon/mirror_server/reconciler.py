"""Decides which kubeconfigs to add to the `peerd-mirrors` Secret, and which to remove."""

import math
from collections import defaultdict
from collections.abc import Mapping, Sequence

from peerd.addon.mirror_server.kubeconfigs import (
    OWN_MIRRORS,
    WAKE,
    MirrorCredentials,
    SecretEntry,
    kubeconfig,
    mirror_name,
    new_credentials,
)
from peerd.addon.mirror_server.moves import SecretEntries, desired_entry, next_entries
from peerd.addon.mirror_server.peer_state import PeerSyncState
from peerd.addon.mirror_server.readers import TAKEN_SECONDS, IstiodReaders
from peerd.limits import MIRRORS, hit
from peerd.model.clock import Clock
from peerd.model.istio_faults import DEAF_AFTER_REMOVAL, IGNORES_LATE_CLUSTERS
from peerd.model.key_values import split_list
from peerd.model.mirror_secret import REPLACE_CREDENTIALS, SECOND_IDS
from peerd.model.versions import Version

# All in seconds.
_NEW_ID_TIMEOUT = 10.0  # istiod asks for a new cluster at once, unless another Secret has its id
_KNOWN_ID_TIMEOUT = 130.0  # after an outage, client-go may wait a minute for its watch, and one for a list
_IN_TIME = 20.0  # istiod gives a cluster 30 s to sync
_WAKE_AFTER = (2.0, 30.0)  # the second time is for an istiod that was still busy
_WAKE_FOR = 4.0  # short, because the empty cluster can delay the start of an istiod
_LONGEST_REQUEST = 64  # characters; each kubeconfig has a copy


class SecretReconciler:
    """Compares the Secret's kubeconfigs with the linked peers, and computes the next change.

    Every replica follows the Secret with `update`. The one that holds the Lease writes `changes`.
    """

    def __init__(self, readers: IstiodReaders, clock: Clock) -> None:
        self._readers = readers
        self._clock = clock
        self.url = ""
        self.versions: Sequence[Version] = [()]  # of istiod's Deployments; () means unknown
        self._entries: SecretEntries | None = None
        self._by_name: dict[str, dict[str, SecretEntry | None]] = {}
        self._request = ""
        self._second_ids: set[str] = set()
        self._added: dict[str, float] = {}  # by reader key; -inf if this process found it at its start
        self._due: dict[str, float] = {}  # by reader key: when it counts as ignored
        self._asked_for: set[str] = set()  # the reader keys that this process has seen every istiod watch
        self._removed_at = clock.monotonic()
        self._wake_at: list[float] = []

    @property
    def removal_needs_restart(self) -> bool:
        """Whether some istiod needs a restart after a cluster id that it has read leaves the Secret."""
        return DEAF_AFTER_REMOVAL.affects_any(self._readers.versions(self.versions))

    def update(self, entries: SecretEntries, annotations: Mapping[str, str]) -> None:
        """Record the Secret's current entries and annotations, and note when entries came or went."""
        now, before = self._clock.monotonic(), self._entries
        self._request = annotations.get(REPLACE_CREDENTIALS, "")[:_LONGEST_REQUEST]
        names = split_list(annotations.get(SECOND_IDS, ""))
        self._second_ids = {name if name == "*" else mirror_name(name) for name in names}
        self._entries, self._by_name = entries, defaultdict(dict)
        for key, entry in entries.items():
            self._by_name[entry.name if entry else key][key] = entry
        if before is not None and before.keys() - entries.keys():
            self._removed_at = now
        if before is not None and before.keys() != entries.keys():
            self._wake_at = [due for due in self._wake_at if due > now]
        reader_keys = [entry.reader_key for entry in entries.values() if entry]
        added, timeout = (-math.inf, _KNOWN_ID_TIMEOUT) if before is None else (now, _NEW_ID_TIMEOUT)
        self._added = {reader_key: self._added.get(reader_key, added) for reader_key in reader_keys}
        self._due = {reader_key: self._due.get(reader_key, now + timeout) for reader_key in reader_keys}
        self._asked_for.intersection_update(reader_keys)

    def follow_readers(self, peers: Mapping[str, PeerSyncState]) -> None:
        """Postpone the deadlines after which entries count as ignored by istiod.

        An entry gets more time while istiod has begun to read it, no istiod runs, or we lack its peer's data.
        Call this after each update of the readers.
        """
        now, readers = self._clock.monotonic(), self._readers
        for entry in filter(None, (self._entries or {}).values()):
            if not readers.istiods or entry.name not in peers or not peers[entry.name].is_servable:
                self._due[entry.reader_key] = max(self._due[entry.reader_key], now + _NEW_ID_TIMEOUT)
            elif readers.is_partly_read(entry):
                self._due[entry.reader_key] = now + _KNOWN_ID_TIMEOUT
                self._asked_for.add(entry.reader_key)

    def skip(self, seconds: float) -> None:
        """Postpone all deadlines for istiod by *seconds*, for which this process was paused."""
        self._due = {reader_key: due + seconds for reader_key, due in self._due.items()}

    def began(self, entry: SecretEntry, version: Version = ()) -> None:
        """Note that an istiod of *version* has got its first list of *entry*. If late, schedule a `wake`."""
        now = self._clock.monotonic()
        may_be_late = entry.name != WAKE and now - self._added.get(entry.reader_key, now) > _IN_TIME
        if may_be_late and IGNORES_LATE_CLUSTERS.affects_any([version] if version else self.versions):
            self._wake_at = [now + delay for delay in _WAKE_AFTER]

    def wake(self) -> dict[str, bytes | None]:
        """Return the changes that add an empty dummy cluster to the Secret, if one is due.

        istiod 1.30.3 keeps a cluster that synced late from its ztunnels, until any cluster comes or goes. An
        empty one does that without a risk for calls. Any replica may write these changes.
        """
        is_due = any(due <= self._clock.monotonic() for due in self._wake_at)
        if not is_due or (credentials := self._current_credentials()) is None:
            return {}
        entry = SecretEntry(f"{WAKE}-{int(self._clock.time())}", WAKE, credentials)
        return dict.fromkeys(self.entries_of(WAKE)) | {entry.id: kubeconfig(entry)}

    def changes(self, peers: Mapping[str, PeerSyncState]) -> dict[str, bytes | None]:
        """Return the next changes of the Secret's data, so that istiod gets a kubeconfig for each peer.

        A key with the value None is removed. No key ever gets another value, because istiod would lose calls.
        """
        now, present = self._clock.monotonic(), self._entries or {}
        names = sorted(peers.keys() - OWN_MIRRORS, key=lambda name: (name not in self._by_name, name))
        if len(names) > MIRRORS.value:
            hit(MIRRORS)
        credentials = self._current_credentials()
        wanted: dict[str, SecretEntry | None] = {
            key: entry
            for key, entry in self.entries_of(WAKE).items()
            if entry and entry.credentials == credentials and now - self._added[entry.reader_key] < _WAKE_FOR
        }
        for name in (*names[: MIRRORS.value], *sorted(peers.keys() & OWN_MIRRORS)):
            credentials = credentials or new_credentials(self.url, self._request, self._clock.time())
            desired = self._desired_entry(name, credentials)
            wanted |= next_entries(
                desired,
                self.entries_of(name),
                is_taken=self._readers.is_taken,
                is_ignored=self._is_held_elsewhere(desired),
                may_add_id=now - self._removed_at >= TAKEN_SECONDS,
            )
            wanted |= {key: old for key, old in self.entries_of(name).items() if self._is_awaited(old)}
        if self.removal_needs_restart and credentials is not None:
            # A peer that has gone keeps its id, with an empty mirror.
            gone = (
                self._desired_entry(name, credentials) for name in sorted(self._by_name) if name not in peers
            )
            kept = [desired for desired in gone if present.get(desired.id) == desired]
            wanted |= {desired.id: desired for desired in kept[: max(0, MIRRORS.value - len(names))]}
        added = {key: kubeconfig(entry) for key, entry in wanted.items() if entry and key not in present}
        return dict.fromkeys(present.keys() - wanted.keys()) | added

    def needs_restart_after(self, changes: Mapping[str, bytes | None]) -> bool:
        """Return whether *changes* remove a cluster id, and some istiod needs a restart after that."""
        removed = {key for key, text in changes.items() if text is None}
        return self.removal_needs_restart and bool(removed.difference(self.entries_of(WAKE)))

    def entries_of(self, name: str) -> SecretEntries:
        """Return the Secret's entries for the mirror *name*, by cluster id."""
        return self._by_name.get(name, {})

    def is_taken(self, name: str) -> bool:
        """Return whether all istiods have synced the mirror *name*, under one of its cluster ids."""
        return any(map(self._readers.is_taken, filter(None, self.entries_of(name).values())))

    def settled(self) -> set[str]:
        """Return the names of the mirrors that all istiods have synced, and whose id need not change."""
        if (credentials := self._current_credentials()) is None:
            return set()
        all_desired = (
            self._desired_entry(name, credentials) for name in self._by_name if self.is_taken(name)
        )
        return {
            desired.name for desired in all_desired if self.entries_of(desired.name) == {desired.id: desired}
        }

    def is_any_ignored(self) -> bool:
        """Return whether istiod is overdue in reading some mirror under the peer's own cluster id."""
        entries = filter(None, (self._entries or {}).values())
        return any(self._is_ignored(entry) for entry in entries if entry.id == entry.name)

    def is_replaced(self) -> bool:
        """Return whether the rotation of credentials is complete: no entry has an outdated token or key."""
        return self._all_credentials() <= {self._current_credentials()}

    def _is_held_elsewhere(self, entry: SecretEntry) -> bool:
        """Return whether another Secret seems to have the id of *entry*.

        Only a former Secret of peerd can have that of an own mirror, and it has the peers' ids too.
        """
        if entry.name not in OWN_MIRRORS:
            return self._is_ignored(entry)
        of_peers = (to for to in (self._entries or {}).values() if to and to.name not in {*OWN_MIRRORS, WAKE})
        return self._is_ignored(entry) and any(map(self._is_ignored, of_peers))

    def _is_awaited(self, entry: SecretEntry | None) -> bool:
        """Return whether an istiod may still wait for its first list of *entry*, as after an outage.

        If that id goes now, istiod can hang while it removes the cluster, and then ignores the Secret.
        """
        if entry is None or entry.credentials.url != self.url or entry.reader_key in self._asked_for:
            return False
        return not (self._readers.is_partly_read(entry) or self._is_ignored(entry))

    def _is_ignored(self, entry: SecretEntry) -> bool:
        """Return whether the deadline has passed by which all istiods should have begun to read *entry*."""
        return self._clock.monotonic() > self._due.get(entry.reader_key, math.inf)

    def _desired_entry(self, name: str, credentials: MirrorCredentials) -> SecretEntry:
        """Return the entry that the mirror *name* should end up with.

        It has a second cluster id if the Secret's annotation reserves the name for a real remote secret.
        """
        return desired_entry(
            name, credentials, use_second_id=name not in OWN_MIRRORS and bool({name, "*"} & self._second_ids)
        )

    def _all_credentials(self) -> set[MirrorCredentials]:
        """Return the credentials of all readable entries of the Secret."""
        return {entry.credentials for entry in (self._entries or {}).values() if entry}

    def _current_credentials(self) -> MirrorCredentials | None:
        """Return the newest credentials in the Secret that need no rotation, or None."""
        usable = (
            found
            for found in self._all_credentials()
            if found.url == self.url
            and self._request in {"", found.request}
            and self._clock.time() < found.renew_at
        )
        return max(usable, key=lambda found: (found.renew_at, found.name), default=None)
