"""The flows of the whole mesh: this cluster's traffic totals, and those that other clusters share."""

from collections.abc import Iterable, Sequence
from enum import StrEnum
from typing import Any, NamedTuple

import msgspec

from peerd.limits import MESH_FLOWS
from peerd.model.traffic import Pair, Totals
from peerd.observe.debug import Snapshot, time_text
from peerd.observe.mesh import MeshCluster, mesh
from peerd.observe.traffic import MINUTES, Traffic
from peerd.peering.core.shared_traffic import decode_totals


class State(StrEnum):
    """What is known of one cluster's totals."""

    CURRENT = "current"
    STALE = "stale"  # the cluster is not connected, or its totals are older than the time that they cover
    FAILED = "failed"  # it tries to count, but has no numbers
    MISSING = "missing"  # it does not count, or its totals do not reach us


class Report(NamedTuple):
    """One cluster's totals, counted at the wall-clock time `at`."""

    cluster: str
    state: State
    totals: Totals = Totals()
    at: float = 0.0
    is_own: bool = False


class Flow(NamedTuple):
    """The traffic from one cluster to another, and the report that it is taken from."""

    pair: Pair
    report: Report


class MeshTraffic(NamedTuple):
    """A report for each cluster, ours first; and one flow for each pair, the largest first."""

    reports: Sequence[Report]
    flows: Sequence[Flow]


def mesh_traffic(own: Traffic | None, clusters: Sequence[MeshCluster], now: float) -> MeshTraffic:
    """*clusters* begin with our own. Call this function in a thread."""
    ours, *others = clusters
    reports = [Report(ours.cluster, State.MISSING, is_own=True)]
    if own is not None:
        reports[0] = Report(ours.cluster, _state(own.totals, now - own.at), own.totals, own.at, is_own=True)
    # Each cluster gets the same room, so that none can push out the flows of others.
    room = max(1, MESH_FLOWS.value // max(1, sum(each.totals is not None for each in others)))
    reports += (_report(each, now, room) for each in others)
    return MeshTraffic(reports, _flows(reports))


def _report(cluster: MeshCluster, now: float, room: int) -> Report:
    if cluster.totals is None:
        return Report(cluster.cluster, State.MISSING)
    totals, at = decode_totals(cluster.cluster, cluster.totals.payload, room), cluster.totals.at
    state = _state(totals, now - at)
    if state is State.CURRENT and cluster.unknown_since is not None:
        state = State.STALE
    return Report(cluster.cluster, state, totals, at)


def _state(totals: Totals, age: float) -> State:
    if not totals.seconds:
        return State.FAILED
    return State.STALE if abs(age) > 60 * MINUTES else State.CURRENT


def _flows(reports: Iterable[Report]) -> list[Flow]:
    flows: dict[tuple[str, str], Flow] = {}
    for report in reports:
        for pair in report.totals.pairs:
            ends, flow = (pair.source, pair.destination), Flow(pair, report)
            flows[ends] = _better(flows[ends], flow) if ends in flows else flow
    return sorted(flows.values(), key=lambda flow: flow.pair.size, reverse=True)


def _better(first: Flow, second: Flow) -> Flow:
    """Choose between the two ends of a flow. If we are one of them, *first* is ours.

    The caller's count includes connections that never arrived. But a peer cannot hide failures that we see.
    """
    ours = first.report
    if ours.is_own and ours.state is State.CURRENT and first.pair.failing > second.pair.failing:
        return first
    return min(first, second, key=_rank)


def _rank(flow: Flow) -> tuple[bool, bool, bool]:
    pair, report = flow
    return report.state is not State.CURRENT, pair.is_idle, report.cluster != pair.source


def traffic_page(snapshot: Snapshot, own: Traffic | None) -> dict[str, Any]:
    """`/debug/traffic`. `pairs` are this cluster's own count; `flows` cover the whole mesh."""
    now = snapshot.taken_at
    reports, flows = mesh_traffic(own, mesh(snapshot), now)
    is_known = any(each.totals.seconds for each in reports)
    return {
        "prometheus": "" if own is None else own.server,
        "minutes": MINUTES,
        "pairs": msgspec.to_builtins(list(own.pairs)) if own is not None and own.counted else None,
        "fault": "--prometheus-url is not set, and no ztunnel is read" if own is None else own.fault,
        "flows": [_flow_row(each, now) for each in flows] if is_known else None,
        "clusters": [
            {"cluster": each.cluster, **_origin(each, now), "more": each.totals.more} for each in reports
        ],
    }


def _flow_row(flow: Flow, now: float) -> dict[str, Any]:
    pair = flow.pair
    return {
        "source": pair.source,
        "destination": pair.destination,
        "opened": pair.opened,
        "failed": pair.failed,
        "requested": pair.requested,
        "answered": pair.answered,
        "countedIn": flow.report.cluster,
        **_origin(flow.report, now),
    }


def _origin(report: Report, now: float) -> dict[str, Any]:
    is_known = bool(report.totals.seconds)
    return {
        "state": report.state.value,
        "countedAt": time_text(report.at) if is_known else "",
        "ageSeconds": max(0, round(now - report.at)) if is_known else None,
        "seconds": report.totals.seconds or None,
        "partial": report.totals.partial,
    }
