"""Traffic between this cluster and others, as its ztunnels count it.

A Prometheus of several clusters has the counts of both ends. The caller's count is preferred, because it
includes connections that never arrived.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from peerd.model import forms
from peerd.model.mirror import WEIGHTS_MIRROR
from peerd.model.record import Record
from peerd.model.traffic import UNKNOWN, Pair, Totals

MINUTES = 5
"""How far back the numbers go."""
COUNT_EVERY = 30.0
"""Seconds between two counts, if peerd reads ztunnels itself or shares its totals."""

METRICS = {
    "opened": "istio_tcp_connections_opened_total",
    # Older ztunnels lack istio_tcp_connections_failed_total, so count closed connections with an error flag.
    "failed": "istio_tcp_connections_closed_total",
    "requested": "istio_tcp_received_bytes_total",  # bytes that the ztunnel receives from the caller
    "answered": "istio_tcp_sent_bytes_total",
}


class Series(NamedTuple):
    """The labels by which ztunnels' counters are added up. `count_of` is a key of `METRICS`."""

    count_of: str
    reporter: str
    source: str
    destination: str
    flags: str


class Traffic(Record, frozen=True):
    """The result of the last count, at the wall-clock time `at`. If it failed, `fault` has the reason.

    `server` is the Prometheus that was asked; it is empty if peerd read the ztunnels itself. `counted` is
    false if there are no metrics of this cluster's ztunnels. `gap` says which ztunnels were not counted.
    """

    server: str
    pairs: tuple[Pair, ...] = ()
    counted: bool = False
    fault: str = ""
    at: float = 0.0
    seconds: int = 60 * MINUTES
    gap: str = ""
    fix: str = ""
    """For a fault that is not one of reading the metrics."""

    @property
    def totals(self) -> Totals:
        return Totals(self.seconds, self.pairs, bool(self.gap)) if self.counted else Totals()


_Counts = defaultdict[str, defaultdict[str, list[int | None]]]  # by count and flags


def pairs_of(increases: Iterable[tuple[Series, int | None]], cluster: str) -> tuple[Pair, ...]:
    """Add up the series of each pair of *cluster* and another cluster."""
    pairs: dict[tuple[str, str], dict[str, _Counts]] = {}
    for series, number in increases:
        ends = _named(series.source), _named(series.destination)
        if ends[1] == WEIGHTS_MIRROR:
            continue  # a call to one of our own Pods
        if ends[0] != ends[1] and cluster in ends and series.count_of in METRICS:
            counts = pairs.setdefault(ends, {}).setdefault(
                series.reporter, defaultdict(lambda: defaultdict(list))
            )
            counts[series.count_of][series.flags].append(number)
    return tuple(_pair(ends, by_reporter) for ends, by_reporter in sorted(pairs.items()))


def _named(label: str) -> str:
    """Return a label's value if it is a valid cluster id.

    A ztunnel takes the name of the other cluster from the other end's headers, so it can be any text.
    """
    return label if forms.fits(forms.CLUSTER_ID, label) else UNKNOWN


def _pair(ends: tuple[str, str], by_reporter: Mapping[str, _Counts]) -> Pair:
    reporter = "source" if "source" in by_reporter else next(iter(by_reporter))
    counts = {
        count: {flags: _sum(numbers) for flags, numbers in by_flags.items()}
        for count, by_flags in by_reporter[reporter].items()
    }
    sums = {count: _sum(by_flags.values()) for count, by_flags in counts.items()}
    if sums.get("opened") is not None:
        sums.setdefault("failed", 0)  # ztunnel creates this metric only at the first failure
    return Pair(
        *ends,
        reporter,
        opened=sums.get("opened"),
        failed=sums.get("failed"),
        requested=sums.get("requested"),
        answered=sums.get("answered"),
        reasons={reason: number for reason, number in sorted(counts.get("failed", {}).items()) if number},
    )


def _sum(numbers: Iterable[int | None]) -> int | None:
    known = tuple(numbers)
    return None if None in known else sum(filter(None, known))
