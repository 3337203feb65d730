"""Makes Envoys leave connections that may be dead, in mode addon (decision D113).

When a replica of our gateway goes, the Envoys of peers replace their connections, and so do ours that call
through it. When connections to a peer have fallen silent, ours replace those that were open at that time.

A replica that fails its readiness probe may just be busy, and its node still answers for its connections.
So it counts as gone only after a minute in which another one was ready. Peers also wait for a ready replica.
A waypoint's replica gets a minute too. Then only the Services behind it reconnect, in turns.
"""

from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass
from math import inf
from typing import Protocol

from peerd.derive.commit import Commit
from peerd.limits import CONNECTION_RENEWALS, hit
from peerd.model.changes import ReconnectChange
from peerd.model.clock import Clock
from peerd.model.gateway_config import DRAIN_NOTICE_SECONDS
from peerd.model.kube.meta import ObjectKey
from peerd.model.retry import TokenBucket
from peerd.model.routing import OWN_GATEWAY, Reason, Reconnected, ReplicaState
from peerd.model.work_budget import WorkBudget
from peerd.peering.core.reconnects import ReconnectCounts

_REMOVED_SECONDS = 5.0  # istiod may never tell Envoys of a shorter removal, so their connections would stay
_REPLICAS_APART = 8.0  # seconds between the verdicts of two replicas that a path is lossy
_BUSY_SECONDS = 60.0  # a replica may fail its readiness probe this long before it counts as gone
_LIMIT_SECONDS = 600.0  # the period of CONNECTION_RENEWALS
_SAME_SILENCE = 3.0  # seconds; the addresses of one gateway report one silence up to this much apart

_Key = tuple[str, str]


class Exports(Protocol):
    """The reconnects that we ask of peers."""

    def replace_connections(self, delay: float, *, is_urgent: bool, only: Collection[str] = ()) -> int:
        """Make their Envoys reconnect after *delay* seconds, to all services or *only* some. Count these."""

    def reconnected_exports(self) -> list[str]:
        """Return the services whose reconnect must be stored for the other replicas."""

    def follow_reconnected_exports(self, names: Collection[str]) -> None:
        """Receive the stored *names* of the reconnected services."""


@dataclass(slots=True)
class _Pool:
    """The connections of our Envoys for one hostname and peer."""

    gateway: str  # the link, or OWN_GATEWAY
    since: float


class DeadConnections:
    """Starts reconnects, within a limit for each gateway.

    *emit* gives derivation each step of our Envoys. After *wake*, call `tick` often until `is_idle`.
    *report* gets the gateway, the cause and the number of names of each reconnect.
    """

    def __init__(
        self,
        clock: Clock,
        budget: WorkBudget,
        exports: Exports,
        emit: Callable[[list[ReconnectChange]], None],
        *,
        wake: Callable[[], None],
        report: Callable[[str, str, int], None],
    ) -> None:
        self._wake, self._report = wake, report
        self._clock, self._exports, self._emit = clock, exports, emit
        self._pools: dict[_Key, _Pool] = {}
        self._removed_at: dict[_Key, float] = {}
        self._counts = ReconnectCounts[_Key](budget, self._links_of)
        self._has_read_store = False
        self._replicas: dict[str, ReplicaState] = {}  # of our gateway
        self._busy_since: dict[str, float] = {}
        self._unready: set[str] = set()  # those whose loss the peers have not been told of
        self._busy_waypoints: dict[_Key, float] = {}  # since when, by export and replica
        # By gateway:
        self._wanted: dict[str, float] = {}  # connections from before this time may be dead
        self._reconnected: dict[str, tuple[float, TokenBucket]] = {}  # the last such time, and the limit

    def committed(self, commit: Commit) -> None:
        now = self._clock.monotonic()
        for key, gateway in commit.envoy_pools:
            if gateway is None:
                self._removed_at[key] = now
                self._wake()
            else:
                self._removed_at.pop(key, None)
                self._pools.setdefault(key, _Pool(gateway, now)).gateway = gateway
        self._follow_hop(commit, now)
        for key, is_busy in commit.busy_waypoints:
            self._busy_waypoints.pop(key, None)
            if is_busy:
                self._busy_waypoints[key] = now
                self._wake()
        if commit.gateway_replicas:
            self._follow_replicas(commit.gateway_replicas, now)

    def _follow_replicas(self, changes: Iterable[tuple[str, ReplicaState | None]], now: float) -> None:
        had_none, one_stops = not self._has_ready_replica(), False
        for pod, state in changes:
            one_stops |= state is ReplicaState.STOPPING
            self._busy_since.pop(pod, None)
            if state is None:
                if self._replicas.pop(pod, None) in {ReplicaState.READY, ReplicaState.BUSY}:
                    self._wanted[OWN_GATEWAY] = now
                    self._unready.add(pod)
            elif state is not ReplicaState.BUSY:
                self._replicas[pod] = state
                if had_none:
                    self._unready.discard(pod)  # it is back, and so are its connections
            elif pod in self._replicas:  # otherwise it is starting, and has no connection yet
                self._replicas[pod], self._busy_since[pod] = state, now
        if had_none and self._unready and self._has_ready_replica():
            self._wanted[OWN_GATEWAY] = now
        if one_stops:  # this has no limit, because a Pod stops only once, and its drain does not wait
            self._reconnect_own_gateway("a replica of our gateway stops", is_urgent=True)
        self._wake()

    def _has_ready_replica(self) -> bool:
        return ReplicaState.READY in self._replicas.values()

    def _give_up_busy_replicas(self, now: float) -> None:
        if not self._has_ready_replica():
            self._busy_since = dict.fromkeys(self._busy_since, now)
        elif gone := [(pod, None) for pod, since in self._busy_since.items() if now - since >= _BUSY_SECONDS]:
            self._follow_replicas(gone, now)

    def _give_up_busy_waypoints(self, now: float) -> None:
        gone = [key for key, since in self._busy_waypoints.items() if now - since >= _BUSY_SECONDS]
        for key in gone:
            del self._busy_waypoints[key]
        if gone:
            names = self._exports.replace_connections(0, is_urgent=False, only={name for name, _ in gone})
            self._report(OWN_GATEWAY, "a replica of a waypoint is no longer ready", names)

    def _follow_hop(self, commit: Commit, now: float) -> None:
        """Replace connections through the local hop once more, after their hostname has left a lossy peer.

        The hop may follow a slower replica than istiod does. It then leads new connections to that peer
        again, and these stay open, because some of their packets arrive.
        """
        lossy = (
            (key, to.call_share)
            for (key, _), to in commit.call_shares
            if to and to.call_share.reason is Reason.LOSSY
        )
        if left := {key for key, call_share in lossy if not call_share.share}:
            pools = (key for key in self._pools_of(OWN_GATEWAY) if key[0] in left)
            self._counts.begin(pools, now + _REPLICAS_APART, is_urgent=True)
            self._wake()

    def note_silence(self, link: ObjectKey, time: float) -> None:
        """Record that connections to a peer's gateway were silent at *time*, and that new ones work."""
        gateway = str(link)
        if gateway not in self._reconnected or time > self._reconnected[gateway][0] + _SAME_SILENCE:
            self._wanted[gateway] = max(time, self._wanted.get(gateway, time))
            self._wake()

    def to_store(self) -> Reconnected:
        pools = (key for key in self._counts.to_store() if key in self._pools)
        return Reconnected(tuple(pools), tuple(self._exports.reconnected_exports()))

    def follow_store(self, stored: Reconnected) -> None:
        now, at_once = self._clock.monotonic(), not self._has_read_store
        self._has_read_store = True
        self._counts.follow_store(stored.pools, now, at_once=at_once)
        self._emit_parts(stored.pools if at_once else ())
        self._exports.follow_reconnected_exports(stored.exports)
        self._wake()

    @property
    def is_idle(self) -> bool:
        waiting = self._wanted or self._removed_at or self._busy_since or self._busy_waypoints
        return not waiting and self._counts.next_due() is None

    def tick(self) -> None:
        now = self._clock.monotonic()
        self._give_up_busy_replicas(now)
        self._give_up_busy_waypoints(now)
        gone = [key for key, time in self._removed_at.items() if now - time >= _REMOVED_SECONDS]
        reset = [key for key in gone if self._counts.parts(key)]
        for key in gone:  # Envoys have no connection left, so the count can start again
            del self._removed_at[key]
            self._pools.pop(key, None)
            self._counts.forget(key)
        self._reconnected = {key: last for key, last in self._reconnected.items() if not last[1].is_full(now)}
        for gateway, time in list(self._wanted.items()):
            self._reconnect_within_limit(gateway, time, now)
        self._emit_parts([*reset, *self._counts.due(now)])

    def _emit_parts(self, keys: Collection[_Key]) -> None:
        if keys:
            self._emit([ReconnectChange(key, self._counts.parts(key)) for key in keys])

    def _reconnect_within_limit(self, gateway: str, time: float, now: float) -> None:
        most = CONNECTION_RENEWALS.value
        _, limit = self._reconnected.get(gateway) or (time, TokenBucket(most / _LIMIT_SECONDS, most, now))
        if limit.wait(now) > 0:
            hit(CONNECTION_RENEWALS)
            return
        del self._wanted[gateway]
        if gateway == OWN_GATEWAY:
            names = self._reconnect_own_gateway(
                "a replica of our gateway is no longer ready", is_urgent=False
            )
        else:
            names = len(pools := self._pools_of(gateway, opened_before=time))
            self._counts.begin(pools, now, is_urgent=False)
            self._report(gateway, "open connections fell silent", names)
        if names:
            limit.take(now)
            self._reconnected[gateway] = time, limit

    def _reconnect_own_gateway(self, cause: str, *, is_urgent: bool) -> int:
        """Start the reconnects for our gateway, and return for how many names."""
        # Until the load balancer has noticed, new connections would reach the lost replica again.
        names = len(pools := self._pools_of(OWN_GATEWAY))
        self._counts.begin(pools, self._clock.monotonic() + DRAIN_NOTICE_SECONDS, is_urgent=is_urgent)
        if is_urgent or (self._unready and self._has_ready_replica()):
            self._unready.clear()
            names += self._exports.replace_connections(DRAIN_NOTICE_SECONDS, is_urgent=is_urgent)
        self._report(OWN_GATEWAY, cause, names)
        return names

    def _links_of(self, key: _Key) -> tuple[str, ...]:
        return (self._pools[key].gateway,) if key in self._pools else ()

    def _pools_of(self, gateway: str, *, opened_before: float = inf) -> list[_Key]:
        return [key for key, to in self._pools.items() if to.gateway == gateway and to.since < opened_before]
