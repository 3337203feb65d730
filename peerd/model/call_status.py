"""The status record of a shared name. Conditions, commands, the page, the log and the metrics print it."""

from enum import StrEnum

from msgspec.structs import replace

from peerd.model.diagnostic import Diagnostic, Level, note
from peerd.model.printable import rfc3339, some
from peerd.model.problems.base import Problem
from peerd.model.problems.checks import CheckProblem
from peerd.model.record import Record
from peerd.model.routing import Effect


class CallState(StrEnum):
    """Whether the calls of a name work. The values appear in metrics and `/debug/names`."""

    NO_PATH = "no-path"  # ready Pods exist, but calls do not reach them
    NOT_READY = "not-ready"  # Pods exist, but none is ready
    LOSSY = "lossy"  # calls stay on a path that loses packets, so some are slow or fail
    SOME_FAIL = "some-fail"  # a called peer is known to fail some calls, such as those to one port
    NO_ENDPOINTS = "no-endpoints"  # no Pod exists, which may be on purpose
    MOVED = "moved"
    CLOSED = "closed"  # calls by this name would skip a policy
    OK = "ok"

    @classmethod
    def _missing_(cls, _value: object) -> CallState:
        """Take the unknown state of a newer peerd for a failure."""
        return cls.NO_PATH


_FAILURES: dict[CallState, Problem[str, str]] = {
    CallState.NO_PATH: CheckProblem.CallsHaveNoPath,
    CallState.NOT_READY: CheckProblem.CallsHaveNoReadyPod,
    CallState.LOSSY: CheckProblem.CallsLosePackets,
    CallState.SOME_FAIL: CheckProblem.CallsHaveNoPath,
    CallState.NO_ENDPOINTS: CheckProblem.CallsHaveNoEndpoint,
}
TROUBLES = (*_FAILURES, CallState.MOVED)


class Loss(StrEnum):
    """Why a cluster has lost calls. This is coarse, so that a flapping fault changes no status."""

    FAULT = "fault"
    DRAIN = "drain"
    PODS = "pods"


Losses = tuple[tuple[str, Loss], ...]
"""The clusters that have lost calls of one name, sorted."""


class CallStatus(Record, frozen=True):
    """Whether the calls of one name work, and if not, why."""

    state: CallState = CallState.OK
    cause: str = ""
    fix: str = ""
    clusters: tuple[str, ...] = ()  # those that the cause is about
    gateway: str = ""  # the link of the first of them that has a fault
    called: tuple[str, ...] = ()  # the clusters that get the calls now
    since: float = 0.0  # Unix time
    # This state is normal for the name, or a problem of its Service reports it. So it raises no alarm.
    expected: bool = False

    @property
    def is_trouble(self) -> bool:
        return self.state in TROUBLES and not self.expected

    @property
    def effect(self) -> Effect:
        if not self.is_trouble:
            return Effect.NONE
        return Effect.MOVED if self.state is CallState.MOVED else Effect.FAILING

    def diagnostic(self, hosts: str, service: str = "") -> Diagnostic:
        """Return this status of some *hosts* with its code. *service* is `<namespace>/<name>`."""
        where, works = f"Gateway/{self.gateway}" if self.gateway else service and f"Service/{service}", ""
        if self.state is CallState.OK:
            found = note(Level.OK, "")
        elif self.state is CallState.CLOSED:
            found = note(Level.WARNING, f"{hosts} is closed", where, fix=self.fix)
        elif self.state is CallState.MOVED:
            found = CheckProblem.CallsAvoidCluster(where, "", hosts, some(self.clusters), self.fix)
            works = f"the calls, which go to {', '.join(self.called)}" if self.called else ""
        else:
            found = _FAILURES[self.state](where, "", hosts, self.fix)
        if self.state is CallState.SOME_FAIL:
            found = replace(found, message=f"some {found.message}")
        since = rfc3339(self.since) if self.since else ""
        found = replace(found, state=self.state, reason=self.cause, since=since, works=works)
        return found.as_warning() if self.expected else found


WORKS = CallStatus()
