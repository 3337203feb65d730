"""List the manifests below a directory, and read files only when they are complete."""

import contextlib
import errno
import fcntl
import os
import signal
from collections.abc import Mapping
from pathlib import Path

from peerd.files import read_within, text_of
from peerd.model.record import Record

SUFFIXES = (".yaml", ".yml", ".json")
"""The suffixes of manifests, in upper or lower case."""

Fingerprint = tuple[int, int, int, int]
"""A file's mtime (ns), ctime (ns), size and inode. It changes when the content or the permissions change."""


class Listing(Record, frozen=True):
    """The manifests below a directory, by path."""

    files: Mapping[str, Fingerprint]
    unreadable: Mapping[str, str]  # folders and files that could not be read, and why


class FileInUseError(Exception):
    """A program has the file open for writing."""


def list_files(root: Path) -> Listing:
    """Skip hidden files and folders. Raises OSError only if *root* itself cannot be listed."""
    files: dict[str, Fingerprint] = {}
    unreadable: dict[str, str] = {}
    linked: set[tuple[int, int]] = set()
    folders = [str(root)]
    while folders:
        folder = folders.pop()
        try:
            with os.scandir(folder) as entries:
                for entry in entries:
                    if entry.name.startswith("."):
                        continue  # editors' swap files, `.git`, and the `..data` of mounted ConfigMaps
                    try:
                        _add(entry, files, folders, linked)
                    except FileNotFoundError:
                        continue  # the entry was deleted after it was listed, or is a dangling link
                    except OSError as error:
                        unreadable[entry.path] = error.strerror or str(error)
        except OSError as error:
            if folder == str(root):
                raise
            if not isinstance(error, FileNotFoundError):
                unreadable[folder] = error.strerror or str(error)
    return Listing(files, unreadable)


def _add(
    entry: os.DirEntry[str],
    files: dict[str, Fingerprint],
    folders: list[str],
    linked: set[tuple[int, int]],
) -> None:
    if entry.name.lower().endswith(SUFFIXES):
        status = entry.stat()
        if not entry.is_dir():
            files[entry.path] = status.st_mtime_ns, status.st_ctime_ns, status.st_size, status.st_ino
            return
    if entry.is_dir():
        if entry.is_symlink():
            status = entry.stat()
            if (status.st_dev, status.st_ino) in linked:
                return  # a circle of links
            linked.add((status.st_dev, status.st_ino))
        folders.append(entry.path)


class Reader:
    """Reads files that no program is writing.

    On Linux, a lease shows whether a program has a file open for writing. The kernel refuses the lease in
    that case. Network file systems refuse leases for other reasons too, so this class trusts a refusal only
    after it has obtained at least one lease.
    """

    def __init__(self) -> None:
        self._leases_work = False

    def read(self, path: str, *, patient: bool) -> bytes:
        """Read a file.

        Raises OSError, or FileInUseError if *patient* is set and a program is writing the file.
        """
        with open(path, "rb") as file:  # noqa: PTH123 (a hot path)
            if patient and self._is_in_use(file.fileno()):
                raise FileInUseError
            raw = read_within(file)
            if self._is_in_use(file.fileno()) and patient:  # a program opened it meanwhile
                raise FileInUseError
            return raw

    def _is_in_use(self, descriptor: int) -> bool:
        if not hasattr(fcntl, "F_SETLEASE"):
            return False  # not Linux
        try:
            # If a program opens the file now, the kernel sends a signal. Ask for SIGURG, because the default
            # signal, SIGIO, would end peerd.
            fcntl.fcntl(descriptor, fcntl.F_SETSIG, signal.SIGURG)
            fcntl.fcntl(descriptor, fcntl.F_SETLEASE, fcntl.F_RDLCK)
        except OSError as error:
            return error.errno == errno.EAGAIN and self._leases_work
        self._leases_work = True
        with contextlib.suppress(OSError):
            fcntl.fcntl(descriptor, fcntl.F_SETLEASE, fcntl.F_UNLCK)
        return False


def find_truncation(raw: bytes, previous: bytes) -> str | None:
    """Return why *raw* looks incomplete, or None. *previous* is the file's earlier content.

    This check is needed because half a YAML file is often valid YAML. For example, a Pod whose status was cut
    off would disappear from the mesh.
    """
    if not previous.strip():
        return None
    if not raw.strip():
        return "is empty; delete the file to remove its objects"
    if len(raw) >= len(previous) or not previous.startswith(raw):
        return None
    kept = text_of(raw, "replace")
    if not kept.endswith("\n") and not text_of(previous, "replace").startswith(("\n", "\r"), len(kept)):
        return "ends in the middle of a line, as if it were not written completely; end it with a newline"
    return None
