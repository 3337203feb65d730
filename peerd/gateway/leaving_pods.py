"""Tells the ztunnels that a Pod has left a Service a moment after the gateways (decision D122).

ztunnel gets a Service without a target port if `targetPort` is a name, or while the clusters have different
ports. It then finds the number only among the ready endpoints. So without this wait, it would refuse the
connections that a gateway has just forwarded to the Pod. In mode addon, istiod's debounce is as long.
"""

import asyncio
from collections.abc import Callable, Iterator

from peerd.derive.commit import AddressChange, Commit
from peerd.model.address import Service, Workload
from peerd.model.gateway_config import CHOSEN_CLUSTERS, GatewayEndpoints

_WAIT_SECONDS = 0.1  # local callers still call the Pod meanwhile, and its server may exit at once


class LeavingPods:
    """Pass each commit to `addresses`. After *wake*, pass another, which may be empty."""

    def __init__(self, wake: Callable[[], None], has_gateway: Callable[[], bool]) -> None:
        self._wake, self._has_gateway = wake, has_gateway
        self._without_target: set[str] = set()  # the resource names of such Services
        self._endpoints: dict[str, GatewayEndpoints] = {}
        self._held: dict[str, tuple[float, Workload]] = {}  # until when, and the newest record; by uid
        self._timer: asyncio.TimerHandle | None = None

    def addresses(self, commit: Commit) -> Iterator[AddressChange]:
        """Yield the commit's addresses without those that must wait, and the ends of earlier waits."""
        leaving = self._leaving(commit)
        if not leaving and not self._held:
            yield from commit.addresses
            return
        loop = asyncio.get_running_loop()
        for uid, record in commit.addresses:
            held = self._held.pop(uid, None)
            if isinstance(record, Workload) and (held or not leaving.isdisjoint(record.addresses)):
                self._held[uid] = held[0] if held else loop.time() + _WAIT_SECONDS, record
            else:
                yield uid, record
        for uid, (until, record) in list(self._held.items()):
            if commit.policies or until <= loop.time():  # the old record may name a deleted policy
                del self._held[uid]
                yield uid, record
        if self._timer is not None:
            self._timer.cancel()
        if self._held:
            self._timer = loop.call_at(min(until for until, _ in self._held.values()), self._wake)

    def _leaving(self, commit: Commit) -> set[bytes]:
        """Return the addresses that the gateways lose, of the Services that lack a target port."""
        for key, record in commit.addresses:
            if isinstance(record, Service) and not all(port.target_port for port in record.ports):
                self._without_target.add(key)
            else:
                self._without_target.discard(key)
        leaving = set[bytes]()
        for name, after in commit.gateway_endpoints:
            before = self._endpoints.pop(name, None)
            if after is None or after.of_waypoint:
                continue
            self._endpoints[name] = after
            namespace = name.removeprefix(CHOSEN_CLUSTERS).partition("/")[0]
            if before and any(f"{namespace}/{host}" in self._without_target for host in after.hosts):
                leaving |= {to.address for to in before.members()} - {to.address for to in after.members()}
        return leaving if self._has_gateway() else set()
