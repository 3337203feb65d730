"""The history of one run: readable lines, counts, and a hash that is equal for equal runs."""

import hashlib
from collections import Counter


class Violation(AssertionError):  # noqa: N818 (the usual term for a broken guarantee)
    """A broken guarantee; `guarantee` is its name in docs/reference/guarantees.md."""

    def __init__(self, guarantee, problem):
        super().__init__(f"{guarantee}: {problem}")
        self.guarantee = guarantee
        self.problem = problem

    def __reduce__(self):
        return Violation, (self.guarantee, self.problem)


class History:
    """The lines of a run, each with a time, a place and an event. *time* returns virtual seconds."""

    def __init__(self, time=lambda: 0.0):
        self._time = time
        self.lines = []
        self.events = Counter()
        self.checks = Counter()
        self.transitions = Counter()  # table, state, event
        self.deliveries = 0

    def __getstate__(self):
        """Leave out the clock, which cannot be pickled for another process."""
        return {**self.__dict__, "_time": None}

    def note(self, where, what):
        self.lines.append(f"{self._time():10.3f}  {where:<12}  {what}")

    def text(self, plan):
        clusters = ", ".join(
            f"{name} ({count})" if count > 1 else name for name, count in plan.clusters.items()
        )
        return "\n".join((f"seed {plan.seed}; clusters {clusters}", *self.lines))

    def digest(self):
        counts = (self.checks, self.transitions)
        text = "\n".join(
            (*self.lines, str(self.deliveries), *(repr(sorted(each.items())) for each in counts))
        )
        return hashlib.sha256(text.encode()).hexdigest()
