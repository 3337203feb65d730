"""Keeps one link for each istio-remote Gateway, and updates the age of all imports."""

import asyncio
from collections.abc import Iterable, Mapping

import msgspec
import structlog

from peerd.model.federation import Freshness, HostPort, Member, PeerState, RemotePeer
from peerd.model.kube.meta import ObjectKey
from peerd.peering.core.importer import IMPORT_BATCH
from peerd.peering.core.session import PeerEvent
from peerd.peering.link import LinkParts, PeerLink
from peerd.transport.tasks import Slice, cancel_all

log = structlog.get_logger(__name__)

_CHECK_CA_SECONDS = 60.0

_AGEING = frozenset({PeerState.CONNECTING, PeerState.STALE, PeerState.REFUSED})
"""In these states there is no connection, and imports can become stale or expire."""


class Dialer:
    """Runs the links. Call `start`, then `configure` for each change of a Gateway, and finally `close`."""

    def __init__(self, parts: LinkParts) -> None:
        self.parts = parts
        self._importer = parts.importer
        self._table = parts.table
        self._remotes: dict[ObjectKey, RemotePeer] = {}
        self._links: dict[ObjectKey, PeerLink] = {}
        self._tasks: dict[ObjectKey, asyncio.Task[None]] = {}
        self._stopping: set[asyncio.Task[None]] = set()
        self._next_check: dict[ObjectKey, float] = {}  # see `check_ca`
        self._unlinking: set[ObjectKey] = set()
        self._withdrawing: dict[ObjectKey, asyncio.Task[None]] = {}
        self._background: list[asyncio.Task[None]] = []

    def start(self) -> None:
        self._background = [
            asyncio.create_task(each()) for each in (self.parts.rounds.run, self._update_ages)
        ]

    def configure(self, changes: Iterable[tuple[ObjectKey, RemotePeer | None]]) -> None:
        """Add, edit or delete (None) Gateways. A link restarts only if its `_link_settings` change."""
        for key, remote in changes:
            previous = self._remotes.get(key)
            self._importer.configure(key, remote, self.parts.clock.time())
            if remote is None:
                self._unlinking.discard(key)
                self._remotes.pop(key, None)
                self._next_check.pop(key, None)
                self._stop(key)
                self._table.drop(key)
                continue
            self._remotes[key] = remote
            if key in self._unlinking:
                continue
            self._table.put(remote)
            if previous is not None and _link_settings(previous) == _link_settings(remote):
                if key in self._links:
                    self._links[key].targets.announced = remote.announced
                continue
            if previous is not None:
                self._stop(key)
                self._table.fire(key, PeerEvent.CHANGED)
            if remote.self_peer:
                if self._table.state(key) is not PeerState.SELF:
                    self._table.fire(key, PeerEvent.SELF)
            else:
                self._dial(remote)

    async def unlink(self, key: ObjectKey) -> None:
        """Stop the link of a Gateway that is being deleted, and withdraw its imports in batches.

        `configure` deletes the Gateway later. Until then, the peer is not dialled again.
        """
        if key not in self._remotes:
            return
        self._unlinking.add(key)
        self._stop(key)
        self._table.drop(key)
        self._importer.start_unlink(key)
        await self._withdraw(key)

    def update_hello(self, segment: str, network: str, member: Member | None = None) -> None:
        """Set how this cluster describes itself to peers. If anything changed, every link reconnects."""
        hello = msgspec.structs.replace(self.parts.hello, segment=segment, network=network, member=member)
        if hello != self.parts.hello:
            self.parts.hello = hello
            self.reconnect()

    def reconnect(self) -> None:
        for key in list(self._links):
            if self._table.state(key) is not PeerState.SELF:
                self._restart(key)

    def check_ca(self, cluster: str) -> None:
        """Let the links without a pin that may lead to *cluster* see which CA answers at their addresses now.

        Any control plane can claim an id, so a working link is interrupted only rarely.
        """
        now = self.parts.clock.monotonic()
        for key, link in tuple(self._links.items()):
            remote = self._remotes[key]
            if remote.issuer or remote.cluster not in {cluster, ""}:
                continue
            row = self._table.row(key)
            if row is None or not row.connected:
                link.retry_now()
            elif row.cluster == cluster and now >= self._next_check.get(key, now):
                self._next_check[key] = now + _CHECK_CA_SECONDS
                self._restart(key)

    def _restart(self, key: ObjectKey) -> None:
        self._stop(key)
        self._table.fire(key, PeerEvent.CHANGED)
        self._dial(self._remotes[key])

    def retry_now(self, cluster: str) -> None:
        """Dial *cluster* at once. It has just connected to us, so it is probably reachable."""
        for key, link in self._links.items():
            if self._remotes[key].cluster in {cluster, ""}:
                link.retry_now()

    def try_also(self, places: Mapping[ObjectKey, tuple[HostPort, ...]]) -> None:
        """Set the addresses that each link dials if those of its Gateway fail."""
        for key, link in self._links.items():
            before, link.targets.reported = link.targets.reported, places.get(key, ())
            if link.targets.reported not in {before, ()}:
                link.retry_now()

    async def close(self) -> None:
        """Stop all links. Imports stay."""
        await cancel_all(
            *self._tasks.values(), *self._stopping, *self._withdrawing.values(), *self._background
        )
        self._tasks.clear()
        self._links.clear()

    def _dial(self, remote: RemotePeer) -> None:
        link = self._links[remote.key] = PeerLink(remote, self.parts)
        task = self._tasks[remote.key] = asyncio.ensure_future(link.run())
        task.add_done_callback(_log_failure)

    def _stop(self, key: ObjectKey) -> None:
        task = self._tasks.pop(key, None)
        if task is not None:
            self._table.detach(key)
            self._links.pop(key).stop()
            if self.parts.discovery is not None:
                self.parts.discovery.gone(key)
            task.cancel()
            self._stopping.add(task)
            task.add_done_callback(self._stopping.discard)

    async def _update_ages(self) -> None:
        while True:
            now = self.parts.clock.time()
            for key in self._importer.ageing(now):
                if key in self._remotes and key not in self._unlinking:
                    self._update_age(key, now)
            await asyncio.sleep(self.parts.rules.interval / 15)

    def _update_age(self, key: ObjectKey, now: float) -> None:
        previous = self._importer.freshness(key)
        freshness = self._importer.update_freshness(key, now)
        if self._importer.must_withdraw(key) and key not in self._withdrawing:
            task = self._withdrawing[key] = asyncio.ensure_future(self._withdraw(key))
            task.add_done_callback(lambda _withdrawn: self._withdrawing.pop(key))
            task.add_done_callback(_log_failure)
        state = self._table.state(key)
        if state not in _AGEING or not self._importer.has_heartbeat(key):
            return
        if freshness is Freshness.EXPIRED and (freshness is not previous or state is not PeerState.REFUSED):
            self._table.fire(key, PeerEvent.EXPIRED)
        elif freshness is Freshness.STALE and state is PeerState.CONNECTING:
            self._table.fire(key, PeerEvent.GREW_STALE)
        if freshness is not previous and freshness is not Freshness.FRESH:
            log.warning("peer_aged", peer=str(key), freshness=freshness.value)

    async def _withdraw(self, key: ObjectKey) -> None:
        work = Slice()
        while self._importer.withdraw(key, IMPORT_BATCH):
            await self.parts.derived()
            await work.pause()  # there may have been nothing to derive


def _link_settings(remote: RemotePeer) -> tuple[object, ...]:
    """Return the Gateway settings on which a running link depends."""
    return (
        remote.cluster,
        remote.network,
        remote.addresses,
        remote.port,
        remote.trust_domain,
        remote.namespace,
        remote.service_account,
        remote.issuers,
        remote.self_peer,
        remote.domains,
        remote.automatic,
    )


def _log_failure(task: asyncio.Task[None]) -> None:
    if not task.cancelled() and (error := task.exception()) is not None:
        log.error("peer_link_failed", exc_info=error)
