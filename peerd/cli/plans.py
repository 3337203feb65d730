"""Shows a plan for several clusters, asks, and says what is left to do."""

from collections.abc import Iterable, Sequence

import click

from peerd.cli.contexts import Session
from peerd.cli.questions import confirm
from peerd.cli.terminal import fail, say, say_json
from peerd.model.record import Record
from peerd.operate.errors import FINDINGS, PENDING, TooEarlyError
from peerd.operate.join.site import Options, Plan
from peerd.operate.plan import executor
from peerd.operate.plan.preview import PlannedStep, PlanPreview
from peerd.operate.plan.steps import alike, once

JSON = "json"
dry_run_option = click.option("--dry-run", is_flag=True, help="Print the plan, and change nothing.")
exit_code_option = click.option(
    "--exit-code", is_flag=True, help=f"With --dry-run: exit with {PENDING} if the plan has steps."
)


class DryRun(Record, frozen=True):
    """How `--dry-run` answers."""

    as_json: bool
    has_exit_code: bool

    @classmethod
    def of(cls, output: str | None, *, dry_run: bool, exit_code: bool) -> DryRun | None:
        if not dry_run and (exit_code or output == JSON):
            fail(f"{'--exit-code' if exit_code else '--output json'}: can be used only with --dry-run")
        return cls(output == JSON, exit_code) if dry_run else None


class Dialogue:
    """A line that reads the same for several of the *contexts* is printed once."""

    def __init__(self, session: Session, contexts: Sequence[str], *, error: bool = False) -> None:
        self._session = session
        self._contexts = contexts
        self._error = error

    def section(self, title: str, lines: Iterable[str]) -> None:
        if merged := self._once(lines):
            _say_lines("\n".join((title, *merged)), error=self._error)

    def remarks(self, plan: Plan) -> None:
        for note in self._once(plan.notes):
            _say_lines(f"Note: {note}", error=self._error)
        for problem in (*self._once(plan.problems, "context "), *self._once(plan.leftovers)):
            _say_lines(f"peerd: error: {problem}", error=True)

    async def offer(self, plan: Plan, options: Options, *, dry_run: DryRun | None, yes: bool) -> bool:
        """Return whether the clusters are now as planned. Then the caller must `conclude`."""
        plan.problems = plan.problems or await executor.dry_run(plan.steps)
        if not self.show(plan, dry_run):
            return False
        if not plan.steps:
            return True
        if yes or confirm("Carry out this plan?"):
            return await self._carry_out(plan, options)
        say("Nothing was changed.")
        self._session.codes.append(FINDINGS)
        return False

    def show(self, plan: Plan, dry_run: DryRun | None) -> bool:
        """Print the plan, and note the exit code. Return whether the command has more to do or to say."""
        if plan.problems:
            self._session.codes.append(FINDINGS)
        elif dry_run and dry_run.has_exit_code and plan.steps:
            self._session.codes.append(PENDING)
        if dry_run and dry_run.as_json:
            say_json(_preview(plan))
            return False
        if plan.steps:
            say("Plan:", bold=True)
        for number, group in enumerate(alike(plan.steps), 1):
            _say_lines(f"{number:3}. {', '.join(step.context for step in group)}: {group[0].title}", indent=7)
            say(f"     Calls: {group[0].effect}")
        self.remarks(plan)
        if plan.problems:
            say("Nothing was changed.")
            return False
        if dry_run and plan.steps:
            self._chores(plan, "To do afterwards")
            say("Nothing was changed. To carry out this plan, run the command without --dry-run.")
            return False
        return True

    def conclude(self, plan: Plan) -> None:
        if plan.leftovers:
            say("Not finished: the errors above name what stays.")
        elif plan.steps:
            say("Done.")
        else:
            say("This command has nothing to do." if plan.chores or plan.next else "There is nothing to do.")
        self._chores(plan, "To do")
        for line in plan.next:
            say(f"Next: {line}.")

    async def _carry_out(self, plan: Plan, options: Options) -> bool:
        when = ""
        with self._session.attempt():
            try:
                await plan.carry_out(options)
            except BaseException as error:
                # The next run will not name the chores of the steps that are done.
                self._chores(plan, "To do afterwards")
                when = f" at {error.when}" if isinstance(error, TooEarlyError) else ""
                raise
        if self._session.codes:
            say(f"Run the command again{when} to continue from this step.", error=True)
        return not self._session.codes

    def _chores(self, plan: Plan, title: str) -> None:
        for chore in self._once(plan.chores):
            _say_lines(f"{title}: {chore}")

    def _once(self, lines: Iterable[str], word: str = "") -> list[str]:
        return once(lines, self._contexts, word)


def _preview(plan: Plan) -> PlanPreview:
    return PlanPreview(
        success=not (plan.problems or plan.leftovers),
        pending=bool(plan.steps),
        steps=[*map(PlannedStep.of, plan.steps)],
        problems=[*plan.problems, *plan.leftovers],
        notes=plan.notes,
        to_do=plan.chores,
        new_roots=sorted(plan.new_roots),
    )


def _say_lines(text: str, *, error: bool = False, indent: int = 4) -> None:
    for line in text.replace("\n", "\n" + " " * indent).split("\n"):
        say(line, error=error)
