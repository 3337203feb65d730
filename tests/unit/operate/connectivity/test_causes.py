"""What `peerd multicluster test` makes of an explanation."""

import pytest

from peerd.explain.steps import Explanation, Result, Step, StepKind
from peerd.model.diagnostic import Diagnostic
from peerd.operate.connectivity import causes
from peerd.operate.connectivity.plan import Direction
from peerd.operate.connectivity.steps import Call, StepError
from tests.unit.operate.connectivity.members import member

ALLOWED, DENIED = Call("client", "server", 8081), Call("neighbour", "server", 8081)
FINE = "The configuration is as it should be. Look at the MTU."


@pytest.mark.parametrize(
    ("call", "kind", "result", "cause"),
    [
        (ALLOWED, StepKind.PODS, Result.OK, FINE),
        (ALLOWED, StepKind.POLICY, Result.FAILED, "The call fails at the policy in west: it is so."),
        (
            ALLOWED,
            StepKind.PODS,
            Result.UNKNOWN,
            "Nothing that is known stops the call, but it is so. Look at the MTU.",
        ),
        (DENIED, StepKind.POLICY, Result.FAILED, FINE),
        (DENIED, StepKind.GATEWAY, Result.FAILED, "The call fails at the gateway in west: it is so."),
        (DENIED, StepKind.PODS, Result.OK, "The call works, and is answered in west."),
    ],
)
async def test_the_hint_is_given_only_if_explain_knows_no_cause(call, kind, result, cause, monkeypatch):
    async def explain_call(*_, **__):
        return Explanation((Step(kind, result, "it is so", cluster="west", code="OfExplain"),)), True

    monkeypatch.setattr(causes, "explain_call", explain_call)
    error = StepError(call, Diagnostic("", "", "no answer", "Look at the MTU.", code="OfStep"))
    code = "OfExplain" if cause.startswith("The call fails") else "OfStep"
    assert await causes.cause_of("t", Direction(member("east"), member("west")), error) == (cause, code)
