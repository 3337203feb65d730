"""One peerd: objects come in, resources go out to ztunnels, and peers exchange services."""

import asyncio
from collections.abc import Coroutine
from functools import partial
from typing import Any

import structlog

from peerd.app.components import Components
from peerd.app.intake import LineageCheck
from peerd.app.listeners import address_error, check_clash
from peerd.app.parts import Parts
from peerd.app.port_override import PortOverrideCheck
from peerd.app.snapshot import take_snapshot
from peerd.app.views import Views, debug_type
from peerd.gateway import unknown_cas
from peerd.identity.authentication import loopback
from peerd.identity.debug_access import DebugAccess
from peerd.identity.external_ca import ExternalIdentity
from peerd.model.config import ServeConfig
from peerd.model.forms import ConfigError
from peerd.model.resource import (
    ADDRESS,
    CREATE_CERTIFICATE_METHOD,
    DELTA_METHOD,
    RENEW_TOKEN_METHOD,
)
from peerd.model.steps import run_to_end
from peerd.observe.debug import Snapshot
from peerd.observe.problems import WAITING_FOR_POLICIES, waiting_for
from peerd.peering.shared_view import share
from peerd.peering.targets import resolver_of_announced
from peerd.status.call_watch import REVIEW_SECONDS
from peerd.transport.base import Server
from peerd.transport.tasks import cancel_all
from peerd.transport.tls import TlsError, TlsSource

log = structlog.get_logger("peerd")

_INTERVAL = 1.0  # seconds between two checks of peers


class Peerd(Components):
    """The control plane of one cluster. Call `start`, then wait for `finished`, then call `stop`.

    `_become_ready` shows in which order the parts start.

    Raises:
        ConfigError: a setting cannot be used.
        StateError: the state directory cannot be used.
    """

    def __init__(self, config: ServeConfig, parts: Parts) -> None:
        super().__init__(config, parts, partial(debug_type, self))
        self._views = Views(self)
        self._port_override = PortOverrideCheck(config, self.pipeline.submit)
        self._servers: list[Server] = []
        self._tasks: list[asyncio.Task[None]] = []
        self._errors: asyncio.Queue[BaseException] = asyncio.Queue()  # the errors of failed tasks

    # -- life --------------------------------------------------------------------------------------------

    async def start(self) -> dict[str, str]:
        """Listen on all addresses and start all tasks. Return the bound address for each flag.

        Raises:
            ConfigError: peerd cannot listen on an address.
        """
        self.pipeline.submit(self._allocator.restore())
        self.pipeline.submit(self.federation.restore())
        self._renewals.restore()
        self._run(self.pipeline.run())
        if self.config.mode.has_istiod:
            self._run(self._rollouts.run())
            self._run(self._dead_connections.run())
        self._follow_objects()
        self._run(self._source.run(self.objects))
        self._run(self.identity.follow_ca(self._trust.ca_changed))
        if self.own_cluster is not None:
            self._run(self.own_cluster.run())
            self._run(self.own_cluster.follow_istiod())
        if self.mirrors is not None and self.config.mirror_addr:
            self._run(self.mirrors.secret.run())
        if self.identity.root_config_maps is not None:
            self._run(self.identity.root_config_maps.run())
        await self.ads.start()
        access = DebugAccess(
            self.identity.authenticate,
            self.identity.authorisation,
            loopback=self.config.debug_loopback == "open",
        )
        bound = {
            "--http-addr": await self._views.serve(self.config.http_addr, access),
            "--peer-addr": self.config.peer_addr,
        }
        if self.config.kiali_addr:
            bound |= await self._serve_kiali(access)
        if not self.config.mode.has_istiod:
            handlers = {
                **self.ads.handlers,
                CREATE_CERTIFICATE_METHOD: self.identity.certificate_handler(),
                RENEW_TOKEN_METHOD: self.identity.machine_tokens.handle,
            }
            flag, address, listen = "--xds-addr", self.config.xds_addr, self.parts.network.listen
            bound[flag] = await self._listen(
                flag, address, listen(address, handlers, self.identity.xds_tls())
            )
            if address := self.config.insecure_plaintext_addr:
                flag, handlers = "--insecure-plaintext-addr", dict(self.ads.handlers_for(loopback))
                bound[flag] = await self._listen(flag, address, listen(address, handlers, None))
        self._run(self._become_ready())
        addresses = {flag.removeprefix("--").replace("-", "_"): address for flag, address in bound.items()}
        log.info("started", cluster=self.config.cluster_id, lineage=self.lineage, **addresses)
        return bound

    async def _listen(self, flag: str, address: str, server: Server) -> str:
        """Return the bound address, or raise a ConfigError that names *flag*."""
        try:
            bound = await server.start()
        except (OSError, TlsError) as error:
            raise address_error(flag, address, error) from error
        self._servers.append(server)
        return bound

    async def _serve_kiali(self, access: DebugAccess) -> dict[str, str]:
        """Serve Kiali's port, and return its address by flag.

        A busy port must not stop peerd: the chart always enables this port, and ztunnels matter more.
        """
        flag = "--kiali-addr"
        try:
            check_clash(self.config, "kiali-addr")
            return {flag: await self._views.serve(self.config.kiali_addr, access, flag)}
        except ConfigError as error:
            log.warning("kiali_not_served", reason=str(error))
            return {}

    async def ready(self) -> None:
        await self._ready.wait()

    async def finished(self) -> None:
        """Wait until a task fails, and raise its error. If no task fails, this method never returns."""
        raise await self._errors.get()

    async def stop(self, grace: float) -> None:
        """Stop in about *grace* seconds: refuse new streams, send clients elsewhere, and save the state."""
        self._not_ready = "stopping"
        if self.mirrors is not None:
            await self.mirrors.drain(grace / 4)
        await self.federation.stop()
        saving = () if self._snapshots is None else (self._snapshots.save_last(),)
        await asyncio.gather(self.ads.drain(grace / 4), *saving)
        await asyncio.gather(*(server.close(grace / 2) for server in self._servers))
        await self.ads.close()
        await self._views.close()
        await cancel_all(*self._tasks)
        self.identity.certificates.close()
        await self._allocator.close()
        await self.federation.close()
        for table in self._tables:
            table.close()
        if self.own_cluster is not None:
            await self.own_cluster.publishing.close()
        if self.parts.kube is not None:
            await self.parts.kube.transport.close()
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
            self.inventories.apply,
            self._renewals.pins.apply,
            self.linked.apply,
        ]
        if self.parts.kube is not None:
            followers.append(LineageCheck(self.problems, self.config.system_namespace, self.lineage))
        if self.identity.root_config_maps is not None:
            followers.append(self.identity.root_config_maps.apply)
        if self.own_cluster is not None:
            self.own_cluster.follow(self.objects)
        if self._links is not None:
            followers.append(self._links.store.follow)
        removed_peers = self.federation.removed_peers(self.pipeline.submit)
        self._run(removed_peers.run())
        if self.mirrors is not None:
            self.objects.pod_followers += [self.mirrors.readers.apply, self._port_override.apply]
        self.objects.pod_followers += [
            self.identity.pods.apply,
            self.identity.proxy_ages.apply,
            self.gateways.places.apply,
            removed_peers,
        ]
        if self._links is not None:
            self._links.store.restore()

    async def derived(self, *, of_peers: bool = False) -> None:
        """Wait until all changes are derived and their addresses are recorded.

        With *of_peers*, also wait until the names that are imported from peers have their addresses.
        """
        await self.pipeline.idle()
        while await self._allocator.recorded(of_peers=of_peers):
            await self.pipeline.idle()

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
        if self.config.wait_for_policies:
            await self._wait_for_policies()
        if self._snapshots is not None:
            self._not_ready = "the snapshot of imports has not been read yet"
            await self.federation.restore_snapshot(self._snapshots)
        self.problems.complete()
        self.identity.pods.synced = True
        self.federation.sources_synced()
        await self._served()  # wait until the restored imports of unlinked peers are withdrawn
        await self._serve_mirrors()
        self._not_ready = ""
        self._ready.set()
        self.pipeline.start_rate_limiting()
        log.info("ready", addresses=len(self.store.collection(ADDRESS)))
        self._run(self.identity.proof.run(self.identity.own))
        if isinstance(proof := self.identity.proof, ExternalIdentity):
            self.federation.unknown_ca_met = self.gateways.own_cas.ask_peers = proof.hint
            self._run(proof.follow_hints(self.identity.own))
        self._run(self._trust.run())
        if self._snapshots is not None:
            self._run(self._snapshots.run())
        if self.parts.inventories:
            self._run(self.inventories.run())
        if self.own_cluster is not None:
            self._run(self.own_cluster.clean_up(self.federation, self.mirrors, self.problems))
            self.own_cluster.publishing.settle()
        else:
            self.calls.start()
            self._run(self._review_calls())
        self.world.served_names.statuses = self.calls.statuses
        tls = await self.identity.peer_tls()
        await self._renewals.start(tls, self.federation.stored_issuer)
        await self._serve_gateways()
        await self._begin_peering(tls)
        await self._follow_peers()

    async def _wait_for_policies(self) -> None:
        """Wait while a policy may be missing. Meanwhile, ztunnels keep the policies that they have."""
        while (cause := self.problems.blocking()) is not None:
            self.problems.replace("start", (waiting_for(cause),))
            self._not_ready = WAITING_FOR_POLICIES
            await asyncio.sleep(_INTERVAL)
            await self.derived()
        self.problems.replace("start", ())

    async def _serve_mirrors(self) -> None:
        """Serve the mirrors. Nothing up to here may wait for a starting istiod, which waits for them."""
        if self.mirrors is None or self.own_cluster is None:
            return
        if address := self.config.mirror_addr:
            self._not_ready = "the Secret of the mirrors, or istiod's flags, have not been read yet"
            await self.mirrors.secret.tried.wait()
            await self.own_cluster.flags_known.wait()
            self._run(self._port_override.run())
            await self._port_override.first_answer()
            await self.derived()
            log.info(
                "serving_mirrors", mirror_addr=await self._listen("--mirror-addr", address, self.mirrors)
            )
        self._run(self.mirrors.run())

    async def _serve_gateways(self) -> None:
        if not self.config.gateway_addr:
            return
        # Do not accept roots of other trust domains: their gateways belong to other clusters (D37).
        tls = await self.identity.proof.tls(self.identity.own)
        handlers = self.ads.handlers_for(self.gateways.authenticate)
        handlers = self._trust.streams(tls).guard(
            {
                DELTA_METHOD: handlers[DELTA_METHOD],
                unknown_cas.METHOD: self.gateways.unknown_cas.answer,
                unknown_cas.OWN_METHOD: self.gateways.own_cas.answer,
            }
        )
        server = self.parts.network.listen_peers(self.config.gateway_addr, handlers, tls)
        bound = await self._listen("--gateway-addr", self.config.gateway_addr, server)
        log.info("serving_gateways", identity=str(self.identity.own()), gateway_addr=bound)

    async def _review_calls(self) -> None:
        """With an API server, the publisher of statuses does this."""
        while True:
            await asyncio.sleep(REVIEW_SECONDS)
            now = self.parts.clock.time()
            self.calls.update(self.calls.scaled_down(now), now)

    async def _begin_peering(self, tls: TlsSource) -> None:
        self._run(self._hop.run(tls))
        self._trust.update()
        info = self.federation.info
        assert info is not None  # noqa: S101 (the first commit has it)
        if self._links is not None:
            self._links.introduce()
        handlers = self.federation.begin(
            self.identity.own,
            info,
            tls,
            self._trust.streams(tls),
            self.identity.domains.names,
            exchange=self._renewals.exchange(tls),
        )
        self._run(self._renewals.run(tls, self.federation.reconnect, self.problems))
        resolve = self.parts.resolve
        self.dials.start(tls, resolve, resolver_of_announced(resolve, self.world.own_addresses.owner))
        self._run(self.paths.run(self.identity.probe_tls(tls)))
        server = self.parts.network.listen_peers(self.config.peer_addr, handlers, tls)
        bound = await self._listen("--peer-addr", self.config.peer_addr, server)
        log.info(
            "serving_peers",
            identity=str(self.identity.own()),
            peer_addr=bound,
            network=info.network,
            dials_peers=self.config.peering,
        )
        self._run(self.traffic.run(self.federation.announce_totals))
        if self.config.shares_view:
            self._run(share(self.federation.announce_view, self.view))
        if self._links is not None:
            self._run(self._links.store.run())
            self._run(self._links.run())

    async def _follow_peers(self) -> None:
        freed = False
        while True:
            await self.federation.update_unsynced(lambda: self._served(of_peers=True))
            self.awaited_peers.update(self.ads.withheld(), self.federation.unsynced())
            self._trust.update()
            self.problems.replace("ztunnels", self.ads.older.problems())
            self.problems.replace("memory", self.parts.memory_problems())
            if not freed and not self.federation.unsynced():
                self._allocator.free_unused()
                self.pipeline.submit(())
                freed = True
            await asyncio.sleep(_INTERVAL)

    def snapshot(self) -> Snapshot:
        return run_to_end(take_snapshot(self))
