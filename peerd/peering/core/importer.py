"""Keeps the imports of every peer, and passes each change on to derivation.

Each import arrives on one link, and belongs to that link's Gateway. Imports are never exported again, so no
resource can travel in a loop.
"""

import itertools
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field

import msgspec

from peerd.model.changes import Change, PeerChange
from peerd.model.federation import (
    Freshness,
    GatewayHistory,
    Member,
    PeerInfo,
    PeerView,
    RemotePeer,
)
from peerd.model.identity import PeerRefusedError
from peerd.model.kube.meta import ObjectKey
from peerd.model.record import Record
from peerd.model.resource import ADDRESS, FEDERATED_SERVICE, MEMBER, PEER_INFO, VIEW, DecodeError
from peerd.peering.core.heartbeat import UNREACHED_SECONDS, HeartbeatRules, freshness
from peerd.peering.core.histories import GatewayHistories, added, removed
from peerd.peering.core.imports import (
    EncodedView,
    HeldPeer,
    ImportedRecord,
    ImportedResource,
    PeerImports,
    change_of,
    withdrawals,
)
from peerd.peering.core.resources import PEER_INFO_NAME, decode_peer_info
from peerd.peering.core.restore import is_better, restore_imports
from peerd.peering.core.session import ResumeState
from peerd.peering.core.storage import ImportStorage, Origin, StoredPeer, StoredResource
from peerd.peering.core.subscription import Put
from peerd.peering.core.validation import (
    LocalCluster,
    check_info,
    check_resource,
    describe,
    expected_identity,
    same_cluster,
)

IMPORT_BATCH = 8
"""How many resources are checked or withdrawn in one batch, and how many may wait for derivation.

Checking one batch takes less than a millisecond. Even if a peer sends thousands of changes, only this many of
them enter one batch of derivation. So a single change from another peer waits for milliseconds, not seconds
(`make bench NAME=hostile`).
"""


@dataclass(slots=True)
class _Peer:
    remote: RemotePeer
    known_since: float  # when its Gateway appeared
    imports: PeerImports = field(default_factory=PeerImports)
    info: PeerInfo | None = None
    last_heartbeat: float = 0.0
    reached_at: float = 0.0  # when it last answered probes while it was silent
    freshness: Freshness = Freshness.STALE
    reported: Freshness | None = None  # the freshness that was last passed to derivation
    connections: int = 0
    answers: bool = False  # it has answered a heartbeat on a connection that is still open
    synced: bool = False  # the peer has synced since this process started
    complete: bool = False  # a full sync ended, and the imports were not withdrawn after that
    given_up: bool = False  # the peer expired without ever answering (see `unsynced`)
    unlinking: bool = False  # its Gateway is being deleted
    withdrawing: bool = False  # the peer has expired, but counts as stale until all imports are withdrawn
    restored: bool = False  # complete imports were restored, and no connection has been opened since
    barred: bool = False  # as in PeerView
    origin: Origin | None = None  # who sent the imports
    certificate: Origin | None = None  # who answered on the last connection
    edition: int = 0


class ImportCounts(Record, frozen=True):
    """What was imported from a peer. `refused` is the result of `PeerImports.refused`."""

    services: int = 0
    workloads: int = 0
    bytes: int = 0
    refused: tuple[tuple[str, str], ...] = ()
    synced: bool = False
    last_heartbeat: float = 0.0
    freshness: Freshness = Freshness.STALE
    info: PeerInfo | None = None
    view: EncodedView | None = None
    """The state that the peer reported, valid at the time of its last heartbeat. `decode_view` reads it."""


class Importer:
    """Keeps imports. *emit* receives each batch of changes, in order, and must not fail.

    Peers are named by the keys of their Gateways. Times are wall-clock seconds, because the times of
    heartbeats are kept over restarts.
    """

    def __init__(
        self,
        local: LocalCluster,
        emit: Callable[[Sequence[Change]], None],
        storage: ImportStorage | None = None,
        rules: HeartbeatRules | None = None,
    ) -> None:
        self._rules = rules or HeartbeatRules()
        self._local = local
        self._emit = emit
        self._storage = storage or ImportStorage()
        self._peers: dict[ObjectKey, _Peer] = {}
        self._restored: dict[ObjectKey, StoredPeer] = {}
        self._domains: frozenset[str] | None = None
        self._editions = itertools.count(1)
        self.members_changed: Callable[[], None] = lambda: None
        """Called when a peer's list of announced clusters changes."""
        self.carries_calls: Callable[[ObjectKey], bool] = lambda _key: False
        """Returns whether probes show that calls to a peer work."""
        self.histories = GatewayHistories(self._send, self._storage)

    def set_network(self, network: str) -> None:
        """Set this cluster's network. Only peers on that network may send workloads (decision D31)."""
        if network != self._local.network:
            self._local = msgspec.structs.replace(self._local, network=network)

    def restore(self, stored: Iterable[StoredPeer]) -> None:
        """Set the imports that the previous process stored. `configure` later loads each peer's imports."""
        self._restored = {peer.peer: peer for peer in stored}

    def restored_changes(self, now: float) -> list[Change]:
        """Return the restored imports for the first derivation (decision D13), before Gateways are known.

        Nothing expires here, because each Gateway sets its own expiry. `withdraw_unlinked` later removes the
        peers that have no Gateway.
        """
        changes: list[Change] = []
        for stored in self._restored.values():
            info, imports = restore_imports(stored, self._local)
            age = freshness(stored.last_heartbeat, now, 0, self._rules)
            view = PeerView(stored.peer, info, age, cut_off=age is Freshness.FRESH)
            changes.append(PeerChange(stored.peer, view))
            changes += added(stored.peer, stored.history)
            changes += imports.changes(stored.peer)
        return changes

    def offer(self, stored: StoredPeer, remote: RemotePeer) -> bool:
        """Use *stored* instead of a peer's restored imports, if it is better. Call it before `configure`."""
        key, own = stored.peer, self._restored.get(stored.peer)
        if not is_better(stored, own, self._local, remote):
            return False
        if own is not None:
            self._send(self._forget(own))
        self._restored[key] = stored
        self._storage.put_all(stored)
        return True

    def withdraw_unlinked(self) -> None:
        """Withdraw the restored imports of peers that have no Gateway. Configure all Gateways first."""
        changes = [change for stored in self._restored.values() for change in self._forget(stored)]
        self._restored.clear()
        self._send(changes)

    def _forget(self, stored: StoredPeer) -> list[Change]:
        key = stored.peer
        self._storage.forget(key, len(stored.resources))
        changes = withdrawals(key, ((each.type_url, each.name) for each in stored.resources))
        return [*changes, PeerChange(key, None), *removed(key, stored.history)]

    def configure(self, key: ObjectKey, remote: RemotePeer | None, now: float) -> None:
        """Add or edit a Gateway. If *remote* is None, delete the Gateway and its imports."""
        if remote is None:
            self._unlink(key)
            return
        peer = self._peers.get(key)
        if peer is not None:
            peer.remote = remote
            self.update_freshness(key, now)
            return
        peer = self._peers[key] = _Peer(remote, known_since=now, edition=next(self._editions))
        stored = self._restored.pop(key, None)
        rejected = self._load(peer, stored) if stored is not None else []
        peer.freshness = self._freshness(peer, now)
        history = GatewayHistory() if stored is None else stored.history
        seen = self.histories.begin(remote, history, valid=peer.info is not None)
        self._send([self._view(peer), *seen, *peer.imports.changes(key), *rejected])
        if peer.freshness is Freshness.EXPIRED:
            self._withdraw(peer)

    def start_unlink(self, key: ObjectKey) -> None:
        """Let `withdraw` remove the imports of a Gateway that is being deleted. Stop the link first."""
        self._peers[key].unlinking = True

    def must_withdraw(self, key: ObjectKey) -> bool:
        peer = self._peers.get(key)
        return peer is not None and (peer.unlinking or (peer.withdrawing and not peer.connections))

    def withdraw(self, key: ObjectKey, limit: int) -> bool:
        """Withdraw up to *limit* resources if `must_withdraw` is true. Return whether any remain."""
        if not self.must_withdraw(key):
            return False
        peer = self._peers[key]
        self._withdraw_batch(peer, limit)
        if len(peer.imports):
            return True
        if peer.withdrawing:
            self._reset(peer)
            self._send([self._view(peer)])
        return False

    def connection_opened(self, key: ObjectKey, issuer: str = "") -> Callable[[float], None]:
        """Record an open connection. *issuer* is the key of the CA that issued the peer's certificate.

        When the connection closes, call the returned function with the wall-clock time.

        Imports do not expire while a connection is open, for two reasons. First, the session tells the peer
        that we have these imports, so the peer would not send them again if we removed them. Second, a
        forward jump of the wall clock must not remove the imports of a peer that still answers.
        """
        peer = self._peers[key]
        peer.connections += 1
        peer.restored = False
        peer.certificate = Origin(str(expected_identity(peer.remote)), issuer)

        def closed(now: float) -> None:
            peer.connections -= 1
            if self._peers.get(key) is peer:
                self.update_freshness(key, now)
                self._set_answers(peer, answers=peer.answers and peer.connections > 0)

        return closed

    def resume_state(self, key: ObjectKey) -> ResumeState:
        peer = self._peers[key]
        lineage = peer.info.lineage if peer.info is not None else ""
        return ResumeState(lineage, peer.imports.versions())

    def put(self, key: ObjectKey, type_url: str, puts: Sequence[Put]) -> dict[str, str]:
        """Check resources and keep the valid ones. Return the reason for each refused resource, by name.

        Raises:
            PeerRefusedError, PeerIsSelfError: the PeerInfo shows that we must not import from this peer.
        """
        peer = self._peers[key]
        if type_url == PEER_INFO:
            return self._put_infos(peer, puts)
        info = peer.info
        if info is None:
            raise PeerRefusedError("the peer sent resources before a valid PeerInfo")
        refused: dict[str, str] = {}
        changes: list[Change] = []
        known = peer.imports.of_type(type_url)
        for put in puts:
            record, summary = None, 0
            reason = peer.imports.over_quota(type_url, put.name, _size(put))
            if not reason:
                checked = check_resource(
                    type_url, put.name, put.payload, info, self._local, known=known.get(put.name)
                )
                summary = checked.summary
                record = checked.record
                reason = checked.error or peer.imports.too_many_parts(type_url, put.name, record)
            if reason:
                refused[put.name] = peer.imports.refuse(type_url, put.name, reason)
                continue
            previous = self._accept(peer, type_url, put, record, summary)
            if previous is None or previous.record != record:
                change = change_of(key, put.name, record)
                changes += () if change is None else (change,)
        self._send(changes)
        if type_url == MEMBER:
            self.members_changed()
        return refused

    def remove(self, key: ObjectKey, type_url: str, names: Iterable[str]) -> None:
        """Remove resources that the peer removed, or that a full sync did not contain."""
        peer = self._peers[key]
        removed = [name for name in names if peer.imports.remove(type_url, name)]
        for name in removed:
            self._storage.delete(key, type_url, name)
            peer.edition = next(self._editions)
        self._send(withdrawals(key, ((type_url, name) for name in removed)))
        if removed and type_url == MEMBER:
            self.members_changed()

    def check_peer(self, key: ObjectKey) -> None:
        """Check the peer's PeerInfo against the current Gateway. The PeerInfo may be new or from earlier.

        Raises:
            PeerRefusedError, PeerIsSelfError: `check_info` fails, or the peer sent no valid PeerInfo.
        """
        peer = self._peers[key]
        if peer.info is None:
            raise PeerRefusedError("the peer's PeerInfo is empty or was refused")
        check_info(peer.remote, peer.info, self._local)
        if peer.origin is None:  # otherwise imports from the former origin remain until the sync ends
            self._note_origin(peer)

    def set_barred(self, key: ObjectKey, *, barred: bool) -> None:
        """Record whether the peer's list of importers leaves us out. The imports stay."""
        peer = self._peers.get(key)
        if peer is not None and peer.barred != barred:
            peer.barred = barred
            self._send([self._view(peer)])

    def mark_synced(self, key: ObjectKey) -> None:
        peer = self._peers[key]
        peer.synced = peer.complete = True
        self._note_origin(peer)
        self._storage.set_complete(key, complete=True)

    def _note_origin(self, peer: _Peer) -> None:
        if peer.certificate is not None and peer.certificate != peer.origin:
            peer.origin = peer.certificate
            self._storage.set_origin(peer.remote.key, peer.origin)

    def unsynced(self) -> tuple[ObjectKey, ...]:
        """Return configured peers that have neither synced since the start nor expired (decision D13).

        A peer that never answered expires too: its expiry time runs from the moment when its Gateway
        appeared. Otherwise peerd could wait for that peer for ever and never become ready.
        """
        return tuple(
            key
            for key, peer in self._peers.items()
            if not peer.synced
            and not peer.remote.self_peer
            and not peer.remote.pending
            and not peer.given_up
            and peer.freshness is not Freshness.EXPIRED
        )

    def domains(self) -> frozenset[str]:
        """Return the segment domains of known peers.

        The result is cached, because this method is called many times when a ztunnel reconnects.
        """
        if self._domains is None:
            infos = (peer.info for peer in self._peers.values())
            self._domains = frozenset(info.segment_domain for info in infos if info is not None)
        return self._domains

    def heartbeat(self, key: ObjectKey, now: float) -> None:
        peer = self._peers[key]
        peer.last_heartbeat = now
        self._storage.set_heartbeat(key, now)
        self._set_answers(peer, answers=True)
        self._set_freshness(peer, Freshness.FRESH)

    def ageing(self, now: float) -> list[ObjectKey]:
        """Return the peers that need `update_freshness`. Most peers stay fresh and need no update."""
        stale_after = self._rules.stale_after
        return [
            key
            for key, peer in self._peers.items()
            if peer.freshness is not Freshness.FRESH
            or peer.given_up
            or not 0 <= now - peer.last_heartbeat < min(stale_after, peer.remote.expire_after or stale_after)
        ]

    def update_freshness(self, key: ObjectKey, now: float) -> Freshness:
        """Bring the peer's freshness up to date and return it. Expiry withdraws the imports."""
        peer = self._peers[key]
        expire_after = peer.remote.expire_after
        overdue = bool(expire_after) and now - peer.known_since >= expire_after
        peer.given_up = overdue and not peer.last_heartbeat
        if peer.remote.stays_while_reached and self.carries_calls(key):
            peer.reached_at = now
        current = self._freshness(peer, now)
        if current is Freshness.EXPIRED and peer.connections and peer.freshness is not current:
            current = Freshness.STALE
        self._set_freshness(peer, current)
        return peer.freshness

    def _freshness(self, peer: _Peer, now: float) -> Freshness:
        """Judge a peer by its heartbeats and probes. After a restart, probes get their whole time again."""
        is_kept = (
            peer.remote.stays_while_reached
            and len(peer.imports) > 0
            and peer.freshness is not Freshness.EXPIRED
            and now - max(peer.reached_at, peer.known_since) < UNREACHED_SECONDS
        )
        return freshness(peer.last_heartbeat, now, 0 if is_kept else peer.remote.expire_after, self._rules)

    def freshness(self, key: ObjectKey) -> Freshness:
        return self._peers[key].freshness

    def has_heartbeat(self, key: ObjectKey) -> bool:
        """Return whether the peer ever answered a heartbeat, in this process or an earlier one."""
        return key in self._peers and self._peers[key].last_heartbeat > 0

    def resource_count(self, key: ObjectKey) -> int:
        return len(self._peers[key].imports) if key in self._peers else 0

    def members(self, key: ObjectKey) -> Iterator[Member]:
        for resource in self._peers[key].imports.of_type(MEMBER).values():
            if isinstance(resource.record, Member):
                yield resource.record

    def links(self) -> list[ObjectKey]:
        return list(self._peers)

    def held(self, key: ObjectKey) -> HeldPeer | None:
        peer = self._peers.get(key)
        if peer is None or peer.unlinking:
            return None
        return HeldPeer(
            peer.remote,
            peer.info,
            peer.imports,
            peer.edition,
            whole=(peer.synced or peer.restored) and not peer.withdrawing and peer.origin is not None,
            synced=peer.synced,
            connected=peer.connections > 0,
            last_heartbeat=peer.last_heartbeat,
            origin=peer.origin,
            history=self.histories.of(key),
            expired=peer.freshness is Freshness.EXPIRED or peer.given_up,
        )

    def counts(self, key: ObjectKey) -> ImportCounts:
        peer = self._peers[key]
        return ImportCounts(
            services=len(peer.imports.of_type(FEDERATED_SERVICE)),
            workloads=len(peer.imports.of_type(ADDRESS)),
            bytes=peer.imports.bytes,
            refused=peer.imports.refused(),
            synced=peer.synced,
            last_heartbeat=peer.last_heartbeat,
            freshness=peer.freshness,
            info=peer.info,
            view=_view_in(peer.imports),
        )

    def _put_infos(self, peer: _Peer, puts: Sequence[Put]) -> dict[str, str]:
        reasons = ((put.name, self._put_info(peer, put)) for put in puts)
        return {name: peer.imports.refuse(PEER_INFO, name, reason) for name, reason in reasons if reason}

    def _put_info(self, peer: _Peer, put: Put) -> str:
        if put.name != PEER_INFO_NAME:
            return f"PeerInfo has one resource, {PEER_INFO_NAME!r}"
        if reason := peer.imports.over_quota(PEER_INFO, put.name, _size(put)):
            return reason
        try:
            info = decode_peer_info(put.payload)
        except DecodeError as error:
            return str(error)
        check_info(peer.remote, info, self._local)
        if peer.complete and peer.info is not None and not same_cluster(peer.info, info):
            # The next connection will accept the new cluster. Clear the version of the PeerInfo, so that the
            # peer sends the PeerInfo again on that connection.
            peer.synced = peer.complete = False
            peer.imports.put(PEER_INFO, put.name, ImportedResource("", 0))
            raise PeerRefusedError(
                f"the peer became another cluster: {describe(peer.info)} is now {describe(info)};"
                " starting with a full sync"
            )
        self._accept(peer, PEER_INFO, put, None)
        if peer.info != info:
            before, peer.info = peer.info, info
            self._send([self._view(peer)])
            if before is not None:
                self.histories.announced(peer.remote.key, before, info)
        return ""

    def _accept(
        self, peer: _Peer, type_url: str, put: Put, record: ImportedRecord | None, summary: int = 0
    ) -> ImportedResource | None:
        """Return the resource's previous version, if any."""
        resource = ImportedResource(put.version, _size(put), record, summary)
        previous = peer.imports.put(type_url, put.name, resource)
        # Most resources in a full sync are unchanged, so they need not be stored again.
        same = previous is not None and (previous.version, previous.record) == (put.version, record)
        if not same or type_url == PEER_INFO:
            stored = StoredResource(peer.remote.key, type_url, put.name, put.version, put.payload)
            self._storage.put(stored, replaces=previous is not None)
            peer.edition = next(self._editions)
        return previous

    def _load(self, peer: _Peer, stored: StoredPeer) -> list[Change]:
        """Restore the imports that are still valid; return the changes that withdraw the others."""
        peer.last_heartbeat = stored.last_heartbeat
        peer.info, peer.imports = restore_imports(stored, self._local, peer.remote)
        if peer.info is not None:
            peer.origin, peer.restored = stored.origin, stored.complete
        rejected = [
            (each.type_url, each.name)
            for each in stored.resources
            if each.name not in peer.imports.of_type(each.type_url)
        ]
        for type_url, name in rejected:
            self._storage.delete(stored.peer, type_url, name)
        return withdrawals(stored.peer, rejected)

    def _unlink(self, key: ObjectKey) -> None:
        peer = self._peers.pop(key, None)
        self._domains = None
        self._storage.forget(key, 0 if peer is None else len(peer.imports))
        if peer is not None:
            changes = withdrawals(key, peer.imports.pop(len(peer.imports)))
            self._send([*changes, PeerChange(key, None), *self.histories.end(key)])

    def _set_answers(self, peer: _Peer, *, answers: bool) -> None:
        before, peer.answers = peer.answers, answers
        if before != answers and peer.freshness is Freshness.FRESH:
            self._send([self._view(peer)])

    def _set_freshness(self, peer: _Peer, now: Freshness) -> None:
        if peer.freshness is now:
            return
        peer.freshness = now
        peer.withdrawing = now is Freshness.EXPIRED and len(peer.imports) > IMPORT_BATCH
        if peer.withdrawing:
            peer.synced = False
        elif now is not peer.reported:
            self._send([self._view(peer)])
        if now is Freshness.EXPIRED and not peer.withdrawing:
            self._withdraw(peer)

    def _withdraw(self, peer: _Peer) -> None:
        self._withdraw_batch(peer, len(peer.imports))
        self._reset(peer)

    def _withdraw_batch(self, peer: _Peer, limit: int) -> None:
        key, names = peer.remote.key, peer.imports.pop(limit)
        self._storage.set_complete(key, complete=False)
        for type_url, name in names:
            self._storage.delete(key, type_url, name)
        self._send(withdrawals(key, names))

    def _reset(self, peer: _Peer) -> None:
        peer.imports = PeerImports()  # also forgets refused resources
        peer.synced = peer.complete = peer.restored = peer.withdrawing = False

    def _view(self, peer: _Peer) -> PeerChange:
        self._domains = None
        peer.reported = Freshness.STALE if peer.withdrawing else peer.freshness
        key, cut_off = peer.remote.key, peer.reported is Freshness.FRESH and not peer.answers
        return PeerChange(key, PeerView(key, peer.info, peer.reported, peer.barred, cut_off))

    def _send(self, changes: Sequence[Change]) -> None:
        if changes:
            self._emit(changes)


def _view_in(imports: PeerImports) -> EncodedView | None:
    view = imports.of_type(VIEW).get(PEER_INFO_NAME)
    return view.record if view is not None and isinstance(view.record, bytes) else None


def _size(put: Put) -> int:
    return len(put.payload) + len(put.version)
