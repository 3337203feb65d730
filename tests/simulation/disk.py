"""The disk of a replica: it can be full, fail or be slow, and it forgets unflushed data in a power loss.

The files are real, so the writes of a killed process remain. This module tracks unflushed data. A power loss
keeps a random part of that data, and removes the rest. As on Linux, data is lost if its flush fails, and a
later flush does not save it.
"""

import errno
import os
from dataclasses import dataclass, field
from pathlib import Path

from peerd.state.journal import Disk

WRITTEN_BACK = 35.0  # seconds after which the kernel flushes data by itself
_SOON = 10.0  # seconds within which a failed write is retried


@dataclass
class _File:
    """The contents of a file. `durable` is the version that survives a power loss.

    `named_at` is the time when the file's directory entry reaches the disk. `late` lists newer versions of
    the contents. Each version comes with the time when it becomes durable, or with None if its flush failed.
    """

    path: Path
    durable: bytes
    named_at: float
    late: list[tuple[float | None, bytes]] = field(default_factory=list)


class SimDisk(Disk):
    """*now* returns the virtual time. *spend* is called with the duration of an operation, in seconds.

    *random* decides which operations fail and which data is lost.
    """

    def __init__(self, now, spend, random):
        self._now = now
        self._spend = spend
        self._random = random
        self.full = self.failing = False
        self.slow = 0.0  # seconds for each flush
        self.failed = {}  # by file: the time of the last failed write
        self.flushed = {}  # by file: the last time when writing succeeded
        self.troubled = []  # start and end of each fault; the last one may not have ended
        self.generation = 0  # how often the disk was replaced
        self._files = {}
        self._open = {}

    # -- what goes wrong ---------------------------------------------------------------------------------

    @property
    def sound(self):
        return not (self.full or self.failing or self.slow)

    def trouble(self, *, full=False, failing=False):
        """Until `mend` is called, writes and flushes fail: all if *full*, and half of them if *failing*."""
        self.full, self.failing = full, failing
        start = self._now()
        if self.troubled and start - self.troubled[-1][1] < _SOON:
            # Writes that failed during the previous fault may still wait for a retry.
            start, _ = self.troubled.pop()
        self.troubled.append((start, float("inf")))

    def mend(self):
        if self.full or self.failing:
            self.troubled[-1] = self.troubled[-1][0], self._now()
        self.full = self.failing = False
        self.slow = 0.0

    def troubled_since(self):
        """Return the start time of a fault that is active or has just ended, or infinity if there is none."""
        if self.troubled and self._now() - self.troubled[-1][1] < _SOON:
            return self.troubled[-1][0]
        return float("inf")

    def lose_power(self):
        """Simulate a power loss, after all files were closed. Return whether data was lost."""
        lost = False
        for path, file in self._files.items():
            kept = self._kept(file)
            lost = lost or kept != path.read_bytes()
            if kept is None:
                path.unlink()
            else:
                path.write_bytes(kept)
        self._files.clear()
        self._open.clear()
        return lost

    def replace(self):
        """Replace the disk by an empty one. Present faults continue."""
        self.generation += 1
        self._files.clear()
        self._open.clear()

    def _kept(self, file):
        now, chance = self._now(), self._random.random
        if file.named_at > now and chance() < 0.5:
            return None
        kept = file.durable
        for durable_at, content in file.late:
            if durable_at is not None and (durable_at <= now or chance() < 0.5):
                kept = content
                continue
            if len(content) > len(kept) and chance() < 0.5:
                # The last write is incomplete: its end is missing, or filled with zeros.
                kept = content[: int(self._random.uniform(len(kept), len(content)))]
                if chance() < 0.5:
                    kept = kept.ljust(len(content), b"\0")
            break
        return kept

    # -- what a peerd does -------------------------------------------------------------------------------

    def open(self, path, flags=0):
        new = not path.exists()
        descriptor = super().open(path, flags)
        if path not in self._files:
            named_at = self._now() + WRITTEN_BACK if new else 0.0
            self._files[path] = _File(path, path.read_bytes(), named_at)
        self._open[descriptor] = self._files[path]
        return descriptor

    def write(self, descriptor, data, place):
        file, fails = self._open[descriptor], self._fails()
        # Signatures differ in length, and `randrange` would then draw another number of times.
        super().write(descriptor, data[: int(self._random.random() * len(data))] if fails else data, place)
        self._changed(descriptor)
        if fails:
            self._fail(file)
        self.flushed[file.path.name] = self._now()

    def cut(self, descriptor, size):
        super().cut(descriptor, size)
        self._changed(descriptor)

    def sync(self, descriptor):
        file = self._open[descriptor]
        self._spend(self.slow)
        if self._fails():
            file.late = [(None, content) for _, content in file.late]
            self._fail(file)
        if file.late and file.late[-1][0] is not None:
            file.late = [(self._now() + self.slow, file.late[-1][1])]

    def sync_names(self, directory):
        self._spend(self.slow)
        for path, file in self._files.items():
            if path.parent == directory:
                file.named_at = min(file.named_at, self._now() + self.slow)

    def close(self, descriptor):
        self._open.pop(descriptor, None)
        super().close(descriptor)

    def _fails(self):
        return self.full or (self.failing and self._random.random() < 0.5)

    def _fail(self, file):
        self.failed[file.path.name] = self._now()
        number = errno.ENOSPC if self.full else errno.EIO
        raise OSError(number, os.strerror(number))

    def _changed(self, descriptor):
        file, now = self._open[descriptor], self._now()
        while file.late and file.late[0][0] is not None and file.late[0][0] <= now:
            file.durable = file.late.pop(0)[1]
        file.late.append((now + WRITTEN_BACK, os.pread(descriptor, os.fstat(descriptor).st_size, 0)))
