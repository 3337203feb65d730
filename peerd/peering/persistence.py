"""Stores imports in the state directory, with a delay of at most 5 s (decision D22).

Each resource is written as the peer sent it. A later version of peerd can then read the resources that it
understands, and ask the peer for the rest. The file is an append-only log. It is read only at the start, and
its contents are not kept in memory.
"""

import asyncio
from collections.abc import Callable, Generator
from pathlib import Path

import msgspec
import structlog

from peerd.model.federation import GatewayHistory
from peerd.model.kube.meta import ObjectKey
from peerd.peering.core.storage import ImportStorage, Origin, StoredPeer, StoredResource
from peerd.state.journal import DISK, Disk, StateError
from peerd.state.keyed_log import KeyedLog
from peerd.transport.tasks import run_in_turns

log = structlog.get_logger(__name__)

LAG = 5.0  # seconds
# This must be less than the 15 s heartbeat interval. Otherwise all peers would seem stale after a restart.
_HEARTBEAT_EVERY = 10.0
# Resources per write. One write takes about a millisecond. The first sync with many peers can bring 100,000
# resources.
_WRITE_BATCH = 200

# Names of entries in the log. A resource's entry is named `<type>\0<name>`.
_HEARTBEAT = "heartbeat"
_COMPLETE = "complete"
# These names have the same form as the name of a resource's entry. So an older version of peerd treats such
# an entry as a resource of an unknown type. It skips the entry, and still reads all others.
_HISTORY = "gateway\0history"
_ORIGIN = "peer\0origin"


class ImportJournal(ImportStorage):
    """Stores imports in the file *path*. `run` writes in the background; `close` writes what remains.

    Raises:
        StateError: the file cannot be opened or is corrupt.
    """

    def __init__(self, path: Path, disk: Disk = DISK) -> None:
        self._log = KeyedLog(path, disk=disk)
        self._heartbeats: dict[ObjectKey, float] = {}
        self._notes: set[tuple[ObjectKey, str]] = set()  # the stored entries _COMPLETE, _HISTORY and _ORIGIN
        self._failing = False
        self._dirty = asyncio.Event()

    def load(self) -> list[StoredPeer]:
        """Return the imports that the previous run of peerd stored. Call it once."""
        peers: list[StoredPeer] = []
        for group, entries in sorted(self._log.load().items()):
            namespace, _, gateway = group.partition("/")
            key = ObjectKey(namespace, gateway)
            resources: list[StoredResource] = []
            history, origin = GatewayHistory(), None
            for name, value in entries.items():
                if name == _HEARTBEAT:
                    self._heartbeats[key] = msgspec.msgpack.decode(value, type=float)
                elif name == _COMPLETE:
                    self._notes.add((key, name))
                elif name == _HISTORY:
                    self._notes.add((key, name))
                    history = _decode_note(value, GatewayHistory) or history
                elif name == _ORIGIN:
                    self._notes.add((key, name))
                    origin = _decode_note(value, Origin)
                else:
                    type_url, _, resource = name.partition("\0")
                    version, payload = msgspec.msgpack.decode(value, type=tuple[str, bytes])
                    resources.append(StoredResource(key, type_url, resource, version, payload))
            heartbeat, complete = self._heartbeats.get(key, 0.0), _COMPLETE in entries
            peers.append(StoredPeer(key, heartbeat, tuple(resources), complete, history, origin))
        return peers

    def put(self, resource: StoredResource, *, replaces: bool) -> None:
        value = msgspec.msgpack.encode((resource.version, resource.payload))
        name = _log_name(resource.type_url, resource.name)
        self._log.put(str(resource.peer), name, value, replaces=replaces)
        self._dirty.set()

    def delete(self, peer: ObjectKey, type_url: str, name: str) -> None:
        self._log.delete(str(peer), _log_name(type_url, name))
        self._dirty.set()

    def set_heartbeat(self, peer: ObjectKey, at: float) -> None:
        previous = self._heartbeats.get(peer)
        if previous is not None and 0 <= at - previous < _HEARTBEAT_EVERY:
            return
        self._heartbeats[peer] = at
        self._log.put(str(peer), _HEARTBEAT, msgspec.msgpack.encode(at), replaces=previous is not None)
        self._dirty.set()

    def set_complete(self, peer: ObjectKey, *, complete: bool) -> None:
        if complete is ((peer, _COMPLETE) in self._notes):
            return
        if complete:
            self._notes.add((peer, _COMPLETE))
            self._log.put(str(peer), _COMPLETE, b"", replaces=False)
        else:
            self._notes.discard((peer, _COMPLETE))
            self._log.delete(str(peer), _COMPLETE)
        self._dirty.set()

    def set_history(self, peer: ObjectKey, history: GatewayHistory) -> None:
        self._put_note(peer, _HISTORY, history)

    def set_origin(self, peer: ObjectKey, origin: Origin) -> None:
        self._put_note(peer, _ORIGIN, origin)

    def _put_note(self, peer: ObjectKey, name: str, note: object) -> None:
        value = msgspec.msgpack.encode(("", msgspec.msgpack.encode(note)))
        self._log.put(str(peer), name, value, replaces=(peer, name) in self._notes)
        self._notes.add((peer, name))
        self._dirty.set()

    def forget(self, peer: ObjectKey, resources: int) -> None:
        heartbeats = self._heartbeats.pop(peer, None) is not None
        notes = self._notes & {(peer, name) for name in (_COMPLETE, _HISTORY, _ORIGIN)}
        self._notes -= notes
        self._log.forget(str(peer), resources + heartbeats + len(notes))
        self._dirty.set()

    async def run(self) -> None:
        """Write changes in batches, until cancelled."""
        while True:
            await self._dirty.wait()
            await asyncio.sleep(LAG / 2)
            self._dirty.clear()
            await run_in_turns(self._flushing())
            if self._log.mostly_history:
                await self._compact()

    def flush(self, *, sync: bool = True, at_most: int | None = None) -> bool:
        """Write now, and return whether that worked. A failure is logged once, and `run` tries again."""
        try:
            self._log.flush(sync=sync, at_most=at_most)
        except StateError as error:
            if not self._failing:
                # A full disk is not a bug: log the reason without a traceback.
                log.error("imports_not_kept", reason=str(error))  # noqa: TRY400
            self._failing = True
            self._dirty.set()
        else:
            if self._failing:
                log.info("imports_kept_again")
            self._failing = False
        return not self._failing

    def _flushing(self) -> Generator[None]:
        while self.flush(sync=False, at_most=_WRITE_BATCH) and self._log.dirty:
            yield

    def close(self) -> None:
        self.flush()
        self._log.close()

    async def _compact(self) -> None:
        """Compacting 200,000 records takes a second. So work in steps, and wait for the disk in a thread."""
        try:
            compaction = await run_in_turns(self._log.compacting())
            try:
                await _run_in_thread(compaction.sync)
                compaction.finish()
            finally:
                compaction.abandon()
        except StateError as error:
            log.warning("imports_not_compacted", reason=str(error))


async def _run_in_thread(work: Callable[[], None]) -> None:
    """Wait for the thread even when cancelled, because the caller then closes the file that *work* uses."""
    running = asyncio.ensure_future(asyncio.to_thread(work))
    try:
        await asyncio.shield(running)
    except asyncio.CancelledError:
        await asyncio.wait({running})
        raise


def _log_name(type_url: str, name: str) -> str:
    return f"{type_url}\0{name}"


def _decode_note[T](value: bytes, kind: type[T]) -> T | None:
    """Return None if a newer peerd stored the note in another format."""
    _, payload = msgspec.msgpack.decode(value, type=tuple[str, bytes])
    try:
        return msgspec.msgpack.decode(payload, type=kind)
    except msgspec.DecodeError:
        return None
