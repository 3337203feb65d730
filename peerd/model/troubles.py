"""What is wrong with the calls of a shared name, for `peerd status`, the page, the log and the metrics."""

from enum import StrEnum

from peerd.model.diagnostic import Level
from peerd.model.record import Record
from peerd.model.routing import Effect


class CallState(StrEnum):
    """The values appear in metrics and `/debug/names`. The worst is first."""

    NO_PATH = "no-path"  # ready Pods exist, but calls do not reach them
    NOT_READY = "not-ready"  # Pods exist, but none is ready
    LOSSY = "lossy"  # calls stay on a path that loses packets, so some are slow or fail
    NO_ENDPOINTS = "no-endpoints"  # no Pod exists, which may be on purpose
    MOVED = "moved"

    @property
    def severity(self) -> Level:
        return Level.WARNING if self in {CallState.NO_ENDPOINTS, CallState.MOVED} else Level.ERROR

    @property
    def effect(self) -> Effect:
        return Effect.MOVED if self is CallState.MOVED else Effect.FAILING


class Loss(StrEnum):
    """Why a cluster has lost calls. This is coarse, so that a flapping fault changes no status."""

    FAULT = "fault"
    DRAIN = "drain"
    PODS = "pods"


Losses = tuple[tuple[str, Loss], ...]
"""The clusters that have lost calls of one name, sorted."""


class Trouble(Record, frozen=True):
    """The calls of one name fail or have moved."""

    state: CallState
    cause: str
    fix: str
    clusters: tuple[str, ...] = ()  # those that the cause is about
    gateway: str = ""  # the link of the first of them that has a fault
    called: tuple[str, ...] = ()  # the clusters that get the calls now
    since: float = 0.0  # Unix time
