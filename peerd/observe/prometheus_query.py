"""The question that peerd asks Prometheus about traffic, and how it reads the answer."""

import math
from typing import Any

import msgspec

from peerd.model.traffic import UNKNOWN, Pair
from peerd.observe.traffic import METRICS, MINUTES, Series, pairs_of

_BY = ("reporter", "source_cluster", "destination_cluster", "response_flags")


class AnswerError(Exception):
    """Prometheus did not answer with numbers. The error message says what it answered instead."""


class _Sample(msgspec.Struct):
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
    too, the connection leaves the mesh and is not counted. Nor are callers without mutual TLS.
    """
    own = msgspec.json.encode(cluster).decode()
    known = f'destination_workload!="{UNKNOWN}"'
    lost = f'destination_workload="{UNKNOWN}",destination_service!="{UNKNOWN}"'
    of_mesh = f'connection_security_policy!="{UNKNOWN}"'
    parts = []
    for count, metric in METRICS.items():
        flagged = ('response_flags!="-"',) if count == "failed" else ()

        def growth(*filters: str, metric: str = metric, flagged: tuple[str, ...] = flagged) -> str:
            return f"increase({metric}{{{','.join((*filters, *flagged))}}}[{MINUTES}m])"

        lost_growth = growth(f"source_cluster={own}", lost)
        series = (
            growth(f"source_cluster={own}", known),
            growth(f"destination_cluster={own}", f"source_cluster!={own}", known, of_mesh),
            f'label_replace({lost_growth},"destination_cluster","{UNKNOWN}","","")',
        )
        parts.append(f'label_replace(sum by({",".join(_BY)})({" or ".join(series)}),"count","{count}","","")')
    return " or ".join(parts)


def read_answer(body: bytes, cluster: str) -> tuple[tuple[Pair, ...], bool]:
    """Return the traffic of each pair of clusters, and whether any metric exists. May raise AnswerError."""
    try:
        answer = msgspec.json.decode(body, type=_Answer)
        if answer.status != "success" or answer.data is None:
            raise AnswerError(answer.error or f"its status is {answer.status!r}")
        samples = msgspec.convert(answer.data.result, list[_Sample])
    except msgspec.MsgspecError as error:
        raise AnswerError(f"this is not a Prometheus response: {error}") from error
    increases = (
        (Series(*(each.metric.get(label, UNKNOWN) for label in ("count", *_BY))), _whole(each.value[1]))
        for each in samples
    )
    return pairs_of(increases, cluster), bool(samples)


def _whole(text: str) -> int | None:
    """Round an increase that Prometheus estimated. Any value above 0 becomes at least 1."""
    try:
        number = float(text)
    except ValueError:
        return None
    if not math.isfinite(number) or number < 0:
        return None
    return max(1, round(number)) if number else 0
