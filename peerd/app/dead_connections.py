"""Makes Envoys leave connections that may be dead, in mode addon (decision D113).

When a replica of our gateway goes, the Envoys of peers renew their connections, and so do ours that call
through it. When connections to a peer have fallen silent, ours renew those that were open at that time.
"""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from math import inf

import structlog

from peerd.derive.commit import Commit
from peerd.limits import CONNECTION_RENEWALS, hit
from peerd.model.changes import RenewedPartsChange
from peerd.model.clock import Clock
from peerd.model.gateway_config import DRAIN_NOTICE_SECONDS
from peerd.model.kube.meta import ObjectKey
from peerd.model.retry import TokenBucket
from peerd.model.routing import OWN_GATEWAY, Reason
from peerd.peering.core.connection_renewals import RenewalCounts

log = structlog.get_logger("peerd.probe")

_INTERVAL = 0.25  # seconds
_REMOVED_SECONDS = 5.0  # istiod may never tell Envoys of a shorter removal, so their connections would stay
_REPLICAS_APART = 8.0  # seconds between the verdicts of two replicas that a path is lossy
_LIMIT_SECONDS = 600.0  # the period of CONNECTION_RENEWALS
_SAME_SILENCE = 3.0  # seconds; the addresses of one gateway report one silence up to this much apart

_Key = tuple[str, str]


@dataclass(slots=True)
class _Pool:
    """The connections of our Envoys for one hostname and peer."""

    gateway: str  # the link, or OWN_GATEWAY
    since: float


class DeadConnections:
    """Starts renewals, within a limit for each gateway.

    Args:
        renew_exports: makes the Envoys of peers renew all their connections, after the given seconds.
        emit: gives derivation each step of our own Envoys.
    """

    def __init__(
        self,
        clock: Clock,
        renew_exports: Callable[[float], None],
        emit: Callable[[list[RenewedPartsChange]], None],
    ) -> None:
        self._clock, self._renew_exports, self._emit = clock, renew_exports, emit
        self._pools: dict[_Key, _Pool] = {}
        self._removed_at: dict[_Key, float] = {}
        self._counts = RenewalCounts[_Key]()
        self._stopping: set[str] = set()
        self._has_work = asyncio.Event()
        # By gateway:
        self._wanted: dict[str, float] = {}  # connections from before this time may be dead
        self._renewed: dict[str, tuple[float, TokenBucket]] = {}  # the last such time, and the limit

    def committed(self, commit: Commit) -> None:
        now = self._clock.monotonic()
        self._has_work.set()
        for key, gateway in commit.envoy_pools:
            if gateway is None:
                self._removed_at[key] = now
            else:
                self._removed_at.pop(key, None)
                self._pools.setdefault(key, _Pool(gateway, now)).gateway = gateway
        self._follow_hop(commit, now)
        for pod, is_stopping in commit.gateway_replicas:
            if is_stopping is None and pod not in self._stopping:
                self._wanted[OWN_GATEWAY] = now
            (self._stopping.add if is_stopping else self._stopping.discard)(pod)
        if any(is_stopping for _, is_stopping in commit.gateway_replicas):
            # This has no limit, because a Pod stops only once, and its drain does not wait.
            self._renew(OWN_GATEWAY, inf, "a replica of our gateway stops")

    def _follow_hop(self, commit: Commit, now: float) -> None:
        """Renew connections through the local hop once more, after their hostname has left a lossy peer.

        The hop may follow a slower replica than istiod does. It then leads new connections to that peer
        again, and these stay open, because some of their packets arrive.
        """
        lossy = ((key, to.route) for (key, _), to in commit.routes if to and to.route.reason is Reason.LOSSY)
        if left := {key for key, route in lossy if not route.share}:
            pools = (key for key, to in self._pools.items() if key[0] in left and to.gateway == OWN_GATEWAY)
            self._counts.begin(((key, _REPLICAS_APART) for key in pools), now)

    def note_silence(self, link: ObjectKey, time: float) -> None:
        """Record that connections to a peer's gateway were silent at *time*, and that new ones work."""
        gateway = str(link)
        if gateway not in self._renewed or time > self._renewed[gateway][0] + _SAME_SILENCE:
            self._wanted[gateway] = max(time, self._wanted.get(gateway, time))
            self._has_work.set()

    async def run(self) -> None:
        while await self._has_work.wait():
            await asyncio.sleep(_INTERVAL)
            self.tick()
            if not self._wanted and not self._removed_at and self._counts.next_due() is None:
                self._has_work.clear()

    def tick(self) -> None:
        now = self._clock.monotonic()
        for key in [key for key, time in self._removed_at.items() if now - time >= _REMOVED_SECONDS]:
            del self._removed_at[key]
            self._pools.pop(key, None)
        self._renewed = {key: last for key, last in self._renewed.items() if not last[1].is_full(now)}
        for gateway, time in list(self._wanted.items()):
            self._renew_within_limit(gateway, time, now)
        if stepped := self._counts.due(now):
            self._emit([RenewedPartsChange(key, self._counts.parts(key)) for key in stepped])

    def _renew_within_limit(self, gateway: str, time: float, now: float) -> None:
        most = CONNECTION_RENEWALS.value
        _, limit = self._renewed.get(gateway) or (time, TokenBucket(most / _LIMIT_SECONDS, most, now))
        if limit.wait(now) > 0:
            hit(CONNECTION_RENEWALS)
            return
        del self._wanted[gateway]
        if gateway == OWN_GATEWAY:
            self._renew(gateway, inf, "a replica of our gateway is no longer ready")
        elif not self._renew(gateway, time, "open connections fell silent"):
            return
        limit.take(now)
        self._renewed[gateway] = time, limit

    def _renew(self, gateway: str, opened_before: float, cause: str) -> bool:
        """Start the renewals for one gateway, and return whether our own Envoys need any."""
        pools = [key for key, to in self._pools.items() if to.gateway == gateway and to.since < opened_before]
        # Until the load balancer has noticed, new connections would reach the lost replica again.
        delay = DRAIN_NOTICE_SECONDS if gateway == OWN_GATEWAY else 0
        self._counts.begin(((key, delay) for key in pools), self._clock.monotonic())
        if gateway == OWN_GATEWAY:
            self._renew_exports(delay)
        if pools or gateway == OWN_GATEWAY:
            log.info("connections_renewed", gateway=gateway, cause=cause)
        return bool(pools)
