"""Store the expiry time of certificates that last longer than a day (decision D52).

A program may request a certificate that lasts up to 90 days. A root rotation must also wait until such
certificates expire, so their expiry time must survive restarts.
"""

import datetime as dt
from typing import Any

import msgspec
import structlog

from peerd.identity.holders import Holders, Longest
from peerd.kube.base import CONFLICT, ApiError, ApiUnreachableError
from peerd.kube.client import KubeClient
from peerd.kube.rate_limits import keep_working
from peerd.kube.resources import LEASE, LEASE_NAME
from peerd.model.generated import FIELD_MANAGER
from peerd.state.keyed_log import Table

log = structlog.get_logger("peerd")

_NAME = "longest"
_LEASE = f"{LEASE_NAME}-certificate-lifetime"
_HOLDER = "certificates that last longer than a day"
_LOOK = 60.0  # seconds until a replica learns of a certificate that another replica issued


class OnDisk:
    """Stores `Holders.longest` in *table*, for a cluster without an API server."""

    def __init__(self, holders: Holders, table: Table) -> None:
        self._holders = holders
        self._table = table
        self._recorded = Longest()
        if raw := table.load().get(_NAME):
            self._recorded = msgspec.msgpack.decode(raw, type=Longest)
            holders.extend(self._recorded)

    async def run(self) -> None:
        while True:
            await self._holders.extended.wait()
            self._holders.extended.clear()
            longest = self._holders.longest
            self._table.put(_NAME, msgspec.msgpack.encode(longest), replaces=self._recorded != Longest())
            self._recorded = longest
            await self._table.flush_until_written(_log_failure)


class InCluster:
    """Stores `Holders.longest` in a Lease, because a Lease outlives the Pods and all replicas can read it.

    Until it has read the Lease, peerd assumes that a certificate with the longest possible lifetime exists.
    """

    def __init__(self, holders: Holders, client: KubeClient, namespace: str) -> None:
        self._holders = holders
        self._client = client
        self._namespace = namespace
        self._problem = ""
        holders.complete = False

    async def run(self) -> None:
        await keep_working(self._work, self._holders.extended)

    async def _work(self) -> float:
        before, self._problem = self._problem, await self._update()
        if self._problem and self._problem != before:
            _log_failure(self._problem)
        return _LOOK

    async def _update(self) -> str:
        """Merge our record with the Lease once. Return the error message, or an empty string."""
        try:
            lease = await self._client.get(LEASE, self._namespace, _LEASE)
            recorded = Longest() if lease is None else _read(lease)
            self._holders.extend(recorded)
            self._holders.complete = True
            if (longest := self._holders.longest) != recorded:
                await self._write(lease, longest)
        except (ApiError, ApiUnreachableError) as error:
            if isinstance(error, ApiError) and error.status == CONFLICT:
                self._holders.extended.set()  # another replica was faster, so compare again
                return ""
            return str(error)
        return ""

    async def _write(self, lease: dict[str, Any] | None, longest: Longest) -> None:
        began = dt.datetime.fromtimestamp(longest.until - longest.seconds, dt.UTC)
        spec = {
            "holderIdentity": _HOLDER,
            "leaseDurationSeconds": longest.seconds,
            "renewTime": began.strftime("%Y-%m-%dT%H:%M:%S.%fZ"),
        }
        metadata = {"namespace": self._namespace, "name": _LEASE}
        if lease is None:
            await self._client.create(LEASE, {"metadata": metadata, "spec": spec}, manager=FIELD_MANAGER)
        else:
            metadata["resourceVersion"] = lease["metadata"]["resourceVersion"]
            await self._client.replace(LEASE, {"metadata": metadata, "spec": spec}, manager=FIELD_MANAGER)


def _log_failure(reason: object) -> None:
    log.warning("long_certificate_not_recorded", reason=str(reason))


def _read(lease: dict[str, Any]) -> Longest:
    spec = lease.get("spec") or {}
    seconds, began = spec.get("leaseDurationSeconds"), spec.get("renewTime")
    if not seconds or not began:
        return Longest()
    return Longest(seconds, int(dt.datetime.fromisoformat(began).timestamp()) + seconds)
