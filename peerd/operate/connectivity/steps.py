"""The steps of the test for one direction. Each returns what it measured, or raises StepError."""

import asyncio
from statistics import median

from peerd.model.diagnostic import Diagnostic
from peerd.model.problems.calls import CallProblem
from peerd.model.record import Record
from peerd.operate.connectivity.objects import answerer
from peerd.operate.connectivity.plan import CLIENT, GUARDED, NEIGHBOUR, OPEN, SERVER, Direction
from peerd.operate.connectivity.pods import Answer, Pod

LARGE = 8 << 20
"""The bytes of the large transfer, each way."""

_TIMED_CALLS = 20
_DENIED_CALLS = 3
_STEADY = 10
"""Calls count as settled after this many equal answers in a row."""
_PAUSE_SECONDS = 0.1

Figures = dict[str, float]


class Call(Record, frozen=True):
    """A call from one of the source's Pods."""

    pod: str
    host: str
    port: int = OPEN

    @property
    def is_denied(self) -> bool:
        return self.port == GUARDED and self.pod != CLIENT

    def __str__(self) -> str:
        return f"the {self.pod}'s call to {self.host}:{self.port}"


class StepError(Exception):
    """`call` did not do what it should. The fix of `problem` applies if the configuration is right."""

    def __init__(self, call: Call, problem: Diagnostic) -> None:
        super().__init__(problem.message)
        self.call = call
        self.problem = problem


class Steps:
    """*pods* are the source's Pods by role. *patience* is how long a change may take to show, in seconds."""

    def __init__(self, direction: Direction, namespace: str, pods: dict[str, Pod], patience: float) -> None:
        source, target = direction.source, direction.target
        self.direction = direction
        self._pods = pods
        self._patience = patience
        self._remote = direction.host(target, target.service, namespace)
        self._shared = Call(CLIENT, direction.host(source, direction.shared_service, namespace))
        self._server, self._neighbour = answerer(target, SERVER), answerer(source, NEIGHBOUR)
        # On one network, or by an ordinary name, a ready neighbour only gets a part of the calls.
        self._near = 1 if direction.on_one_network or not direction.has_global_names else _STEADY

    async def first_answers(self) -> None:
        """Wait until the name that only the target serves has arrived everywhere."""
        await self._settle(Call(CLIENT, self._remote), self._server, _STEADY, may_fail=True)

    async def by_name(self) -> Figures:
        call = Call(CLIENT, self._remote)
        times = [(await self._answered(call)).seconds for _ in range(_TIMED_CALLS)]
        return {"medianSeconds": median(times), "longestSeconds": max(times)}

    async def transfer(self) -> Figures:
        call = Call(CLIENT, self._remote)
        answer = await self._make(call, LARGE)
        if answer.by != self._server:
            raise StepError(call, CallProblem.LargeTransferFailed.of(call, _instead(answer, self._server)))
        return {"bytesPerSecond": 2 * LARGE / answer.seconds}

    async def denied(self) -> Figures:
        """Check that the neighbour is refused on the port that only clients may call.

        A broken path also refuses calls. So the port must answer the client, and the name must answer the
        neighbour on the other port.
        """
        await self._settle(Call(NEIGHBOUR, self._remote), self._server, 1, may_fail=True)
        call = Call(NEIGHBOUR, self._remote, GUARDED)
        for _ in range(_DENIED_CALLS):
            await self._answered(Call(CLIENT, self._remote, GUARDED))
            answer = await self._make(call)
            if not answer.error:
                raise StepError(call, CallProblem.PolicyNotEnforced.of(call))
            if not answer.refused:
                raise self._failed(call, f"should be refused at once, but: {answer.error}")
        return {}

    async def before_failover(self) -> None:
        await self._settle(self._shared, self._neighbour, self._near, may_fail=True)

    async def failover(self) -> Figures:
        """Check that calls move to the target without a failure, now that the neighbour is not ready."""
        return {"seconds": await self._settle(self._shared, self._server, _STEADY)}

    async def back(self) -> Figures:
        """Check that calls return, now that the neighbour is ready again."""
        return {"seconds": await self._settle(self._shared, self._neighbour, self._near)}

    async def _make(self, call: Call, size: int = 1) -> Answer:
        return await self._pods[call.pod].call(call.host, call.port, size)

    async def _answered(self, call: Call) -> Answer:
        answer = await self._make(call)
        if answer.by != self._server:
            raise self._failed(call, _instead(answer, self._server))
        return answer

    def _failed(self, call: Call, what: str) -> StepError:
        source, target = self.direction.source.name, self.direction.target.name
        return StepError(call, CallProblem.TestCallFailed.of(call, what, source, target))

    async def _settle(self, call: Call, wanted: str, count: int, *, may_fail: bool = False) -> float:
        """Call until *wanted* has answered *count* times in a row. Return when the first of these began."""
        loop = asyncio.get_running_loop()
        began = since = loop.time()
        row = 0
        while True:
            answer = await self._make(call)
            row = row + 1 if answer.by == wanted else 0
            if row == count:
                return since - began
            if answer.error and not may_fail:
                raise self._failed(call, answer.error)
            if not row:
                if loop.time() - began >= self._patience:
                    raise self._failed(call, f"{_instead(answer, wanted)} (tried for {self._patience:.0f} s)")
                await asyncio.sleep(_PAUSE_SECONDS * (5 if answer.error else 1))
                since = loop.time()


def _instead(answer: Answer, wanted: str) -> str:
    return answer.error or f"was answered by {answer.by or 'another program'} instead of {wanted}"
