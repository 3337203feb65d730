"""The table of flows between clusters. It also says whose numbers are missing."""

from collections.abc import Iterator, Sequence
from functools import partial

from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.printable import some
from peerd.model.traffic import UNKNOWN
from peerd.observe.flows import Flow, MeshTraffic, Report, State
from peerd.observe.page import verdicts
from peerd.observe.page.table import Row, Shown, Table, age, size
from peerd.observe.page.verdicts import badge
from peerd.observe.traffic import COUNT_EVERY, MINUTES, Traffic

_COLUMNS = ("From and to", f"New connections in {MINUTES} min", "Failed", "Bytes there", "Bytes back", "Age")


def traffic_table(traffic: MeshTraffic, own: Traffic | None, now: float) -> Table:
    rows = [
        Row(
            verdict.severity,
            " ".join(clusters),
            Shown(f"From and to {some(clusters)}", "", (verdict,), ("?", "?", "?", "?", "")),
        )
        for clusters, verdict in _faults(traffic.reports, own)
        if clusters
    ]
    rows += (
        Row(verdicts.flow(each).severity, f"{each.pair.source} to {each.pair.destination}", each)
        for each in traffic.flows
    )
    return Table(
        "traffic",
        "Traffic between clusters",
        "cluster pair",
        _COLUMNS,
        rows,
        partial(_show, now),
        "No connection between two clusters was counted.",
        " ".join(_omissions(traffic.reports)),
    )


def _faults(reports: Sequence[Report], own: Traffic | None) -> Iterator[tuple[list[str], Diagnostic]]:
    """Yield the clusters that should have current and complete numbers but do not, by the reason."""
    ours, *others = reports
    if own is not None and (verdict := verdicts.traffic(own)) is not None:
        yield [ours.cluster], verdict
    yield (
        [each.cluster for each in others if each.state is State.FAILED],
        badge(Level.UNKNOWN, "unknown", "counting fails there; the page of that cluster says why"),
    )
    yield (
        [each.cluster for each in reports if each.state is State.STALE],
        badge(Level.UNKNOWN, "stale", "no new numbers arrive"),
    )
    yield (
        [each.cluster for each in others if each.totals.partial],
        badge(Level.UNKNOWN, "incomplete", "some ztunnels there were not counted"),
    )


def _omissions(reports: Sequence[Report]) -> list[str]:
    """Return sentences about what is missing although nothing is wrong."""
    texts = []
    if clusters := [each.cluster for each in reports if each.state is State.MISSING]:
        texts.append(f"No numbers from {some(clusters)}. A peer sends them if it shares its view.")
    if clusters := [each.cluster for each in reports if each.totals.more]:
        texts.append(f"The smaller flows of {some(clusters)} are left out.")
    return [*texts, "A flow is missing if neither end reports it."] if texts else []


def _show(now: float, flow: Flow | Shown) -> Shown:
    if isinstance(flow, Shown):
        return flow
    pair, report = flow
    names = ("an unknown cluster" if each == UNKNOWN else each for each in (pair.source, pair.destination))
    detail = f"counted in {report.cluster}"
    if abs(report.totals.seconds - 60 * MINUTES) > COUNT_EVERY / 2:
        detail += f", over {report.totals.seconds:,} s"
    least = "≥" if report.totals.partial else ""
    cells = (
        *("?" if count is None else f"{least}{count:,}" for count in (pair.opened, pair.failed)),
        *("?" if count is None else least + size(count) for count in (pair.requested, pair.answered)),
        age(report.at, now),
    )
    return Shown(" to ".join(names), detail, (verdicts.flow(flow),), cells)
