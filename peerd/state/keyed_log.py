"""Durable maps in a journal, for large state that is read only at startup.

The log counts outdated records to decide when to compact. It does not keep the values in memory, so the
caller must say whether a new value replaces an old one. Each value has a name, and each name belongs to a
group. A whole group can be deleted at once. `Table` is a log without groups.
"""

import asyncio
from collections.abc import Callable, Generator
from itertools import islice
from pathlib import Path

import msgspec

from peerd.model.steps import run_to_end
from peerd.state.journal import DISK, Disk, Journal, Rewrite, StateError, failed

_COMPACT_AT = 256 * 1024
"""A journal smaller than this is never compacted: rewriting it would cost more than reading it."""
_RETRY_SECONDS = 5.0
_SLICE = 200
"""Compaction lets other tasks run after each slice of this many records. A slice takes about 1 ms."""

# A record is (group, name, value). A value of None deletes the name; a name of None deletes the whole group.
_Record = tuple[str, str | None, bytes | None]
_DECODER = msgspec.msgpack.Decoder(_Record)
_UNGROUPED = msgspec.msgpack.Decoder(tuple[str, bytes | None])


class KeyedLog:
    """A durable map that can be loaded only once, at startup. Changes are on disk after `flush`.

    If a flush fails, its changes are written by the next flush. If *groups* is false, all names are in the
    group "", and records have no group field.

    Raises StateError: the journal cannot be opened or is corrupt.
    """

    def __init__(self, path: Path, *, groups: bool = True, disk: Disk = DISK) -> None:
        self._groups = groups
        self._journal = Journal(path, disk)
        self._pending: dict[tuple[str, str | None], bytes | None] = {}
        self._records = 0
        self._superseded = 0  # how many of the records are outdated
        self._compact_at = _COMPACT_AT
        self._loaded: dict[str, dict[str, bytes]] = {}
        try:
            for record in self._journal.take():
                self._apply(self._decode(record))
        except msgspec.DecodeError as error:
            self._journal.close()
            raise StateError(path, f"holds a record of another kind ({error})", "move it away") from error

    @property
    def path(self) -> Path:
        return self._journal.path

    @property
    def size(self) -> int:
        return self._journal.size

    @property
    def dirty(self) -> bool:
        return bool(self._pending)

    def load(self) -> dict[str, dict[str, bytes]]:
        """Return the values read at startup, keyed by group and then by name. Later calls return nothing."""
        loaded, self._loaded = self._loaded, {}
        return loaded

    def put(self, group: str, name: str, value: bytes, *, replaces: bool) -> None:
        """Store a value. *replaces* says whether the name already had a value."""
        self._change(group, name, value)
        self._superseded += replaces

    def delete(self, group: str, name: str) -> None:
        """Delete a name that had a value."""
        self._change(group, name, None)
        self._superseded += 2  # the old value and the deletion record are both outdated

    def forget(self, group: str, held: int) -> None:
        """Delete a group. *held* is the number of names that were in the group."""
        for key in [key for key in self._pending if key[0] == group]:
            del self._pending[key]
        self._pending[group, None] = None
        self._superseded += held + 1

    def flush(self, *, sync: bool = True, at_most: int | None = None) -> None:
        """Write the changes since the last flush, or only the first *at_most* of them.

        Raises StateError: nothing was written; the changes stay pending.
        """
        if not self._pending:
            return
        changes = [(group, name, value) for (group, name), value in islice(self._pending.items(), at_most)]
        records = changes if self._groups else [change[1:] for change in changes]
        self._journal.append(map(msgspec.msgpack.encode, records), sync=sync)
        self._records += len(changes)
        if len(changes) == len(self._pending):
            self._pending.clear()
        else:
            for group, name, _ in changes:
                del self._pending[group, name]

    @property
    def mostly_history(self) -> bool:
        """Whether more than half of the records on disk are outdated, so that compaction is worthwhile."""
        return self._journal.size > self._compact_at and 2 * self._superseded > self._records

    def compacting(self) -> Generator[None, None, Rewrite]:
        """Write a compacted copy of the journal, in slices. `flush` still works meanwhile.

        The caller must sync and finish the returned Rewrite before starting another compaction.

        Raises StateError: the copy cannot be written. Nothing is lost, and `mostly_history` is false until
        the journal has doubled in size.
        """
        self._compact_at = max(_COMPACT_AT, 2 * self._journal.size)
        draft, records_at_start = Rewrite(self._journal), self._records
        try:
            live = yield from self._copy_live(draft, self._journal.size)
        except BaseException:
            draft.abandon()
            raise

        def finished() -> None:
            late = self._records - records_at_start  # these were written while the compaction ran
            self._records, self._superseded = live + late, min(late, self._superseded)
            self._compact_at = _COMPACT_AT

        draft.finished = finished
        return draft

    def _copy_live(self, draft: Rewrite, end: int) -> Generator[None, None, int]:
        """Find the last record of each name before the offset *end*. Copy these records, and count them."""
        last: dict[str, dict[str, int]] = {}  # group -> name -> position
        for count, (place, record) in enumerate(self._journal.scan(end)):
            group, name, value = self._decode(record)
            if name is None:
                last.pop(group, None)
            elif value is None:
                last.get(group, {}).pop(name, None)
            else:
                last.setdefault(group, {})[name] = place
            if count % _SLICE == 0:
                yield
        kept = {place for names in last.values() for place in names.values()}
        del last
        batch: list[bytes] = []
        for count, (place, record) in enumerate(self._journal.scan(end)):
            if place in kept:
                batch.append(record)
            if count % _SLICE == 0:
                draft.add(batch)
                batch = []
                yield
        draft.add(batch)
        return len(kept)

    def compact(self) -> bool:
        """Compact at once. Return whether the compaction succeeded; a failure loses no data."""
        try:
            compaction = run_to_end(self.compacting())
            compaction.sync()
            compaction.finish()
        except StateError:
            return False
        return True

    def _decode(self, record: bytes) -> _Record:
        return _DECODER.decode(record) if self._groups else ("", *_UNGROUPED.decode(record))

    def close(self) -> None:
        self._journal.close()

    def _change(self, group: str, name: str, value: bytes | None) -> None:
        # Put the change at the end of the queue, even if this name already has a pending change. The new
        # change must be written after any pending deletion of the whole group.
        self._pending.pop((group, name), None)
        self._pending[group, name] = value

    def _apply(self, record: _Record) -> None:
        group, name, value = record
        self._records += 1
        names = self._loaded.get(group)
        if name is None:
            self._superseded += 1 + len(self._loaded.pop(group, ()))
        elif value is not None:
            names = self._loaded.setdefault(group, {})
            self._superseded += name in names
            names[name] = value
        elif names is not None and names.pop(name, None) is not None:
            self._superseded += 2
        else:
            self._superseded += 1


class Table:
    """A durable map that can be loaded only once, at startup. The caller keeps the values in memory.

    Changes are on disk after `flush`. If a flush fails, its changes are written by the next flush.

    Raises StateError: the journal cannot be opened or is corrupt.
    """

    def __init__(self, path: Path, disk: Disk = DISK) -> None:
        self._log = KeyedLog(path, groups=False, disk=disk)
        self._disk = disk
        # The file is new or was replaced, so its directory entry may not be on disk yet.
        self._moved = True

    @property
    def path(self) -> Path:
        return self._log.path

    @property
    def dirty(self) -> bool:
        return self._log.dirty

    def load(self) -> dict[str, bytes]:
        """Return the content that the table had when it was opened. A second call returns nothing."""
        return self._log.load().get("", {})

    def put(self, name: str, value: bytes, *, replaces: bool) -> None:
        """Store a value. *replaces* says whether the name already had a value."""
        self._log.put("", name, value, replaces=replaces)

    def delete(self, name: str) -> None:
        """Delete *name*, which must have a value."""
        self._log.delete("", name)

    def flush(self, *, sync: bool = True) -> None:
        """Write the changes since the last flush, and compact the file if most records are outdated.

        Raises StateError: if `dirty` is still true, nothing was written and the changes stay pending.
        Otherwise the changes are written, but a crash of the machine before the next flush may lose them.
        """
        self._log.flush(sync=sync)
        if self._log.mostly_history:
            self._moved = self._log.compact() or self._moved
        if self._moved and self._log.size:
            try:
                self._disk.sync_names(self.path.parent)
            except OSError as error:
                raise failed(self.path, "cannot be written", error, "make it writable") from error
            self._moved = False

    async def flush_until_written(self, report: Callable[[StateError], None]) -> None:
        """Flush in another thread. After a failure, pass the error to *report* and try again."""
        while self.dirty:
            try:
                await asyncio.to_thread(self.flush)
            except StateError as error:
                report(error)
                await asyncio.sleep(_RETRY_SECONDS)

    def close(self) -> None:
        self._log.close()
