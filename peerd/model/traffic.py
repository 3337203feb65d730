"""Totals of the traffic between clusters."""

from collections.abc import Mapping

from peerd.model.record import Record

UNKNOWN = "unknown"
"""The name of a cluster that ztunnels cannot name."""


class Pair(Record, frozen=True):
    """The traffic from one cluster to another: connections and bytes. An unknown count is None.

    `counted_by` says which side's ztunnels counted: "source" or "destination". `reasons` has the number of
    failed connections for each value of ztunnel's label `response_flags`.
    """

    source: str
    destination: str
    counted_by: str
    opened: int | None = None
    failed: int | None = None
    requested: int | None = None
    answered: int | None = None
    reasons: Mapping[str, int] = {}

    @property
    def is_idle(self) -> bool:
        return self.opened == self.failed == 0 and not self.requested and not self.answered

    @property
    def failing(self) -> float:
        """The share of new connections that failed."""
        return self.failed / max(self.opened or 0, self.failed) if self.failed else 0.0

    @property
    def size(self) -> tuple[int, int]:
        """For sorting: bytes, then connections."""
        return (self.requested or 0) + (self.answered or 0), self.opened or 0


class Totals(Record, frozen=True):
    """What one cluster has counted. It is one end of each pair."""

    seconds: int = 0
    """How far back the numbers go. 0: the cluster could not count."""
    pairs: tuple[Pair, ...] = ()
    partial: bool = False
    """Some ztunnels were not counted, so the true numbers may be higher."""
    more: int = 0
    """The number of pairs that were left out."""


class EncodedTotals(Record, frozen=True):
    """Totals as they travel. `at` is when they were counted, on our own wall clock."""

    payload: bytes
    at: float
