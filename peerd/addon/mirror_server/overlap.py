"""Keeps a working peer's endpoints in its mirror until istiod has had time to read those that replace them.

istiod reads each mirror at its own pace. If a Service's Pods left one mirror just as others came into
another, it could have no endpoint for seconds. A peer that fails, or that a policy excludes, leaves at once.
"""

from collections.abc import Iterable, Sequence
from itertools import chain

from peerd.model.mirror import Mirrored, MirrorKey, MirrorSlice, MirrorUse
from peerd.transport.tasks import Slice

# In seconds. istiod does not say what it has applied, and it needs longer the more names move.
_SHORTEST, _PER_NAME = 5.0, 0.04
_LONGEST = 25.0  # the status must agree with the calls after 30 s
_CLUSTER_SCOPED = "namespaces", "nodes"

_Change = tuple[MirrorKey, Mirrored | None]


class EndpointOverlap:
    """Delays the removal of a healthy peer's endpoints while a Service's calls move to another peer."""

    def __init__(self) -> None:
        self._uses: dict[MirrorKey, MirrorUse] = {}
        self._called_since: dict[tuple[str, str], dict[str, float]] = {}  # by name and cluster
        self._leaving_since: dict[MirrorKey, float] = {}
        self._slices: dict[MirrorKey, MirrorSlice] = {}  # as in the store
        self._kept: set[MirrorKey] = set()
        self._waiting: dict[MirrorKey, Mirrored | None] = {}

    async def due(
        self, uses: Iterable[tuple[MirrorKey, MirrorUse | None]], changes: Sequence[_Change], now: float
    ) -> list[_Change]:
        """Return the changes of mirrored objects that istiod may see now, and hold back the others.

        The result includes earlier changes whose delay has ended. *uses* says, by the key of a mirrored
        Service, whether that peer gets its calls.
        """
        work, leaving = Slice(), set(self._leaving_since)
        for key, use in uses:
            self._record_use(key, use, now)
            await work.pause()
        self._expire(now)
        earlier: dict[MirrorKey, Mirrored | None] = {}
        if not leaving <= self._leaving_since.keys():  # an overlap has ended, so check all waiting changes
            earlier, self._waiting, self._kept = self._waiting, {}, set()
        clusters = {key[0] for key in self._leaving_since}
        for key, record in chain(earlier.items(), changes):
            if key[0] in clusters:
                self._kept.update(self._keys_to_keep(key, record))
            await work.pause()
        due: dict[MirrorKey, Mirrored | None] = {}
        for key, record in chain(earlier.items(), changes):
            if key in self._kept:
                self._waiting[key] = record
            elif isinstance(record, MirrorSlice):
                due[key] = self._slices[key] = record
            else:
                due[key] = record
                self._slices.pop(key, None)
            await work.pause()
        return list(due.items())

    def _record_use(self, key: MirrorKey, use: MirrorUse | None, now: float) -> None:
        """Record whether a peer gets a Service's calls. Start an overlap if it loses them but still works."""
        cluster, name = key[0], key[2:]
        old, called = self._uses.pop(key, None), self._called_since.pop(name, {})
        called_since = called.pop(cluster, now)
        leaving_since = self._leaving_since.pop(key, now if old and old.is_called else None)
        if use is not None:
            self._uses[key] = use
            if use.is_called:
                called[cluster] = called_since
            elif old and leaving_since is not None and use.covers(old):
                self._leaving_since[key] = leaving_since
        if called:
            self._called_since[name] = called

    def _expire(self, now: float) -> None:
        """End the overlaps that have lasted long enough, or whose new peer has had calls for that long."""
        long_ago = now - min(_LONGEST, _SHORTEST + _PER_NAME * len(self._leaving_since))
        self._leaving_since = {
            key: since
            for key, since in self._leaving_since.items()
            if min((since, *self._called_since.get(key[2:], {}).values())) > long_ago
        }

    def _keys_to_keep(self, key: MirrorKey, record: Mirrored | None) -> list[MirrorKey]:
        """Return the keys of the objects whose changes must wait, given that *key* changes to *record*.

        A peer that is losing a Service's calls keeps that Service, its EndpointSlices and their Pods, and all
        its Namespaces and Nodes.
        """
        (cluster, plural, namespace, _), served = key, self._slices.get(key)
        if served is not None and (cluster, "services", namespace, served.service) in self._leaving_since:
            return [key, *((cluster, "pods", to.namespace, to.pod) for to in served.endpoints)]
        return [key] if key in self._leaving_since or (record is None and plural in _CLUSTER_SCOPED) else []
