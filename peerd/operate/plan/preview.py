"""A plan as `--dry-run -o json` prints it. docs/reference/json.md describes each field of these records."""

from collections.abc import Sequence

from peerd.model.record import Record
from peerd.operate.plan.steps import Step


class PlannedStep(Record, frozen=True):
    """One step in one cluster."""

    context: str
    title: str
    details: Sequence[str]
    calls: str

    @classmethod
    def of(cls, step: Step) -> PlannedStep:
        title, *details = step.title.splitlines()
        return cls(step.context, title, details, step.effect)


class PlanPreview(Record, frozen=True, rename="camel", kw_only=True):
    """The whole output."""

    version: int = 1
    success: bool
    pending: bool
    steps: Sequence[PlannedStep]
    problems: Sequence[str]
    notes: Sequence[str]
    to_do: Sequence[str]
    new_roots: Sequence[str]
