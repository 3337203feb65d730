"""Takes all directions through the steps, and notes the outcomes."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence

from peerd.operate.connectivity.plan import NEIGHBOUR, Direction
from peerd.operate.connectivity.pods import NoContactError, Pod
from peerd.operate.connectivity.report import CallStep, Outcome, Report, Result
from peerd.operate.connectivity.steps import LARGE, Figures, StepError, Steps

Explain = Callable[[Direction, StepError], Awaitable[tuple[str, str]]]
"""Returns the cause of a failure with its fix, and its code."""
_Work = Callable[[Steps], Awaitable[Figures | None]]
"""Work that only prepares a step returns None, so the step has not passed yet."""


class Calls:
    """All directions take a step before any takes the next, so that no step falsifies another's figures."""

    def __init__(self, report: Report, explain: Explain, tell: Callable[[str], None]) -> None:
        self._report = report
        self._explain = explain
        self._tell = tell

    async def make(
        self, directions: Sequence[Direction], pods: Mapping[str, dict[str, Pod]], patience: float
    ) -> None:
        """*pods* has the Pods of each source, by cluster and role."""
        every = [Steps(each, self._report.namespace, pods[each.source.name], patience) for each in directions]
        self._tell("Calling by name")
        answering = await self._all(every, CallStep.NAME, Steps.first_answers)
        # What is measured runs alone, because the directions share gateways.
        working = [each for each in answering if await self._one(each, CallStep.NAME, Steps.by_name)]
        if not working:
            return
        self._tell(f"Sending {LARGE >> 20} MiB there and back")
        for steps in working:
            await self._one(steps, CallStep.TRANSFER, Steps.transfer)
        self._tell("Making a call that a policy denies")
        await self._all(working, CallStep.DENIED, Steps.denied)

        self._tell("Failing over to the other cluster")
        # Clusters of different segments share no name.
        sharing = [each for each in working if each.direction.source.domain == each.direction.target.domain]
        sharing = await self._all(sharing, CallStep.FAILOVER, Steps.before_failover)
        sharing = await self._set_ready(sharing, pods, CallStep.FAILOVER, ready=False)
        moved = await self._all(sharing, CallStep.FAILOVER, Steps.failover)
        self._tell("Returning")
        await self._all(
            await self._set_ready(moved, pods, CallStep.RETURN, ready=True), CallStep.RETURN, Steps.back
        )

    async def _set_ready(
        self, some: Sequence[Steps], pods: Mapping[str, dict[str, Pod]], step: CallStep, *, ready: bool
    ) -> list[Steps]:
        async def order(steps: Steps) -> None:
            await pods[steps.direction.source.name][NEIGHBOUR].set_ready(ready=ready)

        return await self._all(some, step, order)

    async def _all(self, some: Sequence[Steps], step: CallStep, work: _Work) -> list[Steps]:
        """Return the directions that passed."""
        passed = await asyncio.gather(*(self._one(each, step, work) for each in some))
        return [each for each, has_passed in zip(some, passed, strict=True) if has_passed]

    async def _one(self, steps: Steps, step: CallStep, work: _Work) -> bool:
        direction = steps.direction
        outcomes = self._report.directions[direction.source.name, direction.target.name]
        try:
            figures = await work(steps)
        except NoContactError as error:
            outcomes[step] = Outcome(Result.UNKNOWN, seen=str(error))
        except StepError as error:
            self._tell(f"  {direction}: failed; looking for the cause")
            # This outcome stays if Ctrl-C comes now.
            outcomes[step] = Outcome(Result.FAILED, seen=str(error), code=error.problem.code)
            outcomes[step] = Outcome(Result.FAILED, {}, str(error), *await self._explain(direction, error))
        else:
            if figures is not None:
                outcomes[step] = Outcome(Result.PASSED, figures)
            return True
        return False
