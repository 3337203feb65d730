"""When the attempts of a check begin, and how often checks run, so that their cost has a limit."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from typing import Any, Protocol

from peerd.limits import PROBED_ADDRESSES, PROBES, Limit, hit
from peerd.model.clock import Clock
from peerd.model.retry import TokenBucket
from peerd.probes.checks import NO_ANSWER, Checks

_AFTER_FAILURE = 0.2
_STEP = 0.25  # seconds; a longer pause of our own process counts about this much against a path
_JITTER = 0.05  # seconds by which a step may end late although peerd ran
_PAUSED = 1.0  # seconds; a check in which peerd lost more time gets a second run
_BEFORE_KNOCKS = 0.5  # seconds
_KNOCKS = (0.25,) * 7  # as many first packets as TCP sends in a whole check of a gateway
_ROUND = 0.125  # seconds; waking up for each check alone would cost more than the check (D54)
_WHOLE_RATE = PROBES.value / 2  # handshakes a second for failed paths, and as many for all others
_PROVEN_SECONDS = 9.0  # the shortest time between two whole handshakes, if those between them are partial

Attempt = Callable[[], Coroutine[Any, Any, str]]
"""Returns why the attempt failed, or the empty string."""


async def check(attempt: Attempt, waits: Sequence[float]) -> str:
    """Return the empty string as soon as an attempt succeeds, or else why they failed.

    *waits* says how long each attempt may take before the next one starts beside it. So lost packets do not
    count, and the check takes no longer than its first attempt. The time passes in short steps. So a peerd
    that is too busy to read the answer waits longer, instead of moving calls away from a healthy cluster.
    A far end may hang up on a peerd that pauses, so a failure after a pause must happen again to count.
    """
    failure, lost = await _run(attempt, waits)
    if failure and lost > _PAUSED:
        failure, _ = await _run(attempt, waits)
    return failure


async def check_or_knock(
    attempt: Attempt, waits: Sequence[float], knock: Callable[[], Awaitable[None]]
) -> str:
    """Like `check`, but give up early if not even a *knock* returns.

    The kernel of a busy server still answers at once. So only a far end that is cut off gets less time.
    """

    async def knocked() -> str:
        await knock()
        return ""

    whole = asyncio.create_task(check(attempt, waits))
    try:
        await asyncio.wait([whole], timeout=_BEFORE_KNOCKS)
        if not whole.done() and await check(knocked, _KNOCKS) and not whole.done():
            return NO_ANSWER
        return await whole
    finally:
        whole.cancel()


async def _run(attempt: Attempt, waits: Sequence[float]) -> tuple[str, float]:
    """Also return the seconds in which peerd did not run."""
    loop, lost = asyncio.get_running_loop(), 0.0
    running: list[asyncio.Task[str]] = []
    failure = ""
    try:
        for seconds in waits:
            if failure and not running:
                await asyncio.sleep(min(seconds, _AFTER_FAILURE))
            running.append(asyncio.ensure_future(attempt()))
            left = seconds
            while running and left > 0:
                step, began = min(left, _STEP), loop.time()
                done, _ = await asyncio.wait(running, timeout=step, return_when=asyncio.FIRST_COMPLETED)
                took = loop.time() - began
                counted = min(took if done else max(took, step), step + _JITTER)
                left, lost = left - counted, lost + took - counted
                if not done:
                    continue
                results = [task.result() for task in running if task in done]
                if not all(results):
                    return "", lost
                failure, running = results[0], [task for task in running if task not in done]
    finally:
        for task in running:
            task.cancel()
    return failure or NO_ANSWER, lost


class Rate:
    """Lets callers pass in rounds, *limit* a second. A wait longer than *seconds* counts as a hit.

    They pass one by one, and missed rounds are not made up for. So a busy peerd starts fewer checks.
    """

    def __init__(self, clock: Clock, limit: Limit, seconds: float = 1.0) -> None:
        self._clock = clock
        self._limit = limit
        self._seconds = seconds
        self._next = 0.0
        self._queue = asyncio.Lock()

    async def acquire(self) -> float:
        """Wait for the caller's turn, and return the time."""
        arrived = self._clock.monotonic()
        async with self._queue:
            now = self._clock.monotonic()
            turn = max(now, self._next)
            self._next = turn + 1 / self._limit.value
            if (wait := turn - turn % _ROUND - now) > 0:
                await asyncio.sleep(wait)
        if turn - arrived > self._seconds:
            hit(self._limit)
        return self._clock.monotonic()


class DirectCheck(Protocol):
    """Returns why a path fails, or the empty string. With *in_part*, its handshakes are partial."""

    async def __call__(self, *, in_part: bool) -> str: ...


class DirectChecks:
    """Repeats the checks that need no tunnel: those of gateways, and of peers on our own network."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._rate = Rate(clock, PROBED_ADDRESSES)
        self._handshakes = TokenBucket(_WHOLE_RATE, PROBES.value, clock.monotonic())
        # Paths that come back have their own budget, so that their calls return soon among thousands.
        self._after_failure = TokenBucket(_WHOLE_RATE, PROBES.value, clock.monotonic())
        self._paths: Counter[float] = Counter()  # how many are checked, by the seconds between two checks

    async def acquire(self) -> None:
        """Wait until a single further check may begin."""
        await self._rate.acquire()

    async def repeat(
        self,
        ask: DirectCheck,
        checks: Checks,
        note: Callable[[str, float], None],
        seconds: float,
        *,
        few: float,
    ) -> None:
        """Check one path every *seconds*. *note* receives why a check failed, and when it began.

        With more than *few* paths, whole TLS handshakes cost too much, so most are partial. That does not
        check the identity. So a new or failed path counts as good only after a whole handshake.
        """
        self._paths[seconds] += 1
        proven_at = 0.0
        try:
            while True:
                began = await self._rate.acquire()
                paths = self._paths[seconds]
                in_part = paths > few
                failure = await ask(in_part=in_part)
                # Routine handshakes take half of their rate. The rest is for new paths.
                is_due = not checks.answers or began - proven_at > max(
                    _PROVEN_SECONDS, 2 * paths / _WHOLE_RATE
                )
                if in_part and not failure and is_due and self._may_shake_hands(checks):
                    in_part, proven_at = False, began
                    failure = await ask(in_part=False)
                if failure or checks.answers or not in_part:
                    note(failure, began)
                await asyncio.sleep(began + seconds - self._clock.monotonic())
        finally:
            self._paths[seconds] -= 1

    def _may_shake_hands(self, checks: Checks) -> bool:
        now, budget = self._clock.monotonic(), self._after_failure if checks.failure else self._handshakes
        if budget.wait(now) > 0:
            hit(PROBES)
            return False
        budget.take(now)
        return True


class Tasks:
    """At most one task for each owner. Tasks that are started before `run` wait for it."""

    def __init__(self) -> None:
        self._group: asyncio.TaskGroup | None = None
        self._waiting: dict[object, Callable[[], Coroutine[Any, Any, None]]] = {}
        self._tasks: dict[object, asyncio.Task[None]] = {}

    def __contains__(self, owner: object) -> bool:
        return owner in self._tasks or owner in self._waiting

    async def run(self) -> None:
        async with asyncio.TaskGroup() as group:
            self._group = group
            try:
                while self._waiting:
                    owner = next(iter(self._waiting))
                    self.start(owner, self._waiting.pop(owner))
                await asyncio.Event().wait()
            finally:
                self._group = None

    def start(self, owner: object, work: Callable[[], Coroutine[Any, Any, None]]) -> None:
        if self._group is None:
            self._waiting[owner] = work
        else:
            self._tasks[owner] = self._group.create_task(work())

    def stop(self, *owners: object) -> None:
        for owner in owners:
            self._waiting.pop(owner, None)
            if owner in self._tasks:
                self._tasks.pop(owner).cancel()

    def finish(self, owner: object) -> None:
        """Forget the task of *owner*.

        A task calls this as its last step, if its owner may get another one.
        """
        del self._tasks[owner]
