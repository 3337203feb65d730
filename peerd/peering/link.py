"""The link to one dialled peer: connect, import until the connection ends, wait, and connect again."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AbstractAsyncContextManager, nullcontext, suppress
from dataclasses import dataclass
from random import Random
from zlib import crc32

import structlog
from msgspec.structs import replace

from peerd.identity.open_streams import CertificateExpired
from peerd.limits import PEER_CHANGES, hit
from peerd.model.clock import Clock
from peerd.model.federation import Answers, HostPort, RemotePeer
from peerd.model.gateway_history import host_port
from peerd.model.identity import PeerRefusedError
from peerd.model.resource import MEMBER, PEER_INFO, VIEW
from peerd.model.retry import Backoff, TokenBucket
from peerd.peering.access import is_barred
from peerd.peering.core.heartbeat import HeartbeatClient, HeartbeatRules
from peerd.peering.core.importer import IMPORT_BATCH, Importer
from peerd.peering.core.members import CAPABILITY, VIEW_CAPABILITY
from peerd.peering.core.messages import HEARTBEAT_METHOD, Hello, PeerProtocolError
from peerd.peering.core.session import PeerEvent, PeerSession
from peerd.peering.core.shared_traffic import totals_in
from peerd.peering.core.subscription import Delivery
from peerd.peering.core.validation import PeerIsSelfError, check_certificate
from peerd.peering.discovery_peers import DiscoveryPeers
from peerd.peering.peers import PeerTable, PeerTraffic
from peerd.peering.rounds import Rounds
from peerd.peering.syncs import Syncs
from peerd.peering.targets import (
    Resolve,
    Target,
    Targets,
    dial_until_open,
    resolver_of_announced,
)
from peerd.transport.base import Channel, ClientStream, PeerCertificate, StatusCode, StreamClosed
from peerd.transport.tasks import Slice, first_of, is_set_within, run_in_turns

# The first and the longest delay between connection attempts, in seconds (exponential backoff with jitter).
RETRY_FIRST = 1.0
RETRY_LONGEST = 60.0
_RETURN_SECONDS = 600.0  # while on an announced address, retry the Gateway's addresses at this interval
_OVERDUE_SECONDS = 2.0  # after this time without an answer, the next address is dialled too
_LARGE_MESSAGE = 8 << 10  # bytes; about 30 services

log = structlog.get_logger(__name__)

Connect = Callable[[str, int], Channel]
"""Returns a channel to an IP address and port. In tests, the address can be any name."""

Trusting = Callable[[PeerCertificate | None], AbstractAsyncContextManager[None]]
"""Runs a block only while a certificate is valid (`OpenStreams.trusting`)."""

_REFUSALS = frozenset(
    {
        StatusCode.UNAUTHENTICATED,
        StatusCode.PERMISSION_DENIED,
        StatusCode.FAILED_PRECONDITION,
        StatusCode.INVALID_ARGUMENT,
        StatusCode.ALREADY_EXISTS,
        StatusCode.UNIMPLEMENTED,
    }
)


class _LostError(Exception):
    """The connection ended. The message says why, or is empty if the peer closed the connection normally."""


@dataclass(kw_only=True)
class LinkParts:
    """What all links share.

    `owner` returns the object in our cluster that owns a given IP address. Such addresses are refused, so
    that no peer can make us dial our own cluster. `derived` waits until derivation has processed the changes
    that the importer emitted. `publish` waits in the same way, and then sends the result to clients. If
    `automatic` is true, we ask the peers that `discovery` chooses which clusters they know.
    """

    hello: Hello
    namespace: str
    connect: Connect
    importer: Importer
    table: PeerTable
    clock: Clock
    source: Random
    resolve: Resolve
    owner: Callable[[bytes], str]
    rules: HeartbeatRules
    derived: Callable[[], Awaitable[None]]
    publish: Callable[[], Awaitable[None]]
    automatic: bool
    trusting: Trusting
    open: Callable[[Channel, RemotePeer, Hello], Awaitable[ClientStream]]

    def __post_init__(self) -> None:
        self.resolve_announced = resolver_of_announced(self.resolve, self.owner)
        self.syncs = Syncs()
        self.rounds = Rounds(self.publish)  # after a link's first sync, for small messages
        self.discovery = DiscoveryPeers(self.source) if self.automatic else None


class PeerLink:
    """Runs until cancelled, or until the peer turns out to be our own cluster."""

    def __init__(self, remote: RemotePeer, parts: LinkParts) -> None:
        self._remote = remote
        self._key = remote.key
        self._parts = parts
        self._usual_hello = self._hello = parts.hello  # a new one restarts the link
        self._is_displaced = False
        self._importer = parts.importer
        self._clock = parts.clock
        # The addresses of an automatic link come from other clusters, not from an operator. So they are
        # checked like announced addresses.
        resolve = parts.resolve_announced if remote.automatic else parts.resolve
        self.targets = Targets(remote, resolve, parts.resolve_announced)
        self._table = parts.table
        self._row = parts.table.attach(remote.key)
        self._backoff = Backoff(parts.source, first=RETRY_FIRST, longest=RETRY_LONGEST, least=0.0)
        self._pending = 0  # changes that wait for derivation
        self._work = Slice()
        self._log = log.bind(peer=str(remote.key), cluster=remote.cluster or None)
        self._retry_now = asyncio.Event()
        # State of the present connection:
        self._address = ""
        self._issuer = ""
        self._shown: PeerCertificate | None = None  # at an address of the Gateway
        self._announced: HostPort | None = None  # the address in use, if it is an announced address
        self._was_connected = False
        self._accepted = False  # whether the peer's PeerInfo was accepted
        self._first_answer = 0.0  # monotonic
        self._last_alive = 0.0  # wall clock
        self._last_message = float("-inf")  # monotonic; when the last small message was imported
        self._tasks: list[asyncio.Task[None]] = []

    def stop(self) -> None:
        """Stop importing at once. The caller must also cancel `run`, which ends a moment later."""
        for task in self._tasks:
            task.cancel()

    async def run(self) -> None:
        while True:
            try:
                await self._connect_once()
            except PeerIsSelfError:
                if not self.targets.announced:
                    self._table.report(self._row, PeerEvent.SELF)
                    self._log.info("peer_is_this_cluster", address=self._address)
                    return
                self.targets.refused = self._address
                self._ended(PeerEvent.REFUSED, f"{self._address} now leads to our own cluster")
            except PeerRefusedError as error:
                self.targets.refused = self._address
                self._row.refused = self._shown
                self._ended(PeerEvent.REFUSED, str(error))
            except PeerProtocolError as error:
                self._ended(PeerEvent.LOST, f"protocol: {error}")
            except CertificateExpired:
                self._ended(PeerEvent.LOST, "")  # the next connection gets the peer's renewed certificate
            except StreamClosed as closed:
                self._is_displaced = closed.code is StatusCode.ABORTED
                refused = closed.code in _REFUSALS
                self._ended(
                    PeerEvent.REFUSED if refused else PeerEvent.LOST,
                    f"{closed.message or 'no reason given'} ({closed.code.name})",
                )
            except (_LostError, OSError) as error:
                self._ended(PeerEvent.LOST, str(error))
            except Exception as error:  # noqa: BLE001 (a bug must end one connection, not the link)
                self._log.exception("peer_link_failed", target=self._address)
                self._ended(PeerEvent.LOST, f"internal error: {error!r:.200}")
            await self._wait()

    def retry_now(self) -> None:
        self._retry_now.set()

    @property
    def _target(self) -> str:
        return self._address or ",".join(self._remote.addresses)

    def _ended(self, event: PeerEvent, error: str) -> None:
        self._table.report(self._row, event, error)
        if not error:
            self._log.info("peer_went_away", target=self._target)
        elif event is PeerEvent.REFUSED:
            self._log.warning("peer_refused", target=self._target, reason=error)
        elif self._was_connected:
            self._log.warning("peer_disconnected", target=self._target, reason=error)
        else:
            self._log.warning("peer_unreachable", target=self._target, reason=error)

    async def _wait(self) -> None:
        wait = self._backoff.next()
        self._row.attempts += 1
        self._row.next_attempt = self._clock.time() + wait
        self._log.info(
            "peer_retry", target=self._target, wait_seconds=round(wait, 1), attempt=self._row.attempts
        )
        self._retry_now.clear()
        if await is_set_within(self._retry_now, wait):
            self._log.info("peer_dialled_back")

    def _next_hello(self) -> Hello:
        """Return the Hello for the next connection. A displaced link takes an instance name of its own.

        A peer serves one stream for each instance. While a link moves, the old and the new one lead to the
        same peer, and would otherwise keep ending each other's stream.
        """
        hello = self._usual_hello
        if not self._is_displaced:
            return hello
        return replace(hello, instance=f"{hello.instance}-{crc32(str(self._key).encode()):08x}")

    async def _connect_once(self) -> None:
        self._address, self._was_connected, self._shown = "", False, None
        self._hello, self._is_displaced = self._next_hello(), False
        channel, stream = await self._open_any(await self.targets.find())
        try:
            async with self._parts.trusting(stream.certificate):
                await self._run_connection(channel, stream)
        except StreamClosed as closed:
            if is_barred(closed):
                self._importer.set_barred(self._key, barred=True)
            raise
        finally:
            await channel.close()

    async def _open_any(self, targets: Sequence[Target]) -> tuple[Channel, ClientStream]:
        """Open the data stream at the first of *targets* that answers. There must be at least one target."""
        failures: dict[Target, Exception] = {}
        opened: list[tuple[Target, Channel, ClientStream]] = []

        async def dial(target: Target, overdue: Callable[[], None]) -> bool:
            self._address = str(target)
            try:
                opened.append((target, *await self._open(target, overdue)))
            except (StreamClosed, PeerRefusedError) as error:
                failures[target] = error
            return target not in failures

        try:
            await dial_until_open(targets, dial)
            if opened:
                target, channel, stream = opened.pop()
                self._address, self._announced = str(target), target.announced
                return channel, stream
            # An error at one of the Gateway's own addresses is the best one to report.
            target = next((each for each in reversed(targets) if each.announced is None), targets[0])
            self._address = str(target)
            raise failures[target]
        finally:
            failures.clear()  # the errors would form a reference cycle with this frame (D61)
            for _, unused, _ in opened:
                await unused.close()

    async def _open(
        self, target: Target, overdue: Callable[[], None] = lambda: None
    ) -> tuple[Channel, ClientStream]:
        """Open the data stream at *target*. If that succeeds, the caller must close the channel."""
        channel = self._parts.connect(target.host, target.port)
        try:
            async with self._parts.syncs.dialling():
                timer = asyncio.get_running_loop().call_later(_OVERDUE_SECONDS, overdue)
                try:
                    stream = await self._parts.open(channel, self._remote, self._hello)
                finally:
                    timer.cancel()
            if target.announced is None:
                self._shown = stream.certificate
            check_certificate(self._remote, stream.certificate)
        except BaseException:
            await channel.close()
            raise
        return channel, stream

    async def _run_connection(self, channel: Channel, stream: ClientStream) -> None:
        heartbeat_stream = await channel.open(HEARTBEAT_METHOD, self._hello.metadata())
        session = PeerSession(self._hello, self._parts.namespace, self._importer.resume_state(self._key))
        heartbeats = HeartbeatClient(self._clock.monotonic(), self._parts.rules)
        self._first_answer = self._last_alive = 0.0
        self._accepted = False
        self._issuer = "" if stream.certificate is None else stream.certificate.issuer_key_sha256
        closed = self._importer.connection_opened(self._key, self._issuer)
        self._table.report(self._row, PeerEvent.OPENED)
        self._was_connected = True
        self._log.info("peer_connected", target=self._address)
        # If several tasks fail at once, the error of the earliest task in this list is reported. The data
        # stream comes first because its errors are the clearest.
        self._tasks = [
            asyncio.ensure_future(self._import(stream, session, heartbeats)),
            asyncio.ensure_future(self._send_heartbeats(heartbeat_stream, heartbeats, session)),
            asyncio.ensure_future(self._receive_heartbeats(heartbeat_stream, heartbeats)),
        ]
        if self._announced is not None:
            self._tasks.append(asyncio.ensure_future(self._return_to_gateway()))
        try:
            await first_of(self._tasks)
        finally:
            self._tasks = []  # ended tasks would keep the whole session in memory
            if self._parts.discovery is not None:
                self._parts.discovery.gone(self._key)
            closed(self._clock.time())
            self._update_traffic(session, heartbeats)
        raise _LostError

    async def _import(self, stream: ClientStream, session: PeerSession, heartbeats: HeartbeatClient) -> None:
        bucket = TokenBucket(PEER_CHANGES.value, PEER_CHANGES.value, self._clock.monotonic())
        await run_in_turns(session.prepare())
        for request in session.open():
            await stream.send(request)
        while (message := await stream.receive()) is not None:
            was_in_sync, is_large = session.in_sync, len(message) >= _LARGE_MESSAGE
            if was_in_sync and not is_large:
                await self._join_round()
            async with self._parts.syncs.importing() if is_large else nullcontext():
                delivery = await run_in_turns(session.receive(message))
                refused = await self._put(delivery)
            settled = session.settle(delivery, refused)
            await self._remove(delivery.type_url, (*delivery.removed, *settled.swept))
            if refused:
                self._log.warning(
                    "peer_resources_refused",
                    type=delivery.type_url,
                    refused=len(refused),
                    first=next(iter(refused.items())),
                )
            if settled.synced and delivery.type_url == PEER_INFO:
                self._importer.check_peer(self._key)
                self._accepted = True
                self._row.refused = None
                self._importer.histories.answered_control(self._remote, self._answers())
                if self._last_alive:
                    self._importer.heartbeat(self._key, self._last_alive)
                # Only now, or a peer that has just answered would be reported as expired once more.
                self._importer.set_barred(self._key, barred=False)
            if settled.synced and session.in_sync:
                self._importer.mark_synced(self._key)
                self._table.report(self._row, PeerEvent.SYNCED)
                if not was_in_sync:
                    services = self._importer.counts(self._key).services
                    self._log.info("peer_synced", target=self._address, services=services)
            self._update_traffic(session, heartbeats)
            for request in settled.requests:
                await stream.send(request)
            if self._accepted and delivery.type_url == PEER_INFO:
                for request in (*self._ask_for_members(session), *self._ask_for_view(session)):
                    await stream.send(request)
            if was_in_sync:
                await self._limit_rate(bucket, len(delivery.puts) + len(delivery.removed))
            del message, delivery  # free their memory now, because the next message may come hours later

    async def _join_round(self) -> None:
        if self._parts.rounds.must_wait(self._clock.monotonic() - self._last_message):
            await self._parts.rounds.wait()
            self._pending = 0  # earlier rounds are derived, so `_reserve` need not wait for them
        self._last_message = self._clock.monotonic()

    async def _limit_rate(self, bucket: TokenBucket, changes: int) -> None:
        now = self._clock.monotonic()
        bucket.take(now, changes)
        if wait := bucket.wait(now, 0):
            hit(PEER_CHANGES)
            await asyncio.sleep(wait)

    def _ask_for_members(self, session: PeerSession) -> list[bytes]:
        info, discovery = self._importer.counts(self._key).info, self._parts.discovery
        if discovery is None or info is None or CAPABILITY not in info.capabilities:
            return []
        return session.follow(MEMBER) if discovery.connected(self._key) else []

    def _ask_for_view(self, session: PeerSession) -> list[bytes]:
        info = self._importer.counts(self._key).info
        return session.follow(VIEW) if info is not None and VIEW_CAPABILITY in info.capabilities else []

    def _answers(self) -> Answers:
        """Return which announced address answered, and which addresses of the Gateway did not.

        The result is empty if the connection uses an address of the Gateway.
        """
        if self._announced is None:
            return Answers()
        silent = (host_port(address, self._remote.port) for address in self._remote.addresses)
        return Answers((self._announced,), tuple(silent))

    async def _return_to_gateway(self) -> None:
        """Wait until an address of the Gateway answers again. Returning ends the present connection."""
        while True:
            await asyncio.sleep(_RETURN_SECONDS)
            with suppress(OSError):  # raised if none of the peer's host names can be resolved
                for target in await self.targets.find():
                    if target.announced is None and await self._answers_at(target):
                        return

    async def _answers_at(self, target: Target) -> bool:
        if str(target) == self.targets.refused:
            return False
        try:
            channel, _ = await self._open(target)
        except StreamClosed, PeerRefusedError:
            return False
        await channel.close()
        return True

    async def _put(self, delivery: Delivery) -> dict[str, str]:
        refused: dict[str, str] = {}
        for start in range(0, len(delivery.puts), IMPORT_BATCH):
            batch = delivery.puts[start : start + IMPORT_BATCH]
            await self._reserve(len(batch))
            refused |= self._importer.put(self._key, delivery.type_url, batch)
        return refused

    async def _remove(self, type_url: str, names: Sequence[str]) -> None:
        for start in range(0, len(names), IMPORT_BATCH):
            batch = names[start : start + IMPORT_BATCH]
            await self._reserve(len(batch))
            self._importer.remove(self._key, type_url, batch)

    async def _reserve(self, changes: int) -> None:
        if self._pending + changes > IMPORT_BATCH:
            self._pending = 0
            await self._parts.derived()
            await self._work.pause()  # there may have been nothing to derive
        self._pending += changes

    async def _send_heartbeats(
        self, stream: ClientStream, heartbeats: HeartbeatClient, session: PeerSession
    ) -> None:
        while True:
            now = self._clock.monotonic()
            if heartbeats.silent(now):
                raise _LostError(f"no heartbeat for {self._parts.rules.stale_after:g} seconds")
            message = heartbeats.due(now)
            if message is not None:
                # `send` blocks if the peer does not read. Use a timeout to notice a silent peer in time.
                try:
                    async with asyncio.timeout(heartbeats.wait(now)):
                        await stream.send(message)
                except TimeoutError:
                    continue
            self._update_traffic(session, heartbeats)
            await asyncio.sleep(heartbeats.wait(self._clock.monotonic()))

    async def _receive_heartbeats(self, stream: ClientStream, heartbeats: HeartbeatClient) -> None:
        totals = None
        while (message := await stream.receive()) is not None:
            now = self._clock.monotonic()
            # Use the time when we sent the heartbeat, because the answer may have waited in a buffer while
            # this process was paused.
            round_trip = heartbeats.receive(message, now)
            self._last_alive = self._clock.time() - round_trip
            totals = totals_in(message, self._last_alive) or totals
            # Count heartbeats only after PeerInfo is accepted. Before that, the answers could come from a
            # different cluster at the peer's address.
            if self._accepted:
                self._importer.heartbeat(self._key, self._last_alive)
                self._row.totals = totals
            # A connection counts as healthy once it has lasted for about one heartbeat interval.
            if not self._first_answer:
                self._first_answer = now
            elif now - self._first_answer >= self._parts.rules.interval / 2 and self._row.attempts:
                self._backoff.reset()
                self._row.attempts, self._row.next_attempt = 0, 0.0

    def _update_traffic(self, session: PeerSession, heartbeats: HeartbeatClient) -> None:
        self._row.traffic = PeerTraffic(
            address=self._address,
            received_bytes=session.received_bytes,
            sent_bytes=session.sent_bytes,
            round_trip=heartbeats.round_trip,
            epoch=session.epoch,
            issuer=self._issuer,
        )
