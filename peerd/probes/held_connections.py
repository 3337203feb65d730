"""Keeps one connection to each gateway address open, to notice when open connections die (decision D113).

A firewall or NAT that forgets its connections drops their packets, and new connections still pass every
probe. Istio's Envoys send no pings, so they would use their dead connections for a quarter of an hour.
"""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial

from peerd.limits import PROBED_ADDRESSES, PROBES
from peerd.model.clock import Clock
from peerd.probes.base import GatewayConnection
from peerd.probes.checks import NO_ANSWER
from peerd.probes.loss import GatewayChecks
from peerd.probes.pace import Rate, check

_PING_SECONDS = 2.0
_SILENT_SECONDS = 5.0  # TCP repeats a ping four times meanwhile
_LOSSY_SECONDS = 60.0  # a renewal waits this long for loss to end, because new connections would fail too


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
        silent_at: float | None = None
        while True:
            await asyncio.sleep(_PING_SECONDS / 4)
            if checks.failure == NO_ANSWER:
                silent_at = self._clock.monotonic()
            if not checks.is_open or (connection := await self._dial(enter)) is None:
                continue
            has_answered = False
            try:
                while not (failure := await check(partial(_ping, connection), [_SILENT_SECONDS])):
                    has_answered, wait = True, _LOSSY_SECONDS if checks.loss.is_losing else 0.0
                    if silent_at is not None and self._clock.monotonic() >= silent_at + wait:
                        found(silent_at)
                        silent_at = None
                    await asyncio.sleep(_PING_SECONDS)
                    await self._pings.turn()
            finally:
                connection.close()
            if not has_answered:
                await asyncio.sleep(_SILENT_SECONDS)
            elif failure == NO_ANSWER:
                silent_at = self._clock.monotonic()

    async def _dial(self, enter: Callable[[], Awaitable[GatewayConnection]]) -> GatewayConnection | None:
        await self._dials.turn()
        try:
            async with asyncio.timeout(_SILENT_SECONDS):
                return await enter()
        except Exception:  # noqa: BLE001 (whatever a far end sends, it must not stop peerd)
            await asyncio.sleep(_PING_SECONDS)
            return None


async def _ping(connection: GatewayConnection) -> str:
    return "" if await connection.ping() else "the connection has ended"
