"""Keeps a working peer in its mirror until istiod has had time to read the peer that replaces it.

istiod reads each mirror at its own pace. If a name's Pods left one mirror just as others came into another,
the name could have no endpoint for seconds. A peer that fails, or that a policy excludes, leaves at once.
"""

from collections.abc import Iterable

from peerd.model.mirror import Mirrored, MirrorKey, MirrorSlice, MirrorUse

# In seconds. istiod does not say what it has applied, and it needs longer the more names move.
_SHORTEST, _PER_NAME, _LONGEST = 5.0, 0.04, 60.0
_PLACES = "namespaces", "nodes"

_Change = tuple[MirrorKey, Mirrored | None]


class Overlap:
    """Stands between derivation and the store. The key of a use is that of its mirrored Service."""

    def __init__(self) -> None:
        self._uses: dict[MirrorKey, MirrorUse] = {}
        self._called_since: dict[tuple[str, str], dict[str, float]] = {}  # by name and cluster
        self._leaving_since: dict[MirrorKey, float] = {}
        self._slices: dict[MirrorKey, MirrorSlice] = {}  # as in the store
        self._waiting: dict[MirrorKey, Mirrored | None] = {}

    def follow(self, uses: Iterable[tuple[MirrorKey, MirrorUse | None]], now: float) -> None:
        for key, use in uses:
            old, called = self._uses.pop(key, None), self._called_since.pop(key[2:], {})
            self._leaving_since.pop(key, None)
            called.pop(key[0], None)
            if use is not None:
                self._uses[key] = use
                if use.is_called:
                    called[key[0]] = now
                elif old == MirrorUse(use.terms, is_called=True):
                    self._leaving_since[key] = now
            if called:
                self._called_since[key[2:]] = called

    def due(self, changes: Iterable[_Change], now: float) -> list[_Change]:
        """Return those of these and of earlier changes that istiod may see now."""
        self._let_go(now)
        due = self._waiting | dict(changes)
        self._waiting = {key: due.pop(key) for key in self._kept(due) if key in due}
        for key, record in due.items():
            if isinstance(record, MirrorSlice):
                self._slices[key] = record
            else:
                self._slices.pop(key, None)
        return list(due.items())

    def _let_go(self, now: float) -> None:
        """A peer need not wait if another one has had calls of the name for long enough."""
        long_ago = now - min(_LONGEST, _SHORTEST + _PER_NAME * len(self._leaving_since))
        self._leaving_since = {
            key: since
            for key, since in self._leaving_since.items()
            if min((since, *self._called_since.get(key[2:], {}).values())) > long_ago
        }

    def _kept(self, changes: dict[MirrorKey, Mirrored | None]) -> list[MirrorKey]:
        """Return the slices of the peers that leave, and what these refer to."""
        kept, clusters = [], {key[0] for key in self._leaving_since}
        for key, record in changes.items():
            (cluster, plural, namespace, _), shown = key, self._slices.get(key)
            if shown is not None and (cluster, "services", namespace, shown.service) in self._leaving_since:
                kept += [key, *((cluster, "pods", to.namespace, to.pod) for to in shown.endpoints)]
            elif record is None and plural in _PLACES and cluster in clusters:
                kept.append(key)
        return kept
