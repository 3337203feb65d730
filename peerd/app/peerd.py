"""One peerd: objects come in, resources go out to ztunnels, and peers exchange services."""

import asyncio
import dataclasses
from collections.abc import Coroutine, Iterator, Sequence
from pathlib import Path
from typing import Any

import structlog

from peerd.app.automatic_links import AutomaticLinks
from peerd.app.federation import Federation
from peerd.app.identity import Identity
from peerd.app.intake import Intake, LineageCheck
from peerd.app.inventories import build_inventories
from peerd.app.listeners import Listeners, check_clash
from peerd.app.local_hop import LocalHop
from peerd.app.own_cluster import OwnCluster
from peerd.app.parts import Parts
from peerd.app.peer_paths import PeerPaths
from peerd.app.pipeline import Pipeline, derivation_settings
from peerd.app.snapshot import SnapshotSource
from peerd.app.trust_watch import TrustWatch
from peerd.app.views import Views
from peerd.derive.addresses import choose_allocation
from peerd.derive.commit import Commit
from peerd.derive.world import World
from peerd.gateway.envoy_xds import Gateways
from peerd.gateway.revocations import Revocations
from peerd.identity.authentication import loopback
from peerd.identity.debug_access import DebugAccess
from peerd.model.changes import Change
from peerd.model.config import ServeConfig
from peerd.model.forms import ConfigError
from peerd.model.kube.meta import ObjectKey
from peerd.model.resource import (
    ADDRESS,
    AUTHORIZATION,
    CREATE_CERTIFICATE_METHOD,
    DELTA_METHOD,
    RENEW_TOKEN_METHOD,
    ResourceChange,
)
from peerd.observe.debug import Snapshot, StreamView
from peerd.observe.own_traffic import OwnTraffic
from peerd.observe.page.history import History
from peerd.observe.page.pages import Pages
from peerd.observe.peer_dials import PeerDials
from peerd.observe.problems import DERIVED, WAITING_FOR_POLICIES, Problems, waiting_for
from peerd.peering.shared_view import OwnView, share
from peerd.peering.targets import resolve_host, resolver_of_announced
from peerd.publish.allocator import Allocator, DiskAllocator
from peerd.publish.disk_allocations import DiskAllocations
from peerd.publish.disk_takeovers import DiskTakeovers
from peerd.state.directory import StateLock, lineage, prepare, replica
from peerd.state.keyed_log import Table
from peerd.xds.ads import AdsService, ztunnel_rules
from peerd.xds.connections import ConnectionRegistry
from peerd.xds.core.store import ResourceStore
from peerd.xds.debug import DebugTypes
from peerd.xds.withholding import AwaitedPeers, Withholding

log = structlog.get_logger("peerd")

_INTERVAL = 1.0  # seconds between two checks of peers


class Peerd:
    """The control plane of one cluster. Call `start`, then wait for `finished`, then call `stop`.

    `_become_ready` shows in which order the parts start.

    Raises:
        ConfigError: a setting cannot be used.
        StateError: the state directory cannot be used.
    """

    def __init__(self, config: ServeConfig, parts: Parts) -> None:
        self._config = config
        resolve = parts.network.relay.watching(parts.resolve or resolve_host)
        self._parts = parts = dataclasses.replace(parts, resolve=resolve)
        self._not_ready = "the sources have not been read yet"
        self._ready = asyncio.Event()
        self._tasks: list[asyncio.Task[None]] = []
        self._errors: asyncio.Queue[BaseException] = asyncio.Queue()  # the errors of failed tasks
        self._listeners = Listeners(config, parts.network)

        state = Path(config.state_dir)
        prepare(state)
        self._lock = StateLock(state)
        self._tables: list[Table] = []
        self.lineage = parts.kube.lineage if parts.kube is not None else lineage(state)
        self.instance = f"{parts.random.getrandbits(48):012x}"

        self.gateways = self._build_gateways(state)
        self.store = ResourceStore((AUTHORIZATION, ADDRESS, *self.gateways.types), self.instance)
        self._world = World(derivation_settings(config))
        self.pipeline = Pipeline(self._world, self.store, self._committed, self._for_gateways)
        self._hop = LocalHop(config, parts, self.pipeline.submit)

        self._own_cluster = own_cluster = self._build_own_cluster()
        publishing = None if own_cluster is None else own_cluster.publishing
        self._allocator: Allocator = (
            self._build_disk_allocator(state) if own_cluster is None else own_cluster.entries
        )
        self.problems = Problems(None if publishing is None else publishing.problem)
        self.objects = Intake(self.problems)
        self._inventories, self._source = build_inventories(
            config,
            parts,
            own_cluster,
            problems=self.problems,
            owner=self._world.own_addresses.owner,
            table=lambda: self._table(state / "inventories"),
        )

        self._history = History(parts.clock, config.cluster_id, self._world.served_names)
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
            owner=self._world.own_addresses.owner,
            registry=self.registry,
            peer_changed=self._peer_changed,
        )
        self._snapshots = self.federation.snapshots(
            None if publishing is None else publishing.lease,
            lambda problems: self.problems.replace("snapshot", problems),
        )
        self.paths = PeerPaths(
            parts,
            self.federation.table,
            owner=self._world.own_addresses.owner,
            probe_failover=config.follows_probes,
            emit=self.pipeline.submit,
            learned=self.federation.learned,
            changed=self._path_changed,
        )
        if publishing is not None:
            publishing.follow(self.federation.table, self.paths.facts)

        self.identity = Identity(
            config,
            parts,
            lambda: self.trust_domain,
            None if publishing is None else publishing.lease,
            lambda: self._table(state / "certificates"),
            is_gateway=self.gateways.has,
        )
        self._trust = TrustWatch(
            self.identity,
            self.gateways.revocations,
            self.federation,
            self.problems,
            self.pipeline.submit,
            parts.clock,
        )
        self._view = OwnView(
            self.federation.table,
            names=lambda: self.federation.exported,
            problems=lambda: len(self.problems.present()),
        )
        self._links = self._build_links(state)
        self._awaited_peers = AwaitedPeers()
        self._dials = PeerDials(self.federation.table, parts.clock, parts.network.relay)
        self._traffic = OwnTraffic(config, self._world.inputs.pods.values, parts.clock)
        self._views = Views(
            self.snapshot,
            registry=self.registry,
            store=self.store,
            names=self._world.served_names,
            pages=Pages(
                store=self.store,
                names=self._world.served_names,
                history=self._history,
                pods=self._world.inputs.pods.values,
                path=self.paths.facts,
            ),
            probe=self._dials.page,
            not_ready=self._why_not_ready,
            traffic=self._traffic,
        )
        self.ads = self._build_ads()
        self._snapshot_source = SnapshotSource(
            config=config,
            parts=parts,
            lineage=self.lineage,
            instance=self.instance,
            started_at=parts.clock.time(),
            store=self.store,
            pipeline=self.pipeline,
            registry=self.registry,
            ads=self.ads,
            federation=self.federation,
            paths=self.paths,
            identity=self.identity,
            problems=self.problems,
            own_cluster=self._own_cluster,
            inventories=self._inventories,
            awaited_peers=self._awaited_peers,
            view=self._view,
            trust_domain=lambda: self.trust_domain,
            not_ready=self._why_not_ready,
        )

    def _table(self, path: Path) -> Table:
        self._tables.append(Table(path, self._parts.disk))
        return self._tables[-1]

    def _build_gateways(self, state: Path) -> Gateways:
        revocations = Revocations(
            self._config.system_namespace,
            self._table(state / "revocations"),
            lambda problems: self.problems.replace("revocations", problems),
        )
        return Gateways(lambda: self.trust_domain, revocations, active=bool(self._config.gateway_addr))

    def _for_gateways(self, commit: Commit) -> Iterator[ResourceChange]:
        yield from self.gateways.resources(commit)
        if self._config.gateway_addr:
            yield from self._hop.resources.changes(commit, self.gateways.revocations.serials)

    def _build_own_cluster(self) -> OwnCluster | None:
        if self._parts.kube is None:
            return None
        return OwnCluster(self._config, self._parts, self._parts.kube, self.pipeline.submit)

    def _build_disk_allocator(self, state: Path) -> DiskAllocator:
        allocations, takeovers = (self._table(state / name) for name in ("allocations", "takeovers"))
        return DiskAllocator(
            DiskAllocations(allocations, choose_allocation, self._parts.clock),
            DiskTakeovers(takeovers),
            retry=lambda: self.pipeline.submit(()),
        )

    def _build_links(self, state: Path) -> AutomaticLinks | None:
        if not self._config.peering or (self._own_cluster is None and not self._config.links_itself):
            return None
        return AutomaticLinks(
            self._config,
            self._parts.clock,
            federation=self.federation,
            identity=self.identity,
            problems=self.problems,
            apply=self.objects.apply,
            publishing=None if self._own_cluster is None else self._own_cluster.publishing,
            table=lambda: self._table(state / "links"),
        )

    def _path_changed(self, key: ObjectKey) -> None:
        self._history.peer_changed(key, self.federation.table.row(key), self.paths.of(key))
        if self._own_cluster is not None:
            self._own_cluster.publishing.peer_changed(key)

    def _peer_changed(self, key: ObjectKey) -> None:
        self._path_changed(key)
        if self._links is not None:
            self._links.wake()

    def _build_ads(self) -> AdsService:
        addresses = self.store.collection(ADDRESS)
        withholding = Withholding(
            self._config.cluster_id,
            self._config.cluster_domain,
            global_domains=self.federation.global_domains,
            unsynced=self.federation.unsynced,
            unknown=self.federation.unknown,
            present=lambda name: addresses.get(name) is not None,
            world=self._world,
        )
        return AdsService(
            self.store,
            ztunnel_rules(withholding) | self.gateways.rules,
            authenticate=self.identity.authenticate,
            allowed=self.identity.authorisation.allowed,
            refusal=self.identity.authorisation.refusal,
            registry=self.registry,
            debug=DebugTypes(self.registry, f"peerd-{self.instance}", self._views.debug_type),
            clock=self._parts.clock,
            check=self.gateways.check,
            ready=lambda: self._not_ready,
            assumed=self._config.assume_ztunnel_features,
        )

    # -- life --------------------------------------------------------------------------------------------

    async def start(self) -> dict[str, str]:
        """Listen on all addresses and start all tasks. Return the bound address for each flag.

        Raises:
            ConfigError: peerd cannot listen on an address.
        """
        self.pipeline.submit(self._allocator.restore())
        self.pipeline.submit(self.federation.restore())
        self._run(self.pipeline.run())
        self._follow_objects()
        self._run(self._source.run(self.objects))
        self._run(self.identity.follow_ca(self._trust.ca_changed))
        if self._own_cluster is not None:
            self._run(self._own_cluster.run())
            self._run(self._own_cluster.follow_istiod())
        if self.identity.root_config_maps is not None:
            self._run(self.identity.root_config_maps.run())
        await self.ads.start()
        access = DebugAccess(
            self.identity.authenticate,
            self.identity.authorisation,
            loopback=self._config.debug_loopback == "open",
        )
        bound = {
            "--http-addr": await self._views.serve(self._config.http_addr, access),
            "--peer-addr": self._config.peer_addr,
        }
        if self._config.kiali_addr:
            bound |= await self._serve_kiali(access)
        if self._config.mode.serves_ztunnels:
            bound |= await self._listeners.discovery(
                {
                    **self.ads.handlers,
                    CREATE_CERTIFICATE_METHOD: self.identity.certificate_handler(),
                    RENEW_TOKEN_METHOD: self.identity.machine_tokens.handle,
                },
                self.ads.handlers_for(loopback),
                self.identity.xds_tls(),
            )
        self._run(self._become_ready())
        addresses = {flag.removeprefix("--").replace("-", "_"): address for flag, address in bound.items()}
        log.info("started", cluster=self._config.cluster_id, lineage=self.lineage, **addresses)
        return bound

    async def _serve_kiali(self, access: DebugAccess) -> dict[str, str]:
        """A busy port must not stop peerd: the chart always enables this port, and ztunnels matter more."""
        flag = "--kiali-addr"
        try:
            check_clash(self._config, "kiali-addr")
            return {flag: await self._views.serve(self._config.kiali_addr, access, flag)}
        except ConfigError as error:
            log.warning("kiali_not_served", reason=str(error))
            return {}

    async def ready(self) -> None:
        await self._ready.wait()

    def _why_not_ready(self) -> str:
        return self._not_ready or self.identity.not_ready()

    async def finished(self) -> None:
        """Wait until a task fails, and raise its error. If no task fails, this method never returns."""
        raise await self._errors.get()

    async def stop(self, grace: float) -> None:
        """Stop in about *grace* seconds: refuse new streams, send clients elsewhere, and save the state."""
        self._not_ready = "stopping"
        await self.federation.stop()
        saving = () if self._snapshots is None else (self._snapshots.save_last(),)
        await asyncio.gather(self.ads.drain(grace / 4), *saving)
        await self._listeners.close(grace / 2)
        await self.ads.close()
        await self._views.close()
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        self.identity.certificates.close()
        await self._allocator.close()
        await self.federation.close()
        for table in self._tables:
            table.close()
        if self._own_cluster is not None:
            await self._own_cluster.publishing.close()
        if self._parts.kube is not None:
            await self._parts.kube.transport.close()
        self._lock.close()

    def _run(self, task: Coroutine[Any, Any, None]) -> None:
        self._tasks.append(asyncio.ensure_future(task))
        self._tasks[-1].add_done_callback(self._task_ended)

    def _task_ended(self, task: asyncio.Task[None]) -> None:
        if not task.cancelled() and (error := task.exception()) is not None:
            self._errors.put_nowait(error)

    # -- from objects to resources -----------------------------------------------------------------------

    def _follow_objects(self) -> None:
        """Register the parts that follow objects. Derivation receives each change after all other parts."""
        followers = self.objects.followers
        followers += [
            self.identity.machines.apply,
            self.identity.other_roots.apply,
            self.identity.domains.apply,
            self.gateways.revocations.apply,
            self._inventories.apply,
        ]
        if self._parts.kube is not None:
            followers.append(LineageCheck(self.problems, self._config.system_namespace, self.lineage))
        if self.identity.root_config_maps is not None:
            followers.append(self.identity.root_config_maps.apply)
        if self._own_cluster is not None:
            self._own_cluster.follow(self.objects)
        if self._links is not None:
            followers.append(self._links.follow)
        removed_peers = self.federation.removed_peers(self.pipeline.submit)
        self._run(removed_peers.run())
        self.objects.pod_followers += [
            self.identity.pods.apply,
            self.identity.proxy_ages.apply,
            self.gateways.places.apply,
            removed_peers,
        ]
        if self._links is not None:
            self._links.restore()

    async def _committed(self, commit: Commit) -> Sequence[Change]:
        """Pass a commit to all parts. Return the newly recorded addresses, which go into the next batch."""
        for key, diagnostic in commit.diagnostics:
            self.problems.replace(f"{DERIVED}{key}", () if diagnostic is None else (diagnostic,))
        self._hop.committed(commit)
        self.federation.committed(commit)
        self._dials.committed(commit)
        self.paths.committed(commit)
        self._history.committed(commit, is_starting=not self._ready.is_set())
        self.gateways.committed(commit)
        if self._own_cluster is not None:
            self._own_cluster.committed(commit)
        records = await self._allocator.record(commit)
        self.problems.replace("allocator", self._allocator.diagnostics)
        return records

    async def derived(self, *, of_peers: bool = False) -> None:
        """Wait until all changes are derived and their addresses are recorded.

        With *of_peers*, also wait until the names that are imported from peers have their addresses.
        """
        await self.pipeline.idle()
        while await self._allocator.recorded(of_peers=of_peers):
            await self.pipeline.idle()

    async def _publish_queued(self) -> None:
        """Derive the changes that are queued now, and close the merge window."""
        await self.pipeline.derived()
        await self.ads.window.published()

    async def _served(self, *, of_peers: bool = False) -> None:
        """Wait until clients can get all changes."""
        await self.derived(of_peers=of_peers)
        await self.ads.window.published()

    # -- from the first objects to peering ---------------------------------------------------------------

    async def _become_ready(self) -> None:
        await self.objects.complete.wait()
        self._trust.update()
        self._not_ready = "addresses of global names are not recorded yet"
        await self.derived()
        if self._config.wait_for_policies:
            await self._wait_for_policies()
        if self._snapshots is not None:
            self._not_ready = "the snapshot of imports has not been read yet"
            await self.federation.restore_snapshot(self._snapshots)
        self.problems.complete()
        self.identity.pods.synced = True
        self.federation.sources_synced()
        await self._served()  # wait until the restored imports of unlinked peers are withdrawn
        self._not_ready = ""
        self._ready.set()
        log.info("ready", addresses=len(self.store.collection(ADDRESS)))
        self._run(self.identity.proof.run(self.identity.own))
        self._run(self._trust.run())
        if self._snapshots is not None:
            self._run(self._snapshots.run())
        if self._parts.inventories:
            self._run(self._inventories.run())
        if self._own_cluster is not None:
            self._run(self._own_cluster.clean_up(self.federation, self.problems))
            self._own_cluster.publishing.settle()
        await self._serve_gateways()
        await self._begin_peering()
        await self._follow_peers()

    async def _wait_for_policies(self) -> None:
        """Wait while a policy may be missing. Meanwhile, ztunnels keep the policies that they have."""
        while (cause := self.problems.blocking()) is not None:
            self.problems.replace("start", (waiting_for(cause),))
            self._not_ready = WAITING_FOR_POLICIES
            await asyncio.sleep(_INTERVAL)
            await self.derived()
        self.problems.replace("start", ())

    async def _serve_gateways(self) -> None:
        if not self._config.gateway_addr:
            return
        # Do not accept roots of other trust domains: their gateways belong to other clusters (D37).
        tls = await self.identity.proof.tls(self.identity.own)
        handlers = self.ads.handlers_for(self.gateways.authenticate)
        handlers = self._trust.streams(tls).guard({DELTA_METHOD: handlers[DELTA_METHOD]})
        bound = await self._listeners.gateways(handlers, tls)
        log.info("serving_gateways", identity=str(self.identity.own()), gateway_addr=bound)

    async def _begin_peering(self) -> None:
        tls = await self.identity.peer_tls()
        self._run(self._hop.run(tls))
        self._trust.update()
        info = self.federation.info
        assert info is not None  # noqa: S101 (the first commit has it)
        if self._links is not None:
            self._links.introduce()
        handlers = self.federation.begin(
            self.identity.own, info, tls, self._trust.streams(tls), self.identity.domains.names
        )
        resolve = self._parts.resolve or resolve_host
        self._dials.start(tls, resolve, resolver_of_announced(resolve, self._world.own_addresses.owner))
        self._run(self.paths.run(self.identity.probe_tls(tls)))
        bound = await self._listeners.peers(handlers, tls)
        log.info(
            "serving_peers",
            identity=str(self.identity.own()),
            peer_addr=bound,
            network=info.network,
            dials_peers=self._config.peering,
        )
        self._run(self._traffic.run(self.federation.announce_totals))
        if self._config.shares_view:
            self._run(share(self.federation.announce_view, self._view))
        if self._links is not None:
            self._run(self._links.run())

    async def _follow_peers(self) -> None:
        freed = False
        while True:
            await self.federation.update_unsynced(lambda: self._served(of_peers=True))
            self._awaited_peers.update(self.ads.withheld(), self.federation.unsynced())
            self._trust.update()
            self.problems.replace("ztunnels", self.ads.older.problems())
            if not freed and not self.federation.unsynced():
                self._allocator.free_unused()
                self.pipeline.submit(())
                freed = True
            await asyncio.sleep(_INTERVAL)

    @property
    def trust_domain(self) -> str:
        """The trust domain. The order of priority is: settings, mesh configuration, Istio's default."""
        info = self.federation.info
        return self._config.trust_domain or (info.trust_domain if info is not None else "cluster.local")

    def snapshot(self, streams: tuple[StreamView, ...] | None = None) -> Snapshot:
        return self._snapshot_source.take(streams)
