"""An explanation as text and as JSON."""

from collections.abc import Iterator
from typing import Any

from peerd.explain.steps import Explanation, Result, Step, percent


def text(explanation: Explanation) -> Iterator[str]:
    """Yield a line for each step, and at last the verdict."""
    width = max(len(step.cluster) for step in explanation.steps)
    for step in explanation.steps:
        head = f"{step.result.upper():<9}{step.kind:<10}{step.cluster:<{width}}  "
        indent = " " * len(head)
        yield head + step.text
        digits = max([4, *(len(percent(each.share)) for each in step.destinations)])
        for each in step.destinations if len(step.destinations) > 1 else ():
            yield f"{indent}{percent(each.share):>{digits}}  {each.cluster} {each.text}"
        if step.fix and step is not explanation.decisive:
            yield f"{indent}fix: {step.fix}"
    yield ""
    for cluster, manifest in dict.fromkeys(
        (to.cluster, to.manifest) for to in explanation.steps if to.manifest
    ):
        yield from (f"# Apply this in {cluster}:", "---", *manifest.splitlines(), "")
    yield from (f"Note: {note}." for note in explanation.notes)
    yield explanation.verdict


def tree(explanation: Explanation) -> dict[str, Any]:
    decisive = explanation.decisive
    return {
        "version": 1,
        "success": not explanation.fails,
        "result": Result.OK if decisive is None else decisive.result,
        "verdict": explanation.verdict,
        "cause": None if decisive is None else _step(decisive, exact=explanation.exact),
        "hops": [_step(step, exact=explanation.exact) for step in explanation.steps],
        "notes": explanation.notes,
    }


def _step(step: Step, *, exact: bool) -> dict[str, Any]:
    return {
        "hop": step.kind,
        "cluster": step.cluster,
        "result": step.result,
        "text": step.text,
        "fix": step.fix,
        "code": step.code,
        "manifest": step.manifest,
        "share": float(step.share) if exact else None,
        "endpoints": step.endpoints,
        "clusters": [
            {"cluster": each.cluster, "share": float(each.share), "reason": each.reason, "text": each.text}
            for each in step.destinations
        ],
    }
