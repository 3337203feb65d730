"""Watch a directory of manifests (decision D7).

The directory is scanned up to ten times a second. This is cheap for hundreds of files and works on every file
system. A file is read once it has stopped changing. The objects in it then replace those from the previous
read. The objects of a file that cannot be read stay as they are.
"""

import asyncio
import os
import time
import zlib
from collections.abc import Awaitable, Callable, Iterator, Mapping
from pathlib import Path

from peerd.files import FileTooLargeError
from peerd.model.changes import ObjectChange
from peerd.model.clock import Clock
from peerd.model.diagnostic import Diagnostic
from peerd.model.documents import UnreadableFileError
from peerd.model.kube.meta import KubeObject
from peerd.model.problems.base import Problem
from peerd.model.problems.sources import SourceProblem
from peerd.sources.base import Sink, SourceError
from peerd.sources.files import (
    SUFFIXES,
    FileInUseError,
    Fingerprint,
    Listing,
    Reader,
    find_truncation,
    list_files,
)
from peerd.sources.malformed import file_may_restrict, may_begin_manifests
from peerd.sources.manifests import FileKey, Manifest, UnknownKind, labels_of, parse, with_last_good_objects

SETTLE_SECONDS = 0.2
"""A file is read when it has not changed for this long. A file missing this long counts as deleted (D7)."""
MAX_SETTLE_SECONDS = 1.0
"""A file that keeps changing is read this long after its first change (D7)."""
WRITER_SECONDS = 30.0
"""If a program keeps a file open for writing, the file is read this long after the last change."""
_REPORT_WRITER_SECONDS = 5.0
SCAN_SECONDS = 0.1
_MAX_SCAN_SECONDS = 0.5
"""The longest pause between scans. The pause grows when scanning would take more than 1 % of a core."""
_BEGINNING_BYTES = 1 << 20  # of a file that is too large
_THREAD_BYTES = 64 * 1024
"""Files of this size or more are parsed in a thread, so that streams and heartbeats continue."""

_UNKNOWN_KINDS = "unknown kinds"


class _File:
    __slots__ = ("changed_at", "content", "fingerprint", "manifest", "problems", "unread_since", "was_read")

    def __init__(self) -> None:
        self.fingerprint: Fingerprint | None = None  # from the last scan; None: the file does not exist
        self.changed_at = 0.0  # when the fingerprint last changed
        self.unread_since: float | None = None  # when the file first changed after the last read
        self.was_read = False  # read, or tried, at least once
        self.manifest = Manifest({})
        self.content = b""  # the compressed file content that `manifest` was parsed from
        self.problems: tuple[Diagnostic, ...] = ()

    def update(self, fingerprint: Fingerprint | None, now: float, wall_time: float) -> None:
        if fingerprint == self.fingerprint:
            return
        is_new = self.unread_since is None and not self.was_read
        self.fingerprint = fingerprint
        self.changed_at = now
        if self.unread_since is None:
            self.unread_since = now
        if is_new and fingerprint is not None and wall_time - fingerprint[0] / 1e9 >= SETTLE_SECONDS:
            self.changed_at = now - MAX_SETTLE_SECONDS  # the file stopped changing before the first scan

    def is_due(self, now: float) -> bool:
        if self.unread_since is None:
            return False
        if now - self.changed_at >= SETTLE_SECONDS:
            return True
        return self.fingerprint is not None and now - self.unread_since >= MAX_SETTLE_SECONDS


class DirectorySource:
    """The objects of all `.yaml`, `.yml` and `.json` files below a directory. Hidden files are skipped."""

    def __init__(
        self,
        root: Path,
        *,
        clock: Clock = time,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    ) -> None:
        self._root = root
        self._clock = clock
        self._sleep = sleep
        self._files: dict[str, _File] = {}
        # For each object, the sorted paths of the files that contain it. The first file is used.
        self._paths: dict[FileKey, list[str]] = {}
        self._objects: dict[FileKey, KubeObject] = {}  # the objects that were sent to the sink
        self._reader = Reader()
        self._unreadable: Mapping[str, str] = {}  # folders and files that could not be scanned, and why
        self._readable_again: set[str] = set()  # their problems stay until their files are read
        self._synced = False
        self._root_problem = ""

    async def run(self, sink: Sink) -> None:
        """Follow the directory. Raises SourceError if the directory cannot be listed at the start."""
        try:
            if not self._root.is_dir():
                raise NotADirectoryError(f"{self._root} is not a directory")
            os.scandir(self._root).close()
        except OSError as error:
            reason = error.strerror or str(error)
            raise SourceError(
                f"--source dir:{self._root}: cannot be read: {reason}; name a directory of manifests"
            ) from error
        while True:
            started = self._clock.monotonic()
            await self._scan(sink)
            duration = self._clock.monotonic() - started
            await self._sleep(min(max(SCAN_SECONDS, 100 * duration), _MAX_SCAN_SECONDS))

    async def _scan(self, sink: Sink) -> None:
        try:
            listing = list_files(self._root)
        except OSError as error:
            self._report_root(sink, SourceProblem.DirectoryUnreadable, str(error.strerror or error))
            return
        files = self._current_files(listing, sink)
        now, wall_time = self._clock.monotonic(), self._clock.time()
        for path in files:
            if path not in self._files:
                self._files[path] = _File()
        for path, file in self._files.items():
            file.update(files.get(path), now, wall_time)
        due = sorted(path for path, file in self._files.items() if file.is_due(now))
        changed: set[FileKey] = set()
        for path in due:
            changed |= await self._read(path)
        if due:
            self._send(changed, due, sink)
        if (self._readable_again or not self._synced) and all(file.was_read for file in self._files.values()):
            for path in sorted(self._readable_again - self._files.keys()):
                sink.report(path, ())
            self._readable_again.clear()
            if not self._synced:
                self._synced = True
                sink.synced()
        self._report_no_objects(sink)

    def _current_files(self, listing: Listing, sink: Sink) -> dict[str, Fingerprint]:
        """Return the present files. A path that cannot be scanned is reported, and counts as unchanged."""
        files = dict(listing.files)
        for path, reason in listing.unreadable.items():
            for known, file in self._files.items():
                if file.fingerprint is not None and (known == path or known.startswith(path + os.sep)):
                    files[known] = file.fingerprint
            if self._unreadable.get(path) != reason:
                blocks = Path(path).name != "lost+found"  # every ext4 volume has one, for root only
                diagnostic = SourceProblem.PathUnreadable(
                    "(directory)", "(all files)", reason, where=path, blocks_start=blocks
                )
                sink.report(path, (diagnostic,))
        self._readable_again = (self._readable_again | self._unreadable.keys()) - listing.unreadable.keys()
        self._unreadable = listing.unreadable
        return files

    def _report_no_objects(self, sink: Sink) -> None:
        problem = ""
        if self._synced and not self._objects:
            count = len(self._files)
            problem = (
                f"none of its {count} manifests has an object that peerd reads"
                if count
                else f"has no file whose name ends in {', '.join(SUFFIXES)}"
            )
        self._report_root(sink, SourceProblem.DirectoryEmpty, problem)

    def _report_root(self, sink: Sink, kind: Problem[str], problem: str) -> None:
        if problem != self._root_problem:
            self._root_problem = problem
            where = str(self._root)
            sink.report(where, (kind("(directory)", "(all files)", problem, where=where),) if problem else ())

    async def _read(self, path: str) -> set[FileKey]:
        """Read one file, and return the keys of the objects that may have changed."""
        file = self._files[path]
        if file.fingerprint is None:
            del self._files[path]
            return self._replace_manifest(path, file, Manifest({}))
        now = self._clock.monotonic()
        fingerprint, unread_since = file.fingerprint, file.unread_since
        patient = self._clock.time() - fingerprint[0] / 1e9 < WRITER_SECONDS
        # A file that keeps changing is read again when the changes stop.
        file.unread_since = now if now - file.changed_at < SETTLE_SECONDS else None
        try:
            if fingerprint[2] < _THREAD_BYTES:
                manifest, content = self._load(path, file, fingerprint, patient=patient)
            else:
                manifest, content = await asyncio.to_thread(
                    self._load, path, file, fingerprint, patient=patient
                )
        except FileInUseError:
            file.unread_since = unread_since  # it is still due
            if unread_since is not None and self._clock.monotonic() - unread_since > _REPORT_WRITER_SECONDS:
                file.problems = (_unreadable(path, file, "is still open in a program that writes it"),)
            return set()
        except FileNotFoundError:
            file.unread_since = self._clock.monotonic()  # the next scan shows whether it was deleted
            return set()
        except OSError as error:
            file.was_read = True
            file.problems = (_unreadable(path, file, f"cannot be read: {error.strerror or error}"),)
            return set()
        file.was_read = True
        if isinstance(manifest, Diagnostic):
            file.problems = (manifest,)
            return set()
        manifest = with_last_good_objects(manifest, file.manifest, path)
        file.content = content
        file.problems = manifest.diagnostics
        return self._replace_manifest(path, file, manifest)

    def _load(
        self, path: str, file: _File, fingerprint: Fingerprint, *, patient: bool
    ) -> tuple[Manifest | Diagnostic, bytes]:
        """Return the file's manifest and its compressed content, or why the content cannot be used."""
        try:
            raw = self._reader.read(path, patient=patient)
        except FileTooLargeError as error:
            with Path(path).open("rb") as large:
                blocks = may_begin_manifests(large.read(_BEGINNING_BYTES))
            return _unreadable(path, file, f"is not read: {error}; split it", blocks_start=blocks), b""
        if reason := find_truncation(raw, zlib.decompress(file.content) if file.content else b""):
            return _unreadable(path, file, reason), b""
        try:
            return parse(path, raw, fingerprint[0] / 1e9, file.manifest.created), zlib.compress(raw, 1)
        except UnreadableFileError as error:
            return _unreadable(path, file, str(error), blocks_start=file_may_restrict(raw)), b""

    def _replace_manifest(self, path: str, file: _File, manifest: Manifest) -> set[FileKey]:
        """Return the keys of the file's old and new objects."""
        for key in file.manifest.objects.keys() - manifest.objects.keys():
            paths = self._paths[key]
            paths.remove(path)
            if not paths:
                del self._paths[key]
        for key in manifest.objects.keys() - file.manifest.objects.keys():
            paths = self._paths.setdefault(key, [])
            paths.append(path)
            paths.sort()
        keys = file.manifest.objects.keys() | manifest.objects.keys()
        file.manifest = manifest
        return keys

    def _send(self, keys: set[FileKey], due: list[str], sink: Sink) -> None:
        changes: list[ObjectChange] = []
        concerned = set(due)
        for key in sorted(keys):
            paths = self._paths.get(key)
            value = self._files[paths[0]].manifest.objects[key] if paths else None
            concerned.update(paths or ())
            if value == self._objects.get(key):
                continue
            if value is None:
                del self._objects[key]
            else:
                self._objects[key] = value
            changes.append(ObjectChange(key[0], key[1], value))
        if changes:
            sink.apply(changes)
        for path in sorted(concerned):
            file = self._files.get(path)
            sink.report(path, () if file is None else (*file.problems, *self._duplicates(path, file)))
        sink.report(_UNKNOWN_KINDS, self._unknown_kinds())

    def _duplicates(self, path: str, file: _File) -> Iterator[Diagnostic]:
        for key in sorted(file.manifest.objects):
            first = self._paths[key][0]
            if first != path:
                yield SourceProblem.ObjectInTwoFiles(labels_of([key]), "metadata.name", first, where=path)

    def _unknown_kinds(self) -> tuple[Diagnostic, ...]:
        first: dict[tuple[str, str], tuple[str, UnknownKind]] = {}
        for path in sorted(self._files):
            for unknown in self._files[path].manifest.unknown:
                first.setdefault((unknown.api_version, unknown.kind), (path, unknown))
        return tuple(unknown.diagnostic(path) for path, unknown in first.values())


def _unreadable(path: str, file: _File, message: str, *, blocks_start: bool = True) -> Diagnostic:
    if file.manifest.objects:
        message += "; its last good objects stay"
    shown = labels_of(file.manifest.objects) or "(no object yet)"
    return SourceProblem.FileUnreadable(shown, "(whole file)", message, where=path, blocks_start=blocks_start)
