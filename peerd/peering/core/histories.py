"""Keeps the address history of peers' gateways, and passes changes on to derivation (decision D46)."""

from collections.abc import Callable, Sequence

import msgspec

from peerd.model.changes import Change, GatewayHistoryChange
from peerd.model.federation import Answers, GatewayHistory, PeerInfo, RemotePeer
from peerd.model.gateway_history import remember
from peerd.model.gateway_record import recorded_history
from peerd.model.kube.meta import ObjectKey
from peerd.peering.core.storage import ImportStorage
from peerd.peering.core.validation import same_cluster

_NOTHING = GatewayHistory()


class GatewayHistories:
    """Keeps one history for each istio-remote Gateway. *emit* receives the changes, and must not fail."""

    def __init__(self, emit: Callable[[Sequence[Change]], None], storage: ImportStorage) -> None:
        self._emit = emit
        self._storage = storage
        self._held: dict[ObjectKey, GatewayHistory] = {}

    def begin(self, remote: RemotePeer, stored: GatewayHistory, *, valid: bool) -> list[Change]:
        """Start a peer's history from *stored*, or its Gateway's status if that is newer. Return the changes.

        *valid* is false if the peer's stored data does not match its current Gateway.
        """
        key = remote.key
        changes: list[Change] = []
        if not valid and stored != _NOTHING:
            self._storage.set_history(key, _NOTHING)
            changes, stored = removed(key, stored), _NOTHING
        recorded = recorded_history(remote.record, remote.addresses)
        probed = {*stored.data.answering, *stored.data.silent}
        is_current = probed >= {*recorded.data.answering} and {*stored.previous} >= {*recorded.previous}
        history = stored if is_current else recorded
        self._held[key] = history
        return [*changes, *added(key, history)]

    def of(self, key: ObjectKey) -> GatewayHistory:
        return self._held[key]

    def end(self, key: ObjectKey) -> list[Change]:
        return removed(key, self._held.pop(key, _NOTHING))

    def announced(self, key: ObjectKey, before: PeerInfo, now: PeerInfo) -> None:
        is_same = same_cluster(before, now)
        self._set(key, remember(self._held[key], before, now) if is_same else _NOTHING)

    def answered_data(self, key: ObjectKey, answers: Answers) -> None:
        """Record the addresses at which the peer's gateway answers probes."""
        if key in self._held:
            self._set(key, msgspec.structs.replace(self._held[key], data=answers))

    def answered_control(self, remote: RemotePeer, answers: Answers) -> None:
        """Record the address at which the peer's control plane answered, unless the Gateway lists it."""
        history = self._held[remote.key]
        self._set(remote.key, msgspec.structs.replace(history, control=answers, link=remote.addresses))

    def _set(self, key: ObjectKey, history: GatewayHistory) -> None:
        if history != self._held[key]:
            self._held[key] = history
            self._storage.set_history(key, history)
            self._emit([GatewayHistoryChange(key, history)])


def added(key: ObjectKey, history: GatewayHistory) -> list[Change]:
    return [] if history == _NOTHING else [GatewayHistoryChange(key, history)]


def removed(key: ObjectKey, history: GatewayHistory) -> list[Change]:
    return [] if history == _NOTHING else [GatewayHistoryChange(key, None)]
