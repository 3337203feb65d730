"""An append-only file of records with checksums (decision D22).

The file starts with one line (`_MAGIC`). Each record then consists of a 16-byte header and the payload.
Numbers are little-endian. The header has the payload's length (u32), the xxh32 of that length (u32) and
the xxh64 of the payload (u64). The length has its own checksum, so that a damaged length is not mistaken for
an incomplete record.

A crash can leave a *torn tail*: a last record that is incomplete, or that has a wrong checksum and is
followed only by zeros. The torn tail is ignored when the file is opened, and cut off before the next write.
Any other wrong checksum means that the file is corrupt. peerd then refuses to start, because cutting the file
there would lose durable records.
"""

import errno
import os
import struct
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import BinaryIO

import xxhash

_FULL = {errno.ENOSPC, errno.EDQUOT}


class StateError(Exception):
    """The state directory cannot be read or written. The message has the path, the reason and the fix."""

    def __init__(self, path: Path, message: str, fix: str) -> None:
        super().__init__(f"{path}: {message}; {fix}")


def failed(path: Path, doing: str, error: OSError, fix: str) -> StateError:
    """Return the error for a failed operation. *doing* says what went wrong, such as "cannot be opened"."""
    if error.errno in _FULL:
        fix = "free some space on its disk"
    return StateError(path, f"{doing}: {error.strerror or error}", fix)


class Disk:
    """The file operations of a journal; tests replace them. All except `close` raise OSError."""

    def open(self, path: Path, flags: int = 0) -> int:
        return os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | flags, 0o600)

    def write(self, descriptor: int, data: bytes, place: int) -> None:
        """Write all of *data* at the offset *place*. The data is not durable until `sync` is called."""
        view = memoryview(data)
        while view:
            written = os.pwrite(descriptor, view, place)
            view, place = view[written:], place + written

    def cut(self, descriptor: int, size: int) -> None:
        os.ftruncate(descriptor, size)

    def sync(self, descriptor: int) -> None:
        """Wait until the written data is on disk; this may take a long time."""
        os.fsync(descriptor)

    def sync_names(self, directory: Path) -> None:
        """Write the entries of *directory* to disk, so that new files survive a power loss."""
        descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)

    def close(self, descriptor: int) -> None:
        os.close(descriptor)


DISK = Disk()


_MAGIC = b"peerd-journal 1\n"
_HEADER = struct.Struct("<IIQ")
_LENGTH = struct.Struct("<I")
_CHECKED = 2 * _LENGTH.size  # the header bytes that hold the length and its checksum


class Journal:
    """One journal file. Only one process may use it (see `StateLock`).

    After a failed write, everything after the last good record is cut off. This happens at once, or else
    before the next write. So when the disk is full, only the records of the failed write are lost.

    Raises StateError: the file cannot be opened, is not a journal, or is corrupt.
    """

    def __init__(self, path: Path, disk: Disk = DISK) -> None:
        self.path = path
        self.disk = disk
        self.torn = 0
        """The size in bytes of the torn tail that was found when the file was opened."""
        self._loaded: list[bytes] = []
        try:
            self._descriptor = disk.open(path)
        except OSError as error:
            raise failed(path, "cannot be opened", error, "make it writable") from error
        try:
            self._end = self._load()
        except BaseException:
            disk.close(self._descriptor)
            raise
        self._clean = self.torn == 0

    def take(self) -> list[bytes]:
        """Return the records that the file had when it was opened. A second call returns none."""
        loaded, self._loaded = self._loaded, []
        return loaded

    @property
    def size(self) -> int:
        """The size of the file in bytes, up to the end of its last complete record."""
        return self._end

    def append(self, records: Iterable[bytes], *, sync: bool = True) -> None:
        """Append *records*. If *sync* is true, they survive a crash of the machine.

        Raises StateError: nothing was appended; the journal is unchanged.
        """
        data = b"".join(map(_frame, records))
        try:
            if not self._clean:
                self.disk.cut(self._descriptor, self._end)
                self._clean = True
            if not data:
                return
            head = _MAGIC if self._end == 0 else b""
            self._clean = False
            self.disk.write(self._descriptor, head + data, self._end)
            if sync:
                self.disk.sync(self._descriptor)
        except OSError as error:
            # Truncate now. The failed write may have left complete records, which would look durable after a
            # restart.
            with suppress(OSError):
                self.disk.cut(self._descriptor, self._end)
                self._clean = True
            raise failed(self.path, "cannot be written", error, "make it writable") from error
        self._end += len(head) + len(data)
        self._clean = True

    def scan(self, end: int) -> Iterator[tuple[int, bytes]]:
        """Read the file up to the offset *end*, and yield each record with its offset.

        Raises StateError: a record cannot be read, or is damaged.
        """
        place = len(_MAGIC)
        with self._reading(place) as file:
            while place < end:
                header = file.read(_HEADER.size)
                length = min(int.from_bytes(header[: _LENGTH.size], "little"), end - place)
                record = _record(header + file.read(length), 0)
                if not isinstance(record, bytes):
                    fix = "check whether another program writes to it, then restart peerd"
                    raise StateError(self.path, f"is damaged at byte {place}", fix)
                yield place, record
                place += _HEADER.size + length

    def adopt(self, descriptor: int, end: int) -> None:
        """Switch to the new file. `Rewrite` calls this after it has replaced the old file."""
        self.disk.close(self._descriptor)
        self._descriptor, self._end, self._clean = descriptor, end, True

    def close(self) -> None:
        if self._descriptor >= 0:
            self.disk.close(self._descriptor)
            self._descriptor = -1

    def raw(self, start: int) -> bytes:
        with self._reading(start) as file:
            return file.read(max(0, self._end - start))

    @contextmanager
    def _reading(self, place: int) -> Iterator[BinaryIO]:
        try:
            with os.fdopen(self._descriptor, "rb", closefd=False) as file:
                file.seek(place)
                yield file
        except OSError as error:
            raise failed(self.path, "cannot be read", error, "make it readable") from error

    def _load(self) -> int:
        """Read all records and set `torn`; return where the last complete record ends."""
        with self._reading(0) as file:
            data = file.read()
        if not data.startswith(_MAGIC):
            if _MAGIC.startswith(data.rstrip(b"\0")):
                self.torn = len(data)
                return 0
            raise StateError(self.path, "is not a journal of peerd", "move it away to start without it")
        position = len(_MAGIC)
        while position < len(data):
            record = _record(data, position)
            if record is None:
                self.torn = len(data) - position
                break
            if isinstance(record, str):
                raise StateError(
                    self.path,
                    f"is corrupt at byte {position} ({record}); {len(self._loaded)} good records precede it",
                    "restore it from a backup, or move it away to start without its data",
                )
            self._loaded.append(record)
            position += _HEADER.size + len(record)
        return position


class Rewrite:
    """Writes new content for a journal into a second file, while the journal still accepts records.

    Call `add` for each part, then `sync`, then `finish`. `finish` copies the records that were appended
    meanwhile, and replaces the file atomically: after a crash either the old or the new file is complete. If
    any step fails, the journal is unchanged and the second file is deleted.

    Raises StateError: the second file cannot be written.
    """

    def __init__(self, journal: Journal) -> None:
        self.finished: Callable[[], None] = lambda: None
        """Is called when the new file has replaced the old one."""
        self._journal = journal
        self._disk = journal.disk
        self._path = journal.path.with_name(f".{journal.path.name}.new")
        self._start = journal.size or len(_MAGIC)  # `finish` copies the records after this offset
        self._descriptor = -1
        self._end = len(_MAGIC)
        with self._abandoning():
            self._descriptor = self._disk.open(self._path, os.O_TRUNC)
            self._disk.write(self._descriptor, _MAGIC, 0)

    def add(self, records: Iterable[bytes]) -> None:
        data = b"".join(map(_frame, records))
        with self._abandoning():
            self._disk.write(self._descriptor, data, self._end)
        self._end += len(data)

    def sync(self) -> None:
        """Make the new file durable. This may take long, and may run in another thread."""
        with self._abandoning():
            self._disk.sync(self._descriptor)

    def finish(self) -> None:
        """Copy the records that were appended meanwhile, without a sync. Then replace the journal's file."""
        with self._abandoning():
            late = self._journal.raw(self._start)
            self._disk.write(self._descriptor, late, self._end)
            self._path.replace(self._journal.path)
        descriptor, self._descriptor = self._descriptor, -1
        self._journal.adopt(descriptor, self._end + len(late))
        self.finished()

    def abandon(self) -> None:
        """Delete the new file. This does nothing after `finish` or a failure."""
        if self._descriptor >= 0:
            self._disk.close(self._descriptor)
            self._descriptor = -1
            self._path.unlink(missing_ok=True)

    @contextmanager
    def _abandoning(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            self.abandon()
            raise failed(self._journal.path, "cannot be written", error, "make it writable") from error
        except StateError:
            self.abandon()
            raise


def _frame(record: bytes) -> bytes:
    length = _LENGTH.pack(len(record))
    return (
        length
        + _LENGTH.pack(xxhash.xxh32_intdigest(length))
        + xxhash.xxh64_intdigest(record).to_bytes(8, "little")
        + record
    )


def _record(data: bytes, position: int) -> bytes | str | None:
    """Return the record at *position*. Return None for a torn tail, and a string for a corrupt record."""
    if len(data) - position < _HEADER.size:
        return None
    length, check, digest = _HEADER.unpack_from(data, position)
    if check != xxhash.xxh32_intdigest(data[position : position + _LENGTH.size]):
        return "header checksum" if data[position + _CHECKED :].strip(b"\0") else None
    start = position + _HEADER.size
    record = data[start : start + length]
    if len(record) < length:
        return None
    if digest != xxhash.xxh64_intdigest(record):
        return "record checksum" if data[start + length :].strip(b"\0") else None
    return record
