"""The results of the test, as a table and as JSON."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from enum import StrEnum

from peerd.model.record import Record
from peerd.operate.connectivity.steps import Figures
from peerd.operate.trees import Tree


class CallStep(StrEnum):
    """The values are the keys in JSON."""

    NAME = "name"
    TRANSFER = "transfer"
    DENIED = "denied"
    FAILOVER = "failover"
    RETURN = "return"


class Result(StrEnum):
    """`UNKNOWN` means that the command lost contact with a Pod."""

    PASSED = "passed"
    FAILED = "failed"
    UNKNOWN = "unknown"
    SKIPPED = "skipped"


_TITLES = {
    CallStep.NAME: "by name",
    CallStep.TRANSFER: "large transfer",
    CallStep.DENIED: "denied call",
    CallStep.FAILOVER: "fail-over",
    CallStep.RETURN: "return",
}


class Outcome(Record, frozen=True):
    """One step in one direction. `seen` says what went wrong, and `cause` why, with the fix."""

    result: Result = Result.SKIPPED
    figures: Figures = {}
    seen: str = ""
    cause: str = ""
    code: str = ""


@dataclass
class Report:
    """`directions` are keyed by the ids of source and target. `problems` are not about one direction."""

    namespace: str
    directions: dict[tuple[str, str], dict[CallStep, Outcome]] = field(default_factory=dict)
    unlinked: list[tuple[str, str]] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)
    unreachable: list[str] = field(default_factory=list)
    interrupted: bool = False

    def count(self, result: Result) -> int:
        return sum(each.result is result for steps in self.directions.values() for each in steps.values())

    @property
    def has_failed(self) -> bool:
        return bool(self.problems or self.count(Result.FAILED))

    @property
    def has_passed(self) -> bool:
        is_whole = not (self.interrupted or self.unreachable or self.count(Result.UNKNOWN))
        return is_whole and not self.has_failed


def table(report: Report) -> list[list[str]]:
    rows = [["FROM", "TO", *(title.upper() for title in _TITLES.values())]]
    for pair, steps in report.directions.items():
        rows.append([*pair, *(_cell(steps.get(step, Outcome())) for step in CallStep)])
    return rows if report.directions else []


def _cell(outcome: Outcome) -> str:
    if outcome.result is not Result.PASSED:
        return "-" if outcome.result is Result.SKIPPED else outcome.result.upper()
    match outcome.figures:
        case {"medianSeconds": usual, "longestSeconds": longest}:
            return f"{usual * 1000:.1f} ms (max {longest * 1000:.0f})"
        case {"bytesPerSecond": speed}:
            return f"{speed / 1e6:.1f} MB/s"
        case {"seconds": seconds}:
            return f"{seconds:.1f} s"
    return "refused"


def text(report: Report) -> Iterator[str]:
    """Yield the lines below the table. The last one is the verdict."""
    for source, target in report.unlinked:
        yield f"{source} to {target}: not linked, so not tested"
    for (source, target), steps in report.directions.items():
        for step, outcome in steps.items():
            if outcome.seen:
                yield f"{source} to {target}, {_TITLES[step]}: {outcome.result}: {outcome.seen}"
            if outcome.cause:
                yield f"  {outcome.cause}"
    yield from report.unreachable
    yield from report.problems
    passed, failed = report.count(Result.PASSED), report.count(Result.FAILED)
    verdict = "Passed" if report.has_passed else "Failed" if report.has_failed else "Not finished"
    rest = len(report.directions) * len(CallStep) - passed - failed
    yield f"{verdict}: {passed} steps passed, {failed} failed{f', {rest} not run' if rest else ''}"


def tree(report: Report) -> Tree:
    def step_tree(outcome: Outcome) -> Tree:
        problem = {"seen": outcome.seen, "cause": outcome.cause, "code": outcome.code}
        return {"result": outcome.result, **outcome.figures, **problem}

    return {
        "passed": report.has_passed,
        "interrupted": report.interrupted,
        "namespace": report.namespace,
        "directions": [
            {
                "from": source,
                "to": target,
                "steps": {step.value: step_tree(steps.get(step, Outcome())) for step in CallStep},
            }
            for (source, target), steps in report.directions.items()
        ],
        "notLinked": [{"from": source, "to": target} for source, target in report.unlinked],
        "problems": [*report.unreachable, *report.problems],
    }
