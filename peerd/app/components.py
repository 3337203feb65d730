"""Builds the components of one peerd, and connects them. peerd.py starts and stops them."""

import asyncio
import dataclasses
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path

from peerd.addon.mirror_server.service import Mirrors
from peerd.app.dead_connections import TimedDeadConnections
from peerd.app.federation import Federation
from peerd.app.identity import Identity
from peerd.app.intake import Intake
from peerd.app.local_hop import LocalHop
from peerd.app.own_cluster import OwnCluster
from peerd.app.parts import Parts
from peerd.app.peer_paths import PeerPaths
from peerd.app.pin_events import PinEvents
from peerd.app.pipeline import Pipeline, derivation_settings, gateway_namespaces
from peerd.app.renewals import Renewals
from peerd.app.rollout_timer import RolloutTimer
from peerd.app.trust_watch import TrustWatch
from peerd.derive.addresses import choose_allocation
from peerd.derive.commit import Commit
from peerd.gateway.envoy_xds import Gateways
from peerd.gateway.leaving_pods import LeavingPods
from peerd.gateway.revocations import Revocations
from peerd.inventories.guard import Guard
from peerd.inventories.keeper import Inventories
from peerd.inventories.stores import InCluster, OnDisk, Store
from peerd.kube.lease import AlwaysAllowed, Permit
from peerd.linking.linker import Linking
from peerd.linking.stores import ClusterLinks, DirectoryLinks, LinkStore
from peerd.model.changes import Change
from peerd.model.config import ServeConfig
from peerd.model.kube.meta import ObjectKey
from peerd.model.resource import (
    ADDRESS,
    AUTHORIZATION,
    ResourceChange,
)
from peerd.model.work_budget import WorkBudget
from peerd.modes import new_world
from peerd.observe.own_traffic import OwnTraffic
from peerd.observe.page.history import History
from peerd.observe.peer_dials import PeerDials
from peerd.observe.problems import DERIVED, Problems
from peerd.peering.shared_view import OwnView
from peerd.publish.admitted_clusters import Admitted
from peerd.publish.allocator import Allocator, DiskAllocator
from peerd.publish.disk_allocations import DiskAllocations
from peerd.publish.disk_takeovers import DiskTakeovers
from peerd.sources.base import Source
from peerd.sources.joined import JoinedSource
from peerd.state.directory import StateLock, lineage, prepare, replica
from peerd.state.keyed_log import Table
from peerd.status.call_watch import CallWatch
from peerd.xds.ads import AdsService, ztunnel_rules
from peerd.xds.connections import ConnectionRegistry
from peerd.xds.core.store import ResourceStore
from peerd.xds.debug import DebugTypes
from peerd.xds.withholding import AwaitedPeers, Withholding

_DebugType = Callable[[str, str], bytes | None]


class Components:
    """*debug_type* answers istioctl's debug requests."""

    def __init__(self, config: ServeConfig, parts: Parts, debug_type: _DebugType) -> None:
        self.config = config
        self.parts = parts = dataclasses.replace(parts, resolve=parts.network.relay.watching(parts.resolve))
        self._not_ready = "the sources have not been read yet"
        self._ready = asyncio.Event()

        state = Path(config.state_dir)
        prepare(state)
        self._lock = StateLock(state)
        self._tables: list[Table] = []
        self.lineage = parts.kube.lineage if parts.kube is not None else lineage(state)
        self.instance = f"{parts.random.getrandbits(48):012x}"

        self.gateways = self._build_gateways(state)
        self.store = ResourceStore(
            (AUTHORIZATION, ADDRESS, *self.gateways.types),
            self.instance,
            sends_addresses=not config.mode.has_istiod,
        )
        self.world = new_world(derivation_settings(config))
        budget = WorkBudget(lambda: self.paths.slow_links())  # noqa: PLW0108 (the paths are made later)
        self.pipeline = self._build_pipeline(budget)
        self._hop = LocalHop(config, parts, self.pipeline.submit)

        own_cluster = OwnCluster(config, parts, parts.kube, self.pipeline.submit) if parts.kube else None
        self.own_cluster = own_cluster
        publishing = None if own_cluster is None else own_cluster.publishing
        permit = AlwaysAllowed() if publishing is None else publishing.lease
        self._allocator: Allocator = (
            self._build_disk_allocator(state) if own_cluster is None else own_cluster.entries
        )
        self.problems = Problems(None if publishing is None else publishing.problem)
        self.objects = Intake(self.problems)
        self.inventories, self._source = self._build_inventories(state)

        # With an API server, it starts from the written conditions.
        self.calls = CallWatch(config.cluster_id) if publishing is None else publishing.statuses.calls
        self.calls.link_changed = self._path_changed
        self.history = History(parts.clock, config.cluster_id, self.world.served_names)
        self.registry = ConnectionRegistry()
        self.federation = Federation(
            config,
            parts,
            lineage=self.lineage,
            replica=replica(state),
            epoch=self.instance,
            emit=self.pipeline.submit,
            derived=self.pipeline.derived,
            publish=self._publish_queued,
            owner=self.world.own_addresses.owner,
            registry=self.registry,
            budget=budget,
            peer_changed=self._peer_changed,
            has_gateway=self.gateways.any_served,
            entry_lags=None if own_cluster is None else own_cluster.entries.entry_lags,
        )
        self._snapshots = self.federation.snapshots(permit, partial(self.problems.replace, "snapshot"))
        self._dead_connections = TimedDeadConnections(
            parts.clock, budget, self.federation, self.pipeline.submit
        )
        self.paths = PeerPaths(
            parts,
            self.federation,
            replica=self.instance,
            owner=self.world.own_addresses.owner,
            probe_failover=config.probe_failover,
            affected=self.calls.affected,
            emit=self.pipeline.submit,
            changed=self._path_changed,
            silenced=self._dead_connections.note_silence if config.mode.has_istiod else None,
        )
        self.mirrors = self._build_mirrors(permit)
        if publishing is not None:
            publishing.follow(self.federation.table, self.paths.facts, self.paths.may_be_lossy)
            publishing.admitted = lambda: Admitted(
                self.federation.importers, frozenset(self.world.in_other_segments.values())
            )

        self.identity = Identity(
            config,
            parts,
            lambda: self.trust_domain,
            permit,
            lambda: self._table(state / "certificates"),
            is_gateway=self.gateways.has,
            ca_address=self.ca_address,
            istiod_relays=lambda: own_cluster is not None and own_cluster.istiod_has_external_ca(),
        )
        self._trust = TrustWatch(
            self.identity,
            self.gateways.revocations,
            self.federation,
            self.problems,
            self.pipeline.submit,
            parts.clock,
        )
        self._renewals = Renewals(
            config,
            parts,
            self.pipeline,
            lambda name: self._table(state / name),
            lambda: self.identity.trust().lifetime,
            lineage=self.lineage,
            revoked=lambda: self.gateways.revocations.numbers,
            events=PinEvents(publishing.events, permit, parts.clock, config.system_namespace)
            if publishing
            else None,
        )
        self.linked = self._renewals.linked
        self.gateways.unknown_cas.ask_peers = self._renewals.ask_peers
        self._renewals.announce = self.federation.announce_unknown_ca
        self._rollouts = RolloutTimer(
            parts.clock,
            self.world.inputs.services.values,
            lambda link: self._ready.is_set() and link not in self.federation.unsynced(),
            self.pipeline.submit,
        )
        self.view = OwnView(
            self.federation.table,
            names=lambda: self.federation.exported,
            problems=lambda: len(self.problems.present()),
        )
        self._links = self._build_links(state)
        self.awaited_peers = AwaitedPeers()
        self.dials = PeerDials(self.federation.table, parts.clock, parts.network.relay)
        self.traffic = OwnTraffic(config, self.world.inputs.pods.values, parts.clock)
        self.ads = self._build_ads(debug_type)
        self.started_at = parts.clock.time()

    def _table(self, path: Path) -> Table:
        self._tables.append(Table(path, self.parts.disk))
        return self._tables[-1]

    def _build_pipeline(self, budget: WorkBudget) -> Pipeline:
        leaving = LeavingPods(lambda: self.pipeline.submit(()), self.gateways.any_served)
        return Pipeline(
            self.world, self.store, self._committed, self._for_gateways, budget, addresses=leaving.addresses
        )

    def _build_mirrors(self, permit: Permit) -> Mirrors | None:
        if self.parts.kube is None or not self.config.mode.has_istiod:
            return None
        return Mirrors(
            self.config,
            self.parts.kube.server,
            replica=self.instance,
            permit=permit,
            clock=self.parts.clock,
            of_link=self.federation.knowledge,
            exchange_probes=self.paths.agreement.exchange,
            reconnects=self._dead_connections,
            emit=self.pipeline.submit,
        )

    def _build_gateways(self, state: Path) -> Gateways:
        revocations = Revocations(
            self.config.system_namespace,
            self._table(state / "revocations"),
            lambda problems: self.problems.replace("revocations", problems),
        )
        return Gateways(
            lambda: self.trust_domain,
            revocations,
            active=bool(self.config.gateway_addr),
            balances_envoys=self.config.mode.has_istiod,
            wake=lambda: self.pipeline.submit(()),
        )

    def _for_gateways(self, commit: Commit) -> Iterator[ResourceChange]:
        yield from self.gateways.resources(commit)
        if self.config.gateway_addr:
            yield from self._hop.resources.changes(commit, self.gateways.revocations.serials)

    def _build_disk_allocator(self, state: Path) -> DiskAllocator:
        allocations, takeovers = (self._table(state / name) for name in ("allocations", "takeovers"))
        return DiskAllocator(
            DiskAllocations(allocations, choose_allocation, self.parts.clock),
            DiskTakeovers(takeovers),
            retry=lambda: self.pipeline.submit(()),
        )

    def _build_inventories(self, state: Path) -> tuple[Inventories, Source]:
        """Also return the source that has both the cluster's objects and the entries of the inventories."""
        parts, source = self.parts, self.parts.source
        store: Store | None = None
        if self.own_cluster is not None:
            store = InCluster(self.own_cluster.publishing.objects, self.own_cluster.publishing.lease)
        elif parts.inventories:
            namespaces = {each.name: each.namespaces for each in parts.inventories}
            store = OnDisk(self._table(state / "inventories"), parts.clock, namespaces)
            source = JoinedSource([source, store])
        inventories = Inventories(
            parts.inventories,
            store=store,
            guard=Guard(self.config.cluster_domain, self.world.own_addresses.owner),
            clock=parts.clock,
            system_namespace=self.config.system_namespace,
            report=self.problems.replace,
        )
        return inventories, source

    def _build_links(self, state: Path) -> Linking | None:
        """With manual linking, the result only removes leftover automatic links from the API server."""
        config, namespaces = self.config, gateway_namespaces(self.config).remote
        if not config.peering or (self.own_cluster is None and not config.links_itself):
            return None
        store: LinkStore
        if self.own_cluster is None:
            store = DirectoryLinks(self._table(state / "links"), self.objects.apply, self.parts.clock)
        else:
            store = ClusterLinks(self.own_cluster.publishing)
            # peerd may write Gateways only in the namespaces where it may run gateways.
            writable = {config.system_namespace, *config.gateway_namespaces}
            namespaces = tuple(name for name in namespaces if name in writable)
        links = Linking(
            derivation_settings(config),
            allow=config.linking_allow if config.links_itself else None,
            expire_after=config.linking_expire_after,
            federation=self.federation,
            store=store,
            namespaces=namespaces,
            clock=self.parts.clock,
            own=self.identity.own,
            issuer=self.identity.issuer,
            accepted=self._renewals.pins.accepted,
            report=partial(self.problems.replace, "linking"),
        )
        self.federation.follow_members(links.wake)
        return links

    def _path_changed(self, key: ObjectKey) -> None:
        self.history.peer_changed(key, self.federation.table.row(key), self.paths.of(key))
        if self.own_cluster is not None:
            self.own_cluster.publishing.peer_changed(key)

    def _peer_changed(self, key: ObjectKey) -> None:
        self._path_changed(key)
        if self._links is not None:
            self._links.wake()

    def _build_ads(self, debug_type: _DebugType) -> AdsService:
        addresses = self.store.collection(ADDRESS)
        withholding = Withholding(
            self.config.cluster_id,
            self.config.cluster_domain,
            global_domains=self.federation.global_domains,
            unsynced=self.federation.unsynced,
            unknown=self.federation.unknown,
            present=lambda name: addresses.get(name) is not None,
            given=self.world.given,
        )
        return AdsService(
            self.store,
            ztunnel_rules(withholding) | self.gateways.rules,
            authenticate=self.identity.authenticate,
            allowed=self.identity.authorisation.allowed,
            refusal=self.identity.authorisation.refusal,
            registry=self.registry,
            debug=DebugTypes(self.registry, self.parts.pod or f"peerd-{self.instance}", debug_type),
            clock=self.parts.clock,
            check=self.gateways.check,
            ready=lambda: self._not_ready,
            assumed=self.config.assume_ztunnel_features,
        )

    async def _committed(self, commit: Commit) -> Sequence[Change]:
        """Pass a commit to all parts. Return the newly recorded addresses, which go into the next batch."""
        if self.mirrors is not None:  # first, so that istiod does not wait for the status of all Services
            await self.mirrors.store_changes(commit)
        for key, diagnostic in commit.diagnostics:
            self.problems.replace(f"{DERIVED}{key}", () if diagnostic is None else (diagnostic,))
        self._hop.committed(commit)
        self.federation.committed(commit)
        self._renewals.pins.configure(commit.peers)
        self.linked.configure(commit.peers)
        self._rollouts.committed(commit)
        self._dead_connections.committed(commit)
        self.dials.committed(commit)
        self.paths.committed(commit)
        self.gateways.committed(commit)
        if self.own_cluster is not None:
            self.own_cluster.committed(commit)
        else:
            self.calls.update(commit.federation, self.parts.clock.time())
        self.history.committed(commit, is_starting=not self._ready.is_set())
        if self.mirrors is not None:
            self.mirrors.committed(commit)
        records = await self._allocator.record(commit)
        self.problems.replace("allocator", self._allocator.diagnostics)
        return records

    async def _publish_queued(self) -> None:
        """Derive the changes that are queued now, and close the merge window."""
        await self.pipeline.derived()
        await self.ads.window.published()

    def ca_address(self) -> str:
        """Return the address of the CA that signs for peerd; empty if that is peerd itself."""
        return (self.config if self.own_cluster is None else self.own_cluster.of_serving_istiod()).external_ca

    def why_not_ready(self) -> str:
        return self._not_ready or self.identity.not_ready()

    @property
    def trust_domain(self) -> str:
        """The trust domain. The order of priority is: settings, mesh configuration, Istio's default."""
        info = self.federation.info
        return self.config.trust_domain or (info.trust_domain if info is not None else "cluster.local")
