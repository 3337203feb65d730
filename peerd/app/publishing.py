"""Connects all parts that write status and Events. Only the replica that holds the Lease writes.

Derivation, the dialler, the probes of peers' gateways and other parts report their changes to `Publishing`.
"""

import asyncio
import os
import random
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress

import structlog

from peerd.app.pipeline import derivation_settings
from peerd.derive.commit import Commit
from peerd.gateway.controller import GatewayController
from peerd.gateway.manifests import Installation
from peerd.identity.other_roots import OtherRoots
from peerd.kube.base import ApiError, ApiTransport, ApiUnreachableError
from peerd.kube.client import KubeClient
from peerd.kube.istiod_webhook import find_problem
from peerd.kube.lease import Lease, is_abandoned, lease_name
from peerd.kube.notices import Notice, NoticeKind, Transition
from peerd.kube.resources import resource_of
from peerd.kube.writer import Writer
from peerd.model.changes import ObjectChange
from peerd.model.clock import Clock
from peerd.model.config import ServeConfig
from peerd.model.diagnostic import Diagnostic
from peerd.model.kube.kinds import KINDS_BY_NAME
from peerd.model.kube.meta import ObjectKey
from peerd.observe.debug import PublishingView
from peerd.peering.peers import PeerTable
from peerd.publish.admitted_clusters import Admitted
from peerd.publish.events import NOTICE_REASONS, WARNING, Events, InvolvedObject, reason_of
from peerd.publish.remote_secrets import RemoteSecrets
from peerd.publish.status_publisher import PEERD_CONDITIONS, STATUS_KINDS, StatusPublisher
from peerd.status.conditions import problem
from peerd.status.gateway_conditions import GatewayFacts, PathFacts, PeerFacts
from peerd.status.service_conditions import MOVED, TIMED_BY_REASON
from peerd.transport.tasks import is_set_within

log = structlog.get_logger("peerd.publishing")

_FLUSH_SECONDS = 0.1  # how long changes are collected before they are written
_CHECK_SECONDS = 1.0  # the time between two checks of time-dependent state
_WEBHOOK_SECONDS = 60.0  # the time between two checks of istiod's webhook


class Publishing:
    """Writes status and Events. peerd uses this class only if the objects come from an API server.

    *source* gives random numbers that spread retries over time.
    """

    def __init__(
        self,
        config: ServeConfig,
        transport: ApiTransport,
        *,
        clock: Clock,
        source: random.Random,
    ) -> None:
        self._config = config
        self._clock = clock
        objects = self.objects = KubeClient(transport)
        self.lease = Lease(
            objects,
            namespace=config.system_namespace,
            name=lease_name(config.revision),
            identity=f"{os.environ.get('POD_NAME', 'peerd')}_{source.getrandbits(48):012x}",
            clock=clock,
            source=source,
            changed=self._lease_changed,
        )
        self.events = Events(objects, clock=clock, source=source, permit=self.lease)
        self.writer = Writer(
            objects,
            clock=clock,
            source=source,
            permit=self.lease,
            notify=self._notice,
            transitioned=self._transition,
            owns=PEERD_CONDITIONS.__contains__,
            timed_by_reason=TIMED_BY_REASON,
        )
        self.statuses = StatusPublisher(
            self.writer,
            clock=clock,
            peer=self._peer_facts,
            path=self._path_facts,
            may_be_lossy=lambda key: self._may_be_lossy(key),  # noqa: PLW0108 (`follow` replaces it)
            gateway=self._gateway_facts,
            settings=derivation_settings(config),
        )
        self._other_roots = OtherRoots(derivation_settings(config))
        self._gateways = self._gateway_controller() if config.gateway_image else None
        self._leftovers = RemoteSecrets(transport, self.events, config.system_namespace, source)
        self.diagnostics: tuple[Diagnostic, ...] = ()
        """Problems of the cluster itself, not of an object that a user wrote."""
        self._table: PeerTable | None = None
        self._path: Callable[[ObjectKey], PathFacts] = lambda _key: PathFacts()
        self._may_be_lossy: Callable[[ObjectKey], bool] = lambda _key: False
        self.admitted: Callable[[], Admitted] = Admitted
        """Says who may import from this cluster. It is asked once a second."""
        self._new_problems: dict[tuple[str, Diagnostic], None] = {}
        self._settled = False
        self._changed = asyncio.Event()

    # -- changes from other parts ------------------------------------------------------------------------

    def follow(
        self,
        table: PeerTable,
        path: Callable[[ObjectKey], PathFacts],
        may_be_lossy: Callable[[ObjectKey], bool],
    ) -> None:
        """Call this once, before the first commit. *path* tells how a peer's endpoints are reached."""
        self._table = table
        self._path, self._may_be_lossy = path, may_be_lossy

    async def has_ended(self, revision: str) -> bool:
        # The revision `default` can also mean a peerd that has no revision set.
        names = {lease_name(revision), lease_name("" if revision == "default" else revision)}
        try:
            for name in names:
                if not await is_abandoned(
                    self.objects, self._config.system_namespace, name, self._clock.time()
                ):
                    return False
        except ApiError, ApiUnreachableError:
            return False  # the Lease cannot be read, so assume that the revision still runs
        return True

    def applied(self, changes: Sequence[ObjectChange]) -> None:
        if self._gateways is not None:
            self._other_roots.apply(changes)
            self._gateways.apply(changes)
        for change in changes:
            if change.kind in STATUS_KINDS:
                self.statuses.update_object(change.kind, change.key, change.object)
                self._changed.set()

    def set_ca(self, address: str) -> None:
        """Next to an istiod, gateways wait for this call. A guess could replace their Pods at each start."""
        if self._gateways is not None:
            self._gateways.set_ca(address)

    def committed(self, commit: Commit) -> None:
        self.statuses.update_names(commit.federation)
        if self._gateways is not None:
            self._gateways.committed(commit)
        if commit.federation:
            self._changed.set()

    def problem(self, place: str, before: Sequence[Diagnostic], now: Sequence[Diagnostic]) -> None:
        """Receive the previous and the present diagnostics of a place (`peerd.observe.problems.Problems`)."""
        self.statuses.update_diagnostics(place, before, now)
        for each in before:
            self._new_problems.pop((place, each), None)
        for each in now:
            if each not in before:
                self._new_problems[place, each] = None
        self._changed.set()

    def peer_changed(self, key: ObjectKey) -> None:
        self.statuses.update_peer(key)
        self._changed.set()

    def settle(self) -> None:
        """Start to write. Call this after derivation has processed all sources and stored imports."""
        self._settled = True
        self.statuses.start()
        if self._gateways is not None:
            self._gateways.settle()
        self._changed.set()

    # -- running -----------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Run until cancelled: try to get the Lease, and write while this replica holds it."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self.lease.run())
            tasks.create_task(self.events.run())
            tasks.create_task(self._flush_regularly())
            tasks.create_task(self._repeat_as_writer(self._leftovers.check))
            if not self._config.mode.has_istiod:
                tasks.create_task(self._repeat_as_writer(self._check_webhook))
            if self._gateways is not None:
                tasks.create_task(self._gateways.run())

    async def close(self) -> None:
        """Release the Lease. Call this after `run` was cancelled."""
        await self.lease.release()

    def view(self) -> PublishingView:
        return PublishingView(
            writes=self.lease.remaining() > 0,
            holder=self.lease.holder,
            pending=self.writer.pending + self.statuses.pending,
            requests=tuple((*key, count) for key, count in sorted(self.writer.counts.items())),
            events=tuple(sorted(self.events.counts.items())),
            leftovers=self._leftovers.names,
            lists_secrets=self._leftovers.allowed is not False,
            shared_services=self.statuses.exported,
        )

    async def _flush_regularly(self) -> None:
        next_look = self._clock.monotonic()
        while True:
            if await is_set_within(self._changed, _CHECK_SECONDS):
                await asyncio.sleep(_FLUSH_SECONDS)
            self._changed.clear()
            if (now := self._clock.monotonic()) >= next_look:
                next_look = now + _CHECK_SECONDS
                self.statuses.update_admitted(self.admitted())
            if self.statuses.flush():
                self._changed.set()
            self._record_problems()

    def _gateway_controller(self) -> GatewayController:
        config = self._config
        installation = Installation(
            image=config.gateway_image,
            envoy_image=config.envoy_image,
            host=config.own_host,
            ca="" if config.mode.has_istiod else config.gateway_ca,
            cluster_id=config.id_at_ca,
            trust_domain=config.trust_domain or "cluster.local",  # used until the mesh configuration is read
            system_namespace=config.system_namespace,
            peerd_account=config.peer_service_account,
            namespaces=config.gateway_namespaces,
            trusted_namespaces=config.trusted_gateway_namespaces,
            any_parameter=config.gateway_parameters == "any",
            size=config.gateway_size,
        )
        return GatewayController(
            self.objects,
            self.writer,
            self.lease,
            installation,
            self.peer_changed,
            other_roots=self._other_roots.current,
            priority_class="" if config.gateway_priority_class == "none" else config.gateway_priority_class,
            now=self._clock.time,
        )

    def _gateway_facts(self, key: ObjectKey) -> GatewayFacts | None:
        return None if self._gateways is None else self._gateways.facts(key)

    async def _repeat_as_writer(self, check: Callable[[], Awaitable[float]]) -> None:
        """*check* returns the seconds until its next call."""
        while True:
            writes = self._settled and self.lease.remaining() > 0
            await asyncio.sleep(await check() if writes else _CHECK_SECONDS)

    async def _check_webhook(self) -> float:
        with suppress(ApiError, ApiUnreachableError):  # missing permissions are reported elsewhere
            found = await find_problem(self.objects, self._config.system_namespace)
            self.diagnostics = () if found is None else (found,)
        return _WEBHOOK_SECONDS

    def _record_problems(self) -> None:
        """If this replica holds the Lease, record an Event for each new problem that no condition shows."""
        if not self._settled or self.lease.remaining() <= 0:
            return
        problems, self._new_problems = self._new_problems, {}
        for _place, diagnostic in problems:
            kind, _, name = diagnostic.object.partition("/")
            kind_info = KINDS_BY_NAME.get(kind)
            if kind_info is None or self.statuses.shows(diagnostic):
                continue
            namespace, _, rest = name.rpartition("/")
            about, (shown,) = InvolvedObject(resource_of(kind_info), namespace, rest), problem([diagnostic])
            self.events.record(about, WARNING, shown.reason, shown.message)

    # -- callbacks ---------------------------------------------------------------------------------------

    def _lease_changed(self, held: bool) -> None:  # noqa: FBT001 (a callback with one meaning)
        if held:
            self.writer.wake(inherited=self.lease.is_inherited)
            self._changed.set()

    def _notice(self, notice: Notice) -> None:
        ref = notice.ref
        about = InvolvedObject(
            ref.resource, ref.namespace, ref.name, may_be_absent=notice.kind is NoticeKind.REFUSED
        )
        self.events.record(about, WARNING, NOTICE_REASONS[notice.kind], notice.message)

    def _transition(self, transition: Transition) -> None:
        service = f"{transition.ref.namespace}/{transition.ref.name}"
        if transition.after["reason"] == MOVED and self.statuses.link_tells_move(service):
            return
        event = reason_of(transition)
        if event is not None:
            ref, live = transition.ref, self.writer.live(transition.ref)
            about = InvolvedObject(ref.resource, ref.namespace, ref.name, "" if live is None else live.uid)
            self.events.record(about, event.type, event.reason, transition.after["message"])

    def _peer_facts(self, key: ObjectKey) -> PeerFacts | None:
        row = None if self._table is None else self._table.row(key)
        if row is None:
            return None
        kept = row.counts.synced or (row.counts.services > 0 and row.counts.last_heartbeat > 0)
        return PeerFacts(
            row.status.state,
            kept,
            row.status.last_error,
            row.cluster,
            row.remote.record,
            row.remote.draining,
        )

    def _path_facts(self, key: ObjectKey) -> PathFacts:
        return self._path(key)
