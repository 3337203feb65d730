"""What every simulated world has: users, a network, a history, and the first violation."""

import asyncio
from random import Random

from peerd.model.federation import PeerState
from tests.simulation.guarantees import LIVENESS, NO_ERRORS, STATUS
from tests.simulation.history import History, Violation
from tests.simulation.network import Fabric
from tests.simulation.status_checks import GREEN_SECONDS, disagreements
from tests.simulation.truth import Truth
from tests.simulation.users import Users

LIVENESS_SECONDS = 240.0
"""All clients must be up to date within this many seconds after the last fault.

The value is a margin plus three maximum delays: 60 s before a redial, 45 s to detect a dead stream, and 30 s
to announce a small change to a summary (decision D20).
"""

_LATENCY = (0.0005, 0.08)


class BaseWorld(Users):
    """A subclass adds clusters and `validators`. Its `_differences` says what is not up to date."""

    def __init__(self, seed, names):
        super().__init__(Truth(names))
        self.loop = asyncio.get_running_loop()
        self.history = History(self.loop.time)
        self.clusters, self.replicas = {}, {}
        self.fabric = Fabric(Random(f"{seed}/network"), _LATENCY, self._delivered)
        self.failure = None
        self._tasks = []
        self.loop.set_exception_handler(self._loop_failed)

    async def pass_time(self, seconds):
        """Let time pass. If a guarantee is violated in the meantime, raise that violation."""
        end = self.loop.time() + seconds
        while self.loop.time() < end:
            await asyncio.sleep(min(1.0, end - self.loop.time()))
            if self.failure is not None:
                raise self.failure

    async def quiesce(self, seconds=LIVENESS_SECONDS):
        """Wait until all clients are up to date with the sources."""
        began = self.loop.time()
        while differences := self._differences():
            if self.loop.time() - began > seconds:
                raise Violation(LIVENESS, f"after {seconds:.0f} quiet seconds: {'; '.join(differences)}")
            await self.pass_time(3.0)
        await self._compare_statuses()
        now = self.loop.time()
        self.truth.look(now)
        self._quiet(now)
        self.note("world", f"quiet: all views equal after {now - began:.0f} s")

    async def _compare_statuses(self):
        """A status may follow the proxies by some seconds."""
        end = self.loop.time() + GREEN_SECONDS
        while texts := [
            text
            for replica in self.replicas.values()
            for text in disagreements(replica, self._has_pods(replica.cluster))
        ]:
            if self.loop.time() >= end:
                raise Violation(STATUS, "; ".join(texts))
            await self.pass_time(3.0)

    def _has_pods(self, _cluster):
        """Return the keys of those names for which the oracle knows whether a Pod gets their calls."""
        return {}

    def background(self, coroutine):
        """Run *coroutine* in the background. If it raises an exception, the whole run fails."""

        async def guarded():
            try:
                await coroutine
            except Exception as error:  # noqa: BLE001 (a check that has crashed must not pass)
                self.fail(error)

        self._tasks.append(asyncio.ensure_future(guarded()))
        return self._tasks[-1]

    def note(self, where, what):
        self.history.note(where, what)

    def guard(self, check, *arguments):
        """Run a check, and record its violation instead of raising it."""
        try:
            check(*arguments)
        except Violation as violation:
            self.fail(violation)

    def fail(self, failure):
        """Keep only the first violation. `pass_time` will raise it."""
        if self.failure is None:
            self.note("violation", str(failure))
            self.failure = failure

    async def _watch_for_failures(self, replica, peerd):
        while not peerd._tasks:  # noqa: ASYNC110 (peerd has no event to wait for)
            await asyncio.sleep(0.01)
        try:
            await peerd.finished()
        except asyncio.CancelledError:
            if replica.peerd is peerd:
                raise
        except Exception as error:  # noqa: BLE001 (any exception here is a bug in peerd)
            self.fail(Violation(NO_ERRORS, f"a part of {replica.name} failed: {error!r}"))

    def task_ended(self, task):
        if not task.cancelled() and task.exception() is not None:
            self.fail(Violation(NO_ERRORS, f"a client or an event failed: {task.exception()!r}"))

    def _loop_failed(self, _loop, context):
        self.fail(Violation(NO_ERRORS, f"{context.get('message')}: {context.get('exception')!r}"))

    def _unsettled_replicas(self):
        if stopped := [name for name, replica in self.replicas.items() if replica.peerd is None]:
            return [f"{name} does not run" for name in stopped]
        return [
            f"{name} shows {peer} as {state}"
            for name, replica in self.replicas.items()
            for peer in sorted(self.truth.links[replica.cluster.name])
            if (state := replica.peer_state(peer)) is not PeerState.LIVE
        ]

    async def _close(self, clients):
        for replica in self.replicas.values():
            if replica.process is not None:
                self.loop.resume(replica.process)  # a paused process would never end
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        for client in clients:
            await self.loop.kill(client.process)
        for replica in self.replicas.values():
            await replica.crash(silently=True)
