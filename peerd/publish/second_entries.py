"""Keeps the second ServiceEntry of a mixed name younger than the first.

istiod takes a host's address, waypoint and policies from its oldest ServiceEntry, and only endpoints from the
others. Creation times have whole seconds, and among equals istiod chooses at random.
"""

from collections.abc import Mapping

from peerd.model.generated import Generated, GeneratedServiceEntry, SecondServiceEntry
from peerd.publish.generated_facts import Facts

_YOUNGER_BY = 1.0  # seconds


class SecondEntries:
    """Decides which second entries may exist, by object key. It only reads *wanted* and *live*."""

    def __init__(self, wanted: Mapping[str, Generated], live: Mapping[str, Facts]) -> None:
        self._wanted = wanted
        self._live = live
        self._entries: dict[str, SecondServiceEntry] = {}
        self._seen: dict[str, tuple[str, float]] = {}  # the first entry's creation time, and when we saw it
        self._written: dict[str, bool] = {}
        self._now = 0.0

    def to_write(self, key: str) -> SecondServiceEntry | None:
        """Return the second entry that must exist under *key* now, or None.

        When the last local Pod goes, it stays until the first entry selects the peers in its place.
        """
        if isinstance(wanted := self._wanted.get(key), SecondServiceEntry):
            self._entries[key] = wanted
        self._written[key] = key in self._entries and self._must_exist(key)
        if self._written[key]:
            return self._entries[key]
        if wanted is None:
            for table in (self._entries, self._seen, self._written):
                table.pop(key, None)
        return None

    def due(self, now: float) -> list[str]:
        """Return the keys for which `to_write` has a new answer. Call this every second or so."""
        self._now = now
        for key, entry in self._entries.items():
            first = self._live.get(entry.first)
            if first is not None and (key not in self._seen or self._seen[key][0] != first.created):
                self._seen[key] = first.created, now
        return [key for key, is_written in self._written.items() if is_written != self._must_exist(key)]

    def _must_exist(self, key: str) -> bool:
        """Return whether a second entry is needed, and is or would be younger than the first."""
        entry = self._entries[key]
        first, wanted = self._live.get(entry.first), self._wanted.get(entry.first)
        if first is None or not isinstance(wanted, GeneratedServiceEntry):
            return False
        if key not in self._wanted and first.selector == wanted.selector:
            return False
        if key in self._live:
            return self._live[key].created > first.created
        created, since = self._seen.get(key, ("", self._now))
        return created == first.created and self._now - since >= _YOUNGER_BY
