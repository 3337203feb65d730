"""Allocates addresses for host names. Derivation uses an address only after it is recorded (decision D28).

Takeovers that outlive their Services are recorded in the same way (decision D23).
"""

import asyncio
from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from typing import Protocol

import structlog

from peerd.derive.commit import Commit
from peerd.model.changes import Change
from peerd.model.diagnostic import Diagnostic
from peerd.publish.disk_allocations import DiskAllocations
from peerd.publish.disk_takeovers import DiskTakeovers
from peerd.state.journal import StateError

log = structlog.get_logger("peerd.allocator")

_RETRY_SECONDS = 5.0
# How long `record` waits for a write. All derivation waits with it, and a compaction can take 200 ms.
_PATIENCE_SECONDS = 0.01
RECORDS_PER_BATCH = 32
"""Thousands of records can pile up during a slow write. One batch for all would delay other changes."""


class Allocator(Protocol):
    """Records addresses: `DiskAllocator` in the state directory, `GeneratedEntries` in the API server.

    The default methods suit `GeneratedEntries`, whose records the source reads like all other objects.
    """

    @property
    def diagnostics(self) -> tuple[Diagnostic, ...]:
        """The problems of host names that have no address."""

    async def record(self, commit: Commit) -> Sequence[Change]:
        """Record the addresses and takeovers that *commit* requests. Return the new records."""

    def restore(self) -> Sequence[Change]:
        """Return all records of the previous process, for the first derivation."""
        return ()

    async def recorded(self, *, of_peers: bool = False) -> bool:  # noqa: ARG002
        """Wait for a running write, and return whether there was one. If so, `record` returns its result.

        With *of_peers*, also wait for the addresses of names imported from peers.
        """
        return False

    def free_unused(self) -> None:
        """Free the records that no commit requested. Call it once, when all sources and peers have synced."""
        return

    async def close(self) -> None:
        """Finish the current write, and retry nothing."""
        return


class DiskAllocator(Allocator):
    """An allocator that writes its records to disk in a thread, and retries failed writes.

    A slow disk delays other changes only for a moment. `retry` is called when `record` should run again.
    """

    diagnostics: tuple[Diagnostic, ...] = ()

    def __init__(
        self, allocations: DiskAllocations, takeovers: DiskTakeovers, retry: Callable[[], None]
    ) -> None:
        self._allocations = allocations
        self._takeovers = takeovers
        self._retry = retry
        self._written: list[Change] = []
        """The records of the running write, and of earlier writes that failed in part."""
        self._unreported: deque[Change] = deque()
        """Records on disk that derivation does not have yet."""
        self._pending = False
        self._failing = False
        self._empty = not self.restore()
        """Whether the disk had no records at the start. `free_unused` resets it."""
        self._recovered = asyncio.Event()
        self._writing: asyncio.Task[None] | None = None
        """While this task runs, only its thread may use the records; requests wait in `_later`."""
        self._later: list[Callable[[], None]] = []
        self._timer: asyncio.TimerHandle | None = None

    def restore(self) -> list[Change]:
        return [*self._allocations.restore(), *self._takeovers.restore()]

    def free_unused(self) -> None:
        """Let the next call of `record` free the unused records."""
        self._empty = False
        self._later += self._allocations.free_unused, self._takeovers.free_unused

    async def record(self, commit: Commit) -> list[Change]:
        if commit.wanted_hosts:
            self._later.append(partial(self._allocations.want, commit.wanted_hosts))
        if commit.takeovers:
            self._later.append(partial(self._takeovers.want, commit.takeovers))
        self._unreported += await self._write_pending()
        # Returned records start a new batch. That batch calls this method again, and so gets the next ones.
        return [self._unreported.popleft() for _ in range(min(RECORDS_PER_BATCH, len(self._unreported)))]

    async def _write_pending(self) -> list[Change]:
        """Start a write if one is needed. Return its records, or nothing if it has not ended yet."""
        if self._writing is None:
            later, self._later = self._later, []
            for change in later:
                change()
            if not later and not self._pending:
                return []
            self._writing = asyncio.ensure_future(asyncio.to_thread(self._write))
            await asyncio.wait({self._writing}, timeout=_PATIENCE_SECONDS)
            if not self._writing.done():
                self._writing.add_done_callback(lambda _task: self._retry())
        if not self._writing.done():
            return []
        task, self._writing = self._writing, None
        self.diagnostics = self._allocations.diagnostics
        return self._take_written(task)

    async def recorded(self, *, of_peers: bool = False) -> bool:
        """Like `Allocator.recorded`, but in two cases also wait until a failing write succeeds.

        1. The disk was empty at the start, so clients would lose the names that have no address yet.
        2. *of_peers* is set, and no process has run `free_unused` since the disk was last empty.
        """
        waited = await self._wait_for_write()
        while self._failing and (self._empty or (of_peers and self._allocations.unfinished)):
            await self._recovered.wait()
            waited = await self._wait_for_write()
        return waited

    async def close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        await self._wait_for_write()

    async def _wait_for_write(self) -> bool:
        task = self._writing
        if task is None:
            return False
        await asyncio.wait({task})
        task.exception()  # marks the exception as retrieved, in case `record` is not called again
        return True

    def _write(self) -> None:
        # Keep the result of the first call if the second one fails.
        self._written += self._allocations.record()
        self._written += self._takeovers.record()

    def _take_written(self, task: asyncio.Task[None]) -> list[Change]:
        try:
            task.result()
        except StateError as error:
            if not self._failing:
                # A full disk is not a bug: log the reason without a traceback.
                log.error("allocations_not_recorded", reason=str(error), retry_seconds=_RETRY_SECONDS)  # noqa: TRY400
            self._failing = self._pending = True
            self._recovered.clear()
            self._retry_later()
            return []
        if self._failing:
            log.info("allocations_recorded_again")
        self._failing = False
        self._recovered.set()
        self._pending = bool(self.diagnostics or self._later)
        if self._later:
            self._retry()
        elif self._pending:
            self._retry_later()
        changes, self._written = self._written, []
        return changes

    def _retry_later(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer = asyncio.get_running_loop().call_later(_RETRY_SECONDS, self._retry)
