"""Lets imports outlive the Pod: reads their snapshot at the start, and keeps it up to date (decision D56)."""

import asyncio
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress

import structlog

from peerd.kube.lease import Permit, while_held
from peerd.limits import SNAPSHOT_BYTES, SNAPSHOT_PAUSE_S, hit
from peerd.model.clock import Clock
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import RemotePeer
from peerd.model.kube.meta import ObjectKey
from peerd.model.problems.process import SnapshotProblem
from peerd.model.resource import DecodeError
from peerd.model.retry import TokenBucket
from peerd.peering.core.importer import Importer
from peerd.peering.core.imports import HeldPeer
from peerd.peering.core.snapshot import Planner, Snapshot, decode_snapshot, encode_snapshot
from peerd.publish.snapshot_stores import OvertakenError, SnapshotStore, StoreError
from peerd.transport.tasks import Slice, run_in_turns

log = structlog.get_logger("peerd.imports")

_FIELD = "(snapshot of imports)"
_TICK = 2.0  # seconds between two looks at the imports
_LOOK = 60.0  # seconds between two looks at the stored snapshot, if the imports do not change
_BURST = 6
_RESERVE = 2  # the part of `_BURST` that only the loss of a peer may use
_SAVE_SECONDS = 30.0
_LAST_SAVE_SECONDS = 2.0


class ImportSnapshots:
    """Call `restore` before the importer knows its links, then `run`, and `save_last` after the links end.

    Only a replica with *permit* writes. *report* receives the present problems. They name the object *about*,
    unless they concern one link.
    """

    def __init__(
        self,
        store: SnapshotStore,
        importer: Importer,
        *,
        permit: Permit,
        clock: Clock,
        about: str,
        report: Callable[[Iterable[Diagnostic]], None],
    ) -> None:
        self._store = store
        self._importer = importer
        self._permit = permit
        self._clock = clock
        self._about = about
        self._report = report
        self._planner = Planner(importer.held, store.limit.value)
        self._saving = asyncio.Lock()
        self._running = False

    async def restore(self, links: Mapping[ObjectKey, RemotePeer]) -> list[ObjectKey]:
        """Offer the snapshot to the importer, and return the links whose imports it took.

        Like the sources, this waits for an API server that does not answer.
        """
        snapshot: Snapshot = {}
        while links:
            try:
                async with asyncio.timeout(_SAVE_SECONDS):
                    snapshot = await self._read()
            except TimeoutError:
                log.warning("imports_not_restored", reason="reading the snapshot takes too long")
            except StoreError as error:
                log.warning("imports_not_restored", reason=str(error))
                if error.passing:
                    await asyncio.sleep(_TICK)
                    continue
            break
        restored, work = [], Slice()
        for key, entry in snapshot.items():
            now = self._clock.time()
            try:
                if entry.is_for(links.get(key), now) and self._importer.offer(entry.stored(now), links[key]):
                    restored.append(key)
            except DecodeError as error:
                log.warning("imports_not_restored", reason=str(error))
            await work.pause()
        if restored:
            log.info("imports_restored", peers=len(restored))
        return restored

    async def run(self) -> None:
        """Save the imports after changes, at a limited rate, until cancelled."""
        self._running = True
        bucket = TokenBucket(1 / SNAPSHOT_PAUSE_S.value, _BURST, self._clock.monotonic())
        saved: dict[ObjectKey, object] = {}
        next_look = 0.0
        while True:
            await asyncio.sleep(_TICK)
            now = self._clock.monotonic()
            if self._permit.remaining() <= 0:
                next_look = 0.0
                self._report(())
                continue
            peers = [peer for key in self._importer.links() if (peer := self._importer.held(key))]
            marks = {peer.remote.key: _mark(peer) for peer in peers}
            if marks == saved and now < next_look:
                continue
            # The imports of a lost peer matter most, because nobody can fetch them again.
            lost = any(
                not peer.connected and marks[peer.remote.key] != saved.get(peer.remote.key) for peer in peers
            )
            if bucket.wait(now, 1 if lost else 1 + _RESERVE):
                hit(SNAPSHOT_PAUSE_S)
                continue
            bucket.take(now)
            if await self._save(_SAVE_SECONDS):
                saved, next_look = marks, now + _LOOK

    async def save_last(self) -> None:
        if self._running and self._permit.remaining() > 0:
            await self._save(_LAST_SAVE_SECONDS)

    async def _save(self, seconds: float) -> bool:
        try:
            async with while_held(self._permit, seconds), self._saving:
                while True:
                    with suppress(OvertakenError):
                        await self._merge()
                        return True
                    await asyncio.sleep(_TICK / 10)
        except TimeoutError:
            if self._permit.remaining() <= 0:
                return False  # as after a pause of this process; the next holder of the Lease saves
            error = StoreError(f"it was not written within {seconds:g} s", "peerd tries again")
        except StoreError as failure:
            error = failure
        if self._importer.links():
            self._report([SnapshotProblem.SnapshotNotSaved(self._about, _FIELD, error, error.fix)])
        return False

    async def _merge(self) -> None:
        before = await self._read()
        plan = await run_in_turns(self._planner.plan(self._importer.links(), before, self._clock.time()))
        if plan.worth_writing:
            await self._store.write(encode_snapshot(plan.snapshot))
        if plan.left_out:
            hit(self._store.limit)
        self._report(map(self._too_large, plan.left_out))

    async def _read(self) -> Snapshot:
        raw = await self._store.read()
        try:
            return {} if raw is None else decode_snapshot(raw)
        except DecodeError as error:
            log.warning("imports_snapshot_unreadable", reason=str(error))
            return {}

    def _too_large(self, link: ObjectKey) -> Diagnostic:
        limit = self._store.limit
        fix = "import fewer services from this peer"
        if limit is SNAPSHOT_BYTES:
            fix = "give peerd a volume: set imports.existingClaim in the chart, or --snapshot-dir"
        return SnapshotProblem.SnapshotTooLarge(f"Gateway/{link}", _FIELD, limit.value // 1024, fix)


def _mark(peer: HeldPeer) -> object:
    """Return a value that changes when the peer's entry may need a write."""
    heartbeat = None if peer.connected else peer.last_heartbeat
    return peer.edition, peer.whole, peer.history, peer.origin, peer.remote.created, heartbeat
