"""Traffic between this cluster and others, as counted by ztunnels and stored in Prometheus.

Both ends count a connection. The caller's count is preferred, because it includes connections that never
arrived.
"""

import math
from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

from peerd.model.record import Record

MINUTES = 5
"""How far back the numbers go."""
UNKNOWN = "unknown"

_BY = "reporter,source_cluster,destination_cluster,response_flags"
_COUNTS = {
    "opened": ("istio_tcp_connections_opened_total", ""),
    # Older ztunnels lack istio_tcp_connections_failed_total, so count closed connections with an error flag.
    "failed": ("istio_tcp_connections_closed_total", 'response_flags!="-"'),
    "requested": ("istio_tcp_received_bytes_total", ""),  # bytes that the ztunnel receives from the caller
    "answered": ("istio_tcp_sent_bytes_total", ""),
}


class Pair(Record, frozen=True):
    """The traffic from one cluster to another in the last `MINUTES` minutes: connections and bytes.

    A count is None if its metric is missing. `counted_by` says which side counted: "source" or "destination".
    `reasons` has the number of failed connections for each value of ztunnel's label `response_flags`.
    """

    source: str
    destination: str
    counted_by: str
    opened: int | None = None
    failed: int | None = None
    requested: int | None = None
    answered: int | None = None
    reasons: Mapping[str, int] = {}


class Traffic(Record, frozen=True):
    """The result of the last request to Prometheus. If it failed, `fault` has the reason.

    `counted` is false if Prometheus has no metrics of this cluster's ztunnels.
    """

    server: str
    pairs: tuple[Pair, ...] = ()
    counted: bool = False
    fault: str = ""


class AnswerError(Exception):
    """Prometheus did not answer with numbers. The error message says what it answered instead."""


class _Series(msgspec.Struct):
    metric: dict[str, str]
    value: tuple[float, str]


class _Data(msgspec.Struct):
    result: list[Any] = []


class _Answer(msgspec.Struct):
    status: str
    data: _Data | None = None
    error: str = ""


def query(cluster: str) -> str:
    """Return the PromQL expression for all connections from and to *cluster*.

    If a gateway of an unknown cluster does not answer, the caller's metrics have a destination service but no
    destination workload. Such connections are counted for the cluster "unknown". If the service is missing
    too, the connection leaves the mesh and is not counted.
    """
    own = msgspec.json.encode(cluster).decode()
    parts = []
    for count, (metric, filter_) in _COUNTS.items():
        known = f'destination_workload!="{UNKNOWN}"'
        lost = f'destination_workload="{UNKNOWN}",destination_service!="{UNKNOWN}"'

        def growth(*filters: str, metric: str = metric, filter_: str = filter_) -> str:
            return f"increase({metric}{{{','.join(filter(None, (*filters, filter_)))}}}[{MINUTES}m])"

        lost_growth = growth(f"source_cluster={own}", lost)
        series = (
            growth(f"source_cluster={own}", known),
            growth(f"destination_cluster={own}", f"source_cluster!={own}", known),
            f'label_replace({lost_growth},"destination_cluster","{UNKNOWN}","","")',
        )
        parts.append(f'label_replace(sum by({_BY})({" or ".join(series)}),"count","{count}","","")')
    return " or ".join(parts)


def read_answer(body: bytes, cluster: str) -> tuple[tuple[Pair, ...], bool]:
    """Return the traffic of each pair of clusters, and whether any metric exists. May raise AnswerError."""
    try:
        answer = msgspec.json.decode(body, type=_Answer)
        if answer.status != "success" or answer.data is None:
            raise AnswerError(answer.error or f"its status is {answer.status!r}")
        series = msgspec.convert(answer.data.result, list[_Series])
    except msgspec.MsgspecError as error:
        raise AnswerError(f"this is not a Prometheus response: {error}") from error
    return _pairs(series, cluster), bool(series)


def _pairs(all_series: Iterable[_Series], cluster: str) -> tuple[Pair, ...]:
    counts: dict[tuple[str, str], dict[str, dict[str, dict[str, int | None]]]] = {}
    for series in all_series:
        labels = series.metric
        pair = labels.get("source_cluster", UNKNOWN), labels.get("destination_cluster", UNKNOWN)
        number, count = _whole(series.value[1]), labels.get("count", "")
        if pair[0] == pair[1] or cluster not in pair or count not in _COUNTS:
            continue
        by_count = counts.setdefault(pair, {}).setdefault(labels.get("reporter", UNKNOWN), {})
        by_count.setdefault(count, {})[labels.get("response_flags", UNKNOWN)] = number
    return tuple(_pair(pair, by_reporter) for pair, by_reporter in sorted(counts.items()))


def _pair(pair: tuple[str, str], by_reporter: Mapping[str, Mapping[str, Mapping[str, int | None]]]) -> Pair:
    reporter = "source" if "source" in by_reporter else next(iter(by_reporter))
    counts = by_reporter[reporter]
    sums = {count: _sum(by_reason.values()) for count, by_reason in counts.items()}
    if sums.get("opened") is not None:
        sums.setdefault("failed", 0)  # ztunnel creates this metric only at the first failure
    return Pair(
        *pair,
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


def _whole(text: str) -> int | None:
    """Round an increase that Prometheus estimated. Any value above 0 becomes at least 1."""
    try:
        number = float(text)
    except ValueError:
        return None
    if not math.isfinite(number) or number < 0:
        return None
    return max(1, round(number)) if number else 0


def traffic_page(traffic: Traffic | None) -> dict[str, Any]:
    if traffic is None:
        return {"prometheus": "", "minutes": MINUTES, "pairs": None, "fault": "--prometheus-url is not set"}
    return {
        "prometheus": traffic.server,
        "minutes": MINUTES,
        "pairs": [msgspec.to_builtins(pair) for pair in traffic.pairs] if traffic.counted else None,
        "fault": traffic.fault,
    }
