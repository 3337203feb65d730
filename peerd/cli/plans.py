"""Shows a plan for several clusters, asks, and says what is left to do."""

from collections.abc import Iterable, Sequence

from peerd.cli.contexts import Session
from peerd.cli.questions import confirm
from peerd.cli.terminal import say
from peerd.operate.clusters import Cluster
from peerd.operate.errors import FINDINGS, TooEarlyError
from peerd.operate.join.site import Options, Plan
from peerd.operate.plan import executor
from peerd.operate.plan.steps import alike, once


class Dialogue:
    """A line that reads the same for several of the *clusters* is printed once."""

    def __init__(self, session: Session, clusters: Sequence[Cluster], *, error: bool = False) -> None:
        self._session = session
        self._contexts = [cluster.context for cluster in clusters]
        self._error = error

    def section(self, title: str, lines: Iterable[str]) -> None:
        if merged := self._once(lines):
            _say_lines("\n".join((title, *merged)), error=self._error)

    def remarks(self, plan: Plan) -> None:
        for note in self._once(plan.notes):
            _say_lines(f"Note: {note}", error=self._error)
        for problem in (*self._once(plan.problems, "context "), *self._once(plan.leftovers)):
            _say_lines(f"peerd: error: {problem}", error=True)

    async def offer(self, plan: Plan, options: Options, *, dry_run: bool, yes: bool) -> bool:
        """Return whether the clusters are now as planned. Then the caller must `conclude`."""
        plan.problems = plan.problems or await executor.dry_run(plan.steps)
        if plan.steps:
            say("Plan:", bold=True)
        for number, group in enumerate(alike(plan.steps), 1):
            _say_lines(f"{number:3}. {', '.join(step.context for step in group)}: {group[0].title}", indent=7)
            say(f"     Calls: {group[0].effect}")
        self.remarks(plan)
        if not plan.steps and not plan.problems:
            return True
        if dry_run and not plan.problems:
            self._chores(plan, "To do afterwards")
            say("Nothing was changed. To carry out this plan, run the command without --dry-run.")
        elif plan.problems or not (yes or confirm("Carry out this plan?")):
            say("Nothing was changed.")
            self._session.codes.append(FINDINGS)
        else:
            return await self._carry_out(plan, options)
        return False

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


def _say_lines(text: str, *, error: bool = False, indent: int = 4) -> None:
    for line in text.replace("\n", "\n" + " " * indent).split("\n"):
        say(line, error=error)
