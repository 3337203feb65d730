"""An explanation as text and as JSON."""

from collections.abc import Iterator
from typing import Any

from peerd.explain.hops import Explanation, Hop, Result, percent


def text(explanation: Explanation) -> Iterator[str]:
    """Yield a line for each hop, and at last the verdict."""
    width = max(len(hop.cluster) for hop in explanation.hops)
    for hop in explanation.hops:
        head = f"{hop.result.upper():<9}{hop.step:<10}{hop.cluster:<{width}}  "
        indent = " " * len(head)
        yield head + hop.text
        for each in hop.destinations if len(hop.destinations) > 1 else ():
            yield f"{indent}{percent(each.share):>4}  {each.cluster} {each.text}"
        if hop.fix and hop is not explanation.decisive:
            yield f"{indent}fix: {hop.fix}"
    yield ""
    yield from (f"Note: {note}." for note in explanation.notes)
    yield explanation.verdict


def tree(explanation: Explanation) -> dict[str, Any]:
    decisive = explanation.decisive
    return {
        "version": 1,
        "success": not explanation.fails,
        "result": Result.OK if decisive is None else decisive.result,
        "verdict": explanation.verdict,
        "cause": None if decisive is None else _hop(decisive, exact=explanation.exact),
        "hops": [_hop(hop, exact=explanation.exact) for hop in explanation.hops],
        "notes": explanation.notes,
    }


def _hop(hop: Hop, *, exact: bool) -> dict[str, Any]:
    return {
        "hop": hop.step,
        "cluster": hop.cluster,
        "result": hop.result,
        "text": hop.text,
        "fix": hop.fix,
        "code": hop.code,
        "share": float(hop.share) if exact else None,
        "endpoints": hop.endpoints,
        "clusters": [
            {"cluster": each.cluster, "share": float(each.share), "reason": each.reason, "text": each.text}
            for each in hop.destinations
        ],
    }
