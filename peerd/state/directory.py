"""The state directory. It has mode 0700, and one process uses it at a time.

Its files are `lock` (the id of the process that uses the directory), `lineage` (the permanent identity of the
cluster's exports), `replica`, and one journal for each kind of state.
"""

import contextlib
import fcntl
import os
import uuid
from collections.abc import Callable
from pathlib import Path

from peerd.files import read_file
from peerd.state.journal import DISK, StateError, failed


def prepare(path: Path) -> None:
    """Create the directory if it is missing. Raises StateError if it cannot be created or written."""
    try:
        path.mkdir(mode=0o700, parents=True, exist_ok=True)
        probe = path / f".probe.{os.getpid()}"
        os.close(os.open(probe, os.O_CREAT | os.O_WRONLY, 0o600))
        probe.unlink()
    except OSError as error:
        raise failed(path, "cannot be used as state directory", error, "name a writable directory") from error


def lineage(directory: Path, make: Callable[[], uuid.UUID] = uuid.uuid4) -> str:
    """Return the lineage that is stored in *directory*.

    The first call creates the lineage. Processes that call this at the same time all get the same lineage.

    Raises StateError: the file cannot be read or written, or does not hold a UUID.
    """
    return _stored_uuid(directory / "lineage", make)


def replica(directory: Path, make: Callable[[], uuid.UUID] = uuid.uuid4) -> str:
    """Return the id that distinguishes this replica from the other replicas in its cluster (decision D16).

    Raises StateError in the same cases as `lineage`.
    """
    return _stored_uuid(directory / "replica", make)


def _stored_uuid(path: Path, make: Callable[[], uuid.UUID]) -> str:
    try:
        if not path.exists():
            _create(path, make())
        text = read_file(path).decode("ascii", "replace").strip()
    except OSError as error:
        raise failed(path, "cannot be used", error, "make it readable and writable") from error
    try:
        return str(uuid.UUID(text))
    except ValueError as error:
        raise StateError(
            path,
            f"holds {text[:40]!r}, which is not a UUID",
            "restore it from a backup; if you delete it, peers treat this cluster as a new one",
        ) from error


def _create(path: Path, value: uuid.UUID) -> None:
    # Write a temporary file and hard-link it to *path*. So *path* is complete as soon as it exists. The link
    # cannot replace a file that another process created first.
    draft = path.with_name(f".{path.name}.{os.getpid()}.{value.hex}")
    descriptor = os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    try:
        try:
            os.write(descriptor, f"{value}\n".encode())
            os.fsync(descriptor)
        finally:
            os.close(descriptor)
        path.hardlink_to(draft)
    except FileExistsError:
        pass
    finally:
        draft.unlink()
    DISK.sync_names(path.parent)


class StateLock:
    """Holds a lock on `<state directory>/lock` until `close` is called or the process dies.

    Raises StateError: another process holds the lock (the message has its process id), or the lock file
    cannot be created.
    """

    def __init__(self, directory: Path) -> None:
        self._path = directory / "lock"
        try:
            self._descriptor = os.open(self._path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        except OSError as error:
            raise failed(self._path, "cannot be made", error, "make it writable") from error
        try:
            fcntl.flock(self._descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as error:
            holder = os.read(self._descriptor, 32).decode("ascii", "replace").strip() or "unknown"
            os.close(self._descriptor)
            raise StateError(
                directory,
                f"is in use by another peerd (process {holder})",
                "stop that process, or give this one a --state-dir of its own",
            ) from error
        except OSError as error:
            os.close(self._descriptor)
            raise StateError(
                self._path, f"cannot be locked: {error.strerror}", "use a file system with locks"
            ) from error
        # Ignore a full disk, because the pid is needed only for the error message above.
        with contextlib.suppress(OSError):
            os.ftruncate(self._descriptor, 0)
            os.write(self._descriptor, f"{os.getpid()}\n".encode())

    def close(self) -> None:
        """Release the lock. The file stays, because deleting it would race with the next lock holder."""
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1
