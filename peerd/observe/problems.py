"""The present problems (diagnostics) of one peerd."""

from collections.abc import Callable, Collection, Iterable, Iterator

import structlog
from msgspec.structs import replace

from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.problems.exports import ReachProblem
from peerd.model.problems.names import ConflictProblem
from peerd.model.problems.sources import SourceProblem

DERIVED = "derive/"
"""In `Problems`, this prefix marks the places whose diagnostics come from derivation."""

_START_ANYWAY = "or start without it: --wait-for-policies=off"
WAITING_FOR_POLICIES = f"input that may hold a policy cannot be read; see /debug/diagnostics, {_START_ANYWAY}"
"""The answer of `/ready`. Everybody may read it, so it names no file and no object."""

log = structlog.get_logger("peerd.problems")


class Problems:
    """Diagnostics, grouped by the place that reports them, such as a file or the allocator.

    Derivation reports each diagnostic under a key, and each such key counts as a place.

    After each change, *changed* receives the place, its previous diagnostics and its current diagnostics.
    """

    def __init__(
        self,
        changed: Callable[[str, tuple[Diagnostic, ...], tuple[Diagnostic, ...]], None] | None = None,
    ) -> None:
        self._present: dict[str, tuple[Diagnostic, ...]] = {}
        self._sorted: tuple[Diagnostic, ...] | None = None
        self._complete = False
        self._changed = changed

    def replace(self, place: str, diagnostics: Iterable[Diagnostic]) -> None:
        """Set the diagnostics of *place*, and log the new ones."""
        now = tuple(diagnostics)
        before = self._present.get(place, ())
        if now:
            self._present[place] = now
        else:
            self._present.pop(place, None)
        if self._complete or not place.startswith(DERIVED):
            for diagnostic in now:
                if diagnostic not in before:
                    _log(diagnostic)
        if now != before:
            self._sorted = None
            if self._changed is not None:
                self._changed(place, before, now)

    def complete(self) -> None:
        """Log the problems that remain after the first derivation.

        Derivation's problems are not logged earlier, because many of them are only temporary.
        """
        self._complete = True
        for place, diagnostics in self._present.items():
            if place.startswith(DERIVED):
                for diagnostic in diagnostics:
                    _log(diagnostic)

    def blocking(self) -> Diagnostic | None:
        """Return the first problem because of which a policy may be missing."""
        return next((problem for problem in self.present() if problem.blocks_start), None)

    def present(self) -> tuple[Diagnostic, ...]:
        if self._sorted is None:
            self._sorted = tuple(sorted({problem for some in self._present.values() for problem in some}))
        return self._sorted


def in_view_of_calls(problems: Iterable[Diagnostic], failed_over: Collection[str]) -> Iterator[Diagnostic]:
    """Yield the *problems*. Unready Pods are only a warning for the Services that have *failed_over*."""
    for problem in problems:
        is_covered = (
            problem.code == ReachProblem.NotReady.code and problem.object.partition("/")[2] in failed_over
        )
        yield replace(problem, severity=Level.WARNING) if is_covered else problem


def waiting_for(cause: Diagnostic) -> Diagnostic:
    """Return the diagnostic which says that *cause* keeps peerd from becoming ready."""
    return SourceProblem.WaitingForPolicies(
        cause.object, cause.field, cause.message, cause.fix, where=cause.where
    )


def _log(diagnostic: Diagnostic) -> None:
    # These two kinds come and go in every rollout, and many teams get an alert for an error in a log.
    may_pass = ReachProblem.has(diagnostic) or ConflictProblem.has(diagnostic)
    write = log.error if diagnostic.severity is Level.ERROR and not may_pass else log.warning
    write(
        "object_problem",
        code=diagnostic.code,
        where=diagnostic.where or None,
        object=diagnostic.object,
        field=diagnostic.field,
        problem=diagnostic.message,
        fix=diagnostic.fix,
    )
