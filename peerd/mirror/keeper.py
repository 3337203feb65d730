"""Decides what the Secret of the mirrors should have next."""

import math
from collections import defaultdict
from collections.abc import Mapping, Sequence

from peerd.limits import MIRRORS, hit
from peerd.mirror.knowledge import Knowledge
from peerd.mirror.kubeconfigs import (
    IDENTITY_MIRROR,
    WAKE,
    Credentials,
    Entry,
    kubeconfig,
    mirror_name,
    new_credentials,
)
from peerd.mirror.moves import Entries, home, next_entries
from peerd.mirror.readers import TAKEN_SECONDS, Readers
from peerd.model.clock import Clock
from peerd.model.istio_faults import DEAF_AFTER_REMOVAL, IGNORES_LATE_CLUSTERS, Version
from peerd.model.key_values import split_list
from peerd.model.mirror_secret import REPLACE_CREDENTIALS, SECOND_IDS

# All in seconds.
_NEW_PATIENCE = 10.0  # istiod asks for a new cluster at once, unless another Secret has its id
_OLD_PATIENCE = 130.0  # after an outage, client-go may wait a minute for its watch, and another for a list
_IN_TIME = 20.0  # istiod gives a cluster 30 s to sync
_WAKE_AFTER = (2.0, 30.0)  # the second time is for an istiod that was still busy
_WAKE_FOR = 4.0  # short, because the empty cluster can delay the start of an istiod
_LONGEST_REQUEST = 64  # characters; each kubeconfig has a copy


class Keeper:
    """Every replica follows the Secret with `update`. The one that holds the Lease writes `changes`."""

    def __init__(self, readers: Readers, clock: Clock) -> None:
        self._readers = readers
        self._clock = clock
        self.url = ""
        self.versions: Sequence[Version] = [()]  # of the istiods; () means unknown
        self._entries: Entries | None = None
        self._by_name: dict[str, dict[str, Entry | None]] = {}
        self._request = ""
        self._aside: set[str] = set()
        self._added: dict[str, float] = {}  # by seat; without those that this process found at its start
        self._due: dict[str, float] = {}  # by seat: when it counts as ignored
        self._removed_at = clock.monotonic()
        self._wake_at: list[float] = []

    @property
    def removal_harms(self) -> bool:
        """Whether some istiod needs a restart after an id that it has read leaves the Secret."""
        return DEAF_AFTER_REMOVAL.affects_any(self.versions)

    def update(self, entries: Entries, annotations: Mapping[str, str]) -> None:
        now, before = self._clock.monotonic(), self._entries
        self._request = annotations.get(REPLACE_CREDENTIALS, "")[:_LONGEST_REQUEST]
        names = split_list(annotations.get(SECOND_IDS, ""))
        self._aside = {name if name == "*" else mirror_name(name) for name in names}
        self._entries, self._by_name = entries, defaultdict(dict)
        for key, entry in entries.items():
            self._by_name[entry.name if entry else key][key] = entry
        if before is not None and before.keys() - entries.keys():
            self._removed_at = now
        if before is not None and before.keys() != entries.keys():
            self._wake_at = [due for due in self._wake_at if due > now]
        seats = [entry.seat for entry in entries.values() if entry]
        added, patience = (-math.inf, _OLD_PATIENCE) if before is None else (now, _NEW_PATIENCE)
        self._added = {seat: self._added.get(seat, added) for seat in seats}
        self._due = {seat: self._due.get(seat, now + patience) for seat in seats}

    def follow_readers(self, peers: Mapping[str, Knowledge]) -> None:
        """Call this after each update of the readers."""
        now, readers = self._clock.monotonic(), self._readers
        for entry in filter(None, (self._entries or {}).values()):
            if not readers.istiods or entry.name not in peers or not peers[entry.name].is_enough:
                self._due[entry.seat] = max(self._due[entry.seat], now + _NEW_PATIENCE)
            elif readers.is_begun(entry):
                self._due[entry.seat] = now + _OLD_PATIENCE

    def skip(self, seconds: float) -> None:
        """Give istiod more time after a pause of this process, in which it could not be served."""
        self._due = {seat: due + seconds for seat, due in self._due.items()}

    def began(self, entry: Entry) -> None:
        """Note that an istiod has got its first list of *entry*, perhaps after it gave up waiting."""
        now = self._clock.monotonic()
        may_be_late = entry.name != WAKE and now - self._added.get(entry.seat, now) > _IN_TIME
        if may_be_late and IGNORES_LATE_CLUSTERS.affects_any(self.versions):
            self._wake_at = [now + delay for delay in _WAKE_AFTER]

    def wake(self) -> dict[str, bytes | None]:
        """Return the changes that wake an istiod. Any replica may write them.

        istiod 1.30.3 keeps a cluster that synced late from its ztunnels, until any cluster comes or goes. An
        empty one does that without a risk for calls.
        """
        is_due = any(due <= self._clock.monotonic() for due in self._wake_at)
        if not is_due or (credentials := self._current()) is None:
            return {}
        entry = Entry(f"{WAKE}-{int(self._clock.time())}", WAKE, credentials)
        return dict.fromkeys(self.entries_of(WAKE)) | {entry.id: kubeconfig(entry)}

    def changes(self, peers: Mapping[str, Knowledge]) -> dict[str, bytes | None]:
        """Return the keys to add, and with None those to remove. No key ever gets another value."""
        now, present = self._clock.monotonic(), self._entries or {}
        names = sorted(peers.keys() - {IDENTITY_MIRROR}, key=lambda name: (name not in self._by_name, name))
        if len(names) > MIRRORS.value:
            hit(MIRRORS)
        credentials = self._current()
        wanted: dict[str, Entry | None] = {
            key: entry
            for key, entry in self.entries_of(WAKE).items()
            if entry and entry.credentials == credentials and now - self._added[entry.seat] < _WAKE_FOR
        }
        for name in (*names[: MIRRORS.value], *(peers.keys() & {IDENTITY_MIRROR})):
            credentials = credentials or new_credentials(self.url, self._request, self._clock.time())
            goal = self._goal(name, credentials)
            wanted |= next_entries(
                goal,
                self.entries_of(name),
                is_taken=self._readers.is_taken,
                is_ignored=self._is_ignored(goal),
                is_calm=now - self._removed_at >= TAKEN_SECONDS,
            )
        if self.removal_harms and credentials is not None:
            # A peer that has gone keeps its id, with an empty mirror.
            gone = (self._goal(name, credentials) for name in sorted(self._by_name) if name not in peers)
            kept = [goal for goal in gone if present.get(goal.id) == goal]
            wanted |= {goal.id: goal for goal in kept[: max(0, MIRRORS.value - len(names))]}
        added = {key: kubeconfig(entry) for key, entry in wanted.items() if entry and key not in present}
        return dict.fromkeys(present.keys() - wanted.keys()) | added

    def needs_restart_after(self, changes: Mapping[str, bytes | None]) -> bool:
        removed = {key for key, text in changes.items() if text is None}
        return self.removal_harms and bool(removed.difference(self.entries_of(WAKE)))

    def entries_of(self, name: str) -> Entries:
        return self._by_name.get(name, {})

    def is_taken(self, name: str) -> bool:
        return any(map(self._readers.is_taken, filter(None, self.entries_of(name).values())))

    def settled(self) -> set[str]:
        """Return the mirrors that all istiods read, and whose id need not change."""
        if (credentials := self._current()) is None:
            return set()
        goals = (self._goal(name, credentials) for name in self._by_name if self.is_taken(name))
        return {goal.name for goal in goals if self.entries_of(goal.name) == {goal.id: goal}}

    def is_any_ignored(self) -> bool:
        entries = filter(None, (self._entries or {}).values())
        return any(self._is_ignored(entry) for entry in entries if entry.id == entry.name)

    def is_replaced(self) -> bool:
        return self._all_credentials() <= {self._current()}

    def _is_ignored(self, entry: Entry) -> bool:
        return self._clock.monotonic() > self._due.get(entry.seat, math.inf)

    def _goal(self, name: str, credentials: Credentials) -> Entry:
        return home(name, credentials, aside=name != IDENTITY_MIRROR and bool({name, "*"} & self._aside))

    def _all_credentials(self) -> set[Credentials]:
        return {entry.credentials for entry in (self._entries or {}).values() if entry}

    def _current(self) -> Credentials | None:
        """Return the newest credentials in the Secret that need not be replaced."""
        usable = (
            found
            for found in self._all_credentials()
            if found.url == self.url
            and self._request in {"", found.request}
            and self._clock.time() < found.renew_at
        )
        return max(usable, key=lambda found: (found.renew_at, found.name), default=None)
