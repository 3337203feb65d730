"""Finds the cause of a failed step with `peerd explain`, while the test's Pods still exist."""

from peerd.explain.facts import Call
from peerd.explain.hops import Explanation, Step
from peerd.kube.base import ApiError, ApiUnreachableError
from peerd.operate.connectivity.plan import Direction
from peerd.operate.connectivity.steps import StepError
from peerd.operate.errors import explain
from peerd.operate.explain import explain_call


async def cause_of(namespace: str, direction: Direction, error: StepError) -> str:
    source, target = direction.source.side.cluster, direction.target.side.cluster
    call = Call(error.call.host, error.call.port, namespace, error.call.pod)
    try:
        # The Pods have passed their probes, so their programs listen.
        explanation, _ = await explain_call(call, source, [target], connect=False)
    except (ApiError, ApiUnreachableError) as problem:
        return f"The cause is not known: {explain(problem)}."
    return " ".join(
        [*_sentences(explanation, direction, error), *(f"Note: {each}." for each in explanation.notes)]
    )


def _sentences(explanation: Explanation, direction: Direction, error: StepError) -> list[str]:
    hint = error.hint or (
        f"Run `peerd multicluster check`, and read the logs of the ztunnels in {direction.source.name} and of"
        f" the gateway and the ztunnels in {direction.target.name}."
    )
    hop = explanation.decisive
    if hop is not None and not explanation.fails:  # something could not be read
        return [explanation.verdict, hint]
    should_end_at = Step.POLICY if error.call.is_denied else None
    if (hop and hop.step) == should_end_at:
        return ["The configuration is as it should be.", hint]
    return [explanation.verdict]
