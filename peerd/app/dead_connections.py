"""Gives the rules for dead connections (peering/core/dead_connections.py) their timer and their log."""

import asyncio
from collections.abc import Callable

import structlog

from peerd.model.changes import ReconnectChange
from peerd.model.clock import Clock
from peerd.model.work_budget import WorkBudget
from peerd.peering.core.dead_connections import DeadConnections, Exports

log = structlog.get_logger("peerd.probe")

_INTERVAL = 0.25  # seconds


class TimedDeadConnections(DeadConnections):
    """`run` calls `tick` for as long as there is work."""

    def __init__(
        self,
        clock: Clock,
        budget: WorkBudget,
        exports: Exports,
        emit: Callable[[list[ReconnectChange]], None],
    ) -> None:
        self._has_work = asyncio.Event()
        super().__init__(clock, budget, exports, emit, wake=self._has_work.set, report=_report)

    async def run(self) -> None:
        while await self._has_work.wait():
            await asyncio.sleep(_INTERVAL)
            self.tick()
            if self.is_idle:
                self._has_work.clear()


def _report(gateway: str, cause: str, names: int) -> None:
    if names:
        log.info("connections_renewed", gateway=gateway, cause=cause, names=names)
