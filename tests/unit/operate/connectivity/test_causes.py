"""What `peerd multicluster test` makes of an explanation."""

import pytest

from peerd.explain.hops import Explanation, Hop, Result, Step
from peerd.model.diagnostic import Diagnostic
from peerd.operate.connectivity import causes
from peerd.operate.connectivity.plan import Direction
from peerd.operate.connectivity.steps import Call, StepError
from tests.unit.operate.connectivity.members import member

ALLOWED, DENIED = Call("client", "server", 8081), Call("neighbour", "server", 8081)
FINE = "The configuration is as it should be. Look at the MTU."


@pytest.mark.parametrize(
    ("call", "step", "result", "cause"),
    [
        (ALLOWED, Step.PODS, Result.OK, FINE),
        (ALLOWED, Step.POLICY, Result.FAILED, "The call fails at the policy in west: it is so."),
        (
            ALLOWED,
            Step.PODS,
            Result.UNKNOWN,
            "Nothing that is known stops the call, but it is so. Look at the MTU.",
        ),
        (DENIED, Step.POLICY, Result.FAILED, FINE),
        (DENIED, Step.GATEWAY, Result.FAILED, "The call fails at the gateway in west: it is so."),
        (DENIED, Step.PODS, Result.OK, "The call works, and is answered in west."),
    ],
)
async def test_the_hint_is_given_only_if_explain_knows_no_cause(call, step, result, cause, monkeypatch):
    async def explain_call(*_, **__):
        return Explanation((Hop(step, result, "it is so", cluster="west", code="OfHop"),)), True

    monkeypatch.setattr(causes, "explain_call", explain_call)
    error = StepError(call, Diagnostic("", "", "no answer", "Look at the MTU.", code="OfStep"))
    code = "OfHop" if cause.startswith("The call fails") else "OfStep"
    assert await causes.cause_of("t", Direction(member("east"), member("west")), error) == (cause, code)
