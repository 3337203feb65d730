"""The steps of a call, and the verdict that follows from them."""

from collections.abc import Iterable
from enum import StrEnum
from fractions import Fraction

from msgspec.structs import replace

from peerd.explain.facts import PodPort
from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.printable import some
from peerd.model.problems.paths import PathProblem
from peerd.model.record import Record

APPLY_POLICY = "apply the policy below"
ASK_OPERATOR = "let an operator run this command"


class StepKind(StrEnum):
    """The kinds of steps, in the order of a call."""

    CALLER = "caller"
    NAME = "name"
    WAYPOINT = "waypoint"
    CLUSTERS = "clusters"
    GATEWAY = "gateway"
    PODS = "pods"
    POLICY = "policy"


class Result(StrEnum):
    """What happens at a step, from best to worst."""

    OK = "ok"
    WARNING = "warning"  # the call passes, but perhaps not as its author means
    UNKNOWN = "unknown"
    SUSPECT = "suspect"  # the call probably ends here
    FAILED = "failed"


def failure(problem: Diagnostic, *, is_sure: bool = True) -> Diagnostic:
    """Return a problem that ends the call, whatever its severity is elsewhere."""
    return replace(problem, severity=Level.ERROR, is_sure=is_sure)


def ends_call(found: Diagnostic) -> bool:
    return found.severity is Level.ERROR and found.is_sure


class Destination(Record, frozen=True):
    """A cluster that has the called name."""

    cluster: str
    share: Fraction  # of all calls
    reason: str
    text: str  # the end of a sentence that begins with the cluster's name


class Step(Record, frozen=True):
    """One diagnostic about `share` of all calls. `text` and `fix` are parts of a sentence."""

    kind: StepKind
    result: Result
    text: str
    fix: str = ""
    cluster: str = ""
    share: Fraction = Fraction(1)
    endpoints: tuple[str, ...] = ()  # the Pods that it is about
    destinations: tuple[Destination, ...] = ()
    to_test: tuple[PodPort, ...] = ()  # test connections to these ports would make the diagnostic surer
    code: str = ""  # if the cause is a problem of the catalogue
    manifest: str = ""  # the YAML of an object that lets the call pass, to be applied in `cluster`

    @property
    def is_lossy(self) -> bool:
        """Whether lost packets fail some of its calls by chance. The others go on."""
        return self.code == PathProblem.PeerPathIsLossy.code


def step_of(found: Diagnostic, kind: StepKind, cluster: str, share: Fraction = Fraction(1)) -> Step:
    """Return the step at which *share* of the calls meet what was *found*."""
    failed = Result.FAILED if found.is_sure else Result.SUSPECT
    result = failed if found.severity is Level.ERROR else Result(found.severity.value)
    return Step(
        kind, result, found.message, found.fix, cluster, share, code=found.code, manifest=found.manifest
    )


class Explanation(Record, frozen=True):
    """The steps of a call. Unless `exact`, it is not known how the calls are shared among clusters."""

    steps: tuple[Step, ...]
    exact: bool = True
    notes: tuple[str, ...] = ()  # what could not be read

    @property
    def decisive(self) -> Step | None:
        """The first step with the worst result; None if the call works. Loss hides no surer cause."""
        for result in (Result.FAILED, Result.SUSPECT, Result.UNKNOWN):
            for step in sorted(self.steps, key=lambda step: step.is_lossy):
                if step.result is result:
                    return step
        return None

    @property
    def fails(self) -> bool:
        """Whether some calls fail, surely or probably."""
        return any(step.result in {Result.FAILED, Result.SUSPECT} for step in self.steps)

    def share(self, result: Result) -> Fraction:
        shares = (step.share for step in self.steps if step.result is result and not step.is_lossy)
        return min(Fraction(1), sum(shares, Fraction()))

    @property
    def verdict(self) -> str:
        """One sentence: the call works, or the first step that fails and the fix."""
        step = self.decisive
        if step is None:
            ends = (each.cluster for each in self.steps if each.kind is StepKind.PODS)
            return f"The call works, and is answered in {listed(ends)}."
        rest = f"{step.text}; {step.fix}." if step.fix else f"{step.text}."
        if step.result is Result.UNKNOWN:
            return f"Nothing that is known stops the call, but {rest}"
        if step.is_lossy:
            return f"Some calls are slow or fail, because {rest}"
        share, probably = self.share(step.result), "probably " * (step.result is Result.SUSPECT)
        who = f"About {percent(share)} of the calls" if self.exact else "Some calls"
        start = f"The call {probably}fails" if share == 1 else f"{who} {probably}fail"
        return f"{start} at the {step.kind} in {step.cluster}: {rest}"


def percent(share: Fraction) -> str:
    """Return whole per cents, and decimals below 1% and above 99%. Only nothing is 0%, and only all 100%."""
    number = round(float(100 * share), None if 1 <= 100 * share <= 99 else 2)
    return f"{min(99.99, max(0.01, number)) if 0 < share < 1 else number:g}%"


def listed(names: Iterable[object]) -> str:
    """Return a few of *names*, and the number of the others."""
    return some(list(dict.fromkeys(map(str, names))))
