"""Gateways that answer late, on a node where peerd's own work makes them later, and a count of that work.

It reads only what each release of peerd has, so it can judge an earlier one too.
"""

import asyncio
from collections import Counter
from contextlib import asynccontextmanager
from random import Random
from typing import NamedTuple

from peerd.transport.tasks import cancel_all
from tests.simulation.addon.connections import EnvoyConnections

_STEP = 0.5  # seconds
_LATE = (0.3, 2.0, 5.0, 8.0, 8.0)  # seconds; a starved gateway answers some probes in time
_LONGEST_QUEUE = 10.0  # seconds; callers give up, and take their work with them
# The seconds by which a gateway falls behind. Three clusters share two cores, and the gateways get a tenth.
_FOR_A_RUN, _FOR_A_CONNECTION, _CATCHES_UP = 0.0001, 0.01, 0.5


class Work(NamedTuple):
    """What peerd has done in east, and the gateways' answers meanwhile."""

    runs: int  # of the derivation's functions, in the busiest replica, unless that is replaced
    events: int  # that istiod has read from the mirrors
    busiest_events: int  # in a second
    reconnects: int  # of connections of Envoys
    writes: int
    probes: Counter  # connections and tunnels, by peer
    late_until: float  # seconds from the start until a gateway last needed over a second


async def answer_late(queued, peers, random, delays=_LATE):
    """Until cancelled, give the gateway of each of the *peers* another delay every few seconds."""
    try:
        while True:
            for peer in peers:
                queued[peer] = random.choice(delays)
            await asyncio.sleep(random.uniform(2, 6))
    finally:
        for peer in peers:
            queued.pop(peer, None)


class BusyNode:
    """Follows the work of a `SteadyMesh`, and delays the gateways of its peers by it."""

    def __init__(self, mesh):
        self._mesh, self._envoys = mesh, EnvoyConnections(mesh.world, mesh.istiod)
        self._peers = sorted(mesh.world.truth.links["east"])
        self._random, self._starved, self._behind = Random(1), Counter(), 0.0

    @property
    def connections(self):
        return len(self._envoys.opened_at)

    @asynccontextmanager
    async def starving(self, *peers, delays=_LATE):
        task = asyncio.create_task(answer_late(self._starved, peers, self._random, delays))
        try:
            yield
        finally:
            await cancel_all(task)

    async def work_during(self, history):
        """Await *history*, and return the `Work` meanwhile."""
        mesh, loop = self._mesh, self._mesh.world.loop
        began, first, probes, marks = loop.time(), self._counts(), mesh.fabric.probes.copy(), []
        mesh.writes()
        following = asyncio.create_task(self._follow(marks))
        try:
            await history
        finally:
            await cancel_all(following)
            mesh.fabric.queued.clear()
        runs, events, reconnects = (max(0, new - old) for old, new in zip(first, self._counts(), strict=True))
        totals = [first[1], *(total for _, total, _ in marks)]
        busiest = max(new - old for old, new in zip(totals, totals[round(1 / _STEP) :], strict=False))
        late_until = max((time - began for time, _, delay in marks if delay > 1), default=0)
        return Work(
            runs, events, busiest, reconnects, mesh.writes().total(), mesh.fabric.probes - probes, late_until
        )

    def _counts(self):
        runs = max(to.peerd.world.transformations for to in self._mesh.east.replicas if to.running)
        return runs, self._mesh.fabric.events.total(), self._envoys.reconnects.total()

    async def _follow(self, marks):
        queued, before = self._mesh.fabric.queued, self._counts()
        while True:
            await asyncio.sleep(_STEP)
            if self._mesh.fabric.events.total() != before[1]:
                await self._envoys.follow()
            now = self._counts()
            added = max(0, now[0] - before[0]) * _FOR_A_RUN + (now[2] - before[2]) * _FOR_A_CONNECTION
            self._behind = min(_LONGEST_QUEUE, max(0.0, self._behind + added - _CATCHES_UP * _STEP))
            for peer in self._peers:
                queued[peer] = self._behind + self._starved[peer]
            marks.append((self._mesh.world.loop.time(), now[1], max(queued.values())))
            before = now
