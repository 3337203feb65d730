"""Keeps one connection to each gateway address open, to notice when open connections die (decision D113).

A firewall or NAT that forgets its connections drops their packets, and new connections still pass every
probe. Istio's Envoys send no pings, so they would use their dead connections for a quarter of an hour.

A busy gateway answers late too, and new connections would make it busier. So connections count as dead only
if the path was cut, or if ours is still silent while a new one answers promptly.
"""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial
from typing import NamedTuple

from peerd.limits import PROBED_ADDRESSES, PROBES
from peerd.model.clock import Clock
from peerd.probes.base import GatewayConnection
from peerd.probes.checks import NO_ANSWER
from peerd.probes.gateway_checks import GatewayChecks
from peerd.probes.rate_limits import Rate, check

_PING_SECONDS = 2.0
_SILENT_SECONDS = 4.0  # TCP repeats a ping four times meanwhile
_LAG_SECONDS = 6.0  # after a slow check, one worker or replica may lag this long behind the others
_PATIENT_SECONDS = 60.0  # a reconnect waits so long for a lossy or slow path, where new connections fail too


class _Ping(NamedTuple):
    connection: GatewayConnection
    answer: asyncio.Task[bool]

    def close(self) -> None:
        self.answer.cancel()
        self.connection.close()


class _Silence:
    """What hints that the open connections to one address are dead."""

    def __init__(self) -> None:
        self.since: float | None = None
        self._ping: _Ping | None = None  # while it is the only evidence

    def note_cut(self, now: float) -> None:
        self.forget()
        self.since = now

    def note_unanswered(self, ping: _Ping, now: float) -> None:
        """Keep the connection of the first such *ping*, to learn whether its answer is only late."""
        self.look_at_ping()
        if self.since is None:
            self.since, self._ping = now, ping
        else:
            ping.close()
            self.since = now

    def look_at_ping(self) -> bool:
        """Forget a silence whose ping has ended. Return whether one is still unanswered."""
        if self._ping is not None and self._ping.answer.done():
            self.forget()
        return self._ping is not None

    def forget(self) -> None:
        if self._ping is not None:
            self._ping.close()
        self.since = self._ping = None


class HeldConnections:
    """Pings the held connections, and replaces those that end or fall silent."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._dials = Rate(clock, PROBES, _SILENT_SECONDS)
        self._pings = Rate(clock, PROBED_ADDRESSES, _PING_SECONDS)

    async def follow(
        self,
        enter: Callable[[], Awaitable[GatewayConnection]],
        checks: GatewayChecks,
        found: Callable[[float], None],
    ) -> None:
        """Call *found* with the time of a silence, once a new connection works.

        A connection that is closed or reset is no silence, because Envoys notice that themselves.
        """
        silence = _Silence()

        def judge(answers: int) -> None:
            now, rests_on_ping = self._clock.monotonic(), silence.look_at_ping()
            if silence.since is None or (rests_on_ping and answers < 2):
                return
            may_lag = checks.slow_at > silence.since - _SILENT_SECONDS and now < silence.since + _LAG_SECONDS
            must_wait = checks.loss.is_losing or (rests_on_ping and (may_lag or checks.is_slow(now)))
            if not must_wait or now >= silence.since + _PATIENT_SECONDS:
                found(silence.since)
                silence.forget()

        try:
            while True:
                await asyncio.sleep(_PING_SECONDS / 4)
                if checks.is_cut:
                    silence.note_cut(self._clock.monotonic())
                if checks.is_open and (connection := await self._dial(enter)) is not None:
                    await self._hold(connection, silence, judge)
        finally:
            silence.forget()

    async def _hold(
        self, connection: GatewayConnection, silence: _Silence, answered: Callable[[int], None]
    ) -> None:
        """Ping until *connection* ends or falls silent. *answered* gets the number of answers so far."""
        answers, is_silent = 0, False
        ping = _Ping(connection, asyncio.create_task(connection.ping()))
        try:
            while not (failure := await check(partial(_wait_for, ping), [_SILENT_SECONDS])):
                answers += 1
                answered(answers)
                await asyncio.sleep(_PING_SECONDS)
                await self._pings.acquire()
                ping = _Ping(connection, asyncio.create_task(connection.ping()))
            is_silent = failure == NO_ANSWER and answers > 0
        finally:
            if is_silent:
                silence.note_unanswered(ping, self._clock.monotonic())
            else:
                ping.close()
        if not answers:
            await asyncio.sleep(_SILENT_SECONDS)

    async def _dial(self, enter: Callable[[], Awaitable[GatewayConnection]]) -> GatewayConnection | None:
        await self._dials.acquire()
        try:
            async with asyncio.timeout(_SILENT_SECONDS):
                return await enter()
        except Exception:  # noqa: BLE001 (whatever a far end sends, it must not stop peerd)
            await asyncio.sleep(_PING_SECONDS)
            return None


async def _wait_for(ping: _Ping) -> str:
    return "" if await asyncio.shield(ping.answer) else "the connection has ended"
