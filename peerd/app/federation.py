"""Peering: the imports and exports of one peerd, and its connections to peers."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import msgspec

from peerd import __version__
from peerd.addon.mirror_server.peer_state import PeerSyncState
from peerd.app.intake import Follower
from peerd.app.parts import Parts
from peerd.derive.commit import Commit
from peerd.identity.open_streams import OpenStreams
from peerd.kube.client import KubeClient
from peerd.kube.lease import Permit
from peerd.kube.resources import IMPORTS_CONFIG_MAP
from peerd.model.address import is_loopback, parse_ip
from peerd.model.audience import EVERYBODY, Audience
from peerd.model.changes import Change, PeerChange
from peerd.model.config import ServeConfig
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import (
    SUCCESSION_CAPABILITY,
    Answers,
    FederatedService,
    HostPort,
    Member,
    PeerInfo,
    PeerState,
    RemotePeer,
    SharedView,
    Trust,
)
from peerd.model.identity import CallerKind, SpiffeId
from peerd.model.kube.meta import ObjectKey
from peerd.model.traffic import EncodedTotals
from peerd.model.work_budget import WorkBudget
from peerd.peering.access import PeerAuthorizer, PeerLocations
from peerd.peering.core.heartbeat import heartbeat_rules
from peerd.peering.core.importer import IMPORT_BATCH, Importer
from peerd.peering.core.linking import Announced, allow_list
from peerd.peering.core.members import CAPABILITY, VIEW_CAPABILITY
from peerd.peering.core.messages import Hello
from peerd.peering.core.new_offers import NewOffers
from peerd.peering.core.reconnects import ReconnectCounts
from peerd.peering.core.validation import LocalCluster
from peerd.peering.dialer import Dialer
from peerd.peering.exports import ExportAnnouncer
from peerd.peering.link import LinkParts
from peerd.peering.peers import PeerTable
from peerd.peering.persistence import ImportJournal
from peerd.peering.removed_peers import RemovedPeers
from peerd.peering.renewals.exchange import SUCCESSION_METHOD, Exchange
from peerd.peering.renewals.linked_clusters import LinkedClusters
from peerd.peering.server import PeerService
from peerd.publish.import_snapshots import ImportSnapshots
from peerd.publish.snapshot_stores import InConfigMap, InDirectory, SnapshotStore
from peerd.transport.base import Handler
from peerd.transport.tasks import cancel_all
from peerd.transport.tls import TlsSource
from peerd.xds.connections import ConnectionRegistry

_FOR_PEERS = ("importers", "exports", "flat_exports", "segment_flat_exports", "chosen_flat_exports")


class Federation:
    """Exchanges services with peers.

    It receives every commit from the start, but connects to peers only after the sources have synced.

    The order of calls is `restore`, `sources_synced`, `begin`, `stop`, `close`.

    Args:
        lineage: the cluster's permanent id; it does not change on restart (decision D18).
        replica: this replica's id; it does not change on restart (decision D16).
        epoch: identifies this process (decision D24).
        emit: gives changes to derivation.
        derived: waits until the emitted changes are derived.
        publish: waits until the emitted changes are derived, and sends them to clients.
        owner: returns the local object that owns a given address; empty if there is none.
        registry: lists the streams of peers.
        budget: rate-limits the reconnects that we ask of peers.
        peer_changed: receives the key of a Gateway when the state of its peer changes.
        has_gateway: returns whether peerd configures an east-west gateway.
        entry_lags: returns whether the ServiceEntry of a service's global name is still to be written.

    Raises:
        StateError: the stored imports cannot be read.
    """

    def __init__(
        self,
        config: ServeConfig,
        parts: Parts,
        *,
        lineage: str,
        replica: str,
        epoch: str,
        emit: Callable[[Sequence[Change]], None],
        derived: Callable[[], Awaitable[None]],
        publish: Callable[[], Awaitable[None]],
        owner: Callable[[bytes], str],
        registry: ConnectionRegistry,
        budget: WorkBudget | None = None,
        peer_changed: Callable[[ObjectKey], None] | None = None,
        has_gateway: Callable[[], bool] = lambda: False,
        entry_lags: Callable[[FederatedService], bool] | None = None,
    ) -> None:
        self._has_gateway = has_gateway
        self._entry_lags = entry_lags or (lambda _service: False)
        self._config = config
        self._parts = parts
        self._lineage = lineage
        self._replica = f"peerd-{replica[:8]}"
        self._epoch = epoch
        self._registry = registry
        self._emit = emit
        self._derived = derived
        self._publish = publish
        self._owner = owner
        self._locations = PeerLocations()
        self._reconnect_counts = ReconnectCounts[str](budget or WorkBudget())
        local = LocalCluster(
            config.cluster_id, config.system_namespace, lineage, domain=config.cluster_domain
        )
        self._journal = ImportJournal(Path(config.state_dir) / "imports", parts.disk)
        self._rules = heartbeat_rules(config.heartbeat_seconds)
        self._importer = Importer(local, self._import, self._journal, self._rules)
        self.table = PeerTable(self._importer, parts.clock, peer_changed)
        self.info: PeerInfo | None = None
        """This cluster's description for its peers; set by the first commit."""
        self._remotes: dict[str, RemotePeer] = {}
        self._restored: frozenset[ObjectKey] = frozenset()
        """The Gateways of the peers whose imports are stored."""
        self._restored_at: dict[ObjectKey, float] = {}
        self._unsynced: frozenset[ObjectKey] = frozenset()
        self._sources_synced = False
        self._exported: set[str] = set()
        self._importers: Audience | None = None
        self._admitted: Audience | None = None  # the linked clusters, which count if there is no such list
        self._linked: LinkedClusters | None = None
        self._unsent: dict[str, dict[str, Any]] = {field: {} for field in _FOR_PEERS}  # until `begin`
        self._connections: _Connections | None = None
        self._automatic = config.links_itself
        self._introduction: Member | None = None
        self._writing: asyncio.Task[None] | None = None
        self._unknown_cas: dict[ObjectKey, str] = {}
        self.unknown_ca_met: Callable[[str], None] = lambda _ca: None
        """Gets a CA that a peer's gateway has just met, and does not know."""

    # -- life --------------------------------------------------------------------------------------------

    def restore(self) -> list[Change]:
        """Return the imports of the previous process, for the first derivation (decision D13)."""
        if not self._config.peering:
            return []
        stored = self._journal.load()
        # Leave out a peer whose first sync was interrupted, because only some of its imports are stored.
        self._restored = frozenset(peer.peer for peer in stored if peer.resources and peer.complete)
        self._importer.restore(stored)
        changes = self._importer.restored_changes(self._parts.clock.time())
        self._note_locations(changes)
        return changes

    def snapshots(
        self, permit: Permit, report: Callable[[Iterable[Diagnostic]], None]
    ) -> ImportSnapshots | None:
        """Return None if the state directory is the only place for imports."""
        config, kube = self._config, self._parts.kube
        store: SnapshotStore | None = None
        if kube is not None:
            store = InConfigMap(KubeClient(kube.transport), config.system_namespace)
        about = f"ConfigMap/{config.system_namespace}/{IMPORTS_CONFIG_MAP}"
        if config.snapshot_dir:
            store = InDirectory(Path(config.snapshot_dir), before=store)
            about = f"Namespace/{config.system_namespace}"
        if store is None or not config.peering:
            return None
        return ImportSnapshots(
            store, self._importer, permit=permit, clock=self._parts.clock, about=about, report=report
        )

    async def restore_snapshot(self, snapshots: ImportSnapshots) -> None:
        """Call this when the links are known, and before `sources_synced`."""
        links = {remote.key: remote for remote in self._remotes.values() if not remote.self_peer}
        self._restored |= frozenset(await snapshots.restore(links))

    def sources_synced(self) -> None:
        """Withdraw restored imports that match no Gateway. Call it before ztunnels are served."""
        if not self._config.peering:
            return
        self._sources_synced = True
        self._configure_importer(self._remotes.items())
        self._importer.withdraw_unlinked()
        restored = self._restored & self._unsynced
        self._restored_at = {key: self._importer.counts(key).last_heartbeat for key in restored}

    def begin(
        self,
        own: Callable[[], SpiffeId],
        info: PeerInfo,
        tls: TlsSource,
        streams: OpenStreams,
        listed: Callable[[], set[str]],
        *,
        exchange: Exchange,
    ) -> dict[str, Handler]:
        """Connect to peers, and return the handlers that serve them. *listed* has more trust domains."""
        config, parts = self._config, self._parts
        shared = LinkParts(
            hello=Hello(
                config.cluster_id,
                self._replica,
                segment=info.segment,
                network=info.network,
                software=__version__,
                member=self._introduction,
                pod=parts.pod,
            ),
            namespace=config.system_namespace,
            connect=lambda host, port: parts.network.connect(host, port, tls),
            importer=self._importer,
            table=self.table,
            clock=parts.clock,
            source=parts.random,
            resolve=parts.resolve,
            owner=self.owner_of_announced,
            rules=self._rules,
            derived=self._derived,
            publish=self._publish,
            automatic=self._automatic,
            trusting=streams.trusting,
            open=exchange.open,
        )
        # If an entry of the allow list names no trust domain, it means our own. The authorizer always accepts
        # our current trust domain.
        allowed = allow_list(config.linking_allow, "") if self._automatic else ()
        trust_domains = {*config.peer_trust_domains, *(each.trust_domain for each in allowed)} - {"", "*"}
        self._linked = exchange.linked
        authorizer = PeerAuthorizer(
            own,
            config.cluster_id,
            trust_domains,
            answered=self._importer.has_heartbeat,
            listed=listed,
            linked=None if self._linked is None else self._linked.admit,
        )
        service = PeerService(
            authorizer=authorizer,
            clock=parts.clock,
            epoch=self._epoch,
            lineage=self._lineage,
            registry=self._registry,
            locations=self._locations,
            rules=self._rules,
            accepted=self._accepted,
        )
        # Nothing waits at a start. Peers would delete each service that is missing in the first sync.
        offers = NewOffers(
            lambda: not self._unsent and self._has_gateway(),
            partial(self._registry.awaits_ack, CallerKind.GATEWAY),
            self._entry_lags,
        )
        dialer = Dialer(shared)
        exports = ExportAnnouncer(service.commit, parts.clock, self._reconnect_counts, offers)
        self._connections = _Connections(dialer, authorizer, service, exports)
        if self._linked is not None:
            self._linked.redial = dialer.check_ca
        service.commit_info(info)
        unsent: dict[str, Any] = {field: tuple(changes.items()) for field, changes in self._unsent.items()}
        self._connections.export(Commit(0, **unsent))
        self._unsent.clear()
        service.sources_synced()
        dialer.start()
        self._configure_connections(self._remotes.items())
        self._writing = asyncio.ensure_future(self._journal.run())
        return streams.guard({**service.handlers(), SUCCESSION_METHOD: partial(exchange.answer, authorizer)})

    def reconnect(self) -> None:
        """Connect to all peers again, and make those that pin our CA do the same."""
        if self._connections is not None:
            self._connections.dialer.reconnect()
            self._connections.service.end_pinned_streams()

    async def stop(self) -> None:
        """Close the connections. The imports stay."""
        if self._connections is not None:
            await self._connections.dialer.close()
            self._connections.service.drain()
            self._connections.exports.close()

    async def close(self) -> None:
        """Write the last changes to the disk."""
        if self._linked is not None:
            await self._linked.store()
        await cancel_all(self._writing)
        self._journal.close()

    # -- commits and Gateways ----------------------------------------------------------------------------

    def replace_connections(self, delay: float, *, is_urgent: bool, only: Collection[str] = ()) -> int:
        """Make the Envoys of peers reconnect to all our services, or *only* some. Return their number."""
        if self._connections is None:
            return 0
        return self._connections.exports.reconnect(delay, is_urgent=is_urgent, only=only)

    def reconnected_exports(self) -> list[str]:
        return self._reconnect_counts.to_store()

    def follow_reconnected_exports(self, names: Collection[str]) -> None:
        now = self._parts.clock.monotonic()
        self._reconnect_counts.follow_store(names, now, at_once=self._connections is None)
        if self._connections is not None:
            self._connections.exports.put(())

    def committed(self, commit: Commit) -> None:
        """Send the exports of a commit to peers, and apply the links that the commit changed."""
        info = commit.info
        if info is not None:
            capabilities: tuple[str, ...] = (CAPABILITY,) if self._automatic else ()
            if self._config.shares_view:
                capabilities = (*capabilities, VIEW_CAPABILITY)
            self.info = msgspec.structs.replace(
                info,
                lineage=self._lineage,
                version=__version__,
                capabilities=(*capabilities, *info.capabilities, SUCCESSION_CAPABILITY),
                trust=None if self.info is None else self.info.trust,
                unknown_ca="" if self.info is None else self.info.unknown_ca,
            )
        for name, remote in commit.peers:
            if remote is None:
                self._remotes.pop(name, None)
            else:
                self._remotes[name] = remote
        for name, exported in commit.exports:
            is_public = exported is not None and exported.audience is None
            (self._exported.add if is_public else self._exported.discard)(name)
        for _, importers in commit.importers:
            self._importers = importers
        for _, linked in commit.linked:
            self._admit_only(linked)
        self._importer.set_network(commit.network)
        if self._connections is None:
            for field, unsent in self._unsent.items():
                unsent.update(getattr(commit, field))
            if self._sources_synced:
                self._configure_importer(commit.peers)
            return
        if info is not None and self.info is not None:
            self._connections.service.commit_info(self.info)
            self._connections.dialer.update_hello(self.info.segment, self.info.network, self._introduction)
        self._connections.export(commit)
        self._configure_connections(commit.peers)

    def _admit_only(self, linked: Audience | None) -> None:
        """End the streams of the clusters that are no longer linked."""
        before, self._admitted = self._admitted, linked
        if self._connections is None or linked is None:
            return
        lost = None if before is None else {each.cluster for each in {*before.clusters} - {*linked.clusters}}
        if lost is None or "" in lost:  # a link that does not name its cluster admits any id
            self._connections.service.authorize_again(lambda _cluster, _identity: True)
        elif lost:
            self._connections.service.authorize_again(lambda cluster, _identity: cluster in lost)

    @property
    def importers(self) -> tuple[str, ...]:
        """The ids of the clusters that may import from this one, or `*`."""
        if self._importers is not None:
            return self._importers.names
        if self._admitted is None:
            return (EVERYBODY,)
        names = set(self._admitted.names)
        if "" in names:
            names.update(row.cluster for row in self.table.rows() if not row.remote.cluster)
        return tuple(sorted(names - {"", self._config.cluster_id}))

    def stored_issuer(self, remote: RemotePeer) -> str:
        """Return the CA of the peer that a link's imports came from; empty if there are none."""
        held = self._importer.held(remote.key)
        return "" if held is None or held.origin is None else held.origin.issuer

    def follow_probes(self, answers: Callable[[ObjectKey], bool]) -> None:
        """Keep a silent peer while it *answers* probes, unless one side refuses the other."""

        def carries_calls(key: ObjectKey) -> bool:
            row = self.table.row(key) if answers(key) else None
            return row is not None and row.status.state is not PeerState.REFUSED

        self._importer.carries_calls = carries_calls

    def learned(self, key: ObjectKey, answers: Answers) -> None:
        self._importer.histories.answered_data(key, answers)

    def removed_peers(self, submit: Follower) -> RemovedPeers:
        return RemovedPeers(
            submit,
            derived=self._derived,
            has_many_imports=self._has_many_imports,
            withdraw=self._withdraw,
        )

    def _has_many_imports(self, key: ObjectKey) -> bool:
        return self._connections is not None and self._importer.resource_count(key) > IMPORT_BATCH

    async def _withdraw(self, key: ObjectKey) -> None:
        if self._connections is not None:
            if self._linked is not None:  # the peer's calls must not go on until its imports are withdrawn
                await self._derived()  # but another link to it may have come with this removal
                self._linked.configure([(str(key), None)])
            await self._connections.dialer.unlink(key)

    def _configure_importer(self, changes: Iterable[tuple[str, RemotePeer | None]]) -> None:
        """Give changed links to the importer. This is used before `begin`."""
        now = self._parts.clock.time()
        changes = tuple(changes)
        for name, remote in changes:
            key = ObjectKey.parse(name)
            self._importer.configure(key, remote, now)
            if remote is not None and not any(self._importer.resume_state(key).versions.values()):
                self._restored -= {key}  # the stored imports do not match the present Gateway
        self._add_unsynced(changes)

    def _configure_connections(self, changes: Iterable[tuple[str, RemotePeer | None]]) -> None:
        """Give changed links to the running connections. This is used after `begin`."""
        changes = tuple(changes)
        if self._connections is None or not changes:
            return
        for name, remote in changes:
            if (concerned := self._connections.authorizer.configure(name, remote)) is not None:
                self._connections.service.authorize_again(concerned)
        if self._config.peering:
            self._connections.dialer.configure((ObjectKey.parse(name), remote) for name, remote in changes)
            self._add_unsynced(changes)

    def _import(self, changes: Sequence[Change]) -> None:
        self._note_locations(changes)
        self._emit(changes)

    def _note_locations(self, changes: Iterable[Change]) -> None:
        for change in changes:
            if isinstance(change, PeerChange):
                self.table.changes += 1
                info = None if change.view is None else change.view.info
                self._locations.put(change.peer, info)
                before = self._unknown_cas.pop(change.peer, None)
                if info is not None:
                    self._unknown_cas[change.peer] = info.unknown_ca
                    if info.unknown_ca and before not in {None, info.unknown_ca}:
                        self.unknown_ca_met(info.unknown_ca)

    # -- automatic links ---------------------------------------------------------------------------------

    def introduce(self, member: Member) -> None:
        """Tell each peer how to link back to this cluster. If *member* has changed, every link reconnects."""
        self._introduction = member
        if self._connections is not None and self.info is not None:
            self._connections.dialer.update_hello(self.info.segment, self.info.network, member)

    def announce_members(self, changes: Iterable[tuple[str, Member | None]]) -> None:
        if self._connections is not None:
            self._connections.service.commit_members(changes)

    def try_also(self, places: Mapping[ObjectKey, tuple[HostPort, ...]]) -> None:
        if self._connections is not None:
            self._connections.dialer.try_also(places)

    @property
    def exported(self) -> int:
        """How many global names this cluster offers to all peers."""
        return len(self._exported)

    def announce_trust(self, trust: Trust) -> None:
        self._announce(trust=trust)

    def announce_unknown_ca(self, ca: str) -> None:
        self._announce(unknown_ca=ca)

    def _announce(self, **fields: object) -> None:
        """Before the first commit, this does nothing."""
        if self.info is not None and (info := msgspec.structs.replace(self.info, **fields)) != self.info:
            self.info = info
            if self._connections is not None:
                self._connections.service.commit_info(self.info)

    def announce_view(self, view: SharedView) -> None:
        if self._connections is not None:
            self._connections.service.commit_view(view)

    def announce_totals(self, totals: EncodedTotals) -> None:
        if self._connections is not None:
            self._connections.service.commit_totals(totals)

    def announced(self) -> Announced:
        """Return the announcements of other clusters about themselves and about each other."""
        if self._connections is None:
            return Announced()
        discovery = self._connections.dialer.parts.discovery
        asked = () if discovery is None else sorted(discovery.asked)
        reported = [member for key in asked for member in self._importer.members(key)]
        return Announced(self._connections.service.introduced(), reported)

    def follow_members(self, changed: Callable[[], None]) -> None:
        """Call *changed* whenever the list of clusters that link automatically may have changed."""
        self._importer.members_changed = changed

    def _accepted(self, cluster: str) -> None:
        if self._connections is not None:
            self._connections.dialer.retry_now(cluster)
        self._importer.members_changed()

    def owner_of_announced(self, address: bytes) -> str:
        """Return the local object that owns *address*; empty if a peer may announce that address.

        If we announce a loopback address ourselves, peers may announce one too, because then they run on the
        same machine.
        """
        own = () if self.info is None else self.info.addresses
        if is_loopback(address) and any(is_loopback(parse_ip(each.value)) for each in own):
            return ""
        return self._owner(address)

    # -- what others ask ---------------------------------------------------------------------------------

    def unsynced(self) -> frozenset[ObjectKey]:
        """Return the Gateways of peers that have not synced since the start and have not expired."""
        return self._unsynced

    def unknown(self) -> frozenset[ObjectKey]:
        """Return the unsynced Gateways for which no imports are stored."""
        return self._unsynced - self._restored

    def knowledge(self, key: ObjectKey) -> PeerSyncState:
        """Return how new the imports through a link are."""
        is_synced = key not in self._unsynced
        row = self.table.row(key)
        is_connected = row is not None and row.connected
        heard_at = 0.0 if row is None else row.counts.last_heartbeat
        newest = self._parts.clock.time() if is_connected else heard_at
        return PeerSyncState(
            newest if is_synced else self._restored_at.get(key, 0.0),
            is_connected=is_synced and is_connected,
            is_synced=is_synced,
            has_imports=is_synced or key in self._restored,
            partly_known_at=newest if is_connected else 0.0,
        )

    def _add_unsynced(self, changes: Iterable[tuple[str, RemotePeer | None]]) -> None:
        keys = {ObjectKey.parse(name): remote for name, remote in changes}
        removed = {key for key, remote in keys.items() if remote is None}
        self._unsynced = (self._unsynced - removed) | (frozenset(self._importer.unsynced()) & keys.keys())

    async def update_unsynced(self, served: Callable[[], Awaitable[None]]) -> None:
        """Await *served*, then update `unsynced`: drop the peers that have synced or expired.

        *served* waits until clients can get all imports. Without this wait, a peer would count as synced
        before a revision contains its imports, and clients would be told that those imports are gone
        (decision D13).
        """
        unsynced = frozenset(self._importer.unsynced())
        if self._unsynced - unsynced:
            await served()
        # A peer that synced during the wait counts as unsynced until the next call. The importer is asked
        # again, because peers may have been added during the wait.
        self._unsynced = unsynced | frozenset(self._importer.unsynced())

    def accepted_identities(self) -> tuple[str, ...]:
        if self._connections is None:
            return ()
        return tuple(map(str, sorted(self._connections.authorizer.identities)))

    def global_domains(self) -> frozenset[str]:
        """Return the domains that this cluster and its known peers use for global services."""
        own = () if self.info is None else (self.info.segment_domain,)
        return self._importer.domains().union(own)


@dataclass(frozen=True, slots=True)
class _Connections:
    dialer: Dialer
    authorizer: PeerAuthorizer
    service: PeerService
    exports: ExportAnnouncer

    def export(self, commit: Commit) -> None:
        """Pass on only what has changed, because each call wakes the streams of all peers."""
        for _, importers in commit.importers:
            self.authorizer.set_importers(importers)
            self.service.authorize_again(lambda _cluster, _identity: True)
        if commit.exports or commit.reconnects or commit.stopping:
            self.exports.put(commit.exports, commit.reconnects, commit.stopping)
        if commit.flat_exports:
            self.service.commit_workloads(commit.flat_exports, same_segment=False)
        if commit.segment_flat_exports:
            self.service.commit_workloads(commit.segment_flat_exports, same_segment=True)
        if commit.chosen_flat_exports:
            self.service.commit_chosen_workloads(commit.chosen_flat_exports)
