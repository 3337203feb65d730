"""The Lease that decides which replica writes to the API server (decision D16).

Every replica connects, serves and computes what to write, but only one writes. The holder renews the Lease
every 3 s. Another replica may take the Lease 9 s after the last renewal. The holder stops writing 2 s before
that. So two replicas never write at once. Wall clocks do not matter: each replica uses its monotonic clock to
measure the time since it saw the Lease change. A replica that stops properly releases the Lease at once. A
holder that is killed is replaced after at most 13 s.
"""

import asyncio
import random
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from typing import Any, Protocol

import structlog

from peerd.kube.base import CONFLICT, ApiError, ApiUnreachableError
from peerd.kube.client import KubeClient
from peerd.kube.resources import LEASE, LEASE_NAME
from peerd.model.clock import Clock
from peerd.model.generated import FIELD_MANAGER

log = structlog.get_logger("peerd.lease")

DURATION = 9.0  # seconds that other replicas wait after a renewal
MARGIN = 2.0  # the holder stops writing this many seconds before DURATION ends
RENEW = 3.0  # seconds between two attempts to renew or to take the Lease
_ABANDONED_SECONDS = 600.0
_CHECK_SECONDS = 0.5  # the time between two checks of a permit while a request is under way


class Permit(Protocol):
    """The right to write."""

    def remaining(self) -> float:
        """Return for how many more seconds this replica can safely write; 0 if it must not write."""


class AlwaysAllowed:
    """A permit that always allows writing. peerd uses it when there are no other replicas."""

    def remaining(self) -> float:
        return float("inf")


@asynccontextmanager
async def while_held(permit: Permit, seconds: float) -> AsyncIterator[None]:
    """Run the `async with` block for at most *seconds*, and only while *permit* is held.

    Each renewal of the permit extends the deadline.

    Raises:
        TimeoutError: the time is over, or the permit is lost. The block was cancelled.
    """
    loop = asyncio.get_running_loop()
    end = loop.time() + seconds

    def deadline() -> float:
        return min(end, loop.time() + permit.remaining())

    async def extend(limit: asyncio.Timeout) -> None:
        while not limit.expired():
            limit.reschedule(deadline())
            await asyncio.sleep(_CHECK_SECONDS)

    async with asyncio.timeout_at(deadline()) as limit:
        extending = asyncio.create_task(extend(limit))
        try:
            yield
        finally:
            extending.cancel()


class Lease:
    """Allows writing while this replica holds the Lease. `run` takes and renews the Lease.

    Args:
        namespace, name: identify the Lease. The Lease is created if it does not exist.
        identity: the unique name of this replica.
        clock: monotonic time for durations, wall time for the timestamps in the Lease.
        source: randomises the time between attempts, so that replicas do not all try at the same moment.
        changed: called with True when this replica starts writing, and with False when it stops.
    """

    def __init__(
        self,
        client: KubeClient,
        *,
        namespace: str,
        name: str,
        identity: str,
        clock: Clock,
        source: random.Random,
        changed: Callable[[bool], None] = lambda _writes: None,
    ) -> None:
        self._client = client
        self._namespace = namespace
        self._name = name
        self.identity = identity
        self._clock = clock
        self._random = source
        self._changed = changed
        self._until = 0.0  # monotonic: when this replica stops writing
        self._writes = False  # the last value passed to `changed`
        self._problem = ""  # the last logged problem
        self._seen: tuple[str, str] | None = None  # holder and version of the Lease when it was last read
        self._seen_at = 0.0  # monotonic: when that version was first read
        self._seen_duration = 0.0  # how long after `_seen_at` the holder may rely on the Lease
        self.holder = ""
        """The last known holder; empty if there is none."""
        self.is_inherited = False
        """Whether another process has held the Lease before this one."""

    def remaining(self) -> float:
        return max(0.0, self._until - self._clock.monotonic())

    async def run(self) -> None:
        """Take the Lease, renew it, and take it again after a loss, until cancelled."""
        while True:
            pause = await self.attempt()
            # Do not sleep past the end of the Lease, so that its loss is reported in time.
            remaining = self.remaining()
            await asyncio.sleep(min(pause, remaining) if remaining else pause)
            self._report()

    async def attempt(self) -> float:
        """Renew or take the Lease if possible; return the seconds until the next attempt."""
        began = self._clock.monotonic()
        try:
            async with asyncio.timeout(max(1.0, min(RENEW, self.remaining() or RENEW))):
                holds = await self._take(began)
        except TimeoutError:
            self._log_once("lease_not_reached", "no answer")
        except ApiUnreachableError as error:
            self._log_once("lease_not_reached", str(error))
        except ApiError as error:
            if error.status != CONFLICT:  # another replica was faster
                self._log_once("lease_refused", str(error))
        else:
            self._problem = ""
            if holds:
                self._until = began + DURATION - MARGIN
        self._report()
        return RENEW * self._random.uniform(0.8, 1.0)

    async def release(self) -> None:
        """Let another replica take the Lease at once. Call this after `run` was cancelled."""
        if self.remaining() <= 0:
            return
        self._until = 0.0
        self._report()
        try:
            async with asyncio.timeout(RENEW):
                lease = await self._client.get(LEASE, self._namespace, self._name)
                if lease is not None and lease.get("spec", {}).get("holderIdentity") == self.identity:
                    spec = {**lease["spec"], "holderIdentity": "", "leaseDurationSeconds": 1}
                    await self._replace(lease, spec)
        except (TimeoutError, ApiError, ApiUnreachableError) as error:
            log.info("lease_not_released", reason=str(error))

    async def _take(self, began: float) -> bool:
        """Take or renew the Lease; return whether this replica holds it now."""
        lease = await self._client.get(LEASE, self._namespace, self._name)
        if lease is None:
            if self._other_may_write(began):
                return False  # someone deleted the Lease, and its holder does not know that yet
            metadata = {"namespace": self._namespace, "name": self._name}
            manifest = {"metadata": metadata, "spec": self._spec(0, acquired=True)}
            await self._client.create(LEASE, manifest, manager=FIELD_MANAGER)
            self.holder = self.identity
            return True
        spec = lease.get("spec") or {}
        holder = spec.get("holderIdentity") or ""
        seen = (holder, _version(lease))
        if seen != self._seen:
            self._seen, self._seen_at = seen, began
        self._seen_duration = max(float(spec.get("leaseDurationSeconds") or 0), 1.0)
        self.holder = holder
        if holder not in {"", self.identity}:
            self._until = 0.0
        if self._other_may_write(began):
            return False
        acquired = holder != self.identity
        transitions = int(spec.get("leaseTransitions") or 0) + int(acquired)
        await self._replace(lease, {**spec, **self._spec(transitions, acquired=acquired)})
        if acquired:
            self.is_inherited = True
            log.info("lease_taken", lease=f"{self._namespace}/{self._name}", before=holder or None)
        self.holder = self.identity
        return True

    def _other_may_write(self, now: float) -> bool:
        holder = self._seen[0] if self._seen is not None else ""
        return holder not in {"", self.identity} and now < self._seen_at + self._seen_duration

    def _spec(self, transitions: int, *, acquired: bool) -> dict[str, Any]:
        now = datetime.fromtimestamp(self._clock.time(), UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
        spec: dict[str, Any] = {
            "holderIdentity": self.identity,
            "leaseDurationSeconds": int(DURATION),
            "leaseTransitions": transitions,
            "renewTime": now,
        }
        return spec | ({"acquireTime": now} if acquired else {})

    async def _replace(self, lease: dict[str, Any], spec: dict[str, Any]) -> None:
        """Update the Lease if it is unchanged since it was read. If two replicas try, only one succeeds."""
        metadata = {
            "namespace": self._namespace,
            "name": self._name,
            "resourceVersion": _version(lease),
        }
        await self._client.replace(LEASE, {"metadata": metadata, "spec": spec}, manager=FIELD_MANAGER)

    def _log_once(self, event: str, reason: str) -> None:
        """Log *reason* only if it has changed, because there is an attempt every three seconds."""
        if reason != self._problem:
            self._problem = reason
            log.warning(event, lease=f"{self._namespace}/{self._name}", reason=reason)

    def _report(self) -> None:
        writes = self.remaining() > 0
        if writes != self._writes:
            self._writes = writes
            log.info("writing" if writes else "not_writing", identity=self.identity)
            self._changed(writes)


def lease_name(revision: str) -> str:
    return f"{LEASE_NAME}-{revision}" if revision else LEASE_NAME


async def is_abandoned(client: KubeClient, namespace: str, name: str, now: float) -> bool:
    """Return whether the Lease has not been renewed for ten minutes, which is longer than a restart takes."""
    lease = await client.get(LEASE, namespace, name)
    renewed = ((lease or {}).get("spec") or {}).get("renewTime")
    return not renewed or datetime.fromisoformat(renewed).timestamp() < now - _ABANDONED_SECONDS


def _version(lease: dict[str, Any]) -> str:
    return str((lease.get("metadata") or {}).get("resourceVersion", ""))
