"""Finds the cause of a failed step with `peerd explain`, while the test's Pods still exist."""

from peerd.explain.facts import Call
from peerd.explain.steps import StepKind
from peerd.kube.base import ApiError, ApiUnreachableError
from peerd.operate.connectivity.plan import Direction
from peerd.operate.connectivity.steps import StepError
from peerd.operate.errors import explain
from peerd.operate.explain import explain_call


async def cause_of(namespace: str, direction: Direction, error: StepError) -> tuple[str, str]:
    """Return the cause with its fix, and its code."""
    source, target = direction.source.side.cluster, direction.target.side.cluster
    call = Call(error.call.host, error.call.port, namespace, error.call.pod)
    try:
        # The Pods have passed their probes, so their programs listen.
        explanation, _ = await explain_call(call, source, [target], connect=False)
    except (ApiError, ApiUnreachableError) as problem:
        return f"The cause is not known: {explain(problem)}.", error.problem.code
    step, notes = explanation.decisive, "".join(f" Note: {each}." for each in explanation.notes)
    if step is not None and not explanation.fails:  # something could not be read
        return f"{explanation.verdict} {error.problem.fix}{notes}", error.problem.code
    should_end_at = StepKind.POLICY if error.call.is_denied else None
    if (step and step.kind) == should_end_at:
        return f"The configuration is as it should be. {error.problem.fix}{notes}", error.problem.code
    return explanation.verdict + notes, (step or error.problem).code
